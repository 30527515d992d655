//! L7: logs in to other members' servers as a replica would, and replaces a primary that accepts no new connections.
//! The agent's own probes reuse local connections, so they see neither a firewall nor a lack of threads.

use super::Server;
use super::local::Local;
use super::observation::has_waiting_commits;
use crate::{Action, Out, ServerContext};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_api::CauseCode;
use xenon_election::{Event, LoginFailure, Logins, NodeId, Term};
use xenon_plan::observation::ServerState;
use xenon_plan::{Contact, PeerLogins, SqlError, Warning};

/// The time that a requested handover needs to begin.
const HANDOVER_START: Duration = Duration::from_millis(500);
/// The least time between attempts, because even a failed handover pauses the clients that are still connected.
const HANDOVER_RETRY_INTERVAL: Duration = Duration::from_secs(60);
const CLOSED: &str = "its server accepts no new connections from any other voter";

/// The logins of the current term.
#[derive(Default)]
pub(crate) struct LoginWatch {
    term: Term,
    servers: BTreeMap<NodeId, WatchedServer>,
    last_attempt: u64,
    /// The handover target whose next login decides whether the handover continues.
    handover_target: Option<NodeId>,
    handed_over_at: Option<Instant>,
    stepped_down_at: Option<Instant>,
}

#[derive(Default)]
struct WatchedServer {
    logins: PeerLogins,
    /// The number of the login attempt that is in progress.
    running: Option<u64>,
}

/// How a leader gives up a server that accepts no new connections.
pub(crate) enum Replacement {
    HandOver(NodeId),
    StepDown(Box<Event>),
}

impl LoginWatch {
    /// Returns the servers whose results count. A replica's account need not admit the other replicas yet, because a
    /// promotion repairs it.
    fn judged<'a>(&'a self, cx: &'a ServerContext) -> impl Iterator<Item = (&'a NodeId, &'a PeerLogins)> {
        let is_replica = |id: &NodeId| cx.core.followed().is_some_and(|(leader, _)| leader != id);
        let servers = self.servers.iter().map(|(id, server)| (id, &server.logins));
        servers.filter(move |(id, logins)| !(logins.is_account_refused() && is_replica(id)))
    }

    fn results(&self, cx: &ServerContext) -> Logins {
        let mut results = Logins::default();
        for (id, logins) in self.judged(cx) {
            if logins.is_proved() {
                results.proved.insert(id.clone());
            } else if logins.is_closed() {
                results.failing.insert(id.clone(), LoginFailure::Closed);
            } else if logins.error().is_some() {
                results.failing.insert(id.clone(), LoginFailure::Rejects);
            }
        }
        results
    }

    pub(super) fn warnings<'a>(&'a self, cx: &'a ServerContext) -> impl Iterator<Item = Warning> {
        self.judged(cx).filter_map(|(id, logins)| logins.warning(id.as_str()))
    }

    /// Asks for a login that begins after the handover did. An earlier one may predate the fault.
    fn follow_handover(&mut self, target: Option<&NodeId>) {
        if self.handover_target.as_ref() == target {
            return;
        }
        self.handover_target = target.cloned();
        if let Some(target) = target {
            let server = self.servers.entry(target.clone()).or_default();
            server.running = None;
            server.logins.prove();
        }
    }

    pub(super) fn contact_with_leader(&self, cx: &ServerContext) -> Contact {
        let Some((leader, _)) = cx.core.followed() else { return Contact::Lost };
        self.servers.get(leader).map_or(Contact::Untried, |server| server.logins.contact())
    }

    /// Starts the logins that are due.
    pub(super) fn check(
        &mut self,
        cx: &ServerContext,
        local: &Local,
        out: &mut Out,
        is_receiver_silent: bool,
    ) {
        let mut targets = targets(cx);
        if is_receiver_silent {
            // F1: the renewal needs this login, also without a vote or before the leader opens.
            targets.extend(cx.core.followed().map(|(id, leader)| (id, leader.server())));
        }
        let is_same_term = self.term == cx.core.record().term;
        self.term = cx.core.record().term;
        self.servers.retain(|id, _| is_same_term && targets.contains_key(id));
        self.follow_handover(cx.core.awaited_login());
        if local.yields_to_clients(cx.now) {
            return;
        }
        for (node, (host, port)) in targets {
            let server = self.servers.entry(node.clone()).or_default();
            if server.running.is_some() {
                continue;
            }
            let Some(timeout_ms) = server.logins.begin(cx.now_ms()) else { continue };
            self.last_attempt += 1;
            server.running = Some(self.last_attempt);
            // The login must not wait for DNS, unless the certificate has to match the name.
            let host = match cx.peers.find(node, host) {
                Some(address) if cx.config.replication.ssl_ca.is_none() => address.to_string(),
                _ => host.to_owned(),
            };
            let timeout = Duration::from_millis(timeout_ms);
            out.act(Action::LogIn { attempt: self.last_attempt, node: node.clone(), host, port, timeout });
        }
    }

    /// Returns whether this node still leads although it has recently requested a handover.
    fn has_handover_failed(&self, now: Instant) -> bool {
        self.handed_over_at.is_some_and(|at| (HANDOVER_START..HANDOVER_RETRY_INTERVAL).contains(&(now - at)))
    }

    fn step_down(&mut self, cx: &ServerContext, out: &mut Out) -> Option<Replacement> {
        if !is_retry_due(self.stepped_down_at, cx.now) {
            return None;
        }
        self.stepped_down_at = Some(cx.now);
        out.begin_trace(CauseCode::Other, None, CLOSED);
        let term = cx.core.record().term;
        Some(Replacement::StepDown(Box::new(Event::CannotServe { term, reason: CLOSED.to_owned() })))
    }

    fn hand_over(
        &mut self,
        cx: &ServerContext,
        local: &Local,
        out: &mut Out,
        target: NodeId,
    ) -> Option<Replacement> {
        let plan = cx.core.plan_handover(Some(&target)).ok()?;
        let is_ready = plan.behind.is_none() && plan.too_old.is_none() && local.op.is_none();
        if !is_retry_due(self.handed_over_at, cx.now) || !is_ready {
            return None;
        }
        self.handed_over_at = Some(cx.now);
        out.log_warning(format!("this node hands over, because {CLOSED}"));
        Some(Replacement::HandOver(target))
    }

    /// Returns the event for a handover that waits for this login.
    #[must_use]
    pub(crate) fn on_logged_in(
        &mut self,
        cx: &ServerContext,
        attempt: u64,
        result: Result<(), SqlError>,
    ) -> Option<Event> {
        let (id, server) = self.servers.iter_mut().find(|(_, server)| server.running == Some(attempt))?;
        let outcome = result.as_ref().map(drop).map_err(|error| PeerLogins::cause(error).to_owned());
        server.running = None;
        server.logins.on_result(cx.now_ms(), result);
        let target = self.handover_target.take_if(|target| target == id)?;
        Some(Event::TargetLogin { target, result: outcome })
    }

    /// Returns the event that tells the election core of changed results. Observations cannot carry them, because a
    /// promotion withholds those.
    #[must_use]
    pub(crate) fn report(&self, cx: &ServerContext) -> Option<Event> {
        let results = self.results(cx);
        (cx.core.logins() != Some(&results)).then_some(Event::Logins(results))
    }

    /// Repeats the failed logins without their usual pause.
    pub(crate) fn retry(&mut self) {
        for server in self.servers.values_mut() {
            if server.logins.retry_now() {
                server.running = None;
            }
        }
    }
}

