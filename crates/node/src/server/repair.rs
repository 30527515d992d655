//! C6: conflicts, losses and delays that keep this node from leading until an operator allows a repair.

use super::Server;
use super::local::OpKind;
use super::view::configured_unfit;
use crate::{Out, ServerContext};
use std::sync::Arc;
use xenon_api::Reply;
use xenon_election::PossibleLoss;
use xenon_gtid::{GtidSet, NUMBER_MAX, mariadb};
use xenon_plan::health::Verdict;
use xenon_plan::observation::ServerState;
use xenon_plan::xa::list_xids;
use xenon_plan::{Planned, Seen, Step, lacks_rows, unfit};

/// Every repair permits these changes, because the rest of the relay log may have a conflict that is not known yet.
const CONFLICT_RULES: &str = "Local changes that conflict with the relay log are overwritten, and all other local changes stay. \
     An acknowledged change is skipped if it violates a foreign key, or if it still conflicts and the agent cannot restore the \
     rows of its transaction (encrypted, compressed, too large, partial row images or JSON updates, unknown column types, or \
     mixed with statements). The events then name the transaction and the saved relay logs";

/// What an operator's choice of this node can do about the server's faults. See the same fields of `SurvivorFacts`.
#[derive(Default)]
pub(crate) struct Remedies {
    pub(crate) repair: Option<String>,
    pub(crate) delay_s: Option<u64>,
    pub(crate) has_lasting_fault: bool,
}

impl Server {
    pub(crate) fn remedies(&self, cx: &ServerContext) -> Remedies {
        let repair = self.needed_repair(cx);
        let may_repair_data = repair.is_some() || cx.core.may_repair_data();
        let fault = self.remaining_fault(cx, may_repair_data);
        let seen = self.seen(cx);
        let works = seen.server.is_some()
            && seen.health == Verdict::Serving
            && seen.faults.locked_out.is_none()
            && seen.faults.cannot_serve().is_none();
        Remedies {
            repair,
            delay_s: if fault.is_none() && !cx.in_maintenance { self.delay_s() } else { None },
            has_lasting_fault: works && fault.is_some(),
        }
    }

    /// Returns why the server could not be the primary even without its delay.
    fn remaining_fault(&self, cx: &ServerContext, may_repair_data: bool) -> Option<String> {
        let mut seen = Seen { may_repair_data, ..self.seen(cx) };
        if self.delay_s().is_some()
            && let Some(server) = &mut seen.server
            && let Some(replication) = &mut Arc::make_mut(server).replication
        {
            replication.delay_s = 0;
        }
        configured_unfit(cx.config).or_else(|| self.local.duplicate_uuid.unfit()).or_else(|| unfit(&seen))
    }

    fn delay_s(&self) -> Option<u64> {
        self.replication().map(|replication| replication.delay_s).filter(|delay_s| *delay_s > 0)
    }

    /// Makes one attempt to end the replication delay. The caller repeats its request until the server shows none.
    pub(crate) fn end_delay(&mut self, cx: &ServerContext, out: &mut Out) -> Reply {
        if self.local.server().is_some() && self.delay_s().is_none() {
            return Reply::done(format!("the replication delay of {} has ended", cx.core.id()));
        }
        if let Some(leader) = cx.core.leader() {
            return Reply::refused(format!("{leader} leads, so the delay can stay"), "see xenoncli status");
        }
        // Another plan is aborted: one that waits for the delayed applier is followed at once by the next.
        let is_free = self.local.op.as_ref().is_none_or(|op| op.kind == OpKind::Plan && !op.ends_delay);
        if self.delay_s().is_some() && is_free && !cx.rebuild_holds_role {
            let why = "an operator needs this server for a new primary".to_owned();
            self.start_steps(cx, out, vec![Planned { step: Step::EndDelay, why }]);
        }
        Reply::retry_later(format!("the delay of {} is being ended", cx.core.id()))
    }

    /// Describes the effect of a repair. Returns `None` if none is needed, or if the server would remain unfit.
    pub(super) fn needed_repair(&self, cx: &ServerContext) -> Option<String> {
        if cx.core.may_repair_data() {
            return None;
        }
        let server = self.local.server()?;
        let has_conflict = self.fault_watch.applier.has_conflict() && cx.core.unfit_server().is_some();
        let effect = if !server.undecided_xa.is_empty() {
            format!(
                "the XA branches {} are committed, although their transaction manager may have rolled them back",
                list_xids(&server.undecided_xa)
            )
        } else if self.until.is_applier_held() {
            "its applier continues past the operator's UNTIL condition".to_owned()
        } else if has_conflict || self.own_write_blocks_relay_log() {
            "its applier is restarted".to_owned()
        } else if precedes_replicated(&cx.core.record().errant, &server.executed) {
            "its errant rows stay, and replication cannot deliver them".to_owned()
        } else if cx.core.record().possible_loss.as_ref().is_some_and(PossibleLoss::hides_differences) {
            "its data counts as complete, although other nodes may have rows that it lacks".to_owned()
        } else {
            return None;
        };
        let other_cause = self.remaining_fault(cx, true);
        (other_cause.is_none() && lacks_rows(server).is_none()).then(|| format!("{effect}. {CONFLICT_RULES}"))
    }

    /// Returns whether this node is the leader that carries out a repair.
    pub(crate) fn is_repairing(&self, cx: &ServerContext) -> bool {
        self.local.role_is_primary() && cx.core.may_repair_data()
    }

    /// MariaDB: returns the writes of this replica in the term of the last transaction that it applied.
    pub(super) fn writes_in_applied_term(&self) -> Option<GtidSet> {
        let server = self.local.server()?;
        let own = server.executed.only_uuid(&server.server_uuid);
        let term = mariadb::last_term(&server.executed.subtract(&own))?;
        (mariadb::last_term(&own)? == term).then(|| own_writes_since(server, term))
    }
}

/// Returns whether the server has executed a later transaction than its errant ones. MariaDB resumes by position, so a
/// replica that has that transaction would never receive them.
fn precedes_replicated(errant: &GtidSet, executed: &GtidSet) -> bool {
    let last = |set: &GtidSet| mariadb::last_of_domains(set).iter().map(|last| last.number).max();
    last(errant).is_some() && last(errant) < last(executed)
}

/// MariaDB: returns the transactions that the server has written itself in `term` or later.
pub(super) fn own_writes_since(server: &ServerState, term: u64) -> GtidSet {
    let mut since = GtidSet::new();
    since.insert_range(server.server_uuid, None, mariadb::first_number(term).max(1), NUMBER_MAX);
    server.executed.intersect(&since)
}
