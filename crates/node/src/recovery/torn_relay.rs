//! S3: a loss of power tears the end off relay logs that are not synced, and the applier never gets over the torn
//! place. What is behind it is lost here in any case, and the leader has it. So the relay logs are thrown away, and
//! all of it is fetched again.
//!
//! Not by a plan: it must be on disk first that this node may lack what it has acknowledged, and only the node sees to
//! that.

use super::Recovery;
use crate::{Context, Out};
use std::time::{Duration, Instant};
use xenon_api::EventKind;
use xenon_election::{Event, Replaced, State};
use xenon_gtid::Uuid;
use xenon_plan::relay_log_is_torn;

/// Pause before it is done again, should it not have helped.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// What was done about a relay log that cannot be read to its end.
#[derive(Debug, Default)]
pub(crate) struct TornRelayLog {
    /// When the relay logs were thrown away.
    refetched: Option<Instant>,
    /// It is being noted that this node may lack what it has acknowledged.
    possible_loss_is_saved: bool,
}

impl Recovery {
    /// Gives why the relay logs are to be thrown away, and what the core is to hear before. Called in every turn,
    /// before the plan, which would start the applier once more.
    #[must_use]
    pub(crate) fn check_relay_log(&mut self, cx: &Context) -> Option<(String, Option<Event>)> {
        if cx.server.is_changing()
            || self.torn_relay_log.refetched.is_some_and(|at| cx.now.duration_since(at) < RETRY_INTERVAL)
        {
            return None;
        }
        let (server_uuid, error) = find_torn_relay_log(cx)?;
        // MySQL goes on with everything that it may be.
        let error = error.split(". ").next().unwrap_or_default();
        let reason = format!("its relay log cannot be read to its end ({error})");
        let is_told = std::mem::replace(&mut self.torn_relay_log.possible_loss_is_saved, true);
        let event = Event::DataReplaced { by: Replaced::Rewound { server_uuid }, reason: reason.clone() };
        Some((reason, (!is_told).then_some(event)))
    }

    /// The core has heard it, and no record is being saved: says whether the relay logs are thrown away now.
    #[must_use]
    pub(crate) fn refetch_relay_logs(&mut self, cx: &Context, out: &mut Out, reason: &str) -> bool {
        self.torn_relay_log.possible_loss_is_saved = false;
        if cx.core.record().possible_loss.is_none() || !cx.core.is_saved() {
            // A record that cannot be saved has a warning of its own.
            return false;
        }
        self.torn_relay_log.refetched = Some(cx.now);
        let text = format!(
            "{reason}, most likely after a loss of power: the relay logs are thrown away, and fetched from the \
             leader again"
        );
        out.log(EventKind::Mysqld, text);
        true
    }
}

/// A relay log with a torn end, if an open leader has everything that this server has.
fn find_torn_relay_log(cx: &Context) -> Option<(Uuid, String)> {
    let server = cx.server.observed()?;
    let replication = server.replication.as_ref()?;
    if replication.applier_running || !relay_log_is_torn(&replication.applier_error) {
        return None;
    }
    let follows = matches!(cx.core.state(), State::Follower | State::Learner | State::Idle);
    let record = cx.core.record();
    let (_, leader) = cx.core.followed().filter(|(_, leader)| leader.open && follows)?;
    let only_here = server.received().subtract(&leader.received).without_uuid(&leader.server_uuid?);
    let only_here = only_here.without_uuid(&record.config.as_ref()?.cluster);
    let all_there = record.errant.is_empty() && only_here.is_empty();
    all_there.then(|| (server.server_uuid, replication.applier_error.clone()))
}
