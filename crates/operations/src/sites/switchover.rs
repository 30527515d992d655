//! Asks the leader to make another site active (G2), and follows the move to its end.

use crate::overlap::{admit, conflicts};
use crate::{Agents, Failure, Outcome, REQUEST_TIMEOUT, Wait, ask, execute, leader};
use std::time::Duration;
use xenon_api::{Code, Operation, Request, Response, SwitchoverPlan};
use xenon_election::NodeId;

/// Lag and a config change that is settling usually pass within this, so it is granted without `--wait`.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(3);
/// The time for all changes of voters and the handover. It covers a second attempt at the handover.
const MOVE_TIMEOUT: Duration = Duration::from_secs(120);
/// A step is reported once it has lasted this long.
const REPORT_AFTER: Duration = Duration::from_secs(5);

/// A move of the primary to another site.
#[derive(Debug, Clone, Copy)]
pub struct SiteMove<'a> {
    /// The current leader.
    pub leader: &'a str,
    /// The site that becomes active.
    pub site: &'a str,
    /// Accepts a site with a single server.
    pub without_replica: bool,
}

impl SiteMove<'_> {
    /// Returns the steps and their blockers.
    ///
    /// # Errors
    /// The leader refuses, or does not answer.
    pub async fn plan(&self, agents: &impl Agents) -> Outcome<SwitchoverPlan> {
        let Response::Switchover(mut plan) =
            ask(agents, self.leader, self.request(true), REQUEST_TIMEOUT).await?
        else {
            return Err(Failure::unexpected_response(self.leader));
        };
        let conflicts = conflicts(agents, Operation::SiteMove).await;
        plan.blockers.extend(conflicts.refusals);
        plan.notes.extend(conflicts.notes);
        Ok(plan)
    }

    /// Moves the primary, and returns the new one. `patience` is the time that blockers get to clear.
    ///
    /// # Errors
    /// The leader refuses, or the move has not ended in time.
    pub async fn carry_out(&self, agents: &impl Agents, patience: Duration) -> Outcome<NodeId> {
        admit(agents, Operation::SiteMove).await?;
        execute(agents, self.leader, self.request(false), patience.max(SETTLE_TIMEOUT)).await?;
        self.wait_for_end(agents).await
    }

    fn request(&self, dry_run: bool) -> Request {
        Request::SwitchSite { site: self.site.to_owned(), dry_run, without_replica: self.without_replica }
    }

    /// Waits until the site has all votes and the primary, and returns that node.
    async fn wait_for_end(&self, agents: &impl Agents) -> Outcome<NodeId> {
        let mut wait = Wait::new(MOVE_TIMEOUT);
        loop {
            let answers = agents.cluster().await;
            let leader = leader(&answers);
            if let Some((leader, sites)) = leader.and_then(|leader| Some((leader, leader.sites.as_ref()?))) {
                if sites.active != self.site {
                    return Err(Failure::new(format!("site {} was made active meanwhile", sites.active))
                        .hint(
                            "see xenoncli events --since 5m, and repeat the command if it is still needed",
                        ));
                }
                if sites.from.is_none() && leader.takes_writes() {
                    return Ok(leader.id.clone());
                }
            }
            let warning = leader.and_then(|leader| leader.warning(Code::SiteMoving));
            let step =
                warning.map_or_else(|| "the switchover waits for a primary".to_owned(), |it| it.message);
            if wait.is_news(&step, REPORT_AFTER) {
                agents.note(&step);
            }
            let unfinished = || {
                Failure::new(format!("after {} s, {step}", MOVE_TIMEOUT.as_secs()))
                    .hint("it continues by itself; see xenoncli status and xenoncli events --since 5m")
            };
            wait.next(unfinished).await?;
        }
    }
}
