//! The table of recommended settings.

use crate::setting::Severity::{self, Error, ErrorOnPrimary, Note, Warning};
use crate::setting::Template::{self, MariaDb, MySql, MySql57};
use crate::setting::{Accepts, Condition, Fix, Setting};

const ALL: &[Template] = &[MySql57, MySql, MariaDb];
const MYSQL: &[Template] = &[MySql57, MySql];

const POWER_LOSS: &str = "a power loss can lose acknowledged transactions";
const SKIPPED_ROWS: &str = "a replica can skip rows, and then needs a rebuild";
const LAG: &str =
    "a replica falls behind when many clients write, and a failover waits until it has applied everything";
const PURGED_BY_SIZE: &str = "the server purges its oldest binary logs at that size, and a member that still lacks them needs a rebuild";

/// Returns the setting for which `xenoncli doctor` would report an error if the primary had this value.
pub fn error_for(name: &str, value: &str) -> Option<&'static Setting> {
    SETTINGS
        .iter()
        .filter(|setting| matches!(setting.severity, Error | ErrorOnPrimary))
        .find(|setting| setting.names().any(|own| own.eq_ignore_ascii_case(name)) && !setting.accepts(value))
}

/// Returns a setting that is checked on all servers, is in no option file, and takes a restart to change.
const fn setting(
    check: &'static str,
    name: &'static str,
    value: &'static str,
    severity: Severity,
) -> Setting {
    Setting {
        check,
        name,
        new_name: None,
        value,
        templates: ALL,
        in_file: &[],
        condition: Condition::Always,
        severity,
        risk: "",
        accepts: Accepts::Recommended,
        fix: Fix::Restart,
    }
}

