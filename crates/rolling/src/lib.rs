//! Cluster operations that need many requests: switchovers, resizes, and rolling restarts, upgrades and settings.
//! `xenoncli` and the HTTP API share this code, and each supplies its transport through [`Agents`].
//!
//! The caller may be interrupted at any time: the agents finish each step themselves, and every server keeps running.

mod blocker;
mod executor;
mod handover;
mod order;
mod plan;
mod resize;
mod switchover;
#[cfg(test)]
mod tests;
mod upgrade;
mod versions;

pub use executor::wait_for_interrupted_step;
pub use handover::{WRITABLE_TIMEOUT, last_event, serves, wait_for_primary};
pub use plan::{DryRun, Ended, Plan, Work};
pub use resize::{Resize, ResizeObstacle, ResizeStep, shows_a_primary, voters_max};
pub use switchover::{SwitchedOver, plan_switchover, switch_over};

use std::time::Duration;
use tokio::time::{Instant, sleep};
use xenon_api::{NodeStatus, Refusal, Reply, Request, Response};

/// The timeout of queries. A slower node counts as down.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(900);
/// The timeout of requests that change something.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay after a temporary refusal.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The transport to the agents.
pub trait Agents: Sync {
    /// Sends a request to one agent.
    fn call(
        &self,
        node: &str,
        request: Request,
        deadline: Duration,
    ) -> impl Future<Output = Outcome<Reply>> + Send;

    /// Fetches the status of all members.
    fn cluster(&self) -> impl Future<Output = Vec<Answer>> + Send;

    /// Reports progress.
    fn note(&self, text: &str);
}

/// A node with its status, or why there is none.
#[derive(Debug, Clone)]
pub struct Answer {
    /// The node's endpoint.
    pub id: String,
    /// The status, or an error message that omits the node's name.
    pub status: Result<Box<NodeStatus>, String>,
}

impl Answer {
    pub(crate) fn status(&self) -> Option<&NodeStatus> {
        self.status.as_deref().ok()
    }
}

/// The result of a step.
pub type Outcome<T = ()> = Result<T, Failed>;

/// The error of a failed or incomplete operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failed {
    /// The error message.
    pub what: String,
    /// A suggested remedy; may be empty.
    pub hint: String,
    /// The category of the failure.
    pub kind: Kind,
}

/// Kinds of failures that callers treat differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// No agent answered.
    Silence,
    /// An argument is invalid, such as an unknown node.
    Usage,
    /// The cluster has no reachable leader.
    NoPrimary,
    /// Anything else.
    Other,
}

impl Failed {
    /// A failure without a hint.
    pub fn new(what: impl Into<String>) -> Self {
        Self { what: what.into(), hint: String::new(), kind: Kind::Other }
    }

    /// Sets the suggested remedy.
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: hint.into(), ..self }
    }

    /// Sets the category.
    pub fn of_kind(self, kind: Kind) -> Self {
        Self { kind, ..self }
    }

    fn refused(node: &str, refusal: &Refusal) -> Self {
        Self::new(format!("{} (refused by {node})", refusal.what)).hint(&refusal.hint)
    }

    /// An answer that does not fit the request.
    fn unexpected_response(node: &str) -> Self {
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
        _ => Err(Failed::unexpected_response(node)),
    }
}

/// Requests a change from one node, and retries temporary refusals.
async fn request_change(agents: &impl Agents, node: &str, request: Request) -> Outcome {
    let until = Instant::now() + CHANGE_TIMEOUT;
    loop {
        match agents.call(node, request.clone(), CHANGE_TIMEOUT).await? {
            Reply::Ok(Response::Done { .. }) => return Ok(()),
            Reply::Ok(_) => return Err(Failed::unexpected_response(node)),
            Reply::Refused(refusal) if refusal.is_transient() && Instant::now() < until => {
                sleep(RETRY_INTERVAL).await;
            }
            Reply::Refused(refusal) => return Err(Failed::refused(node, &refusal)),
        }
    }
}

/// Returns the status of the leader with the highest term.
fn leader(answers: &[Answer]) -> Option<&NodeStatus> {
    let leaders = answers.iter().filter_map(Answer::status).filter(|status| status.leads());
    leaders.max_by_key(|status| status.view_id)
}
