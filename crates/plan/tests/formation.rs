//! The choice of a new cluster's initial data (C4).

#![allow(clippy::expect_used)]

use std::collections::BTreeSet;
use xenon_gtid::Uuid;
use xenon_plan::formation::{DataNames, FormationPlan, Server, Undecided, begin, lacked};

fn uuid(id: &str) -> Uuid {
    format!("00000000-0000-0000-0000-0000000000{id}1").parse().expect("a UUID")
}

/// `a`: its agent's endpoint; what it has received; its databases, `?` = not known, and tables, `s.t`; `w` = writable, `i` = follows for
/// ever, `<b` = replicates from `b`, `<` = is a replica whose replication has stopped.
fn server(id: &str, received: &str, databases: &str, how: &str) -> Server {
    const UUID: &str = "00000000-0000-0000-0000-0000000000";
    let received: Vec<String> = received.split_whitespace().map(|part| format!("{UUID}{part}")).collect();
    let names = |tables: bool| {
        let names = databases.split_whitespace().filter(|name| name.contains('.') == tables);
        (databases != "?").then(|| names.map(str::to_owned).collect())
    };
    Server {
        id: id.to_owned(),
        received: received.join(",").parse().expect("a GTID set"),
        databases: names(false),
        tables: names(true),
        writable: how.contains('w'),
        uuid: uuid(id),
        is_replica: how.contains('<'),
        source: how.split_once('<').and_then(|(_, source)| (!source.is_empty()).then(|| uuid(source))),
        may_lead: !how.contains('i'),
    }
}

fn told(servers: &[Server], keep: Option<&str>) -> String {
    match begin(servers, keep) {
        Ok(FormationPlan::Together { .. }) => "together".to_owned(),
        Ok(FormationPlan::Around { keep, accepted, rebuilt }) => {
            let accepted =
                if accepted.is_empty() { String::new() } else { format!("+{} ", accepted.count()) };
            format!("{keep} {accepted}< {}", rebuilt.join(" ")).trim().to_owned()
        }
        Err(Undecided::Diverged(nodes)) => format!("ask: {}", nodes.join(" ")),
        Err(Undecided::CannotBeKept(node)) => format!("not {node}"),
    }
}

#[test]
fn of_two_servers() {
    let table = [
        ("both are fresh", ("", "", ""), ("", "", ""), "together"),
        ("a replica and its source, both closed", ("a1:1-9", "s", ""), ("a1:1-7", "s", ""), "together"),
        ("the primary that clients use stays it", ("a1:1-9", "s", ""), ("a1:1-9", "s", "w"), "b <"),
        ("both were started by the system", ("", "", "w"), ("", "", "w"), "together"),
        ("data and an empty server", ("a1:1-9", "s", ""), ("", "", ""), "a <"),
        ("data without GTIDs", ("", "", ""), ("", "s", ""), "b <"),
        ("a table without GTIDs", ("a1:1-5", "s s.t", ""), ("a1:1-5", "s s.t s.u", ""), "b <"),
        (
            "a table of its own, beside the primary",
            ("a1:1-5", "s s.t", "w"),
            ("a1:1-5", "s s.t s.u", ""),
            "a <",
        ),
        ("accounts on each", ("a1:1-5", "", ""), ("b1:1-6", "", ""), "b < a"),
        ("the same number on each", ("a1:1-5", "", ""), ("b1:1-5", "", ""), "a < b"),
        ("one has data", ("a1:1-900", "", ""), ("b1:1-5", "s", ""), "b < a"),
        ("both have", ("a1:1-900", "s", ""), ("b1:1-5", "t", ""), "ask: a b"),
        ("one could not list its databases", ("a1:1-9", "s", ""), ("b1:1-5", "?", ""), "ask: a b"),
        ("and has all of it", ("a1:1-9", "s", ""), ("a1:1-9 b1:1-5", "?", ""), "together"),
        ("who has data is never to lead", ("a1:1-5", "", ""), ("b1:1-5", "s", "i"), "ask: b"),
    ];
    for (what, a, b, expected) in table {
        let [a, b] = [("a", a), ("b", b)].map(|(id, (received, data, how))| server(id, received, data, how));
        assert_eq!(told(&[a.clone(), b.clone()], None), expected, "{what}");
        assert_eq!(told(&[b, a], None), expected, "{what}, asked the other");
    }
}

