//! The `bootstrap` section: initializes a new node's data, and prepares the data of a cluster that forms itself.

mod accounts;
mod arguments;
mod founder;
mod initialize;
mod restore;

pub(crate) use founder::prepare_founder;
pub(super) use initialize::prepare_start;
pub(super) use restore::remove_leftovers;

use tokio::sync::watch;

/// The state of the work in progress.
#[derive(Default)]
pub(crate) struct Bootstrap {
    is_stopping: watch::Sender<bool>,
    restore: watch::Sender<restore::State>,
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
