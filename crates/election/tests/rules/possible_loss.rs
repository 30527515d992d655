//! S3: a node that may have lost what it acknowledged votes, but its vote counts only if all voters vote.

use crate::kit::*;
use crate::show;
use xenon_election::*;

/// n1 of three, whose host was restarted.
fn rebooted(received: &str) -> Node {
    let before = Record { boot: Some("a".to_owned()), ..record(1, None, Some(three())) };
    Node::start_in("n1", before, view("n1", received), "b")
}

fn may_have_lost_some(node: &Node) -> bool {
    node.core.record().possible_loss.is_some()
}

fn yes(term: Term) -> Message {
    Message::VoteReply { term, refusal: None }
}

fn doubtful(term: Term) -> Message {
    Message::VoteReply {
        term,
        refusal: Some(Refusal::Doubtful { reason: "rebooted".to_owned(), lost_data: false }),
    }
}

#[test]
fn s3_a_restart_of_the_host_is_noticed_and_kept_on_disk() {
    let mut node = rebooted("n2:1");
    assert!(may_have_lost_some(&node));
    node.did("save term 1 vote - config 1.1 in doubt");
    let again = node.core.record().clone();
    assert!(
        may_have_lost_some(&Node::start_in("n1", again, view("n1", "n2:1"), "b")),
        "a restart of the agent forgets nothing"
    );
    node.vote("n3", 2, &three(), "n2:1").frozen("n2:1");
    node.did("→ n3 VoteReply 2: no: granted, but it counts only if all voters vote: the host was restarted");
    assert_eq!(node.core.record().vote, Some(id("n3")), "it is a vote: no other gets one in this term");
}

#[test]
fn s3_safe_restarts_cause_no_possible_loss() {
    let first = Node::start_in("n1", record(1, None, Some(three())), view("n1", "n2:1"), "b");
    assert!(!may_have_lost_some(&first), "the first start of an agent that keeps the boot");
    let same = Record { boot: Some("b".to_owned()), ..record(1, None, Some(three())) };
    assert!(!may_have_lost_some(&Node::start_in("n1", same, view("n1", "n2:1"), "b")));
    let fresh = Record { boot: Some("a".to_owned()), ..record(0, None, Some(config(0, 1, "n1 n2 n3"))) };
    assert!(
        !may_have_lost_some(&Node::start_in("n1", fresh, view("n1", ""), "b")),
        "no term: nothing was acknowledged"
    );
}

#[test]
fn s3_a_server_that_syncs_everything_loses_nothing_by_a_restart_of_the_host() {
    let mut node = rebooted("n2:1");
    let mut synced = view("n1", "n2:1");
    synced.server.as_mut().unwrap().synced = true;
    node.step(Event::Observed(Box::new(synced)));
    assert!(!may_have_lost_some(&node));
}

#[test]
fn s3_lost_rows_prevent_leading_even_after_catching_up() {
    let lost = |synced: bool| {
        let mut view = view("n1", "n2:1-2");
        let server = view.server.as_mut().unwrap();
        (server.synced, server.lost_rows) = (synced, Some("the host lost power".to_owned()));
        Event::Observed(Box::new(view))
    };
    let mut node = rebooted("n2:1-2");
    node.step(lost(true));
    node.did("save term 1 vote - config 1.1 in doubt");
    for observation in 9..=14 {
        node.heartbeat_with("n2", 1, "n2:1-2", three().id, None, observation);
        node.step(lost(true));
    }
    assert!(
        node.core.record().possible_loss.as_ref().is_some_and(|possible_loss| possible_loss.rows),
        "its GTID set tells nothing"
    );
    node.fire(Timer::Election).nominated("may not campaign: its tables may lack rows until it is rebuilt");

    replaced(&mut node, Replaced::Copied);
    assert!(
        node.core.record().possible_loss.as_ref().is_some_and(|possible_loss| possible_loss.rows),
        "it may have to be put back"
    );
    node.step(Event::CopyProved);
    node.observe("n2:1-2");
    (20..=23).for_each(|observation| {
        node.heartbeat_with("n2", 1, "n2:1-2", three().id, None, observation);
    });
    assert!(!may_have_lost_some(&node));
}

