//! L4: handles semi-sync replicas that are not voters, and could release commits that no voter has.
//!
//! MySQL cannot refuse their acknowledgements, so commits wait for one more per such replica. Their sessions are killed
//! only if they delay commits that the voters have, because most reconnect within a minute.

use crate::brief_list;
use crate::observation::ServerState;
use std::collections::{BTreeMap, BTreeSet};
use xenon_gtid::mariadb::server_of;
use xenon_gtid::{GtidSet, Uuid};

/// The time for which non-members may delay commits that the voters have, before their sessions are killed.
pub const NON_MEMBER_TIMEOUT_MS: u64 = 1_000;
/// The replica list is refreshed at this interval, even if the client count is unchanged.
const LIST_INTERVAL_MS: u64 = 10_000;
/// An idle source notices a dead replica within two heartbeats of 30 s, milliseconds.
const DEAD_CONNECTION_MS: u64 = 90_000;
/// Further replicas are only counted in warnings.
const LISTED_MAX: usize = 3;

/// A replica that acknowledges to this server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcknowledgingReplica {
    /// The session that sends it the binary log.
    pub session: u64,
    /// The `server_uuid` of the replica.
    pub server_uuid: Uuid,
    /// The host that it connects from.
    pub host: String,
}

/// Members whose acknowledgements count.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Acknowledgers {
    /// The known server UUIDs.
    pub known: BTreeSet<Uuid>,
    /// How many more members have not reported their `server_uuid` yet.
    pub unknown: usize,
}

/// A snapshot of the semi-sync replicas.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AcknowledgingList {
    /// The monotonic time, in milliseconds.
    pub now_ms: u64,
    /// All replicas that acknowledge.
    pub replicas: Vec<AcknowledgingReplica>,
    /// Transactions that have a GTID and are not committed yet.
    pub under_way: GtidSet,
}

/// Tracks the semi-sync replicas that are not voters.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NonMembers {
    found: Vec<AcknowledgingReplica>,
    /// The unrecognized servers of the last list, which may yet turn out to be members.
    suspects: BTreeSet<Uuid>,
    /// The members at the last list.
    members: Acknowledgers,
    /// The former UUIDs of rebuilt members, and when they were replaced. Their connections are counted, but not reported.
    replaced: BTreeMap<Uuid, u64>,
    extra: u32,
    /// How many replicas MySQL counted at the last list.
    clients: u32,
    listed_ms: Option<u64>,
    /// The start of the delay, and the commits that have waited since although the voters have them.
    blocked: Option<(u64, GtidSet)>,
}

impl NonMembers {
    /// Acknowledgements that commits wait for beside those of the voters.
    pub fn extra(&self) -> u32 {
        self.extra
    }

    /// Returns whether the replica list should be read after this observation.
    pub fn wants_list(&self, now_ms: u64, server: &ServerState) -> bool {
        let clients = server.semi_sync_source.map_or(0, |source| source.clients);
        let is_old = self.listed_ms.is_none_or(|at| now_ms.saturating_sub(at) >= LIST_INTERVAL_MS);
        self.extra > 0 || !self.suspects.is_empty() || clients != self.clients || clients > 0 && is_old
    }

    /// Returns whether the members have changed since the last list.
    pub fn has_other_members(&self, members: &Acknowledgers) -> bool {
        self.members != *members
    }

    /// Takes these servers for the members before the first list. The old primary of a site move can lose its vote that early.
    pub fn start_with(&mut self, servers: BTreeSet<Uuid>) {
        if self.listed_ms.is_none() {
            self.members.known = servers;
        }
    }

    /// Removes the servers that were members at the last list, and returns their sessions to kill. The connection of a lost host
    /// lingers, and counting it would make commits wait for that host. A server that reconnects is counted from the next list.
    pub fn take_former_members(&self, list: &mut AcknowledgingList, members: &Acknowledgers) -> Vec<u64> {
        let is_former = |replica: &mut AcknowledgingReplica| {
            self.members.known.contains(&replica.server_uuid) && !members.known.contains(&replica.server_uuid)
        };
        list.replicas.extract_if(.., is_former).map(|replica| replica.session).collect()
    }

