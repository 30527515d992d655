//! Reads a running server's binary logs from disk, because MariaDB blocks queries about them while a commit waits.

use std::path::{Path, PathBuf};
use std::time::Duration;

use xenon_binlog::LogKind;
use xenon_gtid::GtidSet;

use super::files::{previous, read_index};
use super::read_with_deadline;
use crate::{DiskError, DiskLimits};

/// A binary log file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogFile {
    /// The absolute path.
    pub path: PathBuf,
    /// The current length.
    pub bytes: u64,
}

fn limits(deadline: Duration) -> DiskLimits {
    DiskLimits { bytes_max: u64::MAX, deadline }
}

/// Lists the existing files of an index, oldest first.
pub async fn log_files(index: &Path, data_dir: &Path, deadline: Duration) -> Result<Vec<LogFile>, DiskError> {
    let (index, data_dir) = (index.to_owned(), data_dir.to_owned());
    let read = move |_| {
        let file = |path: PathBuf| Some(LogFile { bytes: std::fs::metadata(&path).ok()?.len(), path });
        Ok(read_index(&index, &data_dir)?.into_iter().filter_map(file).collect())
    };
    read_with_deadline(limits(deadline), read).await
}

/// Returns the GTIDs logged before this file, or `None` if its header is not written yet.
pub async fn gtids_before_file(path: &Path, deadline: Duration) -> Result<Option<GtidSet>, DiskError> {
    let path = path.to_owned();
    read_with_deadline(limits(deadline), move |budget| previous(LogKind::Binlog, &path, &budget)).await
}
