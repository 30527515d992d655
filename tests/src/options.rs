//! The options of a test's cluster, and the server that it runs on.

use anyhow::{Result, bail};
use xenon_testkit::{Executables, Flavor, Installation, Options};

/// The server clears memory for each applier thread that it starts, and a story needs few.
const FEW_APPLIERS: &str = "loose-replica-parallel-workers=6";

/// Returns the default cluster options: MySQL, or MariaDB with `XENON_SERVER=mariadb`.
///
/// # Errors
/// The server is not installed, or the executables are not built.
pub fn options(nodes: usize) -> Result<Options> {
    options_of(requested_family()?.unwrap_or(Flavor::MySql), nodes)
}

/// Like [`options`], for a subject that is the same on both server families. The default is MariaDB, which starts
/// faster. Without MariaDB it is MySQL, so that the test is not skipped.
///
/// # Errors
/// See [`options`].
pub fn options_of_any_family(nodes: usize) -> Result<Options> {
    let default_family = if xenon_skip::is_missing("mariadb") { Flavor::MySql } else { Flavor::MariaDb };
    options_of(requested_family()?.unwrap_or(default_family), nodes)
}

fn requested_family() -> Result<Option<Flavor>> {
    match std::env::var("XENON_SERVER").as_deref() {
        Ok("mariadb") => Ok(Some(Flavor::MariaDb)),
        Ok("mysql") => Ok(Some(Flavor::MySql)),
        Ok("") | Err(_) => Ok(None),
        Ok(other) => bail!("XENON_SERVER is {other}, neither mysql nor mariadb"),
    }
}

/// Like [`options`], for the given server flavor.
///
/// # Errors
/// See [`options`].
pub fn options_of(flavor: Flavor, nodes: usize) -> Result<Options> {
    let mut options = Options::new(nodes, xenon_testkit::require_server(flavor)?, Executables::find()?);
    if flavor == Flavor::MySql {
        options.server_lines = vec![FEW_APPLIERS.to_owned()];
    }
    Ok(options)
}

/// Returns the options of a cluster of one MySQL release, such as `5.7.20`, which `scripts/mysql older` provides. MySQL 5.7
/// gets the real XtraBackup if `XTRABACKUP_BINDIR` names it.
///
/// Ends the test as skipped if the release cannot be fetched.
///
/// # Errors
/// The server does not run, or our programs are not built.
pub fn options_of_release(version: &str, nodes: usize) -> Result<Options> {
    let base = Installation::at(&xenon_skip::require(&format!("mysql-{version}")))?;
    let mut options = Options::new(nodes, base, Executables::find()?);
    if version.starts_with("5.7")
        && let Some(bindir) = crate::real_xtrabackup()
    {
        crate::use_xtrabackup(&mut options, bindir);
    }
    Ok(options)
}

/// Sets an election timeout of three seconds, so that restarting or suspending an agent causes no election.
pub fn with_slow_elections(mut options: Options) -> Options {
    options.agent_keys.push(("raft".to_owned(), "election-timeout".to_owned(), 3_000.into()));
    options
}

/// Returns the default [`options`], [`with_slow_elections`].
///
/// # Errors
/// See [`options`].
pub fn slow_election_options(nodes: usize) -> Result<Options> {
    options(nodes).map(with_slow_elections)
}
