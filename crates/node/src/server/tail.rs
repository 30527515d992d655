//! W2, the donor's side: decides which transactions a candidate gets from the logs of this server.

use super::Server;
use crate::{Out, ServerContext, StreamRefusal, TailRequest, TailSource};
use std::time::Duration;
use xenon_api::EventKind;
use xenon_election::{Message, Refusal};
use xenon_gtid::GtidSet;
use xenon_plan::HostError;
use xenon_plan::dangers;

/// The longest time that a log transfer delays the start of mysqld.
pub const SERVE_TIMEOUT: Duration = Duration::from_secs(60);
/// The further delay while the candidate applies the transactions and requests a vote. A server in crash recovery does
/// not answer for seconds.
const VOTE_GRACE: Duration = Duration::from_secs(10);
/// The time that a refused candidate has to collect other votes or request the transactions that it lacks.
const REQUEST_GRACE: Duration = Duration::from_secs(1);
/// Refused votes delay the restart for at most this long after mysqld exits.
pub(super) const HOLD_WINDOW: Duration = Duration::from_secs(15);

impl Server {
    /// Returns the order for a candidate that has `received`, or the reason why the logs may not be read.
    pub(crate) fn serve_tail(
        &mut self,
        cx: &ServerContext,
        received: GtidSet,
        bytes_max: u64,
    ) -> Result<TailRequest, StreamRefusal> {
        if cx.rebuild_holds_mysqld {
            return Err(StreamRefusal::ReplacingData);
        }
        if cx.is_truncating {
            return Err(StreamRefusal::Truncating);
        }
        if self.local.is_in_transit() && !self.local.is_running() {
            return Err(StreamRefusal::InTransit);
        }
        let paths = self.logs.paths().cloned().ok_or(StreamRefusal::UnknownLogPaths)?;
        if !self.local.is_running() {
            self.hold_start(cx, SERVE_TIMEOUT);
            return Ok(TailRequest { paths, skipped: received, bytes_max, source: TailSource::DeadServer });
        }
        if !cx.core.offers_logs() {
            return Err(StreamRefusal::ServerRuns);
        }
        let server = self.local.server().ok_or(StreamRefusal::ServerRuns)?;
        if let Some(danger) = dangers(server).next() {
            return Err(StreamRefusal::UnsafeSetting(danger.what));
        }
        // A vote does not compare errant and harmless transactions, so they stay on this node.
        let skipped = received.union(&cx.core.record().errant).union(&self.harmless.known());
        let mut required = server.received().subtract(&skipped);
        if server.has_ordered_gtids
            && let Some(config) = cx.core.config()
        {
            // MariaDB's logs have no GTIDs of the cluster's UUID: the agent derives these from sequence numbers.
            required = required.without_uuid(&config.cluster);
        }
        let own = required.only_uuid(&server.server_uuid);
        // A server with undecided XA branches wrote its own transactions as the primary.
        if !own.is_empty() && server.undecided_xa.is_empty() {
            // Such a write may be what stopped this applier, and it would stop the candidate's in the same way.
            return Err(StreamRefusal::OwnWrites(own));
        }
        Ok(TailRequest { paths, skipped, bytes_max, source: TailSource::Replica { required } })
    }

    /// W2: delays the start of mysqld until a leader is elected or `at_most` has passed.
    pub(crate) fn hold_start(&mut self, cx: &ServerContext, at_most: Duration) {
        self.local.start_held = Some(cx.now + at_most);
    }

    /// W2: delays the start after refusing a vote, because the candidate cannot fetch logs from a starting server.
    pub(crate) fn hold_for_candidate(&mut self, cx: &ServerContext, message: &Message) {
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
        result: Result<(u64, u64), HostError>,
    ) {
        match result {
            Ok((transactions, bytes)) => {
                self.hold_start(cx, VOTE_GRACE);
                let text = format!("{transactions} transaction(s) sent from this node's logs, {bytes} bytes");
                out.log(EventKind::Election, text);
            }
            Err(why) => {
                self.local.start_held = None;
                self.local.hold_until = None;
                let text = format!("the end of this node's logs was not sent: {why}");
                out.log_warning(text);
            }
        }
    }
}
