//! Calls to this node, and to other agents over the agents' channel.

use super::answer::Problem;
use crate::input::Input;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};
use xenon_api::{Call, NodeStatus, PATH_CALL, PROTOCOL_VERSION, Refusal, Reply, Request, Response};
use xenon_channel::{ChannelError, Client};
use xenon_diagnosis::{Health, Silence};
use xenon_election::NodeId;

/// How long this node may take to answer with its status.
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_millis(1000);
/// How long other nodes may take to answer with their status: all together, an answer within a second.
const REMOTE_STATUS_TIMEOUT: Duration = Duration::from_millis(800);
/// How long anything else may take; an agent itself gives up after 30 s.
pub(crate) const CHANGE_TIMEOUT: Duration = Duration::from_secs(32);

/// How long a request is repeated that is refused for the moment (a replica has yet to receive the last transactions,
/// a config is under way), as xenoncli does: an operator at the dashboard would do the same by hand.
const RETRY_TIMEOUT: Duration = Duration::from_secs(3);
/// Between two tries.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Asks on behalf of clients of the HTTP API.
#[derive(Clone)]
pub(crate) struct Asker {
    me: NodeId,
    inputs: mpsc::Sender<Input>,
    client: Client,
}

impl Asker {
    pub(crate) fn new(me: NodeId, inputs: mpsc::Sender<Input>, client: Client) -> Asker {
        Asker { me, inputs, client }
    }

    pub(crate) fn me(&self) -> &NodeId {
        &self.me
    }

    async fn reply_here(&self, request: Request, who: &str, deadline: Duration) -> Result<Reply, Problem> {
        let call = Call { version: PROTOCOL_VERSION, who: who.to_owned(), request };
        let asked = async {
            let (reply, answer) = oneshot::channel();
            self.inputs.send(Input::Call { call, reply }).await.ok()?;
            answer.await.ok()
        };
        match timeout(deadline, asked).await {
            Ok(Some(reply)) => Ok(reply),
            Ok(None) => Err(Problem::unavailable("this agent is stopping")),
            Err(_) => Err(Problem::no_answer(format!(
                "the agent of {} did not answer within {} ms",
                self.me,
                deadline.as_millis()
            ))),
        }
    }

    async fn reply_there(
        &self,
        node: &NodeId,
        request: Request,
        who: &str,
        deadline: Duration,
    ) -> Result<Reply, Problem> {
        let call = Call { version: PROTOCOL_VERSION, who: who.to_owned(), request };
        let answer = self.client.call(node.as_str(), PATH_CALL, &call, deadline).await;
        answer.map_err(|error| {
            let silence = match &error {
                ChannelError::Unreachable { reason, .. } => Some(Silence::Unreachable(reason.clone())),
                ChannelError::Timeout { after, .. } => Some(Silence::Timeout(*after)),
                _ => None,
            };
            Problem { silence: silence.map(Box::new), ..Problem::bad_gateway(error.to_string()) }
        })
    }

    /// Asks one node that this one's own list or an operator names, and gives its refusal, too.
    pub(crate) async fn reply(
        &self,
        node: &NodeId,
        request: Request,
        who: &str,
        deadline: Duration,
    ) -> Result<Reply, Problem> {
        match *node == self.me {
            true => self.reply_here(request, who, deadline).await,
            false => self.reply_there(node, request, who, deadline).await,
        }
    }

    /// Asks this node.
    pub(crate) async fn here(
        &self,
        request: Request,
        who: &str,
        deadline: Duration,
    ) -> Result<Response, Problem> {
        response(self.reply_here(request, who, deadline).await?)
    }

