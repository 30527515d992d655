//! The model's state: nodes, network and history.

use crate::founding::Survey;
use crate::history::History;
use crate::model::Spent;
use crate::mysqld::{Item, Mysqld, uuid_of};
use crate::network::Network;
use crate::takeover::Takeover;
use std::collections::BTreeMap;
use std::sync::Arc;
use xenon_election::{
    ConfigId, Directive, Election, LocalView, NodeId, Record, ServerView, State as Shown, Term, Ticket, Timer,
};
use xenon_gtid::{GtidSet, Uuid};

/// One state of the search.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct State {
    /// Nodes are shared between states, because an action changes only one or two.
    pub(crate) nodes: Vec<Arc<Node>>,
    pub(crate) network: Network,
    pub(crate) history: History,
    pub(crate) spent: Spent,
}

/// One agent with its disk and its server.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Node {
    pub(crate) core: Election,
    /// The record on disk.
    pub(crate) record: Record,
    /// The record that is being saved. Only a mutant continues before that is done (S1).
    pub(crate) unsaved: Option<Record>,
    pub(crate) mysqld: Mysqld,
    /// The last observation passed to the core.
    pub(crate) last_view: LocalView,
    /// F2: the node has a new leader, and must observe its server before it follows.
    pub(crate) observation_due: bool,
    /// The last term of which a leader is known here.
    pub(crate) led_in: Term,
    /// A freeze was asked for.
    pub(crate) freeze: Option<(Ticket, Option<Uuid>)>,
    /// The result of a freeze that the core has not received yet.
    pub(crate) frozen: Option<(Ticket, GtidSet)>,
    /// T1, the old primary: writes are to be closed.
    pub(crate) quiesce: Option<Ticket>,
    /// T1: the set that a handover's target must apply.
    pub(crate) catch_up: Option<(Ticket, GtidSet)>,
    /// W2: the pending rescue.
    pub(crate) rescue: Option<Ticket>,
    /// The donor of that rescue.
    pub(crate) rescue_of: usize,
    pub(crate) takeover: Takeover,
    /// C7: the survey in progress, while the node claims to be the founder.
    pub(crate) survey: Option<Survey>,
    /// W4: the copy for a rebuild, with the donor's data as of its start.
    pub(crate) copy: Option<Vec<Item>>,
    /// The armed timers, among those that are modelled.
    pub(crate) armed: BTreeMap<Timer, Armed>,
    /// C6: its host is gone.
    pub(crate) is_lost: bool,
    /// How often the host has been started.
    pub(crate) boots: u8,
    /// The number of heartbeat rounds sent, across restarts.
    pub(crate) rounds: u8,
    /// The core's number for the last round.
    pub(crate) round: u64,
    /// Leases that count from this round or an earlier one are over.
    pub(crate) over: u8,
    /// The node holds the service address, which it drops first when deposed (D1).
    pub(crate) address: bool,
    /// The node announces its server's address.
    pub(crate) named: bool,
}

/// The constraint on a timer's expiry.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Armed {
    /// The timer may expire at any time.
    Any,
    /// The timer runs for at least T from when each node had sent this many heartbeat rounds.
    After(Vec<u8>),
    /// A lease, from the sending of this round.
    Lease(u8),
}

pub(crate) fn name(index: usize) -> NodeId {
    NodeId::new(format!("n{}", index + 1))
}

pub(crate) fn index(id: &NodeId) -> Option<usize> {
    id.as_str().strip_prefix('n').and_then(|number| number.parse::<usize>().ok()).map(|number| number - 1)
}

impl Node {
    pub(crate) fn term(&self) -> Term {
        self.core.record().term
    }

    /// Returns whether the node leads, or is resuming leadership.
    pub(crate) fn leads(&self) -> bool {
        self.core.state() == Shown::Leader
    }

    /// Returns whether the node leads and directs its server to be the primary.
    pub(crate) fn is_confirmed_leader(&self) -> bool {
        self.leads() && matches!(self.core.directive(), Directive::Lead { .. })
    }

    pub(crate) fn config_id(&self) -> ConfigId {
        self.core.record().config.as_ref().map(|config| config.id).unwrap_or_default()
    }

    /// Returns whether a new plan would start the receiver.
    pub(crate) fn needs_receiver_start(&self) -> bool {
        let follows = matches!(self.core.directive(), Directive::Follow { .. });
        follows && self.mysqld.source.is_none() && self.freeze.is_none() && self.mysqld.can_replicate()
    }
}

impl State {
    pub(crate) fn node(&mut self, at: usize) -> Option<&mut Node> {
        self.nodes.get_mut(at).map(Arc::make_mut)
    }

