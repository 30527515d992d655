//! S3: undecided XA branches that an operator ends by hand.

use crate::kit::*;
use xenon_election::*;

fn observe(node: &mut Node, received: &str, change: impl FnOnce(&mut ServerView)) {
    let mut view = view(node.core.id().as_str(), received);
    change(view.server.as_mut().unwrap());
    node.step(Event::Observed(Box::new(view)));
}

fn undecided(server: &mut ServerView) {
    server.has_undecided_xa = true;
}

/// Returns n1 after the decision, as the leader of term 2.
fn decided() -> Node {
    let mut leader = Node::leader(2, three(), "M:1");
    observe(&mut leader, "M:1-2", undecided);
    assert_eq!(leader.core.config().unwrap().xa_decision, None, "the other nodes are still complete");
    leader.observe("M:1-2");
    leader
}

/// Restarts a node from its record, and has it adopt a config.
fn adopt(name: &str, saved: Record, config: &GroupConfig) -> Node {
    let mut node = Node::start(name, saved, "M:1-2");
    node.hear("n3", Message::Offer { config: config.clone() });
    assert_eq!(node.core.config(), Some(config));
    node
}

fn lacks_rows(node: &Node) -> bool {
    node.core.unfit().is_some_and(|why| why.contains("may lack rows"))
}

fn later(config: &GroupConfig, term: Term) -> GroupConfig {
    GroupConfig { id: ConfigId { term, version: config.id.version + 1 }, ..config.clone() }
}

#[test]
fn s3_a_node_from_before_the_decision_may_not_lead_until_it_is_rebuilt() {
    let leader = decided();
    assert!(!lacks_rows(&leader) && !leader.core.record().undecided_xa);
    // The node may return under a later leader.
    let config = later(leader.core.config().unwrap(), 3);
    let returned = adopt("n2", record(1, None, Some(three())), &config);
    assert!(lacks_rows(&returned));
    assert!(lacks_rows(&Node::start("n2", returned.core.record().clone(), "M:1-2")), "after a restart");

    let rebuilt = Record { possible_loss: None, ..returned.core.record().clone() };
    assert!(!lacks_rows(&adopt("n2", rebuilt, &later(&config, 4))), "one rebuild is enough");
    assert!(!lacks_rows(&adopt("n1", leader.core.record().clone(), &config)), "it has that data");
}

#[test]
fn s3_a_removed_node_is_rebuilt_when_it_is_added_again() {
    let decision = decided().core.config().unwrap().clone();
    let mut without = later(&decision, 2);
    without.members.remove(&id("n2"));
    let removed = adopt("n2", record(1, None, Some(three())), &without);
    assert_eq!(removed.core.record().possible_loss, None);
    assert!(lacks_rows(&adopt("n2", removed.core.record().clone(), &later(&decision, 3))));
}

#[test]
fn s3_a_decision_that_the_next_leader_has_missed_costs_the_deciding_node_its_data() {
    let missed = config(3, 1, "n1 n2 n3");
    assert!(lacks_rows(&adopt("n1", decided().core.record().clone(), &missed)));
}

#[test]
fn s3_a_node_that_follows_after_its_own_decision_is_rebuilt() {
    let mut node = Node::follower("M:1");
    observe(&mut node, "M:1", undecided);
    let mut node = Node::start("n1", node.core.record().clone(), "M:1");
    node.heartbeat("n2", 1, "M:1").observe("M:1");
    assert!(!lacks_rows(&node), "a restarted agent has not looked for the branches yet");
    observe(&mut node, "M:1", |server| server.receives_from = Some(Default::default()));
    assert!(lacks_rows(&node));
}

#[test]
fn s3_a_leader_that_has_not_looked_for_its_branches_marks_nobody() {
    let saved = Record { undecided_xa: true, ..record(1, None, Some(three())) };
    let mut node = Node::start("n1", saved, "M:1");
    node.hear("n2", Message::TimeoutNow { term: 1, after: None }).frozen("M:1");
    node.hear("n2", Message::VoteReply { term: 2, refusal: None }).observe("M:1");
    assert_eq!(node.core.state(), State::Leader);
    assert_eq!(node.core.config().unwrap().xa_decision, None);

    node.observe("M:1-2").step(Event::Promoted { term: 2 }).hear_all("M:1-2").observe("M:1-2");
    assert!(node.core.config().unwrap().xa_decision.is_some(), "it was promoted, so the branches are gone");
}
