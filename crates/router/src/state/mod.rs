//! Tracks a session's state from its commands and replies. A *capture* (see `transfer`) reads that state from the
//! server, so that the session can move to another one. A session that cannot move is *pinned*.

mod catalog;
mod leftovers;
mod named_locks;
mod prepared;
mod settings;
mod statements;
mod transfer;
mod variables;

use crate::command::{Command, PREPARE, PROCESS_KILL, QUERY};
use crate::login::Behaviour;
use crate::reason::PinReason;
use crate::reply::{OK, PreparedOk};
use crate::sql::{Kind, Statement, Syntax, TableName, leftover, soften_kills};
pub(crate) use catalog::VariableCatalog;
use leftovers::Leftovers;
use named_locks::NamedLocks;
use prepared::PreparedStatements;
use settings::Settings;
use std::sync::Arc;
use std::time::Duration;
use variables::UserVariables;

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

/// The characteristics of `SET TRANSACTION`, which the session's next transaction uses up.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum NextTransaction {
    #[default]
    Unset,
    Pending,
    /// Statements have run with autocommit. They have used the characteristics up if the session's number of commits has
    /// grown from this value.
    PendingUnlessCommitted(u64),
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) transaction: Transaction,
    pub(crate) prepared: PreparedStatements,
    pub(crate) leftovers: Leftovers,
    pub(crate) named_locks: NamedLocks,
    /// The session had `sql_log_bin=0` when its settings were read.
    pub(crate) is_unlogged: bool,
    /// The client would get the state tracker's entries on a direct connection too.
    pub(crate) client_tracks_changes: bool,
    behaviour: Behaviour,
    autocommit: bool,
    /// The flags of the last status that outlast a transaction.
    lasting_status: u16,
    syntax: Syntax,
    settings: Settings,
    are_settings_stale: bool,
    /// A stored program, trigger or dynamic SQL may have changed anything since the last capture.
    has_unexplained_change: bool,
    /// The [`leftover`] changes that may have gone unreported since the last capture.
    unreported: u16,
    /// The [`leftover`] changes that no capture on this server has looked for, because no known object makes them.
    unexamined: u16,
    /// The end of a result set reports changes of state.
    rows_report_changes: bool,
    /// The number of the client's own statements that the server has counted; see [`Statement::is_counted`].
    counted_statements: u64,
    has_called_procedure: bool,
    prepare_context: Option<Arc<Settings>>,
    variables: UserVariables,
    /// The variables of `init_connect`, with their values at the start. The next server may compute other ones.
    initial_variables: UserVariables,
    /// Stored programs may have set user variables whose names are unknown: on this server, and on an earlier one.
    has_unlisted_variables: bool,
    lost_unlisted_variables: bool,
    has_run_program: bool,
    last_insert_id: u64,
    uncaptured: Uncaptured,
    /// A pin that lasts until the session is reset.
    pinned: Option<PinReason>,
    temporary_tables: Vec<TableName>,
    has_table_locks: bool,
    has_global_lock: bool,
    has_other_lock: bool,
    in_xa: bool,
    /// `completion_type` makes a COMMIT begin another transaction, or end the session.
    chains_commits: bool,
    next_transaction: NextTransaction,
}

impl State {
    /// Returns the state after COM_RESET_CONNECTION or COM_CHANGE_USER.
    pub(crate) fn cleared(&self) -> State {
        State { prepared: self.prepared.cleared(), ..State::default() }
    }

    pub(crate) fn pin(&self) -> Option<PinReason> {
        self.pinned
            .or((!self.temporary_tables.is_empty()).then_some(PinReason::TemporaryTable))
            .or(self.named_locks.held_since.map(|_| PinReason::NamedLock))
            .or((self.has_table_locks || self.has_global_lock).then_some(PinReason::TableLock))
            .or(self.is_unlogged.then_some(PinReason::Unlogged))
            .or(self.settings.prevent_move.then_some(PinReason::Variable))
            .or((self.next_transaction == NextTransaction::Pending).then_some(PinReason::NextTransaction))
            .or(self.prepared.has_open().then_some(PinReason::Cursor))
    }

    pub(crate) fn set_pin(&mut self, reason: PinReason) {
        self.pinned.get_or_insert(reason);
    }

    /// Returns whether the session may hold a lock that the client's other connections rely on.
    pub(crate) fn may_hold_lock(&self) -> bool {
        self.named_locks.held_since.is_some()
            || self.named_locks.may_have_more
            || self.has_table_locks
            || self.has_global_lock
            || self.has_other_lock
    }

