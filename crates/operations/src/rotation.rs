//! Follows a change of credentials. The agents begin to use the new ones when all members have them.

use crate::{Agents, Failure, Outcome, REQUEST_TIMEOUT, Wait, ask, status};
use futures_util::future::join_all;
use std::time::Duration;
use xenon_api::{Request, Response, RotationStage};

/// A member's progress: its least advanced credential, and the reason if it waits.
struct Progress {
    stage: RotationStage,
    pending: Option<String>,
}

/// Returns the members.
///
/// # Errors
/// A member cannot take part, so that the change would wait for it.
pub async fn members(agents: &impl Agents) -> Outcome<Vec<String>> {
    crate::overlap::admit(agents, xenon_api::Operation::Rotation).await?;
    let status = status(agents, agents.local()).await?;
    if status.members.iter().all(|member| member.id != status.id) {
        return Err(Failure::new("this node is not a member of a cluster")
            .hint("edit its configuration instead, and restart its agent"));
    }
    let members: Vec<String> = status.members.iter().map(|member| member.id.to_string()).collect();
    for (member, answer) in members.iter().zip(ask_all(agents, &members, &[]).await) {
        answer.map_err(|failure| {
            Failure::new(format!(
                "nothing was changed, because {member} cannot take part: {}",
                failure.what()
            ))
            .hint("start or upgrade its agent, or remove the node: xenoncli cluster remove")
        })?;
    }
    Ok(members)
}

/// Has the local agent load the credentials with these `digests`. Waits until the change is complete, or until only the
/// operator can continue it, and returns the members that have yet to get them. `connect` is called for each round,
/// because the secret with which the agents answer changes meanwhile.
///
/// # Errors
/// A member was given other credentials, or the change is incomplete after `limit`.
pub async fn follow<A: Agents>(
    connect: impl Fn() -> Outcome<A>,
    members: &[String],
    digests: &[(String, String)],
    limit: Duration,
) -> Outcome<Vec<String>> {
    let agents = connect()?;
    let reload = Request::Rotation { digests: Vec::new(), reload: true };
    ask(&agents, agents.local(), reload, REQUEST_TIMEOUT).await?;
    let mut wait = Wait::new(limit);
    loop {
        let agents = connect()?;
        let answers = ask_all(&agents, members, digests).await;
        let at = |stage| -> Vec<String> {
            let is_there = |answer: &Outcome<Progress>| answer.as_ref().is_ok_and(|it| it.stage == stage);
            members.iter().zip(&answers).filter(|(_, it)| is_there(it)).map(|(id, _)| id.clone()).collect()
        };
        let unaware = at(RotationStage::Unknown);
        let conflicting = at(RotationStage::Conflicting);
        let has_reloaded = unaware.iter().chain(&conflicting).all(|member| member != agents.local());
        if has_reloaded && !conflicting.is_empty() {
            return Err(Failure::new(format!(
                "{} was given another secret than this host",
                conflicting.join(", ")
            ))
            .hint("the old credentials stay in use; repeat the command with the same file on every host"));
        }
        let all_answer = answers.iter().all(Result::is_ok);
        if has_reloaded && all_answer && !unaware.is_empty()
            || at(RotationStage::Complete).len() == members.len()
        {
            return Ok(unaware);
        }
        let obstacle = "waiting for the agents to change the credentials";
        if has_reloaded && wait.is_news(obstacle, Duration::ZERO) {
            agents.note(obstacle);
        }
        wait.next(|| unfinished(&agents, members, &answers, limit)).await?;
    }
}

fn unfinished(
    agents: &impl Agents,
    members: &[String],
    answers: &[Outcome<Progress>],
    limit: Duration,
) -> Failure {
    let reasons = members.iter().zip(answers).filter_map(|(member, answer)| match answer {
        Ok(Progress { stage: RotationStage::Complete, .. }) => None,
        Ok(Progress { pending: Some(pending), .. }) => Some(format!("\n  {member}: {pending}")),
        Ok(_) => Some(format!("\n  {member}: its agent has not loaded the new values")),
        Err(failure) => Some(format!("\n  {member}: {}", failure.what())),
    });
    agents.note(reasons.collect::<String>().trim_start_matches('\n'));
    Failure::new(format!("the change is not complete after {} s", limit.as_secs()))
        .hint("the agents continue; remove the causes above, and repeat the command to wait for them")
}

async fn ask_all(
    agents: &impl Agents,
    members: &[String],
    digests: &[(String, String)],
) -> Vec<Outcome<Progress>> {
    let progress = async |member: &String| {
        let request = Request::Rotation { digests: digests.to_vec(), reload: false };
        match ask(agents, member, request, REQUEST_TIMEOUT).await? {
            Response::Rotation { stages, pending } => {
                Ok(Progress { stage: stages.into_iter().min().unwrap_or(RotationStage::Complete), pending })
            }
            _ => Err(Failure::unexpected_response(member)),
        }
    };
    join_all(members.iter().map(progress)).await
}
