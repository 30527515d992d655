//! Counts the rows that a session writes, and makes it wait between transactions; see [`crate::pacing`].
//!
//! The wait comes after the commit and before its reply. A wait before the next statement would miss a job that reconnects or
//! takes another connection from its pool, and would hit that connection's next user instead.

use super::Session;
use crate::command::Command;
use crate::drain::STALL;
use crate::reply::Summary;
use crate::sql::Kind;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use xenon_api::PacedAccount;
use xenon_plan::flow::Pacer;

/// This much of a statement's text or parameters counts as one more row.
const BYTES_PER_ROW: usize = 1024;

pub(super) struct Writes {
    pacer: Pacer,
    /// The rows since the session last had no open work.
    rows: u64,
    /// The time of the last reply, if the open transaction has changed or locked rows.
    pub(super) replied_with_row_locks: Option<Instant>,
    /// The arrival of the current transaction's first command.
    pub(super) began: Instant,
    /// The end of the previous wait.
    resumed: Instant,
}

impl Writes {
    pub(super) fn new() -> Writes {
        let now = Instant::now();
        Writes { pacer: Pacer::default(), rows: 0, replied_with_row_locks: None, began: now, resumed: now }
    }

    /// Drops a transaction that has ended on a lost server.
    pub(super) fn forget_transaction(&mut self) {
        self.rows = 0;
        self.replied_with_row_locks = None;
    }
}

impl Session {
    /// Takes a command's reply, which the client has not got yet. Returns the wait that is due.
    pub(super) fn count_writes(&mut self, command: &Command, summary: &Summary) -> Duration {
        let statement = command.runs();
        let is_in_transaction = self.state.may_be_in_transaction();
        let has_open_work = self.has_open_work();
        let writes = &mut self.writes;
        let locks_rows = statement.is_some_and(|it| it.changes_data || it.locks_rows);
        let has_row_locks = is_in_transaction && (writes.replied_with_row_locks.is_some() || locks_rows);
        writes.replied_with_row_locks = has_row_locks.then(Instant::now);
        if command.kind() == Some(Kind::Rollback) {
            writes.rows = 0;
        }
        if statement.is_some_and(|it| it.changes_data) && summary.affected_rows > 0 {
            let rows = summary.affected_rows.saturating_add((command.packet.len() / BYTES_PER_ROW) as u64);
            writes.rows = writes.rows.saturating_add(rows);
        }
        if writes.rows == 0 || has_open_work {
            return Duration::ZERO;
        }
        let writers = &self.context.shared.writers;
        let now = Instant::now();
        let elapsed = now - std::mem::replace(&mut writes.resumed, now);
        let wait = writes.pacer.on_commit(std::mem::take(&mut writes.rows), elapsed, writers.row_wait());
        if writes.pacer.is_heavy() {
            writers.on_heavy_commit(&writes.pacer);
        }
        wait
    }

    pub(super) async fn wait_for_replicas(&mut self, wait: Duration) {
        if !self.may_be_paced() {
            return;
        }
        let user = String::from_utf8_lossy(&self.handshake.user).into_owned();
        self.context.shared.writers.on_wait(PacedAccount { user, client: self.context.host() }, wait);
        let (began, end) = (self.writes.resumed, self.writes.resumed + wait);
        loop {
            tokio::select! {
                () = sleep_until(end.min(Instant::now() + STALL)) => {}
                Ok(()) = self.context.routes.changed() => {}
            }
            if Instant::now() >= end || !self.may_be_paced() {
                break;
            }
        }
        self.writes.resumed = Instant::now();
        self.writes.pacer.on_waited(self.writes.resumed - began);
    }

    /// A drain, a failover or the agent's stop must not wait for a reply that is ready.
    fn may_be_paced(&self) -> bool {
        let shared = &self.context.shared;
        !shared.writers.row_wait().is_zero()
            && !self.context.is_ending(self.term)
            && !*self.context.stopping.borrow()
            && !shared.may_block_transaction(self.context.host(), self.writes.began)
    }
}
