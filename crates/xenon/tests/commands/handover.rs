//! `raft trytoleader`, and the wait for the end of a handover.

use crate::fixture::{Stage, done, lead, refused};
use serde_json::json;
use xenon_api::{Event, EventCode, EventKind, EventPage, NodeState, Reply, Request, Response};

#[test]
fn the_leader_hands_over_and_this_node_serves() {
    let stage = Stage::cluster(2);
    let ids = stage.ids();
    stage.agents[0]
        .script(|request, _| matches!(request, Request::HandOver { .. }).then(|| done("handing over")));
    stage.later(1, 400, lead);
    let outcome = stage.run(1, "raft trytoleader");
    assert_eq!(outcome.code, 0, "{outcome:?}");
    let begin = format!("{} leads, and its server is open for writes, after ", ids[1]);
    assert!(outcome.out.starts_with(&begin), "{}", outcome.out);
    assert_eq!(stage.agents[0].told(), [Request::HandOver { target: Some(ids[1].clone()) }]);
}

#[test]
fn a_handover_that_is_given_up_says_why() {
    let stage = Stage::cluster(2);
    // The events of an earlier handover must be ignored.
    stage.agents[0].abort_handover("handover to X given up: long ago; this node stays the leader");
    stage.abort_handover_later(
        0,
        700,
        "handover to Y given up: a transaction did not end; this node stays the leader",
    );
    let outcome = stage.run(1, "raft trytoleader --output json");
    assert_eq!(outcome.code, 1, "{outcome:?}");
    let what = outcome.json()["what"].as_str().unwrap().to_owned();
    assert_eq!(
        what,
        format!(
            "{}: handover to Y given up: a transaction did not end; this node stays the leader",
            stage.ids()[0]
        )
    );
}

#[test]
fn handover_abort_during_wait_is_not_a_failure() {
    let stage = Stage::cluster(2);
    let target = stage.ids()[1].clone();
    let texts = [
        (EventCode::HandoverAborted, "handover to Y given up: Y is 1.1 s behind"),
        (EventCode::HandoverProgress, "handing over to Y"),
        (EventCode::HandoverProgress, "closing writes for Y"),
    ];
    let mut events: Vec<Event> = (1..)
        .zip(texts)
        .map(|(seq, (code, text))| {
            let (node, text) = (stage.ids()[0].clone(), text.to_owned());
            Event {
                seq,
                unix_ms: 0,
                node,
                kind: EventKind::Handover,
                text,
                since_start_ms: None,
                topic: None,
                code: Some(code),
            }
        })
        .collect();
    let (change_target, mut has_begun) = (stage.agents[1].setter(), false);
    stage.agents[0].script(move |request, _| {
        has_begun |= matches!(request, Request::Switchover { .. });
        (has_begun && matches!(request, Request::Events { .. })).then(|| {
            // Only now, so that the events are read first.
            change_target(&lead);
            Reply::Ok(Response::Events(EventPage {
                events: std::mem::take(&mut events),
                agent_started_unix_ms: 1,
                gap: false,
            }))
        })
    });
    let outcome = stage.run(0, &format!("switchover {target} --wait 10"));
    assert_eq!(outcome.code, 0, "{outcome:?}");
}

#[test]
fn handover_to_the_primary_changes_nothing() {
    let stage = Stage::cluster(2);
    let id = &stage.ids()[0];
    let outcome = stage.run(0, "raft trytoleader --output json");
    assert_eq!(
        outcome.json(),
        json!({"ok": true, "message": format!("{id} leads already, and its server is open for writes"), "node": id})
    );
    assert!(stage.agents[0].told().is_empty());
}

#[test]
fn refuses_impossible_handovers() {
    let stage = Stage::cluster(2);
    stage.agents[0].script(|request, _| {
        let ask = matches!(request, Request::HandOver { .. });
        ask.then(|| refused("it may not lead: its priority is 0", "name another node", None))
    });
    let outcome = stage.run(1, "raft trytoleader");
    assert_eq!(outcome.code, 1);
    let wanted = format!(
        "xenoncli: it may not lead: its priority is 0 (refused by {})\n  try: name another node\n",
        stage.ids()[0]
    );
    assert_eq!(outcome.err, wanted);

    stage.agents[1].set(|status| status.state = NodeState::Stopped);
    let outcome = stage.run(1, "raft trytoleader");
    assert!(outcome.code == 1 && outcome.err.contains("xenoncli raft enable"), "{outcome:?}");

    stage.agents[1].set(|status| {
        status.state = NodeState::Follower;
        status.leader = None;
    });
    let outcome = stage.run(1, "raft trytoleader");
    assert!(outcome.code == 1 && outcome.err.contains("no leader is known"), "{outcome:?}");

    let stage = Stage::of(1);
    let outcome = stage.run(0, "raft trytoleader");
    assert!(outcome.code == 1 && outcome.err.contains("is not a member of a cluster"), "{outcome:?}");
}
