//! Checks that the servers can move to their installed versions.

use crate::{Agents, Answer, Failure, Outcome, ask, leader};
use std::collections::BTreeSet;
use std::time::Duration;
use xenon_api::{MemberStatus, NodeStatus, Request, Response, SystemTables, UpgradeFacts};
use xenon_dialect::{Dialect, Series, server_name};

/// The agent runs the installed program several times.
const FACTS_TIMEOUT: Duration = Duration::from_secs(30);
const ACCOUNTS_SHOWN: usize = 20;

/// A node with the facts about its server.
#[derive(Debug, Clone)]
pub(super) struct Server {
    pub(super) node: String,
    pub(super) facts: UpgradeFacts,
}

impl Server {
    pub(super) async fn of(agents: &impl Agents, node: &str) -> Outcome<Server> {
        match ask(agents, node, Request::UpgradeFacts, FACTS_TIMEOUT).await {
            Ok(Response::Upgrade(facts)) => Ok(Server { node: node.to_owned(), facts: *facts }),
            Ok(_) => Err(Failure::unexpected_response(node)),
            Err(failure) if failure.is_unreachable() => Err(failure),
            Err(failure) => Err(Failure::new(format!(
                "cannot check the server of {node}: {}",
                failure.what()
            ))
            .hint(
                "see xenoncli status. That server must run, and its agent must be as new as this xenoncli",
            )),
        }
    }

    pub(super) fn needs_restart(&self) -> bool {
        self.facts.is_replaced
            || matches!(self.facts.system_tables, SystemTables::Outdated | SystemTables::Failed(_))
    }

    /// Describes the pending change for a dry run.
    pub(super) fn change(&self) -> String {
        let UpgradeFacts { running, installed, .. } = &self.facts;
        format!(
            "{}: {} is running, and {} is installed",
            self.node,
            server_name(running),
            server_name(installed)
        )
    }

    fn check(&self) -> Outcome {
        let Server { node, facts } = self;
        let (Some(from), Some(to)) = (Dialect::parse(&facts.running), Dialect::parse(&facts.installed))
        else {
            return Err(Failure::unexpected_response(node));
        };
        let change = self.change();
        if from.flavor != to.flavor || to.version < from.version {
            return Err(Failure::new(format!("{change}, which is no upgrade"))
                .hint("install the running version again before mysqld restarts there"));
        }
        let series = Series::of(&facts.running).zip(Series::of(&facts.installed));
        if let Some(skipped) = series.and_then(|(from, to)| from.skipped_before(to)) {
            return Err(Failure::new(format!("{change}, but an upgrade cannot skip a series"))
                .hint(format!("install {skipped} on every host first")));
        }
        let name = server_name(&facts.installed);
        if let Some(complaint) = &facts.rejected_option {
            return Err(Failure::new(format!("{name} would not start on {node}: {complaint}"))
                .hint("correct the option file on every host, and repeat the command"));
        }
        if facts.locked_out.is_empty() {
            return Ok(());
        }
        let mut accounts =
            facts.locked_out.iter().take(ACCOUNTS_SHOWN).cloned().collect::<Vec<_>>().join(", ");
        if facts.locked_out.len() > ACCOUNTS_SHOWN {
            accounts += &format!(" and {} more", facts.locked_out.len() - ACCOUNTS_SHOWN);
        }
        let mut hint =
            "on the primary, for each: ALTER USER … IDENTIFIED WITH caching_sha2_password BY …".to_owned();
        if to.has_native_password() {
            hint += "; or add loose_mysql_native_password = ON to the option file on every host";
        }
        Err(Failure::new(format!(
            "{name} would lock out these accounts, which use mysql_native_password: {accounts}"
        ))
        .hint(hint))
    }
}

/// Asks each node, and fails if the upgrade must not begin or continue.
pub(super) async fn survey(agents: &impl Agents, nodes: &[String]) -> Outcome<Vec<Server>> {
    let servers = ask_all(agents, nodes).await?;
    check(&servers)?;
    Ok(servers)
}

