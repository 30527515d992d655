//! Forced elections after the permanent loss of a quorum (C6).

use crate::kit::*;
use xenon_election::*;

/// A term that the lost members cannot have reached.
const LATER: Term = 1000;

fn force(node: &mut Node, lost: &str) {
    force_with(node, lost, false);
}

fn force_with(node: &mut Node, lost: &str, repair: bool) {
    let lost = lost.split_whitespace().map(id).collect();
    node.step(Event::Request(Request::ForceMajority {
        lost,
        blank: Vec::new(),
        site_voters: Vec::new(),
        term: LATER,
        repair,
    }));
}

fn seven() -> GroupConfig {
    config(1, 4, "n1 n2 n3 n4 n5 n6 n7")
}

/// n1 campaigns. Of seven members, only n1, n2 and n3 survive.
fn left_of_seven(received: &str) -> Node {
    let mut node = Node::start("n1", record(1, None, Some(seven())), received);
    force(&mut node, "n4 n5 n6 n7");
    node.did("→ n2 Offer 1000.5[n1 n2 n3]");
    node.did("→ n3 Offer 1000.5[n1 n2 n3]");
    node.frozen(received);
    node
}

fn yes(term: Term) -> Message {
    Message::VoteReply { term, refusal: None }
}

/// The config that n2 and n3 received from n1.
fn forced_config() -> GroupConfig {
    left_of_seven("n4:1").core.record().config.clone().unwrap()
}

#[test]
fn w3_each_forced_config_names_the_terms_that_it_gives_up() {
    let mut node = Node::start("n1", record(5, None, Some(seven())), "M:1-5");
    force(&mut node, "n4 n5 n6 n7");
    let first = node.core.record().config.clone().unwrap();
    let mut node = Node::start("n1", record(1500, None, Some(first)), "M:1-5,M:1001");
    force(&mut node, "n2 n3");
    assert_eq!(node.core.record().config.as_ref().unwrap().given_up_terms(), [5..1000, 1001..1501]);
}

#[test]
fn c6_sole_survivor_leads_alone() {
    let mut node = Node::follower("n2:1-3");
    node.fire(Timer::LeaderFresh);
    force(&mut node, "n2 n3");
    node.did("save term 1001 vote n1 config 1000.2");
    assert!(node.core.record().possible_loss.is_none(), "there is nobody else to ask");
    node.frozen("n2:1-3").did("mysqld: lead term 1001 W=0");
    let config = node.core.record().config.as_ref().unwrap();
    assert_eq!(config.voters().collect::<Vec<_>>(), [&id("n1")]);
}

#[test]
fn c6_a_primary_that_has_lost_its_replicas_is_read_behind_a_fence_and_leads_again() {
    let mut node = Node::leader(2, three(), "n1:1");
    node.fire(Timer::Lease).did("mysqld: suspend");
    force(&mut node, "n2 n3");
    node.did("mysqld: fence");
    node.frozen("n1:1-2,M:2").did("mysqld: lead term 1001 W=0");
}

#[test]
fn c6_first_election_needs_all_survivors() {
    let mut node = left_of_seven("n4:1");
    // A voter that has not heard of the new config yet has no doubt of its own.
    node.hear("n2", yes(1001));
    assert_eq!(node.core.state(), State::Candidate, "n3 may have what nobody else has");
    node.hear("n3", yes(1001));
    assert_eq!(node.core.state(), State::Leader);
    assert!(node.core.record().possible_loss.is_none());
}

#[test]
fn c6_no_majority_of_those_that_are_left_is_enough() {
    let eleven = config(1, 1, "n1 n2 n3 n4 n5 n6 n7 n8 n9 n10 n11");
    let mut node = Node::start("n1", record(1, None, Some(eleven)), "");
    force(&mut node, "n6 n7 n8 n9 n10 n11");
    node.frozen("");
    for voter in ["n2", "n3", "n4"] {
        node.hear(voter, yes(1001));
        assert_eq!(node.core.state(), State::Candidate);
    }
    node.hear("n5", yes(1001));
    assert_eq!(node.core.state(), State::Leader);
}

#[test]
fn c6_needs_all_votes_until_caught_up() {
    let mut node = Node::start("n2", record(1, None, Some(seven())), "n4:1");
    node.hear("n1", Message::Offer { config: forced_config() });
    node.did("save term 1000 vote - config 1000.5 in doubt");
    let beat = |node: &mut Node, observation: u64| {
        let id = ConfigId { term: 1001, version: 5 };
        let members = Some(GroupConfig { id, ..forced_config() });
        node.heartbeat_with("n1", 1001, "n4:1-2", id, members, observation);
    };
    (1..=9).for_each(|observation| beat(&mut node, observation));
    assert!(node.core.record().possible_loss.is_some(), "n4:2 is not here");
    node.observe("n4:1-2");
    assert!(node.core.record().possible_loss.is_none());
    beat(&mut node, 10);
    assert!(node.core.record().possible_loss.is_none(), "it is the same config");
}

#[test]
fn c6_returning_member_is_notified_and_fenced() {
    let mut node = left_of_seven("n4:1");
    node.hear("n2", yes(1001)).hear("n3", yes(1001));
    let offer = "→ n4 Offer 1001.5[n1 n2 n3]";
    node.did(offer);
    node.fire(Timer::Heartbeat).did_not("→ n4");
    for _ in 0..49 {
        node.fire(Timer::Heartbeat);
    }
    node.did(offer);

    // It led a majority of the old config all the time.
    let config = node.core.record().config.clone().unwrap();
    let old = config_of("n4 n1 n2 n3 n5 n6 n7");
    let mut returned = Node::start_as("n4", record(3, Some("n4"), Some(old)), "n4:1-9,M:3", true);
    returned.hear(
        "n5",
        Message::HeartbeatReply { term: 3, round: 1, config: ConfigId::default(), report: Report::default() },
    );
    assert_eq!(returned.core.state(), State::Leader);
    returned.hear("n1", Message::Offer { config });
    returned.did("mysqld: removed");
    returned.nominated("this node was given up as lost for good");
    assert_eq!(returned.core.state(), State::Stopped);
}

