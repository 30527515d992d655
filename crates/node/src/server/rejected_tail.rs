//! W1: a former primary whose tail the cluster has rejected admits no application, because the rebuild removes those rows.

use super::history::HistoryFile;
use crate::ServerContext;
use xenon_election::State;
use xenon_plan::DesiredRole;

impl HistoryFile {
    /// Returns whether the server must turn applications away.
    pub(super) fn has_rejected_tail(&self, cx: &ServerContext) -> bool {
        // T5.7: a leader with a backlog from this server may still accept the tail, and logs in here before it yields.
        let may_be_accepted = cx.core.is_source_of_backlog();
        // The election core needs a few observations and a leader to find errant transactions.
        let is_rejected = self.started_with_tail() || !cx.core.record().errant.is_empty();
        let is_member = cx.core.has_member(cx.core.id());
        self.may_have_tail() && is_rejected && is_member && !may_be_accepted
    }

    /// Returns whether the stopped server was the primary, and may still be rewound.
    pub(super) fn has_undecided_tail(&self, cx: &ServerContext) -> bool {
        let may_be_replaced = cx.core.state() != State::Leader && !cx.core.has_the_only_data();
        self.primary_in().is_some() && may_be_replaced && !cx.is_recovered && !cx.rebuild_holds_mysqld
    }

    /// Ends the suspicion once the server leads, or follows without errant transactions.
    pub(super) fn check_tail(&mut self, cx: &ServerContext, role: &DesiredRole) {
        match role {
            DesiredRole::Primary { .. } => self.set_started_with_tail(false),
            DesiredRole::Replica { .. }
                if cx.core.record().errant.is_empty() && cx.core.received().is_some() =>
            {
                self.on_data_accepted();
            }
            _ => {}
        }
    }
}
