//! Reports writes with `sql_log_bin=0` to the primary's agent, which then refuses a switchover that would lose them.
//!
//! A comparison of the tables ends that finding only if it began after the last report. Every completed write is therefore
//! reported, and so is the start of the first.

use super::Session;
use crate::command::Command;
use crate::reply::Summary;
use crate::routes::Port;

#[derive(Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum UnloggedWrites {
    #[default]
    None,
    /// A statement or its transaction has not ended yet.
    Open,
    Reported,
}

impl Session {
    pub(super) async fn before_unlogged_write(&mut self) {
        if std::mem::replace(&mut self.unlogged_writes, UnloggedWrites::Open) == UnloggedWrites::None {
            self.report_unlogged_write().await;
        }
    }

    pub(super) async fn after_unlogged_statement(&mut self, command: &Command, summary: &Summary) {
        // One text can switch the binary log off and then write.
        if command.runs().is_some_and(|it| it.disables_binlog && it.changes_data)
            && summary.has_several_results
        {
            self.before_unlogged_write().await;
        }
        if self.unlogged_writes == UnloggedWrites::Open && !self.state.may_be_in_transaction() {
            self.unlogged_writes = UnloggedWrites::Reported;
            self.report_unlogged_write().await;
        }
    }

    async fn report_unlogged_write(&mut self) {
        let (Port::Primary, Some(server), Some(peers)) =
            (self.context.port, &mut self.server, &self.context.shared.options.peers)
        else {
            return;
        };
        let user = String::from_utf8_lossy(&self.handshake.user).into_owned();
        let is_first = self.unlogged_writes == UnloggedWrites::Open;
        if peers.report_unlogged_write(&server.target, user.clone()).await.is_none() && is_first {
            tracing::warn!(
                ?user,
                "a session writes with sql_log_bin=0, and the primary's agent could not be told: the replicas will lack these changes"
            );
        }
    }
}