#[test]
fn s3_only_node_with_data_keeps_leading() {
    let alone = Record { boot: Some("a".to_owned()), ..record(1, None, Some(config(1, 1, "n1"))) };
    let mut server = view("n1", "n1:1");
    server.server.as_mut().unwrap().lost_rows = Some("the host lost power".to_owned());
    let node = Node::start_in("n1", alone, server, "b");
    assert!(node.core.record().possible_loss.as_ref().is_none_or(|possible_loss| !possible_loss.rows));
}

#[test]
fn s3_relay_log_recovery_and_a_set_that_shrank_are_reasons_for_doubt() {
    let started = |start: &str, drops: bool| {
        let mut view = view("n1", "n2:1");
        let server = view.server.as_mut().unwrap();
        (server.start, server.drops_relay_logs) = (Some(start.to_owned()), drops);
        Event::Observed(Box::new(view))
    };
    let mut node = Node::follower("n2:1");
    node.step(started("1", true));
    assert!(!may_have_lost_some(&node), "the first start that is seen");
    node.step(started("2", false));
    assert!(!may_have_lost_some(&node), "relay logs are kept");
    node.step(started("3", true));
    assert!(may_have_lost_some(&node));

    let mut node = Node::follower("n2:1-3");
    node.observe("n2:1-3").observe("n2:1-2");
    assert!(may_have_lost_some(&node), "n2:3 is gone");
}

#[test]
fn s3_possible_loss_clears_at_later_leader_position() {
    let mut node = rebooted("n2:1");
    let beat = |node: &mut Node, has: &str, observation: u64| {
        node.heartbeat_with("n2", 1, has, three().id, None, observation);
    };
    node.observe("n2:1");
    // An observation that began before the loss may show less than was acknowledged.
    beat(&mut node, "n2:1", 9);
    beat(&mut node, "n2:1", 10);
    assert!(may_have_lost_some(&node));
    beat(&mut node, "n2:1-2", 11);
    assert!(may_have_lost_some(&node), "n2:2 is not here");
    // The leader goes on writing: what counts is what it had in that observation.
    beat(&mut node, "n2:1-9", 12);
    node.observe("n2:1-2");
    assert!(!may_have_lost_some(&node));
}

/// n1 had acknowledged n2:2, and lost it; the leader's server counts that acknowledgement, and waits for a second one.
#[test]
fn s3_possible_loss_lasts_while_commits_await_second_ack() {
    let five = config(1, 1, "n1 n2 n3 n4 n5");
    let before = Record { boot: Some("a".to_owned()), ..record(1, None, Some(five.clone())) };
    let mut node = Node::start_in("n1", before, view("n1", "n2:1"), "b");
    let mut is_suspect = |observation: u64, commits_wait: bool, leader: &str, received: &str| {
        let info = LeaderInfo {
            hands_over_here: false,
            primary: None,
            target: None,
            of_targets: Box::default(),
            received_by_all: None,
            applying: None,
            voters: Default::default(),
            source_host: "n2".to_owned(),
            source_port: 3306,
            server_uuid: Some(show::server_uuid(2)),
            received: gtids(leader),
            observation,
            open: true,
            suspended: false,
            reserves: Reserves::Rest,
            commits_wait,
            unconfirmed: false,
        };
        node.observe(received);
        node.hear(
            "n2",
            Message::Heartbeat { term: 1, round: 1, config: five.id, members: None, info, rank: 1 },
        );
        may_have_lost_some(&node)
    };
    for observation in 9..=20 {
        assert!(is_suspect(observation, true, "n2:1", "n2:1"));
    }
    assert!(is_suspect(21, false, "n2:1", "n2:1"), "one group of commits has ended, and the next may wait");
    assert!(is_suspect(21, false, "n2:1", "n2:1"), "that observation is known already");
    assert!(is_suspect(22, true, "n2:1", "n2:1"));
    assert!(
        is_suspect(23, false, "n2:1", "n2:1"),
        "it has been released, and may be executed a moment later"
    );
    assert!(is_suspect(24, true, "n2:1-2", "n2:1"), "n2:2 is not here");
    assert!(!is_suspect(25, true, "n2:1-9", "n2:1-2"));
}

