//! Deferred syncing of written files.
//!
//! Most files are written during a change of primary, when a sync would delay the first commits on the same disk
//! (decision 21). Only a host crash can lose the unsynced data; killing the agent does not.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Delay from the first write until all pending files are synced.
const SYNC_DELAY: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct Unsynced {
    paths: BTreeSet<PathBuf>,
    due: Option<Instant>,
}

impl Unsynced {
    pub(super) fn add(&mut self, path: &Path) {
        self.paths.insert(path.to_owned());
        self.due.get_or_insert_with(|| Instant::now() + SYNC_DELAY);
    }

    /// Returns the time until the next sync is due.
    pub(super) fn time_left(&self) -> Duration {
        self.due.map_or(Duration::MAX, |due| due.saturating_duration_since(Instant::now()))
    }

    /// Syncs the pending files if due and returns the failures, ignoring deleted files. Blocking.
    pub(super) fn sync_if_due(&mut self) -> Vec<(PathBuf, io::Error)> {
        if !self.time_left().is_zero() {
            return Vec::new();
        }
        let failure = |path: PathBuf| {
            let error = File::open(&path).and_then(|file| file.sync_data()).err()?;
            (error.kind() != io::ErrorKind::NotFound).then_some((path, error))
        };
        std::mem::take(self).paths.into_iter().filter_map(failure).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_sync_deadline_and_reports_failures() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut unsynced = Unsynced::default();
        assert_eq!(unsynced.time_left(), Duration::MAX);
        std::fs::write(dir.path().join("note"), "text").expect("written");
        unsynced.add(&dir.path().join("note"));
        let due = unsynced.due;
        unsynced.add(&dir.path().join("removed"));
        // Syncing /dev/null fails.
        unsynced.add(Path::new("/dev/null"));
        assert_eq!(unsynced.due, due);
        unsynced.due = Some(Instant::now());
        let failed: Vec<_> = unsynced.sync_if_due().into_iter().map(|(path, _)| path).collect();
        assert_eq!((failed, unsynced.time_left()), (vec![PathBuf::from("/dev/null")], Duration::MAX));
    }
}
