//! Simulates the supervision of the mysqld process, as in `crates/agent/src/io/process.rs`.

use crate::mysqld::Process;
use crate::world::World;
use crate::world::queue::{MS, Us};
use xenon_node::{Input, Mysqld};
use xenon_plan::health::Probe;

fn pid(process: u64) -> i32 {
    i32::try_from(process).unwrap_or(i32::MAX)
}

impl World {
    /// Describes the running process.
    pub(super) fn process_info(&self, at: usize, is_child: bool) -> Mysqld {
        let process = self.nodes[at].mysqld.number;
        Mysqld { pid: pid(process), start_id: process.to_string(), is_child }
    }

    /// Returns whether mysqld runs with this process ID.
    pub(super) fn runs_as(&self, at: usize, wanted: i32) -> bool {
        let server = &self.nodes[at].mysqld;
        server.process != Process::Down && pid(server.number) == wanted
    }

    pub(super) fn start_mysqld(&mut self, at: usize, offline: bool) {
        let is_child = self.start_server(at).is_some();
        if is_child {
            self.nodes[at].mysqld.offline = offline;
        }
        let delay = self.rng.between(10 * MS, 80 * MS);
        let started = match self.nodes[at].mysqld.process {
            Process::Down => Input::StartFailed("there is no program".to_owned()),
            _ => Input::Started(self.process_info(at, is_child)),
        };
        self.send_input(at, delay, started);
    }

    pub(super) fn find_mysqld(&mut self, at: usize) {
        let found = match self.nodes[at].mysqld.process {
            Process::Down => Input::NotFound,
            _ => Input::Started(self.process_info(at, false)),
        };
        let delay = self.rng.between(2 * MS, 20 * MS);
        self.send_input(at, delay, found);
    }

    /// Starts watching a new mysqld process before the node learns of it.
    pub(super) fn watch_started_process(&mut self, at: usize, input: &Input) {
        let Input::Started(mysqld) = input else { return };
        let process = self.nodes[at].mysqld.number;
        let is_gone = pid(process) != mysqld.pid;
        if let Some(agent) = self.nodes[at].agent.as_mut() {
            agent.process = Some(u64::try_from(mysqld.pid).unwrap_or(0));
            agent.observer.is_healthy = false;
        }
        if is_gone {
            self.report_exit(at, mysqld.pid, 0);
        }
    }

    fn report_exit(&mut self, at: usize, pid: i32, seen: Us) {
        let gone = seen + self.rng.between(10 * MS, 100 * MS);
        self.send_input(at, seen, Input::Exiting { pid });
        self.send_input(at, gone, Input::Exited { pid, detail: "it is gone".to_owned() });
    }

    /// Reports an exit to the agent, if it watches that process.
    pub(crate) fn agent_sees_exit(&mut self, at: usize) {
        let process = self.nodes[at].mysqld.number - 1;
        let Some(agent) = self.nodes[at].agent.as_ref() else { return };
        if agent.process != Some(process) {
            return;
        }
        let is_watched_closely = agent.core().state() == xenon_election::State::Leader;
        let seen = if is_watched_closely { 20 * MS } else { 200 * MS };
        let seen = self.rng.between(MS / 2, seen);
        self.agent_sees_shutdown(at);
        self.report_exit(at, pid(process), seen);
    }

    /// Reports the refused probe that follows the loss of the agent's monitoring session.
    pub(crate) fn agent_sees_shutdown(&mut self, at: usize) {
        let delay = self.rng.between(MS, 5 * MS);
        let input = self.probed(at, self.now, Probe::Refused);
        self.send_input(at, delay, input);
    }

    pub(super) fn probed(&self, at: usize, began: Us, probe: Probe) -> Input {
        let watched = self.nodes[at].agent.as_ref().and_then(|agent| agent.process);
        let ending = watched.is_some_and(|watched| !self.runs_as(at, pid(watched)));
        Input::Probed { began: self.host_clock(at, began), probe, detail: "a probe".to_owned(), ending }
    }
}
