//! Builds the agent's mysqld arguments: a safe, read-only start (L5), and defaults that reduce replication lag.

use super::{mariadb, mysql57};
use crate::Defaults;
use xenon_dialect::{Dialect, ServerVersion};

/// From here on there are no semi-sync plugins of the old names any more.
const OLD_SEMI_SYNC_GONE: ServerVersion = ServerVersion::new(9, 0, 0);
/// From here on `gtid_mode` is ON unless something sets it.
const GTIDS_BY_DEFAULT: ServerVersion = ServerVersion::new(9, 5, 0);
/// See [`applier_workers`]. The server's own default is 4.
const APPLIER_WORKERS: u32 = 32;
/// Each of these threads has 9 MiB of its own (9.7.4): not on a host that has less than this many bytes.
const PARALLEL_APPLY_MIN_MEMORY: u64 = 7 << 30;

/// This host, or what the agent runs in, has the memory for more applier threads than the server's own default.
pub fn has_memory_for_appliers() -> bool {
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    let host = read("/proc/meminfo");
    let kib = host.strip_prefix("MemTotal:").and_then(|rest| rest.split_ascii_whitespace().next());
    let host: u64 = kib.and_then(|kib| kib.parse().ok()).unwrap_or(0);
    // "max" where there is no limit, and no file outside of a container.
    let limit: u64 = read("/sys/fs/cgroup/memory.max").trim().parse().unwrap_or(u64::MAX);
    host.saturating_mul(1024).min(limit) >= PARALLEL_APPLY_MIN_MEMORY
}

/// More applier threads than the server's own default, unless somebody has chosen a number.
///
/// A new primary opens when it has applied what it had received, so a replica that lags is an outage that waits. And
/// while all its workers are busy, an applier's coordinator looks for a free one without a pause, which takes a core
/// from them. Before 8.0.27, and on MariaDB, the default is none, and commit order has conditions of its own: such a
/// server is left alone. What `SET PERSIST` has kept prevails.
pub(super) fn applier_workers(dialect: &Dialect, defaults: &Defaults) -> Option<String> {
    let said = ["replica_parallel_workers", "slave_parallel_workers"].iter().any(|name| defaults.has(name));
    (dialect.applies_in_parallel_by_default() && !said && has_memory_for_appliers())
        .then(|| format!("--replica-parallel-workers={APPLIER_WORKERS}"))
}

/// Enables WRITESET tracking unless the operator chose a mode. Before 8.4, replicas otherwise apply in parallel only
/// the transactions that committed concurrently.
pub(super) fn dependency_tracking(dialect: &Dialect, defaults: &Defaults) -> Option<String> {
    if dialect.is_mysql57() {
        return mysql57::dependency_tracking(dialect, defaults).map(str::to_owned);
    }
    let name = "binlog_transaction_dependency_tracking";
    (dialect.has_dependency_tracking_option() && !defaults.has(name))
        .then(|| format!("--{}=WRITESET", name.replace('_', "-")))
}

/// Returns the arguments for a safe, read-only start (L5). They come last, so that nothing overrides them.
pub(super) fn forced_arguments(dialect: &Dialect, defaults: &Defaults) -> Vec<String> {
    if dialect.is_mariadb() {
        return mariadb::forced_arguments(defaults);
    }
    let keywords = dialect.keywords();
    let mut arguments = vec![
        "--read-only=ON".to_owned(),
        "--super-read-only=ON".to_owned(),
        format!("{}=ON", keywords.skip_start_option),
        // S3: with ON a restart throws away what was received and acknowledged, and not applied yet.
        "--relay-log-recovery=OFF".to_owned(),
        // Else commits go on without a binary log after an error there, and wait for no replica.
        "--binlog-error-action=ABORT_SERVER".to_owned(),
        // A plugin whose default is ON, and which opens its primary by itself.
        "--loose-group-replication-start-on-boot=OFF".to_owned(),
    ];
    // A side that the option file loads, under either name, is not loaded twice: the two names exclude each other. And
    // where it sets a variable of the old name (its plugin came by INSTALL PLUGIN), only the old plugin knows that:
    // the server would not start.
    for (side, old) in [(keywords.semi_sync_source, "master"), (keywords.semi_sync_replica, "slave")] {
        let (library, old_library) = (format!("semisync_{side}"), format!("semisync_{old}"));
        if !defaults.loads(&library) && !defaults.loads(&old_library) {
            let sets_old =
                dialect.version < OLD_SEMI_SYNC_GONE && defaults.sets(&format!("rpl_semi_sync_{old}_"));
            arguments.push(format!("--plugin-load-add={}.so", if sets_old { old_library } else { library }));
        }
    }
    // 5.7 has no CLONE, and does not start with --replicate-same-server-id.
    if dialect.is_mysql57() {
        arguments.extend(mysql57::FORCED.map(str::to_owned));
        return arguments;
    }
    // At the start, and not by INSTALL PLUGIN when a copy is wanted: that writes to a table, which a donor that serves
    // clients or a `super_read_only` replica should not have to. A build without the library says so in its error log
    // and starts all the same (seen on 9.7.4).
    if !defaults.loads("mysql_clone") {
        arguments.push("--plugin-load-add=mysql_clone.so".to_owned());
    }
    arguments
}

/// A node that is rebuilt from a donor which lags has lost what it wrote itself and the donor had yet to apply;
/// without this it would never get that back, since a replica skips what bears its own server_id. With GTIDs
/// nothing goes round in circles: each transaction is applied once. Without them the server refuses the option.
pub(super) fn same_server_id_argument(
    dialect: &Dialect,
    defaults: &Defaults,
    persisted: Option<&str>,
) -> Option<&'static str> {
    let mode = persisted.or(defaults.value("gtid_mode"));
    let has_gtids = mode.map_or(dialect.version >= GTIDS_BY_DEFAULT, |mode| mode.eq_ignore_ascii_case("ON"));
    (dialect.has_set_persist() && has_gtids).then_some("--replicate-same-server-id=ON")
}
