//! Comparison of the nodes' facts.

use super::{CheckUp, Finding, Level, NodeFacts};
use std::collections::{BTreeMap, BTreeSet};
use xenon_dialect::{Dialect, Flavor, Series};

/// Clocks that differ by more make logs hard to read, milliseconds. No decision depends on them.
const CLOCKS_WARN_MS: u64 = 500;
/// Clocks that differ by more break certificates and backups, milliseconds.
const CLOCKS_ERROR_MS: u64 = 60_000;

/// A node's answer, and the asking host's clock when it arrived.
#[derive(Debug, Clone, PartialEq)]
pub struct Answered {
    /// The answer.
    pub check_up: CheckUp,
    /// Milliseconds since 1970.
    pub here_unix_ms: u64,
}

/// The findings about all nodes together; none for a single node.
pub fn compare_nodes(answers: &[Answered]) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut add = |check: &str, level: Level, text: String, hint: &str| {
        let hint = if level == Level::Ok { "" } else { hint };
        found.push(Finding { node: None, check: check.to_owned(), level, text, hint: hint.to_owned() });
    };
    if answers.len() < 2 {
        return found;
    }
    let mut unique = |check: &str, what: &str, value: &dyn Fn(&NodeFacts) -> Option<String>, hint: &str| {
        let by = group(answers, value);
        let shared: Vec<String> = by
            .iter()
            .filter(|(_, nodes)| nodes.len() > 1)
            .map(|(value, nodes)| format!("{} have the same {what}, {value}", nodes.join(" and ")))
            .collect();
        match shared.is_empty() {
            true => add(check, Level::Ok, format!("every server has its own {what}"), ""),
            false => add(check, Level::Error, shared.join("; "), hint),
        }
    };
    unique(
        "server-ids",
        "server_id",
        &|facts| facts.server_id.map(|id| id.to_string()),
        "give each server a unique server_id in its option file, and restart mysqld",
    );
    let flavor = |facts: &NodeFacts| Flavor::of(&facts.mysql_version);
    let has = |wanted| answers.iter().any(|answer| flavor(&answer.check_up.facts) == wanted);
    if has(Flavor::MySql) {
        unique(
            "server-uuids",
            "server_uuid",
            &|facts| Some(facts.server_uuid.clone()).filter(|uuid| !uuid.is_empty()),
            "a data directory was copied: stop mysqld there, remove auto.cnf from the data directory, start it",
        );
    }
    let mut equal =
        |check: &str, what: &str, value: &dyn Fn(&NodeFacts) -> Option<String>, level: Level, hint: &str| {
            let by = group(answers, value);
            if let (1, Some(value)) = (by.len(), by.keys().next()) {
                add(check, Level::Ok, format!("{what}: {value} everywhere"), "");
            } else if by.len() > 1 {
                let list: Vec<String> =
                    by.iter().map(|(value, nodes)| format!("{value} on {}", nodes.join(", "))).collect();
                add(check, level, format!("{what} differ: {}", list.join("; ")), hint);
            }
        };
    let known = |facts: &NodeFacts| !facts.mysql_version.is_empty();
    let families = group(answers, &|facts| known(facts).then(|| flavor(facts).to_string()));
    if families.len() > 1 {
        equal(
            "server-families",
            "the servers",
            &|facts| known(facts).then(|| flavor(facts).to_string()),
            Level::Error,
            "use only MySQL or only MariaDB in one cluster: their GTIDs are incompatible",
        );
    }
    equal(
        "mysql-versions",
        if has(Flavor::MariaDb) { "the servers' versions" } else { "MySQL's versions" },
        &|facts| Some(facts.mysql_version.clone()).filter(|text| !text.is_empty()),
        Level::Warn,
        "upgrade the older ones: replicas first, the primary last; a replica may be newer than its source, not older",
    );
    equal(
        "agent-versions",
        "the agents' versions",
        &|facts| Some(facts.agent_version.clone()),
        Level::Warn,
        "install the same version of xenon on all hosts, one after the other",
    );
    let with_store =
        answers.iter().map(|answer| &answer.check_up.facts).filter(|it| it.backup_store.is_some());
    for site in with_store.map(|facts| facts.site.as_deref()).collect::<BTreeSet<_>>() {
        let store = |facts: &NodeFacts| {
            if facts.site.as_deref().zip(site).is_some_and(|(own, site)| own != site) {
                return None;
            }
            facts.backup_store.clone().or_else(|| known(facts).then(|| "no usable store".to_owned()))
        };
        equal(
            "backup-stores",
            &site.map_or_else(
                || "the backup stores".to_owned(),
                |site| format!("the backup stores of site {site}"),
            ),
            &store,
            Level::Error,
            "set the same backup.to and key on every node with data; a directory must be on a shared file system",
        );
    }
    equal(
        "gtid-domains",
        "gtid_domain_id",
        &|facts| facts.gtid_domain_id.map(|domain| domain.to_string()),
        Level::Error,
        "elections compare positions in one domain: gtid_domain_id = 0 in every option file, and SET GLOBAL \
         gtid_domain_id = 0",
    );
    equal(
        "table-names",
        "lower_case_table_names",
        &|facts| facts.lower_case_table_names.map(|value| value.to_string()),
        Level::Error,
        "this setting is fixed at initialization: initialize the data directory with the right value, and let the node \
         be rebuilt",
    );
    equal(
        "time-zones",
        "the servers' offsets from UTC in seconds",
        &|facts| facts.utc_offset_s.map(|value| value.to_string()),
        Level::Warn,
        "set the same time_zone on all servers, for instance UTC: otherwise NOW() jumps at a failover",
    );
    if answers.iter().any(|answer| answer.check_up.facts.cluster_name.is_some()) {
        equal(
            "cluster-name",
            "the cluster's names",
            &|facts| Some(facts.cluster_name.clone().unwrap_or_else(|| "none".to_owned())),
            Level::Warn,
            "write the same server.cluster-name into xenon.json on every node, and restart their agents",
        );
    }
    let mut names = group(answers, &|facts| facts.name.as_ref().map(|name| name.to_ascii_lowercase()));
    names.retain(|_, nodes| nodes.len() > 1);
    for (name, nodes) in names {
        let text = format!("{} have the same name, {name}, which is ambiguous", nodes.join(" and "));
        add("node-names", Level::Warn, text, "give each node a unique server.name, and restart its agent");
    }
    let series = || answers.iter().filter_map(|answer| Series::of(&answer.check_up.facts.mysql_version));
    let skips = |old: Series| series().find_map(|new| Some((old, old.skipped_before(new)?, new)));
    if let Some((old, between, new)) = series().find_map(skips) {
        let text =
            format!("{old} and {new} in one cluster: MySQL replicates from one series to the next only");
        add("series-skipped", Level::Error, text, &format!("bring all servers to {between} first"));
    }
    variables(answers, &mut add);
    clocks(answers, &mut add);
    found
}

