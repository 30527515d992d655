//! Doctor checks specific to MySQL 5.7.

use super::Findings;
use xenon_api::Level;
use xenon_dialect::ServerVersion;
use xenon_plan::{HostError, ServerSettings};

const FINAL_RELEASE: &str = "5.7.44";

/// Must run after the checks that 5.7 shares with later versions.
pub(super) fn server(settings: &ServerSettings, found: &mut Findings) {
    // 5.7 has no CLONE.
    found.0.retain(|(check, ..)| check != "clone");
    let version = settings.variables.get("version").map(String::as_str).unwrap_or_default();
    if ServerVersion::parse(version) < ServerVersion::parse(FINAL_RELEASE) {
        found.add(
            "mysql-release",
            Level::Warn,
            format!("MySQL {version} lacks bug fixes that later releases of 5.7 have"),
            format!("install {FINAL_RELEASE}, the last one, on the replicas first; then plan to leave 5.7"),
        );
    } else {
        found.ok("mysql-release", format!("MySQL {version} is the last release of 5.7"));
    }
}

/// Reports on xtrabackup. `tool` is its version, or the reason why it is unavailable.
pub fn backup_tool(tool: &Result<String, HostError>, found: &mut Findings) {
    let check = "backup-tool";
    let hint = "install Percona XtraBackup 2.4 on every node: without it, rebuilds and backups use the slower logical copy";
    match tool {
        Ok(version) if version.starts_with("2.4.") => {
            found.ok(check, format!("xtrabackup {version} is installed"));
        }
        Ok(version) => found.add(
            check,
            Level::Warn,
            format!("xtrabackup {version} is installed, which does not copy MySQL 5.7"),
            hint,
        ),
        Err(why) => found.add(check, Level::Warn, why.clone(), hint),
    }
}

#[cfg(test)]
mod tests {
    use super::super::{CheckContext, variables};
    use super::*;

    fn settings(version: &str, repository: &str) -> ServerSettings {
        let variables = [
            ("version", version),
            ("binlog_checksum", "NONE"),
            ("master_info_repository", repository),
            ("relay_log_info_repository", "TABLE"),
        ];
        ServerSettings {
            variables: variables.iter().map(|(a, b)| ((*a).to_owned(), (*b).to_owned())).collect(),
            ..ServerSettings::default()
        }
    }

    fn failed_checks(settings: &ServerSettings) -> Vec<(String, Level)> {
        let mut found = Findings::default();
        found.add("clone", Level::Warn, "the CLONE plugin is not installed", "install it");
        let check_context = CheckContext {
            leads: true,
            agent_purges: true,
            agent_starts: true,
            has_applier_memory: true,
            now_s: 0,
        };
        variables::check(settings, &check_context, &mut found);
        server(settings, &mut found);
        assert!(found.0.iter().all(|(.., hint)| !hint.contains("PERSIST")));
        let bad = found.0.into_iter().filter(|(_, level, ..)| matches!(level, Level::Warn | Level::Error));
        bad.map(|(check, level, ..)| (check, level)).filter(|(check, _)| check != "binlog-checksum").collect()
    }

    #[test]
    fn an_old_release_and_positions_in_files_are_named() {
        assert_eq!(failed_checks(&settings("5.7.44-log", "TABLE")), []);
        assert_eq!(failed_checks(&settings("5.7.41", "TABLE")), [("mysql-release".to_owned(), Level::Warn)]);
        let files = failed_checks(&settings("5.7.44", "FILE"));
        assert_eq!(files, [("replication-positions".to_owned(), Level::Error)]);
    }

    #[test]
    fn requires_xtrabackup_2_4() {
        let level = |tool: Result<&str, &str>| {
            let mut found = Findings::default();
            backup_tool(&tool.map(str::to_owned).map_err(HostError::from), &mut found);
            found.0[0].1
        };
        assert_eq!(level(Ok("2.4.29")), Level::Ok);
        assert_eq!([level(Ok("8.0.35-30")), level(Err("it is not on PATH"))], [Level::Warn; 2]);
    }
}
