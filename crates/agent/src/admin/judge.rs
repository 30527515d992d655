//! Findings of a check, each with a hint, from what was observed. Pure.

mod machine;
pub(super) mod mariadb;
pub(super) mod mysql57;
pub(super) mod now;
pub(super) mod rights;
#[cfg(test)]
mod tests;
pub(super) mod ways;

pub(super) use machine::{host, on_the_way};

use super::places::Host;
use std::collections::BTreeMap;
use xenon_api::Level;
use xenon_mysql::{ServerSettings, ServerVersion};
use xenon_plan::Danger;

/// The least `max_allowed_packet` for CLONE, bytes.
const CLONE_PACKET: u64 = 2 << 20;

/// Findings of one node, in the order in which they are made.
#[derive(Debug, Default)]
pub(super) struct Findings(pub(super) Vec<(String, Level, String, String)>);

impl Findings {
    pub(super) fn ok(&mut self, check: &str, text: impl Into<String>) {
        self.add(check, Level::Ok, text, "");
    }

    pub(super) fn add(
        &mut self,
        check: &str,
        level: Level,
        text: impl Into<String>,
        hint: impl Into<String>,
    ) {
        self.0.push((check.to_owned(), level, text.into(), hint.into()));
    }

    /// All nodes are on one machine, as those of a playground: they share its disk and its power whatever is set.
    pub(super) fn on_one_machine(&mut self) {
        for (check, level, _, hint) in &mut self.0 {
            if *level == Level::Warn && matches!(check.as_str(), "own-disk" | "sync-relay-log") {
                *level = Level::Ok;
                hint.clear();
            }
        }
    }

    /// Adds `Ok`, or, when it is not `good`, a finding of this level.
    fn is(&mut self, check: &str, good: bool, level: Level, text: String, hint: &str) {
        match good {
            true => self.ok(check, text),
            false => self.add(check, level, text, hint),
        }
    }
}

/// What else is known of the node, beside its settings.
pub(super) struct Beside {
    pub(super) leads: bool,
    /// The config leaves purging to the agent.
    pub(super) agent_purges: bool,
    /// The config has the agent start mysqld.
    pub(super) agent_starts: bool,
    /// There is memory for many applier threads.
    pub(super) is_roomy: bool,
    pub(super) now_s: i64,
}

fn is_on(value: &str) -> bool {
    value.eq_ignore_ascii_case("ON") || value == "1"
}

