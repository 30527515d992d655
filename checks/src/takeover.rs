//! C4: adopting an existing replication topology, whose agents start one after another.
//!
//! The real [`xenon_plan::takeover`] decides which local transactions may stay and which node campaigns first. The rest
//! mirrors `crates/node/src/server/harmless.rs`.

use crate::agent_rules::AgentRule;
use crate::cluster::Cluster;
use crate::history::History;
use crate::model::Spent;
use crate::mysqld::{CLUSTER, Item, Mysqld, Primary, as_set, uuid_of};
use crate::network::Network;
use crate::state::{Node, State, index, name};
use std::sync::Arc;
use xenon_election::{
    ConfigId, GroupConfig, LocalView, Member, Message, NodeId, Position, Record, Refusal, Rejoin, Standing,
};
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::observation::{CommitSync, ReceiverState, RedoSync, Replication, ServerState, SourceAddress};
use xenon_plan::takeover::{OwnHistory, lets_its_source_lead, may_stay, source};

/// An agent's knowledge of the topology that preceded the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct Takeover {
    /// The agent has not been started yet.
    pub(crate) not_started: bool,
    /// The server's source before the first election.
    source: Option<Uuid>,
    /// The server's own transactions from before the first election.
    own: GtidSet,
    /// The part of `own` that the source is known to lack.
    lacked: GtidSet,
    /// The last candidate that requested a vote, with its position and server UUID.
    pub(crate) candidate: Option<(usize, Position, Option<Uuid>)>,
    /// The unclassified transactions for which candidates were refused.
    asked: GtidSet,
    /// The transactions that were classified from the binary log.
    classified: GtidSet,
    /// The local transactions that are accepted as harmless.
    stays: GtidSet,
}

/// CR_CONN_HOST_ERROR.
const NOT_REACHED: u32 = 2003;

/// Builds the initial state: n1 is a semi-sync primary, its replicas have caught up, and no agent runs.
pub(crate) fn existing_topology(cluster: &Cluster, set_up: &[usize]) -> State {
    let members = (0..cluster.slots.len()).map(|at| (name(at), Member::new(Standing::Voter))).collect();
    let config = GroupConfig {
        cluster: CLUSTER,
        id: ConfigId { term: 0, version: 1 },
        members,
        paused: false,
        rejoin: Rejoin::default(),
        forced: None,
        sites: None,
        import: None,
        xa_decision: None,
        extra_voter: None,
        term_start: None,
    };
    let written = Item::Client { server: Mysqld::new(0).uuid, number: 1 };
    let mut history = History::default();
    history.write(written, 0);
    history.acknowledge(0, written);
    let node = |at: usize| {
        let mut mysqld = Mysqld::new(at);
        if set_up.contains(&at) {
            mysqld.log.push(Item::SetUp { server: mysqld.uuid });
        }
        mysqld.log.push(written);
        if at == 0 {
            let primary = Primary {
                term: 0,
                acknowledgements: 1,
                only_while_connected: false,
                open: true,
                marks_later: false,
            };
            (mysqld.primary, mysqld.writable) = (Some(primary), true);
        } else {
            (mysqld.source, mysqld.acknowledges) = (Some(0), true);
        }
        let record = Record { config: Some(config.clone()), ..Record::default() };
        let (mut node, _) = cluster.start(at, record, mysqld, LocalView::default(), 0, None);
        node.takeover.not_started = true;
        Arc::new(node)
    };
    State {
        nodes: (0..cluster.slots.len()).map(node).collect(),
        network: Network::default(),
        history,
        spent: Spent::default(),
    }
}

impl Cluster {
    pub(crate) fn takes_over(&self) -> bool {
        self.set_up.is_some()
    }

    /// Records the replication source, before each observation reaches the core.
    pub(crate) fn note_source(&self, state: &mut State, at: usize) {
        let Some(node) = state.nodes.get(at).filter(|node| self.takes_over() && node.config_id().term == 0)
        else {
            return;
        };
        let server = server_state(state, node);
        let source = source(&server).or(node.takeover.source);
        if let Some(node) = state.node(at) {
            node.takeover.source = source;
            node.takeover.own = server.executed.only_uuid(&server.server_uuid);
        }
    }

    /// Adds the accepted transactions, and any reason not to campaign yet, to an observation.
    pub(crate) fn add_to_view(&self, state: &State, node: &Node, view: &mut LocalView) {
        view.harmless.union_with(&node.takeover.stays);
        if node.core.has_never_had_a_leader()
            && !self.comes_late
            && self.agent_rules.keep(AgentRule::LetSourceLead)
        {
            view.unfit = lets_its_source_lead(&server_state(state, node));
        }
    }

    pub(crate) fn note_candidate(&self, state: &mut State, at: usize, from: usize, message: &Message) {
        if let Message::Vote { position, server_uuid, only_freeze: false, .. } = message
            && let Some(node) = state.node(at)
        {
            node.takeover.candidate = Some((from, position.clone(), *server_uuid));
        }
    }

