//! The environment variables that override keys of xenon.json.

use std::ffi::OsString;

/// Returns the variables of the form `XENON_…__…`, sorted by name. Their values may be secrets.
///
/// The two underscores exclude variables such as `XENON_MYSQL_PORT`, which Kubernetes sets for a Service.
pub fn config_overrides() -> Vec<(OsString, OsString)> {
    let is_override = |name: &str| name.starts_with("XENON_") && name.contains("__");
    let mut overrides: Vec<_> =
        std::env::vars_os().filter(|(name, _)| is_override(&name.to_string_lossy())).collect();
    overrides.sort();
    overrides
}

/// Keeps a child process from inheriting the overrides.
pub fn hide_config_overrides(command: &mut std::process::Command) {
    for (name, _) in config_overrides() {
        command.env_remove(name);
    }
}
