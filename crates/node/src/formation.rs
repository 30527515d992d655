//! Nodes that are to join or form a cluster are inspected first: their names, whether their servers can replicate at
//! all, and their data. A new cluster starts with the data of the node whose history has everything that is wanted
//! (C4).
//!
//! `xenoncli` checks that first, too; callers of the HTTP API may not.

pub(crate) mod inspection;
mod seen;
mod words;

use crate::action::Action;
use crate::chance::Chance;
use crate::{Asker, Caller, Context, CoreRequest, Out};
use std::time::{Duration, Instant};
use xenon_api::{EventKind, Reply, Response};
use xenon_election::{NodeId, Request as Ask, Term};
use xenon_gtid::Uuid;

/// A new cluster has elected its leader by then. Each voter after the first waits longer, so that only one of them
/// inspects.
const FIRST_CHECK_DELAY: Duration = Duration::from_secs(5);
const STAGGER_DELAY: Duration = Duration::from_secs(4);
/// Between two inspections of a cluster without a leader.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// What this node knows before it inspects others.
#[derive(Debug, Clone)]
pub struct KnownCluster {
    /// This node.
    pub me: NodeId,
    /// The cluster that they are to join; `None`: they are to form one.
    pub joins: Option<Uuid>,
    /// The leader.
    pub leader: Option<NodeId>,
    /// Who belongs to this node's cluster already.
    pub members: Vec<NodeId>,
}

/// Nodes that are to join or form a cluster.
#[derive(Debug, Clone)]
pub struct Newcomers {
    /// Their names.
    pub nodes: Vec<NodeId>,
    /// They replicate for ever, and never lead.
    pub idle: bool,
    /// The node whose data a new cluster starts with, if an operator has named one.
    pub keep: Option<NodeId>,
    /// The caller.
    pub reply: Caller,
}

/// How nodes come into a cluster.
#[derive(Debug, Clone)]
pub enum Entry {
    /// This node leads, and takes them in.
    Join,
    /// They form a cluster with this node, and all vote at once.
    Together,
    /// This node forms a cluster alone, and they join it.
    Around {
        /// What the cluster starts with, as a sentence.
        what: String,
        /// The newest term that one of them has been in.
        after: Term,
    },
}

/// As many voters have a majority with one acknowledgement.
const VOTERS_OF_ONE: usize = 3;

/// A cluster that has never had a leader, and why that is so.
#[derive(Default)]
pub(crate) struct Formation {
    /// When it is inspected next.
    next: Option<Instant>,
    asked: bool,
    /// What an operator has to do about it.
    warning: Option<String>,
}

impl Formation {
    /// Forms a cluster again, as `cluster add` would do it, if that needs no decision of an operator. One whose nodes
    /// were not all there when it was formed, or that was formed by an older agent, may consist of servers with
    /// diverged histories: then nobody is ever elected.
    pub(crate) fn mend(&mut self, cx: &Context, out: &mut Out) {
        if !cx.core.has_never_had_a_leader() || cx.core.is_paused() {
            *self = Formation::default();
            out.take_answer(Caller::FORMATION);
            return;
        }
        let now = cx.now;
        if self.asked {
            let Some(reply) = out.take_answer(Caller::FORMATION) else { return };
            self.asked = false;
            let warning = match reply {
                Reply::Refused(refusal) if !refusal.is_for_the_moment() => Some(refusal.to_string()),
                _ => None,
            };
            if let Some(warning) = warning.as_ref().filter(|_| warning != self.warning) {
                out.log(EventKind::Warning, warning.clone());
            }
            self.warning = warning;
            self.next = Some(now + CHECK_INTERVAL);
            return;
        }
        let voters = cx.core.record().config.iter().flat_map(|config| config.voters());
        let earlier = voters.take_while(|id| *id != cx.core.id()).count();
        let first =
            now + FIRST_CHECK_DELAY + STAGGER_DELAY * u32::try_from(earlier).unwrap_or(u32::MAX).min(16);
        if *self.next.get_or_insert(first) > now {
            return;
        }
        self.asked = true;
        let reply = Caller::FORMATION;
        inspect_newcomers(cx, out, Newcomers { nodes: Vec::new(), idle: false, keep: None, reply });
    }

    pub(crate) fn warning(&self) -> Option<&String> {
        self.warning.as_ref()
    }
}

/// What this node knows, for an inspection.
fn known_cluster(cx: &Context) -> KnownCluster {
    let config = cx.core.record().config.as_ref();
    let members: Vec<NodeId> =
        config.map(|config| config.members.keys().cloned().collect()).unwrap_or_default();
    let never_led = cx.core.has_never_had_a_leader();
    KnownCluster {
        me: cx.core.id().clone(),
        joins: config.map(|config| config.cluster).filter(|_| !never_led),
        leader: cx.core.leader().cloned(),
        members,
    }
}

/// The answer comes when the nodes have been inspected.
pub(crate) fn inspect_newcomers(cx: &Context, out: &mut Out, newcomers: Newcomers) {
    let known = known_cluster(cx);
    out.act(Action::InspectNewcomers { newcomers, known });
}

/// The nodes were inspected, and nothing is against them. The core refuses what has become wrong meanwhile.
#[must_use]
pub(crate) fn on_newcomers(
    cx: &Context,
    out: &mut Out,
    chance: &mut Chance,
    newcomers: Newcomers,
    entry: Entry,
) -> Option<CoreRequest> {
    let Newcomers { nodes, idle, reply, .. } = newcomers;
    let me = cx.core.id().clone();
    let others = nodes.iter().filter(|id| **id != me).cloned().collect();
    let (mut voters, mut joining, mut idle_nodes) = (Vec::new(), Vec::new(), Vec::new());
    let after = match &entry {
        Entry::Join => {
            let Some(refused) = cx.must_lead() else {
                return Some((Ask::Add { nodes, idle }, Asker::Caller(reply)));
            };
            out.answer(reply, refused);
            return None;
        }
        Entry::Together => {
            if idle { &mut idle_nodes } else { &mut voters }.extend::<Vec<_>>(others);
            0
        }
        Entry::Around { after, .. } => {
            if idle { &mut idle_nodes } else { &mut joining }.extend::<Vec<_>>(others);
            *after
        }
    };
    if cx.config.raft.super_idle { &mut idle_nodes } else { &mut voters }.push(me);
    if cx.server.observed().is_none_or(|server| server.waits_for_one) && voters.len() > VOTERS_OF_ONE {
        // L4. This node, the last one, keeps its vote. Where the server is yet to say what it can, too: the leader
        // raises the others later, if it can wait for them (C3).
        joining.extend(voters.drain(VOTERS_OF_ONE - 1..voters.len() - 1));
    }
    let form = Ask::Form { cluster: chance.uuid(), voters, joining, idle: idle_nodes, after };
    let what = if let Entry::Around { what, .. } = entry { Some(what) } else { None };
    Some((form, Asker::Form { caller: reply, what }))
}

/// The core's answer to the formation.
pub(crate) fn on_formed(out: &mut Out, mut answer: Reply, caller: Caller, what: Option<String>) {
    if let (Reply::Ok(Response::Done { message }), Some(what)) = (&mut answer, what) {
        out.log(EventKind::Config, what.clone());
        *message = what;
    }
    out.answer(caller, answer);
}
