//! The rules of `xenoncli doctor`: they turn the facts that an agent has collected into findings with hints.

pub mod connectivity;
pub mod encryption;
mod host_facts;
mod machine;
pub mod mariadb;
pub mod mysql57;
pub mod node_status;
pub mod passwords;
pub mod production;
pub mod rights;
mod series;
pub mod slow_replicas;
#[cfg(test)]
mod tests;
pub mod variables;

pub use host_facts::{APPARMOR_LOCAL, APPARMOR_PROFILE, Content, DiskUsage, Host};
pub use machine::{host, network_security};

use std::collections::BTreeMap;
use xenon_api::Level;
use xenon_plan::ServerSettings;
use xenon_plan::UnsafeSetting;

/// One node's findings in order, each as (check, level, text, hint).
#[derive(Debug, Default)]
pub struct Findings(pub Vec<(String, Level, String, String)>);

impl Findings {
    /// Adds a check that has passed.
    pub fn ok(&mut self, check: &str, text: impl Into<String>) {
        self.add(check, Level::Ok, text, "");
    }

    /// Adds a finding, with a hint that says what to do.
    pub fn add(&mut self, check: &str, level: Level, text: impl Into<String>, hint: impl Into<String>) {
        self.0.push((check.to_owned(), level, text.into(), hint.into()));
    }

    /// Clears the shared-disk warning, which is unavoidable when all nodes run on one machine, as in the playground.
    pub fn allow_shared_disk(&mut self) {
        for (check, level, _, hint) in &mut self.0 {
            if *level == Level::Warn && check == "own-disk" {
                *level = Level::Ok;
                hint.clear();
            }
        }
    }

    /// Adds an `Ok` finding if `good`, and otherwise a finding of `level`.
    fn is(&mut self, check: &str, good: bool, level: Level, text: String, hint: &str) {
        if good { self.ok(check, text) } else { self.add(check, level, text, hint) }
    }
}

/// Facts about the node that the checks need in addition to the server settings.
pub struct CheckContext {
    /// The node is the leader.
    pub leads: bool,
    /// The agent purges binary logs.
    pub agent_purges: bool,
    /// The agent starts mysqld.
    pub agent_starts: bool,
    /// The host has enough memory for many applier threads.
    pub has_applier_memory: bool,
    /// The time in Unix seconds.
    pub now_s: i64,
}

fn is_on(value: &str) -> bool {
    value.eq_ignore_ascii_case("ON") || value == "1"
}

/// Checks the server's variables, plugins and privileges.
pub fn server(
    settings: &ServerSettings,
    host: Option<&Host>,
    check_context: &CheckContext,
    found: &mut Findings,
) {
    if settings.password_days > 0 {
        found.add(
            "admin-password",
            Level::Error,
            format!(
                "the password of mysql.admin expires {} days after it was set, which will lock the agents out",
                settings.password_days
            ),
            "on the primary, as an administrator: ALTER USER … PASSWORD EXPIRE NEVER for that account",
        );
    }
    series::check(settings, found);
    variables::check(settings, check_context, found);
    if settings.dialect().is_mariadb() {
        return mariadb::server(settings, found);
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
        "install the server's package that holds mysql_clone.so, or a backup tool: without them, a rebuild makes a slower logical copy",
    );
    if let Some(danger) = writable_start(settings).filter(|_| !check_context.agent_starts) {
        found.add(danger.check, Level::Error, danger.what, danger.hint);
    }
    if settings.dialect().is_mysql57() {
        mysql57::server(settings, found);
    }
    rights::administrator(settings, found);
}

/// L5: returns why this MySQL server could come up writable unless its agent starts it.
pub fn writable_start(settings: &ServerSettings) -> Option<UnsafeSetting> {
    let (why, hint) = if settings.dialect().is_mysql57() {
        (
            "MySQL 5.7 cannot persist variables",
            "remove mysql.monitor-disabled, so that the agent starts mysqld",
        )
    } else if settings.variables.get("persisted_globals_load").is_some_and(|value| !is_on(value)) {
        ("persisted_globals_load is OFF", "remove that line from its option file, and restart mysqld")
    } else {
        return None;
    };
    let what =
        format!("its agent does not start mysqld, and {why}, so it could start as a second writable server");
    Some(UnsafeSetting { check: "closed-start", what, hint })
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
