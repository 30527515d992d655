//! Clusters with two servers, with and without a witness (C5).

use crate::kit::*;
use crate::show;
use xenon_election::*;

const M2: &str = "n1:1,M:2";

/// n1 leads n2; both have the config.
fn pair() -> Node {
    let mut node = Node::leader(2, config(1, 1, "n1 n2"), "n1:1");
    node.observe_received(M2).hear_all(M2);
    node
}

/// n1 leads; n2 has data, n3 is a witness.
fn beside_witness() -> Node {
    let mut node = Node::leader(2, witnessed("n1 n2 n3"), "n1:1");
    node.observe_received(M2).reply("n2", 1, M2);
    node.witness_reply("n3", 1);
    node
}

fn witnessed(members: &str) -> GroupConfig {
    let mut config = config(1, 1, members);
    config.members.get_mut(&id("n3")).unwrap().witness = true;
    config
}

fn rounds(node: &mut Node, count: usize) {
    for _ in 0..count {
        node.fire(Timer::Heartbeat);
    }
}

#[test]
fn c5_a_pair_waits_softly_once_both_have_the_config() {
    let mut node = Node::elected(2, config(1, 1, "n1 n2"), "n1:1");
    node.did("mysqld: lead term 2 W=1");
    node.hear_all("n1:1").did("mysqld: lead term 2 W=1 soft");
    // With three voters, commits always wait for an acknowledgement.
    let three = Node::leader(2, three(), "n1:1");
    assert!(matches!(
        three.core.directive(),
        Directive::Lead { only_while_connected: false, acknowledgements: 1, .. }
    ));
}

#[test]
fn c5_semi_sync_pauses_while_partner_is_unreachable() {
    let mut node = pair();
    rounds(&mut node, 4);
    assert_eq!(node.waits(), (0, false));
    assert!(node.core.degraded().is_some());
    // The lease means nothing here: no majority is without n1.
    node.fire(Timer::Lease).did_exactly(&[]);
    assert_eq!(node.core.state(), State::Leader);
    node.reply("n2", 5, M2).did("mysqld: lead term 2 W=1 soft");
    node.observe_received(M2);
    assert_eq!(node.core.degraded(), None);
}

#[test]
fn c5_a_partner_whose_mysqld_hangs_is_not_waited_for() {
    let mut node = pair();
    let config = node.core.record().config.clone().unwrap().id;
    let report = Report { position: Some(at(M2)), stuck: true, ..Report::default() };
    node.hear("n2", Message::HeartbeatReply { term: 2, round: 1, config, report });
    node.did("mysqld: lead term 2 W=0");
}

#[test]
fn c5_of_three_the_leader_keeps_waiting_and_keeps_its_lease() {
    let mut node = Node::leader(2, three(), "n1:1");
    node.observe_received(M2).hear_all(M2);
    rounds(&mut node, 9);
    assert!(matches!(
        node.core.directive(),
        Directive::Lead { acknowledgements: 1, only_while_connected: false, .. }
    ));
    node.fire(Timer::Lease).did("mysqld: suspend");
}

#[test]
fn c5_a_leader_of_two_goes_on_after_a_restart_without_its_partner() {
    let record = pair().core.record().clone();
    assert_eq!(record.settled, Some(ConfigId { term: 2, version: 1 }));
    let node = Node::start_as("n1", record.clone(), M2, true);
    assert_eq!(node.core.state(), State::Leader);
    node.nominated("leading in term 2, resumed");
    assert_eq!(node.waits(), (1, true));
    // Not known to be settled: an older config of more voters may be in force elsewhere.
    let unsettled = Record { settled: None, ..record };
    assert_eq!(*Node::start_as("n1", unsettled, M2, true).core.directive(), Directive::Hold);
}

