//! The leader's lease, stepping down, and resuming after a restart (L1, L6, T2, T3).

use crate::kit::*;
use xenon_election::*;

#[test]
fn l1_the_lease_counts_from_the_newest_round_that_a_majority_answered() {
    let mut node = Node::elected(2, config(1, 1, "n1 n2 n3 n4 n5"), "");
    node.did("arm Lease from round 1");
    node.fire(Timer::Heartbeat).fire(Timer::Heartbeat);
    node.reply("n2", 3, "").did_not("arm Lease");
    // Rounds 3, 3 and 2 are in: a majority has answered round 2.
    node.reply("n3", 2, "").did("arm Lease from round 2");
    // A repeated answer and one to a round that was never sent change nothing.
    node.reply("n3", 2, "").did_not("arm Lease");
    node.reply("n4", 9, "").did_not("arm Lease");
}

#[test]
fn l1_lease_expiry_during_promotion_fences_and_campaigns_again() {
    let mut node = Node::elected(2, three(), "");
    node.fire(Timer::Lease).did_exactly(&["mysqld: fence"]);
    node.did("arm Election random rank 1");
    node.did("disarm Heartbeat");
    assert_eq!(node.core.state(), State::Follower);
}

#[test]
fn a_leader_that_hears_of_a_newer_term_is_fenced_at_once() {
    let mut node = Node::leader(2, three(), "");
    let report = Report::default();
    node.hear("n2", Message::HeartbeatReply { term: 3, round: 1, config: three().id, report });
    node.did_exactly(&["mysqld: fence", "save term 3 vote - config 2.1"]);
}

#[test]
fn d1_deposed_leader_is_fenced_and_observed_before_following() {
    // The last observation predates the fence, so later commits would go unnoticed (F2).
    let mut node = Node::leader(2, three(), "n1:1");
    node.heartbeat_with("n2", 3, "n1:1,M:2", three().id, None, 9);
    assert_eq!(node.seen()[0], "mysqld: fence");
    node.did_not("mysqld: follow");
    node.observe("n1:1,M:2").did_exactly(&["mysqld: follow n2 of term 3"]);
}

#[test]
fn d1_commits_before_fence_make_former_leader_errant() {
    let mut node = Node::leader(2, three(), "n1:1");
    node.heartbeat_with("n2", 3, "n1:1,M:2", three().id, None, 9);
    node.observe("n1:1-2,M:2").did_exactly(&[]);
    node.heartbeat_with("n2", 3, "n1:1,M:2", three().id, None, 11);
    node.did("mysqld: invalid n1:2");
    assert_eq!(node.core.state(), State::Invalid);
}

#[test]
fn c2_a_config_of_a_later_term_ends_a_leadership() {
    let mut node = Node::leader(2, three(), "");
    node.hear("n2", Message::Offer { config: config(3, 1, "n1 n2 n3") });
    assert_eq!(node.core.state(), State::Follower);
    assert_eq!(node.core.record().term, 3);
    assert_eq!(node.seen()[0], "mysqld: fence");
}

#[test]
fn l6_t2_failed_leader_fences_and_nominates_most_recent() {
    let mut node = Node::leader(2, three(), "n1:1");
    node.fire(Timer::Heartbeat).reply("n2", 2, "n1:1,M:2").reply("n3", 2, "n1:1-2,M:2");
    node.step(Event::CannotServe { term: 2, reason: "mysqld has died".to_owned() });
    node.did_exactly(&["mysqld: fence", "→ n3 TimeoutNow 2"]);
    node.step(Event::CannotServe { term: 2, reason: "again".to_owned() }).did_exactly(&[]);
}

#[test]
fn l6_news_of_an_older_term_are_ignored() {
    let mut node = Node::leader(2, three(), "");
    node.step(Event::CannotServe { term: 1, reason: "late".to_owned() }).did_exactly(&[]);
    assert_eq!(node.core.state(), State::Leader);
}

#[test]
fn t3_resumes_without_touching_mysqld_until_a_majority_has_answered() {
    let mut node = Node::start_as("n1", record(2, Some("n1"), Some(config(2, 1, "n1 n2 n3"))), "M:2", true);
    assert_eq!(node.core.state(), State::Leader);
    node.did("arm Lease from round 1");
    node.did_not("mysqld:");
    node.reply("n2", 1, "M:2").did_exactly(&["mysqld: lead term 2 W=1"]);
}

