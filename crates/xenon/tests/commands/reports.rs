//! `events`, `failover` and `explain`.

use crate::fixture::{Outcome, Stage, program, refused, run};
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use xenon_api::{
    CauseCode, Event, EventKind, Explanation, NodeExplanation, Reply, Report, ReportHead, ReportKind,
    ReportOutcome, ReportPhase, ReportVote, Request, Response, Trigger,
};
use xenon_election::NodeId;
use xenon_gtid::GtidSet;

/// 2026-11-28 08:43:12.345 UTC.
const BEGAN: u64 = 1_795_855_392_345;
/// 2020-01-01 10:00:12.345 UTC.
const OLD: u64 = 1_577_872_812_345;
const SERVER: &str = "4e11fa47-71ca-11e1-9e33-c80aa9429562";

/// As [`Stage::run`], in a zone that the test knows.
fn run_cli(stage: &Stage, place: usize, line: &str) -> Outcome {
    let config = stage.config(place, "a secret of thirty-two characters");
    run(program().env("TZ", "UTC").arg("-c").arg(config).args(shell_words(line)))
}

/// Splits at spaces outside quotes.
fn shell_words(line: &str) -> Vec<String> {
    let quoted = line.split('\'').enumerate();
    let mut words = Vec::new();
    for (number, part) in quoted {
        if number % 2 == 1 {
            words.push(part.to_owned());
        } else {
            words.extend(part.split_whitespace().map(str::to_owned));
        }
    }
    words
}

fn set(text: &str) -> xenon_gtid::GtidSet {
    format!("{SERVER}:{text}").parse().unwrap()
}

fn node(number: u8) -> NodeId {
    NodeId::new(format!("10.0.0.{number}:8801"))
}

/// Builds a complete failover report.
fn report() -> Report {
    let vote = |number, granted, why: &str, received| ReportVote {
        node: node(number),
        term: 5,
        granted,
        why: why.to_owned(),
        received,
    };
    let phase = |name: &str, at_ms, took_ms| ReportPhase { name: name.to_owned(), at_ms, took_ms };
    let event = |number, after, kind, text: &str| Event {
        seq: after,
        unix_ms: BEGAN + after,
        node: node(number),
        kind,
        text: text.to_owned(),
        since_start_ms: None,
        topic: None,
        code: None,
    };
    Report {
        head: ReportHead {
            id: "20261128T084312-5-10-0-0-2-8801".to_owned(),
            node: node(2),
            kind: ReportKind::Failover,
            outcome: ReportOutcome::Promoted,
            term: 5,
            began_unix_ms: BEGAN,
            took_ms: 84.2,
            cause: "10.0.0.1:8801 cannot serve any more: mysqld has died".to_owned(),
            old_primary: Some(node(1)),
            by: None,
            last_good_unix_ms: Some(BEGAN - 92),
            outage_at_most_ms: Some(176.2),
            part_of: None,
            outage_cause: None,
            trigger: Some(Trigger { code: CauseCode::Mysqld, leader: Some(node(1)) }),
        },
        evidence: vec![
            "10.0.0.1:8801 reported that its server does not serve; it had answered last 92 ms before"
                .to_owned(),
        ],
        votes: vec![
            vote(2, true, "", Some(set("1-1200"))),
            vote(3, true, "", Some(set("1-1198"))),
            vote(1, false, "the candidate is behind the voter's dead mysqld: marker 4", Some(set("1-1203"))),
        ],
        phases: vec![
            phase("frozen", 2.1, 2.1),
            phase("elected", 13.4, 11.3),
            phase("apply-all", 31.0, 17.6),
            phase("write-marker", 80.2, 49.2),
            phase("open", 84.2, 4.0),
        ],
        rescued: set("1201-1203"),
        rescue_failed: String::new(),
        quarantined: set("1204-1205"),
        todo_codes: Vec::new(),
        todo: vec![
            "nothing urgent: 2 transaction(s) that nobody had acknowledged are quarantined in \
             /var/lib/xenon/quarantine/rewind-1 on 10.0.0.1:8801; summary.txt there says what they changed"
                .to_owned(),
        ],
        events: vec![
            event(2, 3, EventKind::Election, "campaign in term 5"),
            event(2, 84, EventKind::Election, "open for writes as the primary of term 5"),
        ],
        client_transactions: Some(xenon_api::TransactionCounts {
            answered: 3,
            replayed: 12,
            given_up: 1,
            unknown: 0,
        }),
        follow_up: vec![
            "+0.3 s: mysqld of 10.0.0.1:8801 had ended: killed by signal 9".to_owned(),
            "+2.9 s: 10.0.0.1:8801 follows this node again".to_owned(),
        ],
    }
}

