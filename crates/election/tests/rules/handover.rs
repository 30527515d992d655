//! T1: planned handover, from both sides. Writes never stay closed.

use crate::kit::*;
use xenon_election::*;

fn hand_over(node: &mut Node, target: Option<&str>) {
    node.step(Event::Request(Request::HandOver { target: target.map(id) }));
}

fn closed(node: &Node) -> bool {
    matches!(node.core.directive(), Directive::Lead { closed: true, .. })
}

#[test]
fn t1_close_then_tell_the_target_what_to_apply() {
    let mut node = Node::leader(2, three(), "n1:1");
    hand_over(&mut node, Some("n2"));
    node.did_exactly(&["answer: handing over to n2", "close writes"]);
    node.did("arm HandOver HandOver");
    let ticket = node.ticket();
    node.step(Event::Quiesced { ticket, result: Ok(gtids("n1:1-2,M:2")) });
    node.did_exactly(&["mysqld: lead term 2 W=1 closed", "→ n2 TimeoutNow 2 after n1:1-2,M:2"]);
    // The target asks for the vote: leases and timers do not matter.
    node.vote("n2", 3, &config(2, 1, "n1 n2 n3"), "n1:1-2,M:2");
    node.did("mysqld: fence");
    node.did("disarm HandOver");
    // The server is already read-only at a known GTID set, so no freeze is needed.
    node.did("→ n2 VoteReply 3: yes");
}

/// n1 leads term 2, and hears of n2 and n3 where their servers are and whom they replicate from.
fn leader_that_hears(source_of_n3: &str) -> Node {
    let mut node = Node::leader(2, three(), "n1:1");
    hear_of_both(&mut node, source_of_n3);
    node
}

fn hear_of_both(node: &mut Node, source_of_n3: &str) {
    hear_of_lagging(node, source_of_n3, 0);
}

fn hear_of_lagging(node: &mut Node, source_of_n3: &str, unapplied: u64) {
    hear_of_behind(node, source_of_n3, unapplied, 0);
}

fn hear_of_behind(node: &mut Node, source_of_n3: &str, unapplied: u64, behind_ms: u64) {
    node.fire(Timer::Heartbeat);
    if node.seen().contains(&"close writes".to_owned()) {
        return;
    }
    let round = node.round();
    for (name, source) in [("n2", "n1"), ("n3", source_of_n3)] {
        let report = Report {
            position: Some(at("n1:1,M:2")),
            acknowledging: true,
            unapplied,
            behind_ms,
            source_host: name.into(),
            source_port: 3306,
            server_uuid: view(name, "").server.map(|server| server.server_uuid),
            receives_from: view(source, "").server.map(|server| server.server_uuid),
            targets: view("n2", "").server.map(|server| server.server_uuid).into_iter().collect(),
            ..Report::default()
        };
        let config = node.core.record().config.as_ref().map(|config| config.id).unwrap_or_default();
        node.hear(name, Message::HeartbeatReply { term: 2, round, config, report });
        if node.seen().contains(&"close writes".to_owned()) {
            return;
        }
    }
}

fn saved(node: &Node) -> Option<(Term, Option<NodeId>)> {
    let Some(Effect::Save { record, .. }) = node.effects.last() else { return None };
    Some((record.term, record.vote.clone()))
}

#[test]
fn t1_the_vote_for_the_target_is_on_disk_before_writes_are_closed() {
    let prepared = || {
        let mut node = leader_that_hears("n1");
        hand_over(&mut node, Some("n2"));
        assert_eq!((saved(&node), node.core.record().term), (Some((3, Some(id("n2")))), 2));
        hear_of_both(&mut node, "n2");
        let ticket = node.ticket();
        node.step(Event::Quiesced { ticket, result: Ok(gtids("n1:1-2,M:2")) });
        node
    };
    let members = config(2, 1, "n1 n2 n3");
    let mut node = prepared();
    node.vote("n2", 3, &members, "n1:1-2,M:2").did("→ n2 VoteReply 3: yes");
    assert_eq!(saved(&node), None);
    // Whatever else comes of it is saved as ever.
    assert_eq!(saved(prepared().vote("n2", 3, &members, "n1:1,M:2")), Some((3, None)));
    assert_eq!(saved(prepared().fire(Timer::HandOver)), Some((2, Some(id("n1")))));
}