/// Compares the servers of each series separately, because the defaults differ between series.
fn variables(answers: &[Answered], add: &mut impl FnMut(&str, Level, String, &str)) {
    let all = || answers.iter().map(|answer| &answer.check_up.facts);
    let mut names: BTreeSet<&str> =
        all().flat_map(|facts| facts.variables.keys()).map(String::as_str).collect();
    // It has a check of its own.
    names.remove("lower_case_table_names");
    let series_of = |facts: &NodeFacts| Dialect::parse(&facts.mysql_version).map(|it| it.version.series());
    let hint = "set one value in the option file of every node, and restart mysqld; otherwise applications meet \
                another server after a failover. The file of mysql.defaults-file can override those that it includes";
    for series in all().map(series_of).collect::<BTreeSet<_>>() {
        for name in &names {
            let value = |facts: &NodeFacts| {
                facts.variables.get(*name).filter(|_| series_of(facts) == series).cloned()
            };
            let by = group(answers, &value);
            if by.len() > 1 {
                let list: Vec<String> =
                    by.iter().map(|(value, nodes)| format!("'{value}' on {}", nodes.join(", "))).collect();
                add("server-variables", Level::Warn, format!("{name} is {}", list.join(", but ")), hint);
            }
        }
    }
}

fn group(
    answers: &[Answered],
    value: &dyn Fn(&NodeFacts) -> Option<String>,
) -> BTreeMap<String, Vec<String>> {
    let mut by: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for answer in answers {
        if let Some(value) = value(&answer.check_up.facts) {
            by.entry(value).or_default().push(answer.check_up.node.to_string());
        }
    }
    by
}

