//! I11: while the primary works and has a majority, the agents' own actions cost clients no more than one planned
//! switchover's pause per back-off period.

use super::service::SAMPLE_INTERVAL;
use crate::schedule::Fault;
use crate::world::World;
use crate::world::queue::{MS, SECOND, Us};
use std::collections::{BTreeSet, VecDeque};

/// The limit of a switchover's pause: two seconds for running statements, and the promotion.
const PAUSE_MAX: Us = 3 * SECOND;
const BACK_OFF: Us = 60 * SECOND;
/// The time after which a fault that has hit the primary or a majority has no more effects.
const AFTERMATH: Us = 20 * SECOND;
/// The followers elect no other leader while an agent restarts this quickly.
const QUICK_RESTART_MS: u64 = 200;

#[derive(Debug, Default)]
pub(super) struct Harm {
    /// Until this time, a fault may explain an outage.
    excused_until: Us,
    /// A primary has served since then.
    has_served: bool,
    /// The replicas that faults have hit.
    faulty: BTreeSet<usize>,
    /// The samples without service in the last back-off period.
    outages: VecDeque<Us>,
}

impl Harm {
    /// Ends the check for the rest of the run.
    pub(super) fn excuse(&mut self) {
        self.excused_until = Us::MAX;
        self.has_served = false;
    }
}

impl World {
    /// Decides whether the premise survives a fault that begins now.
    pub(crate) fn note_fault_for_harm(&mut self, fault: Fault) {
        use Fault as F;
        let (is_request, replica) = match fault {
            F::Prefer { .. } | F::Maintenance { .. } => (true, None),
            F::AgentRestart { for_ms, .. } => (for_ms <= QUICK_RESTART_MS && !self.schedule.containers, None),
            F::PortClosed { node, .. }
            | F::ThreadsExhausted { node, .. }
            | F::ConnectionsFull { node, .. }
            | F::Overload { node, .. }
            | F::ServerHang { node, .. }
            | F::ServerKill { node } => (false, Some(node)),
            _ => (false, None),
        };
        if is_request {
            // Each request may cost its own switchover.
            return self.history.harm.outages.clear();
        }
        self.history.harm.faulty.extend(replica);
        if replica.is_none() || !self.is_primary_spared() {
            let ends = fault.for_ms().map(|for_ms| self.now + for_ms * MS + AFTERMATH);
            let harm = &mut self.history.harm;
            harm.excused_until = harm.excused_until.max(ends.unwrap_or(Us::MAX));
            harm.has_served = false;
        }
    }

    /// Returns whether the primary and a majority have no fault, and no handover is past its checks.
    fn is_primary_spared(&self) -> bool {
        let Some(leader) = self.leader().filter(|leader| self.serves_new_clients(*leader)) else {
            return false;
        };
        let Some(core) = self.nodes[leader].agent.as_ref().map(|agent| agent.core()) else { return false };
        let Some(config) = core.config() else { return false };
        let faulty = &self.history.harm.faulty;
        let sound = self.nodes.iter().filter(|node| !node.witness && !faulty.contains(&node.at));
        !faulty.contains(&leader)
            && core.handover_target().is_none()
            && sound.filter(|node| config.is_voter(&node.id)).count() >= config.majority()
    }

    pub(super) fn check_no_harm(&mut self, serves: bool) {
        let now = self.now;
        if !self.history.harm.has_served {
            self.history.harm.has_served = now >= self.history.harm.excused_until && self.is_primary_spared();
            return self.history.harm.outages.clear();
        }
        let outages = &mut self.history.harm.outages;
        outages.retain(|at| at + BACK_OFF > now);
        if !serves {
            outages.push_back(now);
        }
        if outages.len() as Us * SAMPLE_INTERVAL > PAUSE_MAX {
            let message = format!(
                "a working primary has a majority, and clients have not been served for over {} s of the last {} s",
                PAUSE_MAX / SECOND,
                BACK_OFF / SECOND
            );
            self.history.violate("I11", message);
        }
    }
}
