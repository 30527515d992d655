//! I16: once the agents and servers of a majority run and reach each other, writes return within three seconds, plus the time
//! for their backlog. The only exceptions are the waits that the protocol lists.

use super::service::SAMPLE_INTERVAL;
use crate::mysqld::Process;
use crate::schedule::{Fault, Traffic};
use crate::world::queue::{MS, SECOND, Us};
use crate::world::{Node, World};
use xenon_api::Code;
use xenon_election::{GroupConfig, State};
use xenon_gtid::GtidSet;

const BOUND: Us = 3 * SECOND;
/// L4.5: the time that W takes to fall after a silent voter has lost its vote.
const OLD_WAIT_BOUND: Us = 3 * SECOND;

impl World {
    pub(super) fn check_recovery_bound(&mut self, serves: bool) {
        if serves || !self.could_serve() {
            self.history.needless_outage = 0;
            self.history.outage_for_old_wait = 0;
            return;
        }
        let leader = self.leader().and_then(|at| self.nodes[at].agent.as_ref());
        let keeps_old_wait = leader.is_some_and(|agent| agent.core().keeps_old_wait());
        if keeps_old_wait && self.history.outage_for_old_wait < OLD_WAIT_BOUND {
            self.history.outage_for_old_wait += SAMPLE_INTERVAL;
        } else if !self.nodes.iter().any(|node| node.mysqld.applying && node.mysqld.makes_progress()) {
            self.history.needless_outage += SAMPLE_INTERVAL;
        }
        if self.history.needless_outage > BOUND {
            let status = self.read_status().map(|health| health.text).unwrap_or_default();
            let message = format!("a sound majority has not served for {} s: {status}", BOUND / SECOND);
            self.history.violate("I16", message);
        }
    }

    fn could_serve(&self) -> bool {
        let configs = || self.nodes.iter().filter_map(|node| node.record.as_ref()?.config.as_ref());
        let awaits_operator =
            self.nodes.iter().flat_map(|node| &node.agent).any(|agent| agent.core().is_paused());
        // A member may have missed a change of the voters, so each config that it could campaign with needs its majority.
        self.opened > 0
            && self.setup.fence_device.is_none()
            && !awaits_operator
            && !self.has_partial_fault()
            && configs().next().is_some()
            && configs().all(|config| self.has_sound_majority(config))
            && !self.leader_has_unverified_tables()
    }

    /// S5.5: such a leader waits for a voter whose tables are intact.
    fn leader_has_unverified_tables(&self) -> bool {
        let leader = self.leader().and_then(|at| self.nodes[at].agent.as_ref());
        self.schedule.myisam
            && leader.is_some_and(|agent| agent.node.status().warns_of(&[Code::TablesDiffer]))
    }

    /// Returns whether something works only in part. Detecting that takes its own time (L6, L7).
    fn has_partial_fault(&self) -> bool {
        if self.healed.is_some() {
            return false;
        }
        self.schedule.entries.iter().any(|entry| {
            let is_total = matches!(
                entry.fault,
                Fault::PowerLoss { .. }
                    | Fault::VolumeLoss { .. }
                    | Fault::Split { traffic: Traffic::All, .. }
            );
            let ends_ms = entry.at_ms + entry.fault.for_ms().unwrap_or(0);
            // No fault ends during the trial of I12.
            let lasts = self.now < ends_ms * MS
                || self.history.health.is_on_trial() && ends_ms >= self.schedule.length_ms;
            !is_total && entry.at_ms * MS <= self.now && lasts
        })
    }

    fn has_sound_majority(&self, config: &GroupConfig) -> bool {
        let running = || {
            self.nodes
                .iter()
                .filter(|node| config.is_voter(&node.id) && is_sound(node, &self.history.written_on_replicas))
        };
        // V8: a node of priority 0 does not campaign by itself.
        let may_lead =
            |node: &&Node| !node.witness && config.priority(&node.id) > 0 || self.leader() == Some(node.at);
        running().filter(may_lead).any(|node| {
            let reached = || running().filter(|other| !self.network.agents_cut(node.at, other.at));
            // S3: a vote in doubt counts only if all voters vote.
            let is_certain = |node: &&Node| node.record.as_ref().is_some_and(|it| it.possible_loss.is_none());
            reached().filter(is_certain).count() >= config.majority()
                || reached().count() == config.voters().count()
        })
    }
}

/// Returns whether a node runs with intact data.
fn is_sound(node: &Node, written_on_replicas: &GtidSet) -> bool {
    let Some(agent) = &node.agent else { return false };
    let core = agent.core();
    let server = &node.mysqld;
    let lacks_data = core.record().possible_loss.as_ref().is_some_and(|loss| loss.rows || loss.holes);
    let is_errant = !core.record().errant.is_empty() || server.executed.intersects(written_on_replicas);
    let needs_copy = xenon_plan::lacks_purged(server.receiver_error);
    let takes_part =
        core.config().is_some() && core.state() != State::Stopped && !core.awaits_site_confirmation();
    let is_intact = !lacks_data && !needs_copy && !is_errant && !server.has_stray_row && !server.was_reset();
    takes_part && (node.witness || server.process == Process::Running && is_intact && !server.is_delayed())
}
