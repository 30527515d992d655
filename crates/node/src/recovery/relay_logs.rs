//! S3: discards relay logs that the server cannot apply, so that it fetches their transactions from the leader again.
//!
//! This is necessary when a power loss has torn a relay log, and when a failed or delayed applier keeps the replica
//! from changing its source. It is not a step of a plan, because the possible loss must be on disk first.

use super::Recovery;
use crate::{Context, Out, ServerContext};
use std::time::{Duration, Instant};
use xenon_api::EventKind;
use xenon_election::{Event, Replaced};
use xenon_plan::observation::ServerState;
use xenon_plan::{DesiredRole, relay_log_is_torn};

/// The pause before a torn relay log is discarded again.
const TORN_RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// The pause for a replica that cannot follow. It is short, because the leader may need this replica to open.
const BLOCKED_RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The progress of discarding the relay logs.
#[derive(Debug, Default)]
pub(crate) struct RelayLogs {
    discarded_at: Option<Instant>,
    /// The election core was told of the possible loss, and its record is being saved.
    is_announced: bool,
}

impl Recovery {
    /// Returns why the relay logs must be discarded, and the event that records the possible loss. Runs before the plan,
    /// which would restart the applier.
    #[must_use]
    pub(crate) fn check_relay_log(
        &mut self,
        cx: &Context,
        server_cx: &ServerContext,
    ) -> Option<(String, Option<Event>)> {
        let was_announced = std::mem::take(&mut self.relay_logs.is_announced);
        let follows =
            matches!(cx.server.role(), DesiredRole::Replica { .. }) && !server_cx.rebuild_holds_role;
        let server = cx.server.observed().filter(|_| follows && !cx.server.is_changing())?;
        let (reason, interval) = match torn_relay_log(cx, server) {
            Some(reason) => (reason, TORN_RETRY_INTERVAL),
            None if cx.server.relay_logs_block_following(server_cx) => {
                let reason = "its applier is stopped or delayed, so it cannot follow the leader and keep its relay logs";
                (reason.to_owned(), BLOCKED_RETRY_INTERVAL)
            }
            None => return None,
        };
        let is_too_soon = self.relay_logs.discarded_at.is_some_and(|at| cx.now - at < interval);
        if is_too_soon || !leader_has_all(cx, server) {
            return None;
        }
        self.relay_logs.is_announced = true;
        let by = Replaced::Rewound { server_uuid: server.server_uuid };
        let event = (!was_announced).then(|| Event::DataReplaced { by, reason: reason.clone() });
        Some((reason, event))
    }

    /// Returns whether the relay logs are about to be discarded. The server is neither observed nor changed until then:
    /// the core would count the old relay logs as proof that the node has caught up.
    pub(crate) fn discards_relay_logs(&self) -> bool {
        self.relay_logs.is_announced
    }

    /// Returns whether the relay logs may be discarded now. Called when no record is being saved.
    #[must_use]
    pub(crate) fn refetch_relay_logs(&mut self, cx: &Context, out: &mut Out, reason: &str) -> bool {
        self.relay_logs.is_announced = false;
        if cx.core.record().possible_loss.is_none() || !cx.core.is_saved() {
            // A record that cannot be saved has a warning of its own.
            return false;
        }
        self.relay_logs.discarded_at = Some(cx.now);
        let text = format!("{reason}: the relay logs are thrown away, and fetched from the leader again");
        out.log(EventKind::Mysqld, text);
        true
    }
}

/// Describes the damage if the applier has stopped at a torn relay log and the leader is open.
fn torn_relay_log(cx: &Context, server: &ServerState) -> Option<String> {
    let error = &server.replication.as_ref().filter(|it| !it.applier_running)?.applier_error;
    let is_open = cx.core.followed().is_some_and(|(_, leader)| leader.open);
    // The rest of MySQL's message lists possible causes.
    let summary = error.split(". ").next().unwrap_or_default();
    (is_open && relay_log_is_torn(error))
        .then(|| format!("its relay log cannot be read to its end ({summary})"))
}

/// Returns whether the leader has every transaction that would be discarded.
fn leader_has_all(cx: &Context, server: &ServerState) -> bool {
    let (Some((_, leader)), Some(config)) = (cx.core.followed(), cx.core.config()) else {
        return false;
    };
    let Some(leader_uuid) = &leader.server_uuid else { return false };
    // On MariaDB a local transaction stops the applier. Unless it proves errant, it is removed and the applier goes on.
    let compared = if server.has_ordered_gtids {
        server.received().subtract(&cx.core.record().errant).union(&server.unapplied())
    } else {
        server.unapplied()
    };
    compared.subtract(&leader.received).without_uuid(leader_uuid).without_uuid(&config.cluster).is_empty()
}
