//! The programs of Xenon's earlier releases.

use anyhow::{Result, ensure};
use std::process::Command;
use xenon_testkit::Executables;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/released");

/// Returns the programs of the previous release. Builds them if the cache lacks them, or waits for a build that is under way.
///
/// Ends the test as skipped if the repository lacks that release.
///
/// # Errors
/// The build fails.
pub fn previous_release() -> Result<Executables> {
    earlier_release("previous")
}

/// Does the same for the `first`, `second`, `third` or `fourth` release, of which only the stored files are supported.
///
/// # Errors
/// The build fails.
pub fn earlier_release(which: &str) -> Result<Executables> {
    let dir = xenon_skip::require(&format!("{which}-release"));
    // The compiler must not starve the clusters of other tests.
    let status = Command::new("nice").args(["-n", "19", SCRIPT, which]).status()?;
    ensure!(status.success(), "scripts/released {which}: {status}");
    Ok(Executables { xenon: dir.join("xenon"), xenoncli: dir.join("xenoncli") })
}
