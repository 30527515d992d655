//! What is going to happen, in the order of virtual time; at the same moment, in the order in which it was planned.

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

/// One thing that is going to happen. What belongs to an agent or to a server process carries its number, and is
/// void when that one is gone.
#[derive(Debug)]
pub(crate) enum Happening {
    /// An entry of the schedule begins.
    Fault(usize),
    /// Its time is over.
    FaultEnds(usize),
    /// All faults end.
    Heal,
    /// An operator forms the cluster.
    Form,
    /// Is all well?
    Inspect,
    /// The agent's program starts.
    AgentStarts { at: usize },
    /// It has observed its server for the first time.
    AgentBooted { at: usize, agent: u64 },
    /// A timer of it may have run out.
    AgentWakes { at: usize, agent: u64 },
    /// Something reaches its inbox.
    Input { at: usize, agent: u64, input: Box<Input> },
    /// The disk has answered.
    Saved { at: usize, agent: u64, landed: bool, answered: bool },
    /// An observation begins.
    Observe { at: usize, agent: u64, turn: u64 },
    /// It reaches the server.
    LookReads { at: usize, agent: u64, began_us: Us },
    /// A probe begins.
    Probe { at: usize, agent: u64 },
    /// It ends.
    ProbeEnds { at: usize, agent: u64, began_us: Us },
    /// An attempt to write to the server's disk ends.
    Disk { at: usize, agent: u64 },
    /// The operation under way takes its next turn.
    Operation { at: usize, op: u64 },
    /// Nobody waits for an answer any more.
    CallEnds { caller: Caller },
    /// The end of a dead server's log arrives.
    Tail { at: usize, op: u64, tail: Box<Result<Vec<Tx>, String>> },
    /// A copy of another server's data is there, if that server still runs.
    Copied(Copying),
    /// A hook ends.
    Hook { at: usize, agent: u64, hook: u64, up: bool, done: bool },
    /// A fencing command ends.
    FenceEnds { at: usize },
    /// The service address is on an interface.
    AddressTaken { at: usize },
    /// It may not stay any longer.
    AddressLapses { at: usize, until: Us },
    /// The server process is up.
    Up { at: usize, process: u64 },
    /// Its orderly shutdown comes to the waiting commits.
    ShutdownReleases { at: usize, process: u64 },
    /// Its orderly shutdown ends.
    ShutdownEnds { at: usize, process: u64 },
    /// Its receiver tries to connect.
    Connect { at: usize, process: u64, receiver: u64 },
    /// The handshake is done.
    Connected { at: usize, process: u64, receiver: u64 },
    /// A source's dump thread begins to send.
    DumpBegins { link: u64 },
    /// Something arrives at the replica.
    Down { link: u64 },
    /// Something arrives at the source.
    Acknowledged { link: u64 },
    /// The applier's next transaction.
    Apply { at: usize, process: u64 },
    /// A client's next move.
    Client { client: usize, turn: u64 },
}

/// The queue. Its heap has time, number and slot only, since events are large.
#[derive(Default)]
pub(crate) struct Queue {
    heap: BinaryHeap<Reverse<(Us, u64, usize)>>,
    slots: Vec<Option<Happening>>,
    free: Vec<usize>,
    planned: u64,
}

impl Queue {
    pub(crate) fn plan(&mut self, at_us: Us, what: Happening) {
        self.planned += 1;
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(what);
        self.heap.push(Reverse((at_us, self.planned, slot)));
    }

    pub(crate) fn next(&mut self) -> Option<(Us, Happening)> {
        let Reverse((at_us, _, slot)) = self.heap.pop()?;
        self.free.push(slot);
        Some((at_us, self.slots[slot].take()?))
    }

    /// The next event, if it is due by `until`.
    pub(crate) fn next_by(&mut self, until: Us) -> Option<(Us, Happening)> {
        self.heap.peek().filter(|Reverse((at_us, ..))| *at_us <= until)?;
        self.next()
    }
}
