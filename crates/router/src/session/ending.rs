//! Ends a session: counts it if it could not move, and closes the sessions that depend on its locks.

use super::Session;
use super::replay::CANNOT_MOVE;
use crate::command::{CLOSE, Command};
use crate::continuity::Fate;
use crate::errors;
use crate::link::PAYLOAD_MAX;
use crate::reason::PinReason;
use crate::routes::Port;
use crate::server::Failure;
use crate::sql::Kind;
use tokio::time::timeout;

/// Why a session has ended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum End {
    #[error("the client closed the connection")]
    ClientLeft,
    #[error("the connection to the server broke")]
    ServerLeft,
    #[error("no server was available in time")]
    NoServer,
    #[error("the session was killed or timed out")]
    Killed,
    #[error("the agent is stopping")]
    Stopping,
    #[error("the server answered with error {0}")]
    Refused(u16),
    #[error("the session cannot move: {0}")]
    Pinned(PinReason),
    #[error("{0}")]
    Unsafe(&'static str),
}

impl From<Failure> for End {
    fn from(failure: Failure) -> End {
        match failure {
            Failure::Refused(error) => End::Refused(errors::code_of(&error)),
            Failure::Unsupported(reason) => End::Unsafe(reason),
            Failure::Broken(_) => End::ServerLeft,
        }
    }
}

impl Session {
    /// Returns the reason unless the client, an operator or a timeout has ended the session.
    fn reason_for(&self, end: &End) -> Option<PinReason> {
        match end {
            End::Killed if self.context.registration.signals.has_lost_lock() => {
                let unpinned =
                    if self.state.may_hold_lock() { PinReason::LostServer } else { PinReason::LostLock };
                Some(self.pin().unwrap_or(unpinned))
            }
            End::ClientLeft | End::Killed | End::Stopping => None,
            End::Pinned(reason) => Some(*reason),
            // The login has failed.
            _ if !self.is_started => None,
            End::ServerLeft | End::NoServer => Some(PinReason::LostServer),
            End::Refused(_) => Some(PinReason::Refused),
            End::Unsafe(_) => Some(self.pin().unwrap_or(PinReason::UnknownState)),
        }
    }

    /// A KILL during a statement looks like a crash, but must not cost the client's host its other connections.
    async fn was_killed(&mut self) -> bool {
        let entry = self.context.shared.sessions.find(self.context.registration.id);
        let Some((server, _)) = entry.and_then(|entry| entry.thread) else { return false };
        matches!(self.still_serves(&server).await, Ok(true))
    }

    /// Gives error 1213 to the last command of a session that cannot move. A closed connection would leave the client in
    /// doubt about its COMMIT.
    pub(super) async fn report_rollback(&mut self, end: &End, command: &mut Command) {
        let is_owed = std::mem::take(&mut self.owes_rollback_error) && matches!(end, End::Pinned(_));
        if is_owed && command.kind().is_some_and(|kind| kind != Kind::Rollback) {
            self.count(Fate::GivenUp, CANNOT_MOVE);
            // The connection is closed next in any case.
            let _ = self.reject(command, &errors::rolled_back()).await;
        }
    }

    /// Waits for the next command of an idle session that has ended, so that it can get that error.
    async fn await_last_command(&mut self) -> Option<Command> {
        self.replace_server(None);
        self.context.set_busy(false);
        self.context.registration.set_stalled(false);
        self.context.registration.set_pin(None);
        // The server's last error would be taken for the reply.
        self.client.discard_output();
        let (client, state) = (&mut self.client, &mut self.state);
        let limit = state.wait_timeout();
        let command = async {
            loop {
                let head = client.next().await.ok()?;
                let mut command = Command::new(head, client.take(PAYLOAD_MAX).await.ok()?);
                if command.code != CLOSE {
                    state.analyze(&mut command);
                    return Some(command);
                }
            }
        };
        tokio::select! {
            command = timeout(limit, command) => command.ok()?,
            () = self.context.registration.signals.killed.notified() => None,
            _ = self.context.stopping.wait_for(|is_stopping| *is_stopping) => None,
        }
    }

    pub(super) async fn close(mut self: Box<Self>, end: &End) {
        let is_killed_holder =
            matches!(end, End::ServerLeft) && self.is_lock_holder && self.was_killed().await;
        let reason = if is_killed_holder { None } else { self.reason_for(end) };
        if let Some(reason) = reason {
            let is_change_of_primary =
                self.context.port == Port::Primary && self.context.is_ending(self.term);
            self.context.shared.closings.count(reason, is_change_of_primary.then_some(self.term));
            let user = String::from_utf8_lossy(&self.handshake.user);
            let client = self.context.origin.client;
            tracing::info!(?user, %client, reason = reason.name(), detail = %end, "the client port closes a session");
        }
        // The dependent sessions close before the server releases the lock. A session that is closed as a dependent
        // must not close those that have logged in since.
        let is_forced = reason.is_some() || matches!(end, End::Stopping);
        if is_forced && self.state.may_hold_lock() && !self.context.registration.signals.has_lost_lock() {
            self.close_dependents().await;
        }
        self.withdraw_locks();
        if let Some(server) = self.server.take() {
            server.quit().await;
        }
        self.end_recording();
        if self.owes_rollback_error
            && matches!(end, End::Pinned(_))
            && let Some(mut command) = self.await_last_command().await
        {
            self.report_rollback(end, &mut command).await;
        }
        self.client.close().await;
    }
}
