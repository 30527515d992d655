//! W2, the side of the dead server: the end of its binary log that another node lacks.

use super::Server;
use crate::{Out, ServerContext};
use std::time::Duration;
use xenon_api::EventKind;
use xenon_election::{Message, Refusal};
use xenon_plan::LogPaths;

/// How long mysqld is not started because its log is being read, at most.
pub const SERVE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long mysqld is held after that, while the other node applies what it got and asks for this node's vote: a
/// server that recovers answers nobody for seconds.
const VOTE_GRACE: Duration = Duration::from_secs(10);
/// A candidate that is refused a vote for what only this server has asks for it within this: time enough for others to
/// make that needless, and for the request.
const REQUEST_GRACE: Duration = Duration::from_secs(1);
/// How long after its death a server is held back for that. Then it is started, whoever asks.
pub(super) const HOLD_WINDOW: Duration = Duration::from_secs(15);
impl Server {
    /// Where the log of the dead server is; or why nobody may read it.
    pub(crate) fn may_serve_tail(&self, cx: &ServerContext) -> Result<LogPaths, String> {
        if cx.rebuild_holds_mysqld {
            return Err("the data of its server is being replaced".to_owned());
        }
        if cx.is_cutting {
            return Err("the tail of its binlog is being cut off".to_owned());
        }
        if self.local.in_transit && !self.local.is_running() {
            return Err("its mysqld is being started, or has not ended yet; try again in a moment".to_owned());
        }
        if self.local.is_running() {
            return Err("its mysqld runs: ask the server itself".to_owned());
        }
        self.logs
            .places()
            .cloned()
            .ok_or_else(|| "it is not known where its mysqld keeps its logs".to_owned())
    }

    /// W2: mysqld is not started by this agent for so long, unless a leader is there before.
    pub(crate) fn hold_start(&mut self, cx: &ServerContext, at_most: Duration) {
        self.local.start_held = Some(cx.now + at_most);
    }

    /// W2: a candidate that hears this may fetch what it lacks, which it cannot from a server that is being started.
    pub(crate) fn hold_for_asker(&mut self, cx: &ServerContext, message: &Message) {
        let Message::VoteReply { refusal: Some(Refusal::Behind { dead: true, .. }), .. } = message else {
            return;
        };
        let Some(until) = self.local.hold_until.map(|until| until.min(cx.now + REQUEST_GRACE)) else {
            return;
        };
        self.local.start_held = Some(self.local.start_held.map_or(until, |held| held.max(until)));
    }

    /// The transfer has ended: transactions and bytes, or why it failed.
    pub(crate) fn on_served(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        result: Result<(u64, u64), String>,
    ) {
        match result {
            Ok((transactions, bytes)) => {
                self.hold_start(cx, VOTE_GRACE);
                let text = format!(
                    "{transactions} transaction(s) sent from the dead server's binary log, {bytes} bytes"
                );
                out.log(EventKind::Election, text);
            }
            Err(why) => {
                (self.local.start_held, self.local.hold_until) = (None, None);
                let text = format!("the end of the dead server's binary log was not sent: {why}");
                out.log(EventKind::Warning, text);
            }
        }
    }
}
