//! What a mysqld is to be, and what is known about it.

use crate::account::Members;
use crate::faults::Faults;
use crate::observation::{ServerState, SourceAddress};
use std::sync::Arc;
use xenon_gtid::{GtidSet, Uuid};

/// The role wanted of the local mysqld.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DesiredRole {
    /// No member of any cluster: leave it alone.
    Unmanaged,
    /// Change nothing now, except that a failed applier is retried.
    Hold,
    /// L2: the primary of a term.
    Primary {
        /// The term; its marker is written before the server opens.
        term: u64,
        /// UUID of the markers.
        markers: Uuid,
        /// W: replicas a commit waits for (L4).
        acknowledgements: u32,
        /// C5: a commit goes on without them while no replica is connected.
        only_while_connected: bool,
        /// T1: writes closed for a handover.
        closed: bool,
        /// T1: all is applied, and the server that this one still replicates from has closed for good.
        handed_over: bool,
    },
    /// D: read-only until a leader is known.
    Fenced {
        /// Why the server is fenced.
        reason: String,
    },
    /// D4: the lease is lost, the term is not: no client is served, and mysqld is kept with what waits in it.
    Suspended {
        /// Why the leader is suspended.
        reason: String,
    },
    /// F: a replica.
    Replica {
        /// The server to replicate from.
        source: SourceAddress,
        /// With the semi-sync replica side on (L4: voters only).
        acknowledge: bool,
    },
    /// F2: errant; read-only, not following.
    Invalid {
        /// What the leader lacks.
        errant: GtidSet,
    },
    /// Let go by the cluster: read-only, following nobody, acknowledging nothing.
    Removed,
    /// The agent takes no part (raft disable): leave it alone.
    Stopped,
}

/// All that is known about the local mysqld when a plan is made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seen {
    /// The mysqld process.
    pub process: Process,
    /// The last observation, if the server answered.
    pub server: Option<Arc<ServerState>>,
    /// The verdict of the probes.
    pub health: crate::health::Verdict,
    /// Where the service address is, as far as this node's hooks know.
    pub address: Address,
    /// The account that replication runs as, exactly.
    pub replication_user: String,
    /// Replication connects with TLS.
    pub replication_ssl: bool,
    /// A MySQL 5.7 replica omits TLS if its source has no certificate.
    pub ssl_fallback: bool,
    /// The CA file against which replication must verify its source.
    pub replication_ca: Option<String>,
    /// Who logs in as the replication account.
    pub members: Members,
    /// The replication account was checked for them lately (see [`crate::account::AccountWatch`]).
    pub account_checked: bool,
    /// The server has applied its leader's history (see [`crate::HistoryWatch`]).
    pub history_applied: bool,
    /// The per-role variables set since the server started.
    pub variables: Option<Variables>,
    /// No application session is left from when the server was the primary: they were killed, or it never was.
    pub sessions_killed: bool,
    /// An agent has started it, or has seen it read-only since its start (L5): it is open only if it was the primary
    /// after that.
    pub kept_closed: bool,
    /// It was the primary last in the newest term that is known, or its cluster has yet to elect a first leader:
    /// nobody else has campaigned since, and it may serve by right.
    pub term_stands: bool,
    /// Another node leads.
    pub led_by_another: bool,
    /// T1: its writes were closed for a handover a moment ago: nobody can write, and its clients go when there is a
    /// new primary to go to.
    pub sessions_may_wait: bool,
    /// A primary opened this moment, here or after a handover from here: what its first clients need not wait for
    /// comes later. Servers often share disks and processors.
    pub clients_first: bool,
    /// T1: it leads by a handover, and may write on behind the old primary's marker.
    pub opens_at_once: bool,
    /// This agent has opened it as the primary of this term.
    pub has_opened: bool,
    /// Writes could not be closed within their bound (D1): D3 is due.
    pub drain_timed_out: bool,
    /// The server's `offline_mode`, if on, is this agent's doing (D4) and not an operator's.
    pub offline_is_ours: bool,
    /// A stopped receiver or applier that reported an error may be tried again now.
    pub retry_due: bool,
    /// Nobody else of the cluster has data, so that nobody can lack any.
    pub alone: bool,
    /// Addresses of the host that it is to replicate from, where that has a name: for when nobody knows the name.
    pub source_addresses: Vec<String>,
    /// Replicas that acknowledge its commits and are no voters.
    pub non_members: u32,
    /// On the leader: transactions that other members have written, that change no rows, and that this server lacks.
    pub harmless_elsewhere: GtidSet,
    /// Transactions of its own that change no rows: on a follower those that the leader lacks, on a leader those that
    /// stand in the way of what it has received.
    pub harmless_here: GtidSet,
    /// MariaDB: whether the binary log may be reset to remove harmless transactions.
    pub binlog_reset: BinlogReset,
    /// C6: an operator has allowed this node to resolve conflicts in its data when it leads.
    pub may_repair_data: bool,
    /// Faults of the server that its answers do not show.
    pub faults: Faults,
}

impl Seen {
    /// Where no leader is followed: what changes no rows, and keeps the server from applying what it has received.
    pub(crate) fn in_the_way(&self) -> GtidSet {
        let waits = |server: &&Arc<ServerState>| server.takes_in_order && !server.unapplied().is_empty();
        self.server
            .as_ref()
            .filter(waits)
            .map_or_else(GtidSet::new, |server| self.harmless_here.intersect(&server.executed))
    }
}

/// MariaDB can remove a transaction from its binary log only by deleting the whole log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BinlogReset {
    /// The log is reset if it has transactions of [`Seen::harmless_here`].
    Allowed,
    /// W6: another member lacks transactions that the log holds.
    Postponed,
    /// The log ends with these harmless transactions of the leader, which the leader has removed from its own log.
    AfterLeader(GtidSet),
}

/// The mysqld process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Process {
    /// mysqld runs.
    Running,
    /// mysqld does not run, and it is time to start it.
    StartDue,
    /// mysqld does not run, and is not to be started now (monitor off, back-off).
    Down,
}

/// Where the service address is, as far as known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Address {
    /// Here: the start hook ran last.
    Here,
    /// Not here: the stop hook ran last.
    Away,
    /// The agent has just started, or a hook failed.
    Unknown,
    /// A hook runs now.
    Moving,
}

/// Which role's variables are set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Variables {
    /// `master-sysvars`.
    Primary,
    /// `slave-sysvars`.
    Replica,
}