#[test]
fn t3_only_the_elected_of_this_very_term_resumes() {
    let own = |term, vote| record(term, vote, Some(config(2, 1, "n1 n2 n3")));
    for (case, record, primary_of_term) in [
        ("voted for another", own(2, Some("n2")), true),
        ("a newer term is known", own(3, None), true),
        ("a candidate, but no primary", own(2, Some("n1")), false),
        ("no voter", self::record(2, Some("n1"), Some(config(2, 1, "n1* n2 n3"))), true),
    ] {
        let node = Node::start_as("n1", record, "M:2", primary_of_term);
        assert_ne!(node.core.state(), State::Leader, "{case}");
        node.did("mysqld: fence");
        node.did("arm Election random rank 0");
    }
}

#[test]
fn t3_restarted_leader_is_fenced_without_reply_within_lease() {
    let mut node = Node::start_as("n1", record(2, Some("n1"), Some(config(2, 1, "n1 n2 n3"))), "M:2", true);
    node.fire(Timer::Lease).did_exactly(&["mysqld: fence"]);
}

#[test]
fn t3_w_is_not_lowered_while_a_leaving_voter_may_acknowledge() {
    // W was 2 of four. n4 may still acknowledge, and n1 has forgotten what it knew of that.
    let four_to_three = config(2, 3, "n1 n2 n3 n4-");
    let mut node = Node::start_as("n1", record(2, Some("n1"), Some(four_to_three)), "M:2", true);
    let acknowledging = Report { acknowledging: true, ..Report::default() };
    let config = ConfigId { term: 2, version: 3 };
    node.hear("n4", Message::HeartbeatReply { term: 2, round: 1, config, report: acknowledging });
    node.reply("n2", 1, "M:2").did_exactly(&["mysqld: lead term 2 W=2"]);
    node.reply("n4", 1, "M:2").did("mysqld: lead term 2 W=1");
}

#[test]
fn t3_f2_followers_are_not_measured_against_a_server_that_was_not_looked_at() {
    let start = Start {
        recorded: None,
        id: id("n1"),
        record: record(2, Some("n1"), Some(config(2, 1, "n1 n2 n3"))),
        local: LocalView::default(),
        primary_of_term: true,
        boot: None,
        rules: Rules::all(),
    };
    let (_, effects) = Election::start(start);
    let observations = effects.iter().filter_map(|effect| match effect {
        Effect::Send { message: Message::Heartbeat { info, .. }, .. } => Some(info.observation),
        _ => None,
    });
    assert_eq!(observations.collect::<Vec<_>>(), [0, 0]);
}

#[test]
fn l1_a_group_of_one_elects_itself_and_has_no_lease_to_lose() {
    let mut node = Node::start("n1", record(0, None, Some(config(0, 1, "n1"))), "");
    node.did("arm Election Now");
    node.fire(Timer::Election).frozen("");
    assert_eq!(node.core.state(), State::Leader);
    node.did_not("arm Lease");
    node.fire(Timer::Heartbeat).did_not("arm Lease");
}

#[test]
fn v8_the_order_of_succession_goes_out_with_heartbeats() {
    let mut node = Node::leader(2, config(1, 1, "n1 n2! n3 n4"), "");
    node.fire(Timer::Heartbeat);
    let config = "config 2.1 has M:2 open";
    // n2 has priority 0 and comes last; it says itself that it is unfit, once it knows.
    node.did(&format!("→ n3 Heartbeat 2.2 {config} rank 0"));
    node.did(&format!("→ n4 Heartbeat 2.2 {config} rank 1"));
    node.did(&format!("→ n2 Heartbeat 2.2 {config} rank 2"));
}

/// A member reports this position and these purged GTIDs.
fn answers_with(node: &mut Node, from: &str, position: &str, purged: &str) {
    let (round, record) = (node.round(), node.core.record());
    let (term, config) = (record.term, record.config.clone().unwrap().id);
    let report =
        Report { position: Some(at(position)), purged: Box::new(gtids(purged)), ..Report::default() };
    node.hear(from, Message::HeartbeatReply { term, round, config, report });
}

