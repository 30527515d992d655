//! Compares a running server with what is installed on its host, and upgrades MariaDB's system tables.

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use xenon_dialect::{Dialect, without_credentials};

use crate::MysqldOptions;
use crate::process::program::{path_option, server_command};

/// Every run of `mariadb-upgrade` rewrites this table's definition. The tool's own record is no evidence: it also writes that
/// after a run whose statements `read_only` has refused (seen on 11.8).
const WITNESS_TABLE: &str = "mysql/db.frm";
/// A table definition has the version of the server that wrote it at this offset.
const VERSION_OFFSET: usize = 0x33;
/// This file is in the state directory from the beginning of an upgrade until its success.
const UNFINISHED: &str = "mysqld.upgrading";
/// The tool checks every table, and may rebuild some.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

/// Returns the program and libraries of a process that have been deleted or replaced since it started. Blocking.
pub fn replaced_files(pid: i32) -> Vec<PathBuf> {
    replaced_in(&std::fs::read_to_string(format!("/proc/{pid}/maps")).unwrap_or_default())
}

fn replaced_in(maps: &str) -> Vec<PathBuf> {
    let code = maps.lines().filter(|line| line.split(' ').nth(1) == Some("r-xp"));
    let deleted = code.filter_map(|line| line.get(line.find('/')?..)?.strip_suffix(" (deleted)"));
    let mut files: Vec<PathBuf> =
        deleted.filter(|path| !path.starts_with("/memfd:")).map(PathBuf::from).collect();
    files.dedup();
    files
}

/// Returns whether a MariaDB server still has system tables of an older series. MySQL upgrades its own. Blocking.
pub fn has_old_system_tables(options: &MysqldOptions, data_dir: &Path, server: &Dialect) -> bool {
    if !server.is_mariadb() {
        return false;
    }
    let (major, minor) = server.version.series();
    let is_older = |id: u32| (id / 10_000, id / 100 % 100) < (major.into(), minor.into());
    options.meta_dir.join(UNFINISHED).exists()
        || writer_of(&data_dir.join(WITNESS_TABLE)).is_some_and(is_older)
}

/// Returns the version ID of the server that wrote a table definition, such as 101119.
fn writer_of(definition: &Path) -> Option<u32> {
    let mut header = [0; VERSION_OFFSET + 4];
    std::fs::File::open(definition).ok()?.read_exact(&mut header).ok()?;
    header.last_chunk().copied().map(u32::from_le_bytes)
}

/// Runs `mariadb-upgrade` against the local server, as an account that `read_only` does not stop. The tool writes nothing to the
/// binary log. Dropping the future kills it.
pub async fn upgrade_system_tables(
    options: &MysqldOptions,
    socket: &Path,
    user: &str,
    password: &str,
) -> io::Result<()> {
    let base = options.mysqld.ancestors().nth(2).unwrap_or(Path::new("/"));
    let program = base.join("bin/mariadb-upgrade");
    let marker = options.meta_dir.join(UNFINISHED);
    let written = marker.clone();
    tokio::task::spawn_blocking(move || xenon_host::replace_file(&written, b"", None)).await??;
    let mut command = tokio::process::Command::from(server_command(&program));
    command.args(["--no-defaults", "--force", "--skip-ssl", "--protocol=socket"]);
    command.arg(format!("--user={user}")).arg(path_option("--socket=", socket));
    command.env("MYSQL_PWD", password).env("TMPDIR", &options.meta_dir);
    let output = xenon_host::output_within(&mut command, UPGRADE_TIMEOUT).await;
    let output =
        output.map_err(|error| io::Error::other(format!("cannot run {}: {error}", program.display())))?;
    let printed = [output.stderr, output.stdout].concat();
    // The tool can exit with 0 after failed statements.
    match String::from_utf8_lossy(&printed).lines().find(|line| is_error(line)) {
        Some(error) => Err(io::Error::other(without_credentials(error))),
        None if !output.status.success() => Err(io::Error::other(format!("it ended with {}", output.status))),
        None => tokio::fs::remove_file(marker).await,
    }
}

/// The tool also prints the names of all databases and tables, which may contain the word.
fn is_error(line: &str) -> bool {
    ["ERROR ", "ERROR:", "FATAL ERROR:"].iter().any(|prefix| line.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_no_error() {
        assert!(is_error(
            "ERROR 1290 (HY000) at line 31: The MariaDB server is running with the --read-only option"
        ));
        assert!(is_error("FATAL ERROR: Upgrade failed"));
        for name in ["shop.ERROR_LOG                                     OK", "ERRORS", "ERROR.t    OK"] {
            assert!(!is_error(name), "{name}");
        }
    }

    #[test]
    fn only_replaced_code_counts() {
        let maps = "55-56 r--p 00 fe:00 11  /usr/sbin/mariadbd (deleted)\n\
                    56-57 r-xp 00 fe:00 11  /usr/sbin/mariadbd (deleted)\n\
                    7f-80 rw-s 00 00:13 12  /[aio] (deleted)\n\
                    80-81 r-xp 00 00:01 13  /memfd:jit (deleted)\n\
                    81-82 r-xp 00 fe:00 14  /opt/my sql/libssl.so.3 (deleted)\n\
                    82-83 r-xp 00 fe:00 15  /usr/lib/libc.so.6\n";
        assert_eq!(replaced_in(maps), ["/usr/sbin/mariadbd", "/opt/my sql/libssl.so.3"].map(PathBuf::from));
    }
}
