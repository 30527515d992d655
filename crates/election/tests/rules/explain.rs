//! The explanation of each node's eligibility agrees with the election rules.

use crate::kit::*;
use xenon_election::*;

fn why<'a>(explained: &'a Explained, node: &str) -> &'a ExplainedNode {
    explained.nodes.iter().find(|one| one.node.as_str() == node).unwrap()
}

fn says(explained: &Explained, node: &str, words: &str) {
    let one = why(explained, node);
    assert!(one.why.iter().any(|line| line.contains(words)), "{words}: {one:?}");
}

#[test]
fn leader_explains_every_member() {
    let mut node = Node::leader(2, config(1, 1, "n1 n2 n3 n4*"), "n1:1-3");
    node.reply("n2", 1, "n1:1-3,M:2");
    let report = Report { unfit: Some("its disk is full".to_owned()), ..Report::default() };
    let config = node.core.record().config.as_ref().unwrap().id;
    node.hear("n3", Message::HeartbeatReply { term: 2, round: 1, config, report });
    let explained = node.core.explain();
    assert!(why(&explained, "n1").leads && why(&explained, "n2").may_lead && !why(&explained, "n3").may_lead);
    says(&explained, "n1", "its lease is valid");
    says(&explained, "n2", "it has received all that the leader had");
    says(&explained, "n3", "it may not lead: its disk is full");
    says(&explained, "n4", "it is idle");
    assert_eq!(explained.cluster[0], "term 2; 3 voters, 2 votes elect a leader");
    let next = explained.next.unwrap();
    assert!(
        next.contains("n2 would be elected") && next.contains("The same holds if the whole host dies"),
        "{next}"
    );
}

/// L4: MariaDB commits can wait for only one acknowledgement.
#[test]
fn a_fourth_member_does_not_vote_where_commits_wait_for_one() {
    let mut node = Node::elected(2, config(1, 1, "n1 n2 n3 n4+"), "n1:1-3");
    says(&node.core.explain(), "n4", "it votes and leads once it has caught up");
    let mut view = view("n1", "n1:1-3");
    view.server.as_mut().unwrap().waits_for_one = true;
    node.step(Event::Observed(Box::new(view)));
    says(&node.core.explain(), "n4", "no more than three members vote");
}

#[test]
fn counts_missing_transactions() {
    let mut node = Node::leader(2, three(), "n1:1-9");
    node.reply("n2", 1, "n1:1-4,M:2").reply("n3", 1, "n1:1-9,M:1");
    let explained = node.core.explain();
    says(&explained, "n2", "it lacks 5 transaction(s) that the leader had");
    says(&explained, "n3", "it has not received the marker of term 2, and lacks 0");
    assert!(explained.next.unwrap().contains("n2 would be elected"));
}

#[test]
fn reports_isolated_leader() {
    let node = Node::elected(2, three(), "");
    let explained = node.core.explain();
    says(&explained, "n2", "the leader does not hear it");
    assert!(explained.cluster[1].contains("only 1 of 3 voters answer"), "{explained:?}");
    assert!(explained.next.unwrap().contains("nobody could be elected"));
}

#[test]
fn follower_explains_itself() {
    let node = Node::follower("n1:1");
    let explained = node.core.explain();
    assert!(why(&explained, "n1").may_lead, "{explained:?}");
    says(&explained, "n1", "reports no reason why it could not be elected");
    assert!(
        explained.nodes.iter().filter(|one| one.node.as_str() != "n1").all(|one| !one.may_lead || one.leads)
    );
    assert_eq!(explained.next, None);
}
