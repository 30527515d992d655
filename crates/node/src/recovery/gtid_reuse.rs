//! I4: prevents GTID reuse after a power loss with an unsynced binary log, or after a failed file system (S3.25).
//!
//! The server has lost its last GTIDs, but a learner or an absent node may have them and would skip new transactions
//! with the same numbers. If other voters have data, this node may not lead until it has theirs (S3). Otherwise it
//! leads with a new `server_uuid`, and the lost transactions correctly become errant on the nodes that have them.

use super::{Recovery, RecoveryEffect};
use crate::rng::Rng;
use crate::{Action, Context, GtidReuseOutcome, Out};
use xenon_api::EventKind;
use xenon_election::{Event, Replaced};
use xenon_gtid::{Uuid, mariadb};
use xenon_plan::{LogPaths, may_reuse_gtids};

/// The progress of the check before a dead server starts.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum GtidReuseCheck {
    #[default]
    NotStarted,
    Running,
    /// This new `server_uuid` is being saved in the record.
    Renaming(Uuid),
    Settled,
}

impl Recovery {
    /// Advances the check and returns whether the server may start.
    pub(super) fn prevent_gtid_reuse(&mut self, cx: &Context, out: &mut Out, paths: &LogPaths) -> bool {
        if self.crash.gtid_reuse == GtidReuseCheck::NotStarted {
            let (history, boot) = (cx.server.history.last_run(), cx.agent.boot.clone());
            // MariaDB's numbers begin anew with each term.
            let numbers_gtids_by_term =
                paths.server_uuid.is_some_and(|uuid| mariadb::server_of(&uuid).is_some());
            if numbers_gtids_by_term
                || !cx.core.has_the_only_data()
                || !may_reuse_gtids(history.as_ref(), boot.as_deref())
            {
                self.crash.gtid_reuse = GtidReuseCheck::Settled;
                return true;
            }
            self.crash.gtid_reuse = GtidReuseCheck::Running;
            out.act(Action::CheckLastShutdown(Box::new(paths.clone())));
        }
        if let GtidReuseCheck::Renaming(server_uuid) = self.crash.gtid_reuse {
            self.change_server_uuid(cx, out, server_uuid);
        }
        self.crash.gtid_reuse == GtidReuseCheck::Settled
    }

    #[must_use]
    pub(crate) fn on_gtid_reuse_outcome(
        &mut self,
        out: &mut Out,
        rng: &mut Rng,
        outcome: GtidReuseOutcome,
    ) -> Option<RecoveryEffect> {
        match outcome {
            GtidReuseOutcome::Ended { in_order: true } => self.crash.gtid_reuse = GtidReuseCheck::Settled,
            GtidReuseOutcome::Ended { in_order: false } => {
                let server_uuid = rng.uuid();
                self.crash.gtid_reuse = GtidReuseCheck::Renaming(server_uuid);
                let reason = "its binary log may have lost its last transactions".to_owned();
                // S3: save the new UUID in the record before changing the server.
                return Some(RecoveryEffect::Step(Event::DataReplaced {
                    by: Replaced::Rewound { server_uuid },
                    reason,
                }));
            }
            GtidReuseOutcome::Renamed { server_uuid, result: Ok(()) } => {
                let text = format!(
                    "server_uuid changed to {server_uuid}: the host went down while sync_binlog was not 1, or a file \
                     system failed, so mysqld might reuse GTIDs that others have"
                );
                out.log(EventKind::Mysqld, text);
                self.crash.gtid_reuse = GtidReuseCheck::Settled;
            }
            GtidReuseOutcome::Renamed { result: Err(why), .. } => self.keep_old_uuid(out, &why.to_string()),
        }
        None
    }

    /// Changes the `server_uuid` if the saved record has the new one.
    fn change_server_uuid(&mut self, cx: &Context, out: &mut Out, server_uuid: Uuid) {
        let (true, Some(paths)) =
            (cx.core.record().server_uuid == Some(server_uuid) && cx.core.is_saved(), cx.server.log_paths())
        else {
            return self.keep_old_uuid(out, "the agent's record cannot be saved");
        };
        self.crash.gtid_reuse = GtidReuseCheck::Running;
        out.act(Action::ChangeServerUuid { data_dir: paths.data_dir.clone(), server_uuid });
    }

    /// Lets the server start with its old UUID, because no other node can serve.
    fn keep_old_uuid(&mut self, out: &mut Out, why: &str) {
        self.crash.gtid_reuse = GtidReuseCheck::Settled;
        let text = format!(
            "mysqld may reuse GTIDs from before its crash: its server_uuid could not be changed ({why}). \
             Rebuild each node that replicates from it: xenoncli rebuild"
        );
        out.log_warning(text);
    }
}
