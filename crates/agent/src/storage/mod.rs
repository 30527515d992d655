//! What the agent keeps in its own folder: the record that votes depend on, small notes, events and reports.

pub(crate) mod endpoint;
pub(crate) mod event_files;
pub(crate) mod events;
pub(crate) mod notes;
pub(crate) mod record;
mod reports;
mod saver;
mod unsynced;