#[test]
fn t1_the_others_hang_below_the_target_before_writes_are_closed() {
    let mut node = leader_that_hears("n1");
    hand_over(&mut node, Some("n2"));
    let nominated = |to: &str, node: &Node| {
        node.after_the_save().iter().find_map(|effect| match effect {
            Effect::Send { to: id, message: Message::Heartbeat { info, .. } } if id.as_str() == to => {
                Some(info.source_host.clone())
            }
            _ => None,
        })
    };
    assert_eq!(nominated("n2", &node).as_deref(), Some("n1"));
    assert_eq!(nominated("n3", &node).as_deref(), Some("n2"));
    assert!(!node.seen().contains(&"close writes".to_owned()));
    hear_of_both(&mut node, "n1");
    assert!(!node.seen().contains(&"close writes".to_owned()), "n3 is still below n1");
    hear_of_both(&mut node, "n2");
    node.did("close writes");
    // After the abort, n3 returns to the old primary.
    let ticket = node.ticket();
    node.step(Event::Quiesced { ticket, result: Err("a long transaction".to_owned()) });
    assert_eq!(nominated("n3", &node).as_deref(), Some("n1"));
}

#[test]
fn t1_replica_that_does_not_repoint_only_delays_handover() {
    let mut node = leader_that_hears("n1");
    hand_over(&mut node, Some("n2"));
    for _ in 0..12 {
        hear_of_both(&mut node, "n1");
        if node.seen().contains(&"close writes".to_owned()) {
            return;
        }
    }
    panic!("writes are not closed after 12 rounds");
}

#[test]
fn t1_l4_as_many_stay_below_the_old_primary_as_its_commits_wait_for() {
    let mut node = Node::leader(2, config(1, 1, "n1 n2 n3 n4 n5"), "n1:1");
    node.fire(Timer::Heartbeat);
    let round = node.round();
    for name in ["n2", "n3", "n4", "n5"] {
        let report = Report {
            position: Some(at("n1:1,M:2")),
            acknowledging: true,
            source_host: name.into(),
            ..Report::default()
        };
        let config = node.core.record().config.as_ref().map(|config| config.id).unwrap_or_default();
        node.hear(name, Message::HeartbeatReply { term: 2, round, config, report });
    }
    hand_over(&mut node, Some("n3"));
    let sent: Vec<_> = node
        .after_the_save()
        .iter()
        .filter_map(|effect| match effect {
            Effect::Send { to, message: Message::Heartbeat { info, .. } } => {
                assert_eq!(info.server().0, "n1", "clients of {to} stay at the primary");
                Some((to.to_string(), info.source_host.clone()))
            }
            _ => None,
        })
        .collect();
    let below: Vec<_> = sent.iter().filter(|(_, source)| source == "n3").map(|(to, _)| to.as_str()).collect();
    // W is 2: the target and one more acknowledge to n1.
    assert_eq!(below, ["n4", "n5"]);
}

#[test]
fn t1_writes_go_on_while_the_target_lags_for_two_seconds_at_most() {
    let mut node = leader_that_hears("n1");
    hear_of_lagging(&mut node, "n1", 201);
    hand_over(&mut node, Some("n2"));
    hear_of_lagging(&mut node, "n2", 201);
    assert!(!node.seen().contains(&"close writes".to_owned()));
    let mut patient = Node { core: node.core.clone(), effects: Vec::new() };
    hear_of_lagging(&mut node, "n2", 200);
    assert!(node.seen().contains(&"close writes".to_owned()));
    // The target lags throughout, so the handover proceeds regardless.
    let rounds = (0..20).take_while(|_| {
        hear_of_lagging(&mut patient, "n2", 5_000);
        !patient.seen().contains(&"close writes".to_owned())
    });
    assert_eq!(rounds.count(), 8);
}

