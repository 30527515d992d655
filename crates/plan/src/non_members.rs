//! L4: MySQL counts whoever acknowledges. A replica that is no voter of the cluster would release commits that no
//! voter has.
//!
//! Its acknowledgements cannot be refused, so commits wait for as many more as there are such replicas: whichever
//! come, enough of them are voters'. They are ended only where they keep commits waiting that the voters have: most
//! connect again within a minute.

use crate::observation::ServerState;
use std::collections::{BTreeMap, BTreeSet};
use xenon_gtid::mariadb::server_of;
use xenon_gtid::{GtidSet, Uuid};

/// Commits that the voters have wait for so long before those that hold them up are ended, milliseconds.
pub const HANGS_MS: u64 = 1_500;
/// A list as old as this is asked for again though nobody seems to have come, milliseconds.
const LIST_EVERY_MS: u64 = 10_000;
/// An idle source notices a dead replica within two heartbeats of 30 s, milliseconds.
const DEAD_CONNECTION_MS: u64 = 90_000;
/// Named in a sentence.
const NAMED: usize = 3;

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
    /// The servers that are known to be theirs.
    pub known: BTreeSet<Uuid>,
    /// How many more members have not reported their `server_uuid` yet.
    pub unknown: usize,
}

/// Who acknowledges at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AcknowledgingList {
    /// Milliseconds of a clock that only goes forward.
    pub now_ms: u64,
    /// All replicas that acknowledge.
    pub replicas: Vec<AcknowledgingReplica>,
    /// Transactions that have a GTID and are not committed yet.
    pub under_way: GtidSet,
}

/// Replicas that acknowledge and are no voters.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NonMembers {
    found: Vec<AcknowledgingReplica>,
    /// Seen, while it was not certain that they are no members.
    suspects: BTreeSet<Uuid>,
    /// The members at the last list.
    members: Acknowledgers,
    /// The former UUIDs of rebuilt members, and when they were replaced. Their connections are counted, but not reported.
    replaced: BTreeMap<Uuid, u64>,
    extra: u32,
    /// How many replicas MySQL counted at the last list.
    clients: u32,
    listed_ms: Option<u64>,
    /// These same commits have waited since then, though the voters have them.
    held_up: Option<(u64, GtidSet)>,
}

impl NonMembers {
    /// Acknowledgements that commits wait for beside those of the voters.
    pub fn extra(&self) -> u32 {
        self.extra
    }

    /// Whether it is to be asked who acknowledges, after an observation of this server.
    pub fn wants_list(&self, now_ms: u64, server: &ServerState) -> bool {
        let clients = server.semi_sync_source.map_or(0, |source| source.clients);
        let is_old = self.listed_ms.is_none_or(|at| now_ms.saturating_sub(at) >= LIST_EVERY_MS);
        self.extra > 0 || !self.suspects.is_empty() || clients != self.clients || clients > 0 && is_old
    }

    /// Who acknowledges now. `held`: what enough voters have. Returns the sessions to be ended.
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
        // A rebuilt member reports which server is its own a moment after that has connected.
        let connected = |uuid: &Uuid| list.replicas.iter().any(|replica| replica.server_uuid == *uuid);
        let is_certain = members.unknown == 0 && members.known.iter().all(connected);
        let certain = |uuid: &Uuid| is_certain || self.suspects.contains(uuid);
        let mut counted: Vec<Uuid> = servers.iter().filter(|uuid| certain(uuid)).copied().collect();
        // Those that have not said it may be among them.
        counted.truncate(servers.len().saturating_sub(members.unknown));
        self.suspects = servers;
        self.found = unknown.into_iter().filter(|replica| counted.contains(&replica.server_uuid)).collect();
        let count = u32::try_from(counted.len()).unwrap_or(u32::MAX);
        let voters_have_all = held.contains_set(&list.under_way);
        // When fewer are wanted MySQL counts those again that it has, of replicas that are gone, too.
        if count > self.extra || voters_have_all {
            self.extra = count;
        }
        if count == 0 || list.under_way.is_empty() || !voters_have_all {
            self.held_up = None;
            return Vec::new();
        }
        // On a busy server there are always some under way, and others each time.
        let before = self.held_up.take().map(|(since, waited)| (since, waited.intersect(&list.under_way)));
        let (since, waiting) = before
            .filter(|(_, waiting)| !waiting.is_empty())
            .unwrap_or_else(|| (list.now_ms, list.under_way.clone()));
        if list.now_ms.saturating_sub(since) < HANGS_MS {
            self.held_up = Some((since, waiting));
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
            "{found} acknowledges commits and is no voter of this cluster, so each commit waits for {} more \
             acknowledgement(s). Switch that off there: SET PERSIST rpl_semi_sync_replica_enabled = OFF; STOP REPLICA \
             IO_THREAD; START REPLICA IO_THREAD",
            self.extra
        ))
    }

    /// The same where commits wait for one acknowledgement, whoever gives it (MariaDB).
    pub fn danger_of_one(&self) -> Option<crate::Danger> {
        let found = self.named()?;
        Some(crate::Danger {
            check: "outside-replicas",
            what: format!(
                "{found} acknowledges commits and is no voter of this cluster, so a failover loses a row that only it \
                 has received"
            ),
            hint: "there, SET GLOBAL rpl_semi_sync_slave_enabled = OFF; STOP SLAVE IO_THREAD; START SLAVE IO_THREAD, \
                   and in its option file",
        })
    }

    fn named(&self) -> Option<String> {
        let found: Vec<_> =
            self.found.iter().filter(|it| !self.replaced.contains_key(&it.server_uuid)).collect();
        if found.is_empty() {
            return None;
        }
        let named: Vec<String> = found
            .iter()
            .take(NAMED)
            .map(|it| match server_of(&it.server_uuid) {
                Some((_, server_id)) => format!("{} (server_id {server_id})", it.host),
                None => format!("{} (server_uuid {})", it.host, it.server_uuid),
            })
            .collect();
        let more = match found.len().saturating_sub(NAMED) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        Some(format!("{}{more}", named.join(", ")))
    }
}
