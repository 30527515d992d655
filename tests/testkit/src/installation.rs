//! Finds or downloads the server installation for tests and benchmarks.

use crate::{Flavor, Installation};
use anyhow::{Context, Result, bail};
use std::path::Path;
use std::process::{Command, Stdio};

/// Like [`Installation::from_environment`], but falls back to the workspace's download script.
///
/// # Errors
/// The script fails. The error includes its output.
pub fn find_or_fetch_server(flavor: Flavor, workspace: &Path) -> Result<Installation> {
    if let Some(found) = Installation::from_environment(flavor)? {
        return Ok(found);
    }
    let script = workspace.join(match flavor {
        Flavor::MySql => "scripts/mysql",
        Flavor::MariaDb => "scripts/mariadb",
    });
    let output = Command::new(&script)
        .arg("basedir")
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("{} does not run", script.display()))?;
    if !output.status.success() {
        bail!("{} basedir failed: {}", script.display(), String::from_utf8_lossy(&output.stderr).trim());
    }
    Installation::of(flavor, Path::new(String::from_utf8_lossy(&output.stdout).trim()))
}
