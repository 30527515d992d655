//! L9: finds tagged commits in a binary log, and knows when enough of the log has been read to call one absent.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use xenon_gtid::{Gtid, GtidSet, mariadb};

const PREFIX: &str = "xenon_";
/// A search that meets more tags calls no commit absent. They take about 30 MB.
const TAGS_MAX: usize = 1_000_000;

/// The name of the savepoint that a client port sets before a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CommitTag {
    /// A random number for each start of a port.
    pub port: u64,
    /// Counts that port's commits.
    pub number: u64,
}

impl fmt::Display for CommitTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{:016x}_{:x}", self.port, self.number)
    }
}

impl CommitTag {
    /// Returns whether the text begins with a tag's name.
    pub fn begins(text: &[u8]) -> bool {
        let shortest_bytes = CommitTag { port: 0, number: 0 }.to_string().len();
        let name = text.get(..shortest_bytes).and_then(|name| str::from_utf8(name).ok());
        name.and_then(CommitTag::parse).is_some()
    }

    /// Parses a whole name.
    pub fn parse(name: &str) -> Option<CommitTag> {
        let (port, number) = name.strip_prefix(PREFIX)?.split_once('_')?;
        Some(CommitTag {
            port: u64::from_str_radix(port, 16).ok()?,
            number: u64::from_str_radix(number, 16).ok()?,
        })
    }
}

/// The result of a search so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Found {
    /// The log has the tag.
    Yes,
    /// Every transaction that could be the commit has been read, and none has the tag.
    No,
    /// The commit could be in an earlier part of the log.
    ReadEarlier,
    /// Reading more would not decide it.
    Unknown,
}

/// Collects the end of a log. The caller reads whole parts, each directly before the previous one.
#[derive(Debug)]
pub struct CommitSearch {
    /// The server's transactions before the first part was read.
    executed: GtidSet,
    read: GtidSet,
    /// MariaDB: for each domain, the highest number that an unread transaction can have.
    unread_until: BTreeMap<u32, u64>,
    tags: BTreeSet<CommitTag>,
}

impl CommitSearch {
    /// Begins a search on a server that has executed these transactions.
    pub fn new(executed: GtidSet) -> CommitSearch {
        let ends = mariadb::last_of_domains(&executed);
        let unread_until = ends.into_iter().map(|end| (end.domain, end.number)).collect();
        CommitSearch { executed, read: GtidSet::new(), unread_until, tags: BTreeSet::new() }
    }

    /// Takes the start of a transaction.
    pub fn on_transaction(&mut self, gtid: Gtid) {
        match mariadb::server_of(&gtid.uuid) {
            Some((domain, _)) => self.limit_unread(domain, gtid.number.saturating_sub(1)),
            None => _ = self.read.insert(gtid),
        }
    }

    /// Takes a file's list of the transactions in earlier files.
    pub fn on_previous(&mut self, previous: &GtidSet) {
        for end in mariadb::last_of_domains(previous) {
            self.limit_unread(end.domain, end.number);
        }
    }

    /// Takes the name of a savepoint.
    pub fn on_savepoint(&mut self, name: &str) {
        if self.tags.len() < TAGS_MAX {
            self.tags.extend(CommitTag::parse(name));
        }
    }

    fn limit_unread(&mut self, domain: u32, number: u64) {
        self.unread_until.entry(domain).and_modify(|until| *until = number.min(*until));
    }

    /// Looks for a commit that is none of the `preceding` transactions.
    pub fn find(&self, tag: CommitTag, preceding: &GtidSet) -> Found {
        if self.tags.contains(&tag) {
            Found::Yes
        } else if self.tags.len() >= TAGS_MAX {
            Found::Unknown
        } else if self.has_read_all_after(preceding) {
            Found::No
        } else {
            Found::ReadEarlier
        }
    }

    /// MySQL's sets name each transaction, so the order of the log does not matter. MariaDB's sets include numbers that
    /// were never used, but the numbers of a domain grow throughout the log.
    fn has_read_all_after(&self, preceding: &GtidSet) -> bool {
        if self.unread_until.is_empty() {
            return self.read.contains_set(&self.executed.subtract(preceding));
        }
        let ends = mariadb::last_of_domains(preceding);
        let end_of = |domain: u32| ends.iter().find(|end| end.domain == domain).map_or(0, |end| end.number);
        self.unread_until.iter().all(|(domain, until)| *until <= end_of(*domain))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa";
    const TAG: CommitTag = CommitTag { port: 7, number: 255 };

    fn mysql(numbers: &str) -> GtidSet {
        format!("{A}:{numbers}").parse().unwrap()
    }

    fn of_mariadb(list: &str) -> GtidSet {
        mariadb::set_of(list).unwrap()
    }

    #[test]
    fn only_the_whole_name_is_the_tag() {
        assert_eq!(TAG.to_string(), "xenon_0000000000000007_ff");
        let mut search = CommitSearch::new(mysql("1"));
        for name in ["xenon_0000000000000007_f", "xenon_0000000000000007_ff0", "my_xenon_0000000000000007_ff"]
        {
            search.on_savepoint(name);
        }
        assert_eq!(search.find(TAG, &mysql("1")), Found::No);
        search.on_savepoint(&TAG.to_string());
        assert_eq!(search.find(TAG, &mysql("1")), Found::Yes);
    }

    #[test]
    fn mysql_needs_every_later_transaction_in_any_order() {
        let mut search = CommitSearch::new(mysql("1-6"));
        for number in [6, 2, 5, 4] {
            assert_eq!(search.find(TAG, &mysql("1-3")), Found::ReadEarlier, "before {number}");
            search.on_transaction(format!("{A}:{number}").parse().unwrap());
        }
        assert_eq!(search.find(TAG, &mysql("1-3")), Found::No);
        search.on_previous(&mysql("1"));
        assert_eq!(search.find(TAG, &mysql("1-2")), Found::ReadEarlier, "3 came with a copy");
    }

    #[test]
    fn mariadb_needs_each_domain_back_to_the_stamp() {
        let stamp = of_mariadb("0-1-100,5-9-20");
        let mut search = CommitSearch::new(of_mariadb("0-1-102,0-2-5000,5-9-22"));
        for (domain, server_id, number) in [(0, 2, 5000), (0, 1, 102), (0, 1, 101), (5, 9, 22)] {
            search.on_transaction(Gtid::untagged(mariadb::uuid_of(domain, server_id), number));
            assert_eq!(search.find(TAG, &stamp), Found::ReadEarlier, "after {number}");
        }
        search.on_previous(&GtidSet::new());
        assert_eq!(search.find(TAG, &stamp), Found::ReadEarlier, "a log that was reset proves nothing");
        search.on_previous(&of_mariadb("0-1-100,5-9-20"));
        assert_eq!(search.find(TAG, &stamp), Found::No);
        assert_eq!(search.find(TAG, &of_mariadb("0-1-99,5-9-20")), Found::ReadEarlier);
    }

    #[test]
    fn too_many_tags_leave_the_outcome_unknown() {
        let mut search = CommitSearch::new(mysql("1"));
        search.tags = (0..TAGS_MAX as u64).map(|number| CommitTag { port: 1, number }).collect();
        search.on_savepoint(&TAG.to_string());
        assert_eq!(search.find(TAG, &mysql("1")), Found::Unknown);
    }
}
