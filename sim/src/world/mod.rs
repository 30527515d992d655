//! The state of a run: nodes, networks, clients and virtual time.

pub(crate) mod clients;
pub(crate) mod coverage;
pub(crate) mod faults;
pub(crate) mod import;
pub(crate) mod network;
pub(crate) mod operator;
pub(crate) mod queue;
mod remedies;
mod repair;
mod sites;
mod volumes;
pub(crate) mod writers;

use crate::driver::{Agent, Operation, RebuildFiles, ReplyTo, RewindState};
use crate::invariants::History;
use crate::log::Log;
use crate::mutants::Mutant;
use crate::mysqld::link::Link;
use crate::mysqld::mariadb;
use crate::mysqld::{Data, Mysqld};
use crate::rng::Rng;
use crate::schedule::{Fault, Schedule, text};
use crate::store::Store;
use clients::Client;
use coverage::Coverage;
use network::Network;
use queue::{Event, MS, Queue, SECOND, Us};
use std::collections::BTreeMap;
use std::time::Instant;
use writers::Writers;
use xenon_api::Reply;
use xenon_election::{NodeId, Notices, Record, Rules};
use xenon_gtid::Uuid;
use xenon_node::{Caller, StateFile};
use xenon_plan::Step;

/// A run's settings other than its schedule.
#[derive(Debug, Clone)]
pub(crate) struct Setup {
    pub(crate) seed: u64,
    pub(crate) rules: Rules,
    pub(crate) mutant: Option<Mutant>,
    pub(crate) logs_messages: bool,
    pub(crate) clients: usize,
    /// Clients find any writable server and time out quickly, so an outage shows at once.
    pub(crate) eager_clients: bool,
    /// The time at which the cluster is formed.
    pub(crate) forms_at_us: Us,
    pub(crate) fence_device: Option<crate::FenceDevice>,
    pub(crate) stop_hold_ms: u64,
}

impl Setup {
    /// The setup of most runs.
    pub(crate) fn new(seed: u64) -> Setup {
        Setup {
            seed,
            rules: Rules::all(),
            mutant: None,
            logs_messages: false,
            clients: 3,
            eager_clients: false,
            stop_hold_ms: 0,
            forms_at_us: 2 * SECOND,
            fence_device: None,
        }
    }
}

/// The faults of the disk that holds an agent's state.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct DiskFaults {
    pub(crate) fail: bool,
    pub(crate) stall: bool,
    /// The time at which a stalled write completes.
    pub(crate) stall_ends: Us,
}

/// A host with its agent and server.
pub(crate) struct Node {
    /// The host's index in `World::nodes`.
    pub(crate) at: usize,
    pub(crate) id: NodeId,
    pub(crate) host_up: bool,
    /// The node has no mysqld (C5).
    pub(crate) witness: bool,
    /// The node's config says that it never leads (raft.super-idle).
    pub(crate) idle: bool,
    /// mysqld syncs every write to its relay log, so a power loss discards nothing.
    pub(crate) synced: bool,
    /// Its mysqld does not sync the redo log at commit.
    pub(crate) relaxed: bool,
    /// Its applier is configured to skip errors.
    pub(crate) skips_errors: bool,
    /// The host stays down when the other faults end.
    pub(crate) is_lost: bool,
    /// Counts boots.
    pub(crate) boot: u64,
    /// The virtual microseconds per second of the host's monotonic clock.
    pub(crate) second: Us,
    /// The agent's record, on disk.
    pub(crate) record: Option<Record>,
    /// The tokens and notices, on the same disk.
    pub(crate) notices: Notices,
    pub(crate) state_disk: DiskFaults,
    /// The agent is killed at its next save: whether after the record reached the disk, and for how long.
    pub(crate) kill_at_save: Option<(bool, u64)>,
    /// The agent's state files.
    pub(crate) notes: BTreeMap<StateFile, Vec<u8>>,
    /// The scheduled switchover that the previous agent had saved.
    pub(crate) scheduled: Option<xenon_api::PlannedSwitchover>,
    pub(crate) address_held: bool,
    /// The agent has requested the service address, until `address_until`.
    pub(crate) address_wanted: bool,
    pub(crate) address_until: Us,
    /// The restart delay after a clean exit of the agent.
    pub(crate) restarts_after: Us,
    pub(crate) agent: Option<Agent>,
    /// Counts agents.
    pub(crate) agents: u64,
    /// I5 is not enforced for this node before this time, because a fault has hit its agent.
    pub(crate) disturbed_until: Us,
    pub(crate) operation: Option<Operation>,
    pub(crate) rewind_state: RewindState,
    pub(crate) rebuild_files: RebuildFiles,
    /// The statements that were aborted while the server hung.
    pub(crate) orphans: Vec<Step>,
    /// The snapshot to which the data is about to be rolled back.
    pub(crate) snapshot: Option<Data>,
    pub(crate) mysqld: Mysqld,
}

