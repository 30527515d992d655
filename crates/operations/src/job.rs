//! Follows a rebuild, a backup or a restore. The agent does the work, so an interruption ends only the watching.

use crate::{Agents, Failure, Outcome, Wait, status};
use std::time::Duration;
use xenon_api::{JobKind, JobState, JobStatus};

/// The time to wait for an unreachable agent. Its supervisor restarts it, and the job continues.
const AGENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Passes each state of the local agent's job to `show`, and returns its last line when it is done.
///
/// # Errors
/// The job has failed or was cancelled, or the agent stays away.
pub async fn watch(agents: &impl Agents, kind: JobKind, mut show: impl FnMut(&JobStatus)) -> Outcome<String> {
    let word = kind.word();
    let mut wait = Wait::new(AGENT_TIMEOUT);
    loop {
        if let Ok(status) = status(agents, agents.local()).await {
            wait.renew();
            let Some(job) = status.job.filter(|job| job.kind == kind) else {
                return Err(Failure::new(format!("the agent has no record of this {word} any more"))
                    .hint("check the agent's log: journalctl -u xenon, or the log of its container"));
            };
            show(&job);
            let ended = |what| Failure::new(what).hint("once the cause is removed, repeat this command");
            match job.state {
                JobState::Running | JobState::Waiting => {}
                JobState::Done => return Ok(job.lines.last().cloned().unwrap_or_default()),
                JobState::Cancelled => return Err(ended(format!("the {word} was cancelled"))),
                JobState::Failed => return Err(ended(format!("the {word} failed: {}", job.last_error))),
            }
        }
        let agent_is_gone = || {
            Failure::new("the agent does not answer any more").hint(match kind {
                JobKind::Backup => "start the agent: it removes the incomplete backup",
                _ => "start the agent: it continues or starts over, and keeps the old data until then",
            })
        };
        wait.next(agent_is_gone).await?;
    }
}
