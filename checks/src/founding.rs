//! C7: nodes that found a cluster by themselves.
//!
//! The real [`xenon_plan::founding`] judges the answers. Any node may consider itself the founder, because the data by
//! which the founder is chosen can change between two surveys.

use crate::agent_rules::AgentRule;
use crate::cluster::Cluster;
use crate::history::History;
use crate::model::{Action, Spent};
use crate::mysqld::{CLUSTER, Mysqld};
use crate::network::Network;
use crate::state::{Node, State, name};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use xenon_election::{Event, LocalView, Record, Request};
use xenon_plan::founding::{Answer, FIRST_TERM, Obstacle};

/// The survey of a node that claims to be the founder.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct Survey {
    answers: BTreeMap<usize, Answer>,
    /// The nodes that have started on a new volume since the survey began.
    pub(crate) restarted: BTreeSet<usize>,
}

/// Builds the initial state: all servers are empty, and no node has a record.
pub(crate) fn unformed(cluster: &Cluster) -> State {
    let node = |at| cluster.start(at, Record::default(), Mysqld::new(at), LocalView::default(), 0, None).0;
    let mut state = State {
        nodes: (0..cluster.slots.len()).map(node).map(Arc::new).collect(),
        network: Network::default(),
        history: History::default(),
        spent: Spent::default(),
    };
    (0..cluster.slots.len()).for_each(|at| cluster.observe(&mut state, at));
    state
}

impl Cluster {
    pub(crate) fn founding_actions(&self, at: usize, node: &Node, actions: &mut Vec<Action>) {
        if !self.forms_itself || !self.candidates.contains(&at) || node.core.config().is_some() {
            return;
        }
        let Some(survey) = &node.survey else { return actions.push(Action::Claim(at)) };
        let unasked = self.others(at).filter(|other| !survey.answers.contains_key(other));
        actions.extend(unasked.map(|other| Action::Ask(at, other)));
        actions.push(Action::EndSurvey(at));
    }

    pub(crate) fn ask(&self, state: &mut State, at: usize, other: usize) -> Option<()> {
        let asked = Arc::clone(state.nodes.get(other)?);
        let survey = state.node(at)?.survey.as_mut()?;
        let answer = Answer {
            has_record: asked.core.config().is_some(),
            lists_others: false,
            is_rival: asked.survey.is_some() && self.agent_rules.keep(AgentRule::ClaimBeforeFounding),
            just_started: survey.restarted.contains(&other)
                && self.agent_rules.keep(AgentRule::DistrustNewAgents),
        };
        survey.answers.insert(other, answer);
        Some(())
    }

    /// Founds a cluster or drops the claim. The nodes that were not asked count as silent.
    pub(crate) fn end_survey(&self, state: &mut State, at: usize) -> Option<()> {
        let survey = state.node(at)?.survey.take()?;
        let mut answers: Vec<_> = self.others(at).map(|other| survey.answers.get(&other).copied()).collect();
        let has_majority = survey.answers.len() >= self.slots.len() / 2;
        if has_majority && !self.agent_rules.keep(AgentRule::AllMustAnswer) {
            answers.retain(Option::is_some);
        }
        if at == 0 && !self.agent_rules.keep(AgentRule::FirstMemberAsksToo) {
            answers.clear();
        }
        if Obstacle::among(answers).is_some() {
            return Some(());
        }
        let founded_twice = state.nodes.iter().any(|node| node.record.config.is_some());
        // If every record is gone, nothing remains of an earlier cluster.
        state.history = History { founded_twice, ..History::default() };
        let (voters, joining) = (vec![name(at)], self.others(at).map(name).collect());
        let form = Request::Form { cluster: CLUSTER, voters, joining, idle: Vec::new(), after: FIRST_TERM };
        self.step(state, at, Event::Request(form));
        Some(())
    }

    fn others(&self, at: usize) -> impl Iterator<Item = usize> {
        (0..self.slots.len()).filter(move |other| *other != at)
    }
}
