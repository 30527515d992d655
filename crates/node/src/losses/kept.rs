//! W3: lists the directories in which rebuilds have kept data. The directories themselves are the only record, so the
//! list survives a restart, and an operator ends an entry by moving or deleting its directory.

use crate::{Action, Context, LossAction, Out};
use std::time::{Duration, Instant};
use xenon_api::KeptDirectory;

/// How often the listed directories are looked for.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct KeptWatch {
    directories: Vec<KeptDirectory>,
    /// The host has been searched since the agent started, and since the last rebuild.
    is_searched: bool,
    is_pending: bool,
    next_check: Option<Instant>,
}

impl KeptWatch {
    pub(crate) fn directories(&self) -> &[KeptDirectory] {
        &self.directories
    }

    pub(super) fn check(&mut self, cx: &Context, out: &mut Out, is_rebuilding: bool) {
        if let Some(action) = self.next_action(cx.now, is_rebuilding, || cx.server.data_dir()) {
            out.act(Action::Loss(Box::new(action)));
        }
    }

    fn next_action(
        &mut self,
        now: Instant,
        is_rebuilding: bool,
        data_dir: impl FnOnce() -> Option<std::path::PathBuf>,
    ) -> Option<LossAction> {
        self.is_searched &= !is_rebuilding;
        if self.is_pending {
            return None;
        }
        // A running rebuild has an old data directory that it may yet remove.
        let action = if !self.is_searched && !is_rebuilding {
            self.is_searched = true;
            LossAction::FindKept { data_dir: data_dir() }
        } else {
            self.next_check.take_if(|at| *at <= now)?;
            LossAction::CheckKept(self.directories.clone())
        };
        self.is_pending = true;
        Some(action)
    }

    pub(super) fn on_listed(&mut self, now: Instant, directories: Vec<KeptDirectory>) {
        self.is_pending = false;
        self.next_check = (!directories.is_empty()).then(|| now + CHECK_INTERVAL);
        self.directories = directories;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn searches_after_a_start_and_a_rebuild_and_then_only_watches_what_it_found() {
        let now = Instant::now();
        let later = now + CHECK_INTERVAL;
        let mut watch = KeptWatch::default();
        assert!(matches!(watch.next_action(now, false, || None), Some(LossAction::FindKept { .. })));
        watch.on_listed(now, Vec::new());
        assert!(watch.next_action(later, false, || None).is_none(), "an empty list costs nothing");

        assert!(watch.next_action(now, true, || None).is_none());
        assert!(matches!(watch.next_action(now, false, || None), Some(LossAction::FindKept { .. })));
        watch.on_listed(now, vec![KeptDirectory { path: "/kept".into(), commits: None }]);
        assert!(watch.next_action(now, false, || None).is_none());
        assert!(matches!(watch.next_action(later, false, || None), Some(LossAction::CheckKept(_))));
        assert!(watch.next_action(later, false, || None).is_none(), "a hung disk gets one question");
        watch.on_listed(later, Vec::new());
        assert_eq!(watch.directories(), []);
    }
}
