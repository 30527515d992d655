//! `cluster resize`: adds and removes members until the membership equals a list. It needs no local agent.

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
use xenon_rolling::{Resize, ResizeStep, switch_over};

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Delay before and between reports of what the command is waiting for.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);
/// The timeout if the deployment keeps its members. It is short, because that deployment may repair the cluster.
const UNCHANGED_TIMEOUT: Duration = Duration::from_secs(10);

/// The final membership as a message, and the node that confirmed it.
struct Resized {
    by: NodeId,
    message: String,
}

pub(crate) async fn run(arguments: Confirmed<ResizeArguments>, access: &Access, output: Output) -> Outcome {
    let options = &arguments.command;
    let must_succeed = match &options.deployed {
        Some(path) => differs_from_file(&options.nodes, path)?,
        None => true,
    };
    if arguments.asks() {
        prompt::confirm(&format!("Remove every member except {}?", options.nodes.join(",")))?;
    }
    let timeout = Duration::from_secs(options.wait);
    let timeout = if must_succeed { timeout } else { timeout.min(UNCHANGED_TIMEOUT) };
    match resize(options, access, timeout).await {
        Ok(Resized { by, message }) => output::done(output, by.as_str(), &message),
        Err(failure) if must_succeed => Err(failure),
        Err(failure) => {
            output::note(&format!("xenoncli: warning: {}", failure.what()));
            output::done(output, "", "the membership is not confirmed, but the deployment does not change it")
        }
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
async fn resize(options: &ResizeArguments, access: &Access, timeout: Duration) -> Outcome<Resized> {
    let session = Session::open(access).await?;
    let members = session.nodes(&options.nodes).await?;
    let goal = Resize { members, remove_only: options.remove_only };
    let until = Instant::now() + timeout;
    let (mut reported, mut reported_at) = (String::new(), Instant::now());
    loop {
        let obstacle = match take_step(&session, &goal, until).await {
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
    let (leader, step) = goal.next_step(&statuses).map_err(Failure::new)?;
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