/// Compares the nodes' clocks, each by its difference from this host's clock when the answer arrived.
fn clocks(answers: &[Answered], add: &mut dyn FnMut(&str, Level, String, &str)) {
    let ahead =
        |answer: &Answered| i128::from(answer.check_up.facts.unix_ms) - i128::from(answer.here_unix_ms);
    let first = answers.iter().min_by_key(|answer| ahead(answer));
    let last = answers.iter().max_by_key(|answer| ahead(answer));
    let (Some(first), Some(last)) = (first, last) else { return };
    let apart = u64::try_from(ahead(last) - ahead(first)).unwrap_or(u64::MAX);
    let text =
        format!("the clock of {} is {apart} ms ahead of that of {}", last.check_up.node, first.check_up.node);
    let hint = "let chrony or systemd-timesyncd set the clocks on every host";
    if apart <= CLOCKS_WARN_MS {
        add("clocks", Level::Ok, format!("the hosts' clocks are at most {apart} ms apart"), "");
    } else {
        let level = if apart <= CLOCKS_ERROR_MS { Level::Warn } else { Level::Error };
        add("clocks", level, text, hint);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_election::NodeId;

    fn node(number: u64) -> Answered {
        let facts = NodeFacts {
            unix_ms: 1_000_000,
            agent_version: "1".to_owned(),
            mysql_version: "9.7.4".to_owned(),
            server_id: Some(number),
            server_uuid: format!("uuid-{number}"),
            lower_case_table_names: Some(0),
            utc_offset_s: Some(0),
            ..NodeFacts::default()
        };
        let node = NodeId::new(format!("10.0.0.{number}:8801"));
        Answered { check_up: CheckUp { node, facts, findings: Vec::new() }, here_unix_ms: 1_000_000 }
    }

    fn bad(answers: &[Answered]) -> Vec<(String, Level)> {
        let found = compare_nodes(answers).into_iter();
        found
            .filter(|finding| finding.level != Level::Ok)
            .map(|finding| (finding.check, finding.level))
            .collect()
    }

    #[test]
    fn each_site_may_have_its_own_backup_store() {
        let table = [
            ([("east", Some("a")), ("west", Some("b")), ("west", Some("b"))], 0),
            ([("east", Some("a")), ("west", None), ("west", None)], 0),
            ([("east", Some("a")), ("west", Some("a")), ("west", Some("b"))], 1),
            ([("east", Some("a")), ("east", None), ("west", Some("a"))], 1),
        ];
        for (stores, errors) in table {
            let mut answers = [node(1), node(2), node(3)];
            for (answer, (site, store)) in answers.iter_mut().zip(stores) {
                answer.check_up.facts.site = Some(site.to_owned());
                answer.check_up.facts.backup_store = store.map(str::to_owned);
            }
            assert_eq!(bad(&answers).len(), errors, "{stores:?}");
        }
    }

    #[test]
    fn compares_the_variables_within_a_series() {
        let with = |number, version: &str, sql_mode: &str| {
            let mut node = node(number);
            node.check_up.facts.mysql_version = version.to_owned();
            node.check_up.facts.variables.insert("sql_mode".to_owned(), sql_mode.to_owned());
            node
        };
        let texts = |answers: &[Answered]| -> Vec<String> {
            let found = compare_nodes(answers).into_iter();
            found.filter(|it| it.check == "server-variables").map(|it| it.text).collect()
        };
        assert_eq!(
            texts(&[with(1, "9.7.4", ""), with(2, "9.7.1", "ANSI"), node(3)]),
            ["sql_mode is '' on 10.0.0.1:8801, but 'ANSI' on 10.0.0.2:8801"]
        );
        assert!(texts(&[with(1, "9.7.4", ""), with(2, "9.7.4", ""), with(3, "8.4.2", "ANSI")]).is_empty());
    }

    #[test]
    fn reports_differences_between_nodes() {
        assert!(bad(&[node(1), node(2), node(3)]).is_empty());
        assert!(compare_nodes(&[node(1)]).is_empty());
        let mut twin = node(2);
        twin.check_up.facts.server_id = Some(1);
        twin.check_up.facts.server_uuid = "uuid-1".to_owned();
        assert_eq!(
            bad(&[node(1), twin]),
            [("server-ids".to_owned(), Level::Error), ("server-uuids".to_owned(), Level::Error)]
        );
        let mut other = node(2);
        other.check_up.facts.mysql_version = "8.4.0".to_owned();
        other.check_up.facts.agent_version = "2".to_owned();
        other.check_up.facts.lower_case_table_names = Some(1);
        other.check_up.facts.utc_offset_s = Some(3600);
        other.check_up.facts.unix_ms += 3_000;
        let names = ["mysql-versions", "agent-versions", "table-names", "time-zones", "clocks"];
        let found: Vec<String> = bad(&[node(1), other]).into_iter().map(|(check, _)| check).collect();
        assert_eq!(found, names);
        for (version, skips) in [("8.0.33", true), ("5.7.44", true), ("8.4.2", false), ("9.0.1", false)] {
            let mut old = node(2);
            old.check_up.facts.mysql_version = version.to_owned();
            assert_eq!(
                bad(&[node(1), old]).contains(&("series-skipped".to_owned(), Level::Error)),
                skips,
                "{version}"
            );
        }
        let maria = |number, domain| {
            let mut node = node(number);
            node.check_up.facts.mysql_version = "10.11.19-MariaDB".to_owned();
            node.check_up.facts.server_uuid = String::new();
            node.check_up.facts.gtid_domain_id = Some(domain);
            node
        };
        assert!(bad(&[maria(1, 0), maria(2, 0)]).is_empty());
        assert_eq!(bad(&[maria(1, 0), maria(2, 1)]), [("gtid-domains".to_owned(), Level::Error)]);
        let mixed =
            [("server-families".to_owned(), Level::Error), ("mysql-versions".to_owned(), Level::Warn)];
        assert_eq!(bad(&[node(1), maria(2, 0)]), mixed);
        let named = |number, name: &str, cluster: Option<&str>| {
            let mut node = node(number);
            node.check_up.facts.name = Some(name.to_owned());
            node.check_up.facts.cluster_name = cluster.map(str::to_owned);
            node
        };
        assert!(bad(&[named(1, "a", Some("shop")), named(2, "b", Some("shop"))]).is_empty());
        for (other, check) in [
            (named(2, "b", Some("stock")), "cluster-name"),
            (named(2, "b", None), "cluster-name"),
            (named(2, "A", Some("shop")), "node-names"),
        ] {
            assert_eq!(bad(&[named(1, "a", Some("shop")), other]), [(check.to_owned(), Level::Warn)]);
        }
        let mut late = node(2);
        late.here_unix_ms += 100_000;
        assert_eq!(bad(&[node(1), late]), [("clocks".to_owned(), Level::Error)]);
        let mut silent = node(2);
        silent.check_up.facts =
            NodeFacts { unix_ms: 1_000_000, agent_version: "1".to_owned(), ..NodeFacts::default() };
        assert!(bad(&[node(1), silent]).is_empty(), "what is not known differs from nothing");
    }
}
