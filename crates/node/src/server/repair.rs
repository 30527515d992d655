//! C6: conflicts and losses in the local data that keep this node from leading until an operator allows a repair.

use super::Server;
use super::view::configured_unfit;
use crate::ServerContext;
use xenon_election::PossibleLoss;
use xenon_gtid::{GtidSet, NUMBER_MAX, mariadb};
use xenon_plan::observation::ServerState;
use xenon_plan::xa::list_xids;
use xenon_plan::{Seen, lacks_rows, unfit};

/// Every repair permits these changes, because the rest of the relay log may have a conflict that is not known yet.
const CONFLICT_RULES: &str = "Local changes that conflict with the relay log are overwritten, and all other local changes stay. \
     An acknowledged change is skipped if it violates a foreign key, or if it still conflicts and the agent cannot restore the \
     rows of its transaction (encrypted, compressed, too large, partial row images or JSON updates, unknown column types, or \
     mixed with statements). The events then name the transaction and the saved relay logs";

impl Server {
    /// Describes the effect of a repair. Returns `None` if none is needed, or if the server would remain unfit.
    pub(crate) fn needed_repair(&self, cx: &ServerContext) -> Option<String> {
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
        } else if self.is_applier_held() {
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
        let other_cause = configured_unfit(cx.config)
            .or_else(|| self.local.duplicate_uuid.unfit())
            .or_else(|| unfit(&Seen { may_repair_data: true, ..self.seen(cx) }));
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
