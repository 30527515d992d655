//! A client of a connection pool: it connects once the server is open for writes, and stays until its session is ended,
//! even when the server is a replica by then.

use super::Mysqld;
use crate::world::World;
use xenon_plan::SessionActivity;

/// The state of the pooled session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pooled {
    /// No statement runs.
    Idle,
    /// A long write statement is running.
    Writes {
        /// Its rollback takes as long, so KILL does not end it soon.
        huge: bool,
    },
    /// The session was killed, and its statement is being rolled back.
    RollsBack,
}

impl World {
    /// The pool's client begins a long statement, if the server takes writes.
    pub(crate) fn begin_writing(&mut self, at: usize, huge: bool) {
        let server = &mut self.nodes[at].mysqld;
        if server.takes_writes() && server.answers() && server.pooled == Some(Pooled::Idle) {
            server.pooled = Some(Pooled::Writes { huge });
            self.log_event(at, "client", || "begins a long statement".to_owned());
        }
    }

    /// Finishes the statement or its rollback, without changing data.
    pub(crate) fn end_writing(&mut self, at: usize) {
        let server = &mut self.nodes[at].mysqld;
        server.pooled = match server.pooled {
            Some(Pooled::Writes { .. }) => Some(Pooled::Idle),
            Some(Pooled::RollsBack) => None,
            other => other,
        };
        self.close_if_drained(at);
        self.wake_operation(at);
    }

    /// KILL of the pool's session.
    pub(super) fn end_pooled_session(&mut self, at: usize) {
        let server = &mut self.nodes[at].mysqld;
        server.pooled = match server.pooled {
            Some(Pooled::Writes { huge: true } | Pooled::RollsBack) => Some(Pooled::RollsBack),
            _ => None,
        };
        self.close_if_drained(at);
    }
}

impl Mysqld {
    /// Connects the pooled client if the server is writable.
    pub(crate) fn connect_pool(&mut self) {
        if self.takes_writes() {
            self.pooled.get_or_insert(Pooled::Idle);
        }
    }

    /// A long statement or its rollback is under way: `super_read_only` waits for it.
    pub(super) fn has_long_write(&self) -> bool {
        matches!(self.pooled, Some(Pooled::Writes { .. } | Pooled::RollsBack))
    }

    /// T1: returns the process list.
    pub(crate) fn work(&self) -> Vec<SessionActivity> {
        let work = SessionActivity {
            statement: "UPDATE all of it".to_owned(),
            seconds: 60,
            ..SessionActivity::default()
        };
        self.has_long_write().then_some(work).into_iter().collect()
    }
}
