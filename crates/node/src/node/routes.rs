//! Chooses the servers to which this node's client port routes sessions.

use super::Node;
use crate::context::context;
use std::time::Duration;
use xenon_api::{Pacing, PortLoad};
use xenon_election::{NodeId, ReadLease, Report, Term};

/// A server that clients may use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientServer {
    /// The host at which it is reached.
    pub host: String,
    /// The server's port.
    pub port: u16,
    /// The term in which it became the primary; 0 for a replica.
    pub term: Term,
    /// The server is not yet known to accept writes.
    pub opens: bool,
}

/// The servers for clients, as far as this node knows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClientRoutes {
    /// The primary, from its election on.
    pub primary: Option<ClientServer>,
    /// A planned switchover is about to close the primary, so new transactions must wait.
    pub draining: bool,
    /// This node was removed from its cluster, and will learn of no further primary.
    pub is_removed: bool,
    /// The replicas within the lag limit, or only the local one if it qualifies.
    pub replicas: Vec<ClientServer>,
    /// This node's position in the member list, which keeps its connection ids apart from those of other nodes.
    pub node_index: usize,
    /// The agents that the port can ask about sessions.
    pub members: Vec<NodeId>,
    /// The primary's agent.
    pub leader: Option<NodeId>,
    /// The order of flow control.
    pub pacing: Pacing,
}

impl Node {
    /// Takes the writers at this node's client port. Call this before a turn.
    pub fn set_port_load(&mut self, load: PortLoad) {
        self.flow.set_port_load(load);
    }

    /// L8: takes the time since the node's start, including suspensions of the host. Call this before a turn.
    pub fn set_lease_clock(&mut self, elapsed: Duration) {
        self.leases.advance_to(elapsed);
    }

    /// L8: returns the write port's lease, on that clock. The port must have it before the node's next message is sent.
    pub fn read_lease(&self) -> ReadLease {
        self.leases.held()
    }

    /// Returns the current routes. Call this at the end of a turn.
    pub fn client_routes(&self) -> ClientRoutes {
        let term = self.core.record().term;
        let own = |term, opens| ClientServer {
            host: self.config.replication_host().to_owned(),
            port: self.config.mysql.port,
            term,
            opens,
        };
        let followed = self.core.followed().filter(|(_, info)| !info.suspended);
        let primary = match followed {
            Some((_, info)) => {
                let (host, port) = info.server();
                Some(ClientServer { host: host.to_owned(), port, term, opens: !info.open })
            }
            None if self.core.is_opening() => Some(own(term, true)),
            None => self.checks().primary.is_ok().then(|| own(term, false)),
        };
        let members = self.core.record().config.iter().flat_map(|config| config.members.keys());
        ClientRoutes {
            replicas: if self.reads_are_fresh() || self.reads_without_primary() {
                vec![own(0, false)]
            } else {
                self.fresh_members()
            },
            primary,
            leader: self.core.leader().cloned(),
            pacing: self.flow.pacing(&context!(self)),
            draining: self.drain.holds_until().is_some(),
            is_removed: self.core.is_removed(),
            members: members.clone().cloned().collect(),
            node_index: members.take_while(|id| *id != self.core.id()).count(),
        }
    }

    fn lag_max(&self) -> Duration {
        Duration::from_millis(self.config.client.read_lag_ms)
    }

    fn reads_are_fresh(&self) -> bool {
        self.replica_check().is_ok() && self.checks().lag.is_some_and(|(_, lag)| lag <= self.lag_max())
    }

    /// Returns the replicas within the lag limit. Only the leader has this information.
    fn fresh_members(&self) -> Vec<ClientServer> {
        let uuid = self.server.observed().map(|server| server.server_uuid);
        let lacking_rows: Vec<_> =
            self.peers.lacking_rows().filter_map(|id| self.core.server_of(id)).collect();
        let is_fresh = |report: &&Report| {
            let lag = Duration::from_millis(report.behind_ms);
            // G7: a read would take longer across the link than on the primary.
            let site = report.wish.as_ref().and_then(|wish| wish.site.as_deref());
            site.is_none_or(|site| self.config.server.site.as_deref().is_none_or(|own| own == site))
                && report.position.is_some()
                && !report.stuck
                && !lacking_rows.contains(&(&*report.source_host, report.source_port))
                && !report.source_host.is_empty()
                && report.receives_from == uuid
                && lag <= self.lag_max()
        };
        let server = |report: &Report| ClientServer {
            host: report.source_host.to_string(),
            port: report.source_port,
            term: 0,
            opens: false,
        };
        self.departure.staying_members(&context!(self)).filter(is_fresh).map(server).collect()
    }
}
