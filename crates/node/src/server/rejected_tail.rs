//! W1: a former primary whose tail the cluster has rejected admits no application, because the rebuild removes those rows.

use super::Server;
use crate::ServerContext;
use xenon_plan::DesiredRole;

impl Server {
    /// Returns whether the server must turn applications away.
    pub(super) fn has_rejected_tail(&self, cx: &ServerContext) -> bool {
        // T5: a leader with a backlog may still accept the tail, and logs in here before it yields.
        let may_be_accepted = cx.core.followed().is_some_and(|(_, leader)| leader.applying.is_some());
        // The election core needs a few observations and a leader to find errant transactions.
        let is_rejected = self.local.started_with_tail || !cx.core.record().errant.is_empty();
        let is_member = cx.core.has_member(cx.core.id());
        self.history.may_have_tail() && is_rejected && is_member && !may_be_accepted
    }

    /// Ends the suspicion once the server leads, or follows without errant transactions.
    pub(super) fn check_tail(&mut self, cx: &ServerContext) {
        match self.local.role {
            DesiredRole::Primary { .. } => self.local.started_with_tail = false,
            DesiredRole::Replica { .. }
                if cx.core.record().errant.is_empty() && cx.core.received().is_some() =>
            {
                self.local.started_with_tail = false;
                self.history.on_data_accepted();
            }
            _ => {}
        }
    }
}
