//! L2: locks of clients that a promotion waits for.
//!
//! On a replica, clients may lock what its applier needs: for a backup, by a long query before an ALTER, by SELECT …
//! FOR SHARE. Such a session is ended only when a promotion waits for that replica. On the primary, a session that keeps
//! all writes waiting is named and left alone.

use crate::warning::{Code, Warning};
use std::collections::BTreeSet;

/// Somebody waits for a lock, and a client's session has it, or stands before it in the queue.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LockWait {
    /// The applier waits, or the agent.
    pub ours: bool,
    /// What is locked, as `metadata_locks.OBJECT_TYPE` says it, or `ROW`.
    pub object: String,
    /// The name of what is locked; empty where it is the whole server.
    pub name: String,
    /// The kind of lock that is waited for, as `LOCK_TYPE` says it, or `ROW`, `FLUSH`, `STOP`.
    pub wanted: String,
    /// The kind of lock that the client has.
    pub held: String,
    /// The client has the lock; else it waits for it, too.
    pub granted: bool,
    /// The client's session.
    pub session: u64,
    /// The client's account and host.
    pub client: String,
}

/// A lock of InnoDB's.
const ROW: &str = "ROW";
/// FLUSH TABLES waits until a table's old definition is used no more, and whoever wants the table waits behind it.
const FLUSH: &str = "FLUSH";
/// An applier is to be stopped.
const STOP: &str = "STOP";

/// Kinds that go before ordinary statements, which came later.
const GO_FIRST: [&str; 4] = ["SHARED", "SHARED_NO_WRITE", "SHARED_NO_READ_WRITE", "EXCLUSIVE"];

/// Whether a lock of one kind keeps one of another kind waiting (`m_granted_incompatible` in MySQL's `sql/mdl.cc`).
fn keeps_waiting(held: &str, wanted: &str) -> bool {
    let is_strong = ["SHARED_NO_WRITE", "SHARED_NO_READ_WRITE", "EXCLUSIVE"].contains(&held);
    let is_writing = ["SHARED_WRITE", "SHARED_WRITE_LOW_PRIO"].contains(&held);
    match wanted {
        // Of the whole server.
        "INTENTION_EXCLUSIVE" => ["SHARED", "EXCLUSIVE"].contains(&held),
        // Of a table.
        "SHARED" | "SHARED_HIGH_PRIO" => held == "EXCLUSIVE",
        "SHARED_READ" => is_strong && held != "SHARED_NO_WRITE",
        "SHARED_WRITE" | "SHARED_WRITE_LOW_PRIO" => is_strong || held == "SHARED_READ_ONLY",
        "SHARED_UPGRADABLE" => is_strong || held == wanted,
        "SHARED_NO_WRITE" => is_strong || is_writing || held == "SHARED_UPGRADABLE",
        "SHARED_NO_READ_WRITE" => !["SHARED", "SHARED_HIGH_PRIO"].contains(&held),
        "EXCLUSIVE" => true,
        _ => false,
    }
}

impl LockWait {
    /// Without that session it would not be waited for, or not for this.
    fn is_in_the_way(&self) -> bool {
        if [ROW, FLUSH, STOP].contains(&self.wanted.as_str()) {
            return self.granted;
        }
        let is_ordinary = !GO_FIRST.contains(&self.wanted.as_str()) && self.wanted != "SHARED_UPGRADABLE";
        let goes_first = is_ordinary && GO_FIRST.contains(&self.held.as_str());
        (self.granted || goes_first) && keeps_waiting(&self.held, &self.wanted)
    }

    fn is_of_all_writes(&self) -> bool {
        ["GLOBAL", "COMMIT"].contains(&self.object.as_str())
    }

    fn what(&self) -> String {
        match self.object.as_str() {
            "GLOBAL" | "COMMIT" => "FLUSH TABLES WITH READ LOCK".to_owned(),
            "BACKUP LOCK" => "LOCK INSTANCE FOR BACKUP".to_owned(),
            ROW => "a lock on rows".to_owned(),
            _ => format!("a lock on {}", self.name),
        }
    }
}

/// A session that a promotion waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InTheWay {
    /// The session's number on the server.
    pub session: u64,
    /// The sentence for the log; empty when it was reported before.
    pub told: String,
}

/// What was in the way of one promotion.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HeldUp {
    last: BTreeSet<u64>,
    told: BTreeSet<u64>,
}

