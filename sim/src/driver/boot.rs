//! Starts and stops simulated agents, as `crates/agent/src/boot.rs` does for real ones.

use super::Agent;
use super::observer::Observer;
use crate::mysqld::Process;
use crate::world::World;
use crate::world::queue::{Event, MS, SECOND, Us};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use xenon_config::{Config, Hook};
use xenon_election::State;
use xenon_node::{AddressFound, Input, Node, SavedState, Start, StateFile, is_primary_of};

/// These times are short, so that a run includes both purging and the timeout for an absent member.
const PURGE_INTERVAL_MS: u64 = 4_000;
const PURGE_WAIT_MS: u64 = 12_000;
/// The longest shutdown of a simulated server.
const SHUTDOWN_MAX: Us = 2 * SECOND;

impl World {
    /// Sends SIGKILL to the agent, and restarts it later.
    pub(crate) fn kill_agent(&mut self, at: usize, for_ms: u64) {
        if self.nodes[at].agent.is_none() {
            return;
        }
        self.log_event(at, "agent", || "is killed".to_owned());
        self.drop_agent(at);
        self.enqueue(for_ms * MS, Event::AgentStarts { at });
    }

    /// Sends SIGTERM. The agent exits after a handover, and is restarted later.
    pub(crate) fn stop_agent(&mut self, at: usize, for_ms: u64) {
        self.nodes[at].restarts_after = for_ms * MS;
        self.log_event(at, "agent", || "is to end".to_owned());
        self.send_input(at, MS / 10, Input::Stop);
    }

    pub(super) fn agent_ends(&mut self, at: usize) {
        self.log_event(at, "agent", || "has ended".to_owned());
        self.drop_agent(at);
        let mut restarts_after = self.nodes[at].restarts_after;
        if self.schedule.containers {
            self.stop_server_with_agent(at);
            restarts_after += SHUTDOWN_MAX;
        }
        self.enqueue(restarts_after, Event::AgentStarts { at });
    }

    /// Stops the server as `crates/agent/src/stop_mysqld.rs` does, but without waiting for commits.
    fn stop_server_with_agent(&mut self, at: usize) {
        let server = &self.nodes[at].mysqld;
        if server.accepts_agent() && server.waiting.is_empty() {
            self.shut_server_down(at);
        } else {
            self.end_server(at, "killed by its stopping agent");
        }
    }

    /// Removes the agent. Its pending statements may still take effect until the next agent kills them.
    pub(crate) fn drop_agent(&mut self, at: usize) {
        self.abandon(at);
        self.hold_idle_readers(at, 0);
        if let Some(agent) = self.nodes[at].agent.take() {
            let is_noted =
                !agent.unwritten.contains_key(&StateFile::ScheduledSwitchover) && agent.saving.is_none();
            self.nodes[at].scheduled = agent.node.status().planned_switchover.filter(|_| is_noted);
        }
    }

    pub(crate) fn on_agent_starts(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        if !node.host_up || node.agent.is_some() {
            return;
        }
        node.agents += 1;
        let agent = node.agents;
        let hangs = node.mysqld.hung && node.mysqld.process == Process::Running;
        let first_observation: Us = if hangs { SECOND } else { self.rng.between(5 * MS, 60 * MS) };
        self.enqueue(first_observation, Event::AgentBooted { at, agent });
    }

