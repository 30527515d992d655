//! Limits authenticated connections and streams, in total and per certificate, so that one faulty peer cannot lock out
//! the others.

use rustls::pki_types::CertificateDer;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// All connection slots of a server.
#[derive(Debug)]
pub(crate) struct Slots {
    total_max: usize,
    per_peer_max: usize,
    /// Slots in use per certificate. Zero counts are removed, which bounds the map.
    taken: Mutex<HashMap<Arc<CertificateDer<'static>>, usize>>,
}

/// A slot that is released on drop.
#[derive(Debug)]
pub(crate) struct Slot {
    slots: Arc<Slots>,
    of: Arc<CertificateDer<'static>>,
}

impl Slots {
    pub(crate) fn new(total_max: usize, per_peer_max: usize) -> Arc<Self> {
        Arc::new(Self { total_max, per_peer_max, taken: Mutex::default() })
    }

    /// Acquires a slot for this certificate, or names the limit that was reached.
    pub(crate) fn take(self: &Arc<Self>, of: &Arc<CertificateDer<'static>>) -> Result<Slot, &'static str> {
        let mut taken = self.taken();
        if taken.values().sum::<usize>() >= self.total_max {
            return Err("too many connections");
        }
        if taken.get(of).is_some_and(|own| *own >= self.per_peer_max) {
            return Err("too many connections of one peer");
        }
        *taken.entry(of.clone()).or_default() += 1;
        Ok(Slot { slots: self.clone(), of: of.clone() })
    }

    pub(crate) fn count(&self) -> usize {
        self.taken().values().sum()
    }

    fn taken(&self) -> MutexGuard<'_, HashMap<Arc<CertificateDer<'static>>, usize>> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut taken = self.slots.taken();
        if let Some(own) = taken.get_mut(&self.of) {
            *own -= 1;
            if *own == 0 {
                taken.remove(&self.of);
            }
        }
    }
}
