//! Reads a session's state from one server and recreates it on another.

use super::settings::{LoginFacts, STATE_TRACKER, Settings};
use super::{NextTransaction, State, Uncaptured, VariableCatalog};
use crate::command::{CLOSE, Command, PING, PREPARE, QUERY};
use crate::errors::code_of;
use crate::peers::Peers;
use crate::reason::PinReason;
use crate::reply::{self, Shape};
use crate::routes::Port;
use crate::server::{Failure, MALFORMED, Server};
use crate::sql::leftover::{
    DIAGNOSTICS, FOUND_ROWS, HIDDEN_VARIABLES, INSERT_ID, ROW_COUNT, SEQUENCE, WARNINGS,
};
use crate::sql::{Access, Effect, Kind, Statement};
use mysql_common::constants::{CapabilityFlags, StatusFlags};
use std::sync::Arc;

const READ_ONLY: &str = "SET SESSION TRANSACTION READ ONLY";
const UNKNOWN_VARIABLE: u16 = 1193;
/// The counters of the statements that can leave a temporary table, a lock or a cursor behind. They include the statements
/// of stored programs and dynamic SQL.
const STATEMENT_COUNTERS: [&str; 9] = [
    "Com_backup",
    "Com_backup_lock",
    "Com_create_sequence",
    "Com_create_table",
    "Com_create_temporary_table",
    "Com_flush",
    "Com_ha_open",
    "Com_lock_instance",
    "Com_lock_tables",
];
const COMMIT_COUNTER: [&str; 1] = ["Handler_commit"];

/// Reads the settings of a new session.
async fn read_defaults(
    server: &mut Server,
    catalog: &VariableCatalog,
) -> Result<(Settings, LoginFacts), Failure> {
    let list = catalog.list(server).await?;
    match Settings::read(server, list).await {
        Err(Failure::Refused(error)) if code_of(&error) == UNKNOWN_VARIABLE => {
            catalog.forget_lists();
            let list = catalog.list(server).await?;
            Settings::read(server, list).await
        }
        result => result,
    }
}

impl State {
    /// Reads the defaults of a new session and has the server report changes. Returns the session's account.
    pub(crate) async fn start(
        &mut self,
        server: &mut Server,
        port: Port,
        catalog: &VariableCatalog,
    ) -> Result<Vec<u8>, Failure> {
        if port == Port::Replica {
            server.query(READ_ONLY).await?;
        }
        let (mut settings, login) = read_defaults(server, catalog).await?;
        self.client_tracks_changes = settings.value(STATE_TRACKER) == Some("1");
        self.behaviour = server.greeting.behaviour();
        settings.record(STATE_TRACKER, "1");
        self.adopt(settings);
        self.rows_report_changes = self.behaviour.reports_change_in_eof
            || server.capabilities.contains(CapabilityFlags::CLIENT_DEPRECATE_EOF);
        match self
            .initial_variables
            .capture_initial(server, &Statement::parse(&login.init_connect, self.syntax))
            .await
        {
            Ok(()) => {}
            Err(failure) if failure.is_temporary() => return Err(failure),
            Err(_) => self.set_pin(PinReason::Variable),
        }
        let answer = server.query(&format!("SET SESSION {STATE_TRACKER} = 1")).await?;
        self.on_status(answer.status.ok_or(MALFORMED)?);
        Ok(login.account)
    }

    fn adopt(&mut self, settings: Settings) {
        // Changes go unreported while the tracker is off, so switching it on again does not help.
        if settings.value(STATE_TRACKER) != Some("1") {
            self.set_pin(PinReason::Variable);
        }
        self.is_unlogged = settings.value("sql_log_bin") == Some("0");
        self.chains_commits = settings.value("completion_type").is_some_and(|it| !it.contains("NO_CHAIN"));
        if settings != self.settings {
            (self.syntax, self.prepare_context) = (settings.syntax(), None);
            self.settings = settings;
        }
        self.are_settings_stale = false;
    }

