//! Records the commands of a transaction, and decides how it can continue on another server. Nothing here does IO.

use super::Digest;
use crate::command::{Command, INIT_DB};
use crate::reply::Summary;
use crate::sql::{Kind, Statement};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The limits for one transaction: the memory for its commands, and the replies that are digested.
const COMMAND_BYTES_MAX: usize = 1 << 20;
pub(super) const REPLY_BYTES_MAX: usize = 1 << 20;
/// The limit for the recordings of all sessions.
const PORT_BYTES_MAX: usize = 64 << 20;
/// The memory of a step besides its packet: the list's spare room, the statement's analysis and the allocator's headers.
const STEP_BYTES: usize = 2 * size_of::<Step>() + size_of::<Statement>() + 48;

/// The memory that the recordings of a port use.
#[derive(Debug, Default)]
pub(crate) struct Budget(AtomicUsize);

impl Budget {
    pub(crate) fn used_bytes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

/// A command that the client has seen succeed.
#[derive(Debug)]
pub(crate) struct Step {
    /// The command's payload. An execution includes the types of its parameters.
    pub(crate) payload: Box<[u8]>,
    pub(crate) statement: Arc<Statement>,
    /// The client's id of the prepared statement.
    pub(crate) prepared: Option<u32>,
    pub(crate) digest: u64,
}

/// The way in which a lost transaction continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Resumption {
    /// The transaction has only read, and the client commits it. Nothing needs to run again.
    Commit,
    /// The steps run again, and must give the same replies.
    Replay,
}

#[derive(Debug)]
pub(crate) struct Recording {
    /// `None` once the transaction cannot be replayed.
    steps: Option<Vec<Step>>,
    budget: Arc<Budget>,
    command_bytes: usize,
    reply_bytes: usize,
    /// No statement has written, locked rows or failed.
    has_only_read: bool,
    has_savepoint: bool,
}

impl Recording {
    /// Begins a transaction. It cannot be replayed if it starts from state that a move does not recreate.
    pub(crate) fn new(budget: &Arc<Budget>, is_replayable: bool) -> Recording {
        Recording {
            steps: is_replayable.then(Vec::new),
            budget: Arc::clone(budget),
            command_bytes: 0,
            reply_bytes: 0,
            has_only_read: true,
            has_savepoint: false,
        }
    }

    /// Returns whether the command's reply needs a digest.
    pub(crate) fn records(&self, command: &Command) -> bool {
        self.steps.is_some() && is_recordable(command)
    }

    /// Takes a command that has been answered. `payload` gives the bytes with which it would be sent again.
    pub(crate) fn on_reply(
        &mut self,
        command: &Command,
        summary: &Summary,
        digest: Option<&Digest>,
        payload: impl FnOnce() -> Box<[u8]>,
    ) {
        let Some(statement) = command.statement.as_ref().filter(|_| command.runs().is_some()) else {
            // A move restores prepared statements by itself, and a ping changes nothing.
            if summary.failed || command.code == INIT_DB || command.uses_cursor() {
                self.stop();
            }
            return;
        };
        self.has_savepoint |= statement.sets_savepoint;
        self.has_only_read &= is_recordable(command) && !statement.changes_data && !summary.failed;
        let digest = digest.filter(|_| self.steps.is_some() && !summary.failed);
        let Some((bytes, digest)) = digest.and_then(|it| Some((it.bytes(), it.finish()?))) else {
            return self.stop();
        };
        self.reply_bytes += bytes;
        if self.reply_bytes > REPLY_BYTES_MAX {
            return self.stop();
        }
        self.reserve(command.packet.len() + STEP_BYTES);
        if let Some(steps) = &mut self.steps {
            let statement = Arc::clone(statement);
            steps.push(Step { payload: payload(), statement, prepared: command.prepared, digest });
        }
    }

    /// Accounts for memory, and stops the recording if that exceeds a limit.
    pub(crate) fn reserve(&mut self, bytes: usize) {
        self.command_bytes += bytes;
        let total = self.budget.0.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if self.command_bytes > COMMAND_BYTES_MAX || total > PORT_BYTES_MAX {
            self.stop();
        }
    }

    /// Rules out a replay, and frees the memory.
    pub(crate) fn stop(&mut self) {
        self.steps = None;
        self.budget.0.fetch_sub(std::mem::take(&mut self.command_bytes), Ordering::Relaxed);
    }

    /// Hands the steps out for their only replay. One of them may be what crashed the server.
    pub(crate) fn take_steps(&mut self) -> Vec<Step> {
        self.steps.take().unwrap_or_default()
    }

    pub(crate) fn steps(&self) -> Option<&[Step]> {
        self.steps.as_deref()
    }

    /// Returns whether a replay would execute this prepared statement.
    pub(crate) fn executes(&self, prepared: u32) -> bool {
        self.steps.iter().flatten().rev().any(|step| step.prepared == Some(prepared))
    }

    pub(crate) fn has_only_read(&self) -> bool {
        self.has_only_read
    }

    /// Without autocommit, a savepoint can precede the statement at which the server reports a transaction.
    pub(crate) fn has_savepoint(&self) -> bool {
        self.has_savepoint
    }

    /// Chooses how the transaction continues with the client's next statement. A result of `None` stands for error 1213.
    pub(crate) fn resumption(&self, next: Option<&Statement>, is_later_term: bool) -> Option<Resumption> {
        if self.has_only_read && next.is_some_and(|next| next.is_plain_commit) {
            Some(Resumption::Commit)
        } else {
            (self.steps.is_some() && is_later_term).then_some(Resumption::Replay)
        }
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        self.stop();
    }
}

/// A locking read may guard work outside the database, and its locks are free between the crash and the replay.
fn is_recordable(command: &Command) -> bool {
    let is_plain = |it: &Statement| {
        let commits_nothing = matches!(it.kind, Kind::Begin | Kind::Read | Kind::Write) || it.only_reads();
        commits_nothing && it.is_repeatable() && !it.locks_rows
    };
    command.runs().is_some_and(is_plain) && !command.uses_cursor()
}

#[cfg(test)]
mod tests;
