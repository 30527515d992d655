//! The recommended option file, and the comparison of other files with it.

use crate::{SETTINGS, Setting, Template};
use std::collections::BTreeMap;

const PATHS: &[&str] =
    &["basedir", "datadir", "log_bin", "log_error", "pid_file", "relay_log", "socket", "tmpdir"];
/// `mysqlx` switches a second port on or off.
const IDENTITY: &[&str] = &["bind_address", "mysqlx", "port", "report_host", "server_id", "user"];
const SIZES: &[&str] = &[
    "innodb_buffer_pool_size",
    "innodb_log_buffer_size",
    "innodb_log_file_size",
    "innodb_redo_log_capacity",
    "max_connections",
    "performance_schema_digests_size",
    "performance_schema_error_size",
    "performance_schema_events_statements_history_long_size",
    // 9 MiB each. Without this line the agent chooses the number by the host's memory.
    "replica_parallel_workers",
];

/// Returns the settings of the recommended option file. Each host adds its own paths, identity and memory sizes.
pub fn option_file(template: Template) -> impl Iterator<Item = &'static Setting> {
    SETTINGS.iter().filter(move |setting| setting.in_file.contains(&template))
}

/// Returns the name that a line of an option file sets, with underscores and without the `loose` prefix.
pub fn option_name(line: &str) -> String {
    let name = line.split('=').next().unwrap_or_default().trim().replace('-', "_");
    name.strip_prefix("loose_").unwrap_or(&name).to_owned()
}

/// Lists how a `[mysqld]` section differs from the recommended one, apart from paths, identity and memory sizes.
pub fn deviations(section: &str, template: Template) -> Vec<String> {
    let is_per_host = |name: &str| [PATHS, IDENTITY, SIZES].iter().any(|names| names.contains(&name));
    let mut options: BTreeMap<String, &str> = section
        .lines()
        .map(|line| line.split('#').next().unwrap_or_default().trim())
        .filter(|line| !["", "[mysqld]"].contains(line))
        .map(|line| (option_name(line), line.split_once('=').map_or("ON", |(_, value)| value.trim())))
        .collect();
    let mut deviations = Vec::new();
    for Setting { name, value, .. } in option_file(template) {
        if !options.remove(*name).is_some_and(|found| found == *value || is_per_host(name)) {
            deviations.push(format!("lacks {name} = {value}"));
        }
    }
    deviations.extend(options.keys().filter(|name| !is_per_host(name)).map(|name| format!("adds {name}")));
    deviations
}
