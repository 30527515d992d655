//! Lets only one command at a time work on the whole cluster. Two that planned from the same statuses could each stop a
//! server.
//!
//! A command holds the cluster while a quorum of the voters grants its claim, and any two quorums share a voter. A
//! timeout or a refusal grants nothing.

use crate::overlap::not_begun;
use crate::{ANSWER_TIMEOUT, Agents, Failure, Outcome, Wait, ask};
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use xenon_api::{CLAIM_LIFETIME, Claim, NodeStatus, Operation, Request, Response};
use xenon_diagnosis::Work;
use xenon_election::Standing;

const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// The command stops before the agents forget its claim, so that its last request can still arrive.
const HELD_FOR: Duration = CLAIM_LIFETIME.saturating_sub(Duration::from_secs(2));

/// The nodes that a command claims.
#[derive(Clone, Default)]
pub(crate) struct Scope {
    nodes: BTreeSet<String>,
    voters: BTreeSet<String>,
    leader: Option<String>,
}

impl Scope {
    /// Returns the members of this leader's cluster.
    pub(crate) fn of_cluster(leader: &NodeStatus) -> Self {
        let voters = leader.members.iter().filter(|member| member.standing == Standing::Voter);
        Self {
            nodes: leader.members.iter().map(|member| member.id.to_string()).collect(),
            voters: voters.map(|member| member.id.to_string()).collect(),
            leader: Some(leader.id.to_string()),
        }
    }

    /// Returns a scope in which each of these nodes counts as a voter.
    pub(crate) fn of_nodes(nodes: impl IntoIterator<Item = String>) -> Self {
        let nodes = BTreeSet::from_iter(nodes);
        Self { voters: nodes.clone(), nodes, leader: None }
    }

    /// C5: the leader of a pair works without the other voter, which cannot be elected alone.
    fn is_quorum(&self, granting: &BTreeSet<String>) -> bool {
        match &self.leader {
            Some(leader) if self.voters.len() <= 2 => granting.contains(leader),
            _ => 2 * self.voters.intersection(granting).count() > self.voters.len(),
        }
    }
}

/// A node's answer to a claim.
enum Grant {
    Given,
    HeldBy(Claim),
    StoppedBy(String),
    Unknown(Failure),
}

/// The time until which no other command can hold the cluster.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Held(Instant);

/// The step that a command is at. Each renewal carries it to the nodes, whose dashboards show it.
pub(crate) type Progress = watch::Sender<Option<String>>;

/// One run's claim on the nodes.
pub(crate) struct Claimant<'a, A> {
    agents: &'a A,
    scope: watch::Sender<Scope>,
    id: u32,
    operation: Operation,
    progress: Progress,
}

impl<'a, A: Agents> Claimant<'a, A> {
    pub(crate) fn new(agents: &'a A, scope: Scope, operation: Operation) -> Self {
        let [a, b, c, d, ..] = RandomState::new().hash_one(()).to_le_bytes();
        let id = u32::from_le_bytes([a, b, c, d]);
        Self { agents, scope: watch::Sender::new(scope), id, operation, progress: Progress::default() }
    }

    pub(crate) fn reporting(self, progress: Progress) -> Self {
        Self { progress, ..self }
    }

    /// Makes the renewals follow a change of members. Former members stay claimed until the release.
    pub(crate) fn follow(&self, leader: &NodeStatus) {
        let mut scope = Scope::of_cluster(leader);
        scope.nodes.extend(self.scope().nodes);
        self.scope.send_replace(scope);
    }

    /// Runs `work` under the claim, and releases the claim afterwards.
    pub(crate) async fn during<T>(&self, work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
        let held = self.acquire().await?;
        let outcome = self.while_held(held, work).await;
        self.release().await;
        outcome
    }

    /// Claims the cluster, or no node.
    pub(crate) async fn acquire(&self) -> Outcome<Held> {
        let held = self.claim_in_order().await;
        if held.is_err() {
            self.release().await;
        }
        held
    }

