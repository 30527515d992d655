//! The servers that sessions are routed to.

use crate::lease::Lease;
use std::net::IpAddr;
use std::sync::Arc;

/// A server that clients are routed to.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Target {
    /// The server's host.
    pub host: String,
    /// The host's addresses. If the list is empty, the host is resolved for each connection.
    pub addresses: Arc<[IpAddr]>,
    /// The server's port.
    pub port: u16,
    /// The term in which the server became the primary; 0 for a replica. A server that is elected again is a new target,
    /// because it may have ended its sessions in between.
    pub term: u64,
    /// The server is being promoted and may not have applied every transaction yet. Moving sessions wait there.
    pub opens: bool,
}

impl Target {
    /// Describes a server outside any term, whose addresses are unknown.
    pub fn new(host: String, port: u16) -> Target {
        Target { host, addresses: Arc::default(), port, term: 0, opens: false }
    }

    pub(crate) fn is_same_server(&self, other: &Target) -> bool {
        self.port == other.port && self.host == other.host
    }
}

/// The agent's current view of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Routes {
    /// The primary, from its election on.
    pub primary: Option<Target>,
    /// The replicas that are fresh enough for the read port. Without any, the read port uses the primary.
    pub replicas: Vec<Target>,
    /// A planned switchover is under way: sessions of the write port finish their transaction, then wait.
    pub draining: bool,
    /// This node was removed from its cluster. Sessions do not wait for a server, because they may hold locks meanwhile.
    pub is_removed: bool,
    /// This node's position in the member list. It selects the node's range of connection ids.
    pub node_index: usize,
    /// The write port's lease. Sessions need no notification when a valid lease is extended.
    pub lease: Lease,
}

impl Routes {
    /// Returns whether the server is the primary or a fresh replica.
    pub(crate) fn lists(&self, target: &Target) -> bool {
        self.primary.iter().chain(&self.replicas).any(|listed| listed.is_same_server(target))
    }
}

/// The kind of a client port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// The write port.
    Primary,
    /// The read port.
    Replica,
}

impl Port {
    /// Returns whether the routes name a better server than `target`.
    pub(crate) fn has_replaced(self, routes: &Routes, target: &Target) -> bool {
        match (self, &routes.primary) {
            (Port::Replica, _) if !routes.replicas.is_empty() => {
                !routes.replicas.iter().any(|replica| replica.is_same_server(target))
            }
            (Port::Replica, Some(primary)) => !primary.is_same_server(target),
            (Port::Primary, Some(primary)) => primary.term != target.term || !primary.is_same_server(target),
            (_, None) => false,
        }
    }

    pub(crate) fn is_draining(self, routes: &Routes) -> bool {
        self == Port::Primary && routes.draining
    }
}