impl Server {
    /// Decides whether this leader gives up a server that accepts no new connections, and how.
    #[must_use]
    pub(crate) fn replace_if_closed(&mut self, cx: &ServerContext, out: &mut Out) -> Option<Replacement> {
        let may_act = cx.core.is_open_leader() && !cx.core.is_paused() && !cx.core.is_handing_over();
        // An overload would move to the next primary with the clients.
        if !may_act || self.fault_watch.overload.is_recent(cx.now_ms()) {
            return None;
        }
        let target = cx.core.replacement_of_closed_primary()?;
        let server = self.local.server()?;
        // Waiting commits would never drain for a planned handover. A server without free file descriptors cannot even
        // be made read-only, so its handover fails.
        let cannot_hand_over =
            self.are_commits_stalled(cx, server) || self.logins.has_handover_failed(cx.now);
        let replacement = if cannot_hand_over && !cx.core.outlives_its_lease() {
            self.logins.step_down(cx, out)?
        } else {
            self.logins.hand_over(cx, &self.local, out, target)?
        };
        self.local.record_failure(cx.now);
        Some(replacement)
    }

    /// Returns whether commits wait for acknowledgements that are not going to arrive soon.
    fn are_commits_stalled(&self, cx: &ServerContext, server: &ServerState) -> bool {
        let has_replica = cx.core.serving_voters().iter().any(|(_, report)| report.receives_from.is_some());
        let faults = self.faults();
        has_waiting_commits(server) && (!has_replica || faults.slow_receivers || faults.unreleased.is_some())
    }
}

fn is_retry_due(last_attempt: Option<Instant>, now: Instant) -> bool {
    last_attempt.is_none_or(|at| now - at >= HANDOVER_RETRY_INTERVAL)
}

/// Returns the host and port of each server that should accept a login from this node now.
fn targets<'a>(cx: &ServerContext<'a>) -> BTreeMap<&'a NodeId, (&'a str, u16)> {
    if cx.core.is_open_leader() || cx.core.backlog().is_some() {
        // C3: a replica creates the account only after it has applied the history.
        let ready = cx
            .core
            .serving_voters()
            .into_iter()
            .filter(|(_, report)| !report.history_pending && !report.stuck);
        let voters = ready.map(|(id, _)| id).chain(cx.core.awaited_login());
        return voters.filter_map(|id| Some((id, cx.core.server_of(id)?))).collect();
    }
    let is_voter = cx.core.config().is_some_and(|config| config.is_voter(cx.core.id()));
    match cx.core.followed() {
        Some((id, leader)) if leader.open && is_voter && !cx.config.raft.witness => {
            let others = leader.voters.iter().filter_map(|(id, server)| {
                let (host, port) = server.as_ref()?;
                Some((id, (host.as_str(), *port)))
            });
            others.chain([(id, leader.server())]).collect()
        }
        _ => BTreeMap::new(),
    }
}
