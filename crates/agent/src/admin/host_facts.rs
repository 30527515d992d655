//! Collects host facts for doctor: disks, limits, file permissions and name resolution. These calls block.

use super::apparmor;
use crate::credentials::certificates::Certificate;
use std::net::ToSocketAddrs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use xenon_diagnosis::doctor::{Content, DiskUsage, Host};
use xenon_mysqld::{MysqldOptions, ignored_mysqld_safe_options, missing_safe_start_options};
use xenon_plan::HostError;

/// The paths, hosts and options to inspect.
pub(super) struct HostQuery {
    pub(super) places: Vec<(Content, PathBuf)>,
    pub(super) config: PathBuf,
    /// Options of a server that the agent starts.
    pub(super) mysqld: Option<MysqldOptions>,
    /// Options of a MariaDB server that the agent does not start.
    pub(super) started_by_others: Option<MysqldOptions>,
    /// The socket of a server that answers.
    pub(super) socket: Option<PathBuf>,
    pub(super) hosts: Vec<String>,
    pub(super) certificates: Vec<(&'static str, Certificate)>,
    pub(super) plugin_dir: Option<PathBuf>,
    /// The PID of mysqld, which must be able to write to the directories in `written`.
    pub(super) process: Option<u32>,
    pub(super) written: Vec<PathBuf>,
}

pub(super) fn read(at: &HostQuery) -> Host {
    let root = std::fs::metadata("/").ok().map(|root| root.dev());
    let places = at
        .places
        .iter()
        .map(|(what, path)| DiskUsage {
            what: *what,
            path: path.clone(),
            space: space(path),
            on_root: root.is_some() && std::fs::metadata(path).ok().map(|meta| meta.dev()) == root,
        })
        .collect();
    let limits = std::fs::read_to_string("/proc/self/limits").unwrap_or_default();
    let unresolved = at
        .hosts
        .iter()
        .filter_map(|host| match (host.as_str(), 1).to_socket_addrs() {
            Ok(found) if found.len() > 0 => None,
            Ok(_) => Some((host.clone(), "it has no address".to_owned())),
            Err(error) => Some((host.clone(), error.to_string())),
        })
        .collect();
    Host {
        places,
        open_files: open_files(&limits),
        config_exposure: xenon_config::exposure(&at.config).ok(),
        ignored_wrapper_options: at.mysqld.as_ref().map(ignored_mysqld_safe_options).unwrap_or_default(),
        lost_socket: at.socket.clone().filter(|path| !path.exists()),
        services: services(Path::new("/etc/systemd/system")),
        unresolved,
        certificates: at
            .certificates
            .iter()
            .map(|(key, it)| (*key, it.validity().map(|valid| valid.end).map_err(HostError::of)))
            .collect(),
        semi_sync_files: at.plugin_dir.as_deref().is_some_and(has_semi_sync),
        clone_file: at.plugin_dir.as_deref().is_some_and(|dir| dir.join("mysql_clone.so").is_file()),
        denied: apparmor::denied(at.process, &at.written),
        writable_start: at.started_by_others.as_ref().map(missing_safe_start_options),
    }
}

fn space(path: &Path) -> Result<(u64, u64), HostError> {
    let stat = rustix::fs::statvfs(path).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok((stat.f_bavail.saturating_mul(stat.f_frsize), stat.f_blocks.saturating_mul(stat.f_frsize)))
}

/// The soft limit, from `/proc/self/limits`.
fn open_files(limits: &str) -> Option<u64> {
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?;
    line.split_whitespace().next()?.parse().ok()
}

/// Services that systemd starts at boot, by the links that `systemctl enable` makes.
fn services(systemd: &Path) -> Vec<String> {
    ["mysql.service", "mysqld.service", "mariadb.service", "mysqld@.service"]
        .into_iter()
        .filter(|name| {
            ["multi-user.target.wants", "default.target.wants"]
                .iter()
                .any(|target| systemd.join(target).join(name).symlink_metadata().is_ok())
        })
        .map(str::to_owned)
        .collect()
}

fn has_semi_sync(dir: &Path) -> bool {
    [["semisync_source.so", "semisync_replica.so"], ["semisync_master.so", "semisync_slave.so"]]
        .iter()
        .any(|pair| pair.iter().all(|file| dir.join(file).is_file()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_read() {
        let limits = "Limit                     Soft Limit           Hard Limit           Units     \n\
                      Max open files            1024                 524288               files     \n";
        assert_eq!(open_files(limits), Some(1024));
        assert_eq!(
            open_files("Max open files            unlimited            unlimited            files"),
            None
        );
        assert_eq!(open_files(""), None);
    }

    #[test]
    fn lists_enabled_services() {
        let dir = tempfile::tempdir().expect("a directory");
        assert!(services(dir.path()).is_empty());
        let wants = dir.path().join("multi-user.target.wants");
        std::fs::create_dir(&wants).expect("made");
        std::os::unix::fs::symlink("/nowhere", wants.join("mysql.service")).expect("made");
        assert_eq!(services(dir.path()), ["mysql.service"]);
    }

    #[test]
    fn collects_local_host_facts() {
        let at = HostQuery {
            places: vec![
                (Content::Data, PathBuf::from("/")),
                (Content::BinaryLogs, PathBuf::from("/nowhere")),
            ],
            config: PathBuf::from("/nowhere"),
            mysqld: None,
            started_by_others: None,
            socket: Some(PathBuf::from("/nowhere")),
            hosts: vec!["127.0.0.1".to_owned()],
            certificates: Vec::new(),
            plugin_dir: None,
            process: None,
            written: Vec::new(),
        };
        let host = read(&at);
        assert!(host.places[0].on_root && host.places[0].space.is_ok() && host.places[1].space.is_err());
        assert!(host.unresolved.is_empty() && host.config_exposure.is_none());
        assert_eq!(host.lost_socket, Some(PathBuf::from("/nowhere")));
    }
}
