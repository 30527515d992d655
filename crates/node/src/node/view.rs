//! Snapshots of the node for health checks and metrics.

use super::Node;
use crate::context::context;
use crate::members::single_voter;
use crate::report::metric_counters::MetricCounters;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_api::NodeStatus;
use xenon_election::{NodeId, State};
use xenon_plan::DesiredRole;
use xenon_plan::observation::{ReceiverState, ServerState};

/// The result of a health check. Anyone can read the error text, so it must not reveal internals.
pub type Check = Result<(), &'static str>;

/// The inputs for the health endpoints.
#[derive(Debug, Clone, Copy)]
pub struct Checks {
    /// The name of the node's state.
    pub state: &'static str,
    /// L1: the lease's expiry. `None` if it cannot expire: during a pause (T4), or when every quorum needs this node.
    pub lease_until: Option<Instant>,
    /// Whether this node leads and its server is open for writes, apart from the lease.
    pub primary: Check,
    /// Whether its server answers. A witness has none, and passes.
    pub server: Check,
    /// Whether its server serves reads of replicated data.
    pub replica: Check,
    /// Whether the node has caught up and is still in service.
    pub ready: Check,
    /// Whether the replicas can take more writes.
    pub headroom: Check,
    /// The observation time and the replication lag, while the node is in contact with a leader.
    pub lag: Option<(Instant, Duration)>,
    /// The server has a replication source.
    pub replicates: bool,
}

/// The inputs for metrics.
#[derive(Debug, Clone)]
pub struct MetricsSnapshot {
    /// The node's status.
    pub status: NodeStatus,
    /// Counts since the start.
    pub metric_counters: MetricCounters,
    /// How long leadership lasts unless it is confirmed; `None` when this node does not lead.
    pub lease: Option<Duration>,
    /// The time since each other member's last message.
    pub heard: BTreeMap<NodeId, Duration>,
    /// The cluster is paused, so no elections take place.
    pub paused: bool,
    /// Commits wait for no replica.
    pub degraded: bool,
    /// The service address is here.
    pub address_here: bool,
    /// The server, as it was observed last.
    pub server: Option<ServerState>,
}

impl Node {
    /// Returns the health snapshot. Call this at the end of a turn.
    pub fn checks(&self) -> Checks {
        let replication = self.server.replication();
        let receives = replication.filter(|it| it.receiver == ReceiverState::Running);
        // Lag is meaningful only while the replica receives from a live leader.
        let lag = receives.filter(|_| self.core.followed().is_some()).and_then(|it| {
            let whole = it.seconds_behind.map(Duration::from_secs);
            it.lag_us.map(Duration::from_micros).or(whole)
        });
        Checks {
            state: self.core.state().word(),
            lease_until: self.clock.lease_until(),
            primary: self.primary_check(),
            server: self.server_check(),
            replica: match self.departure.stops_server(&context!(self)) {
                true => Err("its server is about to shut down"),
                false => self.replica_check(),
            },
            ready: self.readiness.verdict(),
            headroom: self.flow.headroom(&context!(self)),
            lag: self.server.observed_at().zip(lag),
            replicates: replication.is_some(),
        }
    }

    /// Returns the metrics snapshot, without querying the server or peers.
    pub fn measures(&self) -> MetricsSnapshot {
        let heard = self.peers.heard().iter().filter(|(id, _)| self.core.has_member(id));
        let lease = self.clock.lease_until().filter(|_| self.core.state() == State::Leader);
        MetricsSnapshot {
            status: self.status(),
            metric_counters: self.reports.metric_counters.clone(),
            lease: lease.map(|until| until.saturating_duration_since(self.now)),
            heard: heard.map(|(id, at)| (id.clone(), self.now - *at)).collect(),
            paused: self.core.is_paused(),
            degraded: self.core.degraded().is_some() || single_voter::warning(&context!(self)).is_some(),
            address_here: self.address.is_taken(),
            server: self.server.observed().cloned(),
        }
    }

    /// One line for the service manager.
    pub fn one_line(&self) -> String {
        let record = self.core.record();
        let (state, term) = (self.core.state(), record.term);
        let what = match (state, self.core.leader()) {
            _ if record.config.is_none() => "member of no cluster".to_owned(),
            (State::Leader, _) if self.server.promoted() == Some(term) => {
                format!("LEADER, primary of term {term}")
            }
            (State::Leader, _) => format!("LEADER of term {term}, not yet open for writes"),
            (_, Some(leader)) => format!("{}; {leader} leads in term {term}", state.word()),
            (_, None) => format!("{}; no leader is heard, term {term}", state.word()),
        };
        let paused = if self.core.is_paused() { "; paused" } else { "" };
        let peer_port_closed = match &self.agent_warnings.peer_port_closed {
            Some(_) => "; no other agent reaches it, see its log",
            None => "",
        };
        let warnings = match self.server.warnings().len() {
            0 => String::new(),
            count => format!("; {count} warning(s): xenoncli status"),
        };
        format!("{what}{peer_port_closed}{paused}{warnings}")
    }

