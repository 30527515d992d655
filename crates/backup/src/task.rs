//! Runs the steps of a copy: file operations on a blocking thread, and work that can be cancelled.

use std::io;
use std::path::Path;

use tokio::sync::watch;

use crate::CopyError;

/// Runs file operations on a blocking thread.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, CopyError> + Send + 'static,
) -> Result<T, CopyError> {
    match tokio::task::spawn_blocking(work).await {
        Ok(outcome) => outcome,
        Err(error) => Err(CopyError::io("cannot work on", Path::new("files"), io::Error::other(error))),
    }
}

/// Drops `work` once `cancel` is true, and returns `None` then.
pub async fn unless_cancelled<T>(
    mut cancel: watch::Receiver<bool>,
    work: impl Future<Output = T>,
) -> Option<T> {
    tokio::select! {
        outcome = work => Some(outcome),
        Ok(_) = cancel.wait_for(|is_cancelled| *is_cancelled) => None,
    }
}
