//! Decisions of the continuous archive: whether a leader continues a history (A4), and whether a log continues it (A2).

mod hold;
#[cfg(test)]
mod tests;

pub use hold::ArchiveHold;

use crate::store::{Header, History, is_later_series};
use serde::{Deserialize, Serialize};
use xenon_gtid::{Gtid, GtidSet, Uuid, mariadb};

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
    /// The version of the leader's server. Empty if an older agent has sent the position.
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
    /// The leader's data differs from the archived data, so it begins a new history.
    Fork,
    /// The leader's server is of a later series, whose statements an older backup's server may reject. It begins a new
    /// history.
    Upgrade,
    /// A later leader has written to the history, so this leader writes nothing.
    Deposed,
}

impl Committed {
    /// Compares this position with the last entry of a history.
    pub fn succession(&self, last: &Header) -> Succession {
        if last.term > self.term {
            Succession::Deposed
        } else if last.term < self.forced_in || !self.executed.contains_set(&last.after) {
            Succession::Fork
        } else if is_later_series(&self.server_version, &last.server_version) {
            Succession::Upgrade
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

/// The reason why a server's logs cannot extend the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Discontinuity {
    /// The next transactions were purged, precede the server's copy, or were never logged.
    Missing,
    /// The log has another transaction in place of an archived one.
    Diverged,
}

/// Checks that `next`, which follows `logged` in a server's log, directly follows the archive.
///
/// MySQL's sets show every hole. A MariaDB GTID stands for all lower numbers of its server, and the numbers jump with
/// each term, so only the preceding transaction proves continuity.
pub fn check_continuity(logged: &GtidSet, next: Gtid, archived: &GtidSet) -> Result<(), Discontinuity> {
    let Some((domain, _)) = mariadb::server_of(&next.uuid) else { return Ok(()) };
    let last =
        |set| mariadb::last_of_domains(set).into_iter().find(|it| it.domain == domain).map(|it| it.number);
    let end = last(archived).unwrap_or(0);
    match last(logged) {
        _ if next.number == end + 1 => Ok(()),
        Some(previous) if previous == end => Ok(()),
        Some(_) => Err(Discontinuity::Diverged),
        None => Err(Discontinuity::Missing),
    }
}