    fn server_check(&self) -> Check {
        if self.config.raft.witness {
            return Ok(());
        }
        if let Some(why) = self.server.health().cannot_serve() {
            return Err(why);
        }
        match self.server.observed() {
            Some(_) => Ok(()),
            None => Err("mysqld does not answer"),
        }
    }

    fn primary_check(&self) -> Check {
        if self.core.state() != State::Leader {
            return Err("this node does not lead");
        }
        if !self.core.is_open_leader() {
            return Err("this node leads, and its server is not open for writes yet");
        }
        self.server_check()?;
        if matches!(self.server.role(), DesiredRole::Primary { closed: true, .. }) {
            return Err("leadership is being handed over");
        }
        match self.server.observed() {
            Some(server) if server.offline_mode => Err("its server refuses clients (offline_mode)"),
            Some(server) if !server.is_writable() => Err("its server is read-only"),
            Some(_) => Ok(()),
            None => Err("mysqld does not answer"),
        }
    }

    pub(super) fn replica_check(&self) -> Check {
        if self.config.raft.witness {
            return Err("this node is a witness: it has no data");
        }
        if matches!(self.server.role(), DesiredRole::Primary { .. }) {
            return Err("this node is the primary");
        }
        self.server_check()?;
        if self.rebuild.holds_role() {
            return Err("this node is being rebuilt");
        }
        if self.maintenance.is_on() {
            return Err("this node is in maintenance");
        }
        if !self.core.record().errant.is_empty() {
            return Err("this node has transactions that the leader lacks (INVALID)");
        }
        if self.may_lack_rows() {
            return Err("its tables may have lost rows in a crash");
        }
        let Some(server) = self.server.observed() else { return Err("mysqld does not answer") };
        if server.offline_mode {
            return Err("its server refuses clients (offline_mode)");
        }
        if server.is_writable() {
            return Err("its server is not read-only");
        }
        match &server.replication {
            None => Err("its server has no replication source"),
            Some(replication) if !replication.applier_running => Err("its applier does not run"),
            Some(replication) if !replication.receiver_error.is_empty() => {
                Err("its receiver has stopped with an error")
            }
            Some(_) => Ok(()),
        }
    }

    /// S3.8, S5: returns whether the server may lack rows that its GTID set includes.
    pub(super) fn may_lack_rows(&self) -> bool {
        self.server.doubts_tables() || self.core.record().possible_loss.as_ref().is_some_and(|loss| loss.rows)
    }

    pub(super) fn update_readiness(&mut self) {
        let (in_service, in_role) = (self.service_check(), self.role_check());
        self.readiness.update(&context!(self), in_service, in_role);
    }

    /// Fails for the conditions that an election does not cause.
    fn service_check(&self) -> Check {
        if self.departure.has_begun() {
            return Err("the agent is stopping");
        }
        self.server_check()?;
        match self.core.state() {
            _ if self.core.config().is_none() => Err("this node belongs to no cluster"),
            _ if self.core.is_removed() => Err("this node was removed from its cluster"),
            State::Leader => Ok(()),
            State::Stopped => Err("this node takes no part in the cluster (STOPPED)"),
            _ if self.is_rebuilding() => Err("this node is being rebuilt"),
            _ if self.maintenance.is_on() && !self.config.raft.witness => Err("this node is in maintenance"),
            _ if !self.core.record().errant.is_empty() => {
                Err("this node has transactions that the leader lacks (INVALID)")
            }
            _ => Ok(()),
        }
    }

    /// Returns whether `client.read-without-primary` applies: the node was ready, and has applied what it has received.
    pub(super) fn reads_without_primary(&self) -> bool {
        let is_readable = |server: &ServerState| {
            !server.is_writable() && !server.offline_mode && server.unapplied().is_empty()
        };
        self.config.client.read_without_primary
            && self.core.leader().is_none()
            && self.readiness.verdict().is_ok()
            && self.server.observed().is_some_and(is_readable)
    }

    /// Checks that the node works as the primary, a replica or a witness.
    fn role_check(&self) -> Check {
        match self.core.leader() {
            None if self.reads_without_primary() => Ok(()),
            None => Err("no leader is known here"),
            Some(_) if self.config.raft.witness => Ok(()),
            Some(leader) if leader == self.core.id() => self.primary_check(),
            Some(_) => self.replica_check(),
        }
    }
}
