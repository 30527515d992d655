//! Work on a whole cluster that takes many requests: a switchover that somebody waits for, and restarts and settings that
//! go from node to node. `xenoncli` and the HTTP API do it alike; each lends its way to the agents.
//!
//! Whoever does this may be cut off at any moment: the agents do each step by themselves, and every server runs on.

mod doubt;
mod handover;
mod order;
mod plan;
mod switchover;
#[cfg(test)]
mod tests;
mod versions;
mod work;

pub use handover::{OPENS_WITHIN, last_event, serves, wait_for_primary};
pub use plan::{DryRun, Ended, Plan, Work};
pub use switchover::{SwitchedOver, plan_switchover, switch_over};

use std::time::Duration;
use tokio::time::{Instant, sleep};
use xenon_api::{NodeStatus, Refusal, Reply, Request, Response};

/// A node that does not answer a question within this counts as down.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(900);
/// A node answers a request that changes something within this.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// Between two attempts at a request that is refused for the moment only.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The way to the agents.
pub trait Agents: Sync {
    /// Sends a request to one agent.
    fn call(
        &self,
        node: &str,
        request: Request,
        deadline: Duration,
    ) -> impl Future<Output = Outcome<Reply>> + Send;

    /// What all members say of themselves at one moment.
    fn cluster(&self) -> impl Future<Output = Vec<Answer>> + Send;

    /// Says how far the work is.
    fn note(&self, text: &str);
}

/// A node with its status, or why there is none.
#[derive(Debug, Clone)]
pub struct Answer {
    /// Its endpoint.
    pub id: String,
    /// The reason does not name the node.
    pub status: Result<Box<NodeStatus>, String>,
}

impl Answer {
    pub(crate) fn status(&self) -> Option<&NodeStatus> {
        self.status.as_deref().ok()
    }
}

/// The result of a step.
pub type Outcome<T = ()> = Result<T, Failed>;

/// Why something was not done, or not to its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failed {
    /// What, and why.
    pub what: String,
    /// What to try; empty: nothing in particular.
    pub hint: String,
    /// What kind of failure it is.
    pub kind: Kind,
}

/// Kinds of failures that callers treat differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Nobody has answered.
    Silence,
    /// The request names what is not there.
    Usage,
    /// Nobody leads who could be told.
    NoPrimary,
    /// Anything else.
    Other,
}

impl Failed {
    /// A failure without a hint.
    pub fn new(what: impl Into<String>) -> Self {
        Self { what: what.into(), hint: String::new(), kind: Kind::Other }
    }

    /// Adds what to try.
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: hint.into(), ..self }
    }

    /// Says of what kind it is.
    pub fn of_kind(self, kind: Kind) -> Self {
        Self { kind, ..self }
    }

    fn refused(node: &str, refusal: &Refusal) -> Self {
        Self::new(format!("{} (refused by {node})", refusal.what)).hint(&refusal.hint)
    }

    /// An answer that does not fit the request.
    fn strange(node: &str) -> Self {
        Self::new(format!("unexpected answer from {node}"))
            .hint("install the same version of xenon and xenoncli on all hosts")
    }
}

async fn ask(agents: &impl Agents, node: &str, request: Request, deadline: Duration) -> Outcome<Response> {
    match agents.call(node, request, deadline).await? {
        Reply::Ok(response) => Ok(response),
        Reply::Refused(refusal) => Err(Failed::refused(node, &refusal)),
    }
}

async fn status(agents: &impl Agents, node: &str) -> Outcome<Box<NodeStatus>> {
    match ask(agents, node, Request::Status, ANSWER_TIMEOUT).await? {
        Response::Status(status) => Ok(status),
        _ => Err(Failed::strange(node)),
    }
}

/// Has one node change something. What is refused for the moment only is tried again.
async fn tell(agents: &impl Agents, node: &str, request: Request) -> Outcome {
    let until = Instant::now() + CHANGE_TIMEOUT;
    loop {
        match agents.call(node, request.clone(), CHANGE_TIMEOUT).await? {
            Reply::Ok(Response::Done { .. }) => return Ok(()),
            Reply::Ok(_) => return Err(Failed::strange(node)),
            Reply::Refused(refusal) if refusal.is_for_the_moment() && Instant::now() < until => {
                sleep(RETRY_INTERVAL).await;
            }
            Reply::Refused(refusal) => return Err(Failed::refused(node, &refusal)),
        }
    }
}

/// The status of the leader, of the newest one while two nodes claim to be it.
fn leader(answers: &[Answer]) -> Option<&NodeStatus> {
    let leaders = answers.iter().filter_map(Answer::status).filter(|status| status.state == "LEADER");
    leaders.max_by_key(|status| status.view_id)
}
