//! Reports of failovers and handovers, kept on disk.

use crate::{CauseCode, Event, TaskCode};
use serde::{Deserialize, Serialize};
use xenon_election::NodeId;
use xenon_gtid::GtidSet;

/// A failover or handover, reported by the node that became the primary, or that gave up.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Report {
    /// The part that lists show.
    #[serde(flatten)]
    pub head: ReportHead,
    /// Evidence for the cause: what this node observed of the old primary, a sentence each.
    pub evidence: Vec<String>,
    /// The votes, with each voter's position.
    pub votes: Vec<ReportVote>,
    /// The phases in order.
    pub phases: Vec<ReportPhase>,
    /// Transactions fetched from the dead primary's binary log.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub rescued: GtidSet,
    /// Why missing transactions could not be fetched from there; empty when none were missing, or all were fetched.
    pub rescue_failed: String,
    /// Quarantined transactions: kept aside, and no longer in the cluster, as far as known.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub quarantined: GtidSet,
    /// What an operator should do now, a sentence each; empty: nothing.
    pub todo: Vec<String>,
    /// The code of each entry of `todo`. Agents of version 0.1 do not send it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub todo_codes: Vec<TaskCode>,
    /// This node's events during it, oldest first, bounded.
    pub events: Vec<Event>,
    /// What became known after it had ended, a sentence each, oldest first: how the old primary died, and how it came
    /// back.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "aftermath")]
    pub follow_up: Vec<String>,
}

impl Report {
    /// Appends a task for the operator.
    pub fn add_task(&mut self, code: TaskCode, text: String) {
        self.decode_tasks();
        self.todo_codes.push(code);
        self.todo.push(text);
    }

    /// Removes the tasks with this code.
    pub fn remove_tasks(&mut self, code: TaskCode) {
        self.decode_tasks();
        let tasks = self.todo_codes.drain(..).zip(self.todo.drain(..));
        (self.todo_codes, self.todo) = tasks.filter(|(other, _)| *other != code).unzip();
    }
}

/// The machine-readable cause of a failover or handover.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Trigger {
    /// The kind of cause.
    pub code: CauseCode,
    /// The leader that failed or handed over, if that was another node.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub leader: Option<NodeId>,
}

/// The part of a [`Report`] that lists show.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReportHead {
    /// Unique in the cluster: letters, digits and dashes only.
    pub id: String,
    /// The reporting node: the new primary, or a candidate that gave up.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub node: NodeId,
    /// Its kind.
    pub kind: ReportKind,
    /// How it ended.
    pub outcome: ReportOutcome,
    /// The term in which it ended.
    pub term: u64,
    /// When it began on this node, milliseconds since 1970 by its own clock.
    pub began_unix_ms: u64,
    /// How long it took from this node's first event of it to its end, milliseconds.
    pub took_ms: f64,
    /// The cause, as a sentence.
    pub cause: String,
    /// The same cause for programs. Agents of version 0.1 do not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger: Option<Trigger>,
    /// The primary before it.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub old_primary: Option<NodeId>,
    /// Who asked for it (`user@host`), when somebody did.
    pub by: Option<String>,
    /// When the old primary was last known to serve, milliseconds since 1970 by this node's clock; `None` = not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_good_unix_ms: Option<u64>,
    /// The longest that clients can have been without a primary: from then until this one was open, milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage_at_most_ms: Option<f64>,
    /// In lists: the report about the same outage that has more. This campaign was given up before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part_of: Option<String>,
    /// In lists: why the outage began, where `cause` is only that a leader that was elected meanwhile has never served.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage_cause: Option<String>,
}

/// Kinds of reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ReportKind {
    /// The old primary could not serve any more.
    Failover,
    /// Planned: an operator asked for it, or the leader handed over by itself.
    Switchover,
    /// The first primary of a cluster, or the same node again.
    Start,
}

/// How a failover or handover ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ReportOutcome {
    /// The node serves clients as the primary.
    Promoted,
    /// This node gave up: another one leads, or the old primary continues.
    GivenUp,
}

/// One node's vote.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReportVote {
    /// The voter.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub node: NodeId,
    /// In which term.
    pub term: u64,
    /// It was granted.
    pub granted: bool,
    /// Why it was denied, or why it counts only together with all the others' votes; empty otherwise.
    pub why: String,
    /// The transactions that the voter had received; `None` = not known.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub received: Option<GtidSet>,
}

/// One phase.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReportPhase {
    /// Its name, as in [`crate::TimingStatus::phases`].
    pub name: String,
    /// When it ended, milliseconds since the report's beginning.
    pub at_ms: f64,
    /// How long it took, milliseconds.
    pub took_ms: f64,
}

/// Why each node leads, may lead, or may not, as far as the answering node knows.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Explanation {
    /// The answering node.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub by: NodeId,
    /// The members.
    pub nodes: Vec<NodeExplanation>,
    /// Facts about the whole cluster, a sentence each: voters, majority, pause.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cluster: Vec<String>,
    /// Which node would be elected if the primary died now, and why; `None` when it is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// One node in an [`Explanation`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeExplanation {
    /// The node.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub node: NodeId,
    /// It leads.
    pub leads: bool,
    /// It could win an election now.
    pub may_lead: bool,
    /// Why, a sentence each.
    pub why: Vec<String>,
    /// The line of `why` that restricts the vote after a possible data loss. Only the node itself knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vote_restriction: Option<String>,
    /// When it was heard last, milliseconds ago; `None` = never, or it is the answering node.
    pub heard_ms_ago: Option<u64>,
    /// What its agent does to repair its data; only the node itself knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repair: Option<String>,
}
