//! A4: decides whether a cluster may begin its first history in a store that another cluster has used.
//!
//! Silence is no consent. A staging copy of production hears the same silence when production loses all of its nodes.

use serde::{Deserialize, Serialize};
use xenon_gtid::Uuid;

/// A history of another cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Predecessor {
    /// The history's ID.
    pub history: String,
    /// The cluster that writes it.
    pub cluster: Uuid,
    /// The new cluster's data descends from this history.
    pub is_ancestor: bool,
    /// The time of the last write, in Unix milliseconds.
    pub written_ms: u64,
    /// The silence after which that cluster counts as stopped.
    pub silence_ms: u64,
}

/// The store's record about a cluster that has run beside the store's owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Claim {
    /// The cluster takes over only on command.
    Refused,
    /// An operator has given that command.
    Granted,
}

/// The next step of a cluster without a history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Takeover {
    /// The cluster begins a history.
    Begin {
        /// The history that its data descends from.
        parent: Option<String>,
        /// The two clusters have run at the same time.
        overlaps_parent: bool,
    },
    /// The data descends from no history of the store, whose newest cluster is this one.
    Unrelated(Uuid),
    /// This cluster has written recently, and may have stopped since.
    Wait(Uuid),
    /// This cluster has run at the same time. The caller records [`Claim::Refused`].
    Refused(Uuid),
}

/// Compares successive readings of the store, so that no clocks are compared to detect a running cluster.
#[derive(Debug, Clone, Default)]
pub struct TakeoverWatch {
    written_ms: Option<u64>,
    /// The refusal is not in the store yet, whose writes can fail.
    is_unrecorded: bool,
}

impl TakeoverWatch {
    /// Decides from the store's histories, which are given oldest first.
    pub fn decide(&mut self, histories: &[Predecessor], claim: Option<Claim>, unix_ms: u64) -> Takeover {
        let Some(newest) = histories.last() else {
            return Takeover::Begin { parent: None, overlaps_parent: false };
        };
        let Some(at) = histories.iter().rposition(|history| history.is_ancestor) else {
            return Takeover::Unrelated(newest.cluster);
        };
        let owner = histories.iter().max_by_key(|history| history.written_ms).unwrap_or(newest);
        let has_advanced =
            self.written_ms.replace(owner.written_ms).is_some_and(|seen| seen < owner.written_ms);
        let is_recorded = claim == Some(Claim::Refused);
        self.is_unrecorded = !is_recorded && (self.is_unrecorded || has_advanced);
        if is_recorded || self.is_unrecorded {
            return Takeover::Refused(owner.cluster);
        }
        if owner.is_active(unix_ms) {
            return Takeover::Wait(owner.cluster);
        }
        Takeover::Begin { parent: Some(histories[at].history.clone()), overlaps_parent: claim.is_some() }
    }
}

impl Predecessor {
    /// Returns whether the history's cluster may still be running.
    pub fn is_active(&self, unix_ms: u64) -> bool {
        unix_ms.saturating_sub(self.written_ms) < self.silence_ms
    }
}

/// Returns the silence after which a cluster with this `backup.archive-interval` counts as stopped.
pub fn silence_ms(interval_ms: u64) -> u64 {
    interval_ms.saturating_mul(3).saturating_add(5_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRODUCTION: Uuid = Uuid([1; 16]);

    fn written_at(written_ms: u64) -> [Predecessor; 1] {
        [Predecessor {
            history: "1".into(),
            cluster: PRODUCTION,
            is_ancestor: true,
            written_ms,
            silence_ms: 20,
        }]
    }

    fn begin(overlaps_parent: bool) -> Takeover {
        Takeover::Begin { parent: Some("1".into()), overlaps_parent }
    }

    #[test]
    fn a_restored_cluster_follows_one_that_has_stopped() {
        let mut watch = TakeoverWatch::default();
        assert_eq!(watch.decide(&written_at(100), None, 105), Takeover::Wait(PRODUCTION));
        assert_eq!(watch.decide(&written_at(100), None, 120), begin(false));
    }

    #[test]
    fn a_cluster_that_ran_beside_the_owner_needs_a_command() {
        let mut watch = TakeoverWatch::default();
        watch.decide(&written_at(100), None, 105);
        assert_eq!(watch.decide(&written_at(110), None, 115), Takeover::Refused(PRODUCTION));
        assert_eq!(watch.decide(&written_at(110), None, 9_999), Takeover::Refused(PRODUCTION));
        let mut restarted = TakeoverWatch::default();
        assert_eq!(
            restarted.decide(&written_at(110), Some(Claim::Refused), 9_999),
            Takeover::Refused(PRODUCTION)
        );
        assert_eq!(restarted.decide(&written_at(110), Some(Claim::Granted), 9_999), begin(true));
        assert_eq!(
            restarted.decide(&written_at(9_990), Some(Claim::Granted), 9_999),
            Takeover::Refused(PRODUCTION)
        );
    }
}
