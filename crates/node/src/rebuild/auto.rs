//! Automatic rebuilds (the policy: `cluster set --rejoin`).

use super::blocked::Obstacle;
use super::{FLICKER_GRACE, Job, Rebuild, new_journal};
use crate::rebuild::follow::replicates_cleanly;
use crate::{Context, Out};
use std::time::{Duration, Instant};
use xenon_api::{BlockCause, BlockedRepair, EventKind, Maintenance};
use xenon_election::{Rejoin, Standing, State};
use xenon_plan::rebuild::{Ended, Phase, RebuildReason};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Pause after the cluster has refused a rebuild.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// `ER_DUP_ENTRY`.
const DUPLICATE_KEY: u32 = 1062;
const HELD: &str =
    "an operator holds its applier with UNTIL; save the data that you need, then run: xenoncli rebuild";

/// Tracks whether this node needs a rebuild.
#[derive(Default)]
pub(crate) struct Auto {
    /// The reason, with the times when it was first and last seen.
    need: Option<(RebuildReason, Instant, Instant)>,
    next_check: Option<Instant>,
    /// The reason why the rebuild does not start.
    pub(super) obstacle: Obstacle,
    /// The last rebuild failed permanently. While the need persists, only an operator can start another.
    has_failed: bool,
}

impl Auto {
    pub(super) fn refused(&mut self, now: Instant, out: &mut Out, blocked: BlockedRepair) {
        self.block(now, out, blocked);
        self.next_check = Some(now + RETRY_INTERVAL);
    }

    fn block(&mut self, now: Instant, out: &mut Out, blocked: BlockedRepair) {
        if let Some((need, ..)) = &self.need {
            self.obstacle.set(now, out, &format!("this node must be rebuilt ({need})"), blocked);
        }
    }

    pub(super) fn warning(&self) -> Option<String> {
        let (need, ..) = self.need.as_ref()?;
        let waits = self.obstacle.current()?;
        Some(format!("this node must be rebuilt ({need}): {waits}"))
    }
}

impl Rebuild {
    /// Returns the countdown to an automatic rebuild, for the status.
    pub(super) fn announced_rebuild(&self, cx: &Context) -> Option<String> {
        let auto = &self.auto;
        let (need, since, _) = auto.need.as_ref().filter(|_| auto.obstacle.current().is_none())?;
        let policy = cx.core.config()?.rejoin;
        let left = Duration::from_secs(need.grace_period_s()).saturating_sub(cx.now - *since).as_secs();
        (policy == Rejoin::Auto).then(|| format!("rebuild begins in {left} s: {need}"))
    }

    pub(super) fn consider_rebuild(&mut self, cx: &Context, out: &mut Out, maintenance: Option<Maintenance>) {
        let now = cx.now;
        if self.auto.next_check.is_some_and(|at| at > now) || cx.config.raft.witness {
            return;
        }
        self.auto.next_check = Some(now + CHECK_INTERVAL);
        if self.backups.is_active() {
            // The store must not get this data, and an upload would delay the repair for hours.
            if self.backups.goes_to_store() && self.need_of_rebuild(cx).is_some() {
                out.act(crate::Action::CancelBackup);
            }
            return;
        }
        if let Some(maintenance) = maintenance {
            let blocked = BlockedRepair::new(BlockCause::Maintenance, format!("it is {maintenance}"), "");
            return self.auto.refused(now, out, blocked);
        }
        let Some(config) = cx.core.config() else { return };
        let takes_part = !cx.leads() && !matches!(cx.core.state(), State::Stopped | State::Candidate);
        let policy = config.rejoin;
        let Some(need) = self.need_of_rebuild(cx).filter(|_| takes_part) else {
            // A restarted receiver briefly shows no error.
            let flickers = self.auto.need.as_ref().is_some_and(|(need, _, seen)| {
                matches!(need, RebuildReason::CannotFollow { .. }) && now - *seen < FLICKER_GRACE
            });
            if flickers && takes_part {
                return;
            }
            self.auto = Auto { next_check: self.auto.next_check, ..Auto::default() };
            return self.expire_last_outcome(cx, out);
        };
        let auto = &mut self.auto;
        // Compare only the kind, because the details may change.
        let same = |before: &RebuildReason| std::mem::discriminant(before) == std::mem::discriminant(&need);
        // W5.11: crash recovery may undo the errant transactions, however long it takes. F2.16: the leader may repeat them.
        let is_undecided = cx.server.is_recovery_pending() || cx.server.harmless.xa_decisions.is_forwarding();
        let may_vanish = matches!(need, RebuildReason::Invalid { .. }) && is_undecided;
        let continued = auto.need.as_ref().filter(|(before, ..)| same(before) && !may_vanish);
        let since = continued.map_or(now, |(_, since, _)| *since);
        auto.need = Some((need.clone(), since, now));
        let only_copy = self.missing_data.unlogged.only_copy(cx);
        if only_copy.is_none() && now - since < Duration::from_secs(need.grace_period_s()) {
            return;
        }
        // A restored backup may be too old to replicate from. That failure must not prevent a rebuild from a donor.
        let is_new = |job: &Job| job.journal.backup.is_some() && job.journal.phase == Phase::Follow;
        let last = self.job.as_ref().filter(|job| !job.journal.outlived);
        let last = last.filter(|job| job.journal.ended != Some(Ended::Failed) || !is_new(job));
        let ended = |how| last.is_some_and(|job| job.journal.ended == Some(how));
        auto.has_failed |= ended(Ended::Failed);
        let waits = manual_start_reason(policy, ended(Ended::Cancelled), auto.has_failed).map(str::to_owned);
        let waits = waits.or_else(|| cx.server.until.is_applier_held().then(|| HELD.to_owned()));
        let cause = if only_copy.is_some() { BlockCause::OnlyCopy } else { BlockCause::Operator };
        if let Some(why) = only_copy.or(waits) {
            return auto.block(now, out, BlockedRepair::new(cause, why, ""));
        }
        let journal = new_journal(cx.unix_ms, "policy".to_owned(), need.to_string(), true);
        self.begin(Job::new(cx.now, journal, None));
        if self.auto.obstacle.current().is_none() {
            let text = format!("this node is to be rebuilt, as the policy says: {need}");
            out.log(EventKind::Job, text);
        }
    }

