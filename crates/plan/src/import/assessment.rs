//! Decides whether a source can be imported into one node, before anything changes.

use super::settings::{self, Difference, NodeSettings};
use super::{LISTED_MAX, Obstacle, Risk, plugins};
use crate::brief;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use xenon_dialect::{Dialect, Series};
use xenon_gtid::mariadb::server_of;
use xenon_gtid::{GtidSet, Uuid};

/// The source must keep its binary logs at least until a copy has ended.
const RETENTION_MIN_S: u64 = 3_600;
const RETENTION_ADVISED_S: u64 = 86_400;

/// Without some of these, the server hides objects instead of reporting an error.
const TO_COPY: [&str; 8] =
    ["SELECT", "RELOAD", "PROCESS", "LOCK TABLES", "SHOW VIEW", "EVENT", "TRIGGER", "REPLICATION SLAVE"];

/// The settings and contents of a source, or of a node's server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImportFacts {
    /// The family and version.
    pub dialect: Dialect,
    /// The global variables, with names in lower case.
    pub variables: BTreeMap<String, String>,
    /// The variables that an option or a statement has set, if the server says so.
    pub chosen: Option<BTreeSet<String>>,
    /// The offsets of the effective time zone at [`settings::zone_samples`], in seconds.
    pub zone_offsets: Vec<i32>,
    /// The time zone tables are filled.
    pub has_zone_tables: bool,
    /// Amazon RDS: the hours for which the service keeps binary logs; 0 until somebody sets them.
    pub rds_retention_hours: Option<u64>,
    /// The executed GTIDs.
    pub executed: GtidSet,
    /// The GTIDs whose binary logs are gone. MariaDB does not report them.
    pub purged: GtidSet,
    /// The global privileges of the account that has asked.
    pub privileges: BTreeSet<String>,
    /// The filters of the binary log; empty without any.
    pub filters: String,
    /// The server from which it replicates, if a channel runs.
    pub replicates_from: Option<String>,
    /// The number of nodes in its Galera cluster; 0 without Galera.
    pub galera_nodes: u32,
    /// The accounts and roles, without the server's own.
    pub accounts: Vec<ImportAccount>,
    /// The active authentication plugins, each with its library unless it is built in.
    pub plugins: BTreeMap<String, Option<String>>,
    /// The definers of views and stored programs that are no account.
    pub missing_definers: Vec<String>,
    /// The databases that have content, or the first of them.
    pub databases: Vec<String>,
    /// The estimated size of the rows, in bytes.
    pub row_bytes: u64,
    /// The estimated size of the secondary indexes, in bytes.
    pub index_bytes: u64,
}

/// An account or a role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImportAccount {
    /// The user name.
    pub user: String,
    /// The host pattern. It is empty for a MariaDB role.
    pub host: String,
    /// The authentication plugin.
    pub plugin: String,
}

impl fmt::Display for ImportAccount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "'{}'@'{}'", self.user, self.host)
    }
}

impl ImportAccount {
    /// Returns whether every installation from a package has this account.
    pub fn is_packaged(&self) -> bool {
        self.host == "localhost" && ["root", "mysql", "debian-sys-maint"].contains(&self.user.as_str())
    }

    /// Returns whether a login over TCP matches only by a host name. The packages' own accounts use the socket.
    pub(super) fn needs_name_lookup(&self) -> bool {
        let has_name = self.host.contains(char::is_alphabetic) && !self.host.contains(':');
        has_name
            && !self.is_packaged()
            && !super::is_provider_account(&self.user)
            && !self.plugin.ends_with("_socket")
    }
}

/// The verdict on a source and one node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Assessment {
    /// The reasons for a refusal.
    pub obstacles: Vec<Obstacle>,
    /// The reasons for a refusal that the operator can accept.
    pub risks: Vec<Risk>,
    /// The lines of an option file that give the node the source's settings.
    pub option_lines: Vec<String>,
    /// Notes for the operator.
    pub notes: Vec<String>,
    /// M2: the account can close and open the source.
    pub is_controllable: bool,
    /// M5: the source can follow the cluster.
    pub has_way_back: bool,
}

impl ImportFacts {
    /// Returns a variable's value, or an empty text if the server lacks it.
    pub fn variable(&self, name: &str) -> &str {
        self.variables.get(name).map_or("", String::as_str)
    }

    fn series(&self) -> Series {
        let (major, minor) = self.dialect.version.series();
        Series { mariadb: self.dialect.is_mariadb(), major, minor }
    }

