//! Caches state that a MariaDB server does not report itself.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use xenon_gtid::mariadb::{last_of_domains, term_of, uuid_of, with_terms};
use xenon_gtid::{GtidSet, Uuid};

use super::omitted::NoOps;
use super::relay_logs::RelayLogs;
use crate::control::XaRecovery;

/// Shared by all connections of a client.
#[derive(Default)]
pub(crate) struct MariaDbCache {
    /// The UUID of the cluster, under which elections know the terms' markers.
    markers: Mutex<Option<Uuid>>,
    /// The last term whose marker was acknowledged here.
    acknowledged: AtomicU64,
    /// The last observed retrieved set.
    retrieved: Mutex<GtidSet>,
    no_ops: Mutex<Option<NoOps>>,
    pub(super) relay_logs: RelayLogs,
    pub(crate) xa: XaRecovery,
}

impl MariaDbCache {
    pub(crate) fn set_markers(&self, markers: Option<Uuid>) {
        *self.markers.lock().unwrap_or_else(PoisonError::into_inner) = markers;
    }

    /// The set with the markers of its terms.
    pub(crate) fn with_terms(&self, set: GtidSet) -> GtidSet {
        match *self.markers.lock().unwrap_or_else(PoisonError::into_inner) {
            Some(markers) => with_terms(set, &markers),
            None => set,
        }
    }

    pub(crate) fn acknowledged(&self, term: u64) {
        self.acknowledged.store(term, Ordering::Relaxed);
    }

    /// Accumulates the retrieved set, because MariaDB reports only the last GTID per domain. Earlier values stay valid
    /// while the sequence numbers grow.
    pub(super) fn retrieved(&self, now: GtidSet) -> GtidSet {
        let mut before = self.retrieved.lock().unwrap_or_else(PoisonError::into_inner);
        let last = last_of_domains(&now);
        let goes_on = last_of_domains(&before)
            .iter()
            .all(|old| last.iter().any(|new| new.domain == old.domain && new.number >= old.number));
        *before = if goes_on { before.union(&now) } else { now };
        before.clone()
    }

    pub(super) fn set_no_ops(&self, no_ops: NoOps) {
        *self.no_ops.lock().unwrap_or_else(PoisonError::into_inner) = Some(no_ops);
    }

    pub(super) fn no_ops(&self) -> Option<NoOps> {
        self.no_ops.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn last_retrieved(&self) -> GtidSet {
        self.retrieved.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the last term of `executed`, if this server began it and its marker is not known to be acknowledged.
    pub(super) fn unacknowledged(&self, executed: &GtidSet, server_id: u32) -> Option<u64> {
        let last = last_of_domains(executed).into_iter().max_by_key(|position| position.number)?;
        let term = term_of(last.number);
        let is_own = executed.last_number(&uuid_of(last.domain, server_id)) == Some(last.number);
        (is_own && term > 0 && self.acknowledged.load(Ordering::Relaxed) != term).then_some(term)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_gtid::mariadb::set_of;

    #[test]
    fn retrieved_set_accumulates_across_sources() {
        let mariadb_cache = MariaDbCache::default();
        let set = |text: &str| set_of(text).expect("positions");
        assert_eq!(mariadb_cache.retrieved(set("0-1-20")), set("0-1-20"));
        assert_eq!(mariadb_cache.retrieved(set("0-2-21")), set("0-1-20,0-2-21"));
        // The relay logs were removed, so the retrieved set starts again.
        assert_eq!(mariadb_cache.retrieved(set("0-2-15")), set("0-2-15"));
        assert_eq!(mariadb_cache.retrieved(GtidSet::new()), GtidSet::new());
    }
}
