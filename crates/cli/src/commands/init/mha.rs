//! `xenoncli init --from-mha`: converts this host's settings in an MHA application file.

use super::InitArguments;
use super::mha_file::{self, DEFAULTS, Entry};
use crate::failure::{Failure, Outcome};
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use xenon_config::Secret;

/// The file that MHA reads before every application file.
const GLOBAL_FILE: &str = "/etc/masterha_default.cnf";
const MYSQL_PORT: u16 = 3306;
/// The priority of a `candidate_master`. The default is 1.
const CANDIDATE_PRIORITY: u32 = 2;
/// MHA does not limit its scripts, and a power-off that waits for confirmation can outlast Xenon's default.
const FENCE_TIMEOUT_S: u64 = 120;

#[derive(Serialize)]
pub(super) struct Omitted {
    key: String,
    place: String,
    reason: &'static str,
}

/// The imported settings that have no option of `init`, and the notes for the operator.
#[derive(Default)]
pub(super) struct Import {
    pub(super) priority: Option<u32>,
    pub(super) sections: Vec<(&'static str, Value)>,
    pub(super) omitted: Vec<Omitted>,
    pub(super) warnings: Vec<String>,
    other_hosts: Vec<String>,
    /// A script runs as part of fencing.
    fences: bool,
    /// The keys of the `mha` section.
    script_keys: Map<String, Value>,
}

/// The effective settings of one server, by key.
type Settings<'a> = BTreeMap<&'a str, &'a Entry>;

impl Import {
    /// Reads the file and fills the accounts and the port into `arguments`.
    pub(super) fn read(path: &Path, arguments: &mut InitArguments) -> Outcome<Self> {
        let global =
            arguments.mha_defaults.as_deref().or(Some(Path::new(GLOBAL_FILE)).filter(|it| it.exists()));
        let mut entries = global.map(mha_file::read).transpose()?.unwrap_or_default();
        entries.retain(|entry| entry.section == DEFAULTS);
        entries.extend(mha_file::read(path)?);
        let mut servers = servers(&entries)?;
        let own = servers.remove(own_server(&servers, arguments, path)?);
        let mut import = Self { other_hosts: hosts(&servers), ..Self::default() };
        // The keys are sorted, so no_master overrides candidate_master.
        for entry in own.values() {
            import.convert(entry, arguments)?;
        }
        for entry in entries.iter().filter(|it| it.section.starts_with("binlog") && it.key == "hostname") {
            import.omit(entry, "binlog servers are not used: a replica has every acknowledged commit");
        }
        let mut keys = std::mem::take(&mut import.script_keys);
        if keys.contains_key("report-script") {
            keys.insert(
                "conf".to_owned(),
                json!(std::path::absolute(path).unwrap_or_default().to_string_lossy()),
            );
        }
        import.fences =
            keys.contains_key("shutdown-script") || keys.contains_key("master-ip-failover-script");
        if import.fences {
            // MHA aborts a failover when either script fails.
            let failover = json!({"on-fence-failure": "wait", "fence-timeout": FENCE_TIMEOUT_S * 1000});
            import.sections.push(("failover", failover));
        }
        if !keys.is_empty() {
            import.sections.push(("mha", keys.into()));
        }
        Ok(import)
    }

    fn convert(&mut self, entry: &Entry, arguments: &mut InitArguments) -> Outcome {
        let text = || match entry.value.contains(char::REPLACEMENT_CHARACTER) {
            true => Err(entry.invalid("is not valid UTF-8; save the file as UTF-8")),
            false => Ok(entry.value.clone()),
        };
        match entry.key.as_str() {
            "hostname" | "ip"
                if arguments.address.as_ref().is_some_and(|it| it.eq_ignore_ascii_case(&entry.value)) => {}
            "port" => arguments.mysql_port = entry.port()?,
            "user" => arguments.mysqluser = text()?,
            "repl_user" => arguments.repluser = text()?,
            "password"
                if arguments.mysqlpwd.is_none()
                    && arguments.mysqlpwd_file.is_none()
                    && !arguments.mysqlpwd_stdin =>
            {
                arguments.imported_password = Some(self.password(entry, text()?));
            }
            "repl_password"
                if arguments.replpwd.is_none()
                    && arguments.replpwd_file.is_none()
                    && !arguments.replpwd_stdin =>
            {
                arguments.generated = Some(super::check_password_length(self.password(entry, text()?))?);
            }
            "candidate_master" | "no_master" if entry.section == DEFAULTS => {
                self.omit(entry, "MHA ignores it in [server default]")
            }
            "candidate_master" => self.priority = entry.flag()?.then_some(CANDIDATE_PRIORITY),
            "no_master" => self.priority = entry.flag()?.then_some(0).or(self.priority),
            "master_ip_failover_script" if arguments.vip.is_some() => self.omit(entry, "--vip replaces it"),
            "master_ip_failover_script" | "shutdown_script" | "report_script" => {
                let program = Path::new(entry.value.split_whitespace().next().unwrap_or_default());
                if program.is_absolute() && !program.is_file() {
                    self.warn(entry, "is not installed on this host; every node needs a copy");
                }
                self.keep(entry, text()?);
            }
            "ssh_user" | "ssh_options" | "master_pid_file" => self.keep(entry, text()?),
            "ssh_port" => self.keep(entry, entry.port()?),
            key => self.omit(entry, reason(key)),
        }
        Ok(())
    }

