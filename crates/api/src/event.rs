//! The entries of an agent's event log, and queries for them.

use crate::EventCode;
use crate::codes::string_enum;
use serde::{Deserialize, Serialize};
use xenon_election::NodeId;

/// An event on one node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Event {
    /// The sequence number on this node. It increases across agent restarts, and jumps if stored events were lost.
    pub seq: u64,
    /// The node's time, in Unix milliseconds.
    pub unix_ms: u64,
    /// The node.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub node: NodeId,
    /// The category.
    pub kind: EventKind,
    /// A stable code, for the events that programs react to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<EventCode>,
    /// The name of a lasting warning, which is the same when it begins and when it ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The message, whose wording may change.
    pub text: String,
    /// Milliseconds since the failover or handover that it belongs to began on this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since_start_ms: Option<f64>,
}

string_enum! {
    /// Kinds of events.
    EventKind {
        /// Elections: pre-votes, votes, who leads.
        Election = "election",
        /// Steps taken at the local mysqld.
        Step = "step",
        /// The local mysqld: started, died, hung.
        Mysqld = "mysqld",
        /// Membership changes.
        Config = "config",
        /// Handovers.
        Handover = "handover",
        /// An operator's command.
        Operator = "operator",
        /// Address and hooks.
        Hook = "hook",
        /// Long jobs: rebuilds, backups, restores.
        Job = "job",
        /// Warnings for the operator.
        Warning = "trouble",
        /// The agent itself.
        Agent = "agent",
    }
}

/// A filter for the events in memory and on disk.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct EventQuery {
    /// Selects events after this sequence number.
    pub after: u64,
    /// The inclusive start time, in Unix milliseconds.
    pub since_unix_ms: u64,
    /// The exclusive end time, in Unix milliseconds.
    #[serde(default)]
    pub until_unix_ms: Option<u64>,
    /// The kinds to select; empty selects all.
    #[serde(default)]
    pub kinds: Vec<EventKind>,
    /// Lower-case text to search for, ignoring case; empty selects all.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub words: String,
    /// Returns the newest matches instead of the oldest.
    #[serde(default)]
    pub newest: bool,
    /// At most this many, and never more than [`EventQuery::LIMIT_MAX`].
    pub limit: u32,
}

impl EventQuery {
    /// The maximum page size.
    pub const LIMIT_MAX: u32 = 500;

    /// Whether an event matches.
    pub fn wants(&self, event: &Event) -> bool {
        event.seq > self.after
            && event.unix_ms >= self.since_unix_ms
            && self.until_unix_ms.is_none_or(|until| event.unix_ms < until)
            && (self.kinds.is_empty() || self.kinds.contains(&event.kind))
            && (self.words.is_empty() || event.text.to_lowercase().contains(&self.words))
    }

    /// The first or the last matching events, oldest first.
    pub fn pick(&self, events: impl IntoIterator<Item = Event>) -> Vec<Event> {
        let limit = self.limit.clamp(1, Self::LIMIT_MAX) as usize;
        let wanted = events.into_iter().filter(|event| self.wants(event));
        if !self.newest {
            return wanted.take(limit).collect();
        }
        let mut last = std::collections::VecDeque::new();
        for event in wanted {
            if last.len() == limit {
                last.pop_front();
            }
            last.push_back(event);
        }
        last.into()
    }
}

/// A page of events, oldest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct EventPage {
    /// The events.
    pub events: Vec<Event>,
    /// The agent's start time, in Unix milliseconds.
    pub agent_started_unix_ms: u64,
    /// Some requested events before this page are no longer stored.
    pub gap: bool,
}

/// Merges several nodes' events by time. Each node's order is preserved even if its clock was set back.
pub fn merged_events(of_nodes: Vec<Vec<Event>>) -> Vec<Event> {
    let mut all: Vec<(u64, Event)> = Vec::new();
    for events in of_nodes {
        let mut latest = 0;
        for event in events {
            latest = event.unix_ms.max(latest);
            all.push((latest, event));
        }
    }
    all.sort_by_key(|(at, _)| *at);
    all.into_iter().map(|(_, event)| event).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(node: &str, seq: u64, unix_ms: u64, text: &str) -> Event {
        Event {
            seq,
            unix_ms,
            node: NodeId::from(node),
            kind: EventKind::Step,
            text: text.to_owned(),
            since_start_ms: None,
            topic: None,
            code: None,
        }
    }

    #[test]
    fn merging_keeps_node_order_after_a_clock_jump() {
        let a = vec![event("a", 1, 100, ""), event("a", 2, 50, ""), event("a", 3, 200, "")];
        let b = vec![event("b", 1, 99, ""), event("b", 2, 150, "")];
        let order: Vec<_> =
            merged_events(vec![a, b]).iter().map(|event| format!("{}{}", event.node, event.seq)).collect();
        assert_eq!(order, ["b1", "a1", "a2", "b2", "a3"]);
    }

    #[test]
    fn text_search_ignores_case() {
        let query = EventQuery { words: "disk".to_owned(), limit: 1, newest: true, ..EventQuery::default() };
        let all = ["the Disk is full", "DISKS are well", "a vote"].map(|text| event("a", 1, 1, text));
        let picked: Vec<String> = query.pick(all).into_iter().map(|event| event.text).collect();
        assert_eq!(picked, ["DISKS are well"]);
    }
}
