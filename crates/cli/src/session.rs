//! Requests to agents, with this host's configuration or a context, over the agents' own channel.

mod agents;
mod open;
mod typed;

pub(crate) use agents::Named;
pub(crate) use open::configuration;
pub(crate) use typed::endpoints;

use crate::failure::{Failure, Outcome};
use crate::output::{self, Output};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;
use xenon_api::{Call, NodeStatus, PATH_CALL, PROTOCOL_VERSION, Reply, Request, Response, as_of_one_moment};
use xenon_channel::{ChannelError, Client};
use xenon_config::Endpoint;
use xenon_election::NodeId;

/// A node that does not answer a read-only request within this counts as down.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_millis(900);
/// For this host's agent, which names the other members, and then for the others.
const ANSWERS_TIMEOUT: Duration = Duration::from_millis(950);
/// However long this host's agent took, the others get at least this.
const ANSWER_TIMEOUT_MIN: Duration = Duration::from_millis(50);
/// A node answers a request that changes something within this.
pub(crate) const DO: Duration = Duration::from_secs(5);
/// Between two attempts at a request that is refused for the moment only.
const PAUSE: Duration = Duration::from_millis(100);
/// At most this much of the list of members is read, bytes.
const NOTED_MAX: u64 = 1 << 20;

/// One command's access to the agents.
#[derive(Debug, Clone)]
pub(crate) struct Session {
    client: Client,
    /// The agent that is asked first: this host's, the one that `--on` names, or any of a context.
    local: String,
    /// Somebody has named it.
    is_named: bool,
    source: Source,
    who: String,
}

/// What has led to the agents.
#[derive(Debug, Clone)]
enum Source {
    /// This host's configuration, and the file in which its agent keeps the list of members.
    Host { config: PathBuf, members: PathBuf },
    /// A context, and the nodes that stand in it.
    Context { name: String, nodes: Vec<String> },
}

/// A node with its status, or why there is none.
#[derive(Debug, Clone)]
pub(crate) struct Answer {
    pub(crate) id: String,
    pub(crate) status: Result<Box<NodeStatus>, Failure>,
}

impl Answer {
    pub(crate) fn status(&self) -> Option<&NodeStatus> {
        self.status.as_deref().ok()
    }
}

impl Session {
    /// The endpoint of this host's agent; of a context, of one that answers.
    pub(crate) fn local(&self) -> &str {
        &self.local
    }

    /// This host's configuration file, when the command is about this host.
    pub(crate) fn config_path(&self) -> Option<&Path> {
        match &self.source {
            Source::Host { config, .. } if !self.is_named => Some(config),
            _ => None,
        }
    }

    /// Sends a request to a node.
    pub(crate) async fn call(
        &self,
        node: &str,
        request: Request,
        deadline: Duration,
    ) -> Result<Reply, ChannelError> {
        let call = Call { version: PROTOCOL_VERSION, who: self.who.clone(), request };
        self.client.call(node, PATH_CALL, &call, deadline).await
    }

    fn failure(&self, node: &str, error: &ChannelError) -> Failure {
        match error {
            ChannelError::Unreachable { reason, .. }
                if node == self.local && self.config_path().is_some() =>
            {
                let config = self.config_path().unwrap_or(Path::new("")).display();
                Failure::new(format!("the agent of this host does not answer at {node}: {reason}")).hint(format!(
                    "start it: systemctl start xenon, or: xenon -c {config}; why it stopped: journalctl -u xenon. \
                     For another agent on this host: -c FILE"
                )).caused_by(xenon_diagnosis::Silence::Unreachable(reason.clone()))
            }
            other => Failure::call(other),
        }
    }

    /// Sends a request to a node; a refusal is a failure.
    pub(crate) async fn ask(&self, node: &str, request: Request, deadline: Duration) -> Outcome<Response> {
        match self.call(node, request, deadline).await {
            Ok(Reply::Ok(response)) => Ok(response),
            Ok(Reply::Refused(refusal)) => Err(Failure::refused(node, &refusal)),
            Err(error) => Err(self.failure(node, &error)),
        }
    }

    /// Sends a request that changes something. When the node names another one to ask, that one is asked; when it
    /// refuses for the moment only, the request is repeated until `until`. Returns the node that did it, and its
    /// message.
    pub(crate) async fn tell(
        &self,
        node: &str,
        request: Request,
        until: Instant,
    ) -> Outcome<(String, String)> {
        let mut node = node.to_owned();
        // The leader may change meanwhile, but not more often than this.
        let mut hops = 3;
        while hops > 0 {
            match self.call(&node, request.clone(), DO).await {
                Ok(Reply::Ok(Response::Done { message })) => return Ok((node, message)),
                Ok(Reply::Ok(_)) => return Err(strange(&node)),
                Ok(Reply::Refused(refusal)) => match &refusal.ask {
                    Some(other) if other.as_str() != node => {
                        hops -= 1;
                        other.as_str().clone_into(&mut node);
                    }
                    _ if refusal.is_for_the_moment() && Instant::now() < until => {
                        tokio::time::sleep(PAUSE).await;
                    }
                    _ => return Err(Failure::refused(&node, &refusal)),
                },
                Err(error) => return Err(self.failure(&node, &error)),
            }
        }
        Err(Failure::new("the leader is changing: each node names another one")
            .hint("see xenoncli status, then repeat the command"))
    }

    /// Sends a request that changes something to this host's agent, and prints its message.
    pub(crate) async fn tell_local(&self, request: Request, output: Output) -> Outcome {
        let (by, message) = self.tell(&self.local, request, Instant::now()).await?;
        output::done(output, &by, &message)
    }