/// All settings, in the order of the option file and of the checks.
pub const SETTINGS: &[Setting] = &[
    Setting {
        accepts: Accepts::AllBut("0"),
        fix: Fix::Other("give every server its own server_id in the option file, and restart it"),
        risk: "replicas cannot distinguish it from other servers",
        ..setting("server-id", "server_id", "1", Error)
    },
    Setting {
        in_file: ALL,
        accepts: Accepts::AllBut("OFF"),
        fix: Fix::Other("log_bin = binlog in the option file, no skip_log_bin, and restart the server"),
        risk: "without a binary log there is nothing to replicate",
        ..setting("binlog", "log_bin", "binlog", Error)
    },
    Setting {
        templates: MYSQL,
        in_file: MYSQL,
        fix: Fix::Gradual(
            "SET GLOBAL gtid_mode step by step to ON (OFF_PERMISSIVE, ON_PERMISSIVE, ON) on every node, \
             and in the option file",
        ),
        risk: "elections depend on GTIDs",
        ..setting("gtid-mode", "gtid_mode", "ON", Error)
    },
    Setting {
        templates: MYSQL,
        in_file: MYSQL,
        fix: Fix::Online,
        risk: "transactions without a GTID could be lost unnoticed",
        ..setting("gtid-consistency", "enforce_gtid_consistency", "ON", Error)
    },
    Setting {
        templates: &[MariaDb],
        in_file: &[MariaDb],
        fix: Fix::Online,
        risk: "a transaction out of order would go unnoticed, and elections depend on the order",
        ..setting("gtid-strict-mode", "gtid_strict_mode", "ON", Error)
    },
    Setting {
        templates: &[MariaDb],
        fix: Fix::Online,
        risk: "elections compare domain 0",
        ..setting("gtid-domain", "gtid_domain_id", "0", Error)
    },
    // MariaDB 12.3 and later.
    Setting {
        templates: &[MariaDb],
        accepts: Accepts::AnyOf(&["", "NULL"]),
        fix: Fix::Other("remove binlog_storage_engine from the option file, and restart the server"),
        risk: "a binary log inside InnoDB supports no semi-sync, and the agent cannot read its files",
        ..setting("binlog-engine", "binlog_storage_engine", "", Error)
    },
    // ROW is the default of MySQL, which deprecates the option.
    Setting {
        in_file: &[MariaDb],
        fix: Fix::Gradual(
            "binlog_format = ROW in the option file, SET GLOBAL binlog_format = ROW, and let the clients reconnect",
        ),
        risk: "only row events give the same result on every node",
        ..setting("binlog-format", "binlog_format", "ROW", Error)
    },
    Setting {
        fix: Fix::Online,
        risk: "a torn end of the binary log is hard to detect",
        ..setting("binlog-checksum", "binlog_checksum", "CRC32", Warning)
    },
    Setting {
        new_name: Some("log_replica_updates"),
        in_file: &[MySql57, MariaDb],
        risk: "a replica would not log what it applies, and could not become the primary",
        ..setting("replica-updates", "log_slave_updates", "ON", Error)
    },
    Setting {
        templates: &[MySql57],
        in_file: &[MySql57],
        risk: "after a crash a replica may not know what it has received",
        ..setting("replication-positions", "master_info_repository", "TABLE", Error)
    },
    Setting {
        templates: &[MySql57],
        in_file: &[MySql57],
        risk: "after a crash a replica may not know what it has applied",
        ..setting("replication-positions", "relay_log_info_repository", "TABLE", Error)
    },
    Setting {
        in_file: ALL,
        fix: Fix::Online,
        risk: POWER_LOSS,
        ..setting("sync-binlog", "sync_binlog", "1", ErrorOnPrimary)
    },
    Setting {
        in_file: ALL,
        fix: Fix::Online,
        risk: POWER_LOSS,
        ..setting("flush-at-commit", "innodb_flush_log_at_trx_commit", "1", ErrorOnPrimary)
    },
    // The strict option. It syncs every event, which costs most of the throughput, so no file has it.
    Setting {
        risk: "after a power loss on a replica, a failover needs every voter until it has caught up",
        ..setting("sync-relay-log", "sync_relay_log", "1", Note)
    },
    Setting {
        accepts: Accepts::AllBut("OFF"),
        fix: Fix::Other("innodb_doublewrite = ON in the option file, unless page writes are atomic"),
        risk: "a page torn by a power loss cannot be repaired",
        ..setting("doublewrite", "innodb_doublewrite", "ON", Warning)
    },
    Setting {
        in_file: ALL,
        fix: Fix::Other(
            "relay_log_recovery = OFF in the option file; the agent starts the server with it off",
        ),
        risk: "a restart discards transactions that this node has acknowledged and not applied yet",
        ..setting("relay-log-recovery", "relay_log_recovery", "OFF", Warning)
    },
    Setting {
        fix: Fix::Online,
        risk: "relay logs are kept until the disk is full",
        ..setting("relay-log-purge", "relay_log_purge", "ON", Warning)
    },
    Setting {
        new_name: Some("replica_exec_mode"),
        accepts: Accepts::AnyOf(&["STRICT", "0"]),
        fix: Fix::Online,
        risk: SKIPPED_ROWS,
        ..setting("skipped-errors", "slave_exec_mode", "STRICT", Error)
    },
    Setting {
        new_name: Some("replica_skip_errors"),
        accepts: Accepts::AnyOf(&["OFF", ""]),
        risk: SKIPPED_ROWS,
        ..setting("skipped-errors", "slave_skip_errors", "OFF", Error)
    },
    Setting {
        new_name: Some("replica_preserve_commit_order"),
        templates: MYSQL,
        condition: Condition::ParallelApplier,
        risk: "readers of a replica can see transactions in another order, and gaps",
        ..setting("commit-order", "slave_preserve_commit_order", "ON", Warning)
    },
    // The agent passes this option and the next one to the MySQL versions that need them.
    Setting {
        templates: &[MySql],
        condition: Condition::MemoryForAppliers,
        accepts: Accepts::AtLeast(5),
        risk: LAG,
        ..setting("applier-threads", "replica_parallel_workers", "32", Warning)
    },
    Setting {
        templates: &[MySql],
        accepts: Accepts::AnyOf(&["WRITESET", "WRITESET_SESSION"]),
        fix: Fix::Other("SET PERSIST binlog_transaction_dependency_tracking = WRITESET"),
        risk: LAG,
        ..setting("dependency-tracking", "binlog_transaction_dependency_tracking", "WRITESET", Warning)
    },
    Setting {
        templates: &[MariaDb],
        in_file: &[MariaDb],
        condition: Condition::MemoryForAppliers,
        accepts: Accepts::AtLeast(2),
        risk: LAG,
        ..setting("applier-threads", "slave_parallel_threads", "8", Warning)
    },
    // The agent sets it before a server takes writes.
    Setting {
        templates: &[MariaDb],
        condition: Condition::Primary,
        fix: Fix::Online,
        risk: "clients read rows that no replica has, and a failover loses them",
        ..setting("semi-sync", "rpl_semi_sync_master_wait_point", "AFTER_SYNC", Error)
    },
    Setting {
        templates: MYSQL,
        risk: "stuck commits, clients' work before a switchover and the applier's position cannot be observed",
        ..setting("performance-schema", "performance_schema", "ON", Error)
    },
    Setting {
        templates: &[MySql],
        accepts: Accepts::AtLeast(2 << 20),
        fix: Fix::Online,
        risk: "CLONE needs 2 MiB at least: this node can be neither donor nor recipient",
        ..setting("packet-size", "max_allowed_packet", "67108864", Warning)
    },
    Setting {
        templates: MYSQL,
        fix: Fix::Online,
        risk: "after an error in the binary log, commits succeed that no replica gets",
        ..setting("binlog-errors", "binlog_error_action", "ABORT_SERVER", Error)
    },
    // Percona Server only.
    Setting {
        templates: MYSQL,
        risk: PURGED_BY_SIZE,
        ..setting("binlog-space", "binlog_space_limit", "0", Warning)
    },
    Setting {
        templates: &[MariaDb],
        fix: Fix::Online,
        risk: PURGED_BY_SIZE,
        ..setting("binlog-space", "max_binlog_total_size", "0", Warning)
    },
    Setting {
        condition: Condition::ServerPurges,
        accepts: Accepts::ZeroOrAtLeast(86_400),
        fix: Fix::Other("keep at least a day, or let the agent purge: raft.purge-binlog-disabled = false"),
        risk: "a replica that is away for longer needs a rebuild",
        ..setting("binlog-expiry", "binlog_expire_logs_seconds", "86400", Warning)
    },
    Setting {
        in_file: ALL,
        accepts: Accepts::AtMost(128 << 20),
        fix: Fix::Online,
        risk: "a new primary reads its last binary log from the start for each replica, which can add seconds to a failover",
        ..setting("binlog-size", "max_binlog_size", "67108864", Note)
    },
    // Only a note: a server whose accounts name hosts cannot have it.
    Setting {
        in_file: ALL,
        risk: "a name server that does not answer delays every login, and a failover",
        ..setting("name-lookups", "skip_name_resolve", "ON", Note)
    },
];
