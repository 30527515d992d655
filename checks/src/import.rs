//! M1 to M6: an import from a server that has no agent. n1 is the founder.
//!
//! The real [`xenon_plan::import`] judges the positions, and the real core keeps the stage.

use crate::agent_rules::AgentRule;
use crate::cluster::Cluster;
use crate::model::Action;
use crate::mysqld::{CLUSTER, Item, ServerUuid, as_set};
use crate::state::{Node, State, name};
use stateright::Property;
use std::collections::BTreeSet;
use xenon_election::{Event, ImportStage, Message, Request};
use xenon_plan::import::{SourceState, check_final, may_take_over};

const FOUNDER: usize = 0;
const SOURCE: ServerUuid = ServerUuid { node: 99, generation: 0 };

/// The point at which a search begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImportStart {
    /// The source accepts writes, and all nodes follow it.
    Following,
    /// n1 leads, and the source follows the cluster.
    CutOver,
}

/// A step of an import. The numbers are indexes of nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ImportStep {
    /// A client commits on the source, and gets its OK.
    Write,
    /// M2: the client's account gets a privilege that passes `read_only`, or loses it.
    Privilege(bool),
    /// M1: a node applies the source's next transaction.
    Follow(usize),
    /// M2: the founder closes the source.
    Close,
    /// M3: the founder founds the cluster.
    Found,
    /// M4: the founder gives up, or has restarted, and opens the source.
    Reopen,
    /// M4: a node leaves the import, because the founder does not answer.
    Leave(usize),
    /// M4: all other nodes have left, and one of them opens the source.
    Abort,
    /// M5: the source applies the next transaction of this node.
    FollowBack(usize),
    /// M6: a leader sets a stage.
    Stage(usize, ImportStage),
    /// M6: a leader opens the source.
    HandBack(usize),
}

/// The source, and what the agents have done to it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct Import {
    log: Vec<Item>,
    /// The transactions that clients have committed on the source.
    written: BTreeSet<Item>,
    /// The client can commit in spite of `read_only`.
    has_write_path: bool,
    /// `None` means as at the start of the search.
    is_open: Option<bool>,
    /// The founder's record says that it may have closed the source.
    is_closed_by_founder: bool,
    /// The founder's agent is in the middle of its cutover.
    is_cutting_over: bool,
    left: BTreeSet<usize>,
    /// An operator has begun the one cutover or revert of this search.
    is_attempted: bool,
}

impl Import {
    pub(crate) fn on_restart(&mut self, at: usize) {
        self.is_cutting_over &= at != FOUNDER;
    }
}

impl Cluster {
    fn is_source_open(&self, state: &State) -> bool {
        state.history.import.is_open.unwrap_or(self.import == Some(ImportStart::Following))
    }

    fn source(&self, state: &State) -> SourceState {
        SourceState {
            executed: as_set(&state.history.import.log),
            is_closed: !self.is_source_open(state),
            channel: None,
        }
    }

    pub(crate) fn import_actions(&self, state: &State, actions: &mut Vec<Action>) {
        let steps = match self.import {
            None => return,
            Some(ImportStart::Following) => self.cutover_steps(state),
            Some(ImportStart::CutOver) => state
                .nodes
                .iter()
                .enumerate()
                .flat_map(|(at, node)| self.revert_steps(state, at, node))
                .collect(),
        };
        actions.extend(steps.into_iter().map(Action::Import));
    }

    fn cutover_steps(&self, state: &State) -> Vec<ImportStep> {
        let import = &state.history.import;
        let has_config = |at: usize| state.nodes.get(at).is_some_and(|node| node.core.config().is_some());
        let is_open = self.is_source_open(state);
        let mut steps = Vec::new();
        let mut may = |so: bool, step| steps.extend(so.then_some(step));
        may((is_open || import.has_write_path) && import.written.is_empty(), ImportStep::Write);
        may(!import.is_attempted, ImportStep::Privilege(!import.has_write_path));
        let is_closable = !import.has_write_path || !self.agent_rules.keep(AgentRule::RefuseWritePaths);
        may(!import.is_attempted && import.left.is_empty() && is_closable, ImportStep::Close);
        for (at, node) in
            state.nodes.iter().enumerate().filter(|(at, _)| !has_config(*at) && !import.left.contains(at))
        {
            may(import.log.iter().any(|item| !node.mysqld.has(*item)), ImportStep::Follow(at));
            may(at != FOUNDER && import.is_attempted, ImportStep::Leave(at));
        }
        // The founder's answers may be old: a node may have left since, and the source been opened.
        let positions: Vec<_> =
            state.nodes.iter().map(|node| (String::new(), node.mysqld.received())).collect();
        let seen = SourceState { is_closed: true, ..self.source(state) };
        let is_final = check_final(&seen.executed, &positions, &seen).is_ok();
        may(
            import.is_cutting_over && (is_final || !self.agent_rules.keep(AgentRule::FoundOnFinalSet)),
            ImportStep::Found,
        );
        let is_undecided = !has_config(FOUNDER) || !self.agent_rules.keep(AgentRule::ReopenOnlyWithoutConfig);
        may(import.is_closed_by_founder && is_undecided, ImportStep::Reopen);
        may(import.left.len() + 1 == state.nodes.len() && !is_open, ImportStep::Abort);
        steps
    }

