//! Ties the other sessions of a client host to this session's locks; see [`crate::locks`] and [`crate::readers`].

use super::{End, Session};
use crate::reason::PinReason;
use crate::routes::Port;
use tokio::time::Instant;
use xenon_api::LockUser;

impl Session {
    fn lock_user(&self) -> LockUser {
        LockUser { host: self.context.host(), term: self.term }
    }

    /// Returns until when a drain waits for the session's named locks. A lock that is older is unlikely to be released.
    pub(super) fn short_lock_end(&self) -> Option<Instant> {
        self.state.named_locks.held_since?.checked_add(self.context.shared.options.drain)
    }

    /// Returns whether the client is in the middle of something that a drain lets it finish.
    pub(super) fn has_open_work(&self) -> bool {
        self.state.has_open_work() || self.short_lock_end().is_some_and(|end| Instant::now() < end)
    }

    /// Publishes that the session has taken its first lock or released its last. The client has not got the reply yet.
    pub(super) async fn publish_locks(&mut self) -> Result<(), End> {
        if !self.state.may_hold_lock() {
            self.withdraw_locks();
            return Ok(());
        }
        let server = self.server.as_ref().ok_or(End::ServerLeft)?.target.clone();
        self.is_lock_holder = true;
        if let Some(host) = &self.context.reader_host {
            host.hold_lock(&server);
            return Ok(());
        }
        let locks = &self.context.shared.locks;
        locks.hold(self.context.registration.id, self.lock_user());
        locks.deliver().await;
        // Dependent sessions may have moved before they could know of the lock.
        if self.context.has_replaced(&server) {
            self.client.discard_output();
            return Err(End::Pinned(self.pin().unwrap_or(PinReason::NamedLock)));
        }
        Ok(())
    }

    pub(super) fn withdraw_locks(&mut self) {
        if !std::mem::take(&mut self.is_lock_holder) {
            return;
        }
        match &self.context.reader_host {
            Some(host) => host.release_lock(),
            None => self.context.shared.locks.release(self.context.registration.id),
        }
    }

    pub(super) async fn close_dependents(&mut self) {
        let shared = &self.context.shared;
        match self.context.port {
            Port::Primary => shared.lose_lock(self.lock_user()).await,
            Port::Replica => shared.sessions.close_dependents(self.context.host(), Port::Replica, u64::MAX),
        }
    }
}
