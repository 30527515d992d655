//! Tells what the stop of one server would disturb. The stop is never refused: an operator may need it in any state.

use crate::overlap::Conflicts;
use crate::{Agents, diagnose};
use xenon_api::Operation;

/// Returns a sentence for each consequence of stopping this node's server now.
pub async fn stop_warnings(agents: &impl Agents, node: &str) -> Vec<String> {
    let answers = agents.cluster().await;
    let hazard = diagnose(agents.local(), &answers).stop_hazard(node);
    let mut warnings = Vec::from_iter(hazard.map(|hazard| hazard.to_string()));
    warnings.extend(Conflicts::among(Operation::ServerStop, &answers).notes);
    warnings
}

/// Appends the warnings to an agent's message.
pub fn with_warnings(message: String, warnings: &[String]) -> String {
    warnings.iter().fold(message, |message, warning| format!("{message}\nWarning: {warning}"))
}