    /// Makes a session of the read port read-only again after a statement that may have changed that.
    pub(crate) async fn forbid_writes(&mut self, server: &mut Server) -> Result<(), Failure> {
        self.leftovers.lose(WARNINGS);
        server.query(READ_ONLY).await.map(drop)
    }

    /// Reads the settings after a statement has changed them.
    pub(crate) async fn refresh_settings(&mut self, server: &mut Server) -> Result<(), Failure> {
        self.leftovers.lose(if self.behaviour.keeps_old_warnings {
            ROW_COUNT | FOUND_ROWS
        } else {
            DIAGNOSTICS
        });
        match Settings::read(server, Arc::clone(&self.settings.list)).await {
            Ok((settings, _)) => self.adopt(settings),
            Err(failure) if failure.is_temporary() => return Err(failure),
            Err(_) => {
                self.set_pin(PinReason::Variable);
                self.are_settings_stale = false;
            }
        }
        Ok(())
    }

    /// Reads the settings directly after a SET or USE, and leaves ROW_COUNT() at 0 as these do.
    pub(crate) async fn refresh_settings_after_set(&mut self, server: &mut Server) -> Result<(), Failure> {
        self.refresh_settings(server).await?;
        server.call(PING, &[]).await?;
        self.leftovers.lost &= !ROW_COUNT;
        Ok(())
    }

    pub(crate) async fn check_named_locks(&mut self, server: &mut Server) -> Result<(), Failure> {
        self.leftovers.lose(if self.behaviour.keeps_old_warnings {
            ROW_COUNT | FOUND_ROWS
        } else {
            DIAGNOSTICS
        });
        self.named_locks.check(server).await
    }

    /// Returns whether this statement is the first that may use up a `SET TRANSACTION` without leaving a transaction open.
    pub(crate) fn may_use_next_transaction(&self, statement: &Statement) -> bool {
        self.next_transaction == NextTransaction::Pending
            && self.autocommit
            && matches!(statement.kind, Kind::Read | Kind::Write)
            && statement.uses_tables
            && statement.reads == 0
    }

    /// Notes the number of commits before such a statement. Only a transactional table uses the characteristics up.
    pub(crate) async fn count_commits(
        &mut self,
        server: &mut Server,
        command: &Command,
    ) -> Result<(), Failure> {
        // MySQL also counts a commit when it loads a table's definition (seen on 9.7). Preparing the text does that now.
        if command.code == QUERY && !command.is_partial() {
            server.queue(PREPARE, command.argument());
            match server.answer(Shape::Prepared).await {
                Ok(answer) => {
                    server.queue(CLOSE, &reply::prepared(&answer.first).ok_or(MALFORMED)?.id.to_le_bytes())
                }
                Err(Failure::Refused(_)) => return Ok(()),
                Err(failure) => return Err(failure),
            }
        }
        if let Some(commits) = self.read_counters(server, &COMMIT_COUNTER).await? {
            self.next_transaction = NextTransaction::PendingUnlessCommitted(commits);
        }
        Ok(())
    }

    /// Returns the sum of the counters, or `None` if the server does not show them all.
    async fn read_counters(&mut self, server: &mut Server, names: &[&str]) -> Result<Option<u64>, Failure> {
        let row_limit = self.settings.value("sql_select_limit").and_then(|limit| limit.parse::<usize>().ok());
        let Some(row_limit) = row_limit.filter(|limit| *limit > 0 && !self.are_settings_stale) else {
            return Ok(None);
        };
        self.leftovers.lose(DIAGNOSTICS);
        let mut sum = 0;
        for names in names.chunks(row_limit) {
            match server.sum_of_counters(names).await {
                Ok(part) => sum += part,
                Err(failure) if failure.is_temporary() => return Err(failure),
                Err(_) => return Ok(None),
            }
        }
        Ok(Some(sum))
    }

    /// Checks the connection, and reads the status of the transaction.
    pub(crate) async fn ping(&mut self, server: &mut Server) -> Result<(), Failure> {
        self.leftovers.lose(ROW_COUNT | WARNINGS);
        self.on_status(server.call(PING, &[]).await?.status.ok_or(MALFORMED)?);
        Ok(())
    }

