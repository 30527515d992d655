//! Doctor checks specific to MariaDB.

use super::{Findings, rights};
use std::collections::BTreeSet;
use xenon_api::Level;
use xenon_plan::{HostError, ServerSettings};

/// Checks the plugins, GTID domains and accounts of a MariaDB server.
pub fn server(settings: &ServerSettings, found: &mut Findings) {
    let variables = &settings.variables;
    if !settings.plugins.contains_key("metadata_lock_info") {
        found.add(
            "lock-holders",
            Level::Warn,
            "the plugin metadata_lock_info is not loaded: a client's lock here would hold up a failover until it is released",
            "install the package that has metadata_lock_info.so, then INSTALL SONAME 'metadata_lock_info'",
        );
    }
    let has = |name: &str, value: &str| variables.get(name).is_some_and(|found| found == value);
    if has("thread_handling", "pool-of-threads") && has("extra_port", "0") {
        found.add(
            "thread-pool",
            Level::Warn,
            "the agent's statements share the thread pool with clients: a primary that is cut off can serve old data \
             for several seconds, and commits can stall for minutes while replicas reconnect",
            "put extra_port = 3307 and extra_max_connections = 4 into [mysqld], then run: xenoncli rolling restart",
        );
    }
    domains(variables.get("gtid_binlog_pos").map(String::as_str).unwrap_or_default(), found);
    rights::administrator(settings, found);
}

/// Warns about multiple GTID domains, because transactions are ordered only within a domain.
fn domains(position: &str, found: &mut Findings) {
    let domains: BTreeSet<&str> =
        position.split(',').filter_map(|last| last.trim().split('-').next()).collect();
    let domains: Vec<&str> = domains.into_iter().filter(|domain| !domain.is_empty()).collect();
    if domains.len() > 1 {
        found.add(
            "gtid-domain",
            Level::Warn,
            format!(
                "the binary log has transactions of {} domains ({}): elections compare one, and rows of the others can \
                 be missing on a new primary",
                domains.len(),
                domains.join(", ")
            ),
            "write with one gtid_domain_id, the same on every server; old domains leave the position with FLUSH BINARY \
             LOGS DELETE_DOMAIN_ID = (…)",
        );
    }
}

/// Reports on mariadb-backup. `tool` is its version, or the reason why it is unavailable.
pub fn backup_tool(tool: &Result<String, HostError>, found: &mut Findings) {
    let check = "backup-tool";
    match tool {
        Ok(version) => found.ok(check, format!("mariadb-backup {version} is installed")),
        Err(why) => found.add(
            check,
            Level::Warn,
            why.clone(),
            "install it on every node: without it, rebuilds and backups use the slower logical copy",
        ),
    }
}

/// Reports required options that are missing from the option file of a server that the agent does not start.
pub fn start(lacks: &[&str], found: &mut Findings) {
    let check = "closed-start";
    if lacks.is_empty() {
        return found.ok(check, "the option file has the server start read-only, without replication");
    }
    found.add(
        check,
        Level::Error,
        format!(
            "the agent does not start this server, and the option file lacks {}: after a restart it could accept \
             writes as a second primary, or lose acknowledged transactions",
            lacks.join(", ")
        ),
        "add these options to [mysqld]; MariaDB cannot persist variables",
    );
}

#[cfg(test)]
mod tests {
    use super::super::CheckContext;
    use super::*;

    fn good() -> ServerSettings {
        let variables = [
            ("version", "10.11.19-MariaDB"),
            ("gtid_strict_mode", "ON"),
            ("gtid_binlog_pos", "0-1-250"),
            ("server_id", "7"),
            ("log_bin", "ON"),
            ("binlog_format", "ROW"),
            ("binlog_checksum", "CRC32"),
            ("log_slave_updates", "ON"),
            ("rpl_semi_sync_master_wait_point", "AFTER_SYNC"),
            ("sync_binlog", "1"),
            ("innodb_flush_log_at_trx_commit", "1"),
            ("innodb_doublewrite", "ON"),
            ("relay_log_recovery", "OFF"),
            ("sync_relay_log", "10000"),
            ("slave_parallel_threads", "8"),
            ("extra_port", "0"),
        ];
        ServerSettings {
            variables: variables
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
            plugins: [("metadata_lock_info".to_owned(), "ACTIVE".to_owned())].into(),
            grants: vec!["GRANT ALL PRIVILEGES ON *.* TO `xenon`@`localhost` WITH GRANT OPTION".to_owned()],
            ..ServerSettings::default()
        }
    }