    pub(crate) fn on_agent_booted(&mut self, at: usize, number: u64) {
        let node = &self.nodes[at];
        if !node.host_up || node.agent.is_some() || node.agents != number {
            return;
        }
        let record = node.record.clone().unwrap_or_default();
        let server = node.mysqld.accepts_agent().then(|| self.server_state(at));
        let resumes = is_primary_of(server.as_ref(), &record);
        let mysqld =
            (!node.witness && node.mysqld.process != Process::Down).then(|| self.process_info(at, false));
        let address = self.address_found(at, resumes);
        self.log_event(at, "agent", || format!("starts; primary of its term: {resumes}"));
        let node = &self.nodes[at];
        let note = |file| node.notes.get(&file).cloned();
        let start = Start {
            id: node.id.clone(),
            config: Arc::new(self.config(at)),
            config_path: "xenon.json".to_owned(),
            record,
            rules: self.setup.rules,
            server,
            mysqld,
            boot: Some(node.boot.to_string()),
            pid: u32::try_from(number).unwrap_or(0),
            seed: self.setup.seed ^ (at as u64) << 32 ^ number << 48,
            calendar: |unix_ms| unix_ms.to_string(),
            has_program: true,
            is_server_held: false,
            notes: SavedState {
                history: note(StateFile::RunHistory),
                position: note(StateFile::Position),
                logs: note(StateFile::Logs),
                tasks: note(StateFile::PrimaryTasks),
                differing_tables: note(StateFile::DifferingTables),
                throttle: note(StateFile::Throttle),
                planned: note(StateFile::ScheduledSwitchover)
                    .filter(|_| self.setup.mutant != Some(crate::mutants::Mutant::ForgetSchedule))
                    .map(Ok),
                maintenance: note(StateFile::Maintenance),
                fencing: note(StateFile::Fencing),
                until: note(StateFile::Until),
                pause_end: note(StateFile::PauseEnd),
                rewind: node.rewind_state.rewind.clone(),
                rebuild: node.rebuild_files.saved_rebuild(),
                ..SavedState::default()
            },
            address,
        };
        let process = start.mysqld.is_some().then_some(node.mysqld.number);
        let mut node =
            Node::start(start, self.host_clock(at, self.now), super::BEGAN_UNIX_MS + self.now / MS);
        if let Some(scheduled) = self.nodes[at].scheduled.take()
            && node.status().planned_switchover.as_ref() != Some(&scheduled)
        {
            self.history.violate("T1", format!("a restart of its agent has lost this: {scheduled}"));
        }
        node.set_import(self.import_status());
        let agent = Agent {
            number,
            led: node.core().state() == State::Leader,
            node,
            began: self.host_clock(at, self.now),
            hung: false,
            inbox: VecDeque::new(),
            saving: None,
            procedures: Vec::new(),
            unwritten: BTreeMap::new(),
            observer: Observer::default(),
            process,
            disk: None,
            hook: (0, None),
            fence: None,
            acknowledged_marker: 0,
            wakes_at: None,
            woken: (self.now, 0),
        };
        let host = &mut self.nodes[at];
        host.agent = Some(agent);
        host.notices.renew();
        host.notices.follow(host.record.as_ref().and_then(|record| record.config.as_ref()));
        if !self.nodes[at].witness {
            self.request_observation(at);
            self.enqueue(0, Event::Probe { at, agent: number });
        }
        self.send_input(at, 0, Input::Wake);
        self.run_agent(at);
    }

    fn config(&self, at: usize) -> Config {
        let mut config = Config::default();
        config.replication.host = Some(crate::schedule::text::name(at));
        config.mysql.stop_with_agent = self.schedule.containers;
        config.mysql.stop_hold_ms = self.setup.stop_hold_ms;
        config.client.listen = ":6446".parse().ok();
        config.raft.witness = self.nodes[at].witness;
        config.server.site = self.site_of(at).map(str::to_owned);
        if self.schedule.listed {
            let count = if at < self.schedule.nodes { self.schedule.nodes } else { self.nodes.len() };
            config.raft.members =
                self.nodes.iter().take(count).flat_map(|node| node.id.as_str().parse()).collect();
        }
        config.raft.super_idle = self.nodes[at].idle;
        config.raft.purge_binlog_interval_ms = PURGE_INTERVAL_MS;
        config.raft.purge_binlog_wait_ms = PURGE_WAIT_MS;
        if let Some(device) = self.setup.fence_device {
            config.failover.fence_command = Hook::Command("power-off".to_owned());
            config.failover.on_fence_failure = device.policy;
        }
        if !self.native {
            config.raft.leader_start_command = Hook::Command("up".to_owned());
            config.raft.leader_stop_command = Hook::Command("down".to_owned());
        }
        config
    }

    /// T3: returns the initial state of the service address and its start command.
    fn address_found(&mut self, at: usize, resumes: bool) -> AddressFound {
        let noted = self.nodes[at].notes.get(&StateFile::Address);
        let hooked = resumes && noted.is_some_and(|text| text == b"here\n");
        if !self.native {
            return AddressFound { hooked, ..AddressFound::default() };
        }
        if !resumes {
            self.nodes[at].address_held = false;
        }
        let services = vec!["192.0.2.1/32".to_owned()];
        AddressFound { services, away: !self.nodes[at].address_held, hooked, warnings: Vec::new() }
    }

    /// SIGSTOP and SIGCONT.
    pub(crate) fn hang_agent(&mut self, at: usize, hung: bool) {
        let Some(agent) = self.nodes[at].agent.as_mut() else { return };
        if agent.hung == hung {
            return;
        }
        agent.hung = hung;
        self.log_event(at, "agent", || if hung { "hangs" } else { "goes on" }.to_owned());
        self.run_agent(at);
        if !hung {
            self.wake_operation(at);
        }
    }
}
