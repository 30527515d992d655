//! W4: the phases of rebuilding a node from another member, and the choice of donor, method and time.
//!
//! The old data is untouched until the copy is verified, and is then only moved aside. It is removed when the node
//! follows again, or restored if the copy does not start. [`resume`] compares the journal with the disk, so an agent
//! that was killed at any step continues or restarts cleanly.

mod donor;
mod method;
mod policy;
mod stuck;

pub(crate) use donor::can_clone;
pub use donor::{Candidate, NoDonor, Recipient, choose};
pub use method::{BackupToolInfo, CopyEndpoint, CopyMethod, NoCopyMethod, choose_copy_method};
pub use policy::{ClusterHealth, Denial, Permit, RebuildReason, permit, retry_delay_s, space_needed};
pub use stuck::Stuck;
pub use xenon_dialect::server_name;

use serde::{Deserialize, Serialize};
use std::fmt;
use xenon_gtid::mariadb::{last_term, server_of};
use xenon_gtid::{GtidSet, Uuid};

/// The phases, in their order; [`Phase::PutBack`] stands outside of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Check this node, the donor, the free space, and whether the cluster allows a rebuild now.
    #[default]
    Check,
    /// Copy the donor's data into a directory next to the data directory.
    Copy,
    /// Check the copy's completeness, origin and file ownership.
    Verify,
    /// Stop the local mysqld.
    Stop,
    /// Move the old data aside, and the copy into its place.
    Swap,
    /// Start mysqld on the copy, and compare its GTID set with the donor's.
    Start,
    /// Follow the leader and catch up.
    Follow,
    /// Remove the old data.
    Clean,
    /// The copy did not start: the old data takes its place again.
    PutBack,
}

impl Phase {
    /// Returns the name shown in the status.
    pub fn word(self) -> &'static str {
        match self {
            Phase::Check => "check",
            Phase::Copy => "copy",
            Phase::Verify => "verify",
            Phase::Stop => "stop",
            Phase::Swap => "swap",
            Phase::Start => "start",
            Phase::Follow => "follow",
            Phase::Clean => "clean",
            Phase::PutBack => "put-back",
        }
    }

    /// Returns whether the rebuild can be cancelled at once: the old data is untouched, or mysqld already runs on the
    /// copy.
    pub fn may_be_cancelled(self) -> bool {
        self < Phase::Stop || self == Phase::Follow
    }

    /// Returns whether the data directory is being exchanged, so that only the rebuild may start mysqld.
    pub fn holds_mysqld(self) -> bool {
        matches!(self, Phase::Stop | Phase::Swap | Phase::PutBack)
    }

    /// Returns whether role changes must wait, because the server is about to stop or its data is unverified.
    pub fn holds_role(self) -> bool {
        self.holds_mysqld() || self == Phase::Start
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

/// How a rebuild ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ended {
    /// The node follows with its new data.
    Done,
    /// The last attempt failed.
    Failed,
    /// Cancelled by an operator.
    Cancelled,
}

/// The member that the data comes from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Donor {
    /// The endpoint of its agent.
    pub id: String,
    /// Host of its server.
    pub host: String,
    /// Port of its server.
    pub port: u16,
    /// The size of its data, bytes.
    pub data_bytes: u64,
    /// The donor's executed set before the copy began, which the copy must contain.
    pub executed: GtidSet,
}

