//! Brings a serving primary and its replicas under their agents.
//!
//! All checks precede the first change. The steps follow from the servers' state, so the operation can be repeated.

use crate::agents::statuses;
use crate::claim::{Claimant, Scope};
use crate::overlap::admit;
use crate::restart::Restarter;
use crate::{
    ANSWER_TIMEOUT, Agents, Attempt, Failure, Outcome, REQUEST_TIMEOUT, ask, ask_each, execute, leader,
    status, switch_over, wait_until,
};
use std::time::Duration;
use tokio::time::Instant;
use xenon_api::{AdoptRequest, NodeStatus, Operation, Request, Response};
use xenon_diagnosis::{NotReady, not_ready};
use xenon_election::NodeId;
use xenon_plan::adoption::{self, Adoption, ServerFacts, Step};
use xenon_plan::import::Obstacle;

const FACTS_TIMEOUT: Duration = Duration::from_secs(20);
/// Longer than the agent's own limit.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(100);
/// Each attempt can cost the clients a pause.
const HANDOVER_ATTEMPTS_MAX: u32 = 3;

/// The servers to adopt, and what follows from their state.
#[derive(Debug)]
pub struct Survey {
    /// The status of each server's agent.
    pub statuses: Vec<NodeStatus>,
    /// The steps, or the reasons against them.
    pub plan: Result<Adoption, Vec<Obstacle>>,
}

/// Examines the local node, the members of its cluster and the `named` nodes. Changes nothing. `accepted` names the
/// risks that the operator takes.
///
/// # Errors
/// A node does not answer, or only some nodes belong to a cluster.
pub async fn survey(agents: &impl Agents, mut named: Vec<NodeId>, accepted: &[String]) -> Outcome<Survey> {
    admit(agents, Operation::Adoption).await?;
    let own = status(agents, agents.local()).await?;
    named.extend(own.members.iter().map(|member| member.id.clone()).chain([own.id.clone()]));
    named.sort();
    named.dedup();
    let nodes: Vec<String> = named.iter().map(ToString::to_string).collect();
    let mut statuses = Vec::new();
    for answer in ask_each(agents, &nodes, REQUEST_TIMEOUT).await {
        statuses.push(*answer.status?);
    }
    let leader = leader_of(&own, &statuses)?;
    let mut servers = Vec::new();
    for node in &nodes {
        servers.push(facts(agents, node).await?);
    }
    Ok(Survey { plan: adoption::plan(&servers, leader.as_deref(), accepted), statuses })
}

/// Takes the steps, and returns the primary. `limit` applies to each restart and each wait.
///
/// # Errors
/// A step has failed.
pub async fn carry_out(
    agents: &impl Agents,
    adoption: &Adoption,
    statuses: &[NodeStatus],
    limit: Duration,
) -> Outcome<String> {
    let nodes: Vec<String> = statuses.iter().map(|status| status.id.to_string()).collect();
    let claimant = Claimant::new(agents, Scope::of_nodes(nodes.clone()), Operation::Adoption);
    claimant.during(Box::pin(take_steps(agents, adoption, nodes, limit))).await
}

async fn take_steps(
    agents: &impl Agents,
    adoption: &Adoption,
    nodes: Vec<String>,
    limit: Duration,
) -> Outcome<String> {
    let mut run =
        Run { agents, restarter: Restarter::new(agents, limit), nodes, primary: &adoption.primary, limit };
    for step in &adoption.steps {
        agents.note(&adoption.describe(step));
        if let Err(failure) = run.take(step).await {
            // If this fails, the maintenance expires by itself.
            let _ = run.restarter.end_maintenance().await;
            let advice = failure.hint_text().map(|hint| format!("{hint}. Then ")).unwrap_or_default();
            return Err(failure.hint(format!("{advice}repeat the command, which continues here")));
        }
    }
    run.wait_for_members().await
}

/// Returns the leader if the cluster is formed. Refuses nodes of which only some are its members.
fn leader_of(own: &NodeStatus, statuses: &[NodeStatus]) -> Outcome<Option<String>> {
    if let Some(other) = statuses.iter().find(|status| status.cluster != own.cluster) {
        return Err(Failure::new(format!(
            "{} and {} are not both new, nor in one cluster",
            own.id, other.id
        ))
        .hint("add a node to an existing cluster with: xenoncli cluster add"));
    }
    if own.cluster.is_none() {
        return Ok(None);
    }
    let leader = xenon_diagnosis::leader(statuses)
        .ok_or_else(|| Failure::new("the cluster has no leader").hint("see xenoncli status"))?;
    Ok(Some(leader.id.to_string()))
}

async fn facts(agents: &impl Agents, node: &str) -> Outcome<ServerFacts> {
    match ask(agents, node, Request::Adopt(AdoptRequest::Facts), FACTS_TIMEOUT).await? {
        Response::Adoption(facts) => Ok(*facts),
        _ => Err(Failure::unexpected_response(node)),
    }
}

struct Run<'a, A> {
    agents: &'a A,
    restarter: Restarter<'a, A>,
    nodes: Vec<String>,
    primary: &'a str,
    limit: Duration,
}

