//! The list of members in a file, for operators, and for xenoncli while this agent does not run.

use crate::{Action, Context, Out, StateFile, StateWrite};
use xenon_election::ConfigId;

#[derive(Default)]
pub(crate) struct Roster {
    /// The config whose members are in the file.
    saved: Option<ConfigId>,
    text: String,
}

impl Roster {
    /// Writes the file if the member list has changed. Runs in every turn.
    pub(crate) fn check(&mut self, cx: &Context, out: &mut Out) {
        let Some(config) = cx.core.config() else { return };
        if self.saved == Some(config.id) {
            return;
        }
        self.saved = Some(config.id);
        let text: String = config.members.keys().map(|id| format!("{id}\n")).collect();
        // Every new leader issues a config with the same members. Rewriting the file would cost disk and CPU time
        // during the failover.
        if text != self.text {
            self.text.clone_from(&text);
            out.act(Action::WriteState(StateWrite::new(StateFile::Members, text.into_bytes())));
        }
    }
}
