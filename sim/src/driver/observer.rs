//! Simulates observations, health probes and disk probes, as in `crates/agent/src/io/{observer,disks}.rs`.

use crate::mysqld::{Mysqld, Process};
use crate::world::World;
use crate::world::queue::{Event, MS, SECOND, Us};
use xenon_node::{ATTEMPT_INTERVAL, CONFIRM_INTERVAL, DiskProbe, DiskTarget, Input};
use xenon_plan::disk::{DiskReport, WriteResult};
use xenon_plan::health::Probe;
use xenon_plan::{DataDirState, SqlError};

const OBSERVE_INTERVAL: Us = SECOND;
const OBSERVE_TIMEOUT: Us = 2 * SECOND;
const PROBE_INTERVAL: Us = 250 * MS;
const PROBE_DEADLINE: Us = SECOND;
/// The polling interval while the agent or the server hangs.
const POLL_INTERVAL: Us = 50 * MS;
const DISK_BYTES: u64 = 1 << 40;

/// The state of an agent's monitoring tasks.
#[derive(Debug, Default)]
pub(super) struct Observer {
    observing: bool,
    /// The observation number. Events scheduled for an earlier one are ignored.
    turn: u64,
    /// Another observation was requested during the current one.
    requested: bool,
    /// The last probe of this process succeeded, so further successes are not reported.
    pub(super) is_healthy: bool,
    /// The process that the node knew when the last probe began.
    probed: Option<u64>,
    was_full: bool,
}

impl World {
    /// Asks for an observation now, or right after the one under way.
    pub(super) fn request_observation(&mut self, at: usize) {
        let Some(agent) = self.nodes[at].agent.as_mut() else { return };
        let observer = &mut agent.observer;
        if observer.observing {
            observer.requested = true;
            return;
        }
        observer.observing = true;
        observer.turn += 1;
        let (agent, turn) = (agent.number, agent.observer.turn);
        self.enqueue(0, Event::Observe { at, agent, turn });
    }

    pub(crate) fn on_observation(&mut self, at: usize, number: u64, turn: u64) {
        let now = self.now;
        let Some(agent) = self.agent(at, number) else { return };
        if agent.observer.turn != turn {
            return;
        }
        if agent.hung {
            return self.enqueue(POLL_INTERVAL, Event::Observe { at, agent: number, turn });
        }
        agent.observer.observing = true;
        let delay = self.rng.skewed(MS / 5, 3 * MS);
        self.enqueue(delay, Event::ObservationReads { at, agent: number, began_us: now });
    }

    pub(crate) fn on_observation_reads(&mut self, at: usize, number: u64, began_us: Us) {
        if self.agent(at, number).is_none() {
            return;
        }
        let server = &self.nodes[at].mysqld;
        let waits = server.hung && server.process != Process::Down;
        if waits && self.now < began_us + OBSERVE_TIMEOUT {
            return self.enqueue(POLL_INTERVAL, Event::ObservationReads { at, agent: number, began_us });
        }
        let result = if server.accepts_agent() {
            Ok(self.server_state(at))
        } else if waits {
            Err(SqlError::Timeout { what: "an observation".to_owned(), after_ms: OBSERVE_TIMEOUT / MS })
        } else {
            Err(connection_error(server))
        };
        let began = self.host_clock(at, began_us);
        let delay = self.rng.skewed(MS / 10, 2 * MS);
        self.send_input(at, delay, Input::Observed { began, result: Box::new(result) });
        let Some(agent) = self.agent(at, number) else { return };
        let observer = &mut agent.observer;
        observer.observing = false;
        observer.turn += 1;
        let turn = observer.turn;
        let pause = if std::mem::take(&mut observer.requested) { delay } else { OBSERVE_INTERVAL };
        self.enqueue(pause, Event::Observe { at, agent: number, turn });
    }