    pub(super) fn lacks<'a>(&self, wanted: &[&'a str]) -> Vec<&'a str> {
        if self.privileges.contains("ALL PRIVILEGES") {
            return Vec::new();
        }
        wanted.iter().copied().filter(|name| !self.privileges.contains(*name)).collect()
    }

    /// Returns the privileges that the import needs and the account lacks.
    pub fn missing_privileges(&self) -> Vec<&'static str> {
        let mut wanted = TO_COPY.to_vec();
        if self.dialect.has_monitor_privileges() {
            wanted.extend(["BINLOG MONITOR", "SLAVE MONITOR"]);
        } else {
            wanted.push("REPLICATION CLIENT");
        }
        if self.dialect.has_dynamic_privileges() {
            wanted.push("XA_RECOVER_ADMIN");
        }
        self.lacks(&wanted)
    }

    /// Returns the privileges that closing the server and changing its source would still need.
    fn missing_for_control(&self) -> Vec<&'static str> {
        if self.dialect.has_monitor_privileges() {
            return self.lacks(&["SUPER", "READ_ONLY ADMIN", "CONNECTION ADMIN", "REPLICATION SLAVE ADMIN"]);
        }
        let narrow = self.lacks(&["SYSTEM_VARIABLES_ADMIN", "CONNECTION_ADMIN", "REPLICATION_SLAVE_ADMIN"]);
        if narrow.is_empty() { narrow } else { self.lacks(&["SUPER"]) }
    }

    /// Returns the age at which binary logs expire, or 0 if they never do.
    fn retention_s(&self) -> u64 {
        super::retention_s(self.variable("binlog_expire_logs_seconds"), self.variable("expire_logs_days"))
    }

    /// Extends a remedy if the account may be that of a managed service, which allows no `SET GLOBAL`.
    fn remedy(&self, setting: &str, on_own_server: &str) -> String {
        if self.rds_retention_hours.is_some() {
            return format!("in the settings or the parameter group of the RDS instance: {setting}");
        }
        if self.missing_for_control().is_empty() {
            return on_own_server.to_owned();
        }
        format!("{on_own_server} (on a managed service, in the provider's settings: {setting})")
    }

    fn has_account(&self, account: &ImportAccount) -> bool {
        self.accounts.iter().any(|own| own.user == account.user && own.host == account.host)
    }
}

/// Judges the import of `source` into the server of one node. `agent_user` is that node's `mysql.admin`.
pub fn assess(source: &ImportFacts, node: &ImportFacts, agent_user: &str) -> Assessment {
    let mut found = Assessment::default();
    found.check_versions(source, node);
    found.check_privileges(source);
    // Without these, the other facts are incomplete or cannot be compared.
    if !found.obstacles.is_empty() {
        return found;
    }
    found.check_binary_log(source);
    found.check_identity(source, node);
    found.check_accounts(source, node, agent_user);
    found.check_data(source, node);
    found.check_control(source, node);
    found.compare_settings(source, node);
    found
}

impl Assessment {
    /// Adds an obstacle.
    pub fn refuse(&mut self, what: impl Into<String>, remedy: impl Into<String>) {
        self.obstacles.push(Obstacle { what: what.into(), remedy: remedy.into() });
    }

    fn check_versions(&mut self, source: &ImportFacts, node: &ImportFacts) {
        let (old, new) = (source.series(), node.series());
        let what = format!("the source runs {old}, and the node {new}");
        if old.mariadb != new.mariadb {
            self.refuse(what, "MySQL and MariaDB cannot follow each other; load a dump instead");
        } else if new.is_too_old_for(old) {
            self.refuse(what, format!("install {old} or the next series on the nodes"));
        } else if let Some(between) = old.skipped_before(new) {
            self.refuse(
                what,
                format!("replication cannot skip a series; import into {between}, and upgrade"),
            );
        }
    }

    fn check_privileges(&mut self, source: &ImportFacts) {
        let missing = source.missing_privileges().join(", ");
        if !missing.is_empty() {
            self.refuse(
                format!("the source's account lacks {missing}"),
                format!("on the source: GRANT {missing} ON *.* TO that account"),
            );
        }
    }

