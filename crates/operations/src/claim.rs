//! Lets only one command at a time work on the whole cluster. Two that planned from the same statuses could each stop a
//! server.
//!
//! A command claims every node that answers, in the order of their endpoints, so that one of two simultaneous commands
//! wins. An agent that is too old to know claims is passed over.

use crate::overlap::not_begun;
use crate::{ANSWER_TIMEOUT, Agents, Failure, Outcome, Wait, ask};
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;
use xenon_api::{Claim, Operation, Request, Response};
use xenon_diagnosis::Work;

const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// One run's claim on the nodes.
pub(crate) struct Claimant<'a, A> {
    agents: &'a A,
    nodes: BTreeSet<String>,
    id: u32,
    operation: Operation,
}

impl<'a, A: Agents> Claimant<'a, A> {
    pub(crate) fn new(agents: &'a A, nodes: impl IntoIterator<Item = String>, operation: Operation) -> Self {
        let [a, b, c, d, ..] = RandomState::new().hash_one(()).to_le_bytes();
        Self { agents, nodes: nodes.into_iter().collect(), id: u32::from_le_bytes([a, b, c, d]), operation }
    }

    /// Runs `work` under the claim, and releases the claim afterwards.
    pub(crate) async fn during<T>(&self, work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
        self.acquire().await?;
        let outcome = self.while_held(work).await;
        self.release().await;
        outcome
    }

    /// Claims all nodes, or none.
    pub(crate) async fn acquire(&self) -> Outcome {
        for node in &self.nodes {
            if let Some(other) = self.claim(node).await.filter(|holder| holder.id != self.id) {
                self.release().await;
                return Err(not_begun(&Work::of_claim(&other).text));
            }
        }
        Ok(())
    }

    /// Runs `work` and renews the claim, unless another command takes it over.
    pub(crate) async fn while_held<T>(&self, work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
        tokio::select! {
            biased;
            lost = self.renew() => Err(lost),
            outcome = work => outcome,
        }
    }

    /// If this fails, the claim expires by itself.
    pub(crate) async fn release(&self) {
        let release = |node| ask(self.agents, node, Request::ReleaseClaim { id: self.id }, ANSWER_TIMEOUT);
        join_all(self.nodes.iter().map(String::as_str).map(release).collect::<Vec<_>>()).await;
    }

    /// Returns only when the claim is lost, as after a suspension of this process.
    async fn renew(&self) -> Failure {
        let wait = Wait::new(Duration::MAX).every(RENEWAL_INTERVAL);
        loop {
            wait.pause().await;
            let renewals: Vec<_> = self.nodes.iter().map(|node| self.claim(node)).collect();
            let holders: Vec<Claim> = join_all(renewals).await.into_iter().flatten().collect();
            // A rival can hold a restarted agent for a moment, but gives up at the first node that this run holds.
            if let Some(other) = holders.first()
                && holders.iter().all(|holder| holder.id != self.id)
            {
                return Failure::new(format!(
                    "this command was held up, and now {}",
                    Work::of_claim(other).text
                ));
            }
        }
    }

    /// Returns the holder of a node's claim, if the node tells.
    async fn claim(&self, node: &str) -> Option<Claim> {
        let request = Request::Claim { id: self.id, operation: self.operation };
        match ask(self.agents, node, request, ANSWER_TIMEOUT).await {
            Ok(Response::Claimed { holder }) => Some(holder),
            _ => None,
        }
    }
}
