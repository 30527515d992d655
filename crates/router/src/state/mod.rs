//! Tracks a session's state from its commands and replies. A *capture* (see `transfer`) reads that state from the
//! server, so that the session can move to another one. A session that cannot move is *pinned*.

mod leftovers;
mod prepared;
mod settings;
mod transfer;
mod variables;

use crate::command::{Command, INIT_DB, PREPARE, QUERY};
use crate::reply::{PreparedOk, Summary};
use crate::sessions::PinReason;
use crate::sql::{Effect, Kind, Statement, Syntax, TableName, leftover};
use leftovers::Leftovers;
use mysql_common::constants::StatusFlags;
use prepared::PreparedStatements;
use settings::{STATE_TRACKER, Settings};
use std::sync::Arc;
use std::time::Duration;
use variables::UserVariables;

/// A session with more temporary tables or newly set variables is pinned.
const NAMES_MAX: usize = 256;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Transaction {
    #[default]
    None,
    Open,
    /// A statement that commits nothing has failed. Error packets carry no status.
    OpenOrRolledBack,
    /// A statement that may have begun or committed a transaction has failed.
    Unknown,
    /// The transaction ended with its server, and the client has not rolled it back yet.
    Lost {
        reported: bool,
    },
}

/// The statements that have run since the last capture, from harmless to dangerous.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Uncaptured {
    #[default]
    Nothing,
    Reads,
    /// The statements may have changed LAST_INSERT_ID().
    Writes,
    /// The statements may have taken locks or changed user variables.
    Anything,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) transaction: Transaction,
    pub(crate) prepared: PreparedStatements,
    pub(crate) leftovers: Leftovers,
    /// The client would get the state tracker's entries on a direct connection too.
    pub(crate) client_tracks_changes: bool,
    is_mariadb: bool,
    autocommit: bool,
    syntax: Syntax,
    settings: Settings,
    /// Present if the settings must be read again, with the variables to add to them.
    stale_settings: Option<Vec<String>>,
    prepare_context: Option<Arc<Settings>>,
    variables: UserVariables,
    /// Stored programs may have set user variables whose names are unknown: on this server, and on an earlier one.
    has_unlisted_variables: bool,
    lost_unlisted_variables: bool,
    has_run_program: bool,
    last_insert_id: u64,
    uncaptured: Uncaptured,
    /// A pin that lasts until the session is reset.
    pinned: Option<PinReason>,
    temporary_tables: Vec<TableName>,
    /// An estimate that spares lock holders the destructive check in a capture.
    named_locks: u32,
    has_table_locks: bool,
    in_xa: bool,
    has_next_transaction_settings: bool,
}

impl State {
    /// Returns the state after COM_RESET_CONNECTION or COM_CHANGE_USER.
    pub(crate) fn cleared(&self) -> State {
        State { prepared: self.prepared.cleared(), ..State::default() }
    }

    pub(crate) fn pin(&self) -> Option<PinReason> {
        self.pinned
            .or((!self.temporary_tables.is_empty()).then_some(PinReason::TemporaryTable))
            .or((self.named_locks > 0).then_some(PinReason::NamedLock))
            .or(self.has_table_locks.then_some(PinReason::TableLock))
            .or(self.prepared.has_open().then_some(PinReason::Cursor))
    }

    pub(crate) fn set_pin(&mut self, reason: PinReason) {
        self.pinned.get_or_insert(reason);
    }

    pub(crate) fn may_be_in_transaction(&self) -> bool {
        !matches!(self.transaction, Transaction::None | Transaction::Lost { .. })
    }

    /// Returns whether the client is in the middle of something that a drain lets it finish.
    pub(crate) fn has_open_work(&self) -> bool {
        self.may_be_in_transaction()
            || self.in_xa
            || self.has_next_transaction_settings
            || self.has_table_locks
            || self.prepared.has_open()
    }

    pub(crate) fn is_captured(&self) -> bool {
        self.uncaptured == Uncaptured::Nothing && self.stale_settings.is_none()
    }

    pub(crate) fn has_stale_settings(&self) -> bool {
        self.stale_settings.is_some() && self.pinned.is_none()
    }

    pub(crate) fn is_transaction_in_doubt(&self) -> bool {
        matches!(self.transaction, Transaction::OpenOrRolledBack | Transaction::Unknown)
    }