    fn check_binary_log(&mut self, source: &ImportFacts) {
        if source.variable("log_bin") != "ON" {
            self.refuse(
                "the source has no binary log",
                source.remedy("enable automated backups", "set log_bin in its option file, and restart it"),
            );
        }
        if source.dialect.has_gtid_sets() && source.variable("gtid_mode") != "ON" {
            self.refuse(
                format!("the source's gtid_mode is {}", source.variable("gtid_mode")),
                source.remedy("enforce_gtid_consistency = ON and gtid_mode = ON", "run these on the source and its replicas, each on all before the next, and add both settings to \
                 their option files: SET GLOBAL enforce_gtid_consistency = ON; SET GLOBAL gtid_mode = OFF_PERMISSIVE; \
                 SET GLOBAL gtid_mode = ON_PERMISSIVE; SET GLOBAL gtid_mode = ON;"),
            );
        }
        if source.variable("binlog_format") != "ROW" {
            self.refuse(
                format!("the source's binlog_format is {}", source.variable("binlog_format")),
                source.remedy("binlog_format = ROW", "on the source: SET GLOBAL binlog_format = ROW, also in its option file, and let its clients reconnect"),
            );
        }
        if !source.filters.is_empty() {
            self.refuse(
                format!("the source's binary log leaves out databases ({})", source.filters),
                "remove binlog-do-db and binlog-ignore-db from its option file, and restart it",
            );
        }
        let logs_applied = ["log_slave_updates", "log_replica_updates"].map(|name| source.variable(name));
        if source.galera_nodes > 0
            && (source.variable("wsrep_gtid_mode") != "ON" || !logs_applied.contains(&"ON"))
        {
            self.refuse(
                "the source is a Galera node that does not log all transactions with the same GTIDs as the others",
                "set wsrep_gtid_mode = ON and log_slave_updates = ON on its nodes, and restart them one by one",
            );
        }
        self.check_retention(source);
        if let Some(upstream) = &source.replicates_from {
            self.refuse(
                format!("the source replicates from {upstream}, and would go on writing after the cutover"),
                "name the server that takes the writes, or stop that replication",
            );
        }
    }

    fn check_retention(&mut self, source: &ImportFacts) {
        let (retention_s, remedy) = match (source.rds_retention_hours, source.retention_s()) {
            (Some(hours), _) => (
                hours.saturating_mul(3_600),
                "on the source: CALL mysql.rds_set_configuration('binlog retention hours', 24)".to_owned(),
            ),
            (None, 0) => return,
            (None, seconds) => {
                let setting = format!("binlog_expire_logs_seconds = {RETENTION_ADVISED_S}");
                (seconds, source.remedy(&setting, &format!("on the source: SET GLOBAL {setting}")))
            }
        };
        let expiry = format!("the source deletes binary logs after {retention_s} s");
        if retention_s < RETENTION_MIN_S {
            self.refuse(expiry, remedy);
        } else if retention_s < RETENTION_ADVISED_S {
            self.notes.push(format!("{expiry}, so the copy must end within that time"));
        }
    }

    fn check_identity(&mut self, source: &ImportFacts, node: &ImportFacts) {
        let id = node.variable("server_id");
        // A MariaDB replica skips the transactions that carry its own server_id.
        let has_written = |uuid: Uuid| server_of(&uuid).is_some_and(|(_, writer)| writer.to_string() == id);
        if source.variable("server_id") == id || source.executed.uuids().any(has_written) {
            self.refuse(
                format!("the node's server_id, {id}, is the source's or occurs in its history"),
                "check that the login names the old server. Then give the node another server_id, and restart its mysqld",
            );
        } else if source.dialect.has_gtid_sets()
            && source.variable("server_uuid") == node.variable("server_uuid")
        {
            self.refuse(
                "the node has the source's server_uuid",
                "delete auto.cnf in the node's data directory, and restart its mysqld",
            );
        }
    }

    fn check_accounts(&mut self, source: &ImportFacts, node: &ImportFacts, agent_user: &str) {
        let (kept, copied): (Vec<_>, Vec<_>) = source.accounts.iter().partition(|it| node.has_account(it));
        self.check_plugins(source, node, &copied);
        let rivals: Vec<_> = copied.iter().copied().filter(|it| it.user == agent_user).collect();
        if !rivals.is_empty() {
            self.refuse(
                format!("the source's {} could be taken for the agent's account", names(&rivals)),
                "give the agents an account with a name that the source does not use (mysql.admin)",
            );
        }
        if !kept.is_empty() && node.databases.is_empty() {
            self.notes.push(format!(
                "these accounts exist on the nodes, and keep their passwords and privileges there: {}",
                names(&kept)
            ));
        }
        if !source.missing_definers.is_empty() {
            self.notes.push(format!(
                "views or stored programs have definers that do not exist, and will fail as on the source: {}",
                listed(source.missing_definers.iter().cloned())
            ));
        }
    }

    fn check_plugins(&mut self, source: &ImportFacts, node: &ImportFacts, copied: &[&ImportAccount]) {
        let lacks_plugin =
            |it: &&ImportAccount| !it.plugin.is_empty() && !node.plugins.contains_key(&it.plugin);
        let locked_out: Vec<_> = copied.iter().copied().filter(lacks_plugin).collect();
        if locked_out.is_empty() {
            return;
        }
        let missing: BTreeSet<&str> = locked_out.iter().map(|it| it.plugin.as_str()).collect();
        let lines = plugins::lines(source, node.dialect, missing.iter().copied());
        let mut remedy = format!(
            "give these accounts another plugin than {} on the source, with ALTER USER … IDENTIFIED WITH",
            listed(missing.iter().map(ToString::to_string))
        );
        if !lines.is_empty() {
            remedy = format!(
                "set this in each node's option file, and restart its mysqld: {}; or {remedy}",
                lines.join("; ")
            );
        }
        self.refuse(format!("the node lacks the authentication plugin of {}", names(&locked_out)), remedy);
        self.option_lines.extend(lines);
    }

