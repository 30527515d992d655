//! The commands that decide which side takes the writes: `cutover`, `revert`, `finish` and `abort`.

use super::CutoverArguments;
use super::progress::{names, survey};
use crate::failure::{Failure, Outcome};
use crate::output::{self, Output, note};
use crate::session::Session;
use std::time::Duration;
use xenon_api::{ImportRequest, NodeStatus, Operation};
use xenon_operations::import::{SETTLE_TIMEOUT, demand, insist, wait_for_leader};
use xenon_operations::overlap::admit;

async fn leader_after_cutover(session: &Session) -> Outcome<NodeStatus> {
    if session.entry().await?.cluster.is_none() {
        return Err(Failure::new("there was no cutover").hint("to give an import up: xenoncli import abort"));
    }
    wait_for_leader(session, |_| true).await
}

pub(super) async fn cut_over(
    session: &Session,
    options: &CutoverArguments,
    asks: bool,
    output: Output,
) -> Outcome {
    let survey = survey(session).await?;
    let names = names(session, &survey);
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
    let primary = wait_for_leader(session, NodeStatus::takes_writes).await?;
    if let Some(divergence) = primary.import.as_ref().and_then(|import| import.divergence.as_ref()) {
        return Err(Failure::new(format!("the cluster accepts writes, but {divergence}"))
            .hint("stop that client now, and see xenoncli status"));
    }
    let back = if survey.own.has_way_back { "To go back: xenoncli import revert. " } else { "" };
    let message = format!(
        "{} is the primary, and accepts writes at {}. {back}When you no longer need the source: xenoncli import finish",
        names.substitute(primary.id.as_str()),
        primary.address_for_applications()
    );
    output::done(output, primary.id.as_str(), &message)
}

pub(super) async fn revert(session: &Session, asks: bool, output: Output) -> Outcome {
    let survey = survey(session).await?;
    admit(session, Operation::Revert).await?;
    if asks {
        let source = &survey.own.source;
        names(session, &survey)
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
    let survey = survey(session).await?;
    let names = names(session, &survey);
    if asks {
        names.confirm(&format!(
            "The nodes stop following {}, and drop incomplete copies. Go on",
            survey.own.source
        ))?;
    }
    let message = demand(session, session.local(), ImportRequest::Abort).await?;
    output::done(output, session.local(), &names.substitute(&message))
}