pub(super) fn server(settings: &ServerSettings, host: Option<&Host>, beside: &Beside, found: &mut Findings) {
    if settings.password_days > 0 {
        found.add(
            "admin-password",
            Level::Error,
            format!(
                "the password of mysql.admin expires {} days after it was set, and no agent gets into its server then",
                settings.password_days
            ),
            "on the primary, as an administrator: ALTER USER … PASSWORD EXPIRE NEVER for that account",
        );
    }
    if settings.is_mariadb() {
        return mariadb::server(settings, beside, found);
    }
    let variables = &settings.variables;
    let of = |names: &[&'static str]| -> Option<(&'static str, &String)> {
        names.iter().find_map(|name| Some((*name, variables.get(*name)?)))
    };
    let number = |names: &[&'static str]| of(names).and_then(|(_, value)| value.parse::<u64>().ok());
    let option_file = "set it in the server's option file, and restart mysqld (a replica first, then xenoncli cluster \
                       switchover)";
    let mut setting = |check: &str,
                       names: &[&'static str],
                       good: &dyn Fn(&str) -> bool,
                       level: Level,
                       why: &str,
                       hint: &str| match of(names) {
        Some((name, value)) => {
            let text =
                if good(value) { format!("{name} is {value}") } else { format!("{name} is {value}: {why}") };
            found.is(check, good(value), level, text, hint);
        }
        None => found.add(
            check,
            Level::Unknown,
            format!("this server has no variable {}", names.join(" or ")),
            "use MySQL 8.0 or later",
        ),
    };
    let upper = |word: &'static str| move |value: &str| value.eq_ignore_ascii_case(word);
    setting(
        "gtid-mode",
        &["gtid_mode"],
        &upper("ON"),
        Level::Error,
        "elections rest on GTIDs",
        "SET GLOBAL gtid_mode step by step to ON (OFF_PERMISSIVE, ON_PERMISSIVE, ON) on every node, and in the option \
         file",
    );
    setting(
        "gtid-consistency",
        &["enforce_gtid_consistency"],
        &upper("ON"),
        Level::Error,
        "transactions without a GTID could be lost unnoticed",
        "SET PERSIST enforce_gtid_consistency = ON, and in the option file",
    );
    setting(
        "server-id",
        &["server_id"],
        &|value| value != "0",
        Level::Error,
        "replicas cannot tell it apart",
        option_file,
    );
    setting(
        "binlog",
        &["log_bin"],
        &is_on,
        Level::Error,
        "without a binary log there is nothing to replicate",
        option_file,
    );
    setting(
        "binlog-format",
        &["binlog_format"],
        &upper("ROW"),
        Level::Error,
        "only row events give the same result on every node",
        "binlog_format = ROW in the option file, and restart mysqld",
    );
    setting(
        "binlog-checksum",
        &["binlog_checksum"],
        &|value| !value.eq_ignore_ascii_case("NONE"),
        Level::Warn,
        "a torn end of the binary log is hard to detect",
        "xenoncli mysql sysvar 'SET PERSIST binlog_checksum = CRC32'",
    );
    setting(
        "replica-updates",
        &["log_replica_updates", "log_slave_updates"],
        &is_on,
        Level::Error,
        "a replica would not log what it applies, and could not become the primary",
        option_file,
    );
    let role = if beside.leads { Level::Error } else { Level::Warn };
    setting(
        "sync-binlog",
        &["sync_binlog"],
        &|value| value == "1",
        role,
        "a host that loses power loses acknowledged transactions",
        "sync_binlog = 1 in the option file, and in mysql.master-sysvars (a replica may have it otherwise on purpose)",
    );
    setting(
        "flush-at-commit",
        &["innodb_flush_log_at_trx_commit"],
        &|value| value == "1",
        role,
        "a host that loses power loses acknowledged transactions",
        "innodb_flush_log_at_trx_commit = 1 in the option file, and in mysql.master-sysvars",
    );
    setting(
        "doublewrite",
        &["innodb_doublewrite"],
        &|value| !value.eq_ignore_ascii_case("OFF"),
        Level::Warn,
        "a page torn by a power loss cannot be repaired",
        "innodb_doublewrite = ON in the option file, unless the file system writes pages whole",
    );
    setting(
        "relay-log-recovery",
        &["relay_log_recovery"],
        &|value| !is_on(value),
        Level::Warn,
        "a restart discards transactions that this node has acknowledged and not applied yet",
        "relay_log_recovery = OFF in the option file; a mysqld that the agent starts has it off",
    );
    setting(
        "relay-log-purge",
        &["relay_log_purge"],
        &is_on,
        Level::Warn,
        "relay logs are kept until the disk is full",
        "no relay_log_purge in the option file, and SET GLOBAL relay_log_purge = ON",
    );
    setting(
        "sync-relay-log",
        &["sync_relay_log"],
        &|value| value == "1",
        Level::Warn,
        "a host that loses power may lose what it has acknowledged, and its vote does not count until it has caught \
         up: after a power loss everywhere, all nodes must come back",
        "sync_relay_log = 1 in the option file, and xenoncli mysql sysvar 'SET GLOBAL sync_relay_log = 1'; or leave \
         it where the hosts do not share a power supply",
    );
    // One applier thread has no order to keep.
    let threads = number(&["replica_parallel_workers", "slave_parallel_workers"]);
    setting(
        "commit-order",
        &["replica_preserve_commit_order", "slave_preserve_commit_order"],
        &|value| is_on(value) || threads.is_some_and(|threads| threads < 2),
        Level::Warn,
        "readers of a replica can see transactions in another order, and gaps",
        "ON in the server's option file, and restart mysqld: it cannot be changed while the applier runs",
    );
    setting(
        "performance-schema",
        &["performance_schema"],
        &is_on,
        Level::Error,
        "stuck commits, clients' work before a switchover and the applier's position cannot be observed",
        "performance_schema = ON in the server's option file, or no such line, and restart mysqld",
    );
    setting(
        "packet-size",
        &["max_allowed_packet"],
        &|value| value.parse().is_ok_and(|bytes: u64| bytes >= CLONE_PACKET),
        Level::Warn,
        "CLONE needs 2 MiB at least: this node can be neither donor nor recipient",
        "max_allowed_packet = 64M in the option file, and xenoncli mysql sysvar 'SET GLOBAL max_allowed_packet = \
         67108864'",
    );
    if variables.contains_key("binlog_error_action") {
        setting(
            "binlog-errors",
            &["binlog_error_action"],
            &upper("ABORT_SERVER"),
            Level::Error,
            "after an error in the binary log, commits succeed that no replica gets",
            "SET GLOBAL binlog_error_action = ABORT_SERVER, and no such line in the option file",
        );
    }
    if variables.contains_key("binlog_space_limit") {
        setting(
            "binlog-space",
            &["binlog_space_limit"],
            &|value| value == "0",
            Level::Warn,
            "the server purges its oldest binary logs at that size, and a member that still lacks them needs a \
             rebuild",
            "binlog_space_limit = 0 in the server's option file, or no such line, and restart mysqld",
        );
    }
    // Before 8.0.27 the default is one thread, and several have conditions of their own.
    if beside.is_roomy
        && variables.get("version").and_then(|text| ServerVersion::parse(text))
            >= ServerVersion::parse("8.0.27")
    {
        setting(
            "applier-threads",
            &["replica_parallel_workers"],
            &|value| value.parse().is_ok_and(|threads: u32| threads > 4),
            Level::Warn,
            "a replica falls behind when many clients write, and a failover waits until it has applied everything",
            "replica_parallel_workers = 32 in the option file, or no such line (the agent starts mysqld with 32 \
             then), RESET PERSIST it, and restart mysqld",
        );
    }
    // There is no choice from 8.4 on.
    if variables.contains_key("binlog_transaction_dependency_tracking") {
        setting(
            "dependency-tracking",
            &["binlog_transaction_dependency_tracking"],
            &|value| value.to_ascii_uppercase().starts_with("WRITESET"),
            Level::Warn,
            "the replicas' applier threads can apply little in parallel: they lag, and a failover waits",
            "SET PERSIST binlog_transaction_dependency_tracking = WRITESET, as an administrator (the agent starts \
             mysqld so where nobody has chosen)",
        );
    }
    if beside.agent_purges {
        found.ok("binlog-expiry", "the agent purges binary logs that every member has executed");
    } else {
        setting(
            "binlog-expiry",
            &["binlog_expire_logs_seconds"],
            &|value| value.parse().unwrap_or(0) >= 86_400,
            Level::Warn,
            "a replica that is away for longer needs a rebuild",
            "keep at least a day, or let the agent purge: raft.purge-binlog-disabled = false",
        );
    }
    semi_sync(&settings.plugins, host.is_some_and(|host| host.semi_sync_files), found);
    let has_file = host.is_none_or(|host| host.clone_file);
    let clone = settings.plugins.get("clone").is_some_and(|status| status == "ACTIVE");
    found.is(
        "clone",
        clone || has_file,
        Level::Warn,
        match (clone, has_file) {
            (true, _) => "the CLONE plugin is loaded".to_owned(),
            (false, true) => "the CLONE plugin is installed, and the agent loads it when needed".to_owned(),
            (false, false) => "the CLONE plugin is not installed".to_owned(),
        },
        "install the server's package that holds mysql_clone.so, or a backup tool: a rebuild needs one of them",
    );
    if let Some(danger) = open_start(settings).filter(|_| !beside.agent_starts) {
        found.add(danger.check, Level::Error, danger.what, danger.hint);
    }
    if mysql57::is_so(settings) {
        mysql57::server(settings, found);
    }
    rights::administrator(settings, found);
}

/// L5: why a MySQL server must not be started by anything but its agent.
pub(super) fn open_start(settings: &ServerSettings) -> Option<Danger> {
    let (why, hint) = if mysql57::is_so(settings) {
        ("MySQL 5.7 keeps no variables", "let the agent start it (no mysql.monitor-disabled)")
    } else if settings.variables.get("persisted_globals_load").is_some_and(|value| !is_on(value)) {
        ("persisted_globals_load is OFF", "remove that line from its option file, and restart mysqld")
    } else {
        return None;
    };
    let what = format!(
        "its agent does not start mysqld, and {why}, so it could come up writable beside the primary"
    );
    Some(Danger { check: "closed-start", what, hint })
}

fn semi_sync(plugins: &BTreeMap<String, String>, files: bool, found: &mut Findings) {
    let active =
        |side: [&str; 2]| side.iter().any(|name| plugins.get(*name).is_some_and(|status| status == "ACTIVE"));
    let source = active(["rpl_semi_sync_source", "rpl_semi_sync_master"]);
    let replica = active(["rpl_semi_sync_replica", "rpl_semi_sync_slave"]);
    let check = "semi-sync";
    if source && replica {
        found.ok(check, "the semi-sync plugins are loaded");
    } else if files {
        found.ok(check, "the semi-sync plugins are installed, and the agent loads them when needed");
    } else {
        found.add(
            check,
            Level::Error,
            "the semi-sync plugins are neither loaded nor in the server's plugin_dir",
            "install the server's package that holds semisync_source.so and semisync_replica.so",
        );
    }
}