impl HeldUp {
    /// Who waits for what now. Gives the sessions to be ended: those that were in the way the last time, too, for most
    /// locks are gone in a moment.
    pub fn on_observation(&mut self, waits: &[LockWait]) -> Vec<InTheWay> {
        let found: Vec<&LockWait> = waits.iter().filter(|wait| wait.ours && wait.is_in_the_way()).collect();
        let now: BTreeSet<u64> = found.iter().map(|wait| wait.session).collect();
        let stay: Vec<u64> = now.intersection(&self.last).copied().collect();
        self.last = now;
        let in_the_way = |session: u64| {
            let wait =
                found.iter().find(|wait| wait.session == session).filter(|_| self.told.insert(session));
            let told = wait.map(|wait| {
                format!(
                    "session {session} of {} holds {}, which the new primary's promotion waits for: session killed",
                    wait.client,
                    wait.what()
                )
            });
            InTheWay { session, told: told.unwrap_or_default() }
        };
        stay.into_iter().map(in_the_way).collect()
    }
}

/// Who keeps all writes of an open primary waiting, for an operator.
pub fn holds_all_writes(waits: &[LockWait]) -> Option<Warning> {
    let wait = waits.iter().find(|wait| wait.is_of_all_writes() && wait.is_in_the_way())?;
    let LockWait { session, client, .. } = wait;
    let message = format!(
        "all writes wait for session {session} of {client}, which holds {}, for a backup perhaps. They go on when it \
         releases that; to end it, on the primary: KILL {session}",
        wait.what()
    );
    Some(Code::WritesLocked.warning(message).about(client))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait(object: &str, wanted: &str, held: &str) -> LockWait {
        LockWait {
            ours: true,
            object: object.to_owned(),
            name: "app.t".to_owned(),
            wanted: wanted.to_owned(),
            held: held.to_owned(),
            granted: true,
            session: 7,
            client: "backup@db1".to_owned(),
        }
    }

    #[test]
    fn whoever_holds_a_promotion_up_is_ended_at_the_second_look_and_told_once() {
        let mut held_up = HeldUp::default();
        let lock = wait("GLOBAL", "INTENTION_EXCLUSIVE", "SHARED");
        assert_eq!(held_up.on_observation(std::slice::from_ref(&lock)), []);
        let other = LockWait { session: 8, ..lock.clone() };
        let ended = held_up.on_observation(&[lock.clone(), other]);
        assert_eq!(ended.len(), 1, "{ended:?}");
        assert!(
            ended[0].session == 7 && ended[0].told.contains("session 7 of backup@db1 holds FLUSH TABLES")
        );
        let again = held_up.on_observation(std::slice::from_ref(&lock));
        assert_eq!(again, [InTheWay { session: 7, told: String::new() }], "KILL takes a moment");
        // A client that waits for another one is not the promotion's business.
        let theirs = LockWait { ours: false, ..lock };
        assert_eq!(
            (held_up.on_observation(std::slice::from_ref(&theirs)), held_up.on_observation(&[theirs])),
            (vec![], vec![])
        );
    }

    #[test]
    fn only_those_that_are_in_the_way() {
        for (object, wanted, held, granted, expected) in [
            ("GLOBAL", "INTENTION_EXCLUSIVE", "SHARED", true, true),
            ("GLOBAL", "INTENTION_EXCLUSIVE", "SHARED", false, true),
            ("GLOBAL", "INTENTION_EXCLUSIVE", "INTENTION_EXCLUSIVE", true, false),
            // A query in an open transaction before an ALTER, and one that came after it.
            ("TABLE", "EXCLUSIVE", "SHARED_READ", true, true),
            ("TABLE", "EXCLUSIVE", "SHARED_READ", false, false),
            // LOCK TABLES … READ and … WRITE; the latter waits itself, and goes before the applier.
            ("TABLE", "SHARED_WRITE", "SHARED_READ_ONLY", true, true),
            ("TABLE", "SHARED_WRITE", "SHARED_READ_ONLY", false, false),
            ("TABLE", "SHARED_WRITE", "SHARED_NO_READ_WRITE", false, true),
            ("TABLE", "SHARED_WRITE", "SHARED_READ", true, false),
            ("TABLE", FLUSH, "SHARED_READ", true, true),
            (ROW, ROW, ROW, true, true),
            ("BACKUP LOCK", STOP, "SHARED", true, true),
        ] {
            let wait = LockWait { granted, ..wait(object, wanted, held) };
            assert_eq!(wait.is_in_the_way(), expected, "{wait:?}");
        }
    }

    #[test]
    fn a_read_lock_on_the_primary_is_named() {
        let backup = LockWait { ours: false, ..wait("GLOBAL", "INTENTION_EXCLUSIVE", "SHARED") };
        assert!(holds_all_writes(&[backup]).is_some_and(|told| told.message.contains("KILL 7")));
        assert_eq!(holds_all_writes(&[wait("TABLE", "SHARED_WRITE", "SHARED_READ_ONLY")]), None);
    }
}