    /// Returns whether the session can continue elsewhere without asking its server anything.
    pub(crate) fn survives_server(&self) -> bool {
        self.pin().is_none()
            && self.uncaptured < Uncaptured::Anything
            && self.stale_settings.is_none()
            && self.transaction != Transaction::Unknown
            && !self.in_xa
            && !self.has_next_transaction_settings
    }

    pub(crate) fn wait_timeout(&self) -> Duration {
        self.settings
            .value("wait_timeout")
            .and_then(|seconds| seconds.parse().ok())
            .map_or(Duration::MAX, Duration::from_secs)
    }

    /// Notes what stays behind on the server. Requires [`State::survives_server`].
    pub(crate) fn on_server_left(&mut self) {
        if self.may_be_in_transaction() {
            self.transaction = Transaction::Lost { reported: false };
        }
        self.leftovers.lose(leftover::DIAGNOSTICS | leftover::SEQUENCE);
        if self.uncaptured != Uncaptured::Nothing {
            self.leftovers.lose(leftover::HIDDEN_LOCKS | leftover::HIDDEN_VARIABLES);
        } else if self.has_unlisted_variables {
            self.leftovers.lose(leftover::HIDDEN_VARIABLES);
        }
        if std::mem::take(&mut self.uncaptured) == Uncaptured::Writes {
            self.last_insert_id = 0;
            self.leftovers.lose(leftover::INSERT_ID);
        }
        self.lost_unlisted_variables |= std::mem::take(&mut self.has_unlisted_variables);
    }

    /// Attaches the statement to a command that has just been read.
    pub(crate) fn analyze(&mut self, command: &mut Command) {
        self.prepared.resolve(command);
        if matches!(command.code, QUERY | PREPARE) {
            let mut statement = Statement::parse(command.argument(), self.syntax);
            if command.is_partial() {
                statement = Statement { reads: statement.reads, allows_writes: true, ..Statement::opaque() };
            }
            command.statement = Some(Arc::new(statement));
        }
    }

    /// Records a prepared statement and returns the client's id for it.
    pub(crate) fn on_prepared(&mut self, command: &Command, ok: PreparedOk) -> u32 {
        let context = self.prepare_context.get_or_insert_with(|| self.settings.prepare_context());
        self.prepared.add(command, ok, Arc::clone(context))
    }

    /// Returns whether a prepared statement does what it would do without a move.
    pub(crate) fn may_execute(&mut self, id: u32) -> bool {
        let context = self.prepare_context.get_or_insert_with(|| self.settings.prepare_context());
        self.is_mariadb || self.prepared.has_same_meaning(id, context)
    }