    fn revert_steps(&self, state: &State, at: usize, node: &Node) -> Vec<ImportStep> {
        let import = &state.history.import;
        let is_open = self.is_source_open(state);
        let mut steps = Vec::new();
        let mut may = |so: bool, step| steps.extend(so.then_some(step));
        let has_more = node.mysqld.log.iter().any(|item| !import.log.contains(item));
        may(node.leads() && has_more && !is_open, ImportStep::FollowBack(at));
        let stage = if self.agent_rules.keep(AgentRule::SettleStage) {
            node.core.settled_import_stage()
        } else {
            node.core.import_stage().filter(|_| node.core.is_open_leader())
        };
        // Closing the primary waits for its commits.
        let is_drained = !node.mysqld.writable && node.mysqld.waiting.is_empty();
        let is_complete = is_drained && may_take_over(&self.source(state), &node.mysqld.received())
            || !self.agent_rules.keep(AgentRule::DrainBeforeRevert);
        match stage {
            Some(ImportStage::CutOver) => {
                may(!import.is_attempted, ImportStep::Stage(at, ImportStage::Closing))
            }
            Some(ImportStage::Closing) => {
                may(true, ImportStep::Stage(at, ImportStage::CutOver));
                may(is_complete, ImportStep::Stage(at, ImportStage::Reverting));
            }
            Some(ImportStage::Reverting) => may(!is_open, ImportStep::HandBack(at)),
            Some(ImportStage::Reverted) | None => {}
        }
        steps
    }

    pub(crate) fn import_step(&self, state: &mut State, step: ImportStep) -> Option<()> {
        let import = &mut state.history.import;
        match step {
            ImportStep::Write => {
                let item = Item::Client { server: SOURCE, number: 1 };
                import.log.push(item);
                import.written.insert(item);
            }
            ImportStep::Privilege(is_granted) => import.has_write_path = is_granted,
            ImportStep::Follow(at) => {
                let node = state.nodes.get(at)?;
                let item = import.log.iter().copied().find(|item| !node.mysqld.has(*item))?;
                state.node(at)?.mysqld.log.push(item);
                self.observe(state, at);
            }
            ImportStep::Close => {
                import.is_open = Some(false);
                import.is_attempted = true;
                import.is_closed_by_founder = true;
                import.is_cutting_over = true;
            }
            ImportStep::Found => {
                import.is_cutting_over = false;
                let voters = (0..self.slots.len()).map(name).collect();
                self.step(
                    state,
                    FOUNDER,
                    Event::Request(Request::CutOver { cluster: CLUSTER, voters, joining: Vec::new() }),
                );
            }
            ImportStep::Reopen => {
                import.is_open = Some(true);
                import.is_closed_by_founder = false;
                import.is_cutting_over = false;
            }
            ImportStep::Leave(at) => _ = import.left.insert(at),
            ImportStep::Abort | ImportStep::HandBack(_) => import.is_open = Some(true),
            ImportStep::FollowBack(at) => {
                let item = state
                    .nodes
                    .get(at)?
                    .mysqld
                    .log
                    .iter()
                    .copied()
                    .find(|item| !import.log.contains(item))?;
                import.log.push(item);
            }
            ImportStep::Stage(at, stage) => {
                import.is_attempted = true;
                self.step(state, at, Event::Request(Request::Import(Some(stage))));
            }
        }
        Some(())
    }

    /// M4: returns whether the agent drops a message that would give its node a first config.
    pub(crate) fn refuses_config(&self, state: &State, to: usize, message: &Message) -> bool {
        let (Message::Offer { config } | Message::Heartbeat { members: Some(config), .. }) = message else {
            return false;
        };
        let has_left =
            state.history.import.left.contains(&to) && self.agent_rules.keep(AgentRule::RefuseAfterLeaving);
        has_left && config.is_refused_by_importer(&name(to), None)
    }

    /// I14. A deposed primary may still be writable, but its commits get no OK (I3).
    fn one_side_writes(&self, state: &State) -> bool {
        let import = &state.history.import;
        let newest = state.history.leaders.keys().next_back();
        let mut primaries = state
            .nodes
            .iter()
            .filter(|node| node.mysqld.writable && node.mysqld.primary.map(|it| it.term).as_ref() == newest);
        if !self.is_source_open(state) {
            return primaries.all(|node| import.written.iter().all(|item| node.mysqld.has(*item)));
        }
        let mut acknowledged =
            state.history.acknowledged.iter().filter(|(_, item)| matches!(item, Item::Client { .. }));
        primaries.next().is_none() && acknowledged.all(|(_, item)| import.log.contains(item))
    }

    pub(crate) fn import_properties(&self) -> Vec<Property<Cluster>> {
        let reached: fn(&Cluster, &State) -> bool = match self.import {
            None => return Vec::new(),
            Some(ImportStart::Following) => |_, state| {
                !state.history.import.written.is_empty()
                    && state.nodes.iter().any(|node| node.mysqld.writable)
            },
            Some(ImportStart::CutOver) => {
                |cluster, state| cluster.is_source_open(state) && state.spent.writes == cluster.bounds.writes
            }
        };
        vec![
            Property::always("I14", |cluster: &Cluster, state: &State| cluster.one_side_writes(state)),
            Property::always("M6 closed", |_, state: &State| {
                !state
                    .nodes
                    .iter()
                    .any(|node| node.core.is_closed_by_import() && node.leads() && node.mysqld.writable)
            }),
            Property::sometimes("the other side open", reached),
        ]
    }
}
