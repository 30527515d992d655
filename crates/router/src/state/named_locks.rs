//! Tracks a session's locks of `GET_LOCK()`. A server does not list them, but tells who holds a lock with a given name.

use crate::server::{Failure, Server};
use crate::sql::LockName;
use tokio::time::Instant;

/// Further locks are only counted.
const NAMES_MAX: usize = 32;

#[derive(Debug, Default)]
pub(crate) struct NamedLocks {
    /// The locks that the session holds, or has asked for since the last check.
    names: Vec<String>,
    needs_check: bool,
    /// An estimate of the number of locks whose names are not known.
    unnamed: u32,
    /// The session may hold a lock that is neither named nor counted here. Only releasing all locks can tell.
    pub(super) may_have_more: bool,
    /// Since when the session has held a lock without interruption.
    pub(crate) held_since: Option<Instant>,
}

impl NamedLocks {
    pub(super) fn on_get(&mut self, name: &LockName) {
        match name {
            LockName::Plain(name) if self.names.contains(name) => {}
            LockName::Plain(name) if self.names.len() < NAMES_MAX => self.names.push(name.clone()),
            _ => {
                self.unnamed = self.unnamed.saturating_add(1);
                self.may_have_more = true;
            }
        }
        self.on_change();
    }

    pub(super) fn on_release(&mut self, name: &LockName) {
        if !matches!(name, LockName::Plain(name) if self.names.contains(name)) {
            self.unnamed = self.unnamed.saturating_sub(1);
        }
        self.on_change();
    }

    pub(super) fn on_release_all(&mut self) {
        self.unnamed = 0;
        self.on_change();
    }

    /// Notes that a lock may have been taken or released.
    pub(super) fn on_change(&mut self) {
        self.needs_check = !self.names.is_empty();
        let is_held = self.needs_check || self.unnamed > 0;
        self.held_since = is_held.then(|| self.held_since.unwrap_or_else(Instant::now));
    }

    pub(crate) fn needs_check(&self) -> bool {
        self.needs_check
    }

    /// Asks the server which of the named locks the session holds.
    pub(super) async fn check(&mut self, server: &mut Server) -> Result<(), Failure> {
        let questions: Vec<_> =
            self.names.iter().map(|name| format!("IS_USED_LOCK('{name}') = CONNECTION_ID()")).collect();
        match server.select(&questions.join(", ")).await {
            Ok(answer) => {
                let mut answers = answer.row(0)?.into_iter();
                self.names.retain(|_| {
                    answers.next().is_none_or(|held| held.bytes.is_some_and(|held| held != b"0"))
                });
            }
            // The locks still count as held.
            Err(Failure::Refused(_)) => {}
            Err(failure) => return Err(failure),
        }
        self.on_change();
        self.needs_check = false;
        Ok(())
    }
}