fn config_of(members: &str) -> GroupConfig {
    config(3, 4, members)
}

#[test]
fn c6_readded_or_removed_member_is_no_longer_lost() {
    let mut node = Node::start("n1", record(1, None, Some(three())), "");
    force(&mut node, "n2 n3");
    node.frozen("").observe("M:1001").step(Event::Promoted { term: 1001 });
    let lost_members = |node: &Node| {
        let config = node.core.record().config.clone().unwrap();
        config.forced.unwrap().lost.into_iter().collect::<Vec<_>>()
    };
    assert_eq!(lost_members(&node), [id("n2"), id("n3")]);
    node.step(Event::Request(Request::Remove { nodes: vec![id("n3")] })).did("answer: removing n3");
    assert_eq!(lost_members(&node), [id("n2")]);
    node.beat("M:1001").step(Event::Request(Request::Add { nodes: vec![id("n2")], idle: false }));
    assert_eq!(lost_members(&node), []);
}

#[test]
fn c6_force_clears_obstacles_of_last_survivor() {
    // A learner of priority 0 with an errant transaction, in a cluster that is paused.
    let mut paused = config(1, 1, "n1+ n2 n3");
    paused.paused = true;
    paused.members.get_mut(&id("n1")).unwrap().priority = 0;
    let before = Record { errant: gtids("n1:7"), ..record(1, None, Some(paused)) };
    let mut node = Node::start("n1", before, "n2:1,n1:7");
    force(&mut node, "n2 n3");
    node.frozen("n2:1,n1:7").did("mysqld: lead term 1001 W=0");
    let record = node.core.record();
    assert!(record.errant.is_empty() && !record.config.as_ref().unwrap().paused);
    assert_eq!(node.core.unfit(), None, "it may be elected again");
}

#[test]
fn c6_refusals() {
    let mut node = Node::follower("n2:1");
    force(&mut node, "n3");
    node.did(
        "refused: n2 leads, so the cluster has a quorum; remove members through it: xenoncli cluster remove",
    );
    node.fire(Timer::LeaderFresh);
    force(&mut node, "n1 n2");
    node.did_not("save");
    node.step(Event::Observed(Box::default()));
    force(&mut node, "n2 n3");
    node.did(
        "refused: this node cannot be the primary: its mysqld does not answer; resolve this fault (xenoncli status shows how), and try again",
    );
    let mut node = Node::start("n1", Record::default(), "");
    force(&mut node, "n2 n3");
    node.did("refused: this node belongs to no cluster; form one: xenoncli cluster add");
}

/// Returns the configs of a repair that loses n3, and of a later forced election without a repair that loses n2.
fn repair_then_another_loss() -> [GroupConfig; 2] {
    let mut node = Node::start("n1", record(1, None, Some(three())), "");
    force_with(&mut node, "n3", true);
    let repair = node.core.config().unwrap().clone();
    let mut node = Node::start("n1", record(1001, None, Some(repair.clone())), "M:1001");
    force(&mut node, "n2");
    let later = node.core.config().unwrap().clone();
    assert_eq!((later.forced_in(), later.repaired()), (Some(1002), None));
    [repair, later]
}

/// Returns the next config, which has these members and no lost ones.
fn followed_by(previous: &GroupConfig, members: &str) -> GroupConfig {
    let mut forced = previous.forced.clone().unwrap();
    forced.lost.clear();
    GroupConfig { forced: Some(forced), ..config(previous.id.term, previous.id.version + 1, members) }
}

/// Restarts the node from its record, and returns its record after it has adopted `config`.
fn adopt(name: &str, saved: Record, config: &GroupConfig) -> Record {
    let mut node = Node::start(name, saved, "");
    node.hear("n1", Message::Offer { config: config.clone() });
    assert_eq!(node.core.config(), Some(config));
    node.core.record().clone()
}

fn awaits_rebuild(record: &Record) -> bool {
    record.possible_loss.as_ref().is_some_and(|loss| loss.rows && loss.forced)
}

#[test]
fn c6_a_node_from_before_a_repair_is_rebuilt_once_whichever_configs_it_has_heard() {
    let [repair, later] = repair_then_another_loss();
    let forgotten = followed_by(&later, "n1");
    let added = followed_by(&forgotten, "n1 n3");
    for heard in 0..8 {
        let mut saved = record(1, None, Some(three()));
        for (bit, config) in [&repair, &later, &forgotten].into_iter().enumerate() {
            if heard & (1 << bit) != 0 {
                saved = adopt("n3", saved, config);
                assert!(!awaits_rebuild(&saved), "a removed node keeps its data");
            }
        }
        saved = adopt("n3", saved, &added);
        assert!(awaits_rebuild(&saved), "heard {heard:03b}");

        let rebuilt = Record { possible_loss: None, ..saved };
        assert!(!awaits_rebuild(&adopt("n3", rebuilt, &followed_by(&added, "n1 n2 n3"))));
    }
}

#[test]
fn c6_only_nodes_that_were_lost_before_their_rebuild_need_one() {
    let [repair, later] = repair_then_another_loss();
    for (name, expected) in [("n2", false), ("n3", true)] {
        let saved = adopt(name, record(1001, None, Some(repair.clone())), &later);
        let saved = adopt(name, saved, &followed_by(&later, "n1 n2 n3"));
        assert_eq!(awaits_rebuild(&saved), expected, "{name}");
    }
}
