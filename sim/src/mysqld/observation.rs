//! Builds the agent's observation of a simulated server.

use super::Mysqld;
use super::mariadb::server_id;
use crate::driver::DATA_DIR;
use crate::world::World;
use xenon_plan::NO_TIMEOUT_MS;
use xenon_plan::observation::{
    CommitSync, ReceiverState, RedoSync, Replication, SemiSyncReplica, SemiSyncSource, ServerState,
};

/// The replication account of all nodes.
pub(crate) const ACCOUNT: &str = "repl";

/// The recommended `max_binlog_size`.
const BINLOG_FILE_BYTES: u64 = 64 << 20;

impl World {
    /// Returns an atomic snapshot of the server.
    pub(crate) fn server_state(&self, at: usize) -> ServerState {
        let server = &self.nodes[at].mysqld;
        let state = ServerState {
            server_uuid: server.uuid,
            server_id: server_id(at),
            read_only: server.read_only,
            super_read_only: server.read_only && server.super_read_only,
            executed: server.executed.clone(),
            under_way: Some(server.under_way()),
            purged: server.purged.clone(),
            replication: server.replication().map(|mut replication| {
                let source = crate::schedule::text::node_of(&replication.source.host);
                replication.source_uuid = source.map(|source| self.nodes[source].mysqld.uuid);
                replication
            }),
            semi_sync_source: Some(SemiSyncSource {
                enabled: server.source_on,
                wait_for_replicas: server.wait_for,
                timeout_ms: if server.source_is_set_up { NO_TIMEOUT_MS } else { 10_000 },
                after_sync: true,
                wait_no_replica: !server.only_while_connected,
                clients: self.semi_sync_clients(at),
                waiting_sessions: u32::try_from(server.waiting.len()).unwrap_or(u32::MAX),
                operational: server.source_on && !server.fell_back_to_async,
            }),
            semi_sync_replica: Some(SemiSyncReplica {
                enabled: server.replica_on,
                operational: server.replica_operational,
            }),
            data_dir: DATA_DIR.to_owned(),
            gtid_mode_on: true,
            log_bin: true,
            log_replica_updates: true,
            offline_mode: server.offline,
            relay_log_recovery: server.relay_log_recovery,
            synced: self.nodes[at].synced,
            commits: CommitSync {
                binlog: true,
                redo: if self.nodes[at].relaxed { RedoSync::Written } else { RedoSync::Synced },
            },
            shutdown_releases_commits: !server.is_mariadb,
            has_damaged_position_table: false,
            undecided_xa: Default::default(),
            unchecked_xa: Default::default(),
            skipped_errors: if self.nodes[at].skips_errors { "replica_exec_mode=IDEMPOTENT" } else { "" }
                .to_owned(),
            is_idempotent: self.nodes[at].skips_errors,
            binlog_file: "binlog.000001".to_owned(),
            binlog_position: server.binlog.len() as u64,
            ..ServerState::default()
        };
        if server.is_mariadb { self.as_mariadb(at, state) } else { state }
    }
}

impl Mysqld {
    fn replication(&self) -> Option<Replication> {
        let channel = self.channel.as_ref()?;
        let runs = self.receiver == ReceiverState::Running && self.applier;
        Some(Replication {
            source: channel.source.clone(),
            user: ACCOUNT.to_owned(),
            auto_position: channel.configured,
            ssl: true,
            connect_retry_s: 1,
            source_uuid: None,
            receiver: self.receiver,
            applier_running: self.applier,
            retrieved: self.retrieved.clone(),
            receiver_error: self.receiver_error.to_owned(),
            receiver_errno: if self.receiver_error.starts_with("error 1236") { 1236 } else { 0 },
            applier_errno: self
                .applier_error
                .split([' ', ':'])
                .find_map(|word| word.parse().ok())
                .unwrap_or(0),
            applier_error: self.applier_error.to_owned(),
            // T1: this lag is high enough to block a handover.
            lag_us: runs.then_some(if self.applier_slow && !self.relay.is_empty() { 2_000_000 } else { 0 }),
            delay_s: if channel.is_delayed { 3_600 } else { 0 },
            read_source_log_pos: self.received_bytes % BINLOG_FILE_BYTES,
            ..Replication::default()
        })
    }
}
