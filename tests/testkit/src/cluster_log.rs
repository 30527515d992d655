//! Records the clusters of a test run, which `scripts/ceilings` counts.

use anyhow::{Context, Result};
use std::fs::File;
use std::io::Write;

/// `.ci/run` sets this variable.
const CLUSTER_LOG: &str = "XENON_CLUSTER_LOG";

/// Appends the name of the running test to the log, if this run keeps one.
pub(crate) fn record_cluster() -> Result<()> {
    let Some(path) = std::env::var_os(CLUSTER_LOG) else { return Ok(()) };
    // A single write keeps the lines of concurrent tests apart.
    let line = format!("{}\n", std::thread::current().name().unwrap_or("an unnamed thread"));
    let log = File::options().create(true).append(true).open(&path);
    log.and_then(|mut log| log.write_all(line.as_bytes()))
        .with_context(|| format!("cannot write {}, which {CLUSTER_LOG} names", path.display()))
}
