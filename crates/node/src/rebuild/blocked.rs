//! Keeps the obstacle to a rebuild visible while the agent retries.

use crate::Out;
use std::time::{Duration, Instant};
use xenon_api::{BlockCause, BlockedRepair, EventKind};

/// Details such as GTID sets change with every retry, so the same cause is logged at most this often.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The current obstacle, and when it was logged.
#[derive(Default)]
pub(super) struct Obstacle(Option<(BlockedRepair, Instant)>);

impl Obstacle {
    pub(super) fn current(&self) -> Option<&BlockedRepair> {
        self.0.as_ref().map(|(blocked, _)| blocked)
    }

    pub(super) fn clear(&mut self) {
        self.0 = None;
    }

    /// Records an obstacle, and logs it after `prefix` if it is new. Returns the logged line.
    pub(super) fn set(
        &mut self,
        now: Instant,
        out: &mut Out,
        prefix: &str,
        blocked: BlockedRepair,
    ) -> Option<String> {
        if let Some((known, logged)) = &mut self.0
            && (*known == blocked || known.cause == blocked.cause && now - *logged < LOG_INTERVAL)
        {
            *known = blocked;
            return None;
        }
        let line = format!("{prefix}: {blocked}");
        let kind = if blocked.cause == BlockCause::Queued { EventKind::Job } else { EventKind::Warning };
        out.log(kind, line.clone());
        self.0 = Some((blocked, now));
        Some(line)
    }
}
