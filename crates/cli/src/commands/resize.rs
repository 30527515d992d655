//! `cluster resize`: adds and removes members until the membership equals a list. It needs no local agent.

use super::rollout::{self, Rollout};
use crate::access::Access;
use crate::arguments::{Confirmed, ResizeArguments};
use crate::failure::{Failure, Outcome};
use crate::output::{self, Output};
use crate::prompt;
use crate::session::{ANSWER_TIMEOUT, Answer, REQUEST_TIMEOUT, Session, endpoints};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;
use xenon_api::{NodeStatus, Request};
use xenon_election::NodeId;
use xenon_rolling::{Resize, ResizeStep, shows_a_primary, switch_over};

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Delay before and between reports of what the command is waiting for.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);
/// The timeout if the deployment keeps its members. It is short, because that deployment may repair the cluster.
const UNCHANGED_TIMEOUT: Duration = Duration::from_secs(10);

/// The final membership as a message, and the node that confirmed it.
pub(super) struct Resized {
    by: NodeId,
    message: String,
}

pub(crate) async fn run(arguments: Confirmed<ResizeArguments>, access: &Access, output: Output) -> Outcome {
    let options = &arguments.command;
    let rollout = options.rollout.as_deref().map(Rollout::read).transpose()?;
    rollout.iter().try_for_each(Rollout::require_same_fixed_values)?;
    let must_succeed = match &options.deployed {
        Some(path) => differs_from_file(&options.nodes, path)?,
        None => true,
    };
    if arguments.asks() {
        prompt::confirm(&format!("Remove every member except {}?", options.nodes.join(",")))?;
    }
    let timeout = Duration::from_secs(options.wait);
    let deadline = Instant::now() + timeout;
    let opened = open(options, access).await;
    if let Ok((session, goal)) = &opened
        && rollout.as_ref().is_some_and(Rollout::needs_spare_vote)
    {
        wait_for_spare_vote(session, goal, deadline).await?;
    }
    let timeout = if must_succeed { timeout } else { timeout.min(UNCHANGED_TIMEOUT) };
    let resized = match &opened {
        Ok((session, goal)) => resize(session, goal, timeout).await,
        Err(failure) => Err(failure.clone()),
    };
    match resized {
        Ok(Resized { by, message }) => output::done(output, by.as_str(), &message),
        Err(failure) if must_succeed => Err(failure),
        Err(failure) => {
            output::note(&format!("xenoncli: warning: {}", failure.what()));
            output::done(output, "", "the membership is not confirmed, but the deployment does not change it")
        }
    }
}

async fn open(options: &ResizeArguments, access: &Access) -> Outcome<(Session, Resize)> {
    let session = Session::open(access).await?;
    let members = session.nodes(&options.nodes).await?;
    Ok((session, Resize { members, remove_only: options.remove_only }))
}