/// A run.
pub(crate) struct World {
    pub(crate) now: Us,
    pub(crate) queue: Queue,
    pub(crate) rng: Rng,
    pub(crate) setup: Setup,
    pub(crate) schedule: Schedule,
    pub(crate) nodes: Vec<Node>,
    pub(crate) links: BTreeMap<u64, Link>,
    pub(crate) last_link: u64,
    /// The origin of all monotonic clocks.
    pub(crate) zero: Instant,
    /// The agents move the service address themselves, and no hook does.
    pub(crate) native: bool,
    /// The callers that wait for a reply.
    pub(crate) callers: BTreeMap<Caller, ReplyTo>,
    /// The last answer to an operator.
    pub(crate) answer: Option<Reply>,
    /// Counts calls.
    pub(crate) calls: u64,
    /// Counts servers.
    servers: u64,
    /// Counts what clients write.
    pub(crate) contents: u64,
    /// Counts messages between agents.
    pub(crate) messages: u64,
    pub(crate) network: Network,
    pub(crate) clients: Vec<Client>,
    pub(crate) writers: Writers,
    pub(crate) history: History,
    pub(crate) store: Store,
    pub(crate) import: Option<import::Import>,
    pub(crate) log: Log,
    /// The coverage, if this is a soak run.
    pub(crate) coverage: Option<Coverage>,
    /// The number of times that any server was opened for writes.
    pub(crate) opened: u64,
    /// The summaries of all reports, oldest first.
    pub(crate) reports: Vec<xenon_api::ReportHead>,
    /// The time at which the faults ended.
    pub(crate) healed: Option<Us>,
    /// I8 is being checked: the number of acknowledged transactions at the last check.
    pub(crate) awaits_primary: Option<u64>,
    /// When the operator last read the status.
    status_read: Us,
    /// Number of commands with which the operator has chosen a primary.
    pub(crate) decisions: u64,
    /// The delayed replica that the operator has chosen as the primary.
    pub(crate) chosen: Option<usize>,
    /// A leader's applier has stopped on a stray row after a decision that included no repair.
    pub(crate) hidden_conflict: bool,
    /// The time at which the cluster converged.
    pub(crate) settled: Option<Us>,
}