async fn ask_all(agents: &impl Agents, nodes: &[String]) -> Outcome<Vec<Server>> {
    let mut servers = Vec::new();
    for node in nodes {
        servers.push(Server::of(agents, node).await?);
    }
    Ok(servers)
}

/// Returns the servers of one site, or all, and fails if their upgrade must not begin.
pub(super) async fn survey_site(
    agents: &impl Agents,
    leader: &NodeStatus,
    site: Option<&str>,
) -> Outcome<Vec<Server>> {
    let members: Vec<&MemberStatus> = leader.members.iter().filter(|member| !member.witness).collect();
    let nodes: Vec<String> = members.iter().map(|member| member.id.to_string()).collect();
    let sites = members.iter().map(|member| member.site.as_deref());
    let servers: Vec<_> = sites.zip(ask_all(agents, &nodes).await?).collect();
    choose(&servers, leader.sites.as_ref().map(|sites| sites.active.as_str()), site)
}

/// Selects the servers of `site`. A replica can follow a primary of an older series, but not always one of a newer
/// series, so the active site goes last.
fn choose(
    servers: &[(Option<&str>, Server)],
    active: Option<&str>,
    site: Option<&str>,
) -> Outcome<Vec<Server>> {
    let of_site = |site| -> Vec<Server> {
        servers.iter().filter(|(own, _)| *own == Some(site)).map(|(_, server)| server.clone()).collect()
    };
    let Some(site) = site else {
        let all: Vec<Server> = servers.iter().map(|(_, server)| server.clone()).collect();
        let mut pending =
            servers.iter().filter(|(_, server)| server.needs_restart()).filter_map(|(site, _)| *site);
        let alone = pending.find(|site| choose(servers, active, Some(site)).is_ok());
        return match (check(&all), alone) {
            (Ok(()), _) => Ok(all),
            (Err(failure), None) => Err(failure),
            (Err(failure), Some(site)) => {
                let hint = failure.hint_text().map(|hint| format!("{hint}. ")).unwrap_or_default();
                Err(failure
                    .hint(format!("{hint}To upgrade only one site: xenoncli rolling upgrade --site {site}")))
            }
        };
    };
    let chosen = of_site(site);
    let Some(first) = chosen.first() else {
        return Err(Failure::new(format!("no member with a server is in site {site}"))
            .hint("xenoncli status lists the sites")
            .usage());
    };
    check(&chosen)?;
    let wanted = Series::of(&first.facts.installed);
    let changes_series = chosen.iter().any(|server| Series::of(&server.facts.running) != wanted);
    let mut others = servers.iter().filter(|(own, _)| *own != Some(site)).map(|(_, server)| server);
    match others.find(|server| Series::of(&server.facts.running) != wanted) {
        Some(other) if changes_series && active == Some(site) => Err(Failure::new(format!(
            "site {site} is active, and {} runs {}, which may be unable to follow it",
            other.node,
            server_name(&other.facts.running)
        ))
        .hint("upgrade the other site first, or switch to it: xenoncli switchover --site SITE")),
        _ => Ok(chosen),
    }
}

fn check(servers: &[Server]) -> Outcome {
    let installed = |server: &Server| Series::of(&server.facts.installed);
    if let Some(first) = servers.first()
        && servers.iter().any(|server| installed(server) != installed(first))
    {
        let each = servers.iter().map(|it| format!("{} on {}", server_name(&it.facts.installed), it.node));
        let what =
            format!("the hosts have different series installed: {}", each.collect::<Vec<_>>().join(", "));
        return Err(Failure::new(what).hint("install the new series on every host first"));
    }
    servers.iter().try_for_each(Server::check)
}

/// Returns the message for a cluster in which nothing is left to do.
pub(super) fn conclusion(servers: &[Server]) -> Outcome<String> {
    let is_unfinished =
        |server: &&Server| server.needs_restart() || server.facts.system_tables != SystemTables::Current;
    if let Some(server) = servers.iter().find(is_unfinished) {
        return Err(Failure::new(format!("the upgrade is not complete on {}", server.change())));
    }
    let versions: BTreeSet<String> =
        servers.iter().map(|server| server_name(&server.facts.running)).collect();
    Ok(format!("all servers run the installed version: {}", Vec::from_iter(versions).join(", ")))
}