    /// Asks the leader: this node, or whom it names. One step only, so that nodes that name each other make no circle;
    /// and again, for some seconds, while the answer is "not right now".
    pub(crate) async fn leader(&self, request: Request, who: &str) -> Result<(NodeId, Response), Problem> {
        let until = Instant::now() + RETRY_TIMEOUT;
        loop {
            let (node, reply) = self.leader_once(request.clone(), who).await?;
            match reply {
                Reply::Refused(refusal) if refusal.is_for_the_moment() && Instant::now() < until => {
                    sleep(RETRY_INTERVAL).await;
                }
                reply => return Ok((node, response(reply)?)),
            }
        }
    }

    async fn leader_once(&self, request: Request, who: &str) -> Result<(NodeId, Reply), Problem> {
        let reply = self.reply_here(request.clone(), who, CHANGE_TIMEOUT).await?;
        match &reply {
            Reply::Refused(Refusal { ask: Some(leader), .. }) if *leader != self.me => {
                let reply = self.reply_there(leader, request, who, CHANGE_TIMEOUT).await?;
                Ok((leader.clone(), reply))
            }
            _ => Ok((self.me.clone(), reply)),
        }
    }

    /// Asks one node; nobody but this one and members is ever connected to, whatever the request says.
    pub(crate) async fn node(
        &self,
        node: &NodeId,
        request: Request,
        who: &str,
        deadline: Duration,
    ) -> Result<Response, Problem> {
        if *node == self.me {
            return self.here(request, who, deadline).await;
        }
        let status = self.status().await?;
        if !status.members.iter().any(|member| member.id == *node) {
            return Err(Problem::not_found(
                format!("{node} is not a member of this cluster"),
                "GET /api/v1/members lists them",
            ));
        }
        self.any(node, request, who, deadline).await
    }

    /// Asks one node without checking that it is a member: only for those that this node's own list names, or an
    /// operator.
    pub(crate) async fn any(
        &self,
        node: &NodeId,
        request: Request,
        who: &str,
        deadline: Duration,
    ) -> Result<Response, Problem> {
        response(self.reply(node, request, who, deadline).await?)
    }

    /// This node's status.
    pub(crate) async fn status(&self) -> Result<NodeStatus, Problem> {
        match self.here(Request::Status, "http", STATUS_TIMEOUT).await? {
            Response::Status(status) => Ok(*status),
            _ => Err(strange(&self.me)),
        }
    }

    /// A page of metrics and its `Content-Type`, for this `Accept` header.
    pub(crate) async fn metrics(
        &self,
        accept: &str,
        health: Option<Health>,
    ) -> Result<(&'static str, String), Problem> {
        let page = crate::metrics::page(&self.inputs, accept, health, STATUS_TIMEOUT).await;
        page.ok_or_else(|| {
            let ms = STATUS_TIMEOUT.as_millis();
            Problem::no_answer(format!("the agent of {} did not answer within {ms} ms", self.me))
        })
    }

    /// Asks the other members, all at once; the answers by name.
    pub(crate) async fn others(
        &self,
        status: &NodeStatus,
        request: &Request,
        who: &str,
    ) -> BTreeMap<NodeId, Result<Response, Problem>> {
        self.others_within(status, request, who, REMOTE_STATUS_TIMEOUT).await
    }

    /// The same, where they may take longer.
    pub(crate) async fn others_within(
        &self,
        status: &NodeStatus,
        request: &Request,
        who: &str,
        deadline: Duration,
    ) -> BTreeMap<NodeId, Result<Response, Problem>> {
        let others = status.members.iter().map(|member| &member.id).filter(|id| **id != self.me);
        let answers = others.map(|id| async move {
            let reply = self.reply_there(id, request.clone(), who, deadline).await;
            (id.clone(), reply.and_then(response))
        });
        join_all(answers).await.into_iter().collect()
    }
}

fn response(reply: Reply) -> Result<Response, Problem> {
    match reply {
        Reply::Ok(response) => Ok(response),
        Reply::Refused(refusal) => Err(Problem::refused(refusal)),
    }
}

/// An answer of another kind than the request's.
pub(crate) fn strange(node: &NodeId) -> Problem {
    Problem::internal(format!("{node} sent an answer of another kind"))
}