    /// Processes a replica list and returns the sessions to kill. `held` has the transactions that enough voters have.
    pub fn on_list(
        &mut self,
        list: &AcknowledgingList,
        members: &Acknowledgers,
        held: &GtidSet,
        clients: u32,
    ) -> Vec<u64> {
        (self.listed_ms, self.clients) = (Some(list.now_ms), clients);
        self.note_replaced(list.now_ms, members);
        let is_non_member = |replica: &&AcknowledgingReplica| !members.known.contains(&replica.server_uuid);
        let unknown: Vec<_> = list.replicas.iter().filter(is_non_member).cloned().collect();
        let servers: BTreeSet<Uuid> = unknown.iter().map(|replica| replica.server_uuid).collect();
        // A rebuilt member reports its new UUID shortly after its server connects.
        let connected = |uuid: &Uuid| list.replicas.iter().any(|replica| replica.server_uuid == *uuid);
        let is_certain = members.unknown == 0 && members.known.iter().all(connected);
        let certain = |uuid: &Uuid| is_certain || self.suspects.contains(uuid);
        let mut counted: Vec<Uuid> = servers.iter().filter(|uuid| certain(uuid)).copied().collect();
        // Members that have not reported a UUID may be among these servers.
        counted.truncate(servers.len().saturating_sub(members.unknown));
        self.suspects = servers;
        self.found = unknown.into_iter().filter(|replica| counted.contains(&replica.server_uuid)).collect();
        let count = u32::try_from(counted.len()).unwrap_or(u32::MAX);
        let voters_have_all = held.contains_set(&list.under_way);
        // Lowering the count makes MySQL recount old acknowledgements, even those of disconnected replicas.
        if count > self.extra || voters_have_all {
            self.extra = count;
        }
        if count == 0 || list.under_way.is_empty() || !voters_have_all {
            self.blocked = None;
            return Vec::new();
        }
        // A busy server always has pending commits, so only those that stay pending count.
        let before = self.blocked.take().map(|(since, waited)| (since, waited.intersect(&list.under_way)));
        let (since, waiting) = before
            .filter(|(_, waiting)| !waiting.is_empty())
            .unwrap_or_else(|| (list.now_ms, list.under_way.clone()));
        if list.now_ms.saturating_sub(since) < NON_MEMBER_TIMEOUT_MS {
            self.blocked = Some((since, waiting));
            return Vec::new();
        }
        self.found.iter().map(|replica| replica.session).collect()
    }

    fn note_replaced(&mut self, now_ms: u64, members: &Acknowledgers) {
        let before = std::mem::replace(&mut self.members, members.clone());
        if before.known.len() + before.unknown == members.known.len() + members.unknown {
            self.replaced.extend(before.known.difference(&members.known).map(|uuid| (*uuid, now_ms)));
        }
        self.replaced.retain(|uuid, at| !members.known.contains(uuid) && now_ms < *at + DEAD_CONNECTION_MS);
    }

    /// The warning for an operator.
    pub fn warning(&self) -> Option<String> {
        let found = self.named()?;
        Some(format!(
            "{found} acknowledges commits and is not a voter of this cluster, so each commit waits for {} more \
             acknowledgement(s). Switch that off there: SET PERSIST rpl_semi_sync_replica_enabled = OFF; STOP \
             REPLICA IO_THREAD; START REPLICA IO_THREAD",
            self.extra
        ))
    }

    /// Returns the warning for MariaDB, where any one acknowledgement releases a commit.
    pub fn single_ack_danger(&self) -> Option<crate::UnsafeSetting> {
        let found = self.named()?;
        Some(crate::UnsafeSetting {
            check: "outside-replicas",
            what: format!(
                "{found} acknowledges commits and is not a voter of this cluster, so a failover loses a row that \
                 only it has received"
            ),
            hint: "on that replica, run SET GLOBAL rpl_semi_sync_slave_enabled = OFF; STOP SLAVE IO_THREAD; START \
                 SLAVE IO_THREAD, and disable it in the option file",
        })
    }

    fn named(&self) -> Option<String> {
        let found: Vec<_> =
            self.found.iter().filter(|it| !self.replaced.contains_key(&it.server_uuid)).collect();
        let names = found.iter().map(|it| match server_of(&it.server_uuid) {
            Some((_, server_id)) => format!("{} (server_id {server_id})", it.host),
            None => format!("{} (server_uuid {})", it.host, it.server_uuid),
        });
        (!found.is_empty()).then(|| brief_list(names, LISTED_MAX))
    }
}