#[test]
fn s3_a_leader_says_whether_commits_wait() {
    let says = |node: &Node| {
        let nominated = node.effects.iter().find_map(|effect| match effect {
            Effect::Send { message: Message::Heartbeat { info, .. }, .. } => Some(info.commits_wait),
            _ => None,
        });
        nominated.unwrap()
    };
    let mut node = Node::leader(2, three(), "n1:1");
    node.observe("n1:1,M:2").fire(Timer::Heartbeat);
    assert!(!says(&node));
    let mut waiting = view("n1", "n1:1,M:2");
    waiting.server.as_mut().unwrap().waiting_commits = 1;
    node.step(Event::Observed(Box::new(waiting)));
    node.fire(Timer::Heartbeat);
    assert!(says(&node));
    node.step(Event::Observed(Box::default()));
    node.fire(Timer::Heartbeat);
    assert!(says(&node), "nobody knows");
}

#[test]
fn s3_a_doubtful_vote_makes_no_majority_but_completes_all() {
    let mut node = Node::start("n1", record(1, None, Some(three())), "n2:1");
    node.hear("n2", Message::TimeoutNow { term: 1, after: None }).frozen("n2:1");
    node.hear("n2", doubtful(2));
    assert_eq!(node.core.state(), State::Candidate, "n3 may have what n2 has lost");
    node.nominated("n3 must come back, too");
    node.hear("n3", doubtful(2));
    assert_eq!(node.core.state(), State::Leader, "everybody who can have it was asked");
}

#[test]
fn s3_a_node_in_doubt_may_lead_on_the_votes_of_those_that_are_not() {
    let mut node = rebooted("n2:1");
    node.observe("n2:1").hear("n2", Message::TimeoutNow { term: 1, after: None }).frozen("n2:1");
    node.hear("n2", yes(2));
    assert_eq!(node.core.state(), State::Candidate, "its own vote is in doubt");
    node.hear("n3", yes(2));
    assert_eq!(node.core.state(), State::Leader);
    assert!(!may_have_lost_some(&node), "it has all there is (I2)");
}

#[test]
fn s3_pre_votes_count_the_same() {
    let mut node = Node::start("n1", record(1, None, Some(three())), "n2:1");
    node.fire(Timer::Election);
    let no = Some(Refusal::Doubtful { reason: "rebooted".to_owned(), lost_data: false });
    node.hear("n2", Message::PreVoteReply { term: 1, asked: 2, refusal: no.clone() });
    node.did_not("save");
    node.hear("n3", Message::PreVoteReply { term: 1, asked: 2, refusal: no })
        .did("save term 2 vote n1 config 1.1");
}

#[test]
fn s3_changed_server_uuid_prevents_campaign() {
    // Replication never brings back what a server wrote under its own server_id, so later markers prove nothing.
    let known = Record { server_uuid: Some(show::server_uuid(9)), ..record(1, None, Some(three())) };
    let mut node = Node::start("n1", known, "");
    assert!(may_have_lost_some(&node));
    node.fire(Timer::Election)
        .nominated("may not campaign: it may lack transactions that it had (mysqld has another server_uuid");
    // A fresh member has none yet.
    let mut node = Node::start("n1", record(1, None, Some(three())), "");
    node.observe("");
    assert!(!may_have_lost_some(&node));
    assert!(node.core.record().server_uuid.is_some());
}

#[test]
fn s3_a_data_dir_with_another_mark_or_none_is_another_one() {
    let [ours, other] = [8, 9].map(|number| Some(show::server_uuid(number)));
    let unwritable = Some(Default::default());
    for (known, found, is_another) in [
        (ours, ours, false),
        (ours, other, true),
        (ours, unwritable, true),
        (None, ours, false),
        (None, unwritable, false),
    ] {
        let mut node = Node::start("n1", Record { dir: known, ..record(1, None, Some(three())) }, "");
        let mut seen = view("n1", "");
        seen.server.as_mut().unwrap().dir = found;
        node.step(Event::Observed(Box::new(seen)));
        assert_eq!(may_have_lost_some(&node), is_another, "{known:?}, then {found:?}");
        assert_eq!(node.core.record().dir, found.filter(|_| found != unwritable));
    }
}

fn replaced(node: &mut Node, by: Replaced) {
    let reason = "its data was replaced".to_owned();
    node.step(Event::DataReplaced { by, reason });
}

