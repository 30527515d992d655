//! Ends a session: counts it if it could not move, and closes the sessions that depend on its locks.

use super::Session;
use crate::errors;
use crate::reason::PinReason;
use crate::routes::Port;
use crate::server::Failure;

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

    pub(super) async fn close(mut self: Box<Self>, end: &End) {
        // The server may complete a statement whose client has left.
        if self.unlogged_writes.is_running {
            self.report_unlogged_write().await;
        }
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
        self.client.close().await;
    }
}
