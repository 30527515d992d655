//! Checks, before the first step, that the agents understand the requests of rolling work.

use crate::{Answer, Failure, Outcome};
use xenon_api::NodeStatus;

/// Fails if the agent of one of these nodes is too old.
pub(crate) fn check(answers: &[Answer], nodes: &[String]) -> Outcome {
    let outdated =
        answers.iter().filter(|it| nodes.contains(&it.id) && it.status().is_some_and(is_first_release));
    let outdated: Vec<&str> = outdated.map(|answer| answer.id.as_str()).collect();
    if outdated.is_empty() {
        return Ok(());
    }
    let what = format!("not begun: the agent on {} is too old for rolling operations", outdated.join(", "));
    Err(Failure::new(what).hint(format!("upgrade xenon there to {} first", env!("CARGO_PKG_VERSION"))))
}

/// Two releases report version 0.1.0. The second added rolling operations, and `settings` to the status.
fn is_first_release(status: &NodeStatus) -> bool {
    status.version == "0.1.0" && status.settings.is_empty()
}