    /// Counts the other servers that have acknowledged the transaction.
    pub(crate) fn holders(&self, at: usize, item: Item) -> usize {
        let holds = |(other, node): &(usize, &Arc<Node>)| *other != at && node.mysqld.has_acknowledged(item);
        self.nodes.iter().enumerate().filter(holds).count()
    }

    /// C5: returns whether a primary has fallen back to asynchronous commits.
    fn waits_for_nobody(&self, at: usize) -> bool {
        let waits_only_while_connected = self
            .nodes
            .get(at)
            .and_then(|node| node.mysqld.primary)
            .is_some_and(|primary| primary.only_while_connected);
        let connected = |node: &Arc<Node>| node.mysqld.source == Some(at) && node.mysqld.acknowledges;
        waits_only_while_connected && !self.nodes.iter().any(connected)
    }

    /// A commit on this primary has its acknowledgements.
    pub(crate) fn has_enough(&self, at: usize, item: Item) -> bool {
        let Some(primary) = self.nodes.get(at).and_then(|node| node.mysqld.primary) else { return false };
        self.holders(at, item) >= primary.acknowledgements as usize || self.waits_for_nobody(at)
    }

    /// S3: removes transactions from a server. Commits that are still waiting keep its acknowledgements.
    pub(crate) fn lose(&mut self, at: usize, items: &[Item]) {
        let waits = |item: &Item| {
            let mut primaries = self.nodes.iter().enumerate();
            primaries.any(|(at, node)| node.mysqld.waits_with(*item) && !self.has_enough(at, *item))
        };
        let stays = |item: &&Item| {
            self.nodes.get(at).is_some_and(|node| node.mysqld.has_acknowledged(**item)) && waits(item)
        };
        let kept: Vec<Item> = items.iter().filter(stays).copied().collect();
        if let Some(node) = self.node(at) {
            node.mysqld.log.retain(|item| !items.contains(item));
            node.mysqld.lost.extend(kept);
        }
    }

    /// Discards the acknowledgement state of commits that no longer wait.
    pub(crate) fn forget_settled(&mut self) {
        let awaited: Vec<Item> = self.nodes.iter().flat_map(|node| node.mysqld.awaited()).collect();
        let is_settled = |item: &Item| !awaited.contains(item);
        for node in &mut self.nodes {
            if node.mysqld.silent.iter().chain(&node.mysqld.lost).any(is_settled) {
                let mysqld = &mut Arc::make_mut(node).mysqld;
                mysqld.silent.retain(|item| !is_settled(item));
                mysqld.lost.retain(|item| !is_settled(item));
            }
        }
    }

    /// Returns whether the oldest waiting commit has enough acknowledgements. Semi-sync releases commits in order.
    pub(crate) fn may_acknowledge(&self, at: usize) -> bool {
        let first = self.nodes.get(at).and_then(|node| node.mysqld.waiting.first());
        first.is_some_and(|item| self.has_enough(at, *item))
    }

    /// Returns an observation of the server.
    pub(crate) fn view(&self, at: usize) -> LocalView {
        let server = self.nodes.get(at).filter(|node| !node.mysqld.down).map(|node| {
            let mysqld = &node.mysqld;
            let clients = self.nodes.iter().filter(|other| {
                other.mysqld.source == Some(at) && other.mysqld.acknowledges && mysqld.primary.is_some()
            });
            ServerView {
                server_uuid: uuid_of(mysqld.uuid),
                received: mysqld.executed(),
                unapplied: u64::from(mysqld.has_backlog),
                behind_ms: 0,
                acknowledging: mysqld.source.is_some() && mysqld.acknowledges,
                acknowledging_clients: u32::try_from(clients.count()).unwrap_or(u32::MAX),
                semi_sync_on: mysqld.primary.is_some_and(|primary| primary.acknowledgements > 0)
                    && !self.waits_for_nobody(at),
                receives_from: mysqld
                    .source
                    .and_then(|source| self.nodes.get(source))
                    .map(|source| uuid_of(source.mysqld.uuid)),
                // The model sets W together with the config.
                waits_for: None,
                extra_acknowledgements: 0,
                waiting_commits: u32::try_from(mysqld.awaited().len()).unwrap_or(u32::MAX),
                under_way: Some(mysqld.received().subtract(&mysqld.executed())),
                lost_rows: (mysqld.has_lost_gtids || !mysqld.rowless.is_empty())
                    .then(|| "the host lost power".to_owned()),
                ..ServerView::default()
            }
        });
        let named = self.nodes.get(at).is_some_and(|node| node.named);
        LocalView {
            server,
            source_host: if named { name(at).to_string() } else { String::new() },
            source_port: u16::try_from(at).unwrap_or(0),
            harmless: self.nodes.get(at).map(|node| node.mysqld.harmless()).unwrap_or_default(),
            ..LocalView::default()
        }
    }
}