#[test]
fn a_person_chooses() {
    let servers = [
        server("a", "a1:1-9", "s", ""),
        server("b", "b1:1-5", "t", ""),
        server("c", "a1:1-9", "s", ""),
        server("d", "d1:1", "", "i"),
    ];
    for (keep, expected) in [("a", "a < b d"), ("b", "b < a c d"), ("d", "not d"), ("e", "not e")] {
        assert_eq!(told(&servers, Some(keep)), expected);
    }
    assert_eq!(told(&servers, None), "ask: a b c");
    // Two have the same data, and the third nothing but an account.
    assert_eq!(told(&[servers[0].clone(), servers[2].clone(), server("e", "e1:1", "", "")], None), "a < e");
}

/// The primary keeps its role, and its replicas keep their own accounts.
#[test]
fn replication_that_runs_is_taken_over() {
    let primary = server("a", "a1:1-90", "s", "w");
    let replica = |id: &str, received: &str, how: &str| server(id, received, "s", how);
    let table = [
        ("as it was made", vec![replica("b", "a1:1-90", "<a"), replica("c", "a1:1-88", "<a")], "a <"),
        (
            "accounts on each",
            vec![replica("b", "a1:1-90 b1:1-5", "<a"), replica("c", "a1:1-90 c1:1", "<a")],
            "a +6 <",
        ),
        ("more since the primary was asked", vec![replica("b", "a1:1-95 b1:1-5", "<a")], "a +5 <"),
        (
            "a replica of a replica",
            vec![replica("b", "a1:1-90", "<a"), replica("c", "a1:1-90 c1:1", "<b")],
            "a +1 <",
        ),
        (
            "in a circle",
            vec![replica("b", "a1:1-90 b1:1", "<c"), replica("c", "a1:1-90 c1:1", "<b")],
            "ask: a b c",
        ),
        ("one has stopped, and has more", vec![replica("b", "a1:1-90 b1:1-5", "<")], "ask: a b"),
        ("one was written to", vec![replica("b", "a1:1-90 b1:1-5000", "<a")], "ask: a b"),
    ];
    for (what, mut servers, expected) in table {
        servers.push(primary.clone());
        assert_eq!(told(&servers, None), expected, "{what}");
        if expected.starts_with("a ") {
            assert_eq!(told(&servers, Some("a")), expected, "{what}, and a person says so");
        }
    }
}

/// The primary was restarted read-only, and its replicas have not resumed.
#[test]
fn a_majority_that_is_behind_elects_nobody() {
    let of = |b: &str, c: &str| {
        told(&[server("a", "a1:1-90", "s", ""), server("b", b, "s", "<"), server("c", c, "s", "<")], None)
    };
    assert_eq!(of("a1:1-50", "a1:1-70"), "a <");
    assert_eq!(of("a1:1-50", "a1:1-90"), "together", "two of three have everything");
}

#[test]
fn primary_in_use_forms_before_all_answer() {
    for (databases, how, expected) in
        [("s", "w", true), ("s", "", false), ("", "w", false), ("s", "w<", false)]
    {
        assert_eq!(server("a", "a1:1-90", databases, how).is_in_use(), expected, "{databases} {how}");
    }
    assert_eq!(told(&[server("a", "a1:1-90", "s", "w")], None), "a <");
    assert_eq!(told(&[server("a", "a1:1-90", "s", "w"), server("b", "a1:1-20", "s", "<a")], None), "a <");
}

#[test]
fn finds_missing_tables_despite_complete_gtids() {
    let names = |text: &str| text.split_whitespace().map(str::to_owned).collect::<BTreeSet<_>>();
    let data = |text: &str| {
        let (tables, databases) = names(text).into_iter().partition(|name| name.contains('.'));
        DataNames { databases, tables: Some(tables) }
    };
    for (own, primary, expected) in [
        ("s s.t", "s s.t", ""),
        ("s s.t s.mine", "s s.t", ""),
        ("S S.T", "s s.t", ""),
        ("s s.t", "s s.t s.u", "s.u"),
        ("s s.t", "s s.t s.u r r.a r.b r2 r2.a", "r r2 s.u"),
    ] {
        assert_eq!(lacked(&data(own), &data(primary)), names(expected), "{own} of {primary}");
    }
    let older = DataNames { databases: names("s"), tables: None };
    assert_eq!(lacked(&older, &data("s s.t r r.a")), names("r"));
    assert_eq!(lacked(&data("s"), &older), names(""));
}