    /// Removes the error of the port's own statement from the session's diagnostics, and returns the server's status.
    pub(crate) async fn forget_own_error(&mut self, server: &mut Server) -> Result<StatusFlags, Failure> {
        self.leftovers.lose(DIAGNOSTICS);
        match server.clear_warnings().await {
            // A KILL QUERY can interrupt this query too, and must not cost the connection.
            Ok(()) | Err(Failure::Refused(_)) => {}
            Err(failure) => return Err(failure),
        }
        server.call(PING, &[]).await?.status.ok_or(MALFORMED)
    }

    /// Asks the server about whatever is in doubt and could make a drain wait for the session, or pin it.
    pub(crate) async fn resolve_doubts(&mut self, server: &mut Server) -> Result<(), Failure> {
        if self.is_transaction_in_doubt() {
            self.ping(server).await?;
        }
        if self.may_be_in_transaction() {
            return Ok(());
        }
        if self.are_settings_stale {
            self.refresh_settings(server).await?;
        }
        if self.named_locks.needs_check() {
            self.check_named_locks(server).await?;
        }
        if let NextTransaction::PendingUnlessCommitted(before) = self.next_transaction {
            let commits = self.read_counters(server, &COMMIT_COUNTER).await?;
            let is_used = commits.is_some_and(|commits| commits > before);
            self.next_transaction = if is_used { NextTransaction::Unset } else { NextTransaction::Pending };
        }
        Ok(())
    }

    /// Finds out what stored programs, triggers and dynamic SQL have done to the session. The settings are read in any case,
    /// because neither a statement's text nor its reply shows every change.
    async fn find_changes(&mut self, server: &mut Server) -> Result<(), Failure> {
        let context = self.settings.prepare_context();
        self.refresh_settings(server).await?;
        // The port cannot tell which statements were prepared before the change.
        if !self.prepared.is_empty() && self.settings.prepare_context() != context {
            self.set_pin(PinReason::StoredProgram);
        }
        if self.has_unexplained_change {
            let counted = self.read_counters(server, &STATEMENT_COUNTERS).await?;
            if counted.is_none_or(|counted| counted > self.counted_statements) {
                self.set_pin(PinReason::StoredProgram);
            }
        }
        self.has_unexplained_change = false;
        Ok(())
    }

    /// Reads everything that a move needs, or pins the session. After [`Failure::Unsupported`] the session must close.
    pub(crate) async fn capture(
        &mut self,
        server: &mut Server,
        peers: Option<&dyn Peers>,
        used_by_objects: u16,
    ) -> Result<(), Failure> {
        if self.uncaptured == Uncaptured::Nothing {
            return Ok(());
        }
        self.unexamined |= self.unreported;
        let may_have_changed = self.unexamined & used_by_objects != 0;
        self.has_unexplained_change |= may_have_changed;
        if self.has_unexplained_change {
            self.unexamined = 0;
        }
        self.find_changes(server).await?;
        self.leftovers.lose(DIAGNOSTICS);
        if may_have_changed || used_by_objects & HIDDEN_VARIABLES != 0 {
            (self.has_unlisted_variables, self.has_run_program) = (true, true);
        }
        if !self.has_unlisted_variables {
            self.unexamined |= HIDDEN_VARIABLES;
        }
        match self.capture_variables(server, peers).await {
            Ok(()) => {}
            Err(failure) if failure.is_temporary() => return Err(failure),
            Err(_) => self.set_pin(PinReason::Variable),
        }
        if self.pin().is_some() {
            return Ok(());
        }
        self.last_insert_id = self.release_unknown_locks(server).await?;
        self.uncaptured = Uncaptured::Nothing;
        self.unreported = 0;
        Ok(())
    }

