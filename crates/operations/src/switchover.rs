//! Requests a switchover, and waits for its blockers to clear.

use crate::{Agents, Failure, Outcome, REQUEST_TIMEOUT, ask, handover, status};
use std::time::Duration;
use tokio::time::Instant;
use xenon_api::{NodeState, Reply, Request, Response, SWITCHOVER_CATCH_UP, SwitchoverPlan};
use xenon_election::NodeId;

/// The wait before blockers are first reported.
const FIRST_REPORT_DELAY: Duration = Duration::from_secs(2);
/// The wait between later reports.
const REPORT_INTERVAL: Duration = Duration::from_secs(20);
/// The leader checks for blockers several times within this.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A completed switchover.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SwitchedOver {
    /// The new primary.
    pub target: NodeId,
    /// The duration, including the wait for blockers.
    pub took: Duration,
}

/// Requests a dry run of a switchover. Without a target, the leader picks the best node.
///
/// # Errors
/// The leader refuses, or does not answer.
pub async fn plan_switchover(
    agents: &impl Agents,
    leader: &str,
    target: Option<NodeId>,
) -> Outcome<SwitchoverPlan> {
    let request = Request::Switchover { target, dry_run: true, wait_ms: 0 };
    match ask(agents, leader, request, REQUEST_TIMEOUT).await? {
        Response::Switchover(plan) => Ok(plan),
        _ => Err(Failure::unexpected_response(leader)),
    }
}

/// Has the leader of this term hand over, and waits until its successor takes writes.
///
/// # Errors
/// Something still blocks it after `wait`, or the successor does not open.
pub async fn switch_over(
    agents: &impl Agents,
    leader: &str,
    term: u64,
    target: Option<NodeId>,
    wait: Duration,
) -> Outcome<SwitchedOver> {
    // The leader's handover events after this one are about this handover.
    let seen = handover::last_event(agents, leader).await?;
    let begun = Instant::now();
    let until = begun + wait;
    // Wait in slices, which keeps requests short and lets the operator see the blockers.
    let mut slice = FIRST_REPORT_DELAY;
    let mut reported = String::new();
    loop {
        let asked = Instant::now();
        let wait = until.saturating_duration_since(asked).min(slice);
        let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
        let request = Request::Switchover { target: target.clone(), dry_run: false, wait_ms };
        match agents.call(leader, request, REQUEST_TIMEOUT + wait.max(SWITCHOVER_CATCH_UP)).await? {
            Reply::Ok(Response::Done { target: chosen, .. }) => {
                let target = target.or(chosen).ok_or_else(|| Failure::unexpected_response(leader))?;
                let bound = handover::WRITABLE_TIMEOUT;
                handover::wait_for_primary(agents, target.as_str(), Some((leader, seen)), bound).await?;
                return Ok(SwitchedOver { target, took: begun.elapsed() });
            }
            Reply::Ok(_) => return Err(Failure::unexpected_response(leader)),
            Reply::Refused(refusal) => {
                let rest = until.saturating_duration_since(Instant::now());
                // The leader refuses at once if waiting cannot help.
                if asked.elapsed() + CHECK_INTERVAL < wait || rest < CHECK_INTERVAL {
                    return Err(Failure::refused(leader, &refusal));
                }
                let now = status(agents, leader).await?;
                if (now.state, now.view_id) != (NodeState::Leader, term) {
                    return Err(Failure::new("an election took place while this waited for blockers").hint(
                        "see who leads now (xenoncli status), and repeat the switchover if still needed",
                    ));
                }
                if refusal.what != reported {
                    let rest = rest.as_secs();
                    agents.note(&format!("blocked: {}; waiting up to {rest} s more", refusal.what));
                    reported = refusal.what;
                }
            }
        }
        slice = REPORT_INTERVAL;
    }
}
