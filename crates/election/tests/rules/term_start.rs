//! V9: markers that a server has received without its agent.

use crate::kit::*;
use crate::show::server_uuid;
use xenon_election::*;

const FIVE: &str = "n1 n2 n3 n4 n5";

/// Returns the config of a term that `leader` began with `inherited`, after these former primaries.
fn begun(term: Term, leader: u8, former: &[u8], inherited: &str) -> GroupConfig {
    let start = TermStart {
        term,
        server_uuid: server_uuid(leader),
        former_primaries: former.iter().copied().map(server_uuid).collect(),
        inherited: gtids(inherited),
    };
    GroupConfig { term_start: Some(Box::new(start)), ..config(term, 1, FIVE) }
}

/// n3 leads term 2, and lacks what n2 wrote after its fifth transaction.
fn second_term() -> GroupConfig {
    begun(2, 3, &[2], "n2:1-5")
}

/// Returns n1, which was last compared with the leader of term 1.
fn returned(config: GroupConfig, received: &str) -> Node {
    let saved = Record { checked_marker: 1, ..record(config.id.term, None, Some(config)) };
    Node::start("n1", saved, received)
}

fn campaign(node: &mut Node, received: &str) {
    let term = node.core.record().term;
    node.hear("n4", Message::TimeoutNow { term, after: None });
    if node.core.state() == State::Candidate {
        node.frozen(received);
    }
}

fn term_start(node: &Node) -> Option<&TermStart> {
    node.core.config().unwrap().term_start.as_deref()
}

#[test]
fn v9_a_leader_is_promoted_when_a_majority_has_the_start_of_its_term() {
    let mut node = Node::elected(3, second_term(), "n2:1-5,n3:1-2,n9:1,M:1-2");
    assert_eq!(term_start(&node), begun(3, 1, &[3, 2], "n2:1-5,n3:1-2").term_start.as_deref());
    node.reply("n2", 1, "n2:1-5,M:1-2");
    assert_eq!(node.core.directive(), &Directive::Hold);
    node.reply("n3", 1, "n2:1-5,M:1-2");
    assert_eq!(node.waits(), (2, false));
}

#[test]
fn v9_a_primary_that_leads_again_is_no_former_one() {
    let node = Node::elected(3, begun(2, 3, &[1], "n1:1"), "n1:1,n3:1,M:1-2");
    assert_eq!(term_start(&node), begun(3, 1, &[3], "n3:1").term_start.as_deref());
}

#[test]
fn v9_the_list_of_former_primaries_is_limited() {
    let former: Vec<u8> = (10..110).collect();
    let node = Node::elected(3, begun(2, 3, &former, ""), "M:1-2");
    let listed = &term_start(&node).unwrap().former_primaries;
    assert_eq!((listed.len(), listed[0]), (100, server_uuid(3)));
}

#[test]
fn v9_begins_with_the_fifth_voter_and_outlasts_it() {
    let mut node = Node::leader(2, config(1, 1, "n1 n2 n3 n4"), "M:1");
    assert_eq!(term_start(&node), None);
    node.step(Event::Request(Request::Add { nodes: vec![id("n5")], idle: false }));
    for _ in 0..4 {
        node.beat("M:1-2");
    }
    assert!(node.core.config().unwrap().is_voter(&id("n5")));
    assert_eq!(term_start(&node).map(|start| start.server_uuid), Some(server_uuid(1)));

    let shrunk = GroupConfig { term_start: second_term().term_start, ..config(2, 9, "n1 n2 n3") };
    assert_eq!(term_start(&Node::elected(3, shrunk, "M:1-2")).map(|start| start.term), Some(3));
}

#[test]
fn v9_a_candidate_with_a_discarded_tail_is_invalid() {
    let received = "n2:1-6,n3:1-4,n9:1,M:1-2";
    // The last observation shows the tail, or only the freeze does.
    for (observed, term) in [(received, 2), ("n2:1-5,M:1", 3)] {
        let mut node = returned(second_term(), observed);
        campaign(&mut node, received);
        assert_eq!(
            node.core.record().errant,
            gtids("n2:6"),
            "another system's transactions may be acknowledged"
        );
        assert_eq!((node.core.state(), node.core.record().term), (State::Invalid, term));
        node.did_not("→ n2 Vote");
    }
}

