//! V1: pre-votes change nothing, and are refused by whoever hears a leader.

use crate::kit::*;
use xenon_election::*;

fn ask(term: Term) -> Message {
    Message::PreVote { term, config: three().id }
}

#[test]
fn v1_a_pre_vote_changes_nothing() {
    let mut node = Node::voter("");
    node.fire(Timer::LeaderFresh);
    let before = node.core.clone();
    node.hear("n3", ask(7)).did_exactly(&["→ n3 PreVoteReply 7 from term 1: yes"]);
    assert_eq!(node.core, before);
}

#[test]
fn v1_refused_while_a_leader_is_heard_but_not_to_that_leader() {
    let mut node = Node::follower("n2:1");
    node.hear("n3", ask(2)).did_exactly(&["→ n3 PreVoteReply 2 from term 1: no: leader n2 is still heard"]);
    node.hear("n2", ask(2)).did_exactly(&["→ n2 PreVoteReply 2 from term 1: yes"]);
}

#[test]
fn v1_refused_by_a_leader() {
    let mut node = Node::leader(2, three(), "");
    node.hear("n3", Message::PreVote { term: 3, config: config(2, 1, "").id });
    node.did_exactly(&["→ n3 PreVoteReply 3 from term 2: no: leader n1 is still heard"]);
}

#[test]
fn v1_the_refused_gets_its_yes_when_the_leader_is_lost() {
    let mut node = Node::follower("n2:1");
    node.hear("n3", ask(2));
    node.fire(Timer::LeaderFresh).did_exactly(&["→ n3 PreVoteReply 2 from term 1: yes"]);
}

#[test]
fn v1_no_late_yes_when_the_leader_was_heard_again() {
    let mut node = Node::follower("n2:1");
    node.hear("n3", ask(2)).heartbeat("n2", 1, "n2:1");
    node.fire(Timer::LeaderFresh).did_exactly(&[]);
}

#[test]
fn v1_outdated_candidate_receives_new_config() {
    let mut node = Node::start("n1", record(1, None, Some(config(1, 2, "n1 n2"))), "");
    node.hear("n3", ask(2)).did_exactly(&[
        "→ n3 Offer 1.2[n1 n2]",
        "→ n3 PreVoteReply 2 from term 1: no: the candidate's config is older than the voter's (1.2)",
    ]);
}

#[test]
fn v1_election_timer_asks_all_other_voters_and_nobody_else() {
    let mut node = Node::start("n1", record(1, None, Some(config(1, 1, "n1 n2 n3 n4+ n5*"))), "");
    node.fire(Timer::Election).did_exactly(&["→ n2 PreVote 2 config 1.1", "→ n3 PreVote 2 config 1.1"]);
    node.did("arm Election random rank 0");
}

#[test]
fn v1_a_majority_of_pre_votes_is_needed() {
    let mut node = Node::start("n1", record(1, None, Some(config(1, 1, "n1 n2 n3 n4 n5"))), "");
    node.fire(Timer::Election);
    let yes = || Message::PreVoteReply { term: 1, asked: 2, refusal: None };
    node.hear("n2", yes()).did_exactly(&[]);
    node.hear("n2", yes()).did_exactly(&[]);
    node.hear("n9", yes()).did_exactly(&[]);
    node.hear("n3", yes()).did("save term 2 vote n1 config 1.1");
}

/// Returns a voter of term 1 that has a majority of pre-votes, and whose server has received the marker of term 9.
fn granted_after_a_missed_term() -> Node {
    let mut node = Node::voter("M:1,M:9");
    node.fire(Timer::Election);
    node.hear("n3", Message::PreVoteReply { term: 1, asked: 2, refusal: None }).did_exactly(&[]);
    node
}

#[test]
fn v1_a_node_that_missed_a_term_waits_to_hear_of_its_removal() {
    let mut node = granted_after_a_missed_term();
    node.hear("n2", Message::Offer { config: config(9, 2, "n2") });
    node.fire(Timer::Election).did_not("save term 10");
}

#[test]
fn v1_a_node_that_missed_a_term_campaigns_if_nobody_reports_it() {
    granted_after_a_missed_term().fire(Timer::Election).did("save term 10 vote n1 config 1.1");
}

