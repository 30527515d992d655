//! The arguments of a mariadbd that an agent starts.

use crate::Defaults;

/// MySQL has a switch for purging by age, MariaDB has the age alone.
const NO_EXPIRY: (&str, &str) =
    ("--loose-binlog-expire-logs-auto-purge=OFF", "--binlog-expire-logs-seconds=0");

/// Translates a MySQL argument for MariaDB.
pub(crate) fn translate_argument(argument: &str) -> &str {
    if argument == NO_EXPIRY.0 { NO_EXPIRY.1 } else { argument }
}

/// Returns the arguments for a safe, read-only start (L5). They come last, so that nothing overrides them.
pub(crate) fn forced_arguments(defaults: &Defaults) -> Vec<String> {
    let mut arguments = vec![
        "--read-only=ON",
        "--skip-slave-start=ON",
        // With ON, a restart would discard acknowledged but unapplied transactions (S3).
        "--relay-log-recovery=OFF",
        // Former MHA setups disable this, and nothing else would purge the relay logs.
        "--relay-log-purge=ON",
        // Otherwise the server accepts out-of-order GTIDs, and skips events with its own server_id.
        "--gtid-strict-mode=ON",
        // An elected replica serves the others from its binlog.
        "--log-slave-updates=ON",
        // Otherwise a row can be read before any replica has it.
        "--rpl-semi-sync-master-wait-point=AFTER_SYNC",
        "--rpl-semi-sync-slave-enabled=ON",
        // A stopping replica connects to its source once more, and would wait five seconds for a hung one.
        "--rpl-semi-sync-slave-kill-conn-timeout=1",
    ];
    // With the SLAVE role, crash recovery would truncate even acknowledged transactions (W1).
    if defaults.has("init_rpl_role") {
        arguments.push("--init-rpl-role=MASTER");
    }
    arguments.into_iter().map(str::to_owned).collect()
}
