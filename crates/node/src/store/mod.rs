//! The node's share of scheduled backups: the leader's summary of the store, its warnings, and the local drill.

pub(crate) mod schedule;
mod warnings;

use crate::{Action, Context, Out};
use xenon_api::{ArchiveStatus, EventKind, Reply, StoreStatus, Warning};
use xenon_plan::HostError;

#[derive(Default)]
pub(crate) struct StoreWatch {
    /// The scheduler's last summary, and the archive's gap counter when the store was listed.
    summary: Option<(Box<StoreStatus>, u64)>,
    runs_drill: bool,
}

impl StoreWatch {
    pub(crate) fn on_summary(&mut self, summary: Option<Box<StoreStatus>>, gaps_seen: u64) {
        self.summary = summary.map(|summary| (summary, gaps_seen));
    }

    /// Returns the summary, with its last window extended to the current end of the archive.
    pub(crate) fn status(&self, archive: Option<&ArchiveStatus>) -> Option<Box<StoreStatus>> {
        let (archive, (mut status, gaps_seen)) = (archive?, self.summary.clone()?);
        archive.history.as_ref().filter(|history| **history == status.history)?;
        status.current &= archive.gaps == gaps_seen;
        if let (true, Some(window), Some(until)) =
            (status.current, status.windows.last_mut(), archive.until_unix_ms)
        {
            window.until_unix_ms = window.until_unix_ms.max(until);
        }
        Some(status)
    }

    pub(crate) fn warnings(&self, cx: &Context, archive: Option<&ArchiveStatus>) -> Vec<Warning> {
        let interval_ms = cx.config.backup.archive_interval_ms;
        let mut all = archive.map(|it| warnings::about_archive(it, interval_ms)).unwrap_or_default();
        all.extend(self.status(archive).iter().flat_map(|it| warnings::about_store(it, cx.unix_ms)));
        all
    }

    pub(crate) fn runs_drill(&self) -> bool {
        self.runs_drill
    }

    /// Starts a drill. It takes no job lock, because it does not use the node's server and must not delay a rebuild.
    pub(crate) fn start_drill(&mut self, cx: &Context, out: &mut Out) -> Reply {
        if let Some(refused) = require_store(cx) {
            return refused;
        }
        if !std::mem::replace(&mut self.runs_drill, true) {
            out.act(Action::Drill { data_dir: cx.server.data_dir() });
        }
        Reply::done("a restore drill is running")
    }

    pub(crate) fn on_drill_ended(&mut self, out: &mut Out, result: Result<String, HostError>) {
        self.runs_drill = false;
        match result {
            Ok(report) => out.log(EventKind::Job, format!("the restore drill passed: {report}")),
            Err(error) => out.log_warning(format!("the restore drill failed: {error}")),
        }
    }
}

/// Returns a refusal if this node has no store.
pub(crate) fn require_store(cx: &Context) -> Option<Reply> {
    cx.config.backup.to.is_none().then(|| {
        Reply::refused(
            "this node has no backup store",
            "set backup.to in its xenon.json, and restart the agent",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extends_the_window_but_not_across_a_gap_or_fork() {
        let mut watch = StoreWatch::default();
        let windows = vec![Default::default()];
        let summary = StoreStatus { history: "a".into(), current: true, windows, ..StoreStatus::default() };
        watch.on_summary(Some(Box::new(summary)), 0);
        for (history, gaps, until) in [("a", 0, Some(9)), ("a", 1, Some(0)), ("b", 0, None)] {
            let history = Some(history.to_owned());
            let archive = ArchiveStatus { history, gaps, until_unix_ms: Some(9), ..ArchiveStatus::default() };
            assert_eq!(watch.status(Some(&archive)).map(|it| it.windows[0].until_unix_ms), until);
        }
    }
}