    /// Runs `work` and renews the claim. Drops `work` before another command could hold the cluster.
    pub(crate) async fn while_held<T>(
        &self,
        held: Held,
        work: impl Future<Output = Outcome<T>>,
    ) -> Outcome<T> {
        tokio::select! {
            biased;
            lost = self.keep(held) => Err(lost),
            outcome = work => outcome,
        }
    }

    /// If this fails, the claim expires by itself.
    pub(crate) async fn release(&self) {
        let nodes = self.scope().nodes;
        let release = |node| ask(self.agents, node, Request::ReleaseClaim { id: self.id }, ANSWER_TIMEOUT);
        join_all(nodes.iter().map(String::as_str).map(release).collect::<Vec<_>>()).await;
    }

    /// The fixed order lets one of two simultaneous commands win.
    async fn claim_in_order(&self) -> Outcome<Held> {
        for node in &self.scope().nodes {
            if let Grant::HeldBy(other) = self.claim(node).await {
                return Err(not_begun(&Work::of_claim(&other).text));
            }
        }
        self.renew().await.map_err(|shortfall| {
            Failure::new(format!("not begun: {}", shortfall.reason)).hint("see xenoncli status")
        })
    }

    /// Returns only when the claim is lost, as after a partition or a suspension of this process.
    async fn keep(&self, mut held: Held) -> Failure {
        let wait = Wait::new(Duration::MAX).every(RENEWAL_INTERVAL);
        let mut last_reason = None;
        let reason = loop {
            let renewal = async {
                wait.pause().await;
                self.renew().await
            };
            tokio::select! {
                biased;
                () = sleep_until(held.0) => break last_reason.unwrap_or_else(|| "it was held up".to_owned()),
                renewed = renewal => match renewed {
                    Ok(longer) => (held, last_reason) = (longer, None),
                    Err(Shortfall { reason, is_final: true }) => break reason,
                    Err(Shortfall { reason, .. }) => last_reason = Some(reason),
                },
            }
        };
        Failure::new(format!("this command has lost its claim on the cluster: {reason}"))
    }

    async fn renew(&self) -> Result<Held, Shortfall> {
        let scope = self.scope();
        let asked = Instant::now();
        let grants = join_all(scope.nodes.iter().map(|node| self.claim(node)).collect::<Vec<_>>()).await;
        let mut granting = BTreeSet::new();
        let mut rival = None;
        let mut errors = Vec::new();
        for (node, grant) in scope.nodes.iter().zip(grants) {
            match grant {
                Grant::Given => drop(granting.insert(node.clone())),
                Grant::HeldBy(other) => rival = Some(Work::of_claim(&other).text),
                Grant::StoppedBy(operator) => {
                    return Err(Shortfall { reason: format!("{operator} has stopped it"), is_final: true });
                }
                Grant::Unknown(failure) => errors.push(failure.what().to_owned()),
            }
        }
        if scope.is_quorum(&granting) {
            return Ok(Held(asked + HELD_FOR));
        }
        let silence =
            || format!("too few voters confirm that no other command is at work ({})", errors.join("; "));
        Err(Shortfall { is_final: rival.is_some(), reason: rival.unwrap_or_else(silence) })
    }

    async fn claim(&self, node: &str) -> Grant {
        let progress = self.progress.borrow().clone();
        let request = Request::Claim { id: self.id, operation: self.operation, progress };
        match ask(self.agents, node, request, ANSWER_TIMEOUT).await {
            Ok(Response::Claimed { holder }) if holder.id == self.id => {
                holder.stopped_by.map_or(Grant::Given, Grant::StoppedBy)
            }
            Ok(Response::Claimed { holder }) => Grant::HeldBy(holder),
            Ok(_) => Grant::Unknown(Failure::unexpected_response(node)),
            Err(failure) => Grant::Unknown(failure),
        }
    }

    fn scope(&self) -> Scope {
        self.scope.borrow().clone()
    }
}

/// A round of claims without a quorum.
struct Shortfall {
    reason: String,
    /// An operator has stopped the command; or another command holds a node, and may have a quorum of restarted agents.
    is_final: bool,
}
