//! Enums that travel as strings. A released name never changes, and an unknown name decodes as `Other`, so that a newer
//! agent can add names.

use serde::{Deserialize, Serialize};
use xenon_election::State;
use xenon_plan::rebuild::Phase;

/// Defines an enum with a fixed name per variant. Without `or "name"`, it has no `Other` and rejects unknown names.
macro_rules! string_enum {
    ($(#[$doc:meta])* $type:ident $(or $other:literal)? { $($(#[$about:meta])* $variant:ident = $name:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
        #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
        pub enum $type {
            $($(#[$about])* #[serde(rename = $name)] $variant,)*
            $(
                /// Any other value, including those that only a newer agent knows.
                #[default]
                #[serde(rename = $other, other)]
                Other,
            )?
        }

        impl $type {
            /// Every value except `Other`.
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$variant),*];

            /// Returns the name that JSON, tables and metrics use.
            pub fn word(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                    $(Self::Other => $other,)?
                }
            }
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.word())
            }
        }
    };
}
pub(crate) use string_enum;

string_enum! {
    /// A node's role in elections.
    #[derive(Default)]
    NodeState or "UNKNOWN" {
        /// The elected agent.
        Leader = "LEADER",
        /// Requests votes.
        Candidate = "CANDIDATE",
        /// Follows a leader, or waits for one.
        Follower = "FOLLOWER",
        /// Has no vote while it joins, is rebuilt or leaves.
        Learner = "LEARNER",
        /// Replicates, but never votes or leads.
        Idle = "IDLE",
        /// Has errant transactions: votes, but never campaigns.
        Invalid = "INVALID",
        /// Takes no part in elections.
        Stopped = "STOPPED",
    }
}

impl From<State> for NodeState {
    fn from(state: State) -> Self {
        match state {
            State::Leader => Self::Leader,
            State::Candidate => Self::Candidate,
            State::Follower => Self::Follower,
            State::Learner => Self::Learner,
            State::Idle => Self::Idle,
            State::Invalid => Self::Invalid,
            State::Stopped => Self::Stopped,
        }
    }
}

string_enum! {
    /// A phase of a rebuild, restore or backup.
    #[derive(Default)]
    JobPhase or "other" {
        /// Checks the prerequisites.
        Check = "check",
        /// Copies the data.
        Copy = "copy",
        /// Checks that the copy is complete.
        Verify = "verify",
        /// Stops mysqld.
        Stop = "stop",
        /// Exchanges the data directory for the copy.
        Swap = "swap",
        /// Starts mysqld on the copy.
        Start = "start",
        /// Catches up with the primary.
        Follow = "follow",
        /// Removes the old data.
        Clean = "clean",
        /// Rolls back to the old data.
        PutBack = "put-back",
        /// Starts a temporary server on a backup.
        TestStart = "prove",
        /// Computes a backup's checksums.
        Checksum = "checksum",
        /// Syncs a backup, and renames it into place.
        Publish = "keep",
        /// Waits until the archive has every transaction of a backup.
        AwaitArchive = "await-archive",
        /// Uploads a backup to the store.
        Upload = "upload",
    }
}

impl From<Phase> for JobPhase {
    fn from(phase: Phase) -> Self {
        match phase {
            Phase::Check => Self::Check,
            Phase::Copy => Self::Copy,
            Phase::Verify => Self::Verify,
            Phase::Stop => Self::Stop,
            Phase::Swap => Self::Swap,
            Phase::Start => Self::Start,
            Phase::Follow => Self::Follow,
            Phase::Clean => Self::Clean,
            Phase::PutBack => Self::PutBack,
        }
    }
}

string_enum! {
    /// Identifies an event that programs react to.
    #[derive(Default)]
    EventCode or "other" {
        /// The node became the primary.
        Promoted = "promoted",
        /// A warning no longer applies.
        WarningCleared = "warning-cleared",
        /// The leader began or continued a handover.
        HandoverProgress = "handover-progress",
        /// The leader aborted a handover, and still leads.
        HandoverAborted = "handover-aborted",
        /// The webhook does not accept messages.
        WebhookFailing = "webhook-failing",
    }
}

string_enum! {
    /// The cause of an election.
    #[derive(Default)]
    CauseCode or "other" {
        /// The node knew no leader.
        Start = "start",
        /// The leader's heartbeats stopped.
        LeaderLost = "leader-lost",
        /// The leader handed over as planned.
        Handover = "handover",
        /// The primary's mysqld died or hung.
        Mysqld = "mysqld",
        /// Another node requested the campaign for any other reason.
        Requested = "told",
    }
}

string_enum! {
    /// Identifies an operator's task in a failover report.
    #[derive(Default)]
    TaskCode or "other" {
        /// The old primary has not rejoined yet.
        OldPrimaryAway = "old-primary-away",
        /// Unacknowledged transactions were quarantined. This task is not urgent.
        ReviewQuarantine = "review-quarantine",
    }
}
