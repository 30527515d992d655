//! L7: logs in to other members' servers as a replica would, and replaces a primary that accepts no new connections.
//! The agent's own probes reuse local connections, so they see neither a firewall nor a lack of threads.

use super::Server;
use crate::{Action, Out, ServerContext};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_api::CauseCode;
use xenon_election::{Event, NodeId, Term, Unproved};
use xenon_plan::{PeerLogins, SqlError, Warning};

/// Even a failed handover pauses the clients that are still connected.
const HANDOVER_RETRY_INTERVAL: Duration = Duration::from_secs(60);
const CLOSED: &str = "its server accepts no new connections from any other voter";

/// The logins of the current term.
#[derive(Default)]
pub(super) struct LoginWatch {
    term: Term,
    servers: BTreeMap<NodeId, Watched>,
    last_attempt: u64,
    handed_over_at: Option<Instant>,
    stepped_down_at: Option<Instant>,
}

#[derive(Default)]
struct Watched {
    logins: PeerLogins,
    running: Option<u64>,
}

/// How a leader gives up a server that accepts no new connections.
pub(crate) enum Replacement {
    HandOver(NodeId),
    StepDown(Box<Event>),
}

impl LoginWatch {
    /// Returns the members whose servers are not proved to accept a login.
    pub(super) fn unproved(&self, cx: &ServerContext) -> BTreeMap<NodeId, Unproved> {
        let members = cx.core.config().into_iter().flat_map(|config| config.members.keys());
        let unproved = members.filter_map(|id| {
            let why = match self.servers.get(id).map(|server| &server.logins) {
                Some(logins) if logins.is_proved() => return None,
                Some(logins) if logins.is_closed() => Unproved::Closed,
                Some(logins) if logins.error().is_some() => Unproved::Rejects,
                _ => Unproved::Unknown,
            };
            Some((id.clone(), why))
        });
        unproved.collect()
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = Warning> {
        self.servers.iter().filter_map(|(id, server)| server.logins.warning(id.as_str()))
    }
}

impl Server {
    pub(super) fn check_logins(&mut self, cx: &ServerContext, out: &mut Out) {
        let watch = &mut self.logins;
        let targets = targets(cx);
        let is_same_term = watch.term == cx.core.record().term;
        watch.term = cx.core.record().term;
        watch.servers.retain(|id, _| is_same_term && targets.contains_key(id));
        if self.local.clients_first.is_some_and(|until| until > cx.now) {
            return;
        }
        for (node, (host, port)) in targets {
            let server = watch.servers.entry(node.clone()).or_default();
            if server.running.is_some() {
                continue;
            }
            let Some(timeout_ms) = server.logins.begin(cx.now_ms()) else { continue };
            watch.last_attempt += 1;
            server.running = Some(watch.last_attempt);
            // The login must not wait for DNS, unless the certificate has to match the name.
            let host = match cx.peers.find(node, host) {
                Some(address) if cx.config.replication.ssl_ca.is_none() => address.to_string(),
                _ => host.to_owned(),
            };
            let timeout = Duration::from_millis(timeout_ms);
            out.act(Action::LogIn { attempt: watch.last_attempt, node: node.clone(), host, port, timeout });
        }
    }

    pub(crate) fn on_logged_in(&mut self, cx: &ServerContext, attempt: u64, result: Result<(), SqlError>) {
        if let Some(server) = self.logins.servers.values_mut().find(|server| server.running == Some(attempt))
        {
            server.running = None;
            let was_failing = server.logins.error().is_some();
            server.logins.on_result(cx.now_ms(), result);
            // The election core learns of the change with the next observation.
            self.local.observe_soon |= was_failing != server.logins.error().is_some();
        }
    }

    /// Repeats the failed logins without their usual pause.
    pub(crate) fn retry_logins(&mut self) {
        for server in self.logins.servers.values_mut() {
            if server.logins.retry_now() {
                server.running = None;
            }
        }
    }

    #[must_use]
    pub(crate) fn replace_if_closed(&mut self, cx: &ServerContext, out: &mut Out) -> Option<Replacement> {
        let may_act = cx.core.is_open_leader() && !cx.core.is_paused() && !cx.core.is_handing_over();
        // An overload would follow the primary role.
        if !may_act || self.watch.overload.is_recent(cx.now_ms()) {
            return None;
        }
        let target = cx.core.replacement_of_closed_primary()?;
        let is_due = |last: Option<Instant>| last.is_none_or(|at| cx.now - at >= HANDOVER_RETRY_INTERVAL);
        let commits_wait = self.local.server()?.semi_sync_source.is_some_and(|it| it.waiting_sessions > 0);
        let has_replica = cx.core.serving_voters().iter().any(|(_, report)| report.receives_from.is_some());
        let faults = &self.watch.faults;
        let is_stalled =
            commits_wait && (!has_replica || faults.slow_receivers || faults.unreleased.is_some());
        let replacement = if is_stalled && !cx.core.outlives_its_lease() {
            // Those commits would never drain for a planned handover.
            if !is_due(self.logins.stepped_down_at) {
                return None;
            }
            self.logins.stepped_down_at = Some(cx.now);
            out.begin_trace(CauseCode::Other, None, CLOSED);
            let term = cx.core.record().term;
            Replacement::StepDown(Box::new(Event::CannotServe { term, reason: CLOSED.to_owned() }))
        } else {
            let plan = cx.core.plan_handover(Some(&target)).ok()?;
            let is_ready = plan.behind.is_none() && plan.too_old.is_none() && !self.has_operation();
            if !is_due(self.logins.handed_over_at) || !is_ready {
                return None;
            }
            self.logins.handed_over_at = Some(cx.now);
            out.log_warning(format!("this node hands over, because {CLOSED}"));
            Replacement::HandOver(target)
        };
        self.local.record_failure(cx.now);
        Some(replacement)
    }
}

/// Returns the host and port of each server that should accept a login from this node now.
fn targets<'a>(cx: &ServerContext<'a>) -> BTreeMap<&'a NodeId, (&'a str, u16)> {
    if cx.core.is_open_leader() {
        // C3: a replica creates the account only after it has applied the history.
        let ready = cx.core.serving_voters().into_iter().filter(|(_, it)| !it.history_pending && !it.stuck);
        return ready.filter_map(|(id, _)| Some((id, cx.core.server_of(id)?))).collect();
    }
    let is_voter = cx.core.config().is_some_and(|config| config.is_voter(cx.core.id()));
    match cx.core.followed() {
        Some((id, leader)) if leader.open && is_voter && !cx.config.raft.witness => {
            // T1: the source is the handover target during the preparation.
            let source = (leader.source_host.as_str(), leader.source_port);
            let primary = leader.primary.as_deref().map_or(source, |(host, port)| (host.as_str(), *port));
            BTreeMap::from([(id, primary)])
        }
        _ => BTreeMap::new(),
    }
}
