//! The protocol's invariants (section 10), one per file. They check the actual state, not the agents' view of it.

mod i10_one_cluster;
mod i11_no_harm;
mod i12_healthy;
mod i13_restorable;
mod i14_import;
mod i15_current_reads;
mod i16_recovery_bound;
mod i17_advice_works;
mod i18_outcomes;
mod i19_one_primary;
mod i1_one_leader;
mod i2_i3_acknowledged;
mod i4_identity;
mod i5_address;
mod i6_convergence;
mod i7_config;
mod i8_no_dead_end;
mod i9_archive;
mod l2_open;
mod s3_relay_logs;
mod s5_unsafe_tables;
mod service;
mod sites;
mod throttle;
mod w_last_copy;

pub(crate) use i13_restorable::restorable_points;

use crate::mysqld::Tx;
use crate::world::queue::{SECOND, Us};
use std::collections::{BTreeMap, BTreeSet};
use xenon_election::{ConfigId, Term};
use xenon_gtid::{Gtid, GtidSet, Uuid};

/// The time that a cluster has to recover (I6, I8).
const RECOVERY_TIMEOUT: Us = 180 * SECOND;

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The invariant's name in the protocol: I1 … I19, G2 … G4, L2, S3, S5, T1, W1, W4; or `busy` or `throttle`.
    pub invariant: &'static str,
    /// The description of the violation.
    pub message: String,
}

/// The past events that the invariants need.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// Each term's leader, with its server's received set at the election.
    leaders: BTreeMap<Term, (usize, GtidSet)>,
    /// Terms whose marker was acknowledged.
    markers: BTreeSet<Term>,
    /// The transactions acknowledged to clients, by the term in which they were written.
    acknowledged: BTreeMap<Term, GtidSet>,
    /// The transactions that were on a volume when it was lost.
    pub(crate) on_lost_volumes: GtidSet,
    /// The transactions that clients have written on replicas.
    pub(crate) written_on_replicas: GtidSet,
    /// Those of them that end an XA branch, each with whether the branch is still prepared on the other servers.
    pub(crate) xa_decisions: std::collections::BTreeMap<xenon_gtid::Gtid, bool>,
    archive: i9_archive::Archive,
    pub(crate) outcomes: i18_outcomes::Outcomes,
    harm: i11_no_harm::Harm,
    pub(crate) health: i12_healthy::HealthClaim,
    /// I16: how long a sound majority has not served, since the last fault began or ended.
    pub(crate) needless_outage: Us,
    /// I16: the further time of this outage in which commits waited for the W of the previous config.
    pub(crate) outage_for_old_wait: Us,
    /// The transaction that each GTID identifies.
    identities: BTreeMap<Gtid, Tx>,
    /// The newest config that a majority of its voters had, in the term of the leader that made it.
    settled: ConfigId,
    /// The cluster UUIDs of all markers written so far.
    pub(crate) clusters: BTreeSet<Uuid>,
    /// The time since which two writable nodes hold the address.
    two_holders: Option<Us>,
    /// I19: the time since which two primaries can connect.
    two_primaries: Option<Us>,
    /// C6.23: lost nodes may run as a second cluster, so only I19 is promised.
    pub(crate) allows_second_cluster: bool,
    /// For each node with a needless throttle: when it was first and last seen.
    needless_throttles: BTreeMap<usize, (Us, Us)>,
    /// S5: the losses of the table that no leader has announced.
    silent_losses: BTreeSet<u64>,
    /// The hosts that a fencing command has powered off, in order.
    pub(crate) fenced: Vec<usize>,
    /// G4: the plan of a promotion has named a replica, and no client has written since.
    pub(crate) promoted_with_replica: bool,
    pub(crate) violation: Option<Violation>,
}

impl History {
    pub(crate) fn violate(&mut self, invariant: &'static str, message: String) {
        if self.allows_second_cluster && invariant != "I19" {
            return;
        }
        // Keep only the first violation, because later ones are its consequences.
        self.violation.get_or_insert(Violation { invariant, message });
    }

    /// Returns the number of transactions acknowledged to clients.
    pub(crate) fn acknowledged_count(&self) -> u64 {
        self.acknowledged.values().map(GtidSet::count).sum()
    }

    /// Returns the number of elections won.
    pub(crate) fn elections(&self) -> u64 {
        self.leaders.len() as u64
    }
}
