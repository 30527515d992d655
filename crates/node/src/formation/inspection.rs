//! Queries prospective members, and decides whether and how they may join.

use super::messages::{around, choose};
use super::node_report::{NodeReport, incompatibility};
use crate::host::{CallError, Host};
use crate::{Input, JoinMode, KnownCluster, Newcomers};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use xenon_api::{Refusal, Reply, Request, Response};
use xenon_config::Endpoint;
use xenon_election::NodeId;
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::formation::{FormationPlan, Server, begin};

/// A node that does not answer in this time counts as new, and gets the config when it starts.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_millis(900);
/// The timeout for facts that need a query to the node's server.
pub(super) const FACTS_TIMEOUT: Duration = Duration::from_millis(1500);
/// The wait for a server that is still starting.
const STARTUP_TIMEOUT: Duration = Duration::from_millis(1500);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The timeout for another node to form or leave a cluster.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The most members that are compared with a new node.
const COMPARED_MAX: usize = 64;

/// Inspects nodes that are to join or form a cluster, and returns the result as an input for the node.
pub async fn inspect(host: &impl Host, newcomers: Newcomers, known: KnownCluster) -> Input {
    let Newcomers { nodes, idle, keep, reply } = newcomers;
    let inspection = Inspection { host, known };
    match inspection.entry(nodes, idle, keep.as_ref()).await {
        Ok((nodes, entry)) => Input::Inspected(Newcomers { nodes, idle, keep, reply }, entry),
        Err(answer) => Input::Answered(reply, answer),
    }
}

struct Inspection<'a, H> {
    host: &'a H,
    known: KnownCluster,
}

/// The replies of the prospective members.
#[derive(Default)]
struct Replies {
    /// The nodes' configured endpoints, without duplicates.
    nodes: Vec<NodeId>,
    /// Maps each name in the request to that node's configured endpoint.
    names: BTreeMap<NodeId, NodeId>,
    /// The nodes that answered.
    seen: Vec<NodeReport>,
}

