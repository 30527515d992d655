//! The steps that plans are made of. Each is safe to repeat.

use crate::account::Members;
use crate::observation::SourceAddress;
use crate::role::Variables;
use crate::warning::Warning;
use std::fmt;
use xenon_gtid::{Gtid, GtidSet, Uuid};

/// A single action on the local mysqld.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Start the process (read-only, replication not started: L5).
    StartMysqld,
    /// SIGKILL it (D3).
    KillMysqld,
    /// Run the stop hook: the service address leaves this node.
    AddressDown,
    /// Run the start hook: the service address comes to this node.
    AddressUp,
    /// `super_read_only=1`, with a bounded wait (D1).
    CloseWrites,
    /// End application sessions (D1), so that clients look for the new primary.
    KillSessions,
    /// Create or repair the replication account, without binary logging.
    EnsureAccount {
        /// The members that log in with it.
        members: Members,
    },
    /// Start the applier thread.
    StartApplier,
    /// Stop the receiver thread.
    StopReceiver,
    /// Start the receiver thread.
    StartReceiver,
    /// Stop both threads.
    StopReplication,
    /// Forget the source (`RESET REPLICA ALL`).
    ForgetSource,
    /// Wait until a GTID set is applied.
    WaitApplied {
        /// The transactions to wait for.
        set: GtidSet,
    },
    /// Configure the source from nothing; needs both threads stopped and nothing unapplied.
    ResetSource {
        /// The source.
        source: SourceAddress,
    },
    /// Change host and port only, receiver stopped, applier running: keeps the relay logs (S3).
    Repoint {
        /// The source.
        source: SourceAddress,
    },
    /// Wait up to a second for semi-sync replicas to connect.
    AwaitReplicas {
        /// How many replicas are waited for (W).
        count: u32,
    },
    /// Semi-sync source side on with W acknowledgements and no timeout (L4).
    SemiSyncSourceOn {
        /// How many acknowledgements a commit waits for (W).
        acknowledgements: u32,
        /// C5: do not wait while no replica is connected.
        only_while_connected: bool,
    },
    /// Semi-sync source side off, on a drained read-only server only (D2).
    SemiSyncSourceOff,
    /// C5: semi-sync source side off on an open server, which lets waiting commits go on.
    StopWaiting,
    /// D4: `offline_mode=1`, which disconnects clients while waiting commits keep waiting.
    GoOffline,
    /// `offline_mode=0`.
    GoOnline,
    /// Semi-sync replica side.
    SemiSyncReplica {
        /// Switch it on, or off.
        on: bool,
    },
    /// `super_read_only=0` while `read_only` stays 1: the agent may write, clients may not.
    AllowOwnWrites,
    /// Write the term's marker and wait for its acknowledgement (L3).
    WriteMarker {
        /// UUID of the markers.
        markers: Uuid,
        /// The term.
        term: u64,
    },
    /// Write an empty transaction of this server's own, whose acknowledgement releases the commits before it.
    ReleaseCommits {
        /// The GTID of that transaction.
        gtid: Gtid,
    },
    /// MariaDB: acknowledge the waiting commits on behalf of the voters, if the binary log still ends with `held`.
    AcknowledgeCommits {
        /// The last transaction of each domain, which enough voters have received.
        held: GtidSet,
    },
    /// Write empty transactions with the GTIDs of other members' harmless transactions.
    WriteEmpties {
        /// The GTIDs of these transactions.
        gtids: GtidSet,
    },
    /// Remove this replica's harmless local transactions from its binary log's GTID state.
    ForgetOwn {
        /// The transactions' GTIDs.
        gtids: GtidSet,
    },
    /// C6: commit undecided XA branches, and apply the relay log over conflicting local rows.
    RepairData,
    /// C6: stop both threads and set the replication delay to zero. The relay logs are kept.
    EndDelay,
    /// S5: check tables that are not crash-safe, and repair the damaged ones without binary logging.
    RepairTables {
        /// The database and name of each.
        tables: Vec<(String, String)>,
    },
    /// MySQL 5.7: raise the AUTO_INCREMENT counters that the applier has left behind, without binary logging.
    RaiseAutoIncrements,
    /// `read_only=0`.
    Open,
    /// Set the role's variables; failures are shown and stop nothing.
    SetVariables {
        /// The role whose variables are set.
        role: Variables,
    },
}