#[test]
fn t1_writes_are_not_closed_for_a_target_that_applies_something_long() {
    let mut node = leader_that_hears("n1");
    // The backlog may be a single long ALTER.
    hear_of_behind(&mut node, "n1", 1, 61_200);
    let no = "n2 is 61.2 s behind: writes would be closed until it has applied its backlog";
    hand_over(&mut node, Some("n2"));
    let refused = format!("refused: {no}; wait until it has (--wait SECONDS), or name another node");
    node.did(&refused);
    hand_over(&mut node, None);
    node.did(&refused);
    // The lag starts while the other replicas are being pointed at the target.
    hear_of_behind(&mut node, "n1", 0, 0);
    hand_over(&mut node, Some("n2"));
    for _ in 0..20 {
        hear_of_behind(&mut node, "n1", 1, 1_000);
        assert!(!closed(&node) && !node.seen().contains(&"close writes".to_owned()), "{:?}", node.seen());
    }
    let again = node.core.plan_handover(Some(&id("n3"))).unwrap().behind;
    assert!(
        again.is_some_and(|no| no.what.starts_with("n3 is 1.0 s behind")),
        "it is given up, and n3 lags too"
    );
}

#[test]
fn t1_a_target_that_is_behind_for_a_moment_is_waited_for() {
    let mut node = leader_that_hears("n1");
    hand_over(&mut node, Some("n2"));
    // The target observes its server once a second, and reports the same until then.
    for _ in 0..5 {
        hear_of_behind(&mut node, "n2", 1, 1_000);
        assert!(!node.seen().contains(&"close writes".to_owned()));
    }
    hear_of_both(&mut node, "n2");
    node.did("close writes");
}

#[test]
fn t1_an_opened_primary_freezes_before_it_votes() {
    let mut node = Node::leader(2, three(), "n1:1");
    hand_over(&mut node, Some("n2"));
    let ticket = node.ticket();
    node.step(Event::Quiesced { ticket, result: Ok(gtids("n1:1-2,M:2")) });
    node.fire(Timer::HandOver);
    assert!(!closed(&node));
    node.vote("n2", 3, &config(2, 1, "n1 n2 n3"), "n1:1-2,M:2");
    node.did("freeze");
}

#[test]
fn t1_target_replicating_from_old_primary_campaigns_at_once() {
    let mut node = Node::follower("n2:1");
    let mut local = view("n1", "n2:1-2");
    local.server.as_mut().unwrap().receives_from = view("n2", "").server.map(|server| server.server_uuid);
    node.step(Event::Observed(Box::new(local)));
    node.hear("n2", Message::TimeoutNow { term: 1, after: last(gtids("n2:1-2")) });
    let ticket = node.ticket();
    node.step(Event::CaughtUp { ticket, result: Ok(()) });
    node.did("→ n2 Vote 2 config 1.1 (marker 0 data n2:1-2)");
    // n3's vote makes a majority, but n2 might still write, and this server would take it.
    node.hear("n3", Message::VoteReply { term: 2, refusal: None });
    assert_eq!(node.core.state(), State::Candidate);
    let mut waited = node;
    let mut heard = Node { core: waited.core.clone(), effects: Vec::new() };
    heard.hear("n2", Message::VoteReply { term: 2, refusal: None });
    assert!(matches!(heard.core.directive(), Directive::Lead { handed_over: true, .. }));
    // Without an answer, the target continues as an ordinary candidate.
    waited.fire(Timer::HandOver);
    waited.did("freeze");
    waited.frozen("n2:1-3").did("→ n3 Vote 2 config 1.1 (marker 0 data n2:1-3)");
    waited.hear("n3", Message::VoteReply { term: 2, refusal: None });
    assert!(matches!(waited.core.directive(), Directive::Lead { handed_over: false, .. }));
}

