//! Calls between the leader and the client ports of all members, for a planned switchover.

use super::Context;
use futures_util::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use xenon_api::{DrainId, PinnedSession, Reply, Request, Response};
use xenon_election::NodeId;
use xenon_node::{Caller, Input};
use xenon_router::Router;

/// How long an agent may take to list its sessions.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

/// Asks all ports to drain. An agent that is down, or too old to know the request, fails at once and is not waited for.
pub(super) async fn drain_ports(context: Arc<Context>, drain: DrainId, ports: Vec<NodeId>, timeout_ms: u64) {
    let limit = Duration::from_millis(timeout_ms);
    let calls = ports.into_iter().map(|node| async {
        let call = context.ask(&node, Request::DrainClients { drain, timeout_ms }, limit * 2);
        let is_late = matches!(tokio::time::timeout(limit, call).await, Err(_) | Ok(Ok(Reply::Refused(_))));
        is_late.then_some(node)
    });
    let late = join_all(calls).await.into_iter().flatten().collect();
    context.report(Input::PortsDrained { drain, late }).await;
}

/// Collects the sessions that cannot move from the agents that answer.
pub(super) async fn pinned_sessions(context: &Context, ports: &[NodeId]) -> Vec<(NodeId, PinnedSession)> {
    let calls = ports.iter().map(|node| async {
        match context.ask(node, Request::PinnedSessions, LIST_TIMEOUT).await {
            Ok(Reply::Ok(Response::PinnedSessions { sessions })) => {
                sessions.into_iter().map(|session| (node.clone(), session)).collect()
            }
            _ => Vec::new(),
        }
    });
    join_all(calls).await.concat()
}

/// Answers the leader when this node's port has drained. `router` is `None` on a node without a port.
pub(crate) async fn await_drain(
    context: Arc<Context>,
    router: Option<Router>,
    caller: Caller,
    timeout: Duration,
) {
    let is_drained = match router {
        Some(router) => tokio::time::timeout(timeout, router.drained()).await.is_ok(),
        None => true,
    };
    let reply = match is_drained {
        true => Reply::done("the client port is drained"),
        false => Reply::refused("transactions are still open at the client port", "raise client.drain"),
    };
    context.answer(caller, reply).await;
}

/// Answers the leader with the sessions at this node's port that cannot move.
pub(crate) async fn list_pinned(context: Arc<Context>, router: Option<Router>, caller: Caller) {
    let pinned = match router {
        Some(router) => router.pinned_sessions(),
        None => Vec::new(),
    };
    let sessions = pinned.into_iter().map(|session| PinnedSession {
        id: session.id,
        user: xenon_node::printable(&session.user),
        client: session.client.to_string(),
        reason: session.reason.to_string(),
    });
    context.answer(caller, Reply::Ok(Response::PinnedSessions { sessions: sessions.collect() })).await;
}
