//! C4: takes over an existing replication topology, keeping its primary and avoiding needless rebuilds.

use crate::formation::ACCEPTED_MAX;
use crate::observation::{ReceiverState, ServerState};
use xenon_gtid::{GtidSet, Uuid};

/// "The server is currently in offline mode", which the source's agent sets briefly.
const OFFLINE: u32 = 3032;
/// The source does not answer, or its name is unknown. Other client errors mean a dropped connection, as when the
/// source's agent closes it briefly.
const UNREACHABLE_ERRORS: [u32; 3] = [2002, 2003, 2005];

/// Returns whether the receiver has no error, or only a connection error, which says nothing about the data.
fn is_ok_or_connection_error(errno: u32) -> bool {
    errno == 0 || errno == OFFLINE || (2000..3000).contains(&errno)
}

/// Returns the source of a server that replicates without errors before the cluster's first election.
pub fn source(server: &ServerState) -> Option<Uuid> {
    let replication = server.replication.as_ref().filter(|it| it.applier_error.is_empty())?;
    let has_failed = replication.receiver == ReceiverState::Stopped
        && !is_ok_or_connection_error(replication.receiver_errno);
    replication.source_uuid.filter(|source| !has_failed && *source != server.server_uuid)
}

/// V8: the existing primary should win the first election. Returns why this replica does not campaign, or `None` if it
/// may.
pub fn lets_its_source_lead(server: &ServerState) -> Option<String> {
    source(server)?;
    let replication = server.replication.as_ref()?;
    let errno = replication.receiver_errno;
    let is_there = is_ok_or_connection_error(errno) && !UNREACHABLE_ERRORS.contains(&errno);
    is_there.then(|| format!("it replicates from {}, which goes first", replication.source))
}

/// A replica's local transactions at the takeover.
#[derive(Debug, Clone, Copy)]
pub struct OwnHistory<'a> {
    /// The `server_uuid` of the replica.
    pub uuid: &'a Uuid,
    /// The transactions that its source lacks.
    pub lacked: &'a GtidSet,
    /// The part of `lacked` that set the server up, according to its binary log.
    pub set_up: &'a GtidSet,
    /// `gtid_purged`.
    pub purged: &'a GtidSet,
}

/// F2: returns the local transactions that may stay, and become empty transactions on the other nodes. Replication has
/// worked without them, and no client of the cluster has seen them. Only the server's first GTIDs qualify: later ones
/// may be losses of an earlier failover, even if they precede all replicated transactions in the log.
pub fn may_stay(history: OwnHistory<'_>) -> GtidSet {
    let OwnHistory { uuid, lacked, set_up, purged } = history;
    let own = lacked.only_uuid(uuid);
    if own.count() > ACCEPTED_MAX {
        return GtidSet::new();
    }
    let mut stays = GtidSet::new();
    for first in own.intersect(&set_up.union(purged)).intervals().filter(|interval| interval.first == 1) {
        stays.insert_range(first.uuid, first.tag, first.first, first.last);
    }
    stays
}
