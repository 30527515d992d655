//! Decisions of the continuous archive: whether a leader continues a history (A4), and whether a log continues it (A2).

mod chain;
mod hold;
#[cfg(test)]
mod tests;

pub use chain::{Chain, Discontinuity, Logged, Place};
pub use hold::ArchiveHold;

use crate::store::{Header, History, is_later_series};
use serde::{Deserialize, Serialize};
use xenon_gtid::{GtidSet, Uuid, mariadb};

/// A1: a position of the primary that every later leader will have.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Committed {
    /// The cluster's UUID.
    pub cluster: Uuid,
    /// The term of the last forced election (C6), or 0.
    pub forced_in: u64,
    /// The leader's term.
    pub term: u64,
    /// The transactions, as [`logged_form`] returns them.
    pub executed: GtidSet,
    /// The server's `gtid_purged`.
    pub purged: GtidSet,
    /// The position includes every commit that finished before this time, in Unix milliseconds.
    pub unix_ms: u64,
    /// The version of the leader's server.
    #[serde(default)]
    pub server_version: String,
}

/// Returns a set as binary logs show it: on MariaDB, without the UUID that stands for the term markers.
pub fn logged_form(set: &GtidSet) -> GtidSet {
    if mariadb::last_term(set).is_some() { mariadb::without_terms(set) } else { set.clone() }
}

/// A leader's relation to the newest history of its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Succession {
    /// The leader appends to the history.
    Continue,
    /// The leader begins a new history.
    End(HistoryEnd),
    /// A later leader has written to the history, so this leader writes nothing.
    Deposed,
}

/// The reason why a history ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HistoryEnd {
    /// C6.
    #[error("an election was forced, and the new primary may lack archived transactions")]
    Forced,
    /// The leader's position lacks a part of the archive.
    #[error("the primary lacks archived transactions")]
    Lacking,
    /// See [`Discontinuity::Diverged`].
    #[error("the primary's binary log has other transactions than the archive")]
    Diverged,
    /// The server of an older backup may reject the new statements.
    #[error("the primary's server is of a later series")]
    Upgrade,
    /// A4.4.
    #[error("this cluster was made from its data, and has taken over the store")]
    Takeover,
}

impl Committed {
    /// Compares this position with the last entry of a history.
    pub fn succession(&self, last: &Header) -> Succession {
        if last.term > self.term {
            Succession::Deposed
        } else if last.term < self.forced_in {
            Succession::End(HistoryEnd::Forced)
        } else if !self.executed.contains_set(last.required()) {
            Succession::End(HistoryEnd::Lacking)
        } else if is_later_series(&self.server_version, &last.server_version) {
            Succession::End(HistoryEnd::Upgrade)
        } else {
            Succession::Continue
        }
    }

    /// Returns the header of the entry that follows `last` and ends at `after`.
    pub fn next_header(&self, last: &Header, after: GtidSet, complete_until_ms: u64) -> Header {
        // A mixed cluster that fails over to its older series stays in the same history.
        let keeps_version =
            self.server_version.is_empty() || is_later_series(&last.server_version, &self.server_version);
        Header {
            number: last.number + 1,
            term: self.term,
            before: last.after.clone(),
            after,
            complete_until_ms: complete_until_ms.max(last.complete_until_ms),
            server_version: if keeps_version { &last.server_version } else { &self.server_version }.clone(),
            ..Header::default()
        }
    }

    /// Returns a history that begins at this position, after the store's newest one.
    pub fn new_history(&self, newest: Option<&History>, parent: Option<String>) -> History {
        History {
            id: History::id_after(newest),
            cluster: self.cluster,
            term: self.term,
            parent,
            start: self.executed.clone(),
            unix_ms: self.unix_ms,
            server_version: self.server_version.clone(),
            ..History::default()
        }
    }
}