const FULL_REPORT: &str = "\
Failover 20261128T084312-5-10-0-0-2-8801

What
  primary    10.0.0.1:8801 → 10.0.0.2:8801, open for writes in term 5
  began      2026-11-28 08:43:12.345 +00:00 by the clock of 10.0.0.2:8801
  took       84 ms
  cause      10.0.0.1:8801 cannot serve any more: mysqld has died
  no writes  for at most 176 ms: the old primary was last known to serve at 08:43:12.253
  clients    transactions: 3 answered, 12 replayed, 1 given up, 0 with an unknown outcome

What to do now
  1. nothing urgent: 2 transaction(s) that nobody had acknowledged are quarantined in
     /var/lib/xenon/quarantine/rewind-1 on 10.0.0.1:8801; summary.txt there says what they changed

Transactions
  - rescued from the old primary's binary log: 3 (4e11fa47-71ca-11e1-9e33-c80aa9429562:1201-1203)
  - quarantined, and no longer in the cluster: 2 (4e11fa47-71ca-11e1-9e33-c80aa9429562:1204-1205)

Afterwards
  - +0.3 s: mysqld of 10.0.0.1:8801 had ended: killed by signal 9
  - +2.9 s: 10.0.0.1:8801 follows this node again

Evidence
  - 10.0.0.1:8801 reported that its server does not serve; it had answered last 92 ms before

Votes
  term 5    10.0.0.2:8801  yes  4e11fa47-71ca-11e1-9e33-c80aa9429562:1-1200
  term 5    10.0.0.3:8801  yes  received 2 transaction(s) fewer
  term 5    10.0.0.1:8801  no   received 3 more: 4e11fa47-71ca-11e1-9e33-c80aa9429562:1201-1203
                               the candidate is behind the voter's dead mysqld: marker 4

Phases
  frozen        █·····························        2.1 ms  at       2.1
  elected       ·████·························       11.3 ms  at      13.4
  apply-all     ·····██████···················       17.6 ms  at      31.0
  write-marker  ···········██████████████████·       49.2 ms  at      80.2
  open          ·····························█        4.0 ms  at      84.2

Events
  08:43:12.348  10.0.0.2:8801  election  campaign in term 5
  08:43:12.429  10.0.0.2:8801  election  open for writes as the primary of term 5
";

fn with_reports(stage: &Stage, place: usize, reports: Vec<Report>) {
    stage.agents[place].script(move |request, _| match request {
        Request::Reports => {
            let reports = reports.iter().map(|report| report.head.clone()).collect();
            Some(Reply::Ok(Response::Reports { reports }))
        }
        Request::Report { id } => Some(match reports.iter().find(|report| report.head.id == *id) {
            Some(report) => Reply::Ok(Response::Report(Box::new(report.clone()))),
            None => refused("there is no such report here", "list them", None),
        }),
        _ => None,
    });
}

fn stage_with_reports() -> Stage {
    let stage = Stage::cluster(3);
    let mut before = report();
    before.head.id = "20261127T120000-4-10-0-0-1-8801".to_owned();
    before.head.kind = ReportKind::Switchover;
    before.head.began_unix_ms -= 60_000;
    before.head.by = Some("root@db1".to_owned());
    before.head.cause = "10.0.0.3:8801 hands over: switchover".to_owned();
    with_reports(&stage, 0, vec![before]);
    with_reports(&stage, 1, vec![report()]);
    with_reports(&stage, 2, Vec::new());
    stage
}

