//! Stores the rebuild journal, which is made durable before each phase begins.

use crate::io::copy::CopyPaths;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::Duration;
use xenon_host::replace_file;
use xenon_plan::HostError;
use xenon_plan::rebuild::Journal;

/// The journal's name in `raft.meta-datadir`.
const FILE: &str = "rebuild.json";
const SAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The content of the journal file: the rebuild's state and its directories.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct JournalFile {
    pub(crate) journal: Journal,
    #[serde(default)]
    pub(crate) places: CopyPaths,
}

pub(super) fn file(dir: &Path) -> PathBuf {
    dir.join(FILE)
}

/// Returns `None` if the journal is missing or unreadable. The next rebuild then removes any partial copy.
pub(crate) fn load(dir: &Path) -> Option<JournalFile> {
    let file = file(dir);
    let text = std::fs::read(&file).ok()?;
    match serde_json::from_slice(&text) {
        Ok(kept) => Some(kept),
        Err(error) => {
            tracing::warn!(%error, file = %file.display(), "the journal of a rebuild cannot be read");
            None
        }
    }
}

/// Replaces the journal atomically and durably.
pub(super) async fn save(file: &Path, kept: JournalFile) -> Result<(), HostError> {
    let text = serde_json::to_vec_pretty(&kept).map_err(|error| error.to_string())?;
    let path = file.to_owned();
    let write = move || replace_file(&path, &text, None);
    match tokio::time::timeout(SAVE_TIMEOUT, tokio::task::spawn_blocking(write)).await {
        Ok(Ok(result)) => result.map_err(|error| format!("{}: {error}", file.display()).into()),
        Ok(Err(_)) => Err("its worker thread has exited".into()),
        Err(_) => {
            Err(format!("{}: the disk does not answer within {} s", file.display(), SAVE_TIMEOUT.as_secs())
                .into())
        }
    }
}
