//! The `bootstrap` section: initializes a new node's data, and prepares the data of a cluster that forms itself.

mod accounts;
mod application;
mod arguments;
mod founder;
mod initialize;
mod restore;

pub(crate) use application::unfinished_application;
pub(super) use arguments::trust_function_creators;
pub(crate) use founder::prepare_founder;
pub(crate) use initialize::is_empty_on_disk;
pub(super) use initialize::prepare_start;
pub(super) use restore::remove_leftovers;

use tokio::sync::watch;

/// The state of the work in progress.
#[derive(Default)]
pub(crate) struct Bootstrap {
    is_stopping: watch::Sender<bool>,
    restore: watch::Sender<restore::State>,
    runs_scripts: watch::Sender<bool>,
}

impl Bootstrap {
    /// Aborts an initialization, because a stopping agent would wait for it.
    pub(crate) fn stop(&self) {
        self.is_stopping.send_replace(true);
    }

    async fn stopped(&self) {
        let _ = self.is_stopping.subscribe().wait_for(|is_stopping| *is_stopping).await;
    }
}
