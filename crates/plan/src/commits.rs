//! L6: commits that do not end. Two kinds: their acknowledgement was lost, or the server itself is wedged. Neither is
//! seen by a probe, which commits nothing.

use crate::disk::Disk;
use crate::observation::ServerState;
use crate::patience::Patience;
use std::collections::BTreeSet;
use xenon_gtid::{Gtid, GtidSet, Uuid};

/// An acknowledgement that is missing for so long, though the replicas have what waits for it, has been lost.
pub const LOST_MS: u64 = 3_000;
/// When releasing them has not helped until then, this server does not get its acknowledgements any more.
pub const DEAF_MS: u64 = 15_000;
/// The same commits under way for so long, and none has ended meanwhile, though the disk answers quickly.
pub const WEDGED_MS: u64 = 8_000;
/// When it is not known whether the disk does: a huge transaction on a slow one takes long and is no wedge.
pub const WEDGED_UNSURE_MS: u64 = 30_000;
/// Commits that wait this long for connected replicas are reported.
const UNRECEIVED_MS: u64 = 5_000;
/// Observations without progress before the sessions are read, and how often after that.
const OBSERVATIONS: u32 = 3;

/// Whether commits make progress on one server process.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Commits {
    executed: Option<GtidSet>,
    /// Observations in a row that showed no progress.
    idle_observations: u32,
    /// The last observation got no answer.
    unanswered: bool,
    /// Transactions that wait for an acknowledgement, and that enough replicas are known to have.
    held: GtidSet,
    lost: Patience,
    /// The wait for connected replicas that have yet to receive a client's transaction.
    unreceived: Option<Patience>,
    /// Sessions that were seen committing every time since.
    stuck: BTreeSet<u64>,
    wedged: Patience,
    binlog_bytes: Option<u64>,
}

impl Commits {
    /// An observation has ended. `held`: what at least so many voters report to have as this server's commits wait
    /// for; empty when this server does not lead. `markers`: the UUID of the markers.
    pub fn on_observation(&mut self, server: &ServerState, held: &GtidSet, markers: &Uuid) {
        if self.executed.as_ref() != Some(&server.executed) {
            *self = Commits {
                executed: Some(server.executed.clone()),
                binlog_bytes: self.binlog_bytes,
                // What had no answer may be stuck since just after that progress.
                unanswered: self.unanswered,
                ..Commits::default()
            };
            return;
        }
        self.idle_observations = self.idle_observations.saturating_add(1);
        self.unanswered = false;
        let waiting =
            server.semi_sync_source.is_some_and(|source| source.enabled && source.waiting_sessions > 0);
        // Nothing but its own transactions and markers waits at it.
        let missing = match waiting {
            true if server.waits_for_one => {
                last_own(server).filter(|gtid| held.contains(gtid)).into_iter().collect()
            }
            true => held.subtract(&server.executed),
            false => GtidSet::new(),
        };
        let unheard = missing.only_uuid(&server.server_uuid).union(&missing.only_uuid(markers));
        if self.held.is_empty() || unheard.is_empty() {
            self.held = unheard;
            self.lost.reset();
        }
        let is_connected =
            server.semi_sync_source.is_some_and(|source| source.clients >= source.wait_for_replicas);
        let is_unreceived = waiting && is_connected && server.is_writable() && self.held.is_empty();
        self.unreceived = is_unreceived.then(|| self.unreceived.unwrap_or_default());
        if waiting {
            // They wait for replicas, and those behind them for them: that is no wedge.
            self.stuck.clear();
            self.wedged.reset();
        }
    }

    /// An observation has got no answer in time. One that is wedged may not even answer that.
    pub fn on_missed_observation(&mut self) {
        self.unanswered = true;
    }

    /// Which sessions are committing at this moment ("waiting for handler commit").
    pub fn on_sessions(&mut self, committing: &BTreeSet<u64>) {
        let same: BTreeSet<u64> = self.stuck.intersection(committing).copied().collect();
        if same.is_empty() {
            self.stuck.clone_from(committing);
            self.wedged.reset();
        } else {
            self.stuck = same;
        }
    }

    /// The size of the binlog that is being written. One that grows is progress: a huge transaction takes its time.
    pub fn on_binlog(&mut self, bytes: u64) {
        if self.binlog_bytes.is_some_and(|before| before != bytes) {
            self.wedged.reset();
        }
        self.binlog_bytes = Some(bytes);
    }

    /// Time goes by.
    pub fn on_tick(&mut self, now_ms: u64) {
        if let Some(unreceived) = &mut self.unreceived {
            unreceived.pass(now_ms);
        }
        if !self.held.is_empty() {
            self.lost.pass(now_ms);
        }
        if !self.stuck.is_empty() {
            self.wedged.pass(now_ms);
        }
    }

    /// Whether the sessions should be read now. Nothing was executed between some observations: mostly because nothing
    /// was to be.
    pub fn wants_sessions(&self) -> bool {
        self.unanswered
            || !self.stuck.is_empty()
            || self.idle_observations > 0 && self.idle_observations.is_multiple_of(OBSERVATIONS)
    }

    /// Returns whether commits have waited for seconds for replicas that are connected and still receiving.
    pub fn wait_for_receivers(&self) -> bool {
        self.unreceived.is_some_and(|wait| wait.waited_ms() >= UNRECEIVED_MS)
    }

    /// What waits for acknowledgements that were lost.
    pub fn unreleased(&self) -> Option<&GtidSet> {
        (self.lost.waited_ms() >= LOST_MS && !self.held.is_empty()).then_some(&self.held)
    }

    /// This server gets no acknowledgements any more, or commits nothing; for so long, milliseconds.
    pub fn stand_still(&self, disk: &Disk) -> Option<Standstill> {
        if self.lost.waited_ms() >= DEAF_MS {
            return Some(Standstill::Deaf { waited_ms: self.lost.waited_ms() });
        }
        let bound_ms = if disk.is_quick() { WEDGED_MS } else { WEDGED_UNSURE_MS };
        let waited_ms = self.wedged.waited_ms();
        (waited_ms >= bound_ms).then_some(Standstill::Wedged { sessions: self.stuck.len(), waited_ms })
    }
}

/// MariaDB shows as executed what waits. Commits end in their order, so this one waits as long as any does.
fn last_own(server: &ServerState) -> Option<Gtid> {
    let number = server.executed.last_number(&server.server_uuid)?;
    Some(Gtid::untagged(server.server_uuid, number))
}

/// Commits that nothing can be expected of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standstill {
    /// Enough voters have what waits, and neither their acknowledgements nor later ones are heard.
    Deaf {
        /// How long they have waited, milliseconds.
        waited_ms: u64,
    },
    /// The server takes statements and ends no commit, though no disk keeps it from that.
    Wedged {
        /// How many sessions are stuck.
        sessions: usize,
        /// How long they have been stuck, milliseconds.
        waited_ms: u64,
    },
}
