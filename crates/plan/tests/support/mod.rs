//! Initial states and shorthand for the planner's tests.

#![allow(dead_code)]
#![allow(clippy::unwrap_used, clippy::panic, reason = "a failed unwrap is a failed test, in its helpers too")]

use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::account::Members;
use xenon_plan::health::Verdict;
use xenon_plan::observation::{
    CommitSync, ReceiverState, RedoSync, Replication, SemiSyncReplica, SemiSyncSource, ServerState,
    SourceAddress,
};
use xenon_plan::{
    Address, DesiredRole, Faults, OldSessions, Opening, OtherLeader, Plan, Process, ReplicationTls, Seen,
    Step, Variables, plan,
};

pub(crate) const OWN: &str = "00000000-0000-0000-0000-00000000000a";
pub(crate) const OTHER: &str = "00000000-0000-0000-0000-00000000000b";
pub(crate) const MARKERS: &str = "00000000-0000-0000-0000-0000000000ff";
pub(crate) const TERM: u64 = 5;
/// The agent's semi-sync timeout, which is effectively infinite.
pub(crate) const FOR_EVER_MS: u64 = 1_000_000_000_000_000_000;

pub(crate) fn uuid(text: &str) -> Uuid {
    text.parse().unwrap()
}

/// `set("b:1-3")`: `a` is the server's own UUID, `b` another server's, `m` the markers'.
pub(crate) fn set(text: &str) -> GtidSet {
    let long = text.replace("a:", &format!("{OWN}:")).replace("m:", &format!("{MARKERS}:"));
    long.replace("b:", &format!("{OTHER}:")).parse().unwrap()
}

pub(crate) fn address(host: &str) -> SourceAddress {
    SourceAddress { host: host.to_owned(), port: 3306 }
}

pub(crate) fn semi_sync_source(enabled: bool) -> SemiSyncSource {
    SemiSyncSource {
        enabled,
        wait_for_replicas: 1,
        timeout_ms: if enabled { FOR_EVER_MS } else { 10_000 },
        after_sync: true,
        wait_no_replica: true,
        clients: 0,
        waiting_sessions: 0,
        operational: enabled,
    }
}

/// A newly started server: read-only, without a source, and with semi-sync loaded but off.
pub(crate) fn fresh_server() -> ServerState {
    ServerState {
        server_uuid: uuid(OWN),
        version: "9.7.4".to_owned(),
        server_id: 1,
        read_only: true,
        super_read_only: true,
        executed: set("b:1-10,m:1-4"),
        purged: GtidSet::new(),
        under_way: None,
        replication: None,
        semi_sync_source: Some(semi_sync_source(false)),
        semi_sync_replica: Some(SemiSyncReplica { enabled: false, operational: false }),
        pid_file: "mysqld.pid".to_owned(),
        data_dir: "/data".to_owned(),
        gtid_mode_on: true,
        log_bin: true,
        log_replica_updates: true,
        offline_mode: false,
        repoint_drops_relay_logs: false,
        has_ordered_gtids: false,
        logged: GtidSet::new(),
        dir: None,
        gtid_domain: 0,
        waits_for_one: false,
        kill_can_tear_binlog: false,
        shutdown_releases_commits: true,
        unacknowledged_commits: 0,
        dump_thread_stuck: false,
        unacknowledged_marker: None,
        relay_log_recovery: false,
        synced: true,
        commits: CommitSync { binlog: true, redo: RedoSync::Synced },
        unlogged: String::new(),
        has_damaged_position_table: false,
        undecided_xa: Default::default(),
        unchecked_xa: Default::default(),
        logs_statements: false,
        skipped_errors: String::new(),
        is_idempotent: false,
        connections: None,
        binlog_file: "binlog.000001".to_owned(),
        binlog_position: 4,
    }
}

/// Follows `host` as the agent would have set it up, all applied.
pub(crate) fn replication(host: &str) -> Replication {
    Replication {
        source: address(host),
        user: "repl".to_owned(),
        auto_position: true,
        ssl: true,
        verified_ca: None,
        connect_retry_s: 1,
        source_uuid: None,
        receiver: ReceiverState::Running,
        applier_running: true,
        retrieved: set("b:5-10"),
        receiver_error: String::new(),
        receiver_errno: 0,
        applier_error: String::new(),
        applier_errno: 0,
        seconds_behind: Some(0),
        lag_us: Some(0),
        left_out: String::new(),
        delay_s: 0,
        has_until: false,
        password: Default::default(),
        source_log_file: String::new(),
        read_source_log_pos: 0,
        heartbeats: None,
    }
}

