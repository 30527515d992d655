//! Reports the agents that are too old to work with this one.
//!
//! All releases send the same protocol version, but only agents of 0.4.0 and later attach a lease note to each message. An
//! earlier agent would drop the extra voter from a config (C10), and grants no read leases (L8). Its messages are
//! therefore ignored, and it counts as silent.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_api::{Code, Warning};
use xenon_election::NodeId;

/// How long a warning outlasts the agent's last message. An agent without a leader sends one in every campaign.
const WARNING_LIFETIME: Duration = Duration::from_secs(30);

/// The time of each such agent's last message.
#[derive(Default)]
pub(crate) struct OutdatedAgents(BTreeMap<NodeId, Instant>);

impl OutdatedAgents {
    pub(crate) fn record(&mut self, now: Instant, agent: NodeId) {
        self.0.retain(|_, heard| now < *heard + WARNING_LIFETIME);
        self.0.insert(agent, now);
    }

    pub(crate) fn forget(&mut self, agent: &NodeId) {
        self.0.remove(agent);
    }

    pub(crate) fn warnings(&self, now: Instant) -> impl Iterator<Item = Warning> {
        let recent = self.0.iter().filter(move |(_, heard)| now < **heard + WARNING_LIFETIME);
        recent.map(|(agent, _)| {
            let text = format!(
                "the agent of {agent} is older than 0.4.0, so this agent ignores it. Upgrade all agents to 0.4.0 first, \
                 and only then to a later release"
            );
            Code::AgentTooOld.warning(text).about(agent.as_str())
        })
    }
}
