//! A2: decides whether a transaction of a server's log continues the archive.
//!
//! MySQL logs every GTID on every server, and its sets show every hole. A MariaDB GTID stands for all lower numbers of its
//! server, the numbers jump with each term, and the servers' logs differ: a replica does not log a rolled back group or a
//! statement that changes no rows (seen on 10.11), and may never receive a `FLUSH` (I6). Two logs therefore belong to one
//! history if they agree on the transactions that have an effect.

use crate::store::Header;
use xenon_gtid::mariadb::{Position, last_of_domains, server_of, term_of, uuid_of};
use xenon_gtid::{Gtid, GtidSet};

/// A transaction in a server's log.
#[derive(Debug, Clone, Copy)]
pub struct Logged<'a> {
    /// Its GTID.
    pub gtid: Gtid,
    /// It may have changed data.
    pub has_effect: bool,
    /// The transactions that the server has logged before it.
    pub before: &'a GtidSet,
}

/// A transaction's relation to the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// The archive has the transaction, or has passed over it and needs nothing from it.
    Archived,
    /// The transaction directly follows the archive.
    Next,
    /// The log cannot extend the archive.
    Broken(Discontinuity),
}

/// The reason why a server's logs cannot extend the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Discontinuity {
    /// The next transactions were purged, precede the server's copy, or were never logged.
    Missing,
    /// The log lacks an archived change, or has one that the archive has passed over.
    Diverged,
}

/// The end of the archive, while a piece is added.
#[derive(Debug, Clone)]
pub struct Chain {
    after: GtidSet,
    required: GtidSet,
}

impl Chain {
    /// Begins after an entry.
    pub fn after(last: &Header) -> Self {
        Self { after: last.after.clone(), required: last.required().clone() }
    }

    /// Places a transaction of a server whose position is `executed`.
    pub fn place(&self, next: Logged, executed: &GtidSet) -> Place {
        let number = next.gtid.number;
        if self.after.contains(&next.gtid) {
            return Place::Archived;
        }
        let Some((domain, server_id)) = server_of(&next.gtid.uuid) else { return Place::Next };
        let end = last_in(&self.after, domain).unwrap_or(Position { domain, server_id: 0, number: 0 });
        if number <= end.number {
            return if next.has_effect { Place::Broken(Discontinuity::Diverged) } else { Place::Archived };
        }
        if number == end.number + 1 {
            return Place::Next;
        }
        let Some(previous) = last_in(next.before, domain).filter(|it| it.number <= end.number) else {
            return Place::Broken(Discontinuity::Missing);
        };
        let Some(required) = last_in(&self.required, domain) else { return Place::Next };
        let writer = uuid_of(domain, required.server_id);
        let has_logged =
            previous.number == end.number || next.before.last_number(&writer) >= Some(required.number);
        // `gtid_slave_pos` also has the last GTID that the server has executed without logging it.
        let has_executed =
            executed.last_number(&writer).is_some_and(|it| (required.number..number).contains(&it));
        let is_same_primary = server_id == end.server_id && term_of(number) == term_of(end.number);
        if has_logged || has_executed || is_same_primary {
            Place::Next
        } else {
            Place::Broken(Discontinuity::Diverged)
        }
    }

    /// Adds a transaction whose place is [`Place::Next`].
    pub fn push(&mut self, next: Logged) {
        let Gtid { uuid, number, .. } = next.gtid;
        let Some((domain, _)) = server_of(&uuid) else {
            self.after.insert(next.gtid);
            self.required.insert(next.gtid);
            return;
        };
        if last_in(&self.after, domain).is_some_and(|end| number != end.number + 1) {
            // This server has the archived data, so a later leader needs no GTID that this log lacks.
            self.required = self.required.intersect(next.before);
        }
        self.after.insert_range(uuid, None, 1, number);
        if next.has_effect {
            self.required.insert_range(uuid, None, 1, number);
        }
    }

    /// Returns whether the archive has all of `executed`.
    pub fn has_reached(&self, executed: &GtidSet) -> bool {
        self.after.contains_set(executed)
    }

    /// Returns the entry's `after` and `required`. `after` also gets the GTIDs of `executed` that the archive has passed
    /// over, so that it contains the server's position.
    pub fn finish(mut self, executed: &GtidSet) -> (GtidSet, Option<GtidSet>) {
        for uuid in executed.uuids() {
            let end = server_of(&uuid).and_then(|(domain, _)| last_in(&self.after, domain));
            if let Some((end, number)) = end.zip(executed.last_number(&uuid))
                && number <= end.number
            {
                self.after.insert_range(uuid, None, 1, number);
            }
        }
        let required = (self.required != self.after).then_some(self.required);
        (self.after, required)
    }
}

fn last_in(set: &GtidSet, domain: u32) -> Option<Position> {
    last_of_domains(set).into_iter().find(|last| last.domain == domain)
}