#[test]
fn w1_rewound_server_must_have_announced_uuid() {
    let known = Record { server_uuid: Some(show::server_uuid(1)), ..record(1, None, Some(three())) };
    let new = show::server_uuid(9);
    let mut node = Node::start("n1", known, "n1:1-3");
    node.observe("n1:1-3");
    assert!(!may_have_lost_some(&node));
    replaced(&mut node, Replaced::Rewound { server_uuid: new });
    node.did("save term 1 vote - config 1.1 in doubt");
    let mut after = view("n1", "n1:1-2");
    after.server.as_mut().unwrap().server_uuid = new;
    node.step(Event::Observed(Box::new(after)));
    let possible_loss = node.core.record().possible_loss.clone().expect("its vote does not count alone");
    assert!(!possible_loss.holes, "n1:3 is gone by this agent's own doing, and n1:1-2 is in order");
    // Any other UUID is unexpected.
    replaced(&mut node, Replaced::Rewound { server_uuid: new });
    node.observe("n1:1-2");
    assert!(node.core.record().possible_loss.as_ref().is_some_and(|possible_loss| possible_loss.holes));
}

#[test]
fn w4_rebuild_clears_gtid_holes() {
    let known = Record { server_uuid: Some(show::server_uuid(9)), ..record(1, None, Some(three())) };
    let mut node = Node::start("n1", known, "");
    assert!(node.core.record().possible_loss.as_ref().is_some_and(|possible_loss| possible_loss.holes));
    replaced(&mut node, Replaced::Copied);
    assert!(
        node.core.record().possible_loss.as_ref().is_some_and(|possible_loss| possible_loss.holes),
        "it may have to be put back"
    );
    node.step(Event::CopyProved);
    node.did("save term 1 vote - config 1.1 in doubt");
    assert!(node.core.record().possible_loss.as_ref().is_some_and(|possible_loss| !possible_loss.holes));
    node.observe("n2:1");
    assert_eq!(node.core.record().server_uuid, Some(show::server_uuid(1)), "whichever turns up first");
    assert!(node.core.record().possible_loss.as_ref().is_some_and(|possible_loss| !possible_loss.holes));
    let beat = |node: &mut Node, observation: u64| {
        node.heartbeat_with("n2", 1, "n2:1", three().id, None, observation);
    };
    (1..=3).for_each(|observation| beat(&mut node, observation));
    assert!(!may_have_lost_some(&node), "it has caught up");
}

#[test]
fn w4_the_data_of_a_leader_is_not_replaced() {
    let mut node = Node::start("n1", record(1, None, Some(three())), "n2:1");
    node.hear("n2", Message::TimeoutNow { term: 1, after: None }).frozen("n2:1").hear("n2", yes(2));
    assert_eq!(node.core.state(), State::Leader);
    replaced(&mut node, Replaced::Copied);
    assert!(!may_have_lost_some(&node));
    node.nominated("the data of a leader is not replaced");
}

#[test]
fn w1_a_candidate_whose_data_is_replaced_stands_no_more() {
    let mut node = Node::start("n1", record(1, None, Some(three())), "n2:1-3");
    node.hear("n2", Message::TimeoutNow { term: 1, after: None }).frozen("n2:1-3");
    assert_eq!(node.core.state(), State::Candidate);
    replaced(&mut node, Replaced::Rewound { server_uuid: show::server_uuid(9) });
    assert_eq!(node.core.state(), State::Follower);
    node.hear("n2", yes(2)).hear("n3", yes(2));
    assert_eq!(node.core.state(), State::Follower, "those votes were for what is not here any more");
}

#[test]
fn w4_a_vote_that_waits_for_a_freeze_is_not_given_with_data_that_was_replaced() {
    let mut node = Node::follower("n2:1");
    node.vote("n3", 2, &three(), "n2:1");
    let (asked, asked_ticket) = (node.core.clone(), node.ticket());
    node.frozen("n2:1").did("→ n3 VoteReply 2: yes");
    // The same, with the data replaced meanwhile.
    let ticket = asked_ticket;
    node.core = asked;
    replaced(&mut node, Replaced::Copied);
    node.step(Event::Frozen { ticket, result: Ok(gtids("n2:1")) });
    assert!(node.effects.iter().all(|effect| !matches!(effect, Effect::Send { .. })), "{:?}", node.effects);
}