/// Fails if the rollout would still cost the quorum at the deadline. A cluster that stays without a primary has none to lose.
async fn wait_for_spare_vote(session: &Session, goal: &Resize, deadline: Instant) -> Outcome {
    let endpoints: Vec<String> = goal.members.iter().map(NodeId::to_string).collect();
    let mut reported = String::new();
    let mut last_writable = Instant::now();
    loop {
        let answers = match survey(session, &goal.members).await {
            Ok(answers) => answers,
            Err(_) => session.ask_each(&endpoints, REQUEST_TIMEOUT).await,
        };
        let statuses: Vec<&NodeStatus> = answers.iter().filter_map(Answer::status).collect();
        if shows_a_primary(&statuses).is_some() {
            last_writable = Instant::now();
        } else if last_writable.elapsed() < UNCHANGED_TIMEOUT {
            // A failover may be under way.
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        }
        let Some(obstacle) = goal.rollout_obstacle(&statuses) else { return Ok(()) };
        if Instant::now() >= deadline {
            return Err(rollout::refusal(
                &obstacle,
                "repair that node first. To accept an outage, upgrade with resize.force=true, or roll back with --no-hooks",
            ));
        }
        if obstacle != reported {
            output::note(&format!("waiting: {obstacle}"));
            reported = obstacle;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns whether the file lists other nodes. A missing file means that nothing is deployed yet.
fn differs_from_file(nodes: &[String], path: &Path) -> Outcome<bool> {
    let wanted = BTreeSet::from_iter(endpoints(nodes)?);
    if !path.try_exists()? {
        return Ok(false);
    }
    let text = xenon_config::read_text(path)
        .map_err(|error| Failure::new(format!("cannot read {}: {error}", path.display())))?;
    let lines: Vec<String> = text.lines().map(str::to_owned).collect();
    Ok(BTreeSet::from_iter(endpoints(&lines)?) != wanted)
}

/// Repeats steps until the timeout. A refused step is planned again, because elections and nodes that join by
/// themselves change the cluster meanwhile.
pub(super) async fn resize(session: &Session, goal: &Resize, timeout: Duration) -> Outcome<Resized> {
    let until = Instant::now() + timeout;
    let (mut reported, mut reported_at) = (String::new(), Instant::now());
    loop {
        let obstacle = match take_step(session, goal, until).await {
            Ok(Some(resized)) => return Ok(resized),
            Ok(None) => None,
            Err(failure) => Some(failure),
        };
        if Instant::now() >= until {
            let why = obstacle.as_ref().map_or("the last step is not confirmed", Failure::what);
            let hint = obstacle.as_ref().and_then(Failure::hint_text);
            return Err(Failure::new(format!(
                "the resize is incomplete after {} s: {why}",
                timeout.as_secs()
            ))
            .hint(hint.unwrap_or("see xenoncli status, then repeat the command")));
        }
        if let Some(obstacle) = obstacle
            && obstacle.what() != reported
            && reported_at.elapsed() >= PROGRESS_INTERVAL
        {
            (reported, reported_at) = (obstacle.what().to_owned(), Instant::now());
            output::note(&format!("waiting: {reported}"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Performs the next step, or returns the result if none is left.
async fn take_step(session: &Session, goal: &Resize, until: Instant) -> Outcome<Option<Resized>> {
    let answers = survey(session, &goal.members).await?;
    let statuses: Vec<&NodeStatus> = answers.iter().filter_map(Answer::status).collect();
    let (leader, step) = goal.next_step(&statuses).map_err(|obstacle| Failure::new(obstacle.to_string()))?;
    let names = session.names_of([leader]);
    let execute = |request| session.execute(leader.id.as_str(), request, Instant::now());
    let progress = match step {
        ResizeStep::Add(nodes) => execute(Request::ClusterAdd { nodes, idle: false }).await?.1,
        ResizeStep::Remove(node) => execute(Request::ClusterRemove { nodes: vec![node] }).await?.1,
        ResizeStep::SwitchOver(target) => {
            let wait = until.saturating_duration_since(Instant::now()).min(REQUEST_TIMEOUT);
            let done = switch_over(session, leader.id.as_str(), leader.view_id, Some(target), wait).await?;
            format!("{} is the primary in place of {}", done.target, leader.id)
        }
        ResizeStep::Done => {
            let members: Vec<&str> = leader.members.iter().map(|member| member.id.as_str()).collect();
            let message = names.substitute(&format!("the members are {}", members.join(", ")));
            return Ok(Some(Resized { by: leader.id.clone(), message }));
        }
    };
    output::note(&names.substitute(&progress));
    Ok(None)
}

/// Fetches the statuses of the listed nodes, and of the other members that they know.
async fn survey(session: &Session, listed: &[NodeId]) -> Outcome<Vec<Answer>> {
    let endpoints: Vec<String> = listed.iter().map(NodeId::to_string).collect();
    let mut answers = session.ask_each(&endpoints, ANSWER_TIMEOUT).await;
    // An alias or a stale DNS entry leads to another node than the named one. Guessing could remove a wanted member.
    let mut failures = answers.iter().filter_map(|answer| answer.status.as_ref().err());
    if let Some(failure) = failures.find(|failure| failure.cause().is_none()) {
        return Err(failure.clone());
    }
    if answers.iter().all(|answer| answer.status.is_err())
        && let Some(Answer { status: Err(failure), .. }) = answers.first()
    {
        return Err(Failure::new(format!("no listed node answers: {}", failure.what()))
            .hint("list at least one running member"));
    }
    let known = answers.iter().filter_map(Answer::status).flat_map(|status| &status.members);
    let others: BTreeSet<String> =
        known.filter(|member| !listed.contains(&member.id)).map(|member| member.id.to_string()).collect();
    answers.extend(session.ask_each(&Vec::from_iter(others), ANSWER_TIMEOUT).await);
    Ok(answers)
}