    /// A node's status.
    pub(crate) async fn status(&self, node: &str) -> Outcome<Box<NodeStatus>> {
        self.status_within(node, ANSWER_TIMEOUT).await
    }

    async fn status_within(&self, node: &str, deadline: Duration) -> Outcome<Box<NodeStatus>> {
        match self.ask(node, Request::Status, deadline).await? {
            Response::Status(status) => Ok(status),
            _ => Err(strange(node)),
        }
    }

    /// The status of the agent that a command about the whole cluster goes through: this host's, or, while that does
    /// not run, another member's that answers, which is said on standard error.
    ///
    /// # Errors
    /// Nobody answers; the failure is that of this host's agent.
    pub(crate) async fn entry(&self) -> Outcome<Box<NodeStatus>> {
        let failure = match self.status(&self.local).await {
            Ok(status) => return Ok(status),
            Err(failure) => failure,
        };
        let others = self.ask_each(&self.noted_members(), ANSWER_TIMEOUT).await;
        let mut there: Vec<_> = others.into_iter().filter_map(|answer| answer.status.ok()).collect();
        // A node that knows a leader is preferred: it sees more of the cluster.
        there.sort_by_key(|status| status.leader.is_none());
        match there.into_iter().next() {
            Some(status) => {
                output::note(&format!("{}; asking {}", failure.what(), status.id));
                Ok(status)
            }
            None => Err(failure),
        }
    }

    /// The other members as this host's agent has stored them last, none when the file cannot be read; or those of the
    /// context.
    pub(crate) fn noted_members(&self) -> Vec<String> {
        let endpoints = match &self.source {
            Source::Host { members, .. } => {
                let mut text = String::new();
                let read = std::fs::File::open(members)
                    .and_then(|file| file.take(NOTED_MAX).read_to_string(&mut text).map(|_| ()));
                if read.is_err() {
                    return Vec::new();
                }
                text.lines().filter(|line| line.parse::<Endpoint>().is_ok()).map(str::to_owned).collect()
            }
            Source::Context { nodes, .. } => nodes.clone(),
        };
        endpoints.into_iter().filter(|endpoint| *endpoint != self.local).collect()
    }

    /// The status of these nodes in their order, all asked at once.
    pub(crate) async fn ask_each(&self, nodes: &[String], deadline: Duration) -> Vec<Answer> {
        let mut asked = JoinSet::new();
        for (place, id) in nodes.iter().cloned().enumerate() {
            let session = self.clone();
            asked.spawn(async move {
                let status = session.status_within(&id, deadline).await;
                (place, Answer { id, status })
            });
        }
        let mut answers = asked.join_all().await;
        answers.sort_by_key(|(place, _)| *place);
        answers.into_iter().map(|(_, answer)| answer).collect()
    }

    /// The endpoints in these nodes' own configurations, by which alone they can be members: an operator may have
    /// typed another spelling, or an address. Nodes that do not answer keep the name that was given.
    pub(crate) async fn own_names(&self, nodes: Vec<NodeId>) -> Vec<NodeId> {
        let mut asked = JoinSet::new();
        for (place, node) in nodes.into_iter().enumerate() {
            let session = self.clone();
            asked.spawn(async move {
                let answer = session.call(node.as_str(), Request::Status, ANSWER_TIMEOUT).await;
                let own = match answer {
                    Err(ChannelError::WrongPeer { presented, .. }) => presented.parse().ok(),
                    _ => None,
                };
                (place, node, own)
            });
        }
        let mut answers = asked.join_all().await;
        answers.sort_by_key(|(place, ..)| *place);
        let mut names = Vec::new();
        for (_, node, own) in answers {
            let name = own.map_or(node.clone(), |own: Endpoint| NodeId::new(own.to_string()));
            if name != node {
                output::note(&format!("{node} is configured as {name}: using that name"));
            }
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }

    /// The status of all members that this host's agent knows, in their order; without a cluster this node's alone.
    /// While this host's agent is down, the stored list of members counts.
    pub(crate) async fn cluster(&self) -> Vec<Answer> {
        let begun = Instant::now();
        let status = self.status(&self.local).await;
        let members: Vec<String> = match &status {
            Ok(status) => status.members.iter().map(|member| member.id.to_string()).collect(),
            Err(_) => self.noted_members(),
        };
        let status_is_known = status.is_ok();
        let own = Answer { id: self.local.clone(), status };
        let before = members.iter().position(|id| *id == self.local).unwrap_or(0);
        let others: Vec<String> = members.into_iter().filter(|id| *id != self.local).collect();
        let deadline = match status_is_known {
            true => ANSWERS_TIMEOUT.saturating_sub(begun.elapsed()).clamp(ANSWER_TIMEOUT_MIN, ANSWER_TIMEOUT),
            // This host's agent does not answer, so the others are all that can be shown.
            false => ANSWER_TIMEOUT,
        };
        let mut answers = self.ask_each(&others, deadline).await;
        answers.insert(before.min(answers.len()), own);
        as_of_one_moment(answers.iter_mut().filter_map(|answer| answer.status.as_deref_mut().ok()));
        answers
    }
}

/// The failure for an answer that does not fit the request.
pub(crate) fn strange(node: &str) -> Failure {
    Failure::new(format!("unexpected answer from {node}"))
        .hint("install the same version of xenon and xenoncli on all hosts")
}

/// `user@host`, for the agents' event logs.
fn who() -> String {
    let user = ["SUDO_USER", "USER", "LOGNAME"].into_iter().find_map(|name| std::env::var(name).ok());
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    format!("{}@{}", user.as_deref().unwrap_or("someone"), host.trim())
}
