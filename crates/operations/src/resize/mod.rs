//! Adds and removes members until the membership equals a list. It needs no local agent.

mod steps;

pub use steps::{Resize, ResizeObstacle, ResizeStep, shows_a_primary};

use crate::agents::statuses;
use crate::claim::{Claimant, Scope};
use crate::overlap::Conflicts;
use crate::{
    ANSWER_TIMEOUT, Agents, Answer, Failure, Outcome, REQUEST_TIMEOUT, Wait, ask_each, execute, leader,
    switch_over,
};
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;
use xenon_api::{NodeStatus, Operation, Request};
use xenon_election::{NodeId, Standing};

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// An obstacle is reported once it has lasted this long.
const REPORT_AFTER: Duration = Duration::from_secs(3);
/// A cluster that has no primary for longer is not in a failover.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// Repeats steps until the membership is the wanted one, and returns the status of the node that confirms it. A refused
/// step is planned again, because elections and nodes that join by themselves change the cluster meanwhile.
///
/// # Errors
/// The resize is incomplete after `limit`.
pub async fn resize(agents: &impl Agents, goal: &Resize, limit: Duration) -> Outcome<NodeStatus> {
    let mut wait = Wait::new(limit).every(POLL_INTERVAL);
    loop {
        match Box::pin(claim_and_resize(agents, goal, &mut wait)).await {
            Ok(confirming) => return Ok(confirming),
            Err(obstacle) if wait.is_over() => {
                let what =
                    format!("the resize is incomplete after {} s: {}", limit.as_secs(), obstacle.what());
                let hint = obstacle.hint_text().unwrap_or("see xenoncli status, then repeat the command");
                return Err(Failure::new(what).hint(hint));
            }
            Err(obstacle) => pause(agents, &mut wait, &obstacle).await,
        }
    }
}

/// Claims the cluster once a step is possible, and holds it through all steps and the waits between them.
async fn claim_and_resize(agents: &impl Agents, goal: &Resize, wait: &mut Wait) -> Outcome<NodeStatus> {
    let answers = survey(agents, &goal.members).await?;
    let (leader, step) = goal.next_step(&Vec::from_iter(statuses(&answers)))?;
    if step == ResizeStep::Done {
        return Ok(leader.clone());
    }
    Conflicts::among(Operation::Resize, &answers).check(agents)?;
    let claimant = Claimant::new(agents, Scope::of_cluster(leader), Operation::Resize);
    let steps = async {
        loop {
            let obstacle = match take_step(agents, &claimant, goal, wait.left()).await {
                Ok(Some(confirming)) => return Ok(confirming),
                Ok(None) => Failure::new("the last step is not confirmed"),
                Err(failure) => failure,
            };
            if wait.is_over() {
                return Err(obstacle);
            }
            pause(agents, wait, &obstacle).await;
        }
    };
    claimant.during(Box::pin(steps)).await
}

async fn pause(agents: &impl Agents, wait: &mut Wait, obstacle: &Failure) {
    if wait.is_news(obstacle.what(), REPORT_AFTER) {
        agents.note(&format!("waiting: {}", obstacle.what()));
    }
    wait.pause().await;
}

/// Performs the next step, or returns the confirming status if none is left.
async fn take_step<A: Agents>(
    agents: &A,
    claimant: &Claimant<'_, A>,
    goal: &Resize,
    left: Duration,
) -> Outcome<Option<NodeStatus>> {
    let answers = survey(agents, &goal.members).await?;
    if let Some(leader) = leader(&answers) {
        claimant.follow(leader);
    }
    let (leader, step) = goal.next_step(&Vec::from_iter(statuses(&answers)))?;
    if step == ResizeStep::Done {
        return Ok(Some(leader.clone()));
    }
    if let Some(refusal) = Conflicts::under_claim(Operation::Resize, &answers).refusals.first() {
        return Err(Failure::new(refusal));
    }
    carry_out(agents, leader, step, left).await.map(|()| None)
}

