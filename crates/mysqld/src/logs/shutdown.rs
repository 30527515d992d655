//! Determines from the binary log whether a server shut down cleanly. Later starts do not erase this evidence.

use std::os::unix::fs::FileExt;
use std::path::Path;

use xenon_binlog::{CLOSING_EVENT_BYTES_MAX, ClosedBy, closed_by};
use xenon_plan::LogPaths;

use super::files::read_index;
use crate::DiskError;

/// Returns whether the run that wrote the file `binlog` ended in a clean shutdown, which makes all its commits durable.
/// An empty name, as on MariaDB, selects the run before the current one. Blocking.
///
/// # Errors
/// The files cannot be read, or that one is gone.
pub fn has_shut_down(log_paths: &LogPaths, binlog: &str) -> Result<bool, DiskError> {
    let Some(index) = &log_paths.binlog_index else { return Ok(false) };
    let files = read_index(index, &log_paths.data_dir)?;
    if binlog.is_empty() {
        for path in files.iter().rev().skip(1) {
            match end_of(path).map_err(|source| DiskError::Io { path: path.clone(), source })? {
                ClosedBy::NextFile => {}
                ended => return Ok(matches!(ended, ClosedBy::Shutdown)),
            }
        }
        return Ok(false);
    }
    let is_it = |path: &&std::path::PathBuf| path.file_name().is_some_and(|name| name == binlog);
    // Each run begins a new file.
    for path in files.iter().skip_while(|path| !is_it(path)) {
        match end_of(path).map_err(|source| DiskError::Io { path: path.clone(), source })? {
            ClosedBy::Shutdown => return Ok(true),
            ClosedBy::NextFile => {}
            ClosedBy::Nothing => return Ok(false),
        }
    }
    Ok(false)
}

/// Returns whether a stopped server's last binary log ends with a clean shutdown. Blocking.
pub fn ended_cleanly(log_paths: &LogPaths) -> Result<bool, DiskError> {
    let Some(index) = &log_paths.binlog_index else { return Ok(false) };
    let files = read_index(index, &log_paths.data_dir)?;
    let Some(path) = files.last() else { return Ok(false) };
    let end = end_of(path).map_err(|source| DiskError::Io { path: path.clone(), source })?;
    Ok(matches!(end, ClosedBy::Shutdown))
}

pub(super) fn end_of(path: &Path) -> std::io::Result<ClosedBy> {
    let file = std::fs::File::open(path)?;
    let length = file.metadata()?.len();
    let from = length.saturating_sub(CLOSING_EVENT_BYTES_MAX as u64);
    let mut end = vec![0; usize::try_from(length - from).unwrap_or(0)];
    file.read_exact_at(&mut end, from)?;
    Ok(closed_by(&end, length))
}