#[test]
fn failover_show_prints_summary_and_details() {
    let stage = stage_with_reports();
    let outcome = run_cli(&stage, 2, "failover show");
    assert_eq!(outcome.code, 0, "{outcome:?}");
    let (summary, _) = FULL_REPORT.split_once("Evidence\n").unwrap();
    let more =
        "Votes, step timings and events: xenoncli failover show 20261128T084312-5-10-0-0-2-8801 --verbose";
    assert_eq!(outcome.out, format!("{summary}{more}\n"));
    assert_eq!(run_cli(&stage, 2, "failover show --verbose").out, FULL_REPORT);
    // The same from any node, by its ID or the beginning of it.
    for word in ["last", "20261128T084312-5-10-0-0-2-8801", "20261128"] {
        assert_eq!(run_cli(&stage, 0, &format!("failover show {word}")).out, outcome.out);
    }
    // With MHA's names behind each phase, and nothing else.
    let theirs = run_cli(&stage, 0, "failover show --mha").out;
    let of =
        |phase: &str| theirs.lines().find(|line| line.trim_start().starts_with(phase)).unwrap_or_default();
    assert!(of("elected ").ends_with("3.3.2 select_new_master"), "{theirs}");
    assert!(of("write-marker ").ends_with("4 Slaves Recovery Phase"), "{theirs}");
    assert!(of("open ").ends_with("3.3.4 activated"), "{theirs}");
    assert!(
        theirs.lines().zip(FULL_REPORT.lines()).all(|(with, without)| with.starts_with(without)),
        "{theirs}"
    );
    let json = run_cli(&stage, 0, "failover show -o json").json();
    assert_eq!(serde_json::from_value::<Report>(json).unwrap(), report());
    let none = run_cli(&stage, 0, "failover show 1999");
    assert_eq!(none.code, 1);
    assert!(none.err.contains("there is no report 1999"), "{}", none.err);
}

/// The report leads with the transactions that could not be fetched from the dead primary.
#[test]
fn report_shows_failed_rescue() {
    let stage = Stage::cluster(3);
    let mut report = report();
    report.rescued = GtidSet::default();
    report.rescue_failed = "10.0.0.1:8801 sent nothing for 5 s".to_owned();
    with_reports(&stage, 1, vec![report]);
    with_reports(&stage, 0, Vec::new());
    with_reports(&stage, 2, Vec::new());
    let outcome = run_cli(&stage, 1, "failover show");
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert!(outcome.out.contains("  - not rescued: 10.0.0.1:8801 sent nothing for 5 s\n"), "{}", outcome.out);
    assert!(!outcome.out.contains("rescued from the old"), "{}", outcome.out);
}

#[test]
fn reports_of_all_nodes_newest_first() {
    let mut stage = stage_with_reports();
    let list = run_cli(&stage, 2, "failover list");
    let rows: Vec<String> =
        list.out.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    let first = "| 20261128T084312-5-10-0-0-2-8801 | 2026-11-28 08:43:12 | failover | 10.0.0.1:8801 → 10.0.0.2:8801 | 84 ms | \
                 promoted | 10.0.0.1:8801 cannot serve any more: mysqld has |";
    assert_eq!(rows[3], first, "{}", list.out);
    assert_eq!(rows.last().map(String::as_str), Some("(2 rows)"));
    let json = run_cli(&stage, 0, "failover list --limit 1 -o json").json();
    assert_eq!(json["reports"][0]["id"], "20261128T084312-5-10-0-0-2-8801");
    assert_eq!(json["reports"].as_array().map(Vec::len), Some(1));
    // The output names the unreachable node and still covers the others.
    stage.stop(0);
    let outcome = run_cli(&stage, 1, "failover list");
    assert!(outcome.out.ends_with("(1 rows)\n"), "{}", outcome.out);
    assert!(
        outcome.err.contains(&format!("cannot get the reports of {}", stage.ids()[0])),
        "{}",
        outcome.err
    );
    stage.stop(1);
    let outcome = run_cli(&stage, 2, "failover show");
    assert_eq!(outcome.code, 1);
    assert!(outcome.err.contains("no failover is reported yet"), "{}", outcome.err);
}

/// The first candidate won, and gave up before it served: its report has the cause, the second one's the end.
#[test]
fn one_outage_is_one_report() {
    let stage = Stage::cluster(3);
    let mut first = report();
    first.head.id = "20261128T084312-4-10-0-0-3-8801".to_owned();
    (first.head.node, first.head.term) = (node(3), 4);
    (first.head.outcome, first.head.took_ms) = (ReportOutcome::GivenUp, 10_900.0);
    let mut second = report();
    second.head.began_unix_ms += 10_900;
    second.head.cause = "leader 10.0.0.3:8801 of term 4 is not heard any more".to_owned();
    second.head.trigger = Some(Trigger { code: CauseCode::LeaderLost, leader: Some(node(3)) });
    with_reports(&stage, 0, Vec::new());
    with_reports(&stage, 1, vec![second]);
    with_reports(&stage, 2, vec![first]);

    let list = run_cli(&stage, 0, "failover list").out;
    assert!(list.contains("(1 rows)") && list.contains("10.0.0.1:8801 cannot serve any more"), "{list}");
    let json = run_cli(&stage, 0, "failover list -o json").json();
    let reports = json["reports"].as_array().unwrap();
    assert_eq!((reports.len(), &reports[1]["part_of"]), (2, &reports[0]["id"]), "programs see all of them");
    let shown = run_cli(&stage, 0, "failover show").out;
    let part = "Earlier in this outage\n  - 20261128T084312-4-10-0-0-3-8801: 10.0.0.3:8801, given up after 10.90 s; 10.0.0.1:8801 cannot\n    \
                serve any more: mysqld has died\n";
    assert!(shown.contains(part), "{shown}");
}

