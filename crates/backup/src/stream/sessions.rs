//! Decides from a donor's process list whether a backup tool stalls its clients.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// With the polling interval and the time to end the tool, a client waits less than 2 s.
const WAIT_MAX: Duration = Duration::from_millis(1200);

/// The reason why a session waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    Nothing,
    /// A lock on the whole server, which ends with the tool's session.
    GlobalLock,
    /// A table flush, which ends only when the statements that use the table have ended.
    Flush,
    /// A replica's acknowledgement of its commit.
    Acknowledgement,
    Other,
}

impl Wait {
    /// Parses the `STATE` column.
    pub(super) fn of_state(state: &str) -> Self {
        match state {
            "Waiting for global read lock"
            | "Waiting for commit lock"
            | "Waiting for backup lock"
            | "Waiting for binlog lock" => Self::GlobalLock,
            "Waiting for table flush" => Self::Flush,
            "User lock" => Self::Other,
            _ if state.starts_with("Waiting for semi-sync ACK") => Self::Acknowledgement,
            _ if state.starts_with("Waiting for") => Self::Other,
            _ => Self::Nothing,
        }
    }
}

/// Who runs a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    Client,
    Applier,
    /// The backup tool, which is taking a lock.
    Tool,
}

/// A session that is running a statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Session {
    pub(super) id: u64,
    pub(super) user: String,
    pub(super) owner: Owner,
    pub(super) wait: Wait,
    /// The age of the statement. The server subtracts whole seconds.
    pub(super) seconds: u64,
}

impl Session {
    /// Even the shortest statement has an age of 1 if the clock has passed a whole second meanwhile.
    pub(super) fn has_run_for_a_second(&self) -> bool {
        self.seconds > 1
    }

    fn waits_for_tool(&self) -> bool {
        self.owner != Owner::Tool && matches!(self.wait, Wait::GlobalLock | Wait::Flush)
    }

    /// A lock only delays an applier until the tool has finished, but a flush can stop it for much longer.
    fn is_stalled(&self) -> bool {
        self.waits_for_tool() && (self.owner == Owner::Client || self.wait == Wait::Flush)
    }
}

/// Returns whether a client or an applier waits, so that the tool should finish as fast as it can.
pub(super) fn is_anyone_waiting(sessions: &[Session]) -> bool {
    sessions.iter().any(Session::waits_for_tool)
}

/// Returns the client's statement that a lock most likely waits for.
pub(super) fn longest_statement(sessions: &[Session]) -> Option<&Session> {
    let is_running = |session: &&Session| session.owner == Owner::Client && !session.waits_for_tool();
    sessions.iter().filter(is_running).filter(|session| session.seconds > 0).max_by_key(|it| it.seconds)
}

/// Returns the statements that the tool's table flush waits for. They only read, because the lock precedes the flush.
pub(super) fn holding_up_flush(sessions: &[Session]) -> Vec<&Session> {
    let is_flush = |session: &&Session| session.owner == Owner::Tool && session.wait == Wait::Flush;
    let Some(flush) = sessions.iter().find(is_flush) else { return Vec::new() };
    let is_older = |session: &&Session| session.seconds >= flush.seconds.max(1);
    let is_running = |session: &&Session| session.owner == Owner::Client && session.wait == Wait::Nothing;
    sessions.iter().filter(is_running).filter(is_older).collect()
}

/// The time since which each stalled session has been waiting.
#[derive(Debug, Default)]
pub(super) struct Stalls {
    since: BTreeMap<u64, Instant>,
}

impl Stalls {
    /// Takes the next process list, and returns whether the tool must give way.
    pub(super) fn on_sessions(&mut self, now: Instant, sessions: &[Session]) -> bool {
        let stalled = sessions.iter().filter(|session| session.is_stalled());
        let since = |session: &Session| (session.id, self.since.get(&session.id).copied().unwrap_or(now));
        self.since = stalled.map(since).collect();
        // W4.20: such commits wait for the replica that is being copied. Ending the copy would prolong their wait.
        let lacks_replica = sessions.iter().any(|it| it.wait == Wait::Acknowledgement && it.seconds > 0);
        !lacks_replica && self.since.values().any(|since| now - *since >= WAIT_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn session(id: u64, owner: Owner, state: &str, seconds: u64) -> Session {
        Session { id, user: "app".to_owned(), owner, wait: Wait::of_state(state), seconds }
    }

    #[test]
    fn the_tool_gives_way_only_to_a_lasting_stall() {
        let client = session(1, Owner::Client, "Waiting for commit lock", 0);
        let unacknowledged = session(2, Owner::Client, "Waiting for semi-sync ACK from slave", 3);
        let applier = |state| session(3, Owner::Applier, state, 0);
        for (sessions, gives_way) in [
            (vec![client.clone()], true),
            (vec![client.clone(), unacknowledged], false),
            (vec![applier("Waiting for global read lock")], false),
            (vec![applier("Waiting for table flush")], true),
            (vec![session(4, Owner::Tool, "Waiting for global read lock", 9)], false),
            (vec![session(5, Owner::Client, "Waiting for table metadata lock", 9)], false),
        ] {
            let mut stalls = Stalls::default();
            let began = Instant::now();
            assert!(!stalls.on_sessions(began, &sessions));
            assert_eq!(stalls.on_sessions(began + WAIT_MAX, &sessions), gives_way, "{sessions:?}");
        }
        let mut stalls = Stalls::default();
        let began = Instant::now();
        let waiting = [client];
        stalls.on_sessions(began, &waiting);
        stalls.on_sessions(began + WAIT_MAX / 2, &[]);
        assert!(!stalls.on_sessions(began + WAIT_MAX, &waiting), "two short waits do not add up");
    }

    #[test]
    fn only_older_running_statements_hold_up_a_flush() {
        let mut sessions = vec![
            session(1, Owner::Client, "Sending data", 2),
            session(2, Owner::Client, "Sending data", 0),
            session(3, Owner::Client, "Waiting for table flush", 2),
            session(4, Owner::Client, "User lock", 90),
        ];
        assert!(holding_up_flush(&sessions).is_empty(), "the flush is somebody else's");
        sessions.push(session(5, Owner::Tool, "Waiting for table flush", 2));
        assert_eq!(holding_up_flush(&sessions), [&sessions[0]]);
    }
}
