//! Detection of errant transactions before a node follows a leader (F1, F2).

use crate::kit::*;
use xenon_election::*;
use xenon_gtid::{GtidSet, mariadb};

/// n1 hears leader n2 of term 2, whose server holds n2:1, in its observation 9.
fn hears_n2(received: &str) -> Node {
    let mut node = Node::voter(received);
    node.observe(received).heartbeat("n2", 2, "n3:1,n2:1");
    node
}

fn observation_of_leader(node: &mut Node, observation: u64, received: &str) {
    node.heartbeat_with("n2", 2, received, three().id, None, observation);
}

#[test]
fn f2_the_leaders_own_transactions_are_never_errant() {
    hears_n2("n3:1,n2:1-5").observe("n3:1,n2:1-5").did("mysqld: follow n2 of term 2");
}

#[test]
fn f2_markers_are_never_errant() {
    hears_n2("n3:1,M:1").observe("n3:1,M:1").did("mysqld: follow n2 of term 2");
}

#[test]
fn f2_follows_only_after_errant_check() {
    let mut node = hears_n2("n3:1-2");
    node.observe("n3:1-2").did_not("mysqld: follow");
    observation_of_leader(&mut node, 10, "n3:1,n2:1");
    node.did_not("mysqld: follow");
    // The leader has received it after all.
    observation_of_leader(&mut node, 11, "n3:1-2,n2:1");
    node.did("mysqld: follow n2 of term 2");
}

#[test]
fn f2_suspect_becomes_errant_after_two_observations() {
    let mut node = hears_n2("n3:1-2");
    observation_of_leader(&mut node, 10, "n3:1,n2:1");
    observation_of_leader(&mut node, 11, "n3:1,n2:1");
    node.did("mysqld: invalid n3:2");
    node.did("save term 2 vote - config 1.1 errant n3:2");
    assert_eq!(node.core.state(), State::Invalid);
    // The node still answers the leader, and reports why it does not campaign.
    let answer = "→ n2 HeartbeatReply 2.1 config 1.1 (marker 0 data n3:1-2 errant n3:2) \
                  unfit: it has errant transactions: 03030303-0303-0303-0303-030303030303:2";
    node.did(answer);
}

/// W4: this node has followed the leader before, but not with these transactions.
#[test]
fn f2_a_copy_of_other_data_is_compared_before_it_follows() {
    let mut node = hears_n2("n3:1,n2:1");
    node.observe("n3:1,n2:1").did("mysqld: follow n2 of term 2");
    node.step(Event::DataReplaced { by: Replaced::Copied, reason: "a copy".to_owned() });
    node.observe("n3:1-2,n2:1").did_not("mysqld: follow");
    observation_of_leader(&mut node, 10, "n3:1,n2:1");
    observation_of_leader(&mut node, 11, "n3:1,n2:1");
    node.did("mysqld: invalid n3:2");
    // A copy without extra transactions follows at once.
    let mut node = hears_n2("n3:1,n2:1");
    node.observe("n3:1,n2:1").did("mysqld: follow n2 of term 2");
    node.step(Event::DataReplaced { by: Replaced::Copied, reason: "a copy".to_owned() });
    node.observe("n3:1,n2:1").did("mysqld: follow n2 of term 2");
}

#[test]
fn v6_an_invalid_node_votes_and_its_errant_transactions_veto_nobody() {
    let mut node = hears_n2("n3:1-2");
    observation_of_leader(&mut node, 11, "n3:1,n2:1");
    node.vote("n3", 3, &three(), "n3:1").frozen("n3:1-2").did("→ n3 VoteReply 3: yes");
    // Also after a restart: the record keeps them.
    let record = node.core.record().clone();
    assert_eq!(record.errant, gtids("n3:2"));
}

#[test]
fn f2_an_operator_lets_an_errant_node_lead_when_no_leader_is_heard() {
    let mut node = hears_n2("n3:1-2");
    observation_of_leader(&mut node, 11, "n3:1,n2:1");
    node.step(Event::Request(Request::LeadWithErrant)).nominated("refused: n2 leads");
    node.fire(Timer::LeaderFresh).fire(Timer::Election).nominated("may not campaign: it has errant");
    node.step(Event::Request(Request::LeadWithErrant)).did("arm Election Now");
    // As any other: what it lacks is not lost by it.
    node.fire(Timer::Election).nominated("→ n3 PreVote 3");
    assert_eq!(node.core.unfit(), None);
    // A leader is there after all.
    node.heartbeat("n2", 2, "n3:1,n2:1");
    assert!(node.core.unfit().is_some());
}

#[test]
fn f2_follows_once_no_longer_errant() {
    let mut node = hears_n2("n3:1-2");
    observation_of_leader(&mut node, 11, "n3:1,n2:1");
    node.observe("n3:1").did("mysqld: follow n2 of term 2");
    assert_eq!(node.core.state(), State::Follower);
}

#[test]
fn f2_skips_comparison_with_unobserved_leader() {
    let mut node = Node::voter("n3:1");
    node.observe("n3:1");
    observation_of_leader(&mut node, 0, "");
    node.observe("n3:1").did_not("mysqld: follow");
    observation_of_leader(&mut node, 1, "n3:1");
    node.did("mysqld: follow n2 of term 2");
}

#[test]
fn f1_follows_only_once_server_answers() {
    let mut node = Node::voter("");
    node.step(Event::Observed(Box::default()));
    node.heartbeat("n2", 2, "n2:1").did_not("mysqld: follow");
    node.observe("n2:1").did("mysqld: follow n2 of term 2");
}

