//! Runs one side of a copy on its own thread, so that encoding rows never delays the agent's heartbeats.

use std::future::Future;

use tokio::sync::oneshot;

use super::WHAT;
use crate::CopyError;

/// Dropping the worker drops its runtime, which closes its connections and thereby releases their locks.
#[derive(Debug)]
pub(super) struct Worker<T = ()>(Option<oneshot::Receiver<Result<T, CopyError>>>);

impl<T: Send + 'static> Worker<T> {
    pub(super) fn spawn<F>(work: impl FnOnce() -> F + Send + 'static) -> Result<Self, CopyError>
    where
        F: Future<Output = Result<T, CopyError>>,
    {
        let cannot_start = |error| CopyError::impossible(WHAT, format!("cannot start a thread: {error}"));
        let (mut sender, receiver) = oneshot::channel();
        let run = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let result = runtime.map_err(cannot_start).and_then(|runtime| {
                runtime.block_on(async {
                    tokio::select! {
                        result = Box::pin(work()) => result,
                        () = sender.closed() => Err(cancelled()),
                    }
                })
            });
            let _ = sender.send(result);
        };
        std::thread::Builder::new().name("xenon-copy".into()).spawn(run).map_err(cannot_start)?;
        Ok(Self(Some(receiver)))
    }

    /// Waits for the result. Calls after its arrival fail.
    pub(super) async fn join(&mut self) -> Result<T, CopyError> {
        let result = self.0.as_mut().ok_or_else(cancelled)?.await;
        self.0 = None;
        result.map_err(|_| cancelled())?
    }
}

pub(super) fn cancelled() -> CopyError {
    CopyError::Cancelled { what: WHAT.to_owned() }
}