#[test]
fn t1_the_target_is_told_whether_voters_acknowledge_to_it() {
    for (source_of_n3, served) in [("n2", true), ("n1", false)] {
        let mut node = leader_that_hears("n1");
        hand_over(&mut node, Some("n2"));
        let closes = (0..12).any(|_| {
            hear_of_both(&mut node, source_of_n3);
            node.seen().contains(&"close writes".to_owned())
        });
        assert!(closes);
        let (ticket, set) = (node.ticket(), gtids("n1:1-2,M:2"));
        node.step(Event::Quiesced { ticket, result: Ok(set.clone()) });
        let after = Some(FinalSet { set, attempt: ticket.0, served });
        let nominated = Effect::Send { to: id("n2"), message: Message::TimeoutNow { term: 2, after } };
        assert!(node.effects.contains(&nominated), "{:?}", node.effects);
    }
}

/// n1 has applied all of n2, which hands over to it, and campaigns in term 2.
fn target(served: bool) -> Node {
    let mut node = Node::follower("n2:1");
    let mut local = view("n1", "n2:1-2");
    local.server.as_mut().unwrap().receives_from = view("n2", "").server.map(|server| server.server_uuid);
    node.step(Event::Observed(Box::new(local)));
    let after = Some(FinalSet { set: gtids("n2:1-2"), attempt: 1, served });
    node.hear("n2", Message::TimeoutNow { term: 1, after });
    let ticket = node.ticket();
    node.step(Event::CaughtUp { ticket, result: Ok(()) });
    node
}

#[test]
fn t1_the_third_is_asked_only_when_the_old_primary_does_not_elect() {
    target(false).did("→ n3 Vote 2 config 1.1 (marker 0 data n2:1-2)");
    let mut node = target(true);
    node.did("→ n2 Vote 2 config 1.1 (marker 0 data n2:1-2)");
    node.did_not("→ n3");
    node.fire(Timer::HandOver).frozen("n2:1-2").did("→ n3 Vote 2 config 1.1 (marker 0 data n2:1-2)");
}

#[test]
fn t1_c1_target_stamps_config_after_first_clients() {
    let mut node = target(true);
    node.hear("n2", Message::VoteReply { term: 2, refusal: None });
    node.did("arm Heartbeat ClientsFirst");
    node.did_not("→ n3");
    node.step(Event::Promoted { term: 2 }).did("→ n3 Heartbeat 2.1 1.1[n1 n2 n3] has n2:1-2 open rank 0");
    node.did("arm Heartbeat ClientsFirst");
    node.did("arm Lease from round 1");
    assert_eq!(saved(&node), None);
    node.reply("n2", 1, "n2:1-2,M:2").reply("n3", 1, "n2:1-2,M:2");
    assert!(!node.step(Event::Request(Request::Pause)).core.is_paused());
    node.fire(Timer::Heartbeat);
    assert_eq!(saved(&node), Some((2, Some(id("n1")))));
    assert_eq!(node.core.record().config.as_ref().map(|config| config.id.term), Some(2));
    assert!(node.reply("n3", 2, "n2:1-2,M:2").step(Event::Request(Request::Pause)).core.is_paused());
}

#[test]
fn t1_l1_a_target_that_is_slow_to_open_is_heard_and_has_a_lease_all_the_same() {
    let mut node = target(true);
    node.hear("n2", Message::VoteReply { term: 2, refusal: None }).fire(Timer::Heartbeat);
    node.did("→ n3 Heartbeat 2.1 2.1[n1 n2 n3] has n2:1-2 rank 0");
    node.did("arm Lease from round 1");
}

#[test]
fn t1_the_target_waits_for_its_marker_beside_a_voter_that_has_not_saved_it_as_a_target() {
    let mut node = leader_that_hears("n2");
    hand_over(&mut node, Some("n2"));
    assert!(node.core.target_may_open_early());
    let (round, config) = (node.round().max(2), node.core.record().config.clone().unwrap().id);
    let receives_from = view("n2", "").server.map(|server| server.server_uuid);
    let report = Report { acknowledging: true, receives_from, ..Report::default() };
    node.hear("n3", Message::HeartbeatReply { term: 2, round, config, report });
    assert!(!node.core.target_may_open_early());
}

