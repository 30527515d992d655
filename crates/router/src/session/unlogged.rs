//! Reports writes with `sql_log_bin=0` to the primary's agent, which then refuses a switchover that would lose them.
//!
//! A comparison of the tables ends that finding only if it began after the last report. The end of every transaction with
//! such a write is therefore reported, and so is its first write.

use super::Session;
use crate::command::Command;
use crate::reply::Summary;
use crate::routes::Port;
use crate::sql::Kind;

/// The errors of a statement that has changed nothing: its syntax is wrong, it lacks a privilege, or it names an object that
/// is missing or exists already. Other errors can leave rows in a table without transactions.
const BEFORE_ANY_CHANGE: [u16; 9] = [1007, 1044, 1046, 1049, 1050, 1054, 1064, 1142, 1146];

#[derive(Default)]
pub(super) struct UnloggedWrites {
    /// A write is on its way to the server.
    pub(super) is_running: bool,
    /// A reported write has yet to commit.
    is_uncommitted: bool,
}

impl Session {
    pub(super) async fn after_unlogged_statement(&mut self, command: &Command, summary: &Summary) {
        let was_running = std::mem::take(&mut self.unlogged_writes.is_running);
        // One text can switch the binary log off and then write.
        let may_have_written =
            was_running || command.runs().is_some_and(|it| it.disables_binlog && it.may_write());
        let has_failed_early =
            BEFORE_ANY_CHANGE.contains(&summary.error_code) && command.kind() != Some(Kind::Compound);
        let has_written = may_have_written && !has_failed_early;
        let is_open = self.state.may_be_in_transaction();
        let was_uncommitted = self.unlogged_writes.is_uncommitted;
        self.unlogged_writes.is_uncommitted = is_open && (has_written || was_uncommitted);
        let is_first_write = has_written && !was_uncommitted;
        if is_first_write || was_uncommitted && !is_open {
            self.report_unlogged_write().await;
        }
    }

    pub(super) async fn report_unlogged_write(&mut self) {
        let shared = &self.context.shared;
        let thread = shared.sessions.find(self.context.registration.id).and_then(|entry| entry.thread);
        let (Port::Primary, Some((server, _)), Some(peers)) =
            (self.context.port, thread, &shared.options.peers)
        else {
            return;
        };
        let user = String::from_utf8_lossy(&self.handshake.user).into_owned();
        if peers.report_unlogged_write(&server, user.clone()).await.is_none() {
            tracing::warn!(
                ?user,
                "a session has written with sql_log_bin=0, and the primary's agent could not be told: the replicas lack that change"
            );
        }
    }
}
