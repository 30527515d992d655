//! L2: has a MySQL 5.7 replica review its AUTO_INCREMENT counters, so that its promotion reads only a few tables.

use super::local::Local;
use crate::{Action, Out, Query};
use std::time::{Duration, Instant};
use xenon_plan::DesiredRole;

const INTERVAL: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct CounterReview {
    next_at: Option<Instant>,
}

impl CounterReview {
    pub(super) fn check(&mut self, now: Instant, local: &Local, out: &mut Out) {
        if self.next_at.is_some_and(|at| at > now) || !matches!(local.role, DesiredRole::Replica { .. }) {
            return;
        }
        let Some(server) = local.server() else { return };
        self.next_at = Some(now + INTERVAL);
        if server.leaves_auto_increment_behind() {
            out.act(Action::Query(Query::AutoIncrements));
        }
    }
}
