//! Dates the start of hung commits for the reports. A server answers probes all the while, so they cannot tell.

use crate::disk::Disk;
use crate::observation::ServerState;
use xenon_gtid::GtidSet;

/// Tracks the last time at which one server is known to have kept up with its commits.
#[derive(Debug, Default)]
pub struct CommitClock {
    /// The time and the finished commits of the last observation.
    observed: Option<(u64, Finished)>,
    last_good_ms: Option<u64>,
    /// The last observation has failed, or has found commits that wait for replicas and no progress.
    is_blocked: bool,
    /// A sample since the last progress has found sessions that commit.
    has_committing_sessions: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum Finished {
    Transactions(GtidSet),
    /// MariaDB shows waiting commits as executed, but its position moves only when they finish.
    Position(String, u64),
}

impl CommitClock {
    /// Takes an observation.
    pub fn on_observation(&mut self, now_ms: u64, server: &ServerState) {
        let finished = if server.waits_for_one && !server.binlog_file.is_empty() {
            Finished::Position(server.binlog_file.clone(), server.binlog_position)
        } else {
            Finished::Transactions(server.executed.clone())
        };
        match &self.observed {
            Some((_, before)) if *before == finished => {
                self.is_blocked = server.semi_sync_source.is_some_and(|source| source.waiting_sessions > 0);
            }
            // The last commit may have finished just after the previous observation.
            previous => {
                let last_good_ms = previous.as_ref().map_or(now_ms, |(at_ms, _)| *at_ms);
                *self = Self { last_good_ms: Some(last_good_ms), ..Self::default() };
            }
        }
        self.observed = Some((now_ms, finished));
    }

    /// Records that an observation timed out, as it does behind a commit that holds the binary log.
    pub fn on_missed_observation(&mut self) {
        self.is_blocked = true;
    }

    /// Takes a sample of the sessions, which follows an observation without progress.
    pub fn on_sessions(&mut self, are_committing: bool) {
        self.has_committing_sessions = are_committing;
        if !are_committing && !self.is_blocked {
            self.last_good_ms = self.observed.as_ref().map(|(at_ms, _)| *at_ms);
        }
    }

    /// If commits appear to hang, returns the earliest time at which that can have begun.
    pub fn hung_since_ms(&self, disk: &Disk) -> Option<u64> {
        let is_hung = self.is_blocked || self.has_committing_sessions || disk.cannot_serve().is_some();
        if is_hung { self.last_good_ms } else { None }
    }
}
