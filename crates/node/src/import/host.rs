//! The IO of a cutover and a revert. The agent and the simulator implement it, and decide nothing.
#![expect(
    async_fn_in_trait,
    reason = "every caller knows the implementation, and thus that its futures are Send"
)]

use super::{ImportView, WayBack};
use std::time::{Duration, Instant};
use xenon_api::{EventKind, ImportPlan, Refusal};
use xenon_election::{NodeId, Request};
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::import::SourceState;
use xenon_plan::import::write_paths::Writers;
use xenon_plan::observation::SourceAddress;
use xenon_plan::primary_tasks::PrimaryTasks;

/// A safety rule that a mutant of the simulator breaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImportRule {
    /// M3: every node has the final set before the cluster is founded.
    FoundOnFinalSet,
    /// M4: the founder opens the source only while there is no cluster.
    ReopenOnlyWithoutCluster,
    /// M6: the source opens only with the primary's last transactions.
    DrainBeforeRevert,
}

/// An observation of this node's server.
#[derive(Debug)]
pub struct OwnServer {
    /// The identity in its GTIDs.
    pub server_uuid: Uuid,
    /// The executed GTIDs.
    pub executed: GtidSet,
    /// Clients can write.
    pub is_writable: bool,
}

/// The source of an import.
pub trait ImportSource {
    /// Observes the source.
    async fn source_state(&self) -> Result<SourceState, Refusal>;
    /// Lists its accounts, stored programs and sessions.
    async fn source_writers(&self) -> Result<Writers, Refusal>;
    /// Lists the scheduled events that it runs.
    async fn source_tasks(&self) -> Result<PrimaryTasks, Refusal>;
    /// Returns whether it has a prepared XA transaction that it would commit in spite of `read_only`.
    async fn can_source_commit_xa(&self) -> Result<bool, Refusal>;
    /// Closes it within `bound`. After a failure it may be half closed.
    async fn close_source(&self, bound: Duration) -> Result<(), Refusal>;
    /// Returns whether a source with `read_only` also has the other settings of [`Self::close_source`].
    async fn is_source_fully_closed(&self) -> Result<bool, Refusal>;
    /// Opens it, and starts these events there.
    async fn open_source(&self, tasks: Option<&PrimaryTasks>) -> Result<(), Refusal>;
    /// Makes it replicate from a member's server.
    async fn point_source(&self, from: &SourceAddress) -> Result<(), Refusal>;
    /// Returns whether it applies `position` within `timeout`.
    async fn source_reaches(&self, position: &GtidSet, timeout: Duration) -> Result<bool, Refusal>;
    /// Ends its replication.
    async fn remove_source_channel(&self) -> Result<(), Refusal>;
}

/// A node's record of an import, its server, and the other agents.
pub trait ImportHost: ImportSource {
    /// Returns this node.
    fn me(&self) -> &NodeId;
    /// Returns the address at which the source reaches this node's server.
    fn own_address(&self) -> SourceAddress;
    /// Reads the monotonic clock.
    fn now(&self) -> Instant;
    /// Waits for `duration`.
    async fn sleep(&self, duration: Duration);
    /// Records an event.
    fn log(&self, kind: EventKind, text: String);
    /// Returns whether a rule is in force. Only the simulator overrides this.
    fn keeps(&self, _: ImportRule) -> bool {
        true
    }

    /// Returns the saved plan.
    fn plan(&self) -> &ImportPlan;
    /// Saves the plan with other events.
    async fn save_tasks(&mut self, tasks: Option<PrimaryTasks>) -> Result<(), Refusal>;
    /// M4: returns whether the record says that this node may have closed the source.
    fn closes_source(&self) -> bool;
    /// Saves that.
    async fn save_closes_source(&mut self, closes_source: bool) -> Result<(), Refusal>;
    /// Returns the leader's knowledge, which ends with the agent.
    fn way_back(&mut self) -> &mut WayBack;
    /// Passes a request to the election core, and returns the state after it has been saved.
    async fn ask_node(&mut self, request: Option<Request>) -> Result<ImportView, Refusal>;

    /// Sends the plan to other nodes.
    async fn share_plan(&self, nodes: &[NodeId]) -> Result<(), Refusal>;
    /// Refuses a node that could not become a member.
    async fn require_candidate(&self, node: &NodeId) -> Result<(), Refusal>;
    /// Refuses if a node differs from the source in a way that the application would notice, and nobody has accepted.
    async fn require_accepted_settings(&mut self) -> Result<(), Refusal>;
    /// Returns whether one of the plan's nodes answers within `timeout` that it has a cluster.
    async fn has_any_cluster(&self, timeout: Duration) -> bool;
    /// Returns each node's position once it has reached `set`. After a final set, the nodes stop following.
    async fn reach_everywhere(
        &mut self,
        set: &GtidSet,
        is_final: bool,
    ) -> Result<Vec<(String, GtidSet)>, Refusal>;
    /// Lets the nodes follow the source again.
    async fn resume_following(&mut self);

    /// Observes this node's server.
    async fn own_server(&self) -> Result<OwnServer, Refusal>;
    /// Reads its position in the form in which the source reports its own.
    async fn own_position(&self) -> Result<GtidSet, Refusal>;
    /// Lists the scheduled events that it runs.
    async fn own_tasks(&self) -> Result<PrimaryTasks, Refusal>;
    /// Starts these events on it.
    async fn start_own_tasks(&self, tasks: &PrimaryTasks) -> Result<(), Refusal>;
    /// Closes it within `bound`, as for a switchover.
    async fn close_own_server(&self, bound: Duration) -> Result<(), Refusal>;
    /// Ends its clients' sessions.
    async fn end_own_sessions(&self) -> Result<(), Refusal>;
}
