//! Reports a full `tmpdir`. It causes no handover: small transactions still commit, and the statements that filled it
//! would run on the next primary too.

use crate::{Action, DiskProbe, DiskTarget, Out};
use std::collections::BTreeMap;
use std::path::PathBuf;
use xenon_api::{Code, Warning};
use xenon_plan::disk::{Disk, DiskWatch};

/// The temporary directories that share no disk with the server's data or logs.
#[derive(Default)]
pub(crate) struct Tmpdirs(BTreeMap<PathBuf, DiskWatch>);

impl Tmpdirs {
    pub(super) fn warnings(&self) -> impl Iterator<Item = Warning> {
        let full = self.0.iter().filter(|(_, watch)| watch.verdict() == Disk::Full);
        full.map(|(dir, _)| {
            let dir = dir.display();
            let text = format!(
                "the disk of mysqld's tmpdir {dir} is full, so large transactions and sorts fail; free space there (df \
                 -h {dir}), or move tmpdir to a larger disk"
            );
            Code::TmpdirFull.warning(text).about(dir.to_string())
        })
    }

    /// Starts probing these directories, and stops probing earlier ones.
    pub(crate) fn watch(&mut self, out: &mut Out, dirs: &[PathBuf], as_root: bool) {
        let mut earlier = std::mem::take(&mut self.0);
        for dir in dirs {
            self.0.insert(dir.clone(), earlier.remove(dir).unwrap_or_default());
            out.act(Action::WatchDisk(DiskTarget { dir: dir.clone(), worker: None, as_root, binlog: None }));
        }
        for dir in earlier.into_keys() {
            out.act(Action::UnwatchDisk(dir));
        }
    }

    pub(crate) fn on_probe(&mut self, probe: &DiskProbe) {
        if let Some(watch) = self.0.get_mut(&probe.dir) {
            watch.on_report(probe.report.clone());
        }
    }
}
