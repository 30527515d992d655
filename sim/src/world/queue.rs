//! The event queue, ordered by virtual time and then by insertion.

use crate::driver::Copying;
use crate::mysqld::Tx;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use xenon_node::{Caller, Input};

/// Virtual time since the run began, and spans of it, microseconds.
pub(crate) type Us = u64;

/// A millisecond.
pub(crate) const MS: Us = 1_000;
/// A second.
pub(crate) const SECOND: Us = 1_000_000;

/// A scheduled event. An event for an agent or server carries its process number, and is ignored after that process
/// exits.
#[derive(Debug)]
pub(crate) enum Event {
    /// A scheduled fault begins.
    Fault(usize),
    /// A scheduled fault ends.
    FaultEnds(usize),
    /// All faults end.
    Heal,
    /// An operator forms the cluster.
    Form,
    /// The source and the agents of an import take a step.
    Import,
    /// The service to clients is sampled (I11, I12).
    Watch,
    /// The agents exchange tokens and deliver notices (C6.29).
    NoticeRound,
    /// The convergence check runs.
    Inspect,
    /// The agent's program starts.
    AgentStarts { at: usize },
    /// The agent has observed its server for the first time.
    AgentBooted { at: usize, agent: u64 },
    /// One of the agent's timers may have expired.
    AgentWakes { at: usize, agent: u64 },
    /// An input reaches the agent.
    Input { at: usize, agent: u64, input: Box<Input> },
    /// A save of the election record completes.
    Saved { at: usize, agent: u64, landed: bool, answered: bool },
    /// An observation begins.
    Observe { at: usize, agent: u64, turn: u64 },
    /// An observation reaches the server.
    ObservationReads { at: usize, agent: u64, began_us: Us },
    /// A probe begins.
    Probe { at: usize, agent: u64 },
    /// A probe ends.
    ProbeEnds { at: usize, agent: u64, began_us: Us },
    /// A disk probe ends.
    Disk { at: usize, agent: u64 },
    /// The current operation advances.
    Operation { at: usize, op: u64 },
    /// A request times out.
    CallEnds { caller: Caller },
    /// The end of a dead server's log arrives.
    Tail { at: usize, op: u64, tail: Box<Result<Vec<Tx>, String>> },
    /// A copy completes, if its donor still runs.
    Copied(Copying),
    /// A hook ends.
    Hook { at: usize, agent: u64, hook: u64, up: bool, done: bool },
    /// A fencing command ends.
    FenceEnds { at: usize },
    /// The service address is on an interface.
    AddressTaken { at: usize },
    /// The service address expires.
    AddressLapses { at: usize, until: Us },
    /// The server process is up.
    Up { at: usize, process: u64 },
    /// A clean shutdown releases the waiting commits.
    ShutdownReleases { at: usize, process: u64 },
    /// A clean shutdown ends.
    ShutdownEnds { at: usize, process: u64 },
    /// A receiver tries to connect.
    Connect { at: usize, process: u64, receiver: u64 },
    /// The handshake is done.
    Connected { at: usize, process: u64, receiver: u64 },
    /// A source's dump thread begins to send.
    DumpBegins { link: u64 },
    /// Data arrives at the replica.
    Down { link: u64 },
    /// An acknowledgement arrives at the source.
    Acknowledged { link: u64 },
    /// The applier executes its next transaction.
    Apply { at: usize, process: u64 },
    /// A client writes or times out.
    Client { client: usize, turn: u64 },
}

/// The queue. Its heap has time, number and slot only, since events are large.
#[derive(Default)]
pub(crate) struct Queue {
    heap: BinaryHeap<Reverse<(Us, u64, usize)>>,
    slots: Vec<Option<Event>>,
    free: Vec<usize>,
    planned: u64,
}

impl Queue {
    pub(crate) fn enqueue(&mut self, at_us: Us, what: Event) {
        self.planned += 1;
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(what);
        self.heap.push(Reverse((at_us, self.planned, slot)));
    }

    pub(crate) fn next(&mut self) -> Option<(Us, Event)> {
        let Reverse((at_us, _, slot)) = self.heap.pop()?;
        self.free.push(slot);
        Some((at_us, self.slots[slot].take()?))
    }

    /// The next event, if it is due by `until`.
    pub(crate) fn next_by(&mut self, until: Us) -> Option<(Us, Event)> {
        self.heap.peek().filter(|Reverse((at_us, ..))| *at_us <= until)?;
        self.next()
    }
}