async fn carry_out(agents: &impl Agents, leader: &NodeStatus, step: ResizeStep, left: Duration) -> Outcome {
    let change = |request| execute(agents, leader.id.as_str(), request, Duration::ZERO);
    let progress = match step {
        ResizeStep::Add(nodes) => change(Request::ClusterAdd { nodes, idle: false }).await?.1,
        ResizeStep::Remove(node) => change(Request::ClusterRemove { nodes: vec![node] }).await?.1,
        ResizeStep::SwitchOver(target) => {
            let wait = left.min(REQUEST_TIMEOUT);
            let done = switch_over(agents, leader.id.as_str(), leader.view_id, Some(target), wait).await?;
            format!("{} is the primary in place of {}", done.target, leader.id)
        }
        ResizeStep::Done => return Ok(()),
    };
    agents.note(&progress);
    Ok(())
}

/// Waits until a rollout would keep the quorum. A cluster that stays without a primary has none to lose.
///
/// # Errors
/// The rollout would still cost the quorum after `limit`.
pub async fn wait_for_spare_vote(agents: &impl Agents, goal: &Resize, limit: Duration) -> Outcome {
    let endpoints: Vec<String> = goal.members.iter().map(NodeId::to_string).collect();
    let mut wait = Wait::new(limit).every(POLL_INTERVAL);
    let mut failover = Wait::new(FAILOVER_TIMEOUT);
    loop {
        let answers = match survey(agents, &goal.members).await {
            Ok(answers) => answers,
            Err(_) => ask_each(agents, &endpoints, REQUEST_TIMEOUT).await,
        };
        let statuses = Vec::from_iter(statuses(&answers));
        if shows_a_primary(&statuses).is_some() {
            failover.renew();
        } else if !failover.is_over() {
            wait.pause().await;
            continue;
        }
        let Some(obstacle) = goal.rollout_obstacle(&statuses) else { return Ok(()) };
        if wait.is_news(&obstacle, Duration::ZERO) {
            agents.note(&format!("waiting: {obstacle}"));
        }
        wait.next(|| Failure::new(obstacle)).await?;
    }
}

/// Returns whether a leader has a voter that the list lacks.
pub async fn has_unlisted_voter(agents: &impl Agents, goal: &Resize) -> bool {
    let Ok(answers) = survey(agents, &goal.members).await else { return false };
    let mut members = statuses(&answers).filter(|status| status.leads()).flat_map(|status| &status.members);
    members.any(|member| member.standing == Standing::Voter && !goal.members.contains(&member.id))
}

/// T6: lets the listed nodes stop although that costs the quorum.
pub async fn skip_stop_holds(agents: &impl Agents, goal: &Resize) {
    let skip = |node: &NodeId| {
        let node = node.to_string();
        async move { agents.call(&node, Request::SkipStopHold, ANSWER_TIMEOUT).await }
    };
    // A node that is down holds nothing.
    join_all(goal.members.iter().map(skip)).await;
}

/// Fetches the statuses of the listed nodes, and of the other members that they know.
async fn survey(agents: &impl Agents, listed: &[NodeId]) -> Outcome<Vec<Answer>> {
    let endpoints: Vec<String> = listed.iter().map(NodeId::to_string).collect();
    let mut answers = ask_each(agents, &endpoints, ANSWER_TIMEOUT).await;
    // An alias or a stale DNS entry leads to another node than the named one. Guessing could remove a wanted member.
    let mut failures = answers.iter().filter_map(|answer| answer.status.as_ref().err());
    if let Some(failure) = failures.find(|failure| !failure.is_unreachable()) {
        return Err(failure.clone());
    }
    if answers.iter().all(|answer| answer.status.is_err())
        && let Some(Answer { status: Err(failure), .. }) = answers.first()
    {
        return Err(Failure::new(format!("no listed node answers: {}", failure.what()))
            .hint("list at least one running member"));
    }
    let known = statuses(&answers).flat_map(|status| &status.members);
    let others: BTreeSet<String> =
        known.filter(|member| !listed.contains(&member.id)).map(|member| member.id.to_string()).collect();
    answers.extend(ask_each(agents, &Vec::from_iter(others), ANSWER_TIMEOUT).await);
    Ok(answers)
}