#[test]
fn v8_a_replica_may_be_newer_than_its_source_and_not_older() {
    for (replica, source, too_old) in [
        ("8.0.45", "8.4.3", true),
        ("8.4.3", "8.0.45", false),
        ("8.4.3", "9.7.4-1", true),
        ("9.1.0", "9.7.4-1", false),
        ("8.0.19", "8.0.45", false),
        ("10.11.19-MariaDB-log", "11.8.9-MariaDB", true),
        ("11.4.3-MariaDB", "11.8.9-MariaDB", true),
        ("11.8.9-MariaDB", "10.11.19-MariaDB", false),
        ("10.11.9-MariaDB", "10.11.19-MariaDB", false),
        // Another flavor cannot replicate for other reasons, which are reported elsewhere.
        ("8.0.45", "11.8.9-MariaDB", false),
    ] {
        let (replica, source) = (Series::of(replica).expect(replica), Series::of(source).expect(source));
        assert_eq!(replica.is_too_old_for(source), too_old, "{replica} from {source}");
    }
    assert_eq!(Series::of("10.11.19-MariaDB").map(|it| it.to_string()).as_deref(), Some("MariaDB 10.11"));
    for unknown in ["", "8", "x.y", "99999999.1"] {
        assert_eq!(Series::of(unknown), None, "{unknown}");
    }
}

/// V8, T1: n2 is upgraded already, and n3 has yet to be.
#[test]
fn v8_the_next_leader_is_one_that_the_others_can_replicate_from() {
    let mut node = Node::leader(1, three(), "n1:1");
    let hear = |node: &mut Node, versions: [&str; 2]| {
        for (from, version) in ["n2", "n3"].into_iter().zip(versions) {
            node.observe("n1:1,M:1").fire(Timer::Heartbeat);
            let (round, record) = (node.round(), node.core.record());
            let (term, config) = (record.term, record.config.clone().unwrap().id);
            let position = Some(at("n1:1,M:1"));
            let report = Report { position, series: Series::of(version), ..Report::default() };
            node.hear(from, Message::HeartbeatReply { term, round, config, report });
        }
    };
    let (old, new) = ("10.11.19-MariaDB", "11.8.9-MariaDB");
    hear(&mut node, [new, old]);
    let plan = |node: &Node, target: Option<&str>| node.core.plan_handover(target.map(id).as_ref()).unwrap();
    let best = plan(&node, None);
    assert_eq!((best.target, best.too_old), (id("n3"), None));
    let refused = plan(&node, Some("n2")).too_old.unwrap();
    assert_eq!(refused.what, "n3 runs MariaDB 10.11 and could not replicate from 11.8");
    assert_eq!(refused.hint, "upgrade it first");
    node.step(Event::Request(Request::HandOver { target: Some(id("n2")) }));
    assert!(!node.core.is_handing_over());

    // The old primary is the last one. An agent that reports no version blocks no candidate.
    for versions in [[new, new], [new, ""], [old, "10.11.9-MariaDB"]] {
        hear(&mut node, versions);
        assert_eq!(plan(&node, Some("n2")).too_old, None, "{versions:?}");
    }
    node.step(Event::Request(Request::HandOver { target: Some(id("n2")) }));
    assert!(node.core.is_handing_over());
}

/// V8: n2 was rebuilt, and n4 lacks what was before.
#[test]
fn v8_the_next_leader_has_the_logs_that_others_need() {
    let mut node = Node::leader(1, config(0, 1, "n1 n2 n3 n4"), "n1:1-9");
    let all = "n1:1-9,M:1";
    for (n4, purged, next) in [
        (all, "", "n2"),
        (all, "n1:1-8,M:1", "n2"),
        ("n1:1-8,M:1", "n1:1-8,M:1", "n2"),
        ("n1:1-7,M:1", "n1:1-8,M:1", "n3"),
        ("n1:1-8", "n1:1-8,M:1", "n3"),
    ] {
        node.observe(all).fire(Timer::Heartbeat);
        answers_with(&mut node, "n4", n4, "");
        node.fire(Timer::Heartbeat);
        answers_with(&mut node, "n2", all, purged);
        node.fire(Timer::Heartbeat);
        answers_with(&mut node, "n3", all, "");
        let plan = node.core.plan_handover(None).unwrap();
        assert_eq!(plan.target, id(next), "n4 has {n4}, n2 lacks the logs of {purged}");
        let named = node.core.plan_handover(Some(&id("n2"))).unwrap();
        assert_eq!(named.left_behind, if next == "n2" { vec![] } else { vec![id("n4")] });
    }
}