#[test]
fn events_of_all_nodes_by_time() {
    let mut stage = Stage::cluster(2);
    for (place, after, kind, text) in [
        (0, 0, EventKind::Mysqld, "mysqld has died"),
        (1, 4, EventKind::Election, "campaign\nin term 5"),
        (0, 2, EventKind::Warning, "DEGRADED: \u{1b}[2J"),
        (1, 3_600_000, EventKind::Operator, "cluster pause, asked by root@db1 (10.0.0.9)"),
    ] {
        stage.agents[place].event_at(OLD + after, kind, text);
    }
    let ids = stage.ids();
    let outcome = run_cli(&stage, 1, "events");
    let line = |time: &str, place: usize, rest: &str| format!("2020-01-01 {time}  {}  {rest}\n", ids[place]);
    let lines = [
        line("10:00:12.345", 0, "mysqld    mysqld has died"),
        line("10:00:12.347", 0, "trouble   DEGRADED:  [2J"),
        line("10:00:12.349", 1, "election  campaign in term 5"),
        line("11:00:12.345", 1, "operator  cluster pause, asked by root@db1 (10.0.0.9)"),
    ];
    assert_eq!((outcome.out, outcome.err), (lines.concat(), String::new()));
    assert_eq!(run_cli(&stage, 0, "events --limit 1").out, lines[3]);
    assert_eq!(run_cli(&stage, 0, "events --kind trouble --kind OPERATOR").out, lines[1].clone() + &lines[3]);
    assert_eq!(run_cli(&stage, 0, &format!("events --node {}", ids[0])).out, lines[..2].concat());
    assert_eq!(run_cli(&stage, 0, "events --since 1s").out, "");
    let json = run_cli(&stage, 0, "events --kind operator -o json").json();
    assert_eq!((json["kind"].as_str(), json["unix_ms"].as_u64()), (Some("operator"), Some(OLD + 3_600_000)));

    let log = |words: &str| run_cli(&stage, 0, &format!("cluster log {words}"));
    assert_eq!(log("").out, lines.concat());
    assert_eq!(log("--start-datetime '2020-01-01 10:00:13'").out, lines[3]);
    assert_eq!(log("--stop-datetime '2020-01-01 10:00:13' --grep DIED").out, lines[0]);
    assert_eq!(log("--start-datetime '2020/01/01 10:00:13'").out, lines[3], "the Go tool's form");
    let wrong = log("--start-datetime '2020-01-02' --stop-datetime '2020-01-01'");
    assert_eq!(wrong.code, 2, "{wrong:?}");
    assert_eq!(log("--start-datetime yesterday").code, 2);
    assert_eq!(run_cli(&stage, 0, "events --kind nonsense").code, 2);
    // The output names the unreachable node and still covers the others.
    stage.stop(1);
    let outcome = run_cli(&stage, 0, "events");
    assert_eq!(outcome.out, lines[..2].concat());
    assert!(outcome.err.contains(&format!("cannot get the events of {}", ids[1])), "{}", outcome.err);
}