/// The durable state of a rebuild.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Journal {
    /// The requester of the rebuild.
    pub by: String,
    /// Why the node is rebuilt.
    pub reason: String,
    /// The agent started the rebuild by itself ([`RebuildReason`]).
    pub automatic: bool,
    /// The donor that the operator wants.
    pub from: Option<String>,
    /// For a restore, the backup directory that replaces the donor.
    #[serde(default)]
    pub backup: Option<String>,
    /// M1: the import whose physical copy this is. Its donor is the source or the founder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub import: Option<Uuid>,
    /// The requested copy method; `None` selects the first possible one.
    #[serde(default)]
    pub wanted: Option<CopyMethod>,
    /// The chosen copy method.
    #[serde(default, rename = "way")]
    pub method: CopyMethod,
    /// The rate limit, in MiB per second.
    pub throttle_mib_s: Option<u32>,
    /// Rebuild even if the node is healthy.
    pub force: bool,
    /// The current phase.
    pub phase: Phase,
    /// The member that the data is copied from.
    pub donor: Option<Donor>,
    /// The copy is complete and verified.
    pub copied: bool,
    /// Transactions of the old data that the leader lacks (W3): without a quarantine the old data is kept.
    pub errant: GtidSet,
    /// The old data is kept whole, because the cluster's GTIDs may not cover all of it.
    #[serde(default)]
    pub foreign: bool,
    /// S5.7: the old data may have rows that the primary has lost, so it is kept beside the quarantine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_old_data: bool,
    /// How many attempts have begun.
    pub tries: u32,
    /// Why the last attempt failed.
    pub last_error: String,
    /// The start of the first attempt, in Unix milliseconds.
    pub started_unix_ms: u64,
    /// How the rebuild ended; `None` while it goes on.
    pub ended: Option<Ended>,
    /// The node has followed a leader since, so this outcome does not affect the next rebuild.
    #[serde(default)]
    pub outlived: bool,
}

impl Journal {
    /// Returns the operation's name for messages.
    pub fn word(&self) -> &'static str {
        if self.backup.is_some() { "restore" } else { "rebuild" }
    }

    /// W3.4: returns the part of the new data's GTIDs that accounts for transactions of the old data. `own` is this server.
    ///
    /// A MariaDB GTID implies all lower numbers of its server. A server that has led since the copy therefore seems to
    /// have its own discarded tail, which would then be deleted without a quarantine.
    pub fn accounted_for(&self, executed: &GtidSet, own: Option<Uuid>) -> GtidSet {
        let mut accounted = executed.clone();
        let Some(donor) = &self.donor else { return accounted };
        let server_id = |uuid: Uuid| server_of(&uuid).map(|(_, server_id)| server_id);
        let writers: Vec<u32> = self.errant.uuids().chain(own).filter_map(server_id).collect();
        for uuid in executed.uuids().filter(|uuid| server_id(*uuid).is_some_and(|id| writers.contains(&id))) {
            let copied = donor.executed.only_uuid(&uuid);
            if last_term(&executed.only_uuid(&uuid)) > last_term(&copied) {
                accounted = accounted.without_uuid(&uuid).union(&copied);
            }
        }
        accounted
    }
}

/// The state of the directory swap, as found on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SwapProgress {
    /// No swap is known, or its directories are gone.
    #[default]
    Unknown,
    /// The old data is in place, with the copy next to it.
    Before,
    /// Half done: no server may start.
    Between,
    /// The copy is in place.
    After,
}

/// The action for a journal that an agent finds at startup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resume {
    /// The rebuild has ended.
    Nothing,
    /// Remove any partial copy and start a new attempt.
    Restart,
    /// The rebuild goes on with this phase.
    At(Phase),
}

/// Decides how to resume. The disk takes precedence, because the journal records only intentions.
pub fn resume(journal: &Journal, disk: SwapProgress) -> Resume {
    if journal.ended.is_some() {
        return Resume::Nothing;
    }
    match (journal.phase, disk) {
        (Phase::Check | Phase::Copy | Phase::Verify, _) => Resume::Restart,
        // The copy is verified and nothing was swapped. The possible loss (S3) may be unsaved, so repeat that phase.
        (Phase::Stop | Phase::Swap, SwapProgress::Before) if journal.copied => Resume::At(Phase::Stop),
        (Phase::Swap, SwapProgress::Between) => Resume::At(Phase::Swap),
        (Phase::Swap, SwapProgress::After) => Resume::At(Phase::Start),
        (Phase::PutBack, SwapProgress::Between | SwapProgress::After) => Resume::At(Phase::PutBack),
        (Phase::Stop | Phase::Swap | Phase::PutBack, _) => Resume::Restart,
        // The crash may have damaged the copy too, so keep the old data until the node follows again.
        (Phase::Clean, SwapProgress::After) => Resume::At(Phase::Follow),
        (phase, SwapProgress::After) => Resume::At(phase),
        (_, SwapProgress::Between) => Resume::At(Phase::PutBack),
        // The old data was restored by hand, so a new copy is needed.
        (_, SwapProgress::Before | SwapProgress::Unknown) => Resume::Restart,
    }
}
