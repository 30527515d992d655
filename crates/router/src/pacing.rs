//! The port's side of flow control: the leader's order, and the report about this port's writers.
//!
//! No row lock is held during a wait. As in a drain, an open transaction may be waiting for another connection of its client
//! host. A session is therefore not kept waiting while such a transaction has stalled.

use crate::drain::STALL;
use crate::listener::{Router, Shared};
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use xenon_api::{PACING_LIST_MAX, PacedAccount, Pacing, PortLoad};
use xenon_plan::flow::{Pacer, PeakRate};

/// An account counts as paced for this long after a wait.
const PACED_TIME: Duration = Duration::from_secs(5);
/// Other ports learn of transactions that have been idle for this long. They cannot tell when the transaction began to wait,
/// so shorter pauses would keep them from pacing a busy host at all.
const REPORTED_STALL: Duration = Duration::from_millis(500);
/// The list of sessions is searched for idle transactions at most this often.
const SEARCH_INTERVAL: Duration = Duration::from_millis(10);

/// The pacing state of all sessions.
pub(crate) struct Writers {
    row_wait_ns: AtomicU64,
    began: Instant,
    recent: Mutex<Recent>,
}

#[derive(Default)]
struct Recent {
    peak: PeakRate,
    /// The time until which each account counts as paced.
    paced: BTreeMap<PacedAccount, Instant>,
    stalled_elsewhere: Vec<IpAddr>,
    /// Since when each host's longest idle transaction has been waiting, as seen at `searched`.
    idle_since: HashMap<IpAddr, Instant>,
    searched: Option<Instant>,
}

impl Writers {
    pub(crate) fn new() -> Writers {
        Writers { row_wait_ns: AtomicU64::new(0), began: Instant::now(), recent: Mutex::default() }
    }

    pub(crate) fn row_wait(&self) -> Duration {
        Duration::from_nanos(self.row_wait_ns.load(Ordering::Relaxed))
    }

    pub(crate) fn on_heavy_commit(&self, session: &Pacer) {
        self.recent().peak.record(self.now_ms(), session);
    }

    pub(crate) fn on_wait(&self, account: PacedAccount, wait: Duration) {
        let paced = &mut self.recent().paced;
        if paced.len() < PACING_LIST_MAX || paced.contains_key(&account) {
            paced.insert(account, Instant::now() + wait + PACED_TIME);
        }
    }

    fn recent(&self) -> MutexGuard<'_, Recent> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now_ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }
}

impl Shared {
    /// Returns whether a transaction of the host may be waiting for work that `began` at this time. Such a transaction has
    /// been idle ever since.
    pub(crate) fn may_block_transaction(&self, host: IpAddr, began: Instant) -> bool {
        let recent = self.with_idle_transactions();
        recent.stalled_elsewhere.contains(&host)
            || recent.idle_since.get(&host).is_some_and(|since| *since <= began && since.elapsed() >= STALL)
    }

    fn with_idle_transactions(&self) -> MutexGuard<'_, Recent> {
        let mut recent = self.writers.recent();
        if recent.searched.is_none_or(|at| at.elapsed() >= SEARCH_INTERVAL) {
            recent.idle_since = self.sessions.idle_with_row_locks();
            recent.searched = Some(Instant::now());
        }
        recent
    }
}

impl Router {
    /// Takes the leader's order.
    pub fn set_pacing(&self, pacing: Pacing) {
        self.shared.writers.row_wait_ns.store(pacing.row_wait_ns, Ordering::Relaxed);
        self.shared.writers.recent().stalled_elsewhere = pacing.stalled_hosts;
    }

    /// Returns the report for the leader.
    pub fn load(&self) -> PortLoad {
        let writers = &self.shared.writers;
        let mut stalled_hosts = Vec::new();
        if !writers.row_wait().is_zero() {
            let recent = self.shared.with_idle_transactions();
            let stalled = recent.idle_since.iter().filter(|(_, since)| since.elapsed() >= REPORTED_STALL);
            stalled_hosts.extend(stalled.map(|(host, _)| *host).take(PACING_LIST_MAX));
        }
        let mut recent = writers.recent();
        recent.paced.retain(|_, until| Instant::now() < *until);
        PortLoad {
            peak_rate: recent.peak.rows_per_s(writers.now_ms()),
            paced: recent.paced.keys().cloned().collect(),
            stalled_hosts,
        }
    }
}
