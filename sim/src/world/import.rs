//! M1 to M6: the source of an import, its replication, and the operator. n1 is the founder.
//!
//! The cutover and the revert are the real ones of `xenon_node::import`.

mod host;

use super::World;
use super::queue::{Event, MS, SECOND, Us};
use crate::mysqld::{Tx, Waiter, mariadb};
use host::Task;
use std::collections::BTreeMap;
use xenon_api::{ImportPhase, ImportStatus};
use xenon_election::{ImportStage, NodeId};
use xenon_gtid::{Gtid, Uuid};
use xenon_node::ImportView;
use xenon_plan::import::SourceState;
use xenon_plan::observation::SourceAddress;

const FOUNDER: usize = 0;
const CLUSTER: Uuid = Uuid::from_bytes([0xc1; 16]);
const SOURCE_UUID: Uuid = Uuid::from_bytes([0x50; 16]);
/// An index that no node has, from which a MariaDB source gets its identity.
const SOURCE_INDEX: usize = 90;
/// Each call of an agent takes this long.
const STEP_INTERVAL: Us = 10 * MS;
/// The operator repeats a failed cutover after this.
const RETRY_INTERVAL: Us = 3 * SECOND;

/// The source, and the progress of the agents.
#[derive(Default)]
pub(crate) struct Import {
    /// The transactions that the source's own clients have committed.
    written: Vec<Tx>,
    source: SourceState,
    /// The operator has begun a revert. The source's clients do not return afterwards.
    is_reverting: bool,
    /// The founder has saved that it may have closed the source.
    closes_source: bool,
    tasks: BTreeMap<usize, Task>,
    cutover_at: Option<Us>,
    wants_revert: bool,
}

enum Command {
    CutOver,
    Revert,
}

fn address_of(node: &NodeId) -> SourceAddress {
    let host = node.as_str().split(':').next().unwrap_or_default();
    SourceAddress { host: host.to_owned(), port: 3306 }
}

impl Import {
    pub(crate) fn is_source_open(&self) -> bool {
        !self.source.is_closed
    }
}

impl World {
    pub(crate) fn begin_import(&mut self) {
        self.import = Some(Import::default());
        self.enqueue(SECOND, Event::Import);
    }

    /// Returns what an agent tells its node about the import.
    pub(crate) fn import_status(&self) -> Option<ImportStatus> {
        self.import.is_some().then(|| ImportStatus {
            id: CLUSTER,
            source: "source:3306".to_owned(),
            nodes: self.nodes.iter().map(|node| node.id.clone()).collect(),
            phase: ImportPhase::Following,
            bytes_done: 0,
            bytes_total: 0,
            bytes_checked: 0,
            method: None,
            eta_s: None,
            warning: None,
            lag_s: None,
            problem: None,
            is_stopped: false,
            donor: None,
            divergence: None,
            has_way_back: true,
            is_source_current: true,
            verification: None,
            notes: Vec::new(),
        })
    }

    /// Runs `xenoncli import cutover`, and repeats it until it succeeds.
    pub(crate) fn ask_cutover(&mut self) {
        self.import.iter_mut().for_each(|import| import.cutover_at = Some(self.now));
    }

    /// Runs `xenoncli import revert` once.
    pub(crate) fn ask_revert(&mut self) {
        self.import.iter_mut().for_each(|import| import.wants_revert = true);
    }

    /// Returns whether the import is the reason why the cluster accepts no writes.
    pub(crate) fn is_closed_by_import(&self) -> bool {
        let is_closed = |at: usize| {
            let config = self.nodes[at].record.as_ref().and_then(|record| record.config.as_ref());
            config.is_none_or(|config| config.import.is_some_and(ImportStage::is_closed))
        };
        self.import.is_some() && (0..self.nodes.len()).any(is_closed)
    }

    /// Returns whether the source has taken over again, and the leader knows it.
    pub(crate) fn is_reverted(&self) -> bool {
        let view = self.leader().and_then(|at| self.import_view(at));
        view.is_some_and(|view| view.stage == Some(ImportStage::Reverted) && view.is_settled)
    }