impl Step {
    /// The step only keeps clients from writing, or brings a dead server back read-only.
    fn is_fence(&self) -> bool {
        matches!(
            self,
            Step::AddressDown
                | Step::GoOffline
                | Step::CloseWrites
                | Step::KillSessions
                | Step::KillMysqld
                | Step::StartMysqld
        )
    }

    /// A short name for timings and counters.
    pub fn name(&self) -> &'static str {
        match self {
            Step::StartMysqld => "start-mysqld",
            Step::KillMysqld => "kill-mysqld",
            Step::AddressDown => "address-down",
            Step::AddressUp => "address-up",
            Step::CloseWrites => "close-writes",
            Step::KillSessions => "kill-sessions",
            Step::EnsureAccount { .. } => "ensure-account",
            Step::StartApplier => "start-applier",
            Step::StopReceiver => "stop-receiver",
            Step::StartReceiver => "start-receiver",
            Step::StopReplication => "stop-replication",
            Step::ForgetSource => "forget-source",
            Step::WaitApplied { .. } => "wait-applied",
            Step::ResetSource { .. } => "point-anew",
            Step::Repoint { .. } => "repoint",
            Step::AwaitReplicas { .. } => "await-replicas",
            Step::SemiSyncSourceOn { .. } => "semi-sync-source-on",
            Step::SemiSyncSourceOff => "semi-sync-source-off",
            Step::StopWaiting => "stop-waiting",
            Step::GoOffline => "go-offline",
            Step::GoOnline => "go-online",
            Step::SemiSyncReplica { .. } => "semi-sync-replica",
            Step::AllowOwnWrites => "allow-own-writes",
            Step::WriteMarker { .. } => "write-marker",
            Step::ReleaseCommits { .. } | Step::AcknowledgeCommits { .. } => "release-commits",
            Step::WriteEmpties { .. } => "write-empties",
            Step::ForgetOwn { .. } => "forget-own",
            Step::RepairData => "repair-data",
            Step::EndDelay => "end-delay",
            Step::RepairTables { .. } => "repair-tables",
            Step::RaiseAutoIncrements => "raise-auto-increments",
            Step::Open => "open",
            Step::SetVariables { .. } => "set-variables",
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::StartMysqld => write!(f, "start mysqld, read-only"),
            Step::KillMysqld => write!(f, "kill mysqld (SIGKILL)"),
            Step::AddressDown => write!(f, "remove the service address"),
            Step::AddressUp => write!(f, "add the service address"),
            Step::CloseWrites => write!(f, "close writes (super_read_only=1)"),
            Step::KillSessions => write!(f, "end application sessions"),
            Step::EnsureAccount { .. } => write!(f, "repair the replication account"),
            Step::StartApplier => write!(f, "start the applier"),
            Step::StopReceiver => write!(f, "stop the receiver"),
            Step::StartReceiver => write!(f, "start the receiver"),
            Step::StopReplication => write!(f, "stop replication"),
            Step::ForgetSource => write!(f, "forget the old source"),
            Step::WaitApplied { set } => write!(f, "apply received transactions: {}", brief(set)),
            Step::ResetSource { source } => write!(f, "replicate from {source}"),
            Step::Repoint { source } => write!(f, "replicate from {source}, keeping the relay logs"),
            Step::AwaitReplicas { count } => write!(f, "wait for {count} replicas to connect"),
            Step::SemiSyncSourceOn { acknowledgements, only_while_connected: false } => {
                write!(f, "semi-sync source on, {acknowledgements} acknowledgement(s), no timeout")
            }
            Step::SemiSyncSourceOn { acknowledgements, only_while_connected: true } => {
                write!(
                    f,
                    "semi-sync source on, {acknowledgements} acknowledgement(s) while a replica is connected"
                )
            }
            Step::StopWaiting => {
                write!(f, "let commits go on without an acknowledgement (semi-sync source off)")
            }
            Step::GoOffline => write!(f, "disconnect clients (offline_mode=1)"),
            Step::GoOnline => write!(f, "let clients in again (offline_mode=0)"),
            Step::SemiSyncSourceOff => write!(f, "semi-sync source off"),
            Step::SemiSyncReplica { on: true } => {
                write!(f, "acknowledge to the source (semi-sync replica on)")
            }
            Step::SemiSyncReplica { on: false } => write!(f, "do not acknowledge (semi-sync replica off)"),
            Step::AllowOwnWrites => {
                write!(f, "allow the agent's own writes (read_only=1, super_read_only=0)")
            }
            Step::WriteMarker { term, .. } => write!(f, "write the marker of term {term}"),
            Step::ReleaseCommits { gtid } => write!(f, "write the empty transaction {gtid}"),
            Step::AcknowledgeCommits { held } => write!(f, "acknowledge the commits up to {}", brief(held)),
            Step::WriteEmpties { gtids } => write!(f, "write empty transactions: {}", brief(gtids)),
            Step::ForgetOwn { gtids } => write!(f, "forget {}", named(gtids)),
            Step::RepairData => write!(f, "resolve conflicts in favour of the logged transactions"),
            Step::EndDelay => write!(f, "end the replication delay, keeping the relay logs"),
            Step::RepairTables { tables } => write!(f, "check and repair {} table(s)", tables.len()),
            Step::RaiseAutoIncrements => write!(f, "raise the AUTO_INCREMENT counters"),
            Step::Open => write!(f, "open for writes (read_only=0)"),
            Step::SetVariables { role: Variables::Primary } => write!(f, "set the primary's variables"),
            Step::SetVariables { role: Variables::Replica } => write!(f, "set the replica's variables"),
        }
    }
}

