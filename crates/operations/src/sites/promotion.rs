//! Makes a standby site active after a disaster (G4), or lets a restarted site go on alone (G5).

use crate::majority::ask_for_plan;
use crate::{Agents, Attempt, Failure, Outcome, REQUEST_TIMEOUT, ask, diagnose, leader, wait_until};
use std::time::Duration;
use xenon_api::{Command, NodeStatus, PromotionPlan, Request, Response};

/// The time for an election and a promotion. The servers may be starting after a power failure.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(120);

/// Asks a node what the promotion of a site would keep and lose. `majority::force` carries the plan out.
///
/// # Errors
/// The site cannot be promoted.
pub async fn plan(agents: &impl Agents, node: &str, site: &str) -> Outcome<PromotionPlan> {
    match ask_for_plan(agents, node, &Request::PlanPromotion { site: site.to_owned() }).await? {
        Response::Promotion(plan) => Ok(plan),
        _ => Err(Failure::unexpected_response(node)),
    }
}

/// Lets the restarted voters go on without an answer from the standby site, and returns their primary.
///
/// # Errors
/// The voter refuses, or no primary is elected.
pub async fn confirm(agents: &impl Agents, voter: &str) -> Outcome<NodeStatus> {
    ask(agents, voter, Request::ConfirmSite, REQUEST_TIMEOUT).await?;
    let has_primary = async || {
        let answers = agents.cluster().await;
        if let Some(outage) = diagnose(agents.local(), &answers).no_primary()
            && outage.remedy.as_ref().is_some_and(|next| !matches!(next.command, Command::PromoteSite { .. }))
        {
            let what = format!("the voters no longer wait, but there is still {}", outage.text());
            return Err(Failure::new(what).hint("take the next step: xenoncli repair"));
        }
        let primary = leader(&answers).filter(|leader| leader.takes_writes()).cloned();
        Ok(Attempt::from(primary.ok_or_else(|| {
            let seconds = ELECTION_TIMEOUT.as_secs();
            Failure::new(format!("the voters no longer wait, but there is no primary after {seconds} s"))
                .hint("see xenoncli status")
        })))
    };
    wait_until(ELECTION_TIMEOUT, has_primary).await
}