impl<H: Host> Inspection<'_, H> {
    /// Returns the nodes' endpoints and how they join. `Err` is the final reply, if they are refused or another node
    /// forms the cluster.
    async fn entry(
        &self,
        mut named: Vec<NodeId>,
        idle: bool,
        keep: Option<&NodeId>,
    ) -> Result<(Vec<NodeId>, JoinMode), Reply> {
        if self.known.joins.is_some() {
            if let Some(keep) = keep {
                self.check_keep(keep).map_err(Reply::Refused)?;
            }
            let asked = self.ask_all(named).await.map_err(Reply::Refused)?;
            self.may_join(asked.seen, idle).await.map_err(Reply::Refused)?;
            return Ok((asked.nodes, JoinMode::Join));
        }
        named.extend(self.known.members.iter().chain([&self.known.me]).cloned());
        named.extend(keep.cloned());
        let asked = self.ask_all(named).await.map_err(Reply::Refused)?;
        let keep = keep.map(|keep| asked.names.get(keep).unwrap_or(keep));
        for node in &asked.seen {
            // C4: a primary that is kept may lead until its restart, even if it would not log what it replicates.
            let leads_first =
                keep == Some(&node.status.id) && node.facts.as_ref().is_some_and(|it| it.may_lead_first);
            self.may_form(node, leads_first || idle && node.status.id != self.known.me)
                .map_err(Reply::Refused)?;
        }
        if let Some(why) = incompatibility(&asked.seen) {
            return Err(Reply::Refused(why));
        }
        let entry = self.choose_initial_data(&asked, idle, keep).await?;
        Ok((asked.nodes, entry))
    }

    /// Refuses `--keep` for any node but the leader, because a joining node gets the cluster's data.
    fn check_keep(&self, keep: &NodeId) -> Result<(), Refusal> {
        if self.known.leader.as_ref() == Some(keep) {
            return Ok(());
        }
        Err(Refusal::new(
            format!(
                "joining nodes receive the cluster's existing data, so the data of {keep} cannot be kept. Nothing \
                 was changed"
            ),
            format!(
                "repeat the command without --keep; the data of {keep} is then moved aside on its host. If you need \
                 any of it, load it into the primary (mysqldump) beforehand"
            ),
        ))
    }

    /// Chooses a new cluster's initial data. If another node has that data, asks it to form the cluster.
    async fn choose_initial_data(
        &self,
        asked: &Replies,
        idle: bool,
        keep: Option<&NodeId>,
    ) -> Result<JoinMode, Reply> {
        let Replies { nodes, seen, .. } = asked;
        let old: BTreeSet<Uuid> =
            seen.iter().filter(|node| node.is_member()).filter_map(|node| node.status.cluster).collect();
        let all_known = seen.len() == nodes.len() && seen.iter().all(NodeReport::is_known);
        let after = seen.iter().map(|node| node.status.view_id).max().unwrap_or(0);
        let servers: Vec<Server> =
            seen.iter().filter_map(|node| node.server(idle && node.status.id != self.known.me)).collect();
        // G1: only the founder's site votes, so the founder must have all data.
        let has_sites =
            seen.iter().filter_map(|node| node.status.site.as_ref()).collect::<BTreeSet<_>>().len() > 1;
        if keep.is_none() && !all_known && has_sites && old.is_empty() {
            return Err(Reply::retry_later(
                "nodes in several sites form a cluster only when all of their servers answer",
            ));
        }
        if keep.is_none() && !all_known {
            if !old.is_empty() {
                return Err(wait_for_leader(asked));
            }
            // An election preserves the majority's transactions, but a majority of replicas may lack the writes of a
            // primary in use (C4).
            if !servers.iter().any(Server::is_in_use) {
                return Ok(JoinMode::FormTogether);
            }
        }
        let decide = |keep: Option<&str>| {
            begin(&servers, keep)
                .map_err(|undecided| Reply::Refused(choose(&undecided, &self.known.me, seen)))
        };
        let is_misnamed =
            asked.names.iter().any(|(name, own)| name != own && self.known.members.contains(name));
        let (keep, accepted, rebuilt) = match decide(keep.map(NodeId::as_str))? {
            FormationPlan::Together { best } if has_sites && old.is_empty() => {
                let server = |id: &str| servers.iter().find(|server| server.id == id);
                let own = server(self.known.me.as_str()).filter(|own| own.may_lead);
                let has_all = own
                    .zip(server(&best))
                    .is_some_and(|(own, best)| own.received.contains_set(&best.received));
                (if has_all { self.known.me.to_string() } else { best }, GtidSet::new(), Vec::new())
            }
            FormationPlan::Together { .. } if old.is_empty() && after == 0 => {
                return Ok(JoinMode::FormTogether);
            }
            FormationPlan::Together { .. } if !old.is_empty() && !is_misnamed => {
                return Err(wait_for_leader(asked));
            }
            // Nodes with a term from an earlier cluster would reject the new cluster's offers as outdated.
            FormationPlan::Together { best } => (best, GtidSet::new(), Vec::new()),
            FormationPlan::Around { keep, accepted, rebuilt } => (keep, accepted, rebuilt),
        };
        if !old.is_empty() {
            self.disband(asked).await.map_err(Reply::Refused)?;
        }
        if keep == self.known.me.as_str() {
            accept(self.host, &self.known.me, &accepted).await.map_err(Reply::Refused)?;
            let is_in_use = servers.iter().any(|server| server.id == keep && server.may_have_writers());
            return Ok(JoinMode::FormAlone {
                what: around(&keep, &accepted, &rebuilt, seen),
                after,
                is_in_use,
            });
        }
        let keep = NodeId::new(keep);
        let others = nodes.iter().filter(|id| **id != keep).cloned().collect();
        let request = Request::FormAround { nodes: others, keep: keep.clone() };
        Err(self.host.call(&keep, request, REQUEST_TIMEOUT).await.unwrap_or_else(|error| {
            Reply::Refused(Refusal::new(
                format!("{keep} has the data and must form the cluster, but it did not answer: {error}"),
                "see xenoncli status there, and repeat the command",
            ))
        }))
    }

    /// Dissolves the nodes' earlier clusters, which never had a leader. All of their members must answer.
    async fn disband(&self, asked: &Replies) -> Result<(), Refusal> {
        let members: Vec<&NodeReport> = asked.seen.iter().filter(|node| node.is_member()).collect();
        for id in members.iter().flat_map(|node| &node.status.members).map(|member| &member.id) {
            let own = asked.names.get(id).unwrap_or(id);
            if !asked.seen.iter().any(|node| node.status.id == *own) {
                return Err(Refusal::new(
                    format!("{id} belongs to the cluster that is being re-formed, and does not answer"),
                    "start its agent, name it in the command, and repeat it",
                ));
            }
        }
        for node in members {
            let (id, Some(cluster)) = (&node.status.id, node.status.cluster) else { continue };
            let why = match self.host.call(id, Request::Disband { cluster }, REQUEST_TIMEOUT).await {
                Ok(Reply::Ok(_)) => continue,
                Ok(Reply::Refused(no)) => no.what,
                Err(error) => error.to_string(),
            };
            return Err(Refusal::new(
                format!("{id} does not leave the cluster that is being re-formed: {why}"),
                "see xenoncli status, and repeat the command",
            ));
        }
        Ok(())
    }

    async fn ask_all(&self, named: Vec<NodeId>) -> Result<Replies, Refusal> {
        let named: BTreeSet<NodeId> = named.into_iter().collect();
        let inspections = named.iter().map(|name| self.inspect(name)).collect();
        let answers = self.host.join(inspections).await;
        let mut asked = Replies::default();
        for (name, answer) in named.into_iter().zip(answers) {
            let (own, node) = answer?;
            if !asked.nodes.contains(&own) {
                asked.nodes.push(own.clone());
                asked.seen.extend(node);
            }
            asked.names.insert(name, own);
        }
        Ok(asked)
    }

    /// Returns a node's configured endpoint and, if it answers, its report. The operator may have used another spelling
    /// or an IP address, under which the node's messages would be rejected.
    async fn inspect(&self, named: &NodeId) -> Result<(NodeId, Option<NodeReport>), Refusal> {
        let mut answer = self.host.call(named, Request::Status, STATUS_TIMEOUT).await;
        let mut id = named.clone();
        if let Err(CallError::OtherName(_, presented)) = &answer
            && presented.as_str().parse::<Endpoint>().is_ok()
        {
            id = presented.clone();
            answer = self.host.call(&id, Request::Status, STATUS_TIMEOUT).await;
            if let Err(error) = &answer {
                return Err(Refusal::new(
                    format!(
                        "the agent at {named} is named {id}, and cannot be reached from here by that name: {error}"
                    ),
                    "make the name in its server.endpoint resolvable on every host, or change that setting",
                ));
            }
        }
        let status = match answer {
            Ok(Reply::Ok(Response::Status(status))) => *status,
            Ok(_) | Err(CallError::NoAnswer(..)) => return Ok((id, None)),
            // An incompatible agent can never be a member.
            Err(error) => {
                return Err(Refusal::new(
                    error.to_string(),
                    "check that node's server.endpoint, and that both agents have the same cluster secret or CA",
                ));
            }
        };
        let until = self.host.running_for() + STARTUP_TIMEOUT;
        loop {
            let facts = match self.host.call(&id, Request::FormationFacts, FACTS_TIMEOUT).await {
                Ok(Reply::Ok(Response::Formation(facts))) => Some(*facts),
                _ => None,
            };
            let node = NodeReport { status: status.clone(), facts };
            if node.is_known() || !status.mysqld.running || self.host.running_for() > until {
                return Ok((status.id, Some(node)));
            }
            self.host.sleep(POLL_INTERVAL).await;
        }
    }

    fn may_form(&self, node: &NodeReport, idle: bool) -> Result<(), Refusal> {
        let (id, me) = (&node.status.id, &self.known.me);
        if node.is_member() && !node.can_disband() {
            let ask = node.status.leader.as_ref().unwrap_or(id);
            return Err(Refusal::new(
                format!("{id} belongs to a cluster already, and this node, {me}, to none"),
                format!("ask {ask} to add {me}"),
            ));
        }
        node.check_not_importing()?;
        node.check_settings(idle)
    }

    /// Checks nodes that join an existing cluster.
    async fn may_join(&self, mut newcomers: Vec<NodeReport>, idle: bool) -> Result<(), Refusal> {
        newcomers.retain(|node| !self.known.members.contains(&node.status.id));
        for node in &newcomers {
            let id = &node.status.id;
            if node.is_member() && node.status.cluster != self.known.joins {
                return Err(Refusal::new(
                    format!("{id} belongs to another cluster"),
                    format!(
                        "remove it from that cluster first: xenoncli cluster remove {id}. If that cluster is gone, see \
                         \"two clusters\" in repair/node.md of the manual"
                    ),
                ));
            }
            node.check_not_importing()?;
            node.check_settings(idle)?;
        }
        if newcomers.is_empty() {
            return Ok(());
        }
        // Detect a node that was created by copying a member's data directory or host.
        let inspections = self.known.members.iter().take(COMPARED_MAX).map(|id| self.inspect(id)).collect();
        let members = self.host.join(inspections).await;
        let members: Vec<NodeReport> = members.into_iter().flatten().filter_map(|(_, node)| node).collect();
        if incompatibility(&members).is_some() {
            // The members already conflict, which is no reason to refuse the new node.
            return Ok(());
        }
        newcomers.extend(members);
        incompatibility(&newcomers).map_or(Ok(()), Err)
    }
}

/// F2: commits the replicas' local GTIDs as empty transactions, so that they are not errant. A partial run is harmless.
pub(super) async fn accept(host: &impl Host, me: &NodeId, own: &GtidSet) -> Result<(), Refusal> {
    if own.is_empty() {
        return Ok(());
    }
    host.write_empty_transactions(own).await.map_err(|error| {
        Refusal::new(
            format!(
                "its replicas have {} transaction(s) of their own, and {me} cannot take them over as empty ones: \
                 {error}",
                own.counted()
            ),
            "check this server with xenoncli doctor, and repeat the command",
        )
    })
}

/// Repeating `cluster add` is harmless while its nodes have yet to elect their first leader.
fn wait_for_leader(asked: &Replies) -> Reply {
    let is_member =
        |id: &NodeId| asked.seen.iter().any(|node| node.status.members.iter().any(|member| member.id == *id));
    if asked.nodes.iter().all(is_member) {
        let message = "already members; a majority of them elects a leader".to_owned();
        return Reply::done(message);
    }
    Reply::retry_later("the nodes cannot be added until a leader is elected")
}