#[test]
fn c2_unaware_voter_receives_config() {
    // n4 was promoted to voter, the leader died before n4 heard of it, and without n4 there is no majority.
    let mut node = Node::start("n1", record(1, None, Some(config(1, 2, "n1 n2 n3 n4"))), "");
    node.fire(Timer::Election);
    let no = Message::PreVoteReply { term: 1, asked: 2, refusal: Some(Refusal::NotVoter) };
    node.hear("n4", no).did_exactly(&["→ n4 Offer 1.2[n1 n2 n3 n4]"]);

    let mut learner = Node::start("n1", record(1, None, Some(config(1, 1, "n1+ n2 n3"))), "");
    let raised = config(1, 2, "n1 n2 n3");
    learner.hear("n2", Message::PreVote { term: 2, config: raised.id });
    learner.did("→ n2 PreVoteReply 2 from term 1: no: not a voter");
    learner.fire(Timer::LeaderFresh).hear("n2", Message::Offer { config: raised.clone() });
    learner.hear("n2", Message::PreVote { term: 2, config: raised.id });
    learner.did("→ n2 PreVoteReply 2 from term 1: yes");
}

#[test]
fn v1_an_agent_that_has_just_started_may_have_answered_a_leader_a_moment_ago() {
    let mut node = Node::voter("");
    node.hear("n3", ask(2)).did_exactly(&["→ n3 PreVoteReply 2 from term 1: no: leader n1 is still heard"]);
    // The pre-vote is granted as soon as that leader's lease must have expired.
    node.fire(Timer::LeaderFresh).did_exactly(&["→ n3 PreVoteReply 2 from term 1: yes"]);
}

#[test]
fn v3_voter_with_leader_refuses_unnominated_candidate() {
    // n3 got its pre-votes a moment before n2 took its leadership up again (T3).
    let mut node = Node::follower("n2:1");
    let vote = |nominated| Message::Vote {
        term: 2,
        config: three().id,
        position: at("n2:1"),
        nominated,
        server_uuid: None,
        only_freeze: false,
    };
    node.hear("n3", vote(false)).did_exactly(&["→ n3 VoteReply 1: no: leader n2 is still heard"]);
    assert_eq!(node.core.record().term, 1);
    node.hear("n3", vote(true)).did("save term 2 vote - config 1.1");
}

#[test]
fn v1_a_pre_vote_that_succeeds_after_a_partition_lets_the_leader_resume_first() {
    let grant = || Message::PreVoteReply { term: 1, asked: 2, refusal: None };
    let mut node = Node::follower("n2:1");
    node.fire(Timer::LeaderFresh).fire(Timer::Election).fire(Timer::Election);
    node.hear("n3", grant()).did("arm Election LeaderContact");
    assert_eq!(node.core.record().term, 1);
    // The leader stays silent.
    node.fire(Timer::Election).hear("n3", grant());
    assert_eq!(node.core.record().term, 2);
}

#[test]
fn v1_a_server_that_returns_campaigns_soon_unless_a_leader_is_heard() {
    let down = || Event::Observed(Box::new(LocalView { server: None, ..view("n1", "n2:1") }));
    let mut node = Node::follower("n2:1");
    node.step(down()).observe("n2:1").did_not("arm Election");
    node.fire(Timer::LeaderFresh).step(down()).did_not("arm Election");
    node.observe("n2:1").did("arm Election LeaderContact");
    node.observe("n2:1").did_not("arm Election");
}

#[test]
fn v1_a_node_that_learns_the_term_from_a_refusal_asks_again_soon() {
    let mut node = Node::follower("n2:1");
    node.fire(Timer::LeaderFresh).fire(Timer::Election);
    let refusal = Some(Refusal::OldTerm);
    node.hear("n3", Message::PreVoteReply { term: 5, asked: 2, refusal }).did("arm Election LeaderContact");
}

#[test]
fn v1_the_lower_of_two_rivals_retries_soon() {
    let voted_for = |to| Message::VoteReply { term: 2, refusal: Some(Refusal::AlreadyVoted { to: id(to) }) };
    let mut node = Node::follower("n2:1");
    node.fire(Timer::LeaderFresh).fire(Timer::Election);
    node.hear("n3", Message::PreVoteReply { term: 1, asked: 2, refusal: None }).frozen("n2:1");
    node.hear("n2", voted_for("n3")).did_not("arm Election");
    node.hear("n3", voted_for("n3")).did("arm Election LeaderContact");
}
