//! Continues a client's work after its server is lost. This file holds what the sessions of a port share for that.
//!
//! **A client gets an outcome that a direct connection to the new primary could have given, and every effect happens at
//! most once.** In any doubt the port gives error 1213, or closes the connection.

mod digest;
mod hazards;
mod recording;
mod tally;

use crate::login::random;
pub(crate) use digest::Digest;
use hazards::HazardCache;
pub(crate) use hazards::permits;
use recording::Budget;
pub(crate) use recording::{Recording, Resumption, Step};
use std::hash::RandomState;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
pub(crate) use tally::Fate;
use tally::Tally;
use xenon_api::{CommitQuestion, CommitStamp};
use xenon_plan::commit_search::CommitTag;

/// The work that a port continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Continuity {
    /// None.
    Off,
    /// Reads, open transactions and their commits.
    Transactions,
    /// Also single writes with autocommit.
    All,
}

/// A commit that is about to be sent.
pub(crate) struct TaggedCommit {
    pub(crate) tag: CommitTag,
    stamp: Arc<CommitStamp>,
}

impl TaggedCommit {
    pub(crate) fn question(&self, term: u64) -> CommitQuestion {
        CommitQuestion { tag: self.tag, term, stamp: CommitStamp::clone(&self.stamp) }
    }
}

pub(crate) struct PortContinuity {
    port: u64,
    commits: AtomicU64,
    stamp: Mutex<Option<Arc<CommitStamp>>>,
    /// The secret key of the digests, so that nobody can prepare rows that look like others.
    key: RandomState,
    pub(crate) budget: Arc<Budget>,
    pub(crate) hazards: HazardCache,
    pub(crate) tally: Tally,
}

impl PortContinuity {
    pub(crate) fn new() -> PortContinuity {
        let mut port = [0; 8];
        random(&mut port);
        PortContinuity {
            port: u64::from_le_bytes(port),
            commits: AtomicU64::new(0),
            stamp: Mutex::default(),
            key: RandomState::new(),
            budget: Arc::default(),
            hazards: HazardCache::default(),
            tally: Tally::default(),
        }
    }

    pub(crate) fn set_stamp(&self, term: u64, stamp: CommitStamp) {
        *self.stamp.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(stamp));
        self.tally.on_primary(term);
    }

    /// Returns `None` until the port has known an open primary.
    pub(crate) fn tag_commit(&self) -> Option<TaggedCommit> {
        let stamp = self.stamp.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        let number = self.commits.fetch_add(1, Ordering::Relaxed);
        Some(TaggedCommit { tag: CommitTag { port: self.port, number }, stamp })
    }

    pub(crate) fn digest(&self) -> Digest {
        Digest::new(&self.key)
    }
}
