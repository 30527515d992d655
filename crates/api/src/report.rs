//! Reports of failovers and handovers, kept on disk.

use crate::{CauseCode, Event, TaskCode, TransactionCounts};
use serde::{Deserialize, Serialize};
use xenon_election::NodeId;
use xenon_gtid::GtidSet;

/// A failover or handover, reported by the node that was promoted or aborted the attempt.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Report {
    /// The summary.
    #[serde(flatten)]
    pub head: ReportHead,
    /// This node's observations of the old primary.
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
    /// Transactions that are known to have been removed from the cluster and quarantined.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub quarantined: GtidSet,
    /// The operator's remaining tasks.
    pub todo: Vec<String>,
    /// The code of each entry of `todo`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub todo_codes: Vec<TaskCode>,
    /// This node's events during the failover, oldest first; may be truncated.
    pub events: Vec<Event>,
    /// Later information, oldest first, such as how the old primary failed and rejoined.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "aftermath")]
    pub follow_up: Vec<String>,
    /// The transactions that were under way at the client ports, as far as they were decided within a minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_transactions: Option<TransactionCounts>,
}

impl Report {
    /// Appends a task for the operator.
    pub fn add_task(&mut self, code: TaskCode, text: String) {
        self.todo_codes.push(code);
        self.todo.push(text);
    }

    /// Removes the tasks with this code.
    pub fn remove_tasks(&mut self, code: TaskCode) {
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

/// The summary of a report.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReportHead {
    /// Unique in the cluster: letters, digits and dashes only.
    pub id: String,
    /// The reporting node: the new primary, or the node that aborted.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub node: NodeId,
    /// The kind of primary change.
    pub kind: ReportKind,
    /// The result.
    pub outcome: ReportOutcome,
    /// The final term.
    pub term: u64,
    /// The start time on this node, in Unix milliseconds.
    pub began_unix_ms: u64,
    /// The duration on this node, in milliseconds.
    pub took_ms: f64,
    /// The cause, as a sentence.
    pub cause: String,
    /// The same cause for programs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger: Option<Trigger>,
    /// The previous primary.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub old_primary: Option<NodeId>,
    /// The requesting operator (`user@host`), if any.
    pub by: Option<String>,
    /// The last time that the old primary was known to serve, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_good_unix_ms: Option<u64>,
    /// An upper bound on the time without a writable primary, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage_at_most_ms: Option<f64>,
    /// In lists: the ID of the main report of the same outage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part_of: Option<String>,
    /// In lists: the original cause of the outage, if `cause` only names an intermediate leader that never served.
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
    /// This node aborted: another node leads, or the old primary continues.
    GivenUp,
}

/// One node's vote.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReportVote {
    /// The voter.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub node: NodeId,
    /// The term of the vote.
    pub term: u64,
    /// The vote was granted.
    pub granted: bool,
    /// The reason why the vote was denied or restricted; otherwise empty.
    pub why: String,
    /// The transactions that the voter had received; `None` = not known.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub received: Option<GtidSet>,
}

/// The timing of one step of a promotion.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReportPhase {
    /// The phase's name. Its first word is a stable identifier.
    pub name: String,
    /// The end of the phase, in milliseconds since the report's start.
    pub at_ms: f64,
    /// The duration, in milliseconds.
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
    /// The node is the leader.
    pub leads: bool,
    /// The node could win an election now.
    pub may_lead: bool,
    /// The reasons.
    pub why: Vec<String>,
    /// The line of `why` that restricts the vote after a possible data loss. Only the node itself knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vote_restriction: Option<String>,
    /// The milliseconds since the node was last heard; `None` if never, and for the answering node.
    pub heard_ms_ago: Option<u64>,
    /// The current repair of the node's data. Only the node itself knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repair: Option<String>,
}
