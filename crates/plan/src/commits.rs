//! L6: detects commits that never finish, because an acknowledgement was lost or the server is stuck. Health probes
//! commit nothing, so they detect neither.

use crate::disk::Disk;
use crate::observation::ServerState;
use crate::stopwatch::Stopwatch;
use std::collections::BTreeSet;
use xenon_gtid::mariadb::{last_of_domains, uuid_of};
use xenon_gtid::{Gtid, GtidSet, Uuid};

/// An acknowledgement counts as lost if the replicas have a commit that has waited this long.
pub const ACK_LOST_AFTER_MS: u64 = 1_000;
/// If such commits still wait after this long, the server no longer receives acknowledgements.
pub const NO_ACKS_TIMEOUT_MS: u64 = 15_000;
/// The server counts as stuck if no pending commit finishes for this long on a responsive disk.
pub const STUCK_MS: u64 = 8_000;
/// The same limit if the disk may be slow, where a huge transaction legitimately takes long.
pub const STUCK_ON_SLOW_DISK_MS: u64 = 30_000;
/// Commits that wait this long for connected replicas are reported.
const UNRECEIVED_MS: u64 = 5_000;
/// Observations without progress before the sessions are read, and how often after that.
const OBSERVATIONS_PER_SAMPLE: u32 = 3;

/// Tracks the commit progress of one server process.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Commits {
    executed: Option<GtidSet>,
    /// Observations in a row that showed no progress.
    idle_observations: u32,
    /// The last observation got no answer.
    unanswered: bool,
    /// How long commits have waited for an acknowledgement, whether the replicas have them or not.
    waiting: Option<Stopwatch>,
    /// Transactions that wait for an acknowledgement, and that enough replicas are known to have.
    held: GtidSet,
    lost: Stopwatch,
    /// The wait for connected replicas that have yet to receive a client's transaction.
    unreceived: Option<Stopwatch>,
    /// Sessions that were committing in every sample since the stall began.
    stuck: BTreeSet<u64>,
    stuck_for: Stopwatch,
    binlog_bytes: Option<u64>,
}

impl Commits {
    /// Processes an observation. `held` has the transactions that enough voters have received, and is empty on a
    /// non-leader. `markers` is the UUID of the term markers.
    pub fn on_observation(&mut self, server: &ServerState, held: &GtidSet, markers: &Uuid) {
        if self.executed.as_ref() != Some(&server.executed) {
            *self = Commits {
                executed: Some(server.executed.clone()),
                binlog_bytes: self.binlog_bytes,
                // The server may have become stuck just after this progress.
                unanswered: self.unanswered,
                ..Commits::default()
            };
            return;
        }
        self.idle_observations = self.idle_observations.saturating_add(1);
        self.unanswered = false;
        let waiting =
            server.semi_sync_source.is_some_and(|source| source.enabled && source.waiting_sessions > 0);
        self.waiting = waiting.then(|| self.waiting.unwrap_or_default());
        self.held = if waiting { waiting_among(held, server, markers) } else { GtidSet::new() };
        if self.held.is_empty() {
            self.lost.reset();
        }
        let is_connected =
            server.semi_sync_source.is_some_and(|source| source.clients >= source.wait_for_replicas);
        let is_unreceived = waiting && is_connected && server.is_writable() && self.held.is_empty();
        self.unreceived = is_unreceived.then(|| self.unreceived.unwrap_or_default());
        if waiting {
            // Commits that wait for replicas, or queue behind such commits, do not mean that the server is stuck.
            self.stuck.clear();
            self.stuck_for.reset();
        }
    }

    /// Records that the agent has acknowledged the waiting commits. If they still wait, it does so again after a pause.
    pub fn on_acknowledged(&mut self) {
        self.waiting = None;
    }

    /// Records that an observation timed out, which may mean that the server is stuck.
    pub fn on_missed_observation(&mut self) {
        self.unanswered = true;
    }