/// The longest GTID set that a message spells out, in bytes.
const BRIEF_MAX: usize = 120;

/// Formats a GTID set for a message, or only its size if it is long.
pub fn brief(set: &GtidSet) -> String {
    let text = set.to_string();
    if text.len() <= BRIEF_MAX { text } else { format!("{} transactions", set.counted()) }
}

/// Like [`brief`], but always a noun phrase: `the transactions …:1-5`, `121 transactions`.
pub fn named(set: &GtidSet) -> String {
    let text = set.to_string();
    if text.len() <= BRIEF_MAX { format!("the transactions {text}") } else { brief(set) }
}

/// A step and the sentence that says why it is taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Planned {
    /// The step.
    pub step: Step,
    /// Why it is taken.
    pub why: String,
}

/// The steps to take, in order, and warnings about problems that no step repairs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Plan {
    /// The steps. The executor stops at the first that fails and asks for a new plan.
    pub steps: Vec<Planned>,
    /// The warnings for an operator.
    pub warnings: Vec<Warning>,
}

impl Plan {
    pub(crate) fn push(&mut self, step: Step, why: impl Into<String>) {
        self.steps.push(Planned { step, why: why.into() });
    }

    pub(crate) fn has(&self, step: &Step) -> bool {
        self.steps.iter().any(|planned| planned.step == *step)
    }

    /// Keeps only the leading fencing steps, which are safe even if the observation is outdated (S3).
    pub fn without_observation(mut self) -> Plan {
        let keep = self.steps.iter().take_while(|planned| planned.step.is_fence()).count();
        self.steps.truncate(keep);
        self
    }

    /// Returns whether the plan has no steps.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }
}

/// Joins the first `max` items with commas, and counts the rest: `a, b and 3 more`.
pub fn brief_list(items: impl IntoIterator<Item = impl fmt::Display>, max: usize) -> String {
    let mut items = items.into_iter();
    let listed: Vec<String> = items.by_ref().take(max).map(|item| item.to_string()).collect();
    match items.count() {
        0 => listed.join(", "),
        more => format!("{} and {more} more", listed.join(", ")),
    }
}
