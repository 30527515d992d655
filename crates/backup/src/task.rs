//! Runs file operations on a blocking thread.

use std::io;
use std::path::Path;

use crate::CopyError;

pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, CopyError> + Send + 'static,
) -> Result<T, CopyError> {
    match tokio::task::spawn_blocking(work).await {
        Ok(outcome) => outcome,
        Err(error) => Err(CopyError::io("cannot work on", Path::new("files"), io::Error::other(error))),
    }
}