#[test]
fn f2_compares_frozen_position_with_new_leader() {
    let mut node = Node::leader(1, three(), "");
    // n3 campaigns; the freeze reads n1:1, which was in the binlog and acknowledged by nobody, but is reported late.
    node.vote("n3", 2, &three(), "M:1");
    let ticket = node.ticket();
    node.heartbeat("n3", 2, "M:1");
    node.step(Event::Frozen { ticket, result: Ok(gtids("n1:1,M:1")) }).did_not("mysqld: follow");
    node.observe("n1:1,M:1").did_not("mysqld: follow");
}

#[test]
fn f2_leader_set_at_election_is_final() {
    // The leader's receiver had stopped. Its marker may wait for this node, in which case no second observation comes.
    let mut node = Node::start("n1", record(2, None, Some(three())), "n1:1,M:1");
    node.observe("n1:1,M:1");
    let info = LeaderInfo {
        source_host: "n2".to_owned(),
        source_port: 3306,
        server_uuid: None,
        received: gtids("M:1"),
        observation: 1,
        open: false,
        suspended: false,
        reserves: Reserves::Rest,
        commits_wait: false,
        unconfirmed: false,
        hands_over_here: false,
        primary: None,
        target: None,
        of_targets: Box::default(),
        received_by_all: None,
        applying: None,
        voters: Default::default(),
    };
    node.hear(
        "n2",
        Message::Heartbeat { term: 2, round: 1, config: three().id, members: None, info, rank: 0 },
    );
    node.did("mysqld: invalid n1:1");
}

#[test]
fn f2_leader_without_server_uses_last_known_set() {
    let mut node = Node::leader(2, three(), "n1:1");
    node.observe("n1:1-9,M:2");
    for _ in 0..3 {
        // During a pause, the leader keeps leading while its mysqld restarts.
        node.step(Event::Observed(Box::default()));
    }
    node.fire(Timer::Heartbeat);
    let info = node.effects.iter().find_map(|effect| match effect {
        Effect::Send { message: Message::Heartbeat { info, .. }, .. } => Some(info.clone()),
        _ => None,
    });
    let info = info.unwrap();
    assert_eq!(info.received, gtids("n1:1-9,M:2"));
    // The leader's own transactions are never errant, and an empty observation does not count.
    assert_eq!(info.server_uuid, view("n1", "").server.map(|server| server.server_uuid));
    node.observe("n1:1-9,M:2").fire(Timer::Heartbeat);
    let observations = node.effects.iter().find_map(|effect| match effect {
        Effect::Send { message: Message::Heartbeat { info, .. }, .. } => Some(info.observation),
        _ => None,
    });
    assert_eq!(observations, Some(info.observation + 1));
}

#[test]
fn f2_node_that_did_not_vote_observes_before_following() {
    // Received from the old leader after the last observation, and nowhere among those that elected the new one.
    let mut node = Node::follower("n2:1");
    node.heartbeat("n3", 2, "n2:1").did_not("mysqld: follow");
    node.observe("n2:1-2").did_not("mysqld: follow");
}

/// MariaDB: returns the errant transactions of a replica that restarts with a stopped applier and hears no leader. Its
/// server wrote up to `first_number(1) + 5` as the primary of term 1, and has now written up to `last_own`. Its agent
/// has reached `term`.
fn errant_after_restart(is_leader_open: bool, term: Term, last_own: u64) -> GtidSet {
    let own_up_to = |number: u64| mariadb::set_of(&format!("0-1-{number}")).unwrap();
    let with_own = |own: GtidSet, cannot_apply| {
        let mut local = view("n1", "");
        let server = local.server.as_mut().unwrap();
        server.server_uuid = own.intervals().next().unwrap().uuid;
        server.received = own;
        server.waits_for_one = true;
        server.cannot_apply = cannot_apply;
        local
    };
    let replicated = own_up_to(mariadb::first_number(1) + 5);
    let local = with_own(replicated.clone(), false);
    let mut node = Node::start_in("n1", record(1, None, Some(three())), local.clone(), "a");
    let info = LeaderInfo { received: replicated, open: is_leader_open, ..open_leader("n2", "", 9) };
    node.hear(
        "n2",
        Message::Heartbeat { term: 2, round: 1, config: three().id, members: None, info, rank: 1 },
    );
    node.step(Event::Observed(Box::new(local)));

    let local = with_own(own_up_to(last_own), true);
    let saved = Record { term, ..node.core.record().clone() };
    let mut restarted = Node::start_in("n1", saved, local.clone(), "a");
    restarted.step(Event::Observed(Box::new(local)));
    restarted.core.record().errant.clone()
}

#[test]
fn f2_a_write_as_a_replica_is_errant_after_a_restart_without_a_leader() {
    let as_replica = mariadb::first_number(2) + 7;
    let errant = errant_after_restart(true, 2, as_replica);
    let ranges: Vec<_> = errant.intervals().map(|it| (it.first, it.last)).collect();
    assert_eq!(ranges, [(mariadb::first_number(1) + 6, as_replica)]);
    assert!(errant_after_restart(false, 2, as_replica).is_empty(), "nothing is saved during a failover");
}

#[test]
fn f2_writes_as_a_later_primary_are_not_errant_after_a_restart() {
    let in_term_3 = mariadb::first_number(3) + 7;
    assert!(errant_after_restart(true, 3, in_term_3).is_empty());
    assert!(!errant_after_restart(true, 2, in_term_3).is_empty(), "a primary saves its term first");
}
