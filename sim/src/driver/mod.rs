//! Drives the real node in virtual time. This is the simulated counterpart of `crates/agent/src/{driver,io}`.

mod actions;
mod boot;
mod calls;
mod facts;
mod fencing;
mod host;
mod log_files;
mod losses;
mod notices;
mod observer;
mod operation;
mod process;
mod queries;
mod rebuild;
mod service_address;
mod statement;
mod throttle;

pub(crate) use calls::ReplyTo;
pub use fencing::FenceDevice;
pub(crate) use log_files::RewindState;
pub(crate) use operation::Operation;
pub(crate) use operation::StatementState;
pub(crate) use queries::DATA_DIR;
pub(crate) use rebuild::{Copying, RebuildFiles};

use crate::world::World;
use crate::world::queue::{Event, MS, SECOND, Us};
use observer::Observer;
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};
use xenon_election::{Election, Record, Term};
use xenon_node::{AgentWarnings, DiskTarget, Input, Node, StateFile};

/// The most inputs queued for a hung agent. A real sender would block on further ones until they are outdated.
const INBOX_MAX: usize = 200;
/// The shortest time between two timer wake-ups.
const WAKE_INTERVAL_MIN: Us = MS / 10;
/// This many consecutive immediate wake-ups count as a busy loop.
const BUSY_LOOP_WAKES: u32 = 100;
/// The wall clock at the start of a run, in Unix milliseconds.
pub(crate) const BEGAN_UNIX_MS: u64 = 1_800_000_000_000;

/// One agent process.
pub(crate) struct Agent {
    /// The process number. Events scheduled for an earlier process are ignored.
    pub(crate) number: u64,
    pub(crate) node: Node,
    /// The host's clock at the node's start.
    pub(crate) began: Instant,
    pub(crate) hung: bool,
    inbox: VecDeque<Input>,
    /// The record that is being saved. The agent is blocked meanwhile.
    saving: Option<Box<Record>>,
    observer: Observer,
    procedures: Vec<host::Procedure>,
    /// The state files that are not on disk yet.
    unwritten: BTreeMap<StateFile, Option<Vec<u8>>>,
    /// The server process that is watched.
    process: Option<u64>,
    /// The target of disk probes.
    disk: Option<DiskTarget>,
    /// The number of the last hook and, while it runs, whether it is the start command.
    hook: (u64, Option<bool>),
    fence: Option<fencing::FenceCommand>,
    /// MariaDB: the last term whose marker this agent saw acknowledged.
    pub(crate) acknowledged_marker: Term,
    /// The node was the leader at the last invariant check.
    pub(crate) led: bool,
    wakes_at: Option<Us>,
    /// The time of the last timer wake-up, and the number of consecutive immediate ones.
    woken: (Us, u32),
}

impl Agent {
    pub(crate) fn is_idle(&self) -> bool {
        !self.hung && self.saving.is_none() && self.inbox.is_empty()
    }

    pub(crate) fn core(&self) -> &Election {
        self.node.core()
    }
}

impl World {
    /// Converts virtual time to a host's monotonic clock, which drifts slightly.
    pub(crate) fn host_clock(&self, at: usize, now: Us) -> Instant {
        self.zero + Duration::from_micros(now * SECOND / self.nodes[at].second)
    }

    /// Converts a reading of a host's monotonic clock to virtual time.
    fn virtual_time(&self, at: usize, moment: Instant) -> Us {
        let shown = moment.saturating_duration_since(self.zero).as_nanos().div_ceil(1_000);
        let shown = Us::try_from(shown).unwrap_or(Us::MAX / SECOND / 2);
        (shown * self.nodes[at].second).div_ceil(SECOND)
    }

    /// Queues an input and runs the agent.
    pub(crate) fn on_input(&mut self, at: usize, number: u64, input: Input) {
        let Some(agent) = self.agent(at, number) else { return };
        if agent.inbox.len() < INBOX_MAX {
            agent.inbox.push_back(input);
        }
        self.run_agent(at);
    }

    /// Returns the agent with this process number, if it still runs.
    pub(crate) fn agent(&mut self, at: usize, number: u64) -> Option<&mut Agent> {
        self.nodes[at].agent.as_mut().filter(|agent| agent.number == number)
    }

    /// Delivers an input to a node's agent after `delay`.
    pub(crate) fn send_input(&mut self, at: usize, delay: Us, input: Input) {
        let Some(agent) = self.nodes[at].agent.as_ref().map(|agent| agent.number) else { return };
        self.enqueue(delay, Event::Input { at, agent, input: Box::new(input) });
    }

    pub(crate) fn on_agent_wakes(&mut self, at: usize, number: u64) {
        let now = self.now;
        // Ignore a superseded wake-up, which would start a second chain of timers.
        let Some(agent) = self.agent(at, number).filter(|agent| agent.wakes_at.is_some_and(|at| at <= now))
        else {
            return;
        };
        agent.wakes_at = None;
        self.run_agent(at);
    }

    /// Runs the agent's event loop until it is idle or waits for the disk.
    pub(crate) fn run_agent(&mut self, at: usize) {
        loop {
            self.check_leadership(at);
            let Some(agent) = self.nodes[at].agent.as_mut() else { return };
            if agent.hung || agent.saving.is_some() {
                return;
            }
            if let Some(action) = agent.node.poll() {
                self.execute(at, action);
            } else if agent.node.may_stop() {
                return self.agent_ends(at);
            } else if let Some(input) = agent.inbox.pop_front() {
                self.watch_started_process(at, &input);
                self.turn(at, input);
            } else if !self.fire_timer(at) {
                return;
            }
        }
    }

    /// Passes one input to the node.
    fn turn(&mut self, at: usize, input: Input) {
        let (now, unix_ms) = (self.host_clock(at, self.now), BEGAN_UNIX_MS + self.now / MS);
        let state_not_saved = self.nodes[at].state_disk.fail.then(|| "its disk cannot be written".to_owned());
        if let Some(agent) = self.nodes[at].agent.as_mut() {
            agent.node.set_agent_warnings(AgentWarnings { state_not_saved, ..AgentWarnings::default() });
            agent.node.set_port_load(self.writers.port_load(at, self.now));
            agent.node.handle(now, unix_ms, input);
        }
        self.check_throttle(at);
        self.check_lost_rows(at);
        self.archive_commits(at);
        self.answer_commits(at);
        self.record_state(at);
    }

    /// Fires the node's timer if it is due, and schedules it otherwise. Returns whether it fired.
    fn fire_timer(&mut self, at: usize) -> bool {
        let now = self.now;
        let Some(wanted) = self.nodes[at].agent.as_ref().and_then(|agent| agent.node.wake_at()) else {
            return false;
        };
        let due = self.virtual_time(at, wanted);
        let Some(agent) = self.nodes[at].agent.as_mut() else { return false };
        let (last, often) = agent.woken;
        let next = due.max(last + WAKE_INTERVAL_MIN);
        if next <= now {
            agent.woken = (now, if now - last <= 2 * WAKE_INTERVAL_MIN { often + 1 } else { 0 });
            if often > BUSY_LOOP_WAKES {
                let message = format!("{} turns without end though nothing happens", self.nodes[at].id);
                self.history.violate("busy", message);
            }
            self.turn(at, Input::Wake);
            return true;
        }
        if agent.wakes_at.is_none_or(|at| at > next) {
            agent.wakes_at = Some(next);
            let number = agent.number;
            self.queue.enqueue(next, Event::AgentWakes { at, agent: number });
        }
        false
    }
}
