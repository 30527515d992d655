//! L6: raises `max_connections` when clients leave no connection for replicas. The limit is restored later, whatever
//! the node's role is by then.

use super::history::HistoryFile;
use super::local::Local;
use crate::{Action, Out, Query, ServerContext};
use std::time::{Duration, Instant};
use xenon_api::EventKind;
use xenon_plan::{ConnectionLimit, Connections, SqlError, is_too_many_connections};

/// The check interval while replicas cannot connect. Each replica retries once a second.
const EXHAUSTED_INTERVAL: Duration = Duration::from_secs(1);
/// The check interval until the original limit is restored.
const RAISED_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct ConnectionWatch {
    query_pending: bool,
    asked_at: Option<Instant>,
}

impl ConnectionWatch {
    pub(super) fn check(&mut self, cx: &ServerContext, local: &Local, history: &HistoryFile, out: &mut Out) {
        let interval = match (refused_replicas(cx), history.connection_limit()) {
            (1.., _) => EXHAUSTED_INTERVAL,
            (0, Some(_)) => RAISED_INTERVAL,
            (0, None) => return,
        };
        let is_due = self.asked_at.is_none_or(|at| cx.now - at >= interval);
        if self.query_pending || !is_due || local.server.is_none() {
            return;
        }
        *self = ConnectionWatch { query_pending: true, asked_at: Some(cx.now) };
        out.act(Action::Query(Query::Connections));
    }

    pub(super) fn on_connections(
        &mut self,
        cx: &ServerContext,
        history: &mut HistoryFile,
        out: &mut Out,
        result: Result<Connections, SqlError>,
    ) {
        self.query_pending = false;
        // The next check retries.
        let Ok(observed) = result else { return };
        let others = cx.core.config().map_or(0, |config| config.members.len().saturating_sub(1));
        let connection_limit =
            ConnectionLimit::of(history.connection_limit(), observed, refused_replicas(cx), others);
        // Save first, so that a restarted agent knows the original limit.
        history.set_connection_limit(if connection_limit.is_over() { None } else { Some(connection_limit) });
        history.save(out);
        if connection_limit.limit == observed.limit {
            return;
        }
        let text = match connection_limit.warning() {
            Some(_) => format!(
                "replicas find no free connection here: max_connections raised from {} to {}",
                observed.limit, connection_limit.limit
            ),
            None => {
                format!("connections are free again: max_connections is back at {}", connection_limit.limit)
            }
        };
        out.log(EventKind::Mysqld, text);
        out.act(Action::SetMaxConnections(connection_limit.limit));
    }
}

/// Counts the members that cannot replicate from this server because it has no free connection.
fn refused_replicas(cx: &ServerContext) -> usize {
    cx.core.receiver_errors().into_iter().filter(|errno| is_too_many_connections(*errno)).count()
}
