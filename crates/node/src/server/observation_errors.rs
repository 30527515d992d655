//! L6: tracks how long observations have been failing, because the server rejects the agent or they time out.

use std::time::{Duration, Instant};
use xenon_plan::{LockedOut, SqlError};

/// The agent counts as locked out after the server has rejected it for this long.
const LOCKED_OUT_TIMEOUT: Duration = Duration::from_secs(5);
/// The node warns after this long without an observation. An observation takes at most two seconds.
const UNOBSERVED_TIMEOUT: Duration = Duration::from_secs(10);

/// The failures since the last successful observation of the current process.
#[derive(Default)]
pub(super) struct ObservationErrors {
    /// The time when the server began to reject the agent, and the latest reason.
    rejection: Option<(Instant, LockedOut)>,
    /// The time of the first timeout.
    timing_out_since: Option<Instant>,
}

impl ObservationErrors {
    pub(super) fn on_timeout(&mut self, now: Instant) {
        self.timing_out_since.get_or_insert(now);
    }

    pub(super) fn on_rejected(&mut self, now: Instant, error: &SqlError) {
        let why = match error {
            SqlError::Unreachable { .. } | SqlError::Lost { .. } => LockedOut::Unreachable(error.to_string()),
            SqlError::TooManyConnections { .. } => LockedOut::NoConnections,
            SqlError::Unsupported { why, .. } => LockedOut::Unsupported(why.clone()),
            _ => LockedOut::Refused(error.to_string()),
        };
        let since = self.rejection.take().map_or(now, |(since, _)| since);
        self.rejection = Some((since, why));
    }

    /// Returns why the server rejects the agent, once it has done so for long enough.
    pub(super) fn locked_out(&self, now: Instant) -> Option<LockedOut> {
        let (since, why) = self.rejection.as_ref()?;
        (now - *since >= LOCKED_OUT_TIMEOUT).then(|| why.clone())
    }

    /// Returns the warning for a server that answers probes but cannot be observed, which blocks all planning.
    pub(super) fn timeout_warning(&self, now: Instant, error: &str) -> Option<String> {
        let since = self.timing_out_since.filter(|at| now - *at >= UNOBSERVED_TIMEOUT)?;
        Some(format!(
            "mysqld answers, but could not be observed for {} s ({error}), so nothing is changed there; see SHOW \
             PROCESSLIST",
            now.duration_since(since).as_secs()
        ))
    }
}
