//! Operations at the local server: one at a time, carried out by the agent or the simulator.

use super::freeze::Freeze;
use crate::recovery::Rescue;
use std::time::Duration;
use xenon_election::Ticket;
use xenon_gtid::GtidSet;
use xenon_plan::account::Members;
use xenon_plan::observation::ServerState;
use xenon_plan::{Ensured, LogPaths, Planned, Step};

/// D1: how long writes may take to drain at a deposition, before D3.
pub(super) const DRAIN_TIMEOUT: Duration = Duration::from_millis(1_500);

/// What steps need to know beside what they say.
#[derive(Debug, Clone)]
pub struct Surroundings {
    /// What is left of D1's bound for closing writes.
    pub drain: Duration,
    /// Who replicates from this server when it leads.
    pub members: Members,
    /// Addresses of the host that it is to replicate from, where that has a name.
    pub source: Vec<String>,
}

/// One operation.
#[derive(Debug, Clone)]
pub enum Op {
    /// The steps of a plan, until one fails.
    Steps(Vec<Planned>, Surroundings),
    /// V2, V3: it accepts nothing more, and its position is read.
    Freeze(Ticket, Freeze),
    /// V4: the server is dead, and its position is read from its files.
    FreezeDead(Ticket, Box<LogPaths>),
    /// T1: writes are closed for a handover, or open as before.
    Quiesce(Ticket),
    /// T1: the target applies the last transactions.
    CatchUp(Ticket, GtidSet),
    /// S3: the relay logs are of no use.
    RefetchRelayLogs,
    /// W2: transactions of a dead server are fetched and executed here.
    Rescue(Ticket, Box<Rescue>),
}

impl Op {
    /// Returns whether a channel left by a rescue must be removed first. Its applier would change a position after it
    /// was read (V3), or mix with a leader's transactions (F2, L2). A primary removed it before it wrote its marker.
    pub(super) fn conflicts_with_rescue(&self) -> bool {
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
    pub result: Result<StepOutcome, String>,
}

/// How a step went.
#[derive(Debug, Clone)]
pub enum StepOutcome {
    /// Done; perhaps with something for the log.
    Done(Option<String>),
    /// D1's bound passed.
    DrainTimedOut,
    /// Not done yet: the server is observed again.
    NotYet,
    /// Nothing for the server's session: the node does it itself (process, address).
    ForTheLoop,
    /// Variables that could not be set.
    SomeFailed(Vec<String>),
    /// How the replication account is now.
    Account(Ensured),
}

/// An operation has ended.
#[derive(Debug, Clone)]
pub struct Done {
    /// The operation's number.
    pub op: u64,
    /// The result.
    pub what: OperationOutcome,
    /// An observation that began after the operation's last change.
    pub state: Option<Box<ServerState>>,
    /// W2: nothing of an earlier rescue is left over, as was asked first.
    pub cleared: bool,
}

/// What came of an operation.
#[derive(Debug, Clone)]
pub enum OperationOutcome {
    /// Reported step by step.
    Steps,
    /// A bug: nothing is known of how far it came.
    Panicked,
    /// The position that was read, or why it cannot be.
    Frozen {
        /// The received GTID set.
        result: Result<GtidSet, String>,
        /// D3: its commits do not drain.
        drain_timed_out: bool,
    },
    /// What was executed when writes were closed, or why they are open.
    Quiesced {
        /// The ticket of the request.
        ticket: Ticket,
        /// The executed GTID set, or why writes are open.
        result: Result<GtidSet, String>,
    },
    /// All is applied, or not in time.
    CaughtUp {
        /// The ticket of the request.
        ticket: Ticket,
        /// All is applied, or why not.
        result: Result<(), String>,
    },
    /// Transactions and bytes that were fetched from a dead server's log and executed here.
    Rescued {
        /// The ticket of the request.
        ticket: Ticket,
        /// Transactions and bytes, or why it failed.
        result: Result<(u64, u64), String>,
    },
    /// W2: a channel that a rescue has left over could not be cleared away, so nothing was done.
    NotCleared(String),
}