    /// V3: queues the transactions that a refused candidate lacks for classification.
    pub(crate) fn classify_after_refusal(
        &self,
        state: &mut State,
        at: usize,
        to: &NodeId,
        message: &Message,
    ) {
        let Some(node) = state.node(at).filter(|_| matches!(message, Message::VoteReply { .. })) else {
            return;
        };
        let Some((_, position, uuid)) = node.takeover.candidate.take_if(|(id, ..)| Some(*id) == index(to))
        else {
            return;
        };
        let Message::VoteReply { refusal: Some(Refusal::Behind { mine, .. }), .. } = message else { return };
        let lacked = position.lacks(mine);
        if uuid.is_some() && uuid == node.takeover.source {
            node.takeover.lacked.union_with(&lacked);
        }
        let unknown = lacked.subtract(&node.takeover.classified);
        node.takeover.asked.union_with(&unknown);
    }

    /// Returns the transactions that the agent has yet to classify.
    pub(crate) fn unclassified(&self, node: &Node) -> GtidSet {
        if !self.takes_over() || node.leads() {
            return GtidSet::new();
        }
        let unexplained = node.core.unexplained().union(&node.takeover.asked);
        unexplained.subtract(&node.takeover.classified).intersect(&node.mysqld.received())
    }

    pub(crate) fn classify(&self, state: &mut State, at: usize) -> Option<()> {
        let wanted = self.unclassified(state.nodes.get(at)?);
        let takeover = &mut state.node(at)?.takeover;
        takeover.classified.union_with(&wanted);
        takeover.asked = GtidSet::new();
        self.accept_own_history(state, at);
        Some(())
    }

    /// F2: accepts local transactions that predate the cluster and that the original primary never had.
    pub(crate) fn accept_own_history(&self, state: &mut State, at: usize) {
        if !self.takes_over() {
            return;
        }
        let Some(node) = state.node(at) else { return };
        if let Some((_, leader)) = node.core.followed()
            && node.takeover.source.is_some()
            && (leader.server_uuid == node.takeover.source
                || self.agent_rules.keep(AgentRule::AcceptBelowAnyLeader))
        {
            let unexplained = node.core.unexplained().intersect(&node.takeover.own);
            node.takeover.lacked.union_with(&unexplained);
        }
        let Takeover { lacked, classified, .. } = &node.takeover;
        let history = OwnHistory {
            uuid: &uuid_of(node.mysqld.uuid),
            lacked,
            set_up: &set_up(&node.mysqld).intersect(classified),
            purged: &GtidSet::new(),
        };
        let stays = may_stay(history);
        if self.agent_rules.keep(AgentRule::AcceptOwnHistory) && !node.takeover.stays.contains_set(&stays) {
            node.takeover.stays.union_with(&stays);
            self.observe(state, at);
        }
    }

    /// C4: returns whether a node is INVALID only for setup transactions that its agent has already classified.
    pub(crate) fn takes_set_up_for_errant(&self, node: &Node) -> bool {
        let errant = &node.core.record().errant;
        let set_up = as_set([&Item::SetUp { server: node.mysqld.uuid }]);
        !errant.is_empty() && set_up.contains_set(errant) && self.unclassified(node).is_empty()
    }
}

/// Returns the server's own transactions that precede all replicated ones.
fn set_up(mysqld: &Mysqld) -> GtidSet {
    let is_own = |item: &&Item| match item {
        Item::Marker(_) => false,
        Item::Client { server, .. } | Item::Flush { server } | Item::SetUp { server } => {
            *server == mysqld.uuid
        }
    };
    as_set(mysqld.log.iter().take_while(is_own))
}

/// Builds the part of an observation that `xenon_plan::takeover` reads.
fn server_state(state: &State, node: &Node) -> ServerState {
    let mysqld = &node.mysqld;
    // The source stays configured while the receiver is stopped.
    let source = mysqld.source.and_then(|at| state.nodes.get(at));
    let source_uuid = source.map(|source| uuid_of(source.mysqld.uuid)).or(node.takeover.source);
    let is_reached = source.is_none_or(|source| !source.mysqld.down);
    let replication = source_uuid.map(|uuid| Replication {
        source: SourceAddress { host: "n1".to_owned(), port: 0 },
        auto_position: true,
        ssl: true,
        connect_retry_s: 1,
        source_uuid: Some(uuid),
        receiver: match (source.is_some(), is_reached) {
            (true, true) => ReceiverState::Running,
            (true, false) => ReceiverState::Connecting,
            (false, _) => ReceiverState::Stopped,
        },
        applier_running: true,
        receiver_errno: if is_reached { 0 } else { NOT_REACHED },
        ..Replication::default()
    });
    ServerState {
        server_uuid: uuid_of(mysqld.uuid),
        server_id: 1,
        read_only: !mysqld.writable,
        super_read_only: !mysqld.writable,
        executed: mysqld.executed(),
        replication,
        gtid_mode_on: true,
        log_bin: true,
        log_replica_updates: true,
        commits: CommitSync { binlog: true, redo: RedoSync::Synced },
        ..ServerState::default()
    }
}