    fn check_data(&mut self, source: &ImportFacts, node: &ImportFacts) {
        let reset = node.dialect.keywords().reset_binlog;
        if node.databases.is_empty() {
            if !node.executed.is_empty() {
                self.refuse(
                    format!("the node has no databases, but GTIDs: {}", brief(&node.executed)),
                    format!("on its server: {reset}"),
                );
            }
            return;
        }
        let is_part = !node.executed.is_empty() && source.executed.contains_set(&node.executed);
        if is_part && node.executed.contains_set(&source.purged) {
            return self.notes.push(
                "a node that has data at a position of the source follows without a copy; compare it with: xenoncli \
                 import verify"
                    .to_owned(),
            );
        }
        let cause = if is_part {
            "the source has purged the transactions that follow"
        } else {
            "its GTIDs are not the source's"
        };
        self.refuse(
            format!("the node has databases ({}), and {cause}", listed(node.databases.iter().cloned())),
            format!(
                "use an empty node. If this data is not needed, drop the databases there, and run {reset}"
            ),
        );
    }

    fn check_control(&mut self, source: &ImportFacts, node: &ImportFacts) {
        let missing = source.missing_for_control().join(", ");
        let by_hand = "you will set read_only at the cutover, and there is no way back";
        let (old, new) = (source.series(), node.series());
        if source.galera_nodes > 1 {
            self.notes.push(format!("the source has {} Galera nodes: {by_hand}", source.galera_nodes));
        } else if !missing.is_empty() {
            self.notes.push(format!("the source's account lacks {missing}: {by_hand}"));
        } else {
            self.is_controllable = true;
            if source.galera_nodes > 0 {
                // Galera would go on with its own, lower sequence number, and then commit nothing (seen on 10.11).
                self.notes.push(
                    "a Galera node cannot continue the cluster's GTIDs, so there is no way back".to_owned(),
                );
            } else if old.is_too_old_for(new) && !old.is_way_back_from(new) {
                self.notes.push(format!("{old} cannot replicate from {new}, so there is no way back"));
            } else {
                self.has_way_back = true;
            }
        }
    }

    fn compare_settings(&mut self, source: &ImportFacts, node: &ImportFacts) {
        let own = NodeSettings {
            dialect: node.dialect,
            variables: &node.variables,
            zone_offsets: &node.zone_offsets,
        };
        for Difference { risk, line, is_visible } in settings::compare(source, own) {
            match risk.name.as_str() {
                "lower_case_table_names" => {
                    self.refuse(
                        risk.what,
                        "initialize the node's data directory again with the source's value",
                    );
                }
                // The node could neither load nor replicate such a REVOKE.
                "partial_revokes" if source.variable(&risk.name) == "ON" => {
                    self.refuse(risk.what, risk.remedy)
                }
                _ if is_visible => self.risks.push(risk),
                _ if line.is_none() => self.notes.push(risk.what),
                _ => {}
            }
            self.option_lines.extend(line);
        }
        if source.has_zone_tables && !node.has_zone_tables {
            self.risks.push(Risk {
                name: "time_zone_tables".to_owned(),
                what: "the source knows time zones by name, and the node does not".to_owned(),
                remedy: "load them on each node with mysql_tzinfo_to_sql and sql_log_bin = 0, before an option names one"
                    .to_owned(),
            });
        }
        let unknown = settings::unknown_to(node, source);
        if !unknown.is_empty() {
            let names = listed(unknown.into_iter().cloned());
            self.notes.push(format!("the source has settings that the node's server does not know: {names}"));
        }
    }

    /// Refuses a password that the node's server would not take for replication, after the whole copy.
    pub fn check_password(&mut self, node: &ImportFacts, password_bytes: usize) {
        let limit = node.dialect.source_password_bytes_max();
        if password_bytes > limit {
            self.refuse(
                format!("the password of the source's account has more than {limit} bytes, which a replica cannot use"),
                "give that account a shorter password",
            );
        }
    }
}

fn names(accounts: &[&ImportAccount]) -> String {
    listed(accounts.iter().map(ToString::to_string))
}

fn listed(names: impl Iterator<Item = String>) -> String {
    let mut names: Vec<String> = names.collect();
    let more = names.len().saturating_sub(LISTED_MAX);
    names.truncate(LISTED_MAX);
    if more > 0 {
        names.push(format!("{more} more"));
    }
    names.join(", ")
}

#[cfg(test)]
mod tests;
