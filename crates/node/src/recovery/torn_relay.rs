//! S3: a loss of power tears the end off relay logs that are not synced, and the applier never gets over the torn
//! place. What is behind it is lost here in any case, and the leader has it. So the relay logs are thrown away, and
//! all of it is fetched again.
//!
//! Not by a plan: it must be on disk first that this node may lack what it has acknowledged, and only the node sees to
//! that.

use crate::Node;
use crate::context::server_context;
use crate::server::op::Op;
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

impl Node {
    /// Called in every turn, before the plan, which would start the applier once more.
    pub(crate) fn mend_relay_log(&mut self) {
        let busy = self.server.is_changing() || self.rebuild.holds_role();
        if busy
            || self.torn_relay_log.refetched.is_some_and(|at| self.now.duration_since(at) < RETRY_INTERVAL)
        {
            return;
        }
        let Some((server_uuid, error)) = self.find_torn_relay_log() else { return };
        // MySQL goes on with everything that it may be.
        let error = error.split(". ").next().unwrap_or_default();
        let reason = format!("its relay log cannot be read to its end ({error})");
        if !std::mem::take(&mut self.torn_relay_log.possible_loss_is_saved) {
            self.torn_relay_log.possible_loss_is_saved = true;
            self.step(Event::DataReplaced { by: Replaced::Rewound { server_uuid }, reason: reason.clone() });
            if self.is_saving() {
                // Called again when it is on disk.
                return;
            }
        }
        self.torn_relay_log.possible_loss_is_saved = false;
        if self.core.record().possible_loss.is_none() || !self.core.is_saved() {
            // A record that cannot be saved has a warning of its own.
            return;
        }
        self.torn_relay_log.refetched = Some(self.now);
        let text = format!(
            "{reason}, most likely after a loss of power: the relay logs are thrown away, and fetched from the \
             leader again"
        );
        self.out.log(EventKind::Mysqld, text);
        self.server.start_op(&server_context!(self), &mut self.out, Op::RefetchRelayLogs);
    }

    /// A relay log with a torn end, if an open leader has everything that this server has.
    fn find_torn_relay_log(&self) -> Option<(Uuid, String)> {
        let server = self.server.observed()?;
        let replication = server.replication.as_ref()?;
        if replication.applier_running || !relay_log_is_torn(&replication.applier_error) {
            return None;
        }
        let follows = matches!(self.core.state(), State::Follower | State::Learner | State::Idle);
        let record = self.core.record();
        let (_, leader) = self.core.followed().filter(|(_, leader)| leader.open && follows)?;
        let only_here = server.received().subtract(&leader.received).without_uuid(&leader.server_uuid?);
        let only_here = only_here.without_uuid(&record.config.as_ref()?.cluster);
        let all_there = record.errant.is_empty() && only_here.is_empty();
        all_there.then(|| (server.server_uuid, replication.applier_error.clone()))
    }
}
