//! Updates a session's state from a statement's text and the server's reply.

use super::{NextTransaction, State, Transaction, Uncaptured};
use crate::command::{Command, INIT_DB, PREPARE};
use crate::reason::PinReason;
use crate::reply::Summary;
use crate::sql::{Effect, Kind, LockName, Statement, TableName, leftover};
use mysql_common::constants::StatusFlags;

/// A session with more temporary tables is pinned.
const TEMPORARY_TABLES_MAX: usize = 256;
/// The flags for autocommit, `NO_BACKSLASH_ESCAPES` and MariaDB's `ANSI_QUOTES`.
const LASTING_STATUS: u16 = 0x0002 | 0x0200 | 0x8000;
const TABLE_EXISTS: u16 = 1050;

impl State {
    /// `objects_take_locks` says whether a stored object calls `GET_LOCK()`.
    pub(crate) fn on_reply(&mut self, command: &Command, summary: &Summary, objects_take_locks: bool) {
        if let Some(status) = summary.status {
            self.on_status(status);
        }
        match command.runs() {
            Some(statement)
                if statement.may_define_program
                    && statement.kind == Kind::Compound
                    && !summary.has_several_results
                    && !summary.reports_change =>
            {
                self.on_statement(command, &Statement::default(), summary);
            }
            Some(statement) => {
                self.named_locks.may_have_more |=
                    statement.is_dynamic || objects_take_locks && statement.runs_program();
                if statement.runs_program() {
                    self.named_locks.on_change();
                }
                self.on_statement(command, statement, summary);
            }
            None if summary.failed || summary.has_warnings && command.code == PREPARE => {
                self.leftovers.on_reply(&Statement::default(), summary, self.behaviour)
            }
            None if command.code == INIT_DB => self.are_settings_stale = true,
            None => {}
        }
        self.prepared.on_reply(command, summary);
    }

    pub(super) fn on_status(&mut self, status: StatusFlags) {
        self.lasting_status = status.bits() & LASTING_STATUS;
        self.autocommit = status.contains(StatusFlags::SERVER_STATUS_AUTOCOMMIT);
        self.syntax.no_backslash_escapes = status.contains(StatusFlags::SERVER_STATUS_NO_BACKSLASH_ESCAPES);
        if !matches!(self.transaction, Transaction::Lost { .. }) {
            let is_open = status.contains(StatusFlags::SERVER_STATUS_IN_TRANS);
            self.transaction = if is_open { Transaction::Open } else { Transaction::None };
        }
    }

    fn on_statement(&mut self, command: &Command, statement: &Statement, summary: &Summary) {
        self.leftovers.on_reply(statement, summary, self.behaviour);
        let is_compound = statement.kind == Kind::Compound;
        if summary.failed {
            self.transaction = match (self.transaction, statement.kind) {
                (Transaction::None, _) if self.autocommit && !is_compound => Transaction::None,
                (Transaction::Unknown, _) => Transaction::Unknown,
                (_, Kind::Read | Kind::Write) => Transaction::OpenOrRolledBack,
                _ => Transaction::Unknown,
            };
        } else {
            match statement.kind {
                Kind::Commit | Kind::Rollback => self.next_transaction = NextTransaction::Unset,
                Kind::Begin => self.has_table_locks = false,
                _ => {}
            }
        }
        // Other errors can precede the server's counting, and counting too many would hide a routine's statement.
        let has_run = !summary.failed || summary.error_code == TABLE_EXISTS;
        self.counted_statements += u64::from(statement.is_counted && has_run && !is_compound);
        for effect in &statement.effects {
            // A failed statement has no effects, except those of the expressions that it has evaluated.
            let is_in_expression = matches!(
                effect,
                Effect::UserVariable { .. } | Effect::Pin(_) | Effect::GetLock(_) | Effect::ReleaseLock(_)
            );
            let is_refused_lock = summary.refuses_lock && matches!(effect, Effect::GetLock(_));
            if !is_refused_lock && (!summary.failed || is_compound || is_in_expression) {
                self.apply(command, effect, !is_compound);
            }
        }
        if self.transaction == Transaction::Open {
            self.next_transaction = NextTransaction::Unset;
        }
        // An error packet reports nothing, and a report that the text explains can have a second cause.
        let hides_report = summary.failed || summary.reports_change && statement.explains_change;
        let may_lack_report = hides_report || !self.rows_report_changes;
        if may_lack_report {
            self.unreported |= leftover::VIEW_CHANGES;
        }
        if hides_report && statement.changes_data {
            self.unreported |= leftover::TRIGGER_CHANGES;
        }
        // No reply reports a table lock.
        let is_unexplained = summary.reports_change
            && (statement.runs_program() || !statement.explains_change)
            || summary.failed && statement.calls_procedure
            || may_lack_report && statement.may_call_function && !statement.calls_procedure
            || statement.is_dynamic;
        self.has_unexplained_change |= is_unexplained;
        self.are_settings_stale |= is_unexplained && statement.calls_procedure;
        self.has_called_procedure |= statement.calls_procedure;
        self.on_attempt(statement, statement.runs_program() || is_unexplained);
    }

