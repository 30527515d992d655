//! L6: connections for replicas that clients keep out. Whatever this node's role is by then, what was raised is put
//! back.

use super::Server;
use crate::action::{Action, Question};
use crate::{Out, ServerContext};
use std::time::{Duration, Instant};
use xenon_api::EventKind;
use xenon_plan::{Connections, Room, SqlError, finds_none_free};

/// Between two checks while replicas are kept out: each of them tries once a second.
const KEPT_OUT_INTERVAL: Duration = Duration::from_secs(1);
/// The same until the usual limit is back.
const RAISED_INTERVAL: Duration = Duration::from_secs(5);

/// Whether, and when, the server was asked for its connections.
#[derive(Default)]
pub(crate) struct ConnectionWatch {
    asking: bool,
    asked: Option<Instant>,
}

impl Server {
    pub(super) fn check_connections(&mut self, cx: &ServerContext, out: &mut Out) {
        let every = match (kept_out(cx), self.history.room()) {
            (1.., _) => KEPT_OUT_INTERVAL,
            (0, Some(_)) => RAISED_INTERVAL,
            (0, None) => return,
        };
        let is_due = self.connections.asked.is_none_or(|at| cx.now.duration_since(at) >= every);
        if self.connections.asking || !is_due || self.local.server.is_none() {
            return;
        }
        self.connections = ConnectionWatch { asking: true, asked: Some(cx.now) };
        out.act(Action::Ask(Question::Connections));
    }

    pub(crate) fn on_connections(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        result: Result<Connections, SqlError>,
    ) {
        self.connections.asking = false;
        // It is asked again in a moment.
        let Ok(now) = result else { return };
        let others =
            cx.core.record().config.as_ref().map_or(0, |config| config.members.len().saturating_sub(1));
        let room = Room::of(self.history.room(), now, kept_out(cx), others);
        // Noted first: the next agent must know what was usual.
        self.history.set_room(Some(room).filter(|room| !room.is_over()));
        self.save_history(out);
        if room.limit == now.limit {
            return;
        }
        let text = match room.warning() {
            Some(_) => format!(
                "replicas find no free connection here: max_connections raised from {} to {}",
                now.limit, room.limit
            ),
            None => format!("connections are free again: max_connections is back at {}", room.limit),
        };
        out.log(EventKind::Mysqld, text);
        out.act(Action::SetMaxConnections(room.limit));
    }
}

/// Members that replicate from here, and find no free connection.
fn kept_out(cx: &ServerContext) -> usize {
    cx.core.receiver_errors().into_iter().filter(|errno| finds_none_free(*errno)).count()
}