impl World {
    pub(crate) fn new(schedule: &Schedule, setup: Setup, log: Log) -> World {
        let mut rng = Rng::of(schedule.seed, 2);
        let count = schedule.nodes + schedule.spares;
        let mut nodes: Vec<Node> = (0..count).map(|at| Node::new(at, &mut rng)).collect();
        if let Some(last) = nodes.get_mut(schedule.nodes.saturating_sub(1)).filter(|_| schedule.witness) {
            last.witness = true;
        }
        nodes.iter_mut().skip(schedule.nodes).for_each(|spare| spare.idle = schedule.idle);
        let clients = (0..setup.clients).map(|_| Client::default()).collect();
        let mut world = World {
            store: Store::new(setup.seed),
            import: None,
            now: 0,
            queue: Queue::default(),
            rng,
            setup,
            schedule: schedule.clone(),
            nodes,
            links: BTreeMap::new(),
            last_link: 0,
            zero: Instant::now(),
            native: Rng::of(schedule.seed, 4).percent(50),
            callers: BTreeMap::new(),
            answer: None,
            calls: 0,
            servers: 0,
            contents: 0,
            messages: 0,
            network: Network::with_sites(schedule.nodes - schedule.standby, schedule.standby),
            clients,
            writers: Writers::default(),
            history: History::default(),
            log,
            coverage: None,
            opened: 0,
            reports: Vec::new(),
            healed: None,
            awaits_primary: None,
            status_read: 0,
            decisions: 0,
            chosen: None,
            hidden_conflict: false,
            settled: None,
        };
        for at in 0..count {
            world.nodes[at].mysqld.is_mariadb = schedule.mariadb;
            world.nodes[at].mysqld.uuid = world.uuid_of_copy(at);
        }
        world.begin();
        world
    }

    /// Schedules the agents, clients and faults. Each agent starts its own mysqld.
    fn begin(&mut self) {
        for at in 0..self.nodes.len() {
            let delay = self.rng.between(0, 300 * MS);
            self.enqueue(delay, Event::AgentStarts { at });
        }
        for client in 0..self.clients.len() {
            self.enqueue(SECOND, Event::Client { client, turn: 0 });
        }
        for (index, entry) in self.schedule.entries.iter().enumerate() {
            self.queue.enqueue(entry.at_ms * MS, Event::Fault(index));
            if let Some(for_ms) = entry.fault.for_ms() {
                self.queue.enqueue((entry.at_ms + for_ms) * MS, Event::FaultEnds(index));
            }
        }
        self.queue.enqueue(self.schedule.length_ms * MS, Event::Heal);
        self.enqueue(SECOND, Event::NoticeRound);
        if self.schedule.entries.iter().any(|entry| entry.fault == Fault::CutOver) {
            self.begin_import();
        } else if !self.schedule.listed {
            self.enqueue(self.setup.forms_at_us, Event::Form);
        }
    }

    /// Returns an unused `server_uuid`.
    pub(crate) fn next_uuid(&mut self) -> Uuid {
        self.servers += 1;
        let mut bytes = [0; 16];
        bytes[0] = 0xa0;
        bytes[8..].copy_from_slice(&self.servers.to_be_bytes());
        Uuid::from_bytes(bytes)
    }

    /// Returns the `server_uuid` for a rebuilt node. A MariaDB server keeps its identity.
    pub(crate) fn uuid_of_copy(&mut self, at: usize) -> Uuid {
        match self.nodes[at].mysqld.uuid {
            _ if !self.schedule.mariadb => self.next_uuid(),
            none if none == Uuid::default() => mariadb::server_uuid(at),
            kept => kept,
        }
    }

    pub(crate) fn enqueue(&mut self, delay: Us, what: Event) {
        self.queue.enqueue(self.now + delay, what);
    }

    /// Logs an event on a node.
    pub(crate) fn log_event(&mut self, at: usize, kind: &str, what: impl FnOnce() -> String) {
        self.log.write(self.now, self.nodes[at].id.as_str(), kind, what);
    }

    /// Runs until the cluster converges, an invariant is violated or no events remain.
    pub(crate) fn run(&mut self) {
        while self.history.violation.is_none() && self.settled.is_none() {
            let Some((at_us, what)) = self.queue.next() else { return };
            self.now = self.now.max(at_us);
            self.dispatch(what);
        }
    }

    /// Runs until the condition holds.
    pub(crate) fn run_until(&mut self, reached: impl Fn(&World) -> bool) {
        while !reached(self) && self.history.violation.is_none() {
            let Some((at_us, what)) = self.queue.next() else { return };
            self.now = self.now.max(at_us);
            self.dispatch(what);
        }
    }

