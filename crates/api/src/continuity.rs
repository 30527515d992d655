//! The questions and counts with which client ports continue transactions after a crash of the primary.

use serde::{Deserialize, Serialize};
use xenon_election::{CommitStamp, Term};
use xenon_plan::commit_search::CommitTag;

/// L9: a commit whose reply was lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitQuestion {
    /// The savepoint that was set with it.
    pub tag: CommitTag,
    /// The term of the primary to which it was sent.
    pub term: Term,
    /// The port's knowledge of the log at that time.
    pub stamp: CommitStamp,
}

/// The answer to a [`CommitQuestion`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CommitOutcome {
    /// Every later primary has the transaction.
    Committed,
    /// No later primary has it.
    NotCommitted,
    /// The port should ask again.
    Pending,
    /// No answer will come.
    #[serde(other)]
    Unknown,
}

/// The objects on a server through which a statement can do more than its text shows, or than a rollback undoes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayHazards {
    /// A user's schema has a table outside InnoDB.
    pub has_tables_without_rollback: bool,
    /// The names of the views that may call a routine or take locks, in lower case.
    pub active_views: Vec<String>,
}

/// The outcomes of the transactions that were under way at client ports when their server was lost.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct TransactionCounts {
    /// The reply to the commit was lost, and the port has confirmed it from the new primary's log.
    pub answered: u64,
    /// The transaction or the single statement has continued on the new server.
    pub replayed: u64,
    /// The client has got error 1213.
    pub given_up: u64,
    /// The client has lost its connection, and does not know whether it has committed.
    pub unknown: u64,
}

impl TransactionCounts {
    /// Adds two counts.
    #[must_use]
    pub fn plus(self, other: TransactionCounts) -> TransactionCounts {
        TransactionCounts {
            answered: self.answered.saturating_add(other.answered),
            replayed: self.replayed.saturating_add(other.replayed),
            given_up: self.given_up.saturating_add(other.given_up),
            unknown: self.unknown.saturating_add(other.unknown),
        }
    }
}