    pub(crate) fn on_reply(&mut self, command: &Command, summary: &Summary) {
        self.prepared.on_reply(command, summary);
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
                self.on_statement(&Statement::default(), summary);
            }
            // The server reports its switch to the schema of a prepared statement and back.
            Some(statement)
                if summary.reports_change
                    && !statement.runs_program()
                    && self
                        .prepared
                        .context(command)
                        .is_some_and(|context| context.schema != self.settings.schema) =>
            {
                self.on_statement(statement, &Summary { reports_change: false, ..*summary });
            }
            Some(statement) => self.on_statement(statement, summary),
            None if summary.failed || summary.has_warnings && command.code == PREPARE => {
                self.leftovers.on_reply(&Statement::default(), summary, self.is_mariadb)
            }
            None if command.code == INIT_DB => self.apply(&Effect::Settings, true),
            None => {}
        }
    }

    fn on_status(&mut self, status: StatusFlags) {
        self.autocommit = status.contains(StatusFlags::SERVER_STATUS_AUTOCOMMIT);
        self.syntax.no_backslash_escapes = status.contains(StatusFlags::SERVER_STATUS_NO_BACKSLASH_ESCAPES);
        if !matches!(self.transaction, Transaction::Lost { .. }) {
            let is_open = status.contains(StatusFlags::SERVER_STATUS_IN_TRANS);
            self.transaction = if is_open { Transaction::Open } else { Transaction::None };
        }
    }

    fn on_statement(&mut self, statement: &Statement, summary: &Summary) {
        self.leftovers.on_reply(statement, summary, self.is_mariadb);
        let is_compound = statement.kind == Kind::Compound;
        if summary.failed {
            self.transaction = match (self.transaction, statement.kind) {
                (Transaction::None, _) if self.autocommit && !is_compound => Transaction::None,
                (Transaction::Unknown, _) => Transaction::Unknown,
                (_, Kind::Read | Kind::Write) => Transaction::OpenOrRolledBack,
                _ => Transaction::Unknown,
            };
        } else if matches!(statement.kind, Kind::Commit | Kind::Rollback) {
            self.has_next_transaction_settings = false;
        }
        for effect in &statement.effects {
            // A failed statement has no effects, except those of the expressions that it has evaluated.
            if !summary.failed
                || is_compound
                || matches!(effect, Effect::UserVariable { .. } | Effect::Pin(_))
            {
                self.apply(effect, !is_compound);
            }
        }
        if self.transaction == Transaction::Open {
            self.has_next_transaction_settings = false;
        }
        let runs_program = statement.runs_program();
        // An error packet does not report what a procedure changed before it failed.
        if summary.reports_change && runs_program || summary.failed && statement.calls_procedure {
            self.set_pin(PinReason::StoredProgram);
        } else if summary.reports_change && !statement.explains_change {
            self.set_pin(PinReason::UnknownState);
        }
        self.on_attempt(statement);
    }

    /// Notes that a statement has reached the server, whatever its outcome.
    fn on_attempt(&mut self, statement: &Statement) {
        let runs_program = statement.runs_program();
        let may_generate_id =
            !matches!(statement.kind, Kind::Read | Kind::Begin | Kind::Commit | Kind::Rollback)
                || statement.reads & leftover::INSERT_ID != 0;
        let uncaptured = if runs_program
            || !self.variables.names.is_empty()
            || statement.effects.contains(&Effect::GetLock)
        {
            Uncaptured::Anything
        } else if may_generate_id {
            Uncaptured::Writes
        } else {
            Uncaptured::Reads
        };
        self.uncaptured = self.uncaptured.max(uncaptured);
        self.has_unlisted_variables |=
            runs_program || matches!(statement.kind, Kind::Write | Kind::Compound | Kind::Other);
        self.has_run_program |= runs_program;
    }

    /// Applies an effect. One that is not certain to have happened can pin the session, but cannot release it.
    fn apply(&mut self, effect: &Effect, is_certain: bool) {
        match effect {
            Effect::Settings => _ = self.stale_settings.get_or_insert_default(),
            Effect::SystemVariable(name) => {
                self.client_tracks_changes |= name == STATE_TRACKER;
                let names = self.stale_settings.get_or_insert_default();
                if names.len() >= NAMES_MAX {
                    self.set_pin(PinReason::Variable);
                } else if !names.contains(name) {
                    names.push(name.clone());
                }
            }
            Effect::UserVariable { name, .. } => {
                if !self.variables.add(name) {
                    self.set_pin(PinReason::Variable);
                }
            }
            Effect::CreateTemporary(table) => match self.qualified(table) {
                Some(table) if self.temporary_tables.contains(&table) && is_certain => {}
                Some(table) if self.temporary_tables.len() < NAMES_MAX && is_certain => {
                    self.temporary_tables.push(table)
                }
                _ => self.set_pin(PinReason::TemporaryTable),
            },
            Effect::RenameTable if self.temporary_tables.is_empty() => {}
            Effect::RenameTable => self.set_pin(PinReason::TemporaryTable),
            Effect::NextTransaction => self.has_next_transaction_settings = true,
            Effect::GetLock => self.named_locks = self.named_locks.saturating_add(1),
            Effect::ReleaseLock => self.named_locks = self.named_locks.saturating_sub(1),
            Effect::ReleaseAllLocks => self.named_locks = 0,
            Effect::LockTables => self.has_table_locks = true,
            Effect::BeginXa => self.in_xa = true,
            Effect::Pin(reason) => self.set_pin(*reason),
            _ if !is_certain => {}
            Effect::DropTable(table) => {
                let table = self.qualified(table);
                self.temporary_tables.retain(|known| Some(known) != table.as_ref());
            }
            Effect::UnlockTables => self.has_table_locks = false,
            Effect::EndXa => self.in_xa = false,
        }
    }

    fn qualified(&self, table: &TableName) -> Option<TableName> {
        let current = || self.settings.schema.clone().filter(|_| self.stale_settings.is_none());
        Some(TableName { schema: Some(table.schema.clone().or_else(current)?), name: table.name.clone() })
    }
}
