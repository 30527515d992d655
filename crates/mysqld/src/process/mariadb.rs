//! The arguments of a mariadbd that an agent starts.

use crate::Defaults;

/// MySQL has a switch for purging by age, MariaDB has the age alone.
const NO_EXPIRY: (&str, &str) =
    ("--loose-binlog-expire-logs-auto-purge=OFF", "--binlog-expire-logs-seconds=0");

/// An argument meant for MySQL, in MariaDB's words.
pub(crate) fn translate_argument(argument: &str) -> &str {
    if argument == NO_EXPIRY.0 { NO_EXPIRY.1 } else { argument }
}

/// Returns the arguments for a safe, read-only start (L5). They come last, so that nothing overrides them.
pub(crate) fn forced_arguments(defaults: &Defaults) -> Vec<String> {
    let mut arguments = vec![
        "--read-only=ON",
        "--skip-slave-start=ON",
        // S3: with ON a restart throws away what was received and acknowledged, and not applied yet.
        "--relay-log-recovery=OFF",
        // MHA wants them kept, and nobody would remove them.
        "--relay-log-purge=ON",
        // Without it a server takes transactions in another order than its source, and skips those of its own
        // server_id that come back to it.
        "--gtid-strict-mode=ON",
        // A replica's binlog is what it has when it is elected.
        "--log-slave-updates=ON",
        // Otherwise a row can be read before any replica has it.
        "--rpl-semi-sync-master-wait-point=AFTER_SYNC",
        "--rpl-semi-sync-slave-enabled=ON",
        // A replica that leaves its source tells it so over a connection of its own, which a source that hangs keeps
        // for five seconds.
        "--rpl-semi-sync-slave-kill-conn-timeout=1",
    ];
    // As a replica, a server that crashed begins by cutting transactions off its binlog, acknowledged ones, too (W1).
    if defaults.has("init_rpl_role") {
        arguments.push("--init-rpl-role=MASTER");
    }
    arguments.into_iter().map(str::to_owned).collect()
}
