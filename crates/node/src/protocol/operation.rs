//! Operations at the local server: one at a time, carried out by the agent or the simulator.

use crate::{Freeze, Rescue};
use std::time::Duration;
use xenon_election::Ticket;
use xenon_gtid::GtidSet;
use xenon_plan::account::Members;
use xenon_plan::observation::ServerState;
use xenon_plan::{AccountCheck, HostError, LogPaths, Planned, Step};

/// D1: how long writes may take to drain at a deposition, before D3.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The context that plan steps need in addition to their arguments.
#[derive(Debug, Clone)]
pub struct StepContext {
    /// The remaining time for draining writes (D1).
    pub drain: Duration,
    /// The members that replicate from this server when it leads.
    pub members: Members,
    /// The IP addresses of the replication source, if it is configured by name.
    pub source: Vec<String>,
    /// L3: the number of replicas that must be connected before the marker is written.
    pub replicas_before_marker: u32,
}

/// One operation.
#[derive(Debug, Clone)]
pub enum Op {
    /// The steps of a plan, until one fails.
    Steps(Vec<Planned>, StepContext),
    /// V2, V3: stops the server from accepting transactions and reads its position.
    Freeze(Ticket, Freeze),
    /// V4: the server is dead, and its position is read from its files.
    FreezeDead(Ticket, Box<LogPaths>),
    /// T1: stops writes for a handover. On failure, the server stays writable.
    Quiesce(Ticket),
    /// T1: the target applies the last transactions.
    CatchUp(Ticket, GtidSet),
    /// S3: discards unusable relay logs so that they are fetched again.
    RefetchRelayLogs,
    /// W2: transactions of a dead server are fetched and executed here.
    Rescue(Ticket, Box<Rescue>),
}

impl Op {
    /// Returns whether a channel left by a rescue must be removed first. Its applier would change a position after it
    /// was read (V3), or mix with a leader's transactions (F2, L2). A primary removed it before it wrote its marker.
    pub(crate) fn conflicts_with_rescue(&self) -> bool {
        match self {
            Op::Freeze(_, freeze) => !freeze.is_primary,
            Op::Steps(steps, _) => steps.iter().any(|planned| {
                matches!(
                    planned.step,
                    Step::ResetSource { .. }
                        | Step::Repoint { .. }
                        | Step::StartReceiver
                        | Step::StartApplier
                        | Step::RepairData
                        | Step::WriteMarker { .. }
                )
            }),
            _ => false,
        }
    }
}

/// One step has ended.
#[derive(Debug, Clone)]
pub struct StepReport {
    /// The operation's number.
    pub op: u64,
    /// The step.
    pub planned: Planned,
    /// How long it took.
    pub took: Duration,
    /// The result.
    pub result: Result<StepOutcome, HostError>,
}

/// How a step went.
#[derive(Debug, Clone)]
pub enum StepOutcome {
    /// The step succeeded, with optional detail for the log.
    Done(Option<String>),
    /// Writes did not drain in time (D1).
    DrainTimedOut,
    /// Not done yet: the server is observed again.
    NotYet,
    /// The step is not SQL. The node handles process and address steps itself.
    HandledByNode,
    /// Variables that could not be set.
    SomeFailed(Vec<String>),
    /// The state of the replication account.
    Account(AccountCheck),
}

/// An operation has ended.
#[derive(Debug, Clone)]
pub struct OperationDone {
    /// The operation's number.
    pub op: u64,
    /// The result.
    pub what: OperationOutcome,
    /// An observation that began after the operation's last change.
    pub state: Option<Box<ServerState>>,
    /// W2: the channel of an earlier rescue was removed first, as requested.
    pub cleared: bool,
}

/// The outcome of an operation.
#[derive(Debug, Clone)]
pub enum OperationOutcome {
    /// Reported step by step.
    Steps,
    /// The operation panicked, and its progress is unknown.
    Panicked,
    /// The position that was read, or why it cannot be.
    Frozen {
        /// The received GTID set.
        result: Result<GtidSet, HostError>,
        /// D3: commits did not drain in time.
        drain_timed_out: bool,
    },
    /// The result of stopping writes for a handover.
    Quiesced {
        /// The ticket of the request.
        ticket: Ticket,
        /// The executed GTID set, or why writes are open.
        result: Result<GtidSet, HostError>,
    },
    /// The result of applying the last transactions before a handover.
    CaughtUp {
        /// The ticket of the request.
        ticket: Ticket,
        /// An error if not all transactions were applied in time.
        result: Result<(), HostError>,
    },
    /// Transactions and bytes that were fetched from a dead server's log and executed here.
    Rescued {
        /// The ticket of the request.
        ticket: Ticket,
        /// Transactions and bytes, or why it failed.
        result: Result<(u64, u64), HostError>,
    },
    /// W2: a channel that a rescue has left over could not be cleared away, so nothing was done.
    NotCleared(String),
}