/// A voter that follows `host`; nothing to do for it.
pub(crate) fn replica_of(host: &str) -> Seen {
    let mut seen = seen(ServerState {
        replication: Some(replication(host)),
        semi_sync_replica: Some(SemiSyncReplica { enabled: true, operational: true }),
        ..fresh_server()
    });
    seen.variables = Some(Variables::Replica);
    seen
}

/// A candidate right after its election: its receiver was stopped before it read its position (V2).
pub(crate) fn elected() -> Seen {
    let mut seen = replica_of("old");
    replication_of(&mut seen).receiver = ReceiverState::Stopped;
    seen
}

/// The open primary of [`TERM`]; nothing to do for it.
pub(crate) fn open_primary() -> Seen {
    let mut seen = seen(ServerState {
        read_only: false,
        super_read_only: false,
        executed: set("b:1-10,m:1-5"),
        semi_sync_source: Some(semi_sync_source(true)),
        ..fresh_server()
    });
    seen.variables = Some(Variables::Primary);
    seen.address = Address::Here;
    seen.sessions = OldSessions::Connected;
    seen
}

pub(crate) fn seen(server: ServerState) -> Seen {
    Seen {
        process: Process::Running,
        server: Some(server.into()),
        health: Verdict::Serving,
        address: Address::Away,
        opening: Opening::AfterMarker,
        clients_first: false,
        replication_user: "repl".to_owned(),
        tls: ReplicationTls::Required,
        replication_ca: None,
        members: Members::default(),
        account_checked: true,
        history_applied: true,
        variables: None,
        sessions: OldSessions::Gone,
        kept_closed: false,
        may_be_primary: false,
        other_leader: OtherLeader::None,
        drain_timed_out: false,
        offline_is_ours: false,
        has_rejected_tail: false,
        reads_without_primary: false,
        harmless_elsewhere: GtidSet::new(),
        harmless_here: GtidSet::new(),
        binlog_reset: xenon_plan::BinlogReset::Allowed,
        may_repair_data: false,
        applier_hold: xenon_plan::ApplierHold::None,
        restart_obstacle: None,
        retry_due: true,
        alone: false,
        source_addresses: Vec::new(),
        non_members: 0,
        faults: Faults::default(),
    }
}

pub(crate) fn server_of(seen: &mut Seen) -> &mut ServerState {
    std::sync::Arc::make_mut(seen.server.as_mut().unwrap())
}

pub(crate) fn replication_of(seen: &mut Seen) -> &mut Replication {
    server_of(seen).replication.as_mut().unwrap()
}

pub(crate) fn primary() -> DesiredRole {
    primary_with(1)
}

pub(crate) fn primary_with(acknowledgements: u32) -> DesiredRole {
    DesiredRole::Primary {
        term: TERM,
        markers: uuid(MARKERS),
        acknowledgements,
        only_while_connected: false,
        closed: false,
        handed_over: false,
    }
}

pub(crate) fn follow(host: &str) -> DesiredRole {
    DesiredRole::Replica { source: address(host), acknowledge: true }
}

pub(crate) fn fenced() -> DesiredRole {
    DesiredRole::Fenced { reason: "no majority".to_owned() }
}

/// Names of the planned steps, in order.
pub(crate) fn names(role: &DesiredRole, seen: &Seen) -> Vec<&'static str> {
    plan(role, seen).steps.iter().map(|planned| planned.step.name()).collect()
}

pub(crate) fn steps(role: &DesiredRole, seen: &Seen) -> Vec<Step> {
    plan(role, seen).steps.into_iter().map(|planned| planned.step).collect()
}

/// Returns the reason of the named step.
pub(crate) fn why(plan: &Plan, name: &str) -> String {
    let planned = plan.steps.iter().find(|planned| planned.step.name() == name);
    planned.unwrap_or_else(|| panic!("no step {name} in {plan:?}")).why.clone()
}

pub(crate) fn warnings(role: &DesiredRole, seen: &Seen) -> String {
    plan(role, seen).warnings.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}