#[test]
fn c5_third_voter_waits_until_second_has_all_commits() {
    let mut node = pair();
    node.step(Event::Request(Request::Add { nodes: vec![id("n3")], idle: false }));
    node.hear_all(M2);
    // n3 has caught up, but commits may have gone on without n2: first they wait strictly.
    assert_eq!(node.waits(), (1, false));
    assert!(!is_voter(&node, "n3"));
    // n1:2 was in the binlog before, and ends without having waited.
    node.observe_received(M2).reply("n2", 1, M2);
    assert!(!is_voter(&node, "n3"));
    node.observe_received("n1:1-2,M:2");
    node.reply("n3", 1, "n1:1-2,M:2");
    assert!(!is_voter(&node, "n3"), "n2 lacks n1:2, and could elect n3 or itself without n1");
    node.reply("n2", 1, "n1:1-2,M:2");
    assert!(is_voter(&node, "n3"));
    assert!(matches!(
        node.core.directive(),
        Directive::Lead { acknowledgements: 1, only_while_connected: false, .. }
    ));
}

#[test]
fn l1_the_lease_starts_when_a_sole_voter_gains_two_within_one_round() {
    let mut node = Node::leader(2, config(1, 1, "n1"), "n1:1");
    node.step(Event::Request(Request::Add { nodes: vec![id("n2"), id("n3")], idle: false }));
    let mut seen = Vec::new();
    for peer in ["n2", "n3"].repeat(10) {
        seen.extend(node.reply(peer, 1, M2).seen());
        seen.extend(node.observe_received(M2).seen());
    }
    assert!(is_voter(&node, "n2") && is_voter(&node, "n3"));
    assert!(seen.iter().any(|line| line.trim() == "arm Lease from round 1"), "{seen:#?}");
}

#[test]
fn c5_a_third_voter_does_not_come_in_while_the_second_is_gone() {
    let mut node = pair();
    node.step(Event::Request(Request::Add { nodes: vec![id("n3")], idle: false }));
    for round in 2..20 {
        node.fire(Timer::Heartbeat).reply("n3", round, M2).observe_received(M2);
    }
    assert!(!is_voter(&node, "n3"));
    assert_eq!(node.waits().0, 0, "and writes go on");
}

#[test]
fn c5_a_partner_that_is_gone_for_good_can_be_removed() {
    let mut node = pair();
    rounds(&mut node, 4);
    node.step(Event::Request(Request::Remove { nodes: vec![id("n2")] }));
    rounds(&mut node, 2);
    let config = node.core.record().config.clone().unwrap();
    assert_eq!(config.members.len(), 1);
    assert!(matches!(node.core.directive(), Directive::Lead { acknowledgements: 0, .. }));
}

#[test]
fn c5_a_voter_that_is_not_reached_becomes_a_learner_beside_a_witness_before_w_is_lowered() {
    let mut node = beside_witness();
    assert!(matches!(
        node.core.directive(),
        Directive::Lead { acknowledgements: 1, only_while_connected: false, .. }
    ));
    for round in 2..=3 {
        node.fire(Timer::Heartbeat).witness_reply("n3", round);
    }
    node.fire(Timer::Heartbeat);
    let config = node.core.record().config.clone().unwrap();
    assert_eq!(config.standing(&id("n2")), Some(Standing::Joining));
    // The witness has not taken it yet.
    assert!(matches!(node.core.directive(), Directive::Lead { acknowledgements: 1, .. }));
    node.witness_reply("n3", 4).did("mysqld: lead term 2 W=0");
    assert!(node.core.degraded().is_some());
}

#[test]
fn c5_witness_is_not_expected_to_have_a_server() {
    let mut node = beside_witness();
    for round in 2..=20 {
        node.fire(Timer::Heartbeat).reply("n2", round, M2).witness_reply("n3", round);
    }
    let config = node.core.record().config.clone().unwrap();
    assert_eq!(config.standing(&id("n3")), Some(Standing::Voter));
    assert_eq!(config.standing(&id("n2")), Some(Standing::Voter));
}

#[test]
fn c5_a_leader_elected_by_the_witness_does_without_the_dead_one_before_its_marker() {
    let mut node = Node::start("n1", record(1, None, Some(witnessed("n1 n2 n3"))), "n2:1");
    node.observe("n2:1").hear("n2", Message::TimeoutNow { term: 1, after: None }).frozen("n2:1");
    node.hear("n3", Message::VoteReply { term: 2, refusal: None });
    assert_eq!(node.core.state(), State::Leader);
    for round in 1..=6 {
        node.witness_reply("n3", round).fire(Timer::Heartbeat);
    }
    node.witness_reply("n3", 7);
    let config = node.core.record().config.clone().unwrap();
    assert_eq!(config.standing(&id("n2")), Some(Standing::Joining));
    assert!(
        matches!(node.core.directive(), Directive::Lead { acknowledgements: 0, .. }),
        "the marker waits for nobody"
    );
}