#[test]
fn t1_f2_early_writes_of_target_are_not_errant() {
    let mut leader = leader_that_hears("n1");
    hand_over(&mut leader, Some("n2"));
    let is_for_n3 = |effect: &Effect| match effect {
        Effect::Send { to, message } if *to == id("n3") => Some(message.clone()),
        _ => None,
    };
    let prepared = leader.after_the_save().iter().find_map(is_for_n3).unwrap();
    let config = config(2, 1, "n1 n2 n3");
    let mut node = Node::start("n3", record(2, Some("n1"), Some(config.clone())), "n1:1,M:2");
    node.hear("n1", prepared);
    // Late heartbeats arrive from before the handover, or from after its abort.
    node.heartbeat_with("n1", 2, "n1:1,M:2", config.id, None, 9);
    let mut node = Node::start("n3", node.core.record().clone(), "n1:1,n2:1,n3:1,M:2");
    for observation in 10..13 {
        node.heartbeat_with("n1", 2, "n1:1,M:2", config.id, None, observation);
    }
    assert_eq!(node.core.record().errant, gtids("n3:1"));
    // The old primary leads on, and hears of it: the target has not written it as a leader.
    leader.fire(Timer::HandOver);
    for _ in 0..20 {
        leader.observe("n1:1,M:2").fire(Timer::Heartbeat);
        node.hear("n1", leader.after_the_save().iter().find_map(is_for_n3).unwrap());
        let reply = node.after_the_save().iter().find_map(|effect| match effect {
            Effect::Send { message, .. } => Some(message.clone()),
            _ => None,
        });
        leader.hear("n3", reply.unwrap());
    }
    assert_eq!(node.core.record().errant, gtids("n2:1,n3:1"));
}

#[test]
fn t1_replica_of_target_saves_next_term() {
    let mut leader = leader_that_hears("n1");
    hand_over(&mut leader, Some("n2"));
    let to_n3 = |node: &Node| {
        let is_it = |effect: &Effect| match effect {
            Effect::Send { to, message } if *to == id("n3") => Some(message.clone()),
            _ => None,
        };
        node.after_the_save().iter().find_map(is_it).unwrap()
    };
    let prepared = || {
        let mut node = Node::start("n3", record(2, Some("n1"), Some(config(2, 1, "n1 n2 n3"))), "n1:1,M:2");
        assert_eq!(saved(node.hear("n1", to_n3(&leader))), Some((3, None)));
        node
    };
    let (mut elected, mut aborted) = (prepared(), prepared());
    assert_eq!(saved(elected.heartbeat("n2", 3, "n1:1,M:2")), None);
    assert_eq!(elected.core.record().term, 3);
    assert_eq!(saved(aborted.hear("n1", to_n3(leader.fire(Timer::HandOver)))), Some((2, Some(id("n1")))));
}

#[test]
fn t1_early_opening_needs_replicas_and_old_primarys_vote() {
    for (served, voter, at_once) in [(true, "n2", true), (false, "n2", false), (true, "n3", false)] {
        let mut node = target(served);
        if voter == "n3" {
            node.fire(Timer::HandOver);
            node.frozen("n2:1-2");
        }
        node.hear(voter, Message::VoteReply { term: 2, refusal: None });
        assert_eq!((node.core.state(), node.core.opens_at_once()), (State::Leader, at_once), "{voter}");
    }
}

#[test]
fn t1_the_target_applies_first_then_stands_without_pre_votes() {
    let mut node = Node::follower("n2:1");
    node.hear("n2", Message::TimeoutNow { term: 1, after: last(gtids("n2:1-2")) });
    node.did_exactly(&["catch up to n2:1-2"]);
    let ticket = node.ticket();
    node.step(Event::CaughtUp { ticket, result: Ok(()) });
    node.did("save term 2 vote n1 config 1.1");
    node.did("freeze");
}

#[test]
fn t1_a_target_that_cannot_catch_up_says_so() {
    let mut node = Node::follower("n2:1");
    node.hear("n2", Message::TimeoutNow { term: 1, after: last(gtids("n2:1-2")) });
    let ticket = node.ticket();
    node.step(Event::CaughtUp { ticket, result: Err("too slow".to_owned()) });
    node.did_exactly(&["→ n2 TimeoutNowRefused 1: too slow"]);
}