    /// Returns whether the command may leave work open that a drain would have to wait for.
    pub(crate) fn may_open_work(&self, command: &Command) -> bool {
        command.runs().is_some_and(|it| it.opens_work() || !self.autocommit && it.kind != Kind::Set)
    }

    pub(crate) fn may_be_in_transaction(&self) -> bool {
        !matches!(self.transaction, Transaction::None | Transaction::Lost { .. })
    }

    /// Returns whether the client is in the middle of something that a drain lets it finish.
    pub(crate) fn has_open_work(&self) -> bool {
        self.may_be_in_transaction()
            || self.in_xa
            || self.next_transaction != NextTransaction::Unset
            || self.has_table_locks
            || self.has_global_lock
            || self.prepared.has_open()
    }

    pub(crate) fn is_in_xa(&self) -> bool {
        self.in_xa && self.may_be_in_transaction()
    }

    pub(crate) fn commits_each_statement(&self) -> bool {
        self.autocommit
    }

    /// Returns whether the loss of the server ends a transaction, and no lock that the client must miss at once.
    pub(crate) fn rolls_back_with_server(&self) -> bool {
        matches!(self.transaction, Transaction::Open | Transaction::OpenOrRolledBack)
            && !self.in_xa
            && !self.may_hold_lock()
    }

    pub(crate) fn has_next_transaction(&self) -> bool {
        self.next_transaction != NextTransaction::Unset
    }

    /// Returns whether a COMMIT is known to reach the binary log, and to do no more than end its transaction.
    pub(crate) fn logs_plain_commits(&self) -> bool {
        !self.is_unlogged && !self.are_settings_stale && !self.in_xa && !self.chains_commits
    }

    /// Returns the OK packet with which a server would have answered the COMMIT.
    pub(crate) fn ok_after_commit(&self) -> Vec<u8> {
        let [low, high] = self.lasting_status.to_le_bytes();
        vec![OK, 0, 0, low, high, 0, 0]
    }

    pub(crate) fn is_captured(&self) -> bool {
        self.uncaptured == Uncaptured::Nothing && !self.are_settings_stale
    }

    pub(crate) fn has_stale_settings(&self) -> bool {
        self.are_settings_stale
    }

    pub(crate) fn is_transaction_in_doubt(&self) -> bool {
        matches!(self.transaction, Transaction::OpenOrRolledBack | Transaction::Unknown)
    }

    /// Returns whether the session can continue elsewhere without asking its server anything.
    pub(crate) fn survives_server(&self) -> bool {
        self.pin().is_none()
            && self.uncaptured < Uncaptured::Anything
            && !self.are_settings_stale
            && !self.named_locks.may_have_more
            && self.transaction != Transaction::Unknown
            && !self.in_xa
            && self.next_transaction == NextTransaction::Unset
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
        if std::mem::take(&mut self.has_called_procedure) {
            self.leftovers.lose(leftover::HIDDEN_SETTINGS);
        }
        self.leftovers.lose(std::mem::take(&mut self.unreported));
        self.counted_statements = 0;
        self.lost_unlisted_variables |= std::mem::take(&mut self.has_unlisted_variables);
    }

    /// Returns whether stored objects may use or have created state that is only on the previous server. `used_by_objects`
    /// can be newer than at the capture.
    pub(crate) fn lacks_state_for(&self, used_by_objects: u16) -> bool {
        self.leftovers.has_lost(used_by_objects) || self.unexamined & used_by_objects != 0
    }

    pub(crate) fn on_moved(&mut self) {
        self.unexamined = 0;
    }

    /// Attaches the statement to a command that has just been read.
    pub(crate) fn analyze(&mut self, command: &mut Command) {
        self.prepared.resolve(command);
        if self.behaviour.kill_releases_commits {
            self.soften_kill(command);
        }
        if matches!(command.code, QUERY | PREPARE) {
            let mut statement = Statement::parse(command.argument(), self.syntax);
            if command.is_partial() {
                statement = Statement {
                    reads: statement.reads,
                    binlog: statement.binlog,
                    allows_writes: true,
                    ..Statement::opaque()
                };
            }
            command.statement = Some(Arc::new(statement));
        }
    }

    /// D6: a driver's query timeout must not end a commit's wait for a replica.
    fn soften_kill(&self, command: &mut Command) {
        match (command.code, command.id()) {
            (PROCESS_KILL, Some(id)) => command.rewrite(QUERY, format!("KILL SOFT {id}").as_bytes()),
            (QUERY | PREPARE, _) => {
                if let Some(text) = soften_kills(command.argument(), self.syntax) {
                    command.rewrite(command.code, &text);
                }
            }
            _ => {}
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
        !self.behaviour.parses_prepared_again || self.prepared.has_same_meaning(id, context)
    }
}