    fn password(&mut self, entry: &Entry, text: String) -> Secret {
        if text.ends_with(['"', '\'']) || text.contains(char::is_whitespace) {
            self.warn(
                entry,
                "is taken literally, including a final quote and anything after a space; check that it is the account's",
            );
        }
        Secret::from(text)
    }

    fn keep(&mut self, entry: &Entry, value: impl Into<Value>) {
        if entry.section != DEFAULTS {
            self.warn(
                entry,
                "was set for this server only; this node will use it for whichever host it replaces",
            );
        }
        self.script_keys.insert(entry.key.replace('_', "-"), value.into());
    }

    fn omit(&mut self, entry: &Entry, reason: &'static str) {
        self.omitted.push(Omitted { key: entry.key.clone(), place: entry.place.clone(), reason });
    }

    fn warn(&mut self, entry: &Entry, text: &str) {
        self.warnings.push(format!("{}: warning: {} {text}", entry.place, entry.key));
    }

    pub(super) fn summary(&self) -> String {
        let mut text = String::from(if self.omitted.is_empty() {
            "All settings were imported."
        } else {
            "Not imported:"
        });
        for Omitted { key, place, reason } in &self.omitted {
            text += &format!("\n  {key} ({place}): {reason}");
        }
        if self.fences {
            text += &format!(
                "\nUnlike MHA, the agent kills the fencing scripts after {FENCE_TIMEOUT_S} s, and tries again. If they \
                 need longer, raise failover.fence-timeout."
            );
        }
        if !self.other_hosts.is_empty() {
            text += &format!("\nImport the same file on: {}", self.other_hosts.join(", "));
        }
        text
    }
}

fn servers(entries: &[Entry]) -> Outcome<Vec<Settings<'_>>> {
    let mut seen = BTreeSet::from([DEFAULTS]);
    let firsts =
        entries.iter().filter(|entry| entry.section.starts_with("server") && seen.insert(&entry.section));
    firsts
        .map(|first| {
            let defaults = entries.iter().filter(|entry| entry.section == DEFAULTS);
            let own = entries.iter().filter(|entry| entry.section == first.section);
            let mut settings = Settings::new();
            settings.extend(defaults.chain(own).map(|entry| (entry.key.as_str(), entry)));
            settings.retain(|_, entry| !entry.value.is_empty());
            match settings.contains_key("hostname") {
                true => Ok(settings),
                false => Err(first.invalid(&format!("is in [{}], which has no hostname", first.section))),
            }
        })
        .collect()
}

fn hosts(servers: &[Settings]) -> Vec<String> {
    servers.iter().filter_map(|server| Some(server.get("hostname")?.value.clone())).collect()
}

/// Returns the index of the server that `--address` names. `--mysql-port` selects among several on one host.
fn own_server(servers: &[Settings], arguments: &InitArguments, path: &Path) -> Outcome<usize> {
    let address = arguments.address.as_deref().unwrap_or_default();
    let mut found = Vec::new();
    for (index, server) in servers.iter().enumerate() {
        if ["hostname", "ip"]
            .iter()
            .filter_map(|key| server.get(key))
            .any(|it| it.value.eq_ignore_ascii_case(address))
        {
            found.push((index, server.get("port").map_or(Ok(MYSQL_PORT), |entry| entry.port())?));
        }
    }
    let hint = match found.as_slice() {
        [] if servers.is_empty() => {
            "name the application file, which has [server1], [server2] and so on".to_owned()
        }
        [] => format!("--address with one of {}", hosts(servers).join(", ")),
        [(index, _)] if arguments.mysql_port == MYSQL_PORT => return Ok(*index),
        _ => match found.iter().find(|(_, port)| *port == arguments.mysql_port) {
            Some((index, _)) => return Ok(*index),
            None => "--mysql-port with the port that the file gives for this server".to_owned(),
        },
    };
    Err(Failure::new(format!("{} has no matching server at {address}", path.display())).hint(hint).usage())
}

/// Returns why a setting is not imported, or what replaces it.
fn reason(key: &str) -> &'static str {
    match key {
        "password" | "repl_password" => "the command line gives another password",
        "hostname" | "ip" | "ssh_host" | "ssh_ip" => "scripts receive the host of --address",
        "node_label" => "use --name",
        "manager_workdir" | "remote_workdir" => "the agent uses raft.meta-datadir",
        "manager_log" | "log_level" => "the agent logs to standard error; see log.level",
        "master_binlog_dir" => "the agent asks the server",
        "ping_interval" | "ping_type" => "see mysql.ping-timeout and raft.election-timeout",
        "secondary_check_script" => "a majority of the agents must agree that the primary is lost",
        "master_ip_online_change_script" => "a switchover moves the address as a failover does",
        "init_conf_load_script" => "it was not run, so its settings are missing; see mysql.passwd-file",
        "ignore_fail" => "a failover needs a majority, not every server",
        "check_repl_delay" | "latest_priority" => "the most recent replica is elected",
        "check_repl_filter" => "xenoncli doctor reports replication filters",
        "multi_tier_slave" => "all members replicate from the primary",
        "skip_reset_slave" | "use_gtid_auto_pos" | "disable_log_bin" | "handle_raw_binlog"
        | "client_bindir" | "client_libdir" => "the agent manages replication itself, with GTIDs",
        "ssh_connection_timeout" | "skip_init_ssh_check" => "agents do not log in with SSH",
        _ => "unknown MHA parameter",
    }
}
