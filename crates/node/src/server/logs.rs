//! V4: the position of a dead mysqld, from its files. Where they are is kept on disk while it lives.

use super::Server;
use crate::action::{Action, Note, NoteFile, Question};
use crate::{Out, ServerContext};
use std::time::{Duration, Instant};
use xenon_gtid::Uuid;
use xenon_plan::LogPaths;

/// Pause between two questions: `gtid_purged` moves with binlogs that are purged.
const ASK_INTERVAL: Duration = Duration::from_secs(60);

/// Where this server's logs are, as it said last.
pub(crate) struct Logs {
    places: Option<LogPaths>,
    asked: Option<Instant>,
}

impl Logs {
    /// Where mysqld keeps its logs, as far as that is known.
    pub(super) fn places(&self) -> Option<&LogPaths> {
        self.places.as_ref()
    }

    /// Takes what is known from before this agent started. A damaged note, or one of another version, counts as none:
    /// then a dead server's position is not known.
    pub(super) fn new(noted: Option<Vec<u8>>) -> Logs {
        Logs { places: noted.and_then(|text| serde_json::from_slice(&text).ok()), asked: None }
    }

    /// Forgets the paths: they are about other data.
    fn forget(&mut self) {
        self.places = None;
        self.asked = None;
    }

    /// The paths may have changed: they are asked for soon.
    pub(super) fn expire(&mut self) {
        self.asked = None;
    }
}

impl Server {
    /// Called after a successful observation.
    pub(crate) fn ask_for_logs(&mut self, cx: &ServerContext, out: &mut Out) {
        if self.logs.asked.is_some_and(|at| cx.now.duration_since(at) < ASK_INTERVAL) {
            return;
        }
        self.logs.asked = Some(cx.now);
        out.act(Action::Ask(Question::Logs));
    }

    /// W4: other data takes the folder's place, of which nothing is known yet. A note that stays is refused by its
    /// server_uuid, should the agent be killed before it asks again.
    pub(crate) fn forget_logs(&mut self, out: &mut Out) {
        self.logs.forget();
        out.act(Action::Note(Note::removed(NoteFile::Logs)));
    }

    pub(crate) fn on_logs(&mut self, out: &mut Out, places: LogPaths) {
        if self.logs.places.as_ref() == Some(&places) {
            return;
        }
        if let Ok(text) = serde_json::to_vec(&places) {
            // Lost when the disk is full: a dead server's position is then not known, and this node does not vote for
            // it.
            out.act(Action::Note(Note::new(NoteFile::Logs, text)));
        }
        self.logs.places = Some(places);
    }

    /// I4: the dead server was given another `server_uuid`.
    pub(crate) fn on_renamed(&mut self, out: &mut Out, server_uuid: Uuid) {
        if let Some(places) = self.logs.places() {
            self.on_logs(out, LogPaths { server_uuid: Some(server_uuid), ..places.clone() });
        }
    }
}