#[test]
fn v9_a_voter_does_not_require_its_discarded_tail() {
    let received = "n2:1-6,n3:1-4,M:1-2";
    let mut node = returned(second_term(), received);
    node.vote("n4", 3, &second_term(), "n2:1-5,n3:1-3,M:1-2").frozen(received);
    assert_eq!(node.core.record().vote, None, "it may have acknowledged n3:4");
    node.vote("n4", 4, &second_term(), "n2:1-5,n3:1-4,M:1-2").frozen(received);
    assert_eq!(node.core.record().vote, Some(id("n4")));
}

#[test]
fn v9_other_candidates_campaign() {
    for (received, why) in [
        ("n2:1-5,n3:1-4,M:1-2", "it has only the leader's history"),
        ("n2:1-6,M:1", "no later marker hides its tail"),
        ("n2:1-6,M:1-3", "n2 may have led term 3"),
    ] {
        let mut node = returned(second_term(), received);
        campaign(&mut node, received);
        assert_eq!(node.core.state(), State::Candidate, "{why}");
        assert!(node.core.record().errant.is_empty(), "{why}");
    }
}

#[test]
fn v9_what_the_leader_logs_for_a_former_primary_is_not_errant() {
    // F2.11: n2:6 is a FLUSH on n2.
    let received = "n2:1-6,M:1-2";
    let mut node = returned(second_term(), received);
    node.heartbeat("n3", 2, received);
    let mut restarted = Node::start("n1", node.core.record().clone(), received);
    campaign(&mut restarted, received);
    assert_eq!(restarted.core.state(), State::Candidate);
}

#[test]
fn v9_a_comparison_that_is_not_confirmed_does_not_check_the_marker() {
    let received = "n2:1-6,M:1-2";
    let mut node = returned(second_term(), received);
    node.heartbeat("n3", 2, "n2:1-5,M:1-2");
    assert!(node.core.record().errant.is_empty());
    campaign(&mut node, received);
    assert_eq!(node.core.state(), State::Invalid);
}

#[test]
fn v9_nobody_defers_to_a_voter_that_has_missed_the_config() {
    let received = "n2:1-6,M:1-2";
    let mut voter = returned(begun(1, 2, &[], ""), received);
    voter.vote("n4", 3, &second_term(), "n2:1-5,M:1-2").frozen(received);
    let refusal =
        Refusal::Behind { mine: at(received), can_campaign: false, dead: false, offers_logs: false };
    let reply = Message::VoteReply { term: 3, refusal: Some(refusal) };
    assert!(voter.after_the_save().contains(&Effect::Send { to: id("n4"), message: reply.clone() }));

    let mut candidate = returned(second_term(), "n2:1-5,M:1-2");
    campaign(&mut candidate, "n2:1-5,M:1-2");
    candidate.hear("n5", reply.clone());
    let offer = Effect::Send { to: id("n5"), message: Message::Offer { config: second_term() } };
    assert!(candidate.effects.contains(&offer));
    assert!(matches!(candidate.effects.last(), Some(Effect::Send { message: Message::Vote { .. }, .. })));
    candidate.hear("n5", reply).did_not("→ n5");
}

#[test]
fn c3_a_learner_is_not_ready_while_its_transactions_may_be_errant() {
    let is_pending = |received: &str| {
        let mut node = Node::start("n1", record(2, None, Some(config(2, 1, "n1+ n2 n3 n4"))), received);
        node.heartbeat("n3", 2, "n2:1-5,M:1-2");
        node.after_the_save().iter().any(|effect| {
            matches!(effect, Effect::Send { message: Message::HeartbeatReply { report, .. }, .. }
                if report.history_pending)
        })
    };
    assert!(is_pending("n2:1-6,M:1-2"));
    assert!(!is_pending("n2:1-5,M:1-2"));
}
