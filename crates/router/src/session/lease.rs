//! L8: holds statements and the replies to reads back while the write port has no lease for their server.
//!
//! The session reads the clock itself, because after a pause it may run before the agent has noticed anything.

use super::context::{Context, Retry};
use super::{End, Session};
use crate::command::{Command, FIELD_LIST, INIT_DB};
use crate::routes::{Port, Routes, Target};
use crate::sql::{Kind, leftover};
use std::sync::Arc;
use tokio::time::timeout;

impl Context {
    /// Returns whether the command's result can depend on the data, and must be current.
    pub(super) fn needs_lease(&self, command: &Command) -> bool {
        if self.port != Port::Primary {
            return false;
        }
        // A replaced primary would deny that a new schema, table or column exists.
        if matches!(command.code, INIT_DB | FIELD_LIST) {
            return true;
        }
        let Some(statement) = command.runs_or_prepares() else { return false };
        let reads_only_diagnostics = statement.reads & leftover::DIAGNOSTICS != 0
            && statement.kind != Kind::Compound
            && !statement.uses_tables
            && !statement.may_read_tables
            && !statement.runs_program();
        statement.kind != Kind::Rollback && !reads_only_diagnostics
    }

    pub(super) fn has_lease(&self, target: &Target) -> bool {
        self.routes.borrow().lease.covers(target)
    }

    /// Waits for a new lease for this server. Returns false if the server is replaced, or the time is up.
    pub(super) async fn regains_lease(&self, target: &Target) -> bool {
        let is_decided = |routes: &Routes| {
            routes.lease.covers(target) || routes.is_removed || self.port.has_replaced(routes, target)
        };
        let decided = timeout(self.shared.options.wait, self.until_routes(is_decided)).await;
        decided.is_ok() && self.has_lease(target)
    }
}

impl Session {
    pub(super) fn lacks_lease_for(&self, command: &Command) -> bool {
        let has_lease = || self.server.as_ref().is_some_and(|server| self.context.has_lease(&server.target));
        self.context.needs_lease(command) && !has_lease()
    }

    /// Waits until another attempt makes sense. A replaced server gets no lease again, so the session leaves it.
    pub(super) async fn await_lease(&mut self, command: &Command, retry: &mut Retry) -> Result<(), End> {
        let server = self.server.as_mut().ok_or(End::ServerLeft)?;
        if self.context.has_replaced(&server.target) {
            return self.leave().await;
        }
        let signals = Arc::clone(&self.context.registration.signals);
        tokio::select! {
            biased;
            () = self.client.closed(), if !command.is_partial() => Err(End::ClientLeft),
            () = signals.killed.notified() => Err(End::Killed),
            _ = server.link.next() => self.on_disconnect().await,
            () = self.context.pause(retry) => Ok(()),
        }
    }
}
