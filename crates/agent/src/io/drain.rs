//! Calls between the leader and the client ports of all members, for a planned switchover.

use super::Context;
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use xenon_api::{DrainId, DrainPass, PinnedSession, Reply, Request, Response};
use xenon_election::NodeId;
use xenon_node::{Caller, Input};
use xenon_router::Router;

/// How long an agent may take to list its sessions.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a port waits in one round of a drain.
const ROUND_MS: u64 = 25;
/// An agent that takes longer to answer counts as not drained, and is asked again.
const ROUND_TIMEOUT: Duration = Duration::from_millis(250);
/// No statement passes in this last part of a drain, so that none is running when writes are closed.
const LAST_PASS: Duration = Duration::from_millis(150);

/// A port's state after one round of a drain.
enum Progress {
    Drained,
    /// The port has open work. That of these client hosts has stalled.
    Open(Vec<IpAddr>),
}

/// Asks all ports to drain, in rounds. A round lets the statements of the client hosts pass whose open work has stalled in
/// the previous one, at any port.
pub(super) async fn drain_ports(context: Arc<Context>, drain: DrainId, ports: Vec<NodeId>, timeout_ms: u64) {
    let limit = Duration::from_millis(timeout_ms);
    let began = Instant::now();
    let mut stalled = BTreeSet::new();
    let late = loop {
        let left = limit.saturating_sub(began.elapsed());
        let hosts = if left > LAST_PASS { stalled.into_iter().collect() } else { Vec::new() };
        let pass = DrainPass { hosts, may_begin: left > limit / 2 };
        let answers =
            join_all(ports.iter().map(|node| drain_round(&context, node, drain, pass.clone(), left))).await;
        let mut late = Vec::new();
        stalled = BTreeSet::new();
        for (node, progress) in ports.iter().zip(answers) {
            if let Progress::Open(hosts) = progress {
                late.push(node.clone());
                stalled.extend(hosts);
            }
        }
        if late.is_empty() || began.elapsed() >= limit {
            break late;
        }
    };
    context.report(Input::PortsDrained { drain, late }).await;
}

/// An agent that is down fails at once and is not waited for.
async fn drain_round(
    context: &Context,
    node: &NodeId,
    drain: DrainId,
    pass: DrainPass,
    left: Duration,
) -> Progress {
    let request = Request::DrainClients { drain, timeout_ms: ROUND_MS, pass };
    // The last round may take a little longer than the drain, so that a drained port is not reported as late.
    let limit = left.clamp(Duration::from_millis(2 * ROUND_MS), ROUND_TIMEOUT);
    match tokio::time::timeout(limit, context.ask(node, request, ROUND_TIMEOUT * 2)).await {
        Ok(Ok(Reply::Ok(Response::Draining { stalled }))) => Progress::Open(stalled),
        Err(_) | Ok(Ok(Reply::Refused(_))) => Progress::Open(Vec::new()),
        Ok(_) => Progress::Drained,
    }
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
    pass: DrainPass,
) {
    let drained = match router {
        Some(router) => router.drain_round(pass, timeout).await,
        None => Ok(()),
    };
    let reply = match drained {
        Ok(()) => Reply::done("the client port is drained"),
        Err(stalled) => Reply::Ok(Response::Draining { stalled }),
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