impl<A: Agents> Run<'_, A> {
    async fn take(&mut self, step: &Step) -> Outcome {
        match step {
            Step::Change(node, change) => {
                let request = Request::Adopt(AdoptRequest::Change(change.clone()));
                ask(self.agents, node, request, CHANGE_TIMEOUT).await.map(drop)
            }
            Step::CatchUp => self.catch_up().await,
            Step::Restart(node) => self.restart(node).await,
            Step::Form => {
                let nodes = self.nodes.iter().map(NodeId::new).collect();
                let request = Request::FormAround { nodes, keep: NodeId::new(self.primary) };
                execute(self.agents, self.primary, request, REQUEST_TIMEOUT).await?;
                self.wait_for_members().await.map(drop)
            }
            Step::SwitchOver => self.switch_over().await,
        }
    }

    /// Repeats an attempt until it succeeds, and returns its last failure when the time is over.
    async fn retry<T>(&self, attempt: impl AsyncFn() -> Outcome<T>) -> Outcome<T> {
        wait_until(self.limit, async || Ok(Attempt::from(attempt().await))).await
    }

    async fn catch_up(&self) -> Outcome {
        let logged = async || {
            let primary = facts(self.agents, self.primary).await?;
            if primary.anonymous_transactions > 0 {
                return Err(Failure::new("transactions without a GTID are still open on the primary"));
            }
            Ok(primary.logged)
        };
        let logged = self.retry(logged).await?;
        for node in self.nodes.iter().filter(|node| *node != self.primary) {
            let settled = async || {
                let channel = facts(self.agents, node).await?.channel.unwrap_or_default();
                if channel.error.is_empty() && !(channel.runs && channel.applied.has_reached(&logged)) {
                    return Err(Failure::new(format!("{node} has not caught up")));
                }
                Ok(channel.error)
            };
            let error = self.retry(settled).await?;
            if !error.is_empty() {
                return Err(
                    Failure::new(format!("the replication of {node} fails: {error}")).hint("repair it")
                );
            }
        }
        Ok(())
    }

    async fn restart(&mut self, node: &str) -> Outcome {
        self.restarter.restart(node).await?;
        self.restarter.end_maintenance().await?;
        let wrong = self.retry(async || facts(self.agents, node).await).await?.at_restart;
        if wrong.is_empty() {
            return Ok(());
        }
        Err(Failure::new(format!("the restart of {node} has not changed {}", wrong.join(", ")))
            .hint("remove the later option or persisted value that overrides it"))
    }

    async fn switch_over(&self) -> Outcome {
        self.wait_for_members().await?;
        let own = status(self.agents, self.primary).await?;
        if own.leads() {
            // M2: the restarts since the survey may have taken hours.
            if let Some(obstacle) = facts(self.agents, self.primary).await?.switchover_obstacles().next() {
                return Err(Failure::new(obstacle.what).hint(obstacle.remedy));
            }
            self.hand_over(own.view_id).await?;
        }
        self.wait_for_members().await.map(drop)
    }

    /// A statement that has only just begun to wait for a lock can abort a handover, and the clients that the formation
    /// has disconnected may have left locks of XA transactions. By the next attempt it counts as a blocker, and is waited for.
    async fn hand_over(&self, term: u64) -> Outcome {
        let until = Instant::now() + self.limit;
        let mut attempts = 1;
        loop {
            let wait = until.saturating_duration_since(Instant::now());
            let Err(failure) = switch_over(self.agents, self.primary, term, None, wait).await else {
                return Ok(());
            };
            let still_leads =
                status(self.agents, self.primary).await.is_ok_and(|it| it.leads() && it.view_id == term);
            if !still_leads || attempts == HANDOVER_ATTEMPTS_MAX || Instant::now() >= until {
                return Err(failure);
            }
            self.agents.note(&format!("trying the switchover again: {}", failure.what()));
            attempts += 1;
        }
    }

    /// Waits until there is a primary whose commits wait for a replica, and all others follow it. Returns the primary.
    async fn wait_for_members(&self) -> Outcome<String> {
        let is_complete = async || {
            let answers = ask_each(self.agents, &self.nodes, ANSWER_TIMEOUT).await;
            let all_answer = answers.iter().all(|answer| answer.status.is_ok());
            match leader(&answers) {
                Some(leader) if all_answer && statuses(&answers).all(|status| is_adopted(status, leader)) => {
                    Ok(leader.id.to_string())
                }
                _ => Err(Failure::new("the cluster is formed, but not all members follow a primary")
                    .hint("see xenoncli status")),
            }
        };
        self.retry(is_complete).await
    }
}

fn is_adopted(status: &NodeStatus, leader: &NodeStatus) -> bool {
    let is_tolerated = |reason: &NotReady| {
        matches!(
            reason,
            NotReady::Maintenance(_)
                | NotReady::Busy(_)
                | NotReady::ServingCopy
                | NotReady::PossibleLoss
                | NotReady::Lag(_)
                | NotReady::NotAcknowledging
                | NotReady::Unfit(_)
        )
    };
    let has_its_role = status.leader.is_some() && status.takes_writes() == (status.id == leader.id);
    has_its_role && not_ready(status, leader).iter().all(is_tolerated)
}