    /// Fails if the session has held a lock, because an unprivileged session can count its locks only by releasing them.
    /// Returns LAST_INSERT_ID(), which saves a capture one round trip.
    async fn release_unknown_locks(&mut self, server: &mut Server) -> Result<u64, Failure> {
        self.leftovers.lose(DIAGNOSTICS);
        let answer = server.select("LAST_INSERT_ID(), RELEASE_ALL_LOCKS()").await?;
        let [id, locks] = answer.values()?;
        if locks.number()? > 0 {
            self.has_other_lock = true;
            self.set_pin(PinReason::NamedLock);
            return Err(Failure::Unsupported("the session held a lock of GET_LOCK()"));
        }
        self.named_locks.may_have_more = false;
        id.number()
    }

    /// Spares the other connections of a host whose session cannot move and only might hold a lock.
    pub(crate) async fn rule_out_locks(&mut self, server: &mut Server) -> Result<(), Failure> {
        if self.named_locks.may_have_more && self.named_locks.held_since.is_none() {
            self.release_unknown_locks(server).await?;
        }
        Ok(())
    }

    async fn capture_variables(
        &mut self,
        server: &mut Server,
        peers: Option<&dyn Peers>,
    ) -> Result<(), Failure> {
        if self.has_unlisted_variables {
            // A question to another agent is too slow to ask for every session that has written a row.
            let ran_program = std::mem::take(&mut self.has_run_program);
            self.has_unlisted_variables =
                !self.variables.discover(server, peers.filter(|_| ran_program)).await?;
            if self.has_unlisted_variables && ran_program {
                self.set_pin(PinReason::StoredProgram);
            }
        }
        self.variables.capture(server).await
    }

    /// Recreates the state in a new session and verifies its settings. Returns the session's account.
    pub(crate) async fn restore(
        &mut self,
        server: &mut Server,
        catalog: &VariableCatalog,
    ) -> Result<Vec<u8>, Failure> {
        let (mut current, _) = read_defaults(server, catalog).await?;
        // MySQL derives types from the user variables when it prepares a statement.
        self.initial_variables.restore(server).await?;
        self.variables.restore(server).await?;
        self.prepared.restore(server, &mut current).await?;
        current.change_to(&self.settings, server).await?;
        let (autocommit, id) = (u8::from(self.autocommit), self.last_insert_id);
        server.query(&format!("SET SESSION autocommit = {autocommit}, last_insert_id = {id}")).await?;
        if self.behaviour.keeps_old_warnings {
            server.clear_warnings().await?;
        }
        let (restored, login) = Settings::read(server, current.list).await?;
        if !restored.fulfil(&self.settings) {
            return Err(Failure::Unsupported("the new server has not accepted the session's settings"));
        }
        self.adopt(restored);
        Ok(login.account)
    }

    /// Returns whether the statement reads a value that stayed behind on an earlier server and will not be replaced soon.
    pub(crate) fn lacks_value_for(&self, statement: &Statement) -> bool {
        let is_lost = |(index, effect): (usize, &Effect)| {
            let Effect::UserVariable { name, access: Access::Read } = effect else { return false };
            // `CALL p(@out); SELECT @out` reads what the same text has written.
            let is_output = |earlier: &Effect| matches!(earlier, Effect::UserVariable { name: other, access: Access::Argument } if other == name);
            self.lost_unlisted_variables
                && !self.variables.names.contains(name)
                && !statement.effects[..index].iter().any(is_output)
        };
        statement.reads & self.leftovers.lost & SEQUENCE != 0
            || statement.effects.iter().enumerate().any(is_lost)
    }

    pub(crate) fn may_lack_insert_id_for(&self, statement: &Statement) -> bool {
        self.leftovers.lost & INSERT_ID != 0
            && (statement.reads & INSERT_ID != 0 || statement.calls_procedure)
    }

    /// Checks that the session has generated an id since it lost its last one.
    pub(crate) async fn require_insert_id(&mut self, server: &mut Server) -> Result<(), Failure> {
        self.leftovers.lose(DIAGNOSTICS);
        if server.select("LAST_INSERT_ID()").await?.values::<1>()?[0].number()? == 0 {
            return Err(Failure::Unsupported("LAST_INSERT_ID() was lost with the previous server"));
        }
        self.leftovers.lost &= !INSERT_ID;
        Ok(())
    }
}