    /// Records the sessions that are committing now ("waiting for handler commit").
    pub fn on_sessions(&mut self, committing: &BTreeSet<u64>) {
        let same: BTreeSet<u64> = self.stuck.intersection(committing).copied().collect();
        if same.is_empty() {
            self.stuck.clone_from(committing);
            self.stuck_for.reset();
        } else {
            self.stuck = same;
        }
    }

    /// Records the size of the current binlog. Growth counts as progress, because a huge transaction takes long.
    pub fn on_binlog(&mut self, bytes: u64) {
        if self.binlog_bytes.is_some_and(|before| before != bytes) {
            self.stuck_for.reset();
        }
        self.binlog_bytes = Some(bytes);
    }

    /// Advances the timers.
    pub fn on_tick(&mut self, now_ms: u64) {
        if let Some(waiting) = &mut self.waiting {
            waiting.tick(now_ms);
        }
        if let Some(unreceived) = &mut self.unreceived {
            unreceived.tick(now_ms);
        }
        if !self.held.is_empty() {
            self.lost.tick(now_ms);
        }
        if !self.stuck.is_empty() {
            self.stuck_for.tick(now_ms);
        }
    }

    /// Returns whether to sample the sessions now. A lack of progress usually means only that the server is idle.
    pub fn wants_sessions(&self) -> bool {
        self.unanswered
            || !self.stuck.is_empty()
            || self.idle_observations > 0 && self.idle_observations.is_multiple_of(OBSERVATIONS_PER_SAMPLE)
    }

    /// Returns whether commits have waited for seconds for replicas that are connected and still receiving.
    pub fn wait_for_receivers(&self) -> bool {
        self.unreceived.is_some_and(|wait| wait.waited_ms() >= UNRECEIVED_MS)
    }

    /// Returns whether commits have waited for longer than an acknowledgement takes.
    pub fn are_overdue(&self) -> bool {
        self.waiting.is_some_and(|wait| wait.waited_ms() >= ACK_LOST_AFTER_MS)
    }

    /// Returns the transactions whose acknowledgements were lost.
    pub fn unreleased(&self) -> Option<&GtidSet> {
        (self.are_overdue() && !self.held.is_empty()).then_some(&self.held)
    }

    /// Returns the kind of stall, once it has exceeded its limit.
    pub fn stall(&self, disk: &Disk) -> Option<CommitStall> {
        if self.lost.waited_ms() >= NO_ACKS_TIMEOUT_MS {
            return Some(CommitStall::NoAcknowledgements { waited_ms: self.lost.waited_ms() });
        }
        let bound_ms = if disk.is_responsive() { STUCK_MS } else { STUCK_ON_SLOW_DISK_MS };
        let waited_ms = self.stuck_for.waited_ms();
        (waited_ms >= bound_ms).then_some(CommitStall::Stuck { sessions: self.stuck.len(), waited_ms })
    }
}

/// Returns the transactions of `held` whose commits wait.
fn waiting_among(held: &GtidSet, server: &ServerState, markers: &Uuid) -> GtidSet {
    if server.waits_for_one {
        // MariaDB shows waiting commits as executed. Commits finish in order, so the last one waits as long as any does.
        let last: GtidSet = last_of_domains(&server.executed)
            .iter()
            .map(|last| Gtid::untagged(uuid_of(last.domain, last.server_id), last.number))
            .collect();
        return if held.contains_set(&last) { last } else { GtidSet::new() };
    }
    // Only the server's own transactions and markers can be waiting.
    let missing = held.subtract(&server.executed);
    missing.only_uuid(&server.server_uuid).union(&missing.only_uuid(markers))
}

/// A commit stall that is not expected to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitStall {
    /// Enough voters have the waiting commits, but the server receives no acknowledgements.
    NoAcknowledgements {
        /// How long they have waited, milliseconds.
        waited_ms: u64,
    },
    /// The server accepts statements but finishes no commit, and the disk is not the cause.
    Stuck {
        /// How many sessions are stuck.
        sessions: usize,
        /// How long they have been stuck, milliseconds.
        waited_ms: u64,
    },
}
