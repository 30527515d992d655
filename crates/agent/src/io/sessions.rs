//! Lets a client port ask other agents for a session's server thread or user variables, and answers such queries.

use super::Context;
use futures_util::future::select_ok;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use xenon_api::{Reply, Request, Response, ServerThread, SessionQuestion};
use xenon_config::Config;
use xenon_election::NodeId;
use xenon_node::Caller;
use xenon_router::{AgentAccount, PeerAnswer, Peers, Router, Target};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Limits the questions in flight, so that many sessions cannot crowd out other calls between agents.
static QUESTIONS: Semaphore = Semaphore::const_new(2);

pub(crate) fn agent_account(config: &Config) -> AgentAccount {
    let mysql = &config.mysql;
    AgentAccount::new(&mysql.host, mysql.port, mysql.socket.clone(), &mysql.admin, mysql.passwd.expose())
}

/// The members' agents, as the client port sees them.
pub(crate) struct Members {
    pub(crate) context: Arc<Context>,
    pub(crate) ids: watch::Receiver<Vec<NodeId>>,
}

impl Members {
    /// Asks all members and returns the first answer.
    async fn ask(&self, question: SessionQuestion) -> Option<Response> {
        let _permit = tokio::time::timeout(ANSWER_TIMEOUT, QUESTIONS.acquire()).await.ok()?;
        let ids = Some(self.ids.borrow().clone()).filter(|ids| !ids.is_empty())?;
        let calls = ids.into_iter().map(|node| {
            let request = Request::Session { question: question.clone() };
            Box::pin(async move {
                match self.context.ask(&node, request, ANSWER_TIMEOUT).await {
                    Ok(Reply::Ok(response)) => Ok(response),
                    _ => Err(()),
                }
            })
        });
        select_ok(calls).await.ok().map(|(response, _)| response)
    }
}

impl Peers for Members {
    fn locate(&self, id: u32) -> PeerAnswer<'_, (Target, u32)> {
        Box::pin(async move {
            let Response::SessionThread(found) = self.ask(SessionQuestion::Locate(id)).await? else {
                return None;
            };
            let addresses = self.context.client.book().host_addresses(&found.host);
            Some((Target { addresses, ..Target::new(found.host, found.port) }, found.thread))
        })
    }

    fn user_variables(&self, server: &Target, thread: u32) -> PeerAnswer<'_, Vec<String>> {
        let question = SessionQuestion::UserVariables(ServerThread {
            host: server.host.clone(),
            port: server.port,
            thread,
        });
        Box::pin(async move {
            let Response::UserVariables { names } = self.ask(question).await? else { return None };
            Some(names)
        })
    }
}

/// Answers a question about this node's port or server. `router` is `None` on a node without a port.
pub(crate) async fn answer(
    context: Arc<Context>,
    router: Option<Router>,
    caller: Caller,
    question: SessionQuestion,
) {
    let config = &context.config;
    let response = match question {
        SessionQuestion::Locate(id) => router.and_then(|router| router.locate(id)).map(|(server, thread)| {
            Response::SessionThread(ServerThread { host: server.host, port: server.port, thread })
        }),
        SessionQuestion::UserVariables(at)
            if at.host == config.replication_host() && at.port == config.mysql.port =>
        {
            agent_account(config)
                .user_variables(at.thread)
                .await
                .map(|names| Response::UserVariables { names })
        }
        SessionQuestion::UserVariables(_) => None,
    };
    let unknown = || Reply::refused("this node does not know the session", "ask another member");
    context.answer(caller, response.map_or_else(unknown, Reply::Ok)).await;
}
