//! L6: the leader's conclusions from its members' reports.

use crate::kit::*;
use xenon_election::*;
use xenon_gtid::GtidSet;

#[test]
fn l6_computes_transactions_held_by_enough_voters() {
    let mut node = Node::leader(2, config(1, 1, "n1 n2 n3 n4 n5 n6*"), "n1:1");
    let mut held_after = |from: &str, position: &str, acknowledging: bool| {
        let report = Report { position: Some(at(position)), acknowledging, ..Report::default() };
        let config = node.core.record().config.as_ref().unwrap().id;
        node.hear(from, Message::HeartbeatReply { term: 2, round: 1, config, report });
        node.core.held_by_enough()
    };
    assert_eq!(held_after("n2", "n1:1-3,M:2", true), GtidSet::new(), "two voters are needed");
    assert_eq!(held_after("n6", "n1:1-3,M:2", true), GtidSet::new(), "an idle node does not count");
    assert_eq!(held_after("n4", "n1:1-3,M:2", false), GtidSet::new(), "this voter does not acknowledge");
    assert_eq!(held_after("n3", "n1:1-2,M:2", true), gtids("n1:1-2"));
    assert_eq!(Node::follower("n1:1").core.held_by_enough(), GtidSet::new());
}

#[test]
fn l6_successor_must_be_reachable_and_fit() {
    let mut node = Node::leader(2, three(), "");
    assert!(node.core.has_successor());
    for other in ["n2", "n3"] {
        let report = Report { unfit: Some("its disk is full".to_owned()), ..Report::default() };
        let config = node.core.record().config.as_ref().unwrap().id;
        node.hear(other, Message::HeartbeatReply { term: 2, round: 1, config, report });
    }
    assert!(!node.core.has_successor());
    assert!(!Node::elected(2, three(), "").core.has_successor(), "nobody was heard yet");
}

#[test]
fn s3_election_depends_on_a_doubtful_voter_while_another_is_missing() {
    let mut node = Node::elected(2, three(), "");
    for (heard, depends) in [("n2", true), ("n3", false)] {
        let config = node.core.record().config.as_ref().unwrap().id;
        node.hear(heard, Message::HeartbeatReply { term: 2, round: 1, config, report: Report::default() });
        assert_eq!(node.core.election_depends_on(|id| id.as_str() == "n2"), depends, "with {heard}");
        assert!(!node.core.election_depends_on(|id| id.as_str() == "n3"));
        assert!(!node.core.election_depends_on(|_| false));
    }
}