    /// Returns why this node cannot rejoin with its current data.
    pub(super) fn need_of_rebuild(&self, cx: &Context) -> Option<RebuildReason> {
        let record = cx.core.record();
        let lost_rows =
            record.possible_loss.as_ref().filter(|loss| loss.rows).map(|loss| loss.reason.as_str());
        let lost_rows = lost_rows.or(cx
            .server
            .is_data_corrupt()
            .then_some("InnoDB finds its files corrupt, and mysqld does not start"));
        let lost_rows = lost_rows.or(cx.server.damaged_tables());
        let need =
            RebuildReason::of(&cx.server.faults().dir, cx.server.observed(), &record.errant, lost_rows);
        need.or_else(|| unusable_new_data(cx))
            .or_else(|| self.missing_data.need())
            .or_else(|| self.missing_data.unlogged.need())
    }

    /// Once replication is healthy, a cancelled or failed rebuild no longer blocks automatic ones.
    fn expire_last_outcome(&mut self, cx: &Context, out: &mut Out) {
        if !replicates_cleanly(cx) {
            return;
        }
        let is_over = |job: &&mut Job| !job.is_active() && job.work.is_none() && !job.journal.outlived;
        if let Some(job) = self.job.as_mut().filter(is_over) {
            job.journal.outlived = true;
            self.save_journal(cx, out);
        }
    }
}

/// Returns why a node cannot continue from the data that its agent has initialized.
fn unusable_new_data(cx: &Context) -> Option<RebuildReason> {
    if !cx.config.bootstrap.initialize {
        return None;
    }
    if cx.server.has_never_started() {
        let why = "mysqld does not start on new data, and its options may need the cluster's".to_owned();
        return Some(RebuildReason::DataLost { why });
    }
    // New data has time zones, which an older cluster's binary log may insert again.
    let is_joining = cx.core.config()?.standing(cx.core.id()) == Some(Standing::Joining);
    let replication = cx.server.observed()?.replication.as_ref()?;
    let has_collided = !replication.applier_running && replication.applier_errno == DUPLICATE_KEY;
    (is_joining && has_collided)
        .then(|| RebuildReason::CannotFollow { error: replication.applier_error.clone() })
}

/// Returns why an operator must start the rebuild. A permanently failed rebuild is never restarted automatically,
/// because its attempts load a donor and block binlog purging on all nodes.
fn manual_start_reason(policy: Rejoin, cancelled: bool, has_failed: bool) -> Option<&'static str> {
    match policy {
        Rejoin::Ask => Some("run: xenoncli rebuild (the policy is `ask`)"),
        Rejoin::Auto if cancelled => Some("an operator cancelled it; run: xenoncli rebuild"),
        Rejoin::Auto if has_failed => Some(
            "the last rebuild was aborted; find the cause in xenoncli events, then run: xenoncli rebuild",
        ),
        Rejoin::Auto => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn needs_operator_after_last_attempt() {
        assert_eq!(manual_start_reason(Rejoin::Auto, false, false), None);
        for (policy, cancelled, has_failed) in
            [(Rejoin::Auto, true, false), (Rejoin::Auto, false, true), (Rejoin::Ask, false, false)]
        {
            let message = manual_start_reason(policy, cancelled, has_failed).unwrap_or_default();
            assert!(message.contains("xenoncli rebuild"), "{policy:?} {cancelled} {has_failed}: {message}");
        }
    }
}
