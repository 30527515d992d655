//! D6: holds the reply to a commit back until [`crate::acknowledgements`] has proved it.

use super::Session;
use super::context::Context;
use crate::acknowledgements::Watch;
use crate::command::Command;
use crate::login::Source;
use crate::routes::{Port, Routes, Target};
use crate::server::Server;
use crate::sql::{Kind, Statement};
use mysql_common::constants::StatusFlags;
use std::sync::Arc;
use tokio::time::{Instant, timeout};

/// A command whose OK proves nothing.
pub(super) struct Unconfirmed {
    watch: Arc<Watch>,
    /// The time of the transaction's first write, which a table without transactions commits at once.
    sent_at: Instant,
    /// The command has committed nothing if its reply shows an open transaction.
    needs_end_of_transaction: bool,
}

impl Unconfirmed {
    pub(super) fn may_have_committed(&self, status: Option<StatusFlags>) -> bool {
        let is_open = status.is_some_and(|status| status.contains(StatusFlags::SERVER_STATUS_IN_TRANS));
        !(is_open && self.needs_end_of_transaction)
    }
}

impl Session {
    /// Reads the counter before the command if it may commit. Call this before the last check of the lease, because it waits.
    pub(super) async fn prepare_confirmation(&mut self, command: &Command) -> Option<Unconfirmed> {
        if !self.state.may_be_in_transaction() {
            self.first_write_at = None;
        }
        let context = &self.context;
        let Server { target, greeting, .. } = self.server.as_ref()?;
        if context.port != Port::Primary || !greeting.behaviour().kill_releases_commits {
            return None;
        }
        let statement = command.runs()?;
        let may_commit = self.may_commit(statement);
        let peers = context.shared.options.peers.as_deref()?;
        let watch = context.shared.acknowledgements.of(target);
        // The first statement opens the counter's session, before pools have taken every connection of a new primary.
        if watch.is_new() || may_commit && !watch.has_baseline() {
            let reading = async {
                watch.read_after(Instant::now(), context.own_source(target), peers).await;
                Ok(())
            };
            // The caller finds the new routes.
            let _ = Box::pin(context.unless_replaced(target, reading)).await;
        }
        if !may_commit {
            return None;
        }
        // Sequences and tables without transactions are logged at once, also inside a transaction.
        let is_transactional =
            context.shared.stored_objects.have_only_innodb() && !statement.depends_on_first_run;
        Some(Unconfirmed {
            watch,
            sent_at: *self.first_write_at.get_or_insert_with(Instant::now),
            needs_end_of_transaction: is_transactional
                && matches!(statement.kind, Kind::Read | Kind::Write | Kind::Set),
        })
    }

    fn may_commit(&self, statement: &Statement) -> bool {
        let views_write = self.context.shared.stored_objects.have_writing_view();
        let may_write = statement.may_write()
            || statement.depends_on_first_run
            || views_write && statement.may_read_tables;
        let has_only_read = !views_write && self.recording.as_ref().is_some_and(|it| it.has_only_read());
        let has_writes = self.state.may_be_in_transaction() && !has_only_read;
        match statement.kind {
            Kind::Read | Kind::Write => may_write,
            // `SET autocommit = 1` commits.
            Kind::Set => may_write || has_writes,
            Kind::Begin | Kind::Commit => has_writes,
            Kind::Rollback => false,
            Kind::Compound | Kind::Other => !statement.only_reads(),
        }
    }
}

impl Context {
    /// Returns how the port connects in its own name.
    fn own_source(&self, target: &Target) -> Source {
        Source { proxied: None, ..self.source(target) }
    }

    /// Returns whether a majority has the commits that the server has reported so far. If not, they are in doubt.
    pub(super) async fn confirms(&self, command: &Unconfirmed, target: &Target) -> bool {
        let Some(peers) = self.shared.options.peers.as_deref() else { return false };
        let replied_at = Instant::now();
        tokio::select! {
            biased;
            () = command.watch.read_after(replied_at, self.own_source(target), peers) => {}
            () = self.until_server_abandoned(target) => return false,
        }
        if command.watch.was_steady(command.sent_at, replied_at) {
            return true;
        }
        let is_over = |routes: &Routes| self.port.has_replaced(routes, target) || routes.is_removed;
        tokio::select! {
            biased;
            () = self.until_routes(is_over) => false,
            vouched = timeout(self.shared.options.wait, command.watch.until_replicated(replied_at, peers)) => vouched.is_ok(),
        }
    }
}
