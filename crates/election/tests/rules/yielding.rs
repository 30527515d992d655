//! T5: the choice of the node that a leader with a backlog yields to.

use crate::kit::{Node, at, id, three};
use xenon_election::{Backlog, Event, Message, Report, Request, State};

const RECEIVED: &str = "M:1,n2:1-5";

/// The backlog came from n2.
fn backlog(pins_source: bool) -> Event {
    Event::Applying(Some(Backlog { source: Some(("n2".to_owned(), 3306)), pins_source }))
}

fn ready(name: &str) -> Report {
    Report {
        position: Some(at(RECEIVED)),
        trusted: true,
        source_host: name.into(),
        source_port: 3306,
        ..Report::default()
    }
}

fn yields_after(node: &mut Node, report: Report) -> bool {
    let (term, from) = (node.core.record().term, report.source_host.clone());
    node.hear(&from, Message::HeartbeatReply { term, round: 1, config: three().id, report });
    node.core.state() != State::Leader
}

#[test]
fn t5_a_leader_yields_only_to_a_node_that_can_open() {
    let unfit = Report { unfit: Some("errant".to_owned()), ..ready("n2") };
    for (report, pins_source, expected) in [
        (ready("n2"), true, true),
        (ready("n3"), false, true),
        (ready("n3"), true, false),
        (Report { unapplied: 1, ..ready("n2") }, false, false),
        (Report { position: Some(at("M:1,n2:1-4")), ..ready("n2") }, false, false),
        (unfit.clone(), false, false),
        (Report { offers_tail: true, ..unfit }, false, true),
    ] {
        let mut node = Node::elected(2, three(), RECEIVED);
        assert!(!yields_after(&mut node, report.clone()), "there is no backlog yet");
        node.step(backlog(pins_source));
        assert_eq!(yields_after(&mut node, report.clone()), expected, "{report:?}");
    }
}

#[test]
fn t5_doubtful_nodes_need_every_voter() {
    let mut node = Node::elected(2, three(), RECEIVED);
    node.step(backlog(false));
    assert!(!yields_after(&mut node, Report { trusted: false, ..ready("n2") }));
    assert!(yields_after(&mut node, Report { trusted: false, unapplied: 1, ..ready("n3") }));
}

#[test]
fn t5_only_an_operator_repeats_a_failed_yield_at_once() {
    let mut node = Node::elected(2, three(), RECEIVED);
    node.step(backlog(false));
    assert!(yields_after(&mut node, ready("n2")));
    node.hear("n2", Message::TimeoutNow { term: 3, after: None }).frozen(RECEIVED);
    node.hear("n3", Message::VoteReply { term: 4, refusal: None }).step(backlog(false));
    assert!(!yields_after(&mut node, ready("n2")));
    node.step(Event::Request(Request::HandOver { target: Some(id("n2")) }));
    assert_eq!(node.core.state(), State::Follower);
}

#[test]
fn t5_failed_yields_are_retried_with_a_growing_delay() {
    let mut node = Node::elected(2, three(), RECEIVED);
    node.step(backlog(false));
    assert!(yields_after(&mut node, ready("n2")));
    for (term, expected) in [(3, 5..=10), (4, 15..=20)] {
        node.hear("n2", Message::TimeoutNow { term, after: None }).frozen(RECEIVED);
        node.hear("n3", Message::VoteReply { term: term + 1, refusal: None }).step(backlog(false));
        let rounds = (1..100).find(|_| {
            let round = node.fire(xenon_election::Timer::Heartbeat).round();
            node.hear(
                "n2",
                Message::HeartbeatReply { term: term + 1, round, config: three().id, report: ready("n2") },
            );
            node.core.state() != State::Leader
        });
        assert!(rounds.is_some_and(|rounds| expected.contains(&rounds)), "{rounds:?}");
    }
}
