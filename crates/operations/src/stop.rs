//! Stops one server, and tells what that disturbs. The stop is never refused: an operator may need it in any state.
//!
//! A command claims its node before it looks at the others, so at least one of two simultaneous stops sees the other.
//! When the claim ends, the agent already reports that its server is stopping.

use crate::claim::{Claimant, Scope};
use crate::overlap::Conflicts;
use crate::{Agents, Outcome, diagnose, execute};
use std::time::Duration;
use xenon_api::{Operation, Request};

/// The stop of a server, which other commands can see already.
pub struct Stop<'a, A> {
    agents: &'a A,
    node: &'a str,
    claimant: Claimant<'a, A>,
    /// A sentence for each consequence.
    pub warnings: Vec<String>,
}

impl<'a, A: Agents> Stop<'a, A> {
    /// Announces the stop of this node's server, and then finds its consequences.
    pub async fn announce(agents: &'a A, node: &'a str) -> Self {
        let claimant = Claimant::new(agents, Scope::of_nodes([node.to_owned()]), Operation::ServerStop);
        // Another holder appears among the warnings, and a silent agent fails the stop itself.
        let _ = claimant.acquire().await;
        let answers = agents.cluster().await;
        let cluster = diagnose(agents.local(), &answers);
        let mut warnings = Vec::from_iter(cluster.stop_hazard(node).map(|hazard| hazard.to_string()));
        // The stop of a primary begins with a handover, during which no hazard can be computed.
        if !warnings.is_empty() || cluster.primary().is_none() {
            let others = cluster.stopping().filter(|other| *other != node);
            warnings.extend(others.map(|other| format!("the server of {other} is being stopped too")));
        }
        warnings.extend(Conflicts::among(Operation::ServerStop, &answers).notes);
        Self { agents, node, claimant, warnings }
    }

    /// Sends the request, and returns the agent's message with the warnings.
    ///
    /// # Errors
    /// The agent refuses, or does not answer.
    pub async fn carry_out(self, request: Request) -> Outcome<String> {
        let outcome = execute(self.agents, self.node, request, Duration::ZERO).await;
        self.claimant.release().await;
        let (_, message) = outcome?;
        Ok(self.warnings.iter().fold(message, |message, warning| format!("{message}\nWarning: {warning}")))
    }

    /// Withdraws the announcement.
    pub async fn cancel(self) {
        self.claimant.release().await;
    }
}