/// The vote was asked for in the term that the leader has won since.
#[test]
fn t1_target_may_campaign_after_interrupted_freeze() {
    let mut node = Node::voter("n2:1");
    node.vote("n3", 2, &three(), "n2:1").did("freeze");
    node.heartbeat("n2", 2, "n2:1");
    node.hear("n2", Message::TimeoutNow { term: 2, after: last(gtids("n2:1-2")) });
    node.did("catch up to n2:1-2");
    let ticket = node.ticket();
    node.step(Event::CaughtUp { ticket, result: Err("too slow".to_owned()) });
    // n2 is gone for good.
    node.fire(Timer::LeaderFresh).fire(Timer::Election);
    node.did("→ n3 PreVote 3 config 1.1");
}

#[test]
fn t1_target_ignores_late_copy_of_refused_request() {
    let mut node = Node::follower("n2:1");
    let nominated = |attempt| {
        let after = Some(FinalSet { set: gtids("n2:1-2"), attempt, served: false });
        Message::TimeoutNow { term: 1, after }
    };
    node.hear("n2", nominated(3));
    let ticket = node.ticket();
    node.step(Event::CaughtUp { ticket, result: Err("too slow".to_owned()) });
    // The old primary may be open again by now.
    node.hear("n2", nominated(3)).did_exactly(&["→ n2 TimeoutNowRefused 1: too slow"]);
    // Closed again, at the same set.
    node.hear("n2", nominated(4)).did_exactly(&["catch up to n2:1-2"]);
}

#[test]
fn t1_a_refusal_of_before_does_not_end_the_next_handover() {
    let mut node = Node::leader(2, three(), "");
    hand_over(&mut node, Some("n2"));
    let ticket = node.ticket();
    node.step(Event::Quiesced { ticket, result: Ok(gtids("M:2")) });
    let stale = Message::TimeoutNowRefused { term: 2, reason: "too slow".to_owned(), attempt: ticket.0 - 1 };
    node.hear("n2", stale);
    assert!(closed(&node));
}

#[test]
fn t1_writes_do_not_stay_closed_for_a_target_that_is_gone() {
    let mut node = Node::leader(2, three(), "");
    hand_over(&mut node, Some("n2"));
    let ticket = node.ticket();
    node.step(Event::Quiesced { ticket, result: Ok(gtids("M:2")) });
    for _ in 0..3 {
        assert!(closed(&node));
        node.fire(Timer::Heartbeat);
        let round = node.round();
        let config = node.core.record().config.as_ref().map(|config| config.id).unwrap_or_default();
        node.hear("n3", Message::HeartbeatReply { term: 2, round, config, report: Report::default() });
    }
    assert!(!closed(&node) && !node.core.is_handing_over());
    node.did_not("close writes");
}

#[test]
fn t1_the_others_do_not_stay_below_a_target_whose_mysqld_hangs() {
    let mut node = leader_that_hears("n1");
    hand_over(&mut node, Some("n2"));
    node.fire(Timer::Heartbeat);
    let round = node.round();
    let report = Report { unfit: Some("its mysqld does not answer".to_owned()), ..Report::default() };
    let config = node.core.record().config.as_ref().map(|config| config.id).unwrap_or_default();
    node.hear("n2", Message::HeartbeatReply { term: 2, round, config, report });
    node.fire(Timer::Heartbeat);
    assert!(!node.core.is_handing_over());
}

#[test]
fn t1_a_late_caught_up_of_an_older_term_starts_nothing() {
    let mut node = Node::follower("n2:1");
    node.hear("n2", Message::TimeoutNow { term: 1, after: last(gtids("n2:1-2")) });
    let ticket = node.ticket();
    node.heartbeat("n3", 2, "n2:1-2");
    node.step(Event::CaughtUp { ticket, result: Ok(()) }).did_exactly(&[]);
}

