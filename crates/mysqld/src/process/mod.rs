//! Starts, finds, watches and stops the mysqld process.

pub(crate) mod arguments;
mod capabilities;
pub(crate) mod data_dir;
pub(crate) mod error;
pub(crate) mod exit;
pub(crate) mod find;
mod log_names;
mod mariadb;
pub(crate) mod mysql57;
pub(crate) mod not_running;
pub(crate) mod offline;
pub(crate) mod output;
pub(crate) mod own_directories;
pub(crate) mod program;
mod record;
mod socket_lock;
pub(crate) mod space_wait;
mod stale_redo;
pub(crate) mod start;
mod thread;
pub(crate) mod watch;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::Defaults;

/// The default polling interval of [`crate::Mysqld::wait_exit`] on kernels without thread pidfds.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The program, options and state directory of the agent's mysqld.
#[derive(Debug, Clone)]
pub struct MysqldOptions {
    /// The program; see [`find_mysqld`].
    pub mysqld: PathBuf,
    /// `--defaults-file` (`mysql.defaults-file`).
    pub defaults_file: PathBuf,
    /// Further arguments, before those that are forced (L5).
    pub extra_args: Vec<String>,
    /// The data directory that the server reported. Used if the option file names none, as on Ubuntu.
    pub data_dir: Option<PathBuf>,
    /// Account to run as when the agent is root; the owner of the data directory when absent.
    pub user: Option<String>,
    /// The agent's state directory, which holds `mysqld.pid`, `mysqld.disk` and `mysqld.out`.
    pub meta_dir: PathBuf,
}

impl MysqldOptions {
    /// Returns the binlog retention period of the option file in seconds, or 0 if it sets none. Blocking.
    pub fn binlog_age_s(&self) -> u64 {
        let defaults = match Defaults::of(self) {
            Ok(defaults) => defaults,
            // A server that something else starts may have no option file or program that the agent can see.
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => {
                return 0;
            }
            Err(error) => {
                tracing::warn!(%error, "binary logs are not purged, because the option file cannot be read");
                return u64::MAX;
            }
        };
        let seconds = |(name, unit): (&str, f64)| Some(defaults.value(name)?.parse::<f64>().ok()? * unit);
        let ages = [("binlog_expire_logs_seconds", 1.0), ("expire_logs_days", 86_400.0)];
        ages.into_iter().filter_map(seconds).fold(0.0, f64::max) as u64
    }

    fn record_path(&self) -> PathBuf {
        self.meta_dir.join("mysqld.pid")
    }

    fn out_path(&self) -> PathBuf {
        self.meta_dir.join("mysqld.out")
    }

    pub(crate) fn disk_path(&self) -> PathBuf {
        self.meta_dir.join("mysqld.disk")
    }
}

/// The server's program below `basedir` (`mysql.basedir`): in `bin`, `sbin` or `libexec`, as `mysqld` or `mariadbd`.
pub fn find_mysqld(basedir: &Path) -> Option<PathBuf> {
    ["mysqld", "mariadbd"]
        .iter()
        .flat_map(|name| ["bin", "sbin", "libexec"].map(|dir| basedir.join(dir).join(name)))
        .find(|path| path.is_file())
}

/// Returns the server program that reads the option files of unit tests.
#[cfg(test)]
pub(crate) fn test_mysqld() -> PathBuf {
    let basedir = std::env::var_os("MYSQL_BASEDIR").unwrap_or_else(|| "/usr".into());
    find_mysqld(Path::new(&basedir)).expect("a server: MYSQL_BASEDIR=$(scripts/mysql basedir)")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_is_found_by_either_name() {
        let base = tempfile::tempdir().expect("directory");
        let make = |name: &str| {
            let path = base.path().join(name);
            std::fs::create_dir_all(path.parent().expect("a directory")).expect("create");
            std::fs::write(&path, "").expect("write");
            path
        };
        assert_eq!(find_mysqld(base.path()), None);
        let mariadbd = make("sbin/mariadbd");
        assert_eq!(find_mysqld(base.path()), Some(mariadbd));
        let mysqld = make("sbin/mysqld");
        assert_eq!(find_mysqld(base.path()), Some(mysqld));
    }
}