#[test]
fn c5_two_of_three_servers_suffice_while_the_witness_still_votes() {
    let mut node = Node::start("n1", record(1, None, Some(witnessed("n1 n2 n3 n4"))), "n4:1");
    node.observe("n4:1").hear("n4", Message::TimeoutNow { term: 1, after: None }).frozen("n4:1");
    for voter in ["n2", "n3"] {
        node.hear(voter, Message::VoteReply { term: 2, refusal: None });
    }
    node.reply("n2", 1, "n4:1");
    assert!(matches!(node.core.directive(), Directive::Lead { acknowledgements: 2, .. }));
    node.witness_reply("n3", 1);
    assert!(matches!(node.core.directive(), Directive::Lead { acknowledgements: 1, .. }));
}

#[test]
fn c5_returning_server_catches_up_before_voting_with_witness() {
    let mut config = witnessed("n1 n2+ n3");
    config.id.version = 4;
    let mut learner = Node::start("n1", record(1, None, Some(witnessed("n1+ n2 n3"))), "n2:1");
    learner.heartbeat("n2", 1, "n2:1").observe("n2:1").did("mysqld: follow n2 of term 1");

    let mut node = Node::start("n1", record(1, None, Some(config)), "n1:1");
    node.observe("n1:1").hear("n2", Message::TimeoutNow { term: 1, after: None }).frozen("n1:1");
    node.hear("n3", Message::VoteReply { term: 2, refusal: None }).witness_reply("n3", 1);
    node.observe_received(M2).step(Event::Promoted { term: 2 });
    assert!(matches!(node.core.directive(), Directive::Lead { acknowledgements: 0, .. }));
    node.reply("n2", 1, M2);
    assert_eq!(node.waits(), (1, false));
    assert!(!is_voter(&node, "n2"));
    node.observe_received(M2).observe_received("n1:1-5,M:2").reply("n2", 1, M2);
    assert!(!is_voter(&node, "n2"), "with the witness it could be elected, and it lacks n1:2-5");
    node.reply("n2", 1, "n1:1-5,M:2");
    assert!(is_voter(&node, "n2"));
}

#[test]
fn c5_a_witness_votes_and_never_stands() {
    let mut node = Node::start_as_witness("n3", witnessed("n1 n2 n3"));
    node.fire(Timer::Election).did_exactly(&[]);
    node.vote("n2", 2, &witnessed("n1 n2 n3"), "n1:1").frozen("").did("→ n2 VoteReply 2: yes");
}

#[test]
fn c5_a_node_turns_into_a_witness_by_leaving_and_joining() {
    // The witness may have acknowledged something while it had data.
    let had = Record { server_uuid: Some(show::server_uuid(3)), ..record(1, None, Some(three())) };
    let wish = Some(Box::new(Wish { witness: true, ..Wish::default() }));
    let mut node = Node::start_in("n3", had, LocalView { wish, ..LocalView::default() }, "a");
    node.vote("n2", 2, &three(), "n1:1");
    node.did("→ n2 VoteReply 2: no: the voter's GTID set cannot be read: it is to be a witness, and its cluster does \
              not know that yet");

    // A witness that never had data may vote before the config lists it as a witness.
    let mut fresh = Node::start_as_witness("n3", three());
    fresh.vote("n2", 2, &three(), "n1:1").frozen("").did("→ n2 VoteReply 2: yes");

    let mut leader = Node::leader(2, three(), "n1:1");
    leader.observe_received(M2).reply("n2", 1, M2).witness_reply("n3", 1);
    assert!(!is_voter(&leader, "n3"));
    for round in 2..9 {
        leader.observe_received(M2).fire(Timer::Heartbeat).reply("n2", round, M2).witness_reply("n3", round);
    }
    let config = leader.core.record().config.clone().unwrap();
    assert!(config.is_witness(&id("n3")) && config.is_voter(&id("n3")), "{config:?}");
}

fn is_voter(node: &Node, name: &str) -> bool {
    node.core.record().config.as_ref().unwrap().is_voter(&id(name))
}