    fn failed_checks(settings: &ServerSettings, leads: bool) -> Vec<(String, Level)> {
        let check_context = CheckContext {
            leads,
            agent_purges: true,
            agent_starts: true,
            has_applier_memory: true,
            now_s: 0,
        };
        let mut found = Findings::default();
        super::super::server(settings, None, &check_context, &mut found);
        assert!(found.0.iter().all(|(_, level, _, hint)| (*level == Level::Ok) == hint.is_empty()));
        let bad = found.0.into_iter().filter(|(_, level, ..)| *level != Level::Ok);
        bad.map(|(check, level, ..)| (check, level)).collect()
    }

    #[test]
    fn checks_mariadb_settings() {
        assert_eq!(failed_checks(&good(), true), []);
        let blind = ServerSettings { plugins: Default::default(), ..good() };
        assert_eq!(failed_checks(&blind, true), [("lock-holders".to_owned(), Level::Warn)]);
        for (name, value, check, leads, level) in [
            ("gtid_strict_mode", "OFF", "gtid-strict-mode", false, Level::Error),
            ("gtid_binlog_pos", "0-1-250,3-1-4", "gtid-domain", false, Level::Warn),
            ("server_id", "0", "server-id", false, Level::Error),
            ("log_bin", "OFF", "binlog", false, Level::Error),
            ("binlog_format", "MIXED", "binlog-format", false, Level::Error),
            ("binlog_checksum", "NONE", "binlog-checksum", false, Level::Warn),
            ("log_slave_updates", "OFF", "replica-updates", false, Level::Error),
            ("rpl_semi_sync_master_wait_point", "AFTER_COMMIT", "semi-sync", true, Level::Error),
            ("sync_binlog", "0", "sync-binlog", false, Level::Warn),
            ("innodb_flush_log_at_trx_commit", "2", "flush-at-commit", true, Level::Error),
            ("innodb_doublewrite", "OFF", "doublewrite", true, Level::Warn),
            ("relay_log_recovery", "ON", "relay-log-recovery", true, Level::Warn),
            ("slave_parallel_threads", "0", "applier-threads", false, Level::Warn),
            ("thread_handling", "pool-of-threads", "thread-pool", false, Level::Warn),
            ("relay_log_purge", "OFF", "relay-log-purge", false, Level::Warn),
            ("max_binlog_total_size", "1073741824", "binlog-space", false, Level::Warn),
        ] {
            let mut settings = good();
            settings.variables.insert(name.to_owned(), value.to_owned());
            assert_eq!(failed_checks(&settings, leads), [(check.to_owned(), level)], "{name}={value}");
        }
        let mut by_hand = good();
        by_hand.variables.insert("rpl_semi_sync_master_wait_point".to_owned(), "AFTER_COMMIT".to_owned());
        assert_eq!(failed_checks(&by_hand, false), [], "no restart is needed for what the agent sets");
    }

    #[test]
    fn required_privileges_depend_on_version() {
        let mut settings = good();
        let list = "SELECT, DROP, RELOAD, SHUTDOWN, PROCESS, SUPER, LOCK TABLES, REPLICATION SLAVE, CREATE USER, \
                    READ_ONLY ADMIN, INSERT, EVENT";
        settings.grants = vec![format!("GRANT {list} ON *.* TO `xenon`@`localhost` WITH GRANT OPTION")];
        assert_eq!(failed_checks(&settings, true), []);
        settings.variables.insert("version".to_owned(), "11.8.9-MariaDB".to_owned());
        assert_eq!(
            failed_checks(&settings, true),
            [("admin-rights".to_owned(), Level::Error)],
            "SUPER has less in it there"
        );
    }

    #[test]
    fn reports_unsafe_external_start_and_missing_tool() {
        let mut found = Findings::default();
        start(&["read_only = ON"], &mut found);
        backup_tool(&Err("mariadb-backup is not on PATH".into()), &mut found);
        start(&[], &mut found);
        backup_tool(&Ok("10.11.19-MariaDB".to_owned()), &mut found);
        let levels: Vec<Level> = found.0.iter().map(|(_, level, ..)| *level).collect();
        assert_eq!(levels, [Level::Error, Level::Warn, Level::Ok, Level::Ok]);
    }
}