    pub(crate) fn on_import(&mut self) {
        self.enqueue(STEP_INTERVAL, Event::Import);
        let Some(mut import) = self.import.take() else { return };
        self.write_on_source(&mut import);
        self.replicate_to_source(&mut import);
        for at in 0..self.nodes.len() {
            if self.import_view(at).is_some_and(|view| view.cluster.is_none()) {
                self.follow_source(&import, at);
            }
        }
        self.import = Some(import);
        for at in 0..self.nodes.len() {
            self.advance_import_task(at);
        }
    }

    fn import_mut(&mut self) -> &mut Import {
        self.import.get_or_insert_default()
    }

    fn advance_import_task(&mut self, at: usize) {
        let Some(agent) = self.nodes[at].agent.as_ref().filter(|agent| agent.is_idle()) else { return };
        let number = agent.number;
        let running = self.import_mut().tasks.remove(&at).filter(|task| task.agent == number);
        let mut task = running.unwrap_or_else(|| Task::start(self, at));
        task.advance(self, at);
        self.import_mut().tasks.insert(at, task);
    }

    /// Returns the command that the operator now sends to this node.
    fn take_import_command(&mut self, at: usize) -> Option<Command> {
        let view = self.import_view(at)?;
        let import = self.import.as_mut()?;
        if at == FOUNDER && view.cluster.is_none() && import.cutover_at.is_some_and(|due| due <= self.now) {
            import.cutover_at = Some(self.now + RETRY_INTERVAL);
            return Some(Command::CutOver);
        }
        if view.is_settled && import.wants_revert {
            import.wants_revert = false;
            import.is_reverting = true;
            return Some(Command::Revert);
        }
        None
    }

    /// Returns the view of an agent that is ready for a request.
    fn import_view(&self, at: usize) -> Option<ImportView> {
        let agent = self.nodes[at].agent.as_ref().filter(|agent| agent.is_idle())?;
        Some(agent.node.import_view())
    }

    fn write_on_source(&mut self, import: &mut Import) {
        if import.source.is_closed || import.is_reverting || !self.rng.percent(30) {
            return;
        }
        self.contents += 1;
        let uuid = if self.schedule.mariadb { mariadb::server_uuid(SOURCE_INDEX) } else { SOURCE_UUID };
        let gtid = Gtid::untagged(uuid, import.written.len() as u64 + 1);
        let tx = Tx { gtid, content: self.contents, term: 0 };
        import.written.push(tx);
        import.source.executed.insert(gtid);
        self.check_source_ok(&tx);
    }

    /// M1: applies some of the source's transactions. The nodes lag by different amounts.
    fn follow_source(&mut self, import: &Import, at: usize) {
        let server = &self.nodes[at].mysqld;
        if !server.accepts_agent() || !server.makes_progress() || server.disk_full || !self.rng.percent(5) {
            return;
        }
        for tx in import.written.iter().skip(self.nodes[at].mysqld.binlog.len()) {
            self.append(at, *tx, Waiter::Nobody);
            self.nodes[at].mysqld.slave_pos = Some(tx.gtid);
        }
    }

    /// M5: the source applies what the server of its channel has executed, with a varying lag.
    fn replicate_to_source(&mut self, import: &mut Import) {
        let Some(channel) = &import.source.channel else { return };
        let Some(node) = self.nodes.iter().find(|node| address_of(&node.id) == channel.from) else { return };
        if node.mysqld.makes_progress() && self.rng.percent(5) {
            import.source.executed.union_with(&node.mysqld.executed);
        }
    }

    fn open_source(&mut self) {
        self.import_mut().source.is_closed = false;
        self.log.write(self.now, "-", "import", || "the source accepts writes".to_owned());
        let executed = self.import_mut().source.executed.clone();
        self.check_source_opens(&executed);
    }
}