    /// Runs until this moment.
    pub(crate) fn run_to(&mut self, until: Us) {
        while self.history.violation.is_none() {
            let Some((at_us, what)) = self.queue.next_by(until) else {
                self.now = until;
                return;
            };
            self.now = self.now.max(at_us);
            self.dispatch(what);
        }
    }

    fn dispatch(&mut self, what: Event) {
        use Event as E;
        match what {
            E::Fault(index) => self.begin_fault(index),
            E::FaultEnds(index) => self.end_fault(index),
            E::Heal if self.begin_failover_trial() => {}
            E::Heal => self.heal(),
            E::Watch => self.watch_service(),
            E::NoticeRound => self.on_notice_round(),
            E::Inspect => self.inspect(),
            E::Form => self.form(),
            E::Import => self.on_import(),
            E::AgentStarts { at } => self.on_agent_starts(at),
            E::AgentBooted { at, agent } => self.on_agent_booted(at, agent),
            E::AgentWakes { at, agent } => self.on_agent_wakes(at, agent),
            E::Input { at, agent, input } => self.on_input(at, agent, *input),
            E::Saved { at, agent, landed, answered } => self.on_saved(at, agent, landed, answered),
            E::Observe { at, agent, turn } => self.on_observation(at, agent, turn),
            E::ObservationReads { at, agent, began_us } => self.on_observation_reads(at, agent, began_us),
            E::Probe { at, agent } => self.on_probe(at, agent),
            E::ProbeEnds { at, agent, began_us } => self.on_probe_ends(at, agent, began_us),
            E::Disk { at, agent } => self.on_disk_attempt(at, agent),
            E::Operation { at, op } => self.on_operation(at, op),
            E::CallEnds { caller } => self.on_answer(caller, None),
            E::Tail { at, op, tail } => self.on_tail(at, op, *tail),
            E::Copied(copying) => self.on_copied(copying),
            E::FenceEnds { at } => self.on_fence_ends(at),
            E::Hook { at, agent, hook, up, done } => self.on_hook_ends(at, agent, hook, up, done),
            E::AddressTaken { at } => self.on_address_taken(at),
            E::AddressLapses { at, until } => self.on_address_lapses(at, until),
            E::Up { at, process } => self.on_up(at, process),
            E::ShutdownReleases { at, process } => self.on_shutdown_releases(at, process),
            E::ShutdownEnds { at, process } => self.on_shutdown_ends(at, process),
            E::Connect { at, process, receiver } => self.on_connect(at, process, receiver),
            E::Connected { at, process, receiver } => self.on_connected(at, process, receiver),
            E::DumpBegins { link } => self.on_dump_begins(link),
            E::Down { link } => self.on_down(link),
            E::Acknowledged { link } => self.on_acknowledged(link),
            E::Apply { at, process } => self.on_apply(at, process),
            E::Client { client, turn } => self.on_client(client, turn),
        }
    }
}

impl Node {
    fn new(at: usize, rng: &mut Rng) -> Node {
        Node {
            at,
            id: NodeId::new(format!("{}:8801", text::name(at))),
            host_up: true,
            witness: false,
            idle: false,
            synced: rng.percent(20),
            relaxed: false,
            skips_errors: false,
            is_lost: false,
            boot: 0,
            // A drift of 3% far exceeds that of real clocks, and is within the lease's margin.
            second: rng.between(970_000, 1_030_000),
            record: None,
            notices: Notices::default(),
            state_disk: DiskFaults::default(),
            kill_at_save: None,
            notes: BTreeMap::new(),
            scheduled: None,
            address_held: false,
            address_wanted: false,
            address_until: 0,
            restarts_after: 0,
            agent: None,
            agents: 0,
            disturbed_until: 0,
            operation: None,
            rewind_state: RewindState::default(),
            rebuild_files: RebuildFiles::default(),
            orphans: Vec::new(),
            snapshot: None,
            mysqld: Mysqld::new(Uuid::default()),
        }
    }
}