    pub(crate) fn on_probe(&mut self, at: usize, number: u64) {
        let began_us = self.now;
        let Some(agent) = self.agent(at, number) else { return };
        let (hung, is_healthy) = (agent.hung, agent.observer.is_healthy);
        agent.observer.probed = agent.process;
        self.enqueue(PROBE_INTERVAL, Event::Probe { at, agent: number });
        let server = &self.nodes[at].mysqld;
        if hung || is_healthy && server.accepts_agent() {
            return;
        }
        let delay = match server.hung && server.process != Process::Down {
            true => PROBE_DEADLINE,
            false => self.rng.between(MS / 5, MS),
        };
        self.enqueue(delay, Event::ProbeEnds { at, agent: number, began_us });
    }

    pub(crate) fn on_probe_ends(&mut self, at: usize, number: u64, began_us: Us) {
        let server = &self.nodes[at].mysqld;
        let probe = match server.process {
            Process::Running if server.hung && server.is_busy => Probe::Busy,
            Process::Running | Process::Ending if server.hung => Probe::TimedOut,
            Process::Running if server.denies_agent => Probe::Rejected,
            Process::Running => Probe::Answered,
            _ => Probe::Refused,
        };
        let watched = server.number;
        let Some(agent) = self.agent(at, number) else { return };
        // The node ignores a probe that began before it knew of the process.
        agent.observer.is_healthy = probe == Probe::Answered && agent.observer.probed == Some(watched);
        let input = self.probed(at, began_us, probe);
        self.send_input(at, 0, input);
    }

    /// Sets the target of disk probes, and probes it at once.
    pub(super) fn watch_disk(&mut self, at: usize, target: DiskTarget) {
        let Some(agent) = self.nodes[at].agent.as_mut() else { return };
        let (number, is_first) = (agent.number, agent.disk.replace(target).is_none());
        if is_first {
            self.enqueue(MS, Event::Disk { at, agent: number });
        } else {
            self.probe_disk(at);
        }
    }

    pub(crate) fn on_disk_attempt(&mut self, at: usize, number: u64) {
        let full = self.nodes[at].mysqld.disk_full;
        let Some(agent) = self.agent(at, number) else { return };
        let was_full = std::mem::replace(&mut agent.observer.was_full, full);
        let pause = if full && !was_full { CONFIRM_INTERVAL } else { ATTEMPT_INTERVAL };
        self.probe_disk(at);
        self.enqueue(u64::try_from(pause.as_micros()).unwrap_or(SECOND), Event::Disk { at, agent: number });
    }

    fn probe_disk(&mut self, at: usize) {
        let server = &self.nodes[at].mysqld;
        let Some(target) = self.nodes[at].agent.as_ref().and_then(|agent| agent.disk.as_ref()) else {
            return;
        };
        let full = server.disk_full;
        let report = DiskReport {
            written: if full { WriteResult::NoSpace } else { WriteResult::Done },
            free_bytes: Some(if full { 0 } else { DISK_BYTES / 2 }),
            total_bytes: DISK_BYTES,
            read_only: false,
        };
        let runs = server.process != Process::Down && target.worker.is_some();
        let event = DiskProbe {
            dir: target.dir.clone(),
            report,
            place: if runs { DataDirState::InPlace } else { DataDirState::Unknown },
            binlog_bytes: target.binlog.as_ref().map(|_| server.binlog.len() as u64 * 100),
        };
        self.send_input(at, MS, Input::Disk(Box::new(event)));
    }
}

/// Returns the error for a server that is down or refuses the agent's login.
pub(super) fn connection_error(server: &Mysqld) -> SqlError {
    let what = "an observation".to_owned();
    if server.answers() {
        let message = "Access denied for user 'root'@'localhost' (using password: YES)".to_owned();
        return SqlError::AccessDenied { what, code: 1045, message };
    }
    SqlError::Unreachable {
        what,
        address: "mysqld".to_owned(),
        cause: "refused".to_owned(),
        nobody_listens: true,
    }
}
