//! Carries a client port's questions and reports to the other agents, and answers theirs.

use super::Context;
use futures_util::future::{join_all, select_ok};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use xenon_api::{
    ClosedSessions, CommitOutcome, CommitQuestion, LockReport, ReplayHazards, Reply, Request, Response,
    ServerThread, SessionQuestion, ThreadReport,
};
use xenon_config::{Config, Endpoint};
use xenon_election::NodeId;
use xenon_router::{AgentAccount, PeerAnswer, Peers, Router, Target};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Limits the questions in flight, so that many sessions cannot crowd out other calls between agents.
static QUESTIONS: Semaphore = Semaphore::const_new(2);
/// The deadline of a question that makes another agent read its server's log or its list of tables.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(8);
/// Limits the questions about commits likewise. The leader answers them one by one.
static COMMIT_QUESTIONS: Semaphore = Semaphore::const_new(2);

pub(crate) fn agent_account(config: &Config) -> AgentAccount {
    let mysql = &config.mysql;
    AgentAccount::new(&mysql.host, mysql.port, mysql.socket.clone(), &mysql.admin, mysql.passwd.expose())
}

/// The members' agents, as the client port sees them.
pub(crate) struct Members {
    pub(crate) context: Arc<Context>,
    pub(crate) ids: watch::Receiver<Vec<NodeId>>,
    /// The last known leader.
    pub(crate) leader: watch::Receiver<Option<NodeId>>,
}

impl Members {
    fn others(&self) -> Vec<NodeId> {
        self.ids.borrow().iter().filter(|id| **id != self.context.me).cloned().collect()
    }

    async fn ask(&self, question: SessionQuestion) -> Option<Response> {
        self.first_answer(Request::Session { question }).await
    }

    async fn ask_leader(&self, question: SessionQuestion) -> Option<Reply> {
        let leader = self.leader.borrow().clone()?;
        self.context.ask(&leader, Request::Session { question }, SEARCH_TIMEOUT).await.ok()
    }

    /// Asks all members and returns the first answer.
    async fn first_answer(&self, request: Request) -> Option<Response> {
        let _permit = tokio::time::timeout(ANSWER_TIMEOUT, QUESTIONS.acquire()).await.ok()?;
        let ids = Some(self.ids.borrow().clone()).filter(|ids| !ids.is_empty())?;
        let calls = ids.into_iter().map(|node| {
            let request = request.clone();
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

    fn report_locks(&self, report: LockReport) -> PeerAnswer<'_, ()> {
        let deliveries = self.others().into_iter().map(|node| {
            let context = Arc::clone(&self.context);
            let request = Request::Session { question: SessionQuestion::Locks(report.clone()) };
            // An agent that misses this report gets the next.
            tokio::spawn(async move { context.ask(&node, request, ANSWER_TIMEOUT).await.is_ok() })
        });
        let deliveries = join_all(deliveries);
        Box::pin(async move {
            deliveries.await;
            Some(())
        })
    }

    fn report_threads(&self, report: ThreadReport) -> PeerAnswer<'_, ()> {
        Box::pin(async move {
            let leader = self.leader.borrow().clone()?;
            // The kernel closes this agent's connections to its own server when the agent ends.
            if leader == self.context.me {
                return Some(());
            }
            let request = Request::Session { question: SessionQuestion::Threads(report) };
            matches!(self.context.ask(&leader, request, ANSWER_TIMEOUT).await, Ok(Reply::Ok(_))).then_some(())
        })
    }

    fn replication_account(&self) -> (String, String) {
        (self.context.replication_user.clone(), self.context.replication_password().reveal().to_owned())
    }

    fn replication_age(&self, primary: &Target) -> PeerAnswer<'_, Duration> {
        let request = Request::Session { question: SessionQuestion::ReplicationAge(primary.term) };
        Box::pin(async move {
            let leader = self.leader.borrow().clone()?;
            match self.context.ask(&leader, request, ANSWER_TIMEOUT).await {
                Ok(Reply::Ok(Response::ReplicationAge { age_ms })) => Some(Duration::from_millis(age_ms)),
                // A leader of 0.4.0 cannot tell, and commits must not fail while the agents are replaced.
                Err(error) if error.is_unsupported() => Some(Duration::ZERO),
                _ => None,
            }
        })
    }

