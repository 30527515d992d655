//! Tracks binlog readers that are not members: change data capture (Debezium), external replicas and log archivers. The
//! agent cannot point them at a new primary, so it reports them.

use crate::brief_list;
use crate::step::brief;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use xenon_gtid::{GtidSet, Uuid};

/// The time for readers that use the service address to reconnect by themselves.
const RECONNECT_GRACE_MS: u64 = 20_000;
/// After this long, a missing reader is presumed retired or sufficiently reported.
const WARNING_EXPIRY_MS: u64 = 86_400_000;
/// Further readers are only counted.
const LISTED_MAX: usize = 5;

/// A binlog reader's account and host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Reader {
    /// The account's name.
    pub user: String,
    /// The reader's host.
    pub host: String,
}

impl fmt::Display for Reader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.user, self.host)
    }
}

/// A binlog dump session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogSession {
    /// The reader that the session belongs to.
    pub reader: Reader,
    /// The `server_uuid` that a replica announces.
    pub server_uuid: Option<Uuid>,
}

/// The other members' servers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MemberServers {
    /// The known server UUIDs.
    pub known: BTreeSet<Uuid>,
    /// How many members have not reported their `server_uuid` yet.
    pub unknown: usize,
    /// The account that members replicate with.
    pub replication_user: String,
}

impl MemberServers {
    fn may_have(&self, session: &LogSession) -> bool {
        match &session.server_uuid {
            Some(uuid) if self.known.contains(uuid) => true,
            Some(_) => self.unknown > 0 && session.reader.user == self.replication_user,
            None => false,
        }
    }
}

/// A primary's current readers and those of its predecessor.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Readers {
    /// The readers in the last observation.
    here: BTreeSet<Reader>,
    /// The previous primary's readers. This node took over at `since_ms`.
    former: BTreeSet<Reader>,
    since_ms: u64,
}

impl Readers {
    /// Records the previous primary's readers after a promotion.
    pub fn take_over(&mut self, former: &[Reader], now_ms: u64) {
        (self.former, self.since_ms) = (former.iter().cloned().collect(), now_ms);
    }

    /// Returns the outside readers seen in this observation and the previous one. One sighting is not enough, because a
    /// rebuilt member reports its new UUID shortly after it connects.
    pub fn on_observation(&mut self, sessions: &[LogSession], members: &MemberServers) -> Vec<Reader> {
        let outside = sessions.iter().filter(|session| !members.may_have(session));
        let now: BTreeSet<Reader> = outside.map(|session| session.reader.clone()).collect();
        let before = std::mem::replace(&mut self.here, now);
        self.here.intersection(&before).cloned().collect()
    }

    /// Returns the outside readers of the last observation.
    pub fn connected(&self) -> Vec<Reader> {
        self.here.iter().cloned().collect()
    }

    /// Returns the former readers that have not reconnected. The same account on a new host counts as reconnected.
    fn missing(&self) -> Vec<&Reader> {
        let mut moved: Vec<&str> =
            self.here.difference(&self.former).map(|reader| reader.user.as_str()).collect();
        let has_moved = |reader: &&Reader| {
            let at = moved.iter().position(|user| *user == reader.user);
            at.map(|at| moved.swap_remove(at)).is_some()
        };
        let (_, missing): (Vec<_>, Vec<_>) = self.former.difference(&self.here).partition(has_moved);
        missing
    }

    /// The warning about readers that have not found the new primary.
    pub fn warning(&self, now_ms: u64) -> Option<String> {
        let missing = self.missing();
        let since = now_ms.saturating_sub(self.since_ms);
        if missing.is_empty() || !(RECONNECT_GRACE_MS..WARNING_EXPIRY_MS).contains(&since) {
            return None;
        }
        Some(format!(
            "{} read the binary log of the former primary, but not of this one: repoint any external replicas and \
             change data capture that you still need, using their own GTID sets",
            brief_list(missing, LISTED_MAX)
        ))
    }
}