#[test]
fn t1_whatever_fails_before_the_vote_opens_the_server_again() {
    let refused = |ticket: Ticket| {
        let message =
            Message::TimeoutNowRefused { term: 2, reason: "too slow".to_owned(), attempt: ticket.0 };
        Event::Message { from: id("n2"), cluster: cluster(1), message }
    };
    for failure in [refused, |_| Event::Timer(Timer::HandOver)] {
        let mut node = Node::leader(2, three(), "");
        hand_over(&mut node, Some("n2"));
        let ticket = node.ticket();
        node.step(Event::Quiesced { ticket, result: Ok(gtids("M:2")) });
        assert!(closed(&node));
        let failure = failure(ticket);
        node.step(failure.clone());
        assert!(!closed(&node) && !node.core.is_handing_over(), "{failure:?}");
        node.did("mysqld: lead term 2 W=1");
    }
}

#[test]
fn t1_failed_quiesce_needs_no_undo() {
    let mut node = Node::leader(2, three(), "");
    hand_over(&mut node, Some("n2"));
    let ticket = node.ticket();
    node.step(Event::Quiesced { ticket, result: Err("commits do not drain".to_owned()) }).did_exactly(&[]);
    assert!(!node.core.is_handing_over());
}

#[test]
fn t1_reopens_writes_that_close_after_abort() {
    let mut node = Node::leader(2, three(), "");
    hand_over(&mut node, Some("n2"));
    let ticket = node.ticket();
    node.fire(Timer::HandOver);
    node.step(Event::Quiesced { ticket, result: Ok(gtids("M:2")) });
    // The directive was "open" all along; only repeating it makes the agent reopen the server.
    node.did_exactly(&["mysqld: lead term 2 W=1"]);
}

#[test]
fn t1_a_stale_quiesced_does_not_disturb_the_next_handover() {
    let mut node = Node::leader(2, three(), "");
    hand_over(&mut node, Some("n2"));
    let old = node.ticket();
    node.fire(Timer::HandOver);
    hand_over(&mut node, Some("n3"));
    node.step(Event::Quiesced { ticket: old, result: Ok(gtids("M:2")) }).did_exactly(&[]);
}

#[test]
fn t1_refusals() {
    let ask = |node: &mut Node, target: Option<&str>| {
        hand_over(node, target);
        node.seen().join(" / ")
    };
    let mut leader = Node::leader(2, config(1, 1, "n1 n2 n3 n4*"), "n1:1");
    assert!(ask(&mut leader, Some("n4")).starts_with("refused: n4 is not a voter"));
    assert!(ask(&mut leader, Some("n9")).starts_with("refused: n9 is not a voter"));
    assert_eq!(ask(&mut leader, Some("n1")), "answer: n1 leads already");

    let mut unopened = Node::elected(2, three(), "");
    assert!(ask(&mut unopened, None).starts_with("refused: this leader is not open"));

    let mut follower = Node::follower("");
    assert!(ask(&mut follower, None).starts_with("refused: this node does not lead"));

    let mut deaf = Node::leader(2, three(), "");
    for _ in 0..4 {
        deaf.fire(Timer::Heartbeat);
    }
    assert!(ask(&mut deaf, Some("n2")).starts_with("refused: n2 does not answer"));
    assert!(ask(&mut deaf, None).starts_with("refused: no other member is fit"));
}

#[test]
fn t1_a_target_without_this_terms_marker_has_not_caught_up() {
    let mut node = Node::leader(2, three(), "n1:1");
    node.reply("n2", 1, "n1:1");
    hand_over(&mut node, Some("n2"));
    assert!(node.seen()[0].starts_with("refused: n2 has not caught up"), "{:?}", node.seen());
    // Without a name, the next best that has caught up.
    hand_over(&mut node, None);
    node.did("answer: handing over to n3");
}

#[test]
fn t1_replicas_stay_while_the_server_waits_for_their_acknowledgements() {
    for (waits_for, extra, repointed) in [(1, 0, vec![id("n3")]), (2, 0, vec![]), (1, 1, vec![])] {
        let mut node = leader_that_hears("n1");
        let mut view = view("n1", "n1:1,M:2");
        let server = view.server.as_mut().unwrap();
        server.waits_for = Some(waits_for);
        server.extra_acknowledgements = extra;
        node.step(Event::Observed(Box::new(view)));
        let plan = node.core.plan_handover(Some(&id("n2"))).unwrap();
        assert_eq!(plan.below, repointed, "{waits_for} + {extra}");
    }
}
