//! M1 to M6: the source of an import, and the steps of `crates/agent/src/import`. n1 is the founder.
//!
//! The real nodes found the cluster and keep its stage, and the real `xenon_plan::import` judges the positions.

use super::World;
use super::queue::{Event, MS, SECOND, Us};
use crate::mutants::Mutant;
use crate::mysqld::{Tx, Waiter, mariadb};
use xenon_api::{ImportPhase, ImportStatus};
use xenon_election::{ImportStage, Request};
use xenon_gtid::{Gtid, GtidSet, Uuid};
use xenon_node::{ImportView, Input};
use xenon_plan::import::{SourceState, check_final, may_take_over};

const FOUNDER: usize = 0;
const CLUSTER: Uuid = Uuid::from_bytes([0xc1; 16]);
const SOURCE_UUID: Uuid = Uuid::from_bytes([0x50; 16]);
/// An index that no node has, from which a MariaDB source gets its identity.
const SOURCE_INDEX: usize = 90;
const TURN_INTERVAL: Us = 20 * MS;
/// The limit for each wait during which clients cannot write.
const STEP_TIMEOUT: Us = 2 * SECOND;

/// The source, and the progress of the agents.
#[derive(Debug, Default)]
pub(crate) struct Import {
    /// The transactions that the source's own clients have committed.
    written: Vec<Tx>,
    source: SourceState,
    /// The source has been opened by a revert.
    is_handed_back: bool,
    /// The founder has saved that it may have closed the source.
    closes_source: bool,
    /// The step that an agent is waiting in. It ends with that agent.
    step: Option<Step>,
    wants_cutover: bool,
    wants_revert: bool,
}

