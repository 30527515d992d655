//! The list of members in a file, for operators, and for xenoncli while this agent does not run.

use crate::action::{Action, Note, NoteFile};
use crate::{Context, Out};
use xenon_election::ConfigId;

/// The members file.
#[derive(Default)]
pub(crate) struct Roster {
    /// The config whose members are in the file.
    noted: Option<ConfigId>,
    text: String,
}

impl Roster {
    /// Called every turn: the list is written when it is another one.
    pub(super) fn check(&mut self, cx: &Context, out: &mut Out) {
        let Some(config) = &cx.core.record().config else { return };
        if self.noted == Some(config.id) {
            return;
        }
        self.noted = Some(config.id);
        let text: String = config.members.keys().map(|id| format!("{id}\n")).collect();
        // Every leader begins with a config of its own, of the same members. Writing them again would take
        // milliseconds of the disk, and of a processor, from the clients who wait for that leader.
        if text != self.text {
            self.text.clone_from(&text);
            out.act(Action::Note(Note::new(NoteFile::Members, text.into_bytes())));
        }
    }
}
