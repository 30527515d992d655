//! The facts about a host that the agent collects for doctor.

use std::path::PathBuf;
use xenon_plan::HostError;

/// The packaged AppArmor profile on Debian and Ubuntu.
pub const APPARMOR_PROFILE: &str = "/etc/apparmor.d/usr.sbin.mysqld";
/// The host's additions to that profile.
pub const APPARMOR_LOCAL: &str = "/etc/apparmor.d/local/usr.sbin.mysqld";

/// The content of a directory whose disk is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content {
    /// The data directory.
    Data,
    /// The binary logs, if they are elsewhere.
    BinaryLogs,
    /// The state directory of the agent.
    AgentState,
}

impl Content {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Data => "data",
            Self::BinaryLogs => "binary logs",
            Self::AgentState => "agent's record",
        }
    }
}

/// Disk usage of one directory.
#[derive(Debug, Clone)]
pub struct DiskUsage {
    /// The content of the directory.
    pub what: Content,
    /// The directory.
    pub path: PathBuf,
    /// Bytes available to unprivileged users, and total bytes.
    pub space: Result<(u64, u64), HostError>,
    /// The directory is on the root file system.
    pub on_root: bool,
}

/// The collected facts.
#[derive(Debug, Clone, Default)]
pub struct Host {
    /// The disks of the server and the agent.
    pub places: Vec<DiskUsage>,
    /// Files that the agent may open; `None` = without a limit, or not known.
    pub open_files: Option<u64>,
    /// Mode of xenon.json; `None` = it is not accessible.
    pub config_exposure: Option<xenon_config::Exposure>,
    /// The socket path of a running server, if the file is missing.
    pub lost_socket: Option<PathBuf>,
    /// Options of the section `mysqld_safe` that have no effect, since the agent starts mysqld without that script.
    pub ignored_wrapper_options: Vec<String>,
    /// The systemd services that start mysqld at boot.
    pub services: Vec<String>,
    /// Hosts that cannot be resolved, with the reason.
    pub unresolved: Vec<(String, String)>,
    /// Config key and expiry (Unix seconds) of each local certificate.
    pub certificates: Vec<(&'static str, Result<i64, HostError>)>,
    /// The semi-sync plugins exist in `plugin_dir`.
    pub semi_sync_files: bool,
    /// The CLONE plugin exists in `plugin_dir`.
    pub clone_file: bool,
    /// Directories that AppArmor forbids mysqld to write to.
    pub denied: Vec<PathBuf>,
    /// Options missing from the option file of a MariaDB server that the agent does not start.
    pub writable_start: Option<Vec<&'static str>>,
}
