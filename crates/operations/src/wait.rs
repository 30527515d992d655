//! The one way in which an operation waits: it looks again at a fixed interval, up to a limit.

use crate::{Failure, Outcome};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const INTERVAL: Duration = Duration::from_millis(200);

/// The result of one look at the cluster.
#[derive(Debug)]
pub enum Attempt<T> {
    /// The wait is over.
    Done(T),
    /// The wait goes on. This is its failure if the time is up.
    NotYet(Failure),
}

impl<T> From<Outcome<T>> for Attempt<T> {
    /// Treats any failure as one that may pass.
    fn from(outcome: Outcome<T>) -> Self {
        outcome.map_or_else(Attempt::NotYet, Attempt::Done)
    }
}

/// Repeats an attempt until it is done.
///
/// # Errors
/// An attempt has failed, or the last one within `limit` is not done.
pub async fn wait_until<T>(
    limit: Duration,
    mut attempt: impl AsyncFnMut() -> Outcome<Attempt<T>>,
) -> Outcome<T> {
    let wait = Wait::new(limit);
    loop {
        match attempt().await? {
            Attempt::Done(result) => return Ok(result),
            Attempt::NotYet(failure) => wait.next(|| failure).await?,
        }
    }
}

/// The clock of [`wait_until`], for a wait that reports its progress or changes its limit.
#[derive(Debug)]
pub struct Wait {
    begun: Instant,
    limit: Duration,
    interval: Duration,
    /// The current obstacle, and its first sighting unless it has been reported.
    obstacle: (String, Option<Instant>),
}

impl Wait {
    /// Begins a wait.
    pub fn new(limit: Duration) -> Self {
        Self { begun: Instant::now(), limit, interval: INTERVAL, obstacle: (String::new(), None) }
    }

    /// Sets the time between two looks.
    #[must_use]
    pub fn every(self, interval: Duration) -> Self {
        Self { interval, ..self }
    }

    /// Returns the limit.
    pub fn limit(&self) -> Duration {
        self.limit
    }

    /// Changes the limit, which counts from the beginning.
    pub fn set_limit(&mut self, limit: Duration) {
        self.limit = limit;
    }

    /// Grants the whole limit again, after a sign of progress.
    pub fn renew(&mut self) {
        self.begun = Instant::now();
    }

    /// Returns the time since the beginning.
    pub fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    /// Returns the time until the limit.
    pub fn left(&self) -> Duration {
        self.limit.saturating_sub(self.elapsed())
    }

    /// Returns whether the limit is reached.
    pub fn is_over(&self) -> bool {
        self.left().is_zero()
    }

    /// Sleeps until the next look, regardless of the limit.
    pub async fn pause(&self) {
        sleep(self.interval).await;
    }

    /// Sleeps until the next look.
    ///
    /// # Errors
    /// The limit is reached; `timeout` supplies the failure.
    pub async fn next(&self, timeout: impl FnOnce() -> Failure) -> Outcome {
        if self.is_over() {
            return Err(timeout());
        }
        self.pause().await;
        Ok(())
    }

    /// Returns `true` once for each obstacle, when it has lasted for `after`.
    pub fn is_news(&mut self, obstacle: &str, after: Duration) -> bool {
        if self.obstacle.0 != obstacle {
            self.obstacle = (obstacle.to_owned(), Some(Instant::now()));
        }
        self.obstacle.1.take_if(|since| since.elapsed() >= after).is_some()
    }
}
