//! `cluster resize`: adds and removes members until the membership equals a list. It needs no local agent.

use super::rollout::{self, Rollout};
use crate::access::Access;
use crate::arguments::{Confirmed, ResizeArguments};
use crate::failure::{Failure, Outcome};
use crate::output::{self, Output};
use crate::prompt;
use crate::session::{Named, Session, endpoints};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use xenon_operations::resize::{Resize, has_unlisted_voter, skip_stop_holds, wait_for_spare_vote};

/// The timeout if the deployment keeps its members. It is short, because that deployment may repair the cluster.
const UNCHANGED_TIMEOUT: Duration = Duration::from_secs(10);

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
    let opened = open(options, access).await;
    let mut scales = must_succeed;
    if let (Ok((session, goal)), Some(rollout)) = (&opened, &rollout) {
        if rollout.is_forced() {
            skip_stop_holds(session, goal).await;
        }
        if rollout.needs_spare_vote() {
            wait_for_spare_vote(session, goal, timeout).await.map_err(|failure| {
                rollout::refusal(
                    failure.what(),
                    "repair that node first. To accept an outage, upgrade with resize.force=true, or roll back with --no-hooks",
                )
            })?;
        } else {
            // `kubectl apply` has replaced the deployed list before this Job starts, so only the cluster shows a scale-down.
            scales = scales || has_unlisted_voter(session, goal).await;
        }
    }
    let timeout = if scales { timeout } else { timeout.min(UNCHANGED_TIMEOUT) };
    let resized = match &opened {
        Ok((session, goal)) => resize(session, goal, timeout).await,
        Err(failure) => Err(failure.clone()),
    };
    match resized {
        Ok((by, message)) => output::done(output, &by, &message),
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

/// Returns the node that has confirmed the final membership, and that as a message.
async fn resize(session: &Session, goal: &Resize, timeout: Duration) -> Outcome<(String, String)> {
    let names = session.names().await;
    let confirming =
        xenon_operations::resize::resize(&Named { session, names: &names }, goal, timeout).await?;
    let members: Vec<&str> = confirming.members.iter().map(|member| member.id.as_str()).collect();
    let message = format!("the members are {}", members.join(", "));
    Ok((confirming.id.to_string(), session.names_of([&confirming]).substitute(&message)))
}