    fn commit_outcome(&self, primary: &Target, commit: CommitQuestion) -> PeerAnswer<'_, CommitOutcome> {
        let question = SessionQuestion::Commit { server: (primary.host.clone(), primary.port), commit };
        Box::pin(async move {
            let _permit = COMMIT_QUESTIONS.acquire().await.ok()?;
            match self.ask_leader(question).await? {
                Reply::Ok(Response::Commit { outcome }) => Some(outcome),
                _ => Some(CommitOutcome::Unknown),
            }
        })
    }

    fn replay_hazards(&self, server: &Target) -> PeerAnswer<'_, ReplayHazards> {
        let question = SessionQuestion::Hazards(server.host.clone(), server.port);
        let is_primary = server.term > 0;
        Box::pin(async move {
            let reply = if is_primary {
                self.ask_leader(question).await?
            } else {
                Reply::Ok(self.ask(question).await?)
            };
            let Reply::Ok(Response::Hazards { hazards }) = reply else { return None };
            Some(hazards)
        })
    }

    fn own_address(&self) -> Option<IpAddr> {
        self.others().iter().find_map(|node| {
            let endpoint: Endpoint = node.as_str().parse().ok()?;
            let known = self.context.client.book().get(node.as_str());
            let peer = endpoint.host().parse().ok().or(known.location).or(known.resolved.first().copied())?;
            source_address_for(peer).filter(|own| !own.is_loopback())
        })
    }
}

/// Asks the kernel's routing table. Connecting a datagram socket sends nothing.
fn source_address_for(peer: IpAddr) -> Option<IpAddr> {
    const ANY_PORT: u16 = 9;
    let any: IpAddr =
        if peer.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((peer, ANY_PORT)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Answers a message about this node's port or server. `router` is `None` on a node without a port.
pub(crate) async fn answer(
    context: &Context,
    router: Option<Router>,
    who: &str,
    question: SessionQuestion,
) -> Reply {
    let config = &context.config;
    let is_own_server = |host: &str, port| host == config.replication_host() && port == config.mysql.port;
    let response = match question {
        SessionQuestion::Locate(id) => router.and_then(|router| router.locate(id)).map(|(server, thread)| {
            Response::SessionThread(ServerThread { host: server.host, port: server.port, thread })
        }),
        SessionQuestion::UserVariables(at) if is_own_server(&at.host, at.port) => context
            .port_account
            .user_variables(at.thread)
            .await
            .map(|names| Response::UserVariables { names }),
        SessionQuestion::Threads(report) if is_own_server(&report.server.0, report.server.1) => {
            context.port_threads.on_report(xenon_node::printable(who), report);
            return Reply::done("the threads are recorded");
        }
        SessionQuestion::Hazards(host, port) if is_own_server(&host, port) => {
            context.port_account.replay_hazards().await.map(|hazards| Response::Hazards { hazards })
        }
        SessionQuestion::UserVariables(_) | SessionQuestion::Threads(_) | SessionQuestion::Hazards(..) => {
            None
        }
        SessionQuestion::Commit { server, commit } if is_own_server(&server.0, server.1) => {
            let outcome = context.commit_outcomes.answer(&context.mysql_client, &commit).await;
            Some(Response::Commit { outcome })
        }
        SessionQuestion::Commit { .. } => Some(Response::Commit { outcome: CommitOutcome::Pending }),
        SessionQuestion::ReplicationAge(term) => context.commit_outcomes.replication_age(term).map(|age| {
            Response::ReplicationAge { age_ms: u64::try_from(age.as_millis() + 1).unwrap_or(u64::MAX) }
        }),
        SessionQuestion::Transactions(term) => router
            .and_then(|router| router.transactions_before(term))
            .map(|counts| Response::Transactions { counts }),
        SessionQuestion::Locks(report) => {
            if let Some(router) = router {
                router.on_lock_report(report);
            }
            return Reply::done("the locks are recorded");
        }
        SessionQuestion::Closed(term) => {
            let counts = match router {
                Some(router) => router.closed_in_term(term).await,
                None => Default::default(),
            };
            let closed = counts.into_iter().map(|(reason, count)| ClosedSessions {
                reason: reason.name().to_owned(),
                description: reason.to_string(),
                count,
            });
            Some(Response::ClosedSessions { closed: closed.collect() })
        }
    };
    response.map_or_else(
        || Reply::refused("this node does not know the session", "ask another member"),
        Reply::Ok,
    )
}
