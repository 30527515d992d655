//! Creates MariaDB's system tables. `mariadb-install-db` is not used, because it needs a shell.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;
use xenon_mysqld::{Defaults, server_command};

use super::arguments::prepare;
use super::too_slow;
use crate::task::blocking;
use crate::{CopyError, ScratchOptions};

const WHAT: &str = "creating MariaDB's system tables";
/// The server's scripts in order, and whether each is required. Newer versions replace `mysql_` with `mariadb_`.
const SCRIPTS: [(&str, bool); 6] = [
    ("mysql_system_tables.sql", true),
    ("mysql_performance_tables.sql", true),
    ("mysql_system_tables_data.sql", true),
    ("fill_help_tables.sql", false),
    ("maria_add_gis_sp_bootstrap.sql", false),
    ("mysql_sys_schema.sql", false),
];
const SCRIPT_DIRS: [&str; 3] = ["share/mariadb", "share/mysql", "share"];
const PROLOGUE: &str = "CREATE DATABASE mysql;\nUSE mysql;\n";
/// The scripts create a root account without a password for every name of this host.
const EPILOGUE: &str = "DELETE FROM mysql.global_priv WHERE Host <> 'localhost';\n\
     DELETE FROM mysql.proxies_priv WHERE Host <> 'localhost';\n";
const ERROR_LINES_MAX: usize = 5;

/// Runs the scripts on the empty directory `data`. Dropping the future kills the server.
pub(super) async fn create(
    options: &ScratchOptions,
    defaults: &Defaults,
    data: &Path,
    more: &[&str],
    deadline: Duration,
) -> Result<(), CopyError> {
    let (program, work) = (&options.mysqld.mysqld, options.work.path());
    let bases = defaults.path("basedir").into_iter().chain(program.ancestors().nth(2));
    let dirs: Vec<_> = bases.flat_map(|base| SCRIPT_DIRS.map(|dir| base.join(dir))).collect();
    let path = work.join("system-tables.sql");
    let input = blocking(move || {
        std::fs::write(&path, read_scripts(&dirs)?)
            .and_then(|()| File::open(&path))
            .map_err(|error| CopyError::io("cannot write", &path, error))
    })
    .await?;
    let mut command = Command::from(server_command(program));
    command.args(prepare(options, data, more).await?.arguments).arg("--bootstrap");
    command.stdin(input).stdout(Stdio::null()).kill_on_drop(true);
    let output =
        tokio::time::timeout(deadline, command.output()).await.map_err(|_| too_slow(WHAT, deadline))?;
    let output = output.map_err(|error| CopyError::io("cannot run", program, error))?;
    if output.status.success() {
        return Ok(());
    }
    let log = [output.stderr, tokio::fs::read(work.join("scratch.err")).await.unwrap_or_default()].concat();
    let log = String::from_utf8_lossy(&log);
    let errors: Vec<_> = log.lines().filter(|line| line.contains("ERROR")).take(ERROR_LINES_MAX).collect();
    Err(CopyError::Scratch {
        what: WHAT.to_owned(),
        output: format!("{}: {}", output.status, errors.join("; ")),
    })
}

fn read_scripts(dirs: &[PathBuf]) -> Result<Vec<u8>, CopyError> {
    let mut scripts = vec![PROLOGUE.as_bytes().to_vec()];
    for (name, is_required) in SCRIPTS {
        let names = [name.replacen("mysql_", "mariadb_", 1), name.to_owned()];
        match dirs
            .iter()
            .flat_map(|dir| names.each_ref().map(|name| dir.join(name)))
            .find(|file| file.is_file())
        {
            Some(file) => {
                scripts
                    .push(std::fs::read(&file).map_err(|error| CopyError::io("cannot read", &file, error))?);
            }
            None if is_required => {
                let why = format!("the server's share directory has no {name}; check mysql.basedir");
                return Err(CopyError::impossible(WHAT, why));
            }
            None => {}
        }
    }
    scripts.push(EPILOGUE.as_bytes().to_vec());
    Ok(scripts.join(&b'\n'))
}