    /// Notes that a statement has reached the server, whatever its outcome.
    fn on_attempt(&mut self, statement: &Statement, has_run_program: bool) {
        let may_generate_id =
            !matches!(statement.kind, Kind::Read | Kind::Begin | Kind::Commit | Kind::Rollback)
                || statement.reads & leftover::INSERT_ID != 0;
        let uncaptured = if has_run_program || !self.variables.names.is_empty() {
            Uncaptured::Anything
        } else if may_generate_id {
            Uncaptured::Writes
        } else {
            Uncaptured::Reads
        };
        self.uncaptured = self.uncaptured.max(uncaptured);
        self.has_unlisted_variables |=
            has_run_program || matches!(statement.kind, Kind::Write | Kind::Compound | Kind::Other);
        self.has_run_program |= has_run_program;
    }

    /// Applies an effect. One that is not certain to have happened can pin the session, but cannot release it.
    fn apply(&mut self, command: &Command, effect: &Effect, is_certain: bool) {
        match effect {
            Effect::Settings => self.are_settings_stale = true,
            Effect::TracksChanges => self.client_tracks_changes = true,
            Effect::UserVariable { name, .. } => {
                if !self.variables.add(name) {
                    self.set_pin(PinReason::Variable);
                }
            }
            Effect::CreateTemporary(table) => match self.qualified(table) {
                Some(table) if self.temporary_tables.contains(&table) && is_certain => {}
                Some(table) if self.temporary_tables.len() < TEMPORARY_TABLES_MAX && is_certain => {
                    self.temporary_tables.push(table)
                }
                _ => self.set_pin(PinReason::TemporaryTable),
            },
            Effect::RenameTable if self.temporary_tables.is_empty() => {}
            Effect::RenameTable => self.set_pin(PinReason::TemporaryTable),
            Effect::NextTransaction => self.next_transaction = NextTransaction::Pending,
            Effect::GetLock(name) => self.named_locks.on_get(&self.lock_name(command, name)),
            Effect::ReleaseLock(name) => self.named_locks.on_release(&self.lock_name(command, name)),
            Effect::ReleaseAllLocks => self.named_locks.on_release_all(),
            Effect::LockTables => self.has_table_locks = true,
            Effect::LockAllTables => self.has_global_lock = true,
            Effect::OtherLock(reason) => {
                self.has_other_lock = true;
                self.set_pin(*reason);
            }
            Effect::BeginXa => self.in_xa = true,
            Effect::Pin(reason) => self.set_pin(*reason),
            _ if !is_certain => {}
            Effect::DropTable(table) => {
                let table = self.qualified(table);
                self.temporary_tables.retain(|known| Some(known) != table.as_ref());
            }
            Effect::UnlockTables => {
                self.has_table_locks = false;
                self.has_global_lock = false;
            }
            Effect::EndXa => self.in_xa = false,
        }
    }

    fn lock_name(&self, command: &Command, name: &LockName) -> LockName {
        match name {
            LockName::FirstParameter => {
                self.prepared.first_text(command).map_or(LockName::Unknown, LockName::of)
            }
            name => name.clone(),
        }
    }

    fn qualified(&self, table: &TableName) -> Option<TableName> {
        let current = || self.current_schema().map(Vec::from);
        Some(TableName { schema: Some(table.schema.clone().or_else(current)?), name: table.name.clone() })
    }

    /// Returns the session's schema, unless it may have changed since it was read.
    pub(crate) fn current_schema(&self) -> Option<&[u8]> {
        if self.are_settings_stale { None } else { self.settings.schema.as_deref() }
    }
}