#[test]
fn events_are_followed_while_an_agent_is_down_and_back() {
    let mut stage = Stage::cluster(2);
    let ids = stage.ids();
    stage.agents[0].event(EventKind::Agent, "before");
    let config = stage.config(0, "a secret of thirty-two characters");
    let mut child = std::process::Command::new(env!("CARGO_BIN_EXE_xenoncli"))
        .arg("-c")
        .arg(config)
        .args(["events", "--follow", "-o", "json"])
        .env_clear()
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let (sender, lines) = std::sync::mpsc::channel();
    let out = BufReader::new(child.stdout.take().unwrap());
    std::thread::spawn(move || out.lines().map_while(Result::ok).for_each(|line| drop(sender.send(line))));
    let next = || {
        let line = lines.recv_timeout(std::time::Duration::from_secs(20)).expect("another event");
        let json: Value = serde_json::from_str(&line).unwrap();
        (json["node"].as_str().unwrap().to_owned(), json["text"].as_str().unwrap().to_owned())
    };
    assert_eq!(next(), (ids[0].to_string(), "before".to_owned()));
    stage.agents[1].event(EventKind::Agent, "one");
    assert_eq!(next(), (ids[1].to_string(), "one".to_owned()));
    // Events from an agent's absence appear when it returns, because its sequence numbers continue.
    stage.stop(1);
    stage.agents[0].event(EventKind::Agent, "two");
    assert_eq!(next(), (ids[0].to_string(), "two".to_owned()));
    stage.agents[1].event(EventKind::Agent, "three");
    stage.start(1);
    assert_eq!(next(), (ids[1].to_string(), "three".to_owned()));
    child.kill().unwrap();
    child.wait().unwrap();
}

#[test]
fn explain_merges_all_views() {
    let mut stage = Stage::cluster(3);
    let ids = stage.ids();
    let explanation = |by: usize| {
        let (leader, by) = (ids[0].clone(), ids[by].clone());
        let restriction = "its vote counts only if all voters vote: a reboot";
        let nodes = ids.iter().map(|id| NodeExplanation {
            vote_restriction: (*id == by && by != leader).then(|| restriction.to_owned()),
            node: id.clone(),
            leads: *id == leader,
            may_lead: *id != ids[2],
            why: match (*id == by, by == leader) {
                (true, true) => vec!["it was elected in term 5".to_owned()],
                (true, false) => {
                    vec![restriction.to_owned()]
                }
                (false, true) => vec!["the leader says so".to_owned()],
                (false, false) => vec!["only the leader observes it".to_owned()],
            },
            heard_ms_ago: (*id != by).then_some(120),
            repair: None,
        });
        Explanation {
            by: by.clone(),
            nodes: nodes.collect(),
            cluster: vec!["term 5; 3 voters, 2 votes elect a leader".to_owned()],
            next: (by == leader).then(|| format!("if the primary died now, {} would be elected", ids[1])),
        }
    };
    for place in 0..3 {
        let answer = explanation(place);
        stage.agents[place].script(move |request, _| {
            (*request == Request::Explain).then(|| Reply::Ok(Response::Explanation(answer.clone())))
        });
    }
    let outcome = run_cli(&stage, 2, "explain");
    let expected = format!(
        "term 5; 3 voters, 2 votes elect a leader\n\n{}  leads\n  - it was elected in term 5\n\n\
         {}  may lead       heard 120 ms ago\n  - the leader says so\n  - its vote counts only if all voters vote: \
         a reboot\n\n{}  may not lead   heard 120 ms ago\n  - the leader says so\n  - its vote counts only if all \
         voters vote: a reboot\n\nif the primary died now, {} would be elected\n",
        ids[0], ids[1], ids[2], ids[1]
    );
    assert_eq!((outcome.out, outcome.err), (expected, String::new()));
    let one = run_cli(&stage, 0, &format!("explain {} -o json", ids[2])).json();
    assert_eq!(one["nodes"].as_array().map(Vec::len), Some(1));
    assert_eq!(run_cli(&stage, 0, "explain 10.9.9.9:1").code, 1);
    assert_eq!(run_cli(&stage, 0, "explain nonsense").code, 2);
    // Without the leader's answer, each node's own explanation is shown.
    stage.stop(0);
    let outcome = run_cli(&stage, 1, "explain");
    assert!(outcome.err.contains(&format!("cannot get the view of {}", ids[0])), "{}", outcome.err);
    assert!(
        outcome.out.contains("only the leader observes it") && outcome.out.contains("if all voters vote"),
        "{}",
        outcome.out
    );
}

/// Scripts for the Go tool read the file that this command writes.
#[test]
fn writes_merged_log_for_go_tool_scripts() {
    let stage = Stage::cluster(1);
    stage.agents[0].event(EventKind::Mysqld, "mysqld has died");
    let mut command = program();
    command.current_dir(stage.dir.path()).arg("-c").arg(stage.a_config(0));
    let outcome = run(command.args(["cluster", "log", "--logdir=/data/log"]));
    assert_eq!((outcome.code, outcome.err.as_str()), (0, ""));
    let merged = std::fs::read_to_string(stage.dir.path().join("cluster.logs/cluster.log")).unwrap();
    assert!(merged == outcome.out && merged.contains("mysqld has died"), "{merged}");
}
