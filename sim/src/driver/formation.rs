//! Nodes that are to come into a cluster are asked what they are, as in `crates/agent/src/io/formation`.

use super::Waits;
use crate::schedule::text::node_of;
use crate::world::World;
use crate::world::queue::{Happening, MS};
use std::collections::BTreeSet;
use xenon_api::{NodeStatus, Refusal, Reply, Request, Response};
use xenon_election::NodeId;
use xenon_node::{Entry, Input, KnownCluster, Newcomers};
use xenon_plan::formation::{Beginning, Server, begin};

/// So often it is looked whether all have left a cluster that has never had a leader.
const ROUNDS: u32 = 10;

fn is_member(status: &NodeStatus) -> bool {
    status.members.iter().any(|member| member.id == status.id)
}

fn later(what: &str) -> Reply {
    Reply::refused(what, Refusal::LATER)
}

impl World {
    pub(crate) fn inspect_newcomers(
        &mut self,
        at: usize,
        newcomers: Newcomers,
        known: KnownCluster,
        rounds: u32,
    ) {
        let entry = match known.joins {
            Some(_) => Ok(Some(Entry::Join)),
            None => self.beginning(at, &newcomers, &known, rounds),
        };
        let delay = self.rng.between(5 * MS, 50 * MS);
        match entry {
            Ok(Some(entry)) => self.tell_agent(at, delay, Input::Enter(newcomers, entry)),
            Ok(None) => {
                let Some(agent) = self.nodes[at].agent.as_ref().map(|agent| agent.number) else { return };
                let order = Box::new((newcomers, known));
                self.plan(200 * MS, Happening::Newcomers { at, agent, order, rounds: rounds + 1 });
            }
            Err(answer) => self.tell_agent(at, delay, Input::Answered(newcomers.reply, answer)),
        }
    }

    /// `None`: they have yet to leave the cluster that they formed before.
    fn beginning(
        &mut self,
        at: usize,
        newcomers: &Newcomers,
        known: &KnownCluster,
        rounds: u32,
    ) -> Result<Option<Entry>, Reply> {
        let named: BTreeSet<NodeId> =
            newcomers.nodes.iter().chain(&known.members).chain([&known.me]).cloned().collect();
        let seen: Vec<NodeStatus> =
            named.iter().filter_map(|id| self.status_of(at, id).ok().map(|status| *status)).collect();
        let all_known = seen.len() == named.len() && seen.iter().all(|it| self.is_known(&it.id));
        let is_old = seen.iter().any(is_member);
        if newcomers.keep.is_none() && !all_known {
            return if is_old { Err(later("no leader is elected yet")) } else { Ok(Some(Entry::Together)) };
        }
        let servers: Vec<Server> = seen.iter().filter_map(|status| self.server_of(status)).collect();
        let after = seen.iter().map(|status| status.view_id).max().unwrap_or(0);
        let keep = newcomers.keep.as_ref().map(NodeId::as_str);
        let (keep, accepted) =
            match begin(&servers, keep).map_err(|why| Reply::refused(why.to_string(), "choose"))? {
                Beginning::Together { .. } if !is_old && after == 0 => return Ok(Some(Entry::Together)),
                Beginning::Together { .. } if is_old && rounds == 0 => {
                    let message = "already members; a majority of them elects a leader".to_owned();
                    return Err(Reply::Ok(Response::Done { message }));
                }
                Beginning::Together { best } => (best, Default::default()),
                Beginning::Around { keep, accepted, .. } => (keep, accepted),
            };
        if is_old {
            for status in seen.iter().filter(|status| is_member(status)) {
                let Some(cluster) = status.cluster else { continue };
                self.call(at, &status.id, Request::Disband { cluster }, Waits::Nobody);
            }
            return if rounds < ROUNDS { Ok(None) } else { Err(later("not all leave their cluster")) };
        }
        if keep == known.me.as_str() {
            self.write_empties(at, &accepted);
            return Ok(Some(Entry::Around { what: format!("formed around {keep}"), after }));
        }
        let keep = NodeId::new(keep);
        let nodes = named.into_iter().filter(|id| *id != keep).collect();
        self.call(at, &keep, Request::FormAround { nodes, keep: keep.clone() }, Waits::Operator);
        Err(Reply::Ok(Response::Done { message: format!("{keep} forms the cluster") }))
    }

    fn is_known(&self, id: &NodeId) -> bool {
        let node = node_of(id.as_str()).and_then(|at| self.nodes.get(at));
        node.is_some_and(|node| node.witness || node.mysqld.lets_agent_in())
    }

    fn server_of(&self, status: &NodeStatus) -> Option<Server> {
        let at = node_of(status.id.as_str())?;
        let server = self.nodes[at].mysqld.lets_agent_in().then(|| self.server_state(at))?;
        Some(Server {
            id: status.id.to_string(),
            received: server.received(),
            // Nobody has written anything before there was a cluster.
            databases: Some(BTreeSet::new()),
            tables: Some(BTreeSet::new()),
            writable: server.is_writable(),
            uuid: server.server_uuid,
            is_replica: server.replication.is_some(),
            source: server.replication.and_then(|replication| replication.source_uuid),
            may_lead: true,
        })
    }
}