/// Returns the warning before a planned switchover. `lacks` has the transactions that are in this primary's binary log
/// but not in the successor's.
pub fn switchover_warning(readers: &[Reader], successor: &str, lacks: &GtidSet) -> Option<String> {
    if readers.is_empty() {
        return None;
    }
    let history = match lacks.is_empty() {
        true => String::new(),
        false => format!(
            ". {successor} has no binary log of {} (it was rebuilt, or has purged it): a reader that still needs \
             those transactions fails there with error 1236, so let it catch up first, or name another target",
            brief(lacks)
        ),
    };
    Some(format!(
        "{} read(s) this primary's binary log and is not a member: afterwards it must read that of \
         {successor}{history}",
        brief_list(readers, LISTED_MAX)
    ))
}

/// Returns the note for a failover report.
pub fn failover_note(readers: &[Reader]) -> Option<String> {
    (!readers.is_empty()).then(|| {
        format!(
            "{} read the binary log of the former primary, and must find the new one",
            brief_list(readers, LISTED_MAX)
        )
    })
}

/// Returns the warning for a rewind that removes `gtids`. A server sends a transaction to its readers before a replica has
/// acknowledged it.
pub fn rewind_warning(readers: &[Reader], gtids: &GtidSet) -> Option<String> {
    (!readers.is_empty()).then(|| {
        format!(
            "{} read the binary log of the crashed primary, and may have received {}, which the rewind discards: remove \
             these transactions from wherever they were delivered, or take a new snapshot",
            brief_list(readers, LISTED_MAX),
            brief(gtids)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(user: &str, host: &str) -> Reader {
        Reader { user: user.to_owned(), host: host.to_owned() }
    }

    fn session(user: &str, host: &str, server: Option<u8>) -> LogSession {
        let server_uuid = server.map(|number| Uuid::from_bytes([number; 16]));
        LogSession { reader: reader(user, host), server_uuid }
    }

    fn members(unknown: usize) -> MemberServers {
        MemberServers {
            known: [Uuid::from_bytes([1; 16])].into(),
            unknown,
            replication_user: "repl".to_owned(),
        }
    }

    #[test]
    fn reports_non_members_at_second_observation() {
        let sessions =
            [session("repl", "b", Some(1)), session("cdc", "x", None), session("repl", "far", Some(9))];
        let mut readers = Readers::default();
        assert!(
            readers.on_observation(&sessions, &members(0)).is_empty(),
            "one may be a member that was built anew"
        );
        assert_eq!(
            readers.on_observation(&sessions, &members(0)),
            [reader("cdc", "x"), reader("repl", "far")]
        );
        assert_eq!(
            readers.on_observation(&sessions, &members(1)),
            [reader("cdc", "x")],
            "the other may be a member's"
        );
    }

    #[test]
    fn reports_missing_readers_for_a_day() {
        let mut readers = Readers::default();
        readers.take_over(&[reader("cdc", "x"), reader("cdc", "y"), reader("far", "z")], 1_000);
        let at = |ms: u64| 1_000 + ms;
        assert_eq!(readers.warning(at(RECONNECT_GRACE_MS - 1)), None, "they have yet to notice");
        let messages = readers.warning(at(RECONNECT_GRACE_MS)).expect("a trouble");
        assert!(messages.starts_with("cdc@x, cdc@y, far@z read"), "{messages}");
        // A container that was started elsewhere.
        readers.on_observation(&[session("cdc", "new", None), session("far", "z", Some(9))], &members(0));
        let messages = readers.warning(at(RECONNECT_GRACE_MS)).expect("a trouble");
        assert!(messages.starts_with("cdc@y read"), "{messages}");
        assert_eq!(readers.warning(at(WARNING_EXPIRY_MS)), None);
    }

    #[test]
    fn warns_when_successor_lacks_binlogs() {
        let readers = [reader("cdc", "x")];
        assert_eq!(switchover_warning(&[], "b:1", &GtidSet::new()), None);
        let all_there = switchover_warning(&readers, "b:1", &GtidSet::new()).expect("a note");
        assert!(all_there.contains("cdc@x") && !all_there.contains("1236"), "{all_there}");
        let lacks = "00000000-0000-0000-0000-00000000000a:1-5".parse().expect("a set");
        assert!(
            switchover_warning(&readers, "b:1", &lacks).is_some_and(|messages| messages.contains("1236"))
        );
    }
}