#[derive(Debug, Clone, Copy)]
struct Step {
    at: usize,
    agent: u64,
    until: Us,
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
            lag_s: None,
            problem: None,
            is_stopped: false,
            divergence: None,
            has_way_back: true,
            is_source_current: true,
            verification: None,
            notes: Vec::new(),
        })
    }

    /// Runs `xenoncli import cutover`, and repeats it until it succeeds.
    pub(crate) fn ask_cutover(&mut self) {
        self.import.iter_mut().for_each(|import| import.wants_cutover = true);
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
        self.enqueue(TURN_INTERVAL, Event::Import);
        let Some(mut import) = self.import.take() else { return };
        let is_gone =
            |step: &Step| self.nodes[step.at].agent.as_ref().is_none_or(|it| it.number != step.agent);
        import.step = import.step.filter(|step| !is_gone(step));
        self.write_on_source(&mut import);
        let mut asks = Vec::new();
        for at in 0..self.nodes.len() {
            let Some(view) = self.import_view(at) else { continue };
            if view.cluster.is_none() {
                self.follow_source(&import, at);
            }
            let ask = match view.leads_in {
                Some(_) if view.is_settled => self.keep_way_back(&mut import, at, &view),
                _ if at == FOUNDER => self.cut_over(&mut import, &view),
                _ => None,
            };
            asks.extend(ask.map(|ask| (at, ask)));
        }
        self.import = Some(import);
        for (at, ask) in asks {
            let agent = self.nodes[at].agents;
            self.on_input(at, agent, Input::Import(Box::new(ask)));
        }
    }

    /// Returns the view of an agent that is ready for a request.
    fn import_view(&self, at: usize) -> Option<ImportView> {
        let agent = self.nodes[at].agent.as_ref().filter(|agent| agent.is_idle())?;
        Some(agent.node.import_view())
    }

    fn write_on_source(&mut self, import: &mut Import) {
        if import.source.is_closed || import.is_handed_back || !self.rng.percent(30) {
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
        if !server.accepts_agent() || !server.makes_progress() || server.disk_full || !self.rng.percent(10) {
            return;
        }
        for tx in import.written.iter().skip(self.nodes[at].mysqld.binlog.len()) {
            self.append(at, *tx, Waiter::Nobody);
            self.nodes[at].mysqld.slave_pos = Some(tx.gtid);
        }
    }

    /// M2 to M4: takes the founder's next step.
    fn cut_over(&mut self, import: &mut Import, view: &ImportView) -> Option<Request> {
        let Some(step) = import.step.filter(|step| step.at == FOUNDER) else {
            let reopens_always = self.setup.mutant == Some(Mutant::ReopenAfterFounding);
            if import.closes_source && (view.cluster.is_none() || reopens_always) {
                import.closes_source = false;
                self.open_source(import);
            } else if import.wants_cutover && view.cluster.is_none() && self.rng.percent(5) {
                import.closes_source = true;
                import.source.is_closed = true;
                import.step = Some(self.step_of(FOUNDER));
                self.log_event(FOUNDER, "import", || "closes the source".to_owned());
            }
            return None;
        };
        if view.cluster.is_some() || self.now > step.until {
            import.step = None;
            return None;
        }
        let mut positions = Vec::new();
        for (at, node) in self.nodes.iter().enumerate() {
            let answers =
                self.import_view(at).is_some() && node.mysqld.accepts_agent() && self.reaches(FOUNDER, at);
            positions.push(answers.then(|| (node.id.to_string(), node.mysqld.executed.clone()))?);
        }
        let is_final = check_final(&import.source.executed, &positions, &import.source).is_ok();
        if !is_final && self.setup.mutant != Some(Mutant::FoundBeforeFinalSet) {
            return None;
        }
        let mut voters: Vec<_> = self.nodes.iter().map(|node| node.id.clone()).collect();
        let joining =
            voters.split_off(if self.schedule.mariadb { voters.len().min(3) } else { voters.len() });
        Some(Request::CutOver { cluster: CLUSTER, voters, joining })
    }

    fn step_of(&self, at: usize) -> Step {
        Step { at, agent: self.nodes[at].agents, until: self.now + STEP_TIMEOUT }
    }

    /// M5, M6: takes the leader's next step.
    fn keep_way_back(&mut self, import: &mut Import, at: usize, view: &ImportView) -> Option<Request> {
        if !self.nodes[at].mysqld.accepts_agent() {
            return None;
        }
        self.replicate_to_source(import, at);
        let next = match view.stage? {
            ImportStage::CutOver => {
                import.step = None;
                std::mem::take(&mut import.wants_revert).then_some(ImportStage::Closing)?
            }
            ImportStage::Closing => self.decide_revert(import, at)?,
            ImportStage::Reverting => {
                if !import.is_handed_back && !self.is_source_complete(import, at) {
                    return None;
                }
                import.is_handed_back = true;
                self.open_source(import);
                ImportStage::Reverted
            }
            ImportStage::Reverted => return None,
        };
        Some(Request::Import(Some(next)))
    }

    /// The source replicates through a relay (G6), so it gets what a second server has executed.
    fn replicate_to_source(&mut self, import: &mut Import, leader: usize) {
        if import.is_handed_back || !self.rng.percent(10) {
            return;
        }
        let executed: &GtidSet = &self.nodes[leader].mysqld.executed;
        for relay in self.nodes.iter().filter(|node| node.at != leader) {
            import.source.executed.union_with(&relay.mysqld.executed.intersect(executed));
        }
    }

    fn decide_revert(&mut self, import: &mut Import, at: usize) -> Option<ImportStage> {
        let step = import.step.filter(|step| step.at == at).unwrap_or_else(|| self.step_of(at));
        import.step = Some(step);
        let server = &mut self.nodes[at].mysqld;
        if self.now > step.until {
            return Some(ImportStage::CutOver);
        }
        if !server.super_read_only && !server.has_pending_writes() {
            server.read_only = true;
            server.super_read_only = true;
        }
        (server.super_read_only && self.is_source_complete(import, at)).then_some(ImportStage::Reverting)
    }

    fn is_source_complete(&self, import: &Import, at: usize) -> bool {
        self.setup.mutant == Some(Mutant::RevertBeforeFinalSet)
            || may_take_over(&import.source, &self.nodes[at].mysqld.executed)
    }

    fn open_source(&mut self, import: &mut Import) {
        import.source.is_closed = false;
        self.log.write(self.now, "-", "import", || "the source accepts writes".to_owned());
        self.check_source_opens(&import.source.executed);
    }
}
