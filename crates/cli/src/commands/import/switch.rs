//! The commands that decide which side takes the writes: `cutover`, `revert`, `finish` and `abort`.

use super::progress::Survey;
use super::{CutoverArguments, demand, send};
use crate::failure::{Failure, Outcome};
use crate::output::{self, Output, note};
use crate::session::{Answer, Session};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use xenon_api::{ImportRequest, NodeStatus};

/// The time for an election, or for the source to catch up before a revert.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Sends a step, follows a redirect, and repeats it while it is refused for a passing reason. Returns the node that
/// has carried it out, and its message.
async fn insist(
    session: &Session,
    node: &str,
    step: ImportRequest,
    limit: Duration,
) -> Outcome<(String, String)> {
    let until = Instant::now() + limit;
    let mut node = node.to_owned();
    let mut is_redirected = false;
    let mut reported = String::new();
    loop {
        let refusal = match send(session, &node, step.clone()).await? {
            Ok(message) => return Ok((node, message)),
            Err(refusal) => refusal,
        };
        if let Some(other) = refusal.ask.as_ref().filter(|_| !is_redirected) {
            node = other.to_string();
            is_redirected = true;
            continue;
        }
        if !refusal.is_transient() || Instant::now() >= until {
            return Err(Failure::refused(&node, &refusal));
        }
        if reported != refusal.what {
            note(&format!("waiting: {}; {}", refusal.what, refusal.hint));
            reported = refusal.what;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Waits for a leader that satisfies `holds`.
async fn leader(session: &Session, holds: impl Fn(&NodeStatus) -> bool) -> Outcome<NodeStatus> {
    let until = Instant::now() + SETTLE_TIMEOUT;
    while Instant::now() < until {
        let answers = session.cluster().await;
        if let Some(leader) = answers.iter().filter_map(Answer::status).find(|it| it.leads() && holds(it)) {
            return Ok(leader.clone());
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(Failure::new(format!("the cluster has no primary after {} s", SETTLE_TIMEOUT.as_secs()))
        .hint("see xenoncli status"))
}

async fn leader_after_cutover(session: &Session) -> Outcome<NodeStatus> {
    if session.entry().await?.cluster.is_none() {
        return Err(Failure::new("there was no cutover").hint("to give an import up: xenoncli import abort"));
    }
    leader(session, |_| true).await
}

pub(super) async fn cut_over(
    session: &Session,
    options: &CutoverArguments,
    asks: bool,
    output: Output,
) -> Outcome {
    let survey = Survey::take(session).await?;
    let names = survey.names(session);
    let dry_run = options.dry_run;
    if asks && !dry_run {
        let source = &survey.own.source;
        names.confirm(&format!(
            "{source} stops accepting writes, and its clients must move to the cluster. Go on"
        ))?;
    }
    let limit = if dry_run { Duration::ZERO } else { Duration::from_secs(options.wait.into()) };
    let (by, message) = insist(session, session.local(), ImportRequest::CutOver { dry_run }, limit).await?;
    if dry_run {
        return output::done(output, &by, &message);
    }
    note(&message);
    let primary = leader(session, NodeStatus::takes_writes).await?;
    let back = if survey.own.has_way_back { "To go back: xenoncli import revert. " } else { "" };
    let message = format!(
        "{} is the primary, and accepts writes at {}. {back}When you no longer need the source: xenoncli import finish",
        names.substitute(primary.id.as_str()),
        primary.mysql.address
    );
    output::done(output, primary.id.as_str(), &message)
}

pub(super) async fn revert(session: &Session, asks: bool, output: Output) -> Outcome {
    let survey = Survey::take(session).await?;
    if asks {
        let source = &survey.own.source;
        survey
            .names(session)
            .confirm(&format!("The cluster closes for good, and its clients must move to {source}. Go on"))?;
    }
    let leader = leader_after_cutover(session).await?;
    let (by, message) = insist(session, leader.id.as_str(), ImportRequest::Revert, SETTLE_TIMEOUT).await?;
    output::done(output, &by, &message)
}

pub(super) async fn finish(session: &Session, asks: bool, output: Output) -> Outcome {
    let leader = leader_after_cutover(session).await?;
    if asks && leader.import.as_ref().is_some_and(|import| import.has_way_back) {
        session.names_of([&leader]).confirm("The import cannot be reverted afterwards. Go on")?;
    }
    let (by, message) = insist(session, leader.id.as_str(), ImportRequest::Finish, SETTLE_TIMEOUT).await?;
    output::done(output, &by, &output::printable(&message))
}

pub(super) async fn abort(session: &Session, asks: bool, output: Output) -> Outcome {
    let survey = Survey::take(session).await?;
    let names = survey.names(session);
    if asks {
        names.confirm(&format!(
            "The nodes stop following {}, and drop incomplete copies. Go on",
            survey.own.source
        ))?;
    }
    let message = demand(session, session.local(), ImportRequest::Abort).await?;
    output::done(output, session.local(), &names.substitute(&message))
}
