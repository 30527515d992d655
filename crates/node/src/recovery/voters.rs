//! W1: a crashed primary that hears no leader asks the other voters for their status. Their silence says nothing, because an
//! agent whose server is starting sends no messages.

use crate::host::status_in;
use crate::{CallResult, Context, Inquiry, Out};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_api::{NodeStatus, Request};
use xenon_election::{GroupConfig, NodeId};
use xenon_plan::rewind::{Outlook, VoterState};

/// The pause between questions. An ordinary failover ends before the first one.
const INTERVAL: Duration = Duration::from_millis(300);
const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Voters(BTreeMap<NodeId, Voter>);

struct Voter {
    /// The time of the next question; `None` while one is under way.
    next: Option<Instant>,
    state: VoterState,
}

impl Voters {
    /// Sends the questions that are due, and judges the last answers.
    pub(super) fn outlook(&mut self, cx: &Context, out: &mut Out, config: &GroupConfig) -> Outlook {
        let mut states = Vec::new();
        for node in config.voters().filter(|id| *id != cx.core.id()) {
            let first = Voter { next: Some(cx.now + INTERVAL), state: VoterState::Silent };
            let voter = self.0.entry(node.clone()).or_insert(first);
            if voter.next.take_if(|at| *at <= cx.now).is_some() {
                out.ask_agents(Inquiry::VoterState, vec![node.clone()], Request::Status, TIMEOUT);
            }
            states.push(voter.state);
        }
        Outlook::of(&states, config.majority())
    }

    pub(super) fn on_answer(&mut self, cx: &Context, node: &NodeId, reply: CallResult) {
        let Some(voter) = self.0.get_mut(node) else { return };
        voter.next = Some(cx.now + INTERVAL);
        voter.state = status_in(reply).map_or(VoterState::Silent, |status| state_of(cx, &status));
    }
}

fn state_of(cx: &Context, status: &NodeStatus) -> VoterState {
    let hears_successor = status.leader.as_ref().is_some_and(|leader| leader != cx.core.id());
    // A leader sends no heartbeats to a node that it has removed.
    let lists_this_node = status.members.iter().any(|member| member.id == *cx.core.id());
    if hears_successor && lists_this_node && status.cluster == cx.core.cluster() {
        VoterState::HearsLeader
    } else if status.mysqld.running && !status.mysql.alive {
        VoterState::Starting
    } else {
        VoterState::Present
    }
}