/// Leaves out the replicas of an older series than the primary. They may be unable to replicate until their own upgrade.
pub(super) fn without_outdated(mut answers: Vec<Answer>) -> Vec<Answer> {
    let primary = leader(&answers).and_then(|status| Series::of(&status.mysql.version));
    answers.retain(|answer| {
        let own = answer.status().and_then(|status| Series::of(&status.mysql.version));
        !own.zip(primary).is_some_and(|(own, primary)| own.is_too_old_for(primary))
    });
    answers
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(running: &str, installed: &str) -> Server {
        let facts = UpgradeFacts {
            running: running.to_owned(),
            installed: installed.to_owned(),
            is_replaced: running != installed,
            ..UpgradeFacts::default()
        };
        Server { node: "db".to_owned(), facts }
    }

    #[test]
    fn refuses_versions_that_cannot_follow_each_other() {
        for (versions, refusal) in [
            ([("8.0.33", "8.4.2"), ("8.4.2", "8.4.5")], None),
            ([("10.11.18-MariaDB-log", "11.8.9-MariaDB"); 2], None),
            ([("8.0.33", "8.4.2"), ("8.0.33", "8.0.33")], Some("different series")),
            ([("8.0.33", "9.7.4"); 2], Some("cannot skip a series")),
            ([("8.0.33", "8.0.33"), ("8.0.33", "8.0.20")], Some("no upgrade")),
            ([("8.0.33", "10.11.19-MariaDB"); 2], Some("no upgrade")),
        ] {
            let failure = check(&versions.map(|(running, installed)| server(running, installed))).err();
            assert_eq!(failure.is_some(), refusal.is_some(), "{versions:?}: {failure:?}");
            assert!(
                failure.zip(refusal).is_none_or(|(failure, text)| failure.what().contains(text)),
                "{versions:?}"
            );
        }
    }

    #[test]
    fn a_standby_site_is_upgraded_alone_and_the_active_one_last() {
        let old = || server("8.0.33", "8.0.33");
        let pending = || server("8.0.33", "8.4.2");
        let new = || server("8.4.2", "8.4.2");
        let outcome = |east: Server, west: Server, site| {
            let servers = [(Some("east"), east), (Some("west"), west.clone()), (Some("west"), west)];
            choose(&servers, Some("east"), site)
                .map(|chosen| chosen.len())
                .map_err(|failure| failure.to_string())
        };
        assert_eq!(outcome(old(), pending(), Some("west")), Ok(2));
        assert_eq!(outcome(pending(), new(), Some("east")), Ok(1));
        assert_eq!(outcome(pending(), pending(), None), Ok(3));
        assert!(
            outcome(old(), pending(), None).unwrap_err().ends_with("xenoncli rolling upgrade --site west")
        );
        assert!(!outcome(pending(), old(), None).unwrap_err().contains("--site"));
        assert!(outcome(pending(), old(), Some("east")).unwrap_err().contains("site east is active"));
        assert!(outcome(old(), pending(), Some("north")).unwrap_err().contains("no member"));
    }

    #[test]
    fn offers_the_plugin_only_where_it_exists() {
        for (running, installed, is_offered) in [("8.0.33", "8.4.2", true), ("8.4.2", "9.7.4", false)] {
            let mut server = server(running, installed);
            server.facts.locked_out.push("'app'@'%'".to_owned());
            let failure = server.check().unwrap_err();
            assert!(failure.what().ends_with("'app'@'%'"), "{failure:?}");
            assert_eq!(failure.hint_text().unwrap().contains("loose_mysql_native_password"), is_offered);
        }
    }

    #[test]
    fn old_system_tables_are_no_success() {
        let mut server = server("11.8.9-MariaDB", "11.8.9-MariaDB");
        assert!(conclusion(std::slice::from_ref(&server)).is_ok());
        server.facts.system_tables = SystemTables::Upgrading;
        assert!(conclusion(&[server]).is_err());
    }
}
