//! F2: local transactions that change no rows (FLUSH) are not errant.

use crate::kit::*;
use xenon_election::*;

/// Builds an observation with the agent's findings from the binary log.
fn view_with(name: &str, received: &str, harmless: &str) -> LocalView {
    LocalView { harmless: gtids(harmless), ..view(name, received) }
}

fn observe(node: &mut Node, received: &str, harmless: &str) {
    let view = view_with(node.core.id().as_str(), received, harmless);
    node.step(Event::Observed(Box::new(view)));
}

#[test]
fn f2_a_node_with_harmless_transactions_follows_a_new_leader() {
    let mut node = Node::voter("n2:1,n1:1");
    observe(&mut node, "n2:1,n1:1", "n1:1");
    node.heartbeat("n3", 2, "n2:1").did_not("mysqld: follow");
    observe(&mut node, "n2:1,n1:1", "n1:1");
    node.did("mysqld: follow n3 of term 2");
    assert_eq!(node.core.state(), State::Follower);
    assert_eq!(node.core.unfit(), None);
}

#[test]
fn v3_positions_are_compared_without_them() {
    // Both replicas ran FLUSH in the same minute, and the primary died a moment later.
    let mut node = Node::voter("n2:1-5,n1:1");
    observe(&mut node, "n2:1-5,n1:1", "n1:1");
    node.vote("n3", 2, &three(), "n2:1-5,n3:1").frozen("n2:1-5,n1:1").did("→ n3 VoteReply 2: yes");
    // A transaction that changes rows still counts against a candidate.
    let mut node = Node::voter("n2:1-6,n1:1");
    observe(&mut node, "n2:1-6,n1:1", "n1:1");
    node.vote("n3", 2, &three(), "n2:1-5,n3:1").frozen("n2:1-6,n1:1");
    assert_eq!(node.core.record().vote, None);
}

#[test]
fn v2_candidate_reports_harmless_transactions() {
    let mut node = Node::voter("n2:1,n1:1");
    observe(&mut node, "n2:1,n1:1", "n1:1");
    node.hear("n2", Message::TimeoutNow { term: 1, after: None }).frozen("n2:1,n1:1");
    let position = node.effects.iter().find_map(|effect| match effect {
        Effect::Send { message: Message::Vote { position, .. }, .. } => Some(position.clone()),
        _ => None,
    });
    assert_eq!(position.unwrap().harmless, gtids("n1:1"));
}

#[test]
fn f2_only_the_others_are_named() {
    let mut node = Node::voter("n2:1,n1:1-3");
    observe(&mut node, "n2:1,n1:1-3", "n1:1,n1:3");
    for observation in 9..=11 {
        node.heartbeat_with("n2", 2, "n2:1", three().id, None, observation);
    }
    assert_eq!(node.core.record().errant, gtids("n1:2"));
}

#[test]
fn f2_harmless_transactions_stop_being_errant() {
    // Also where no leader is there to compare with.
    let before = Record { errant: gtids("n1:1-2"), ..record(1, None, Some(three())) };
    let mut node = Node::start("n1", before, "n2:1,n1:1-2");
    observe(&mut node, "n2:1,n1:1-2", "n1:1");
    assert_eq!(node.core.record().errant, gtids("n1:2"));
    observe(&mut node, "n2:1,n1:1-2", "n1:1-2");
    assert_eq!((node.core.state(), node.core.unfit()), (State::Follower, None));
}

#[test]
fn f2_an_open_leader_takes_them_over() {
    let says = |node: &mut Node, harmless: &str| {
        let position = at("n1:1,M:2,n3:1").with_harmless(&gtids(harmless));
        let report = Report { position: Some(position), ..Report::default() };
        let config = node.core.record().config.clone().unwrap().id;
        node.hear("n3", Message::HeartbeatReply { term: 2, round: 1, config, report });
    };
    let mut node = Node::elected(2, three(), "n1:1");
    says(&mut node, "n3:1");
    assert!(node.core.harmless_elsewhere().is_empty(), "its marker comes first");
    let mut node = Node::leader(2, three(), "n1:1");
    says(&mut node, "n3:1");
    assert_eq!(node.core.harmless_elsewhere(), gtids("n3:1"));
}
