//! Reports the protections that encrypted logs switch off.

use super::{Findings, is_on};
use xenon_api::Level;
use xenon_plan::ServerSettings;

/// Warns if the binary log is encrypted.
pub fn check(settings: &ServerSettings, found: &mut Findings) {
    let name = if settings.dialect().is_mariadb() { "encrypt_binlog" } else { "binlog_encryption" };
    if settings.variables.get(name).is_some_and(|value| is_on(value)) {
        found.add(
            "binlog-encryption",
            Level::Warn,
            format!(
                "{name} is ON, so the agent can read the logs only through a running mysqld. This node cannot vote while \
                 its mysqld is down, other nodes cannot rescue transactions from its files, unacknowledged commits cost \
                 a rebuild instead of a rewind after a crash, and a rebuild leaves all old data on the disk"
            ),
            "run at least three nodes with data and delete the old data after a rebuild, or encrypt the file system instead",
        );
    }
}
