//! Starts the rounds of the continuous archive, and keeps its status and its hold on the binary logs.

mod commits;

use crate::clock::millis;
use crate::{Action, ArchiveEvent, ArchiveRole, ArchiveRound, Context, Out};
use commits::CommitWatch;
use std::time::{Duration, Instant};
use xenon_api::{ArchiveStatus, Reply};
use xenon_config::Config;
use xenon_gtid::GtidSet;
use xenon_plan::archive::{ArchiveHold, Committed, logged_form};
use xenon_plan::brief;
use xenon_plan::observation::ServerState;

/// A round may start this much early, because positions are confirmed only about once a second.
const INTERVAL_TOLERANCE: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(crate) struct Archive {
    enabled: bool,
    commits: CommitWatch,
    /// The term that this node leads in, and the time of its first observation in that term.
    leadership: Option<(u64, Instant)>,
    running: bool,
    last_round: Option<Instant>,
    /// The time up to which a stopping leader archives before it leaves.
    flush_unix_ms: Option<u64>,
    /// The term and the end of the archive in the last request that this node has served.
    supplied: Option<(u64, GtidSet)>,
    hold: ArchiveHold,
    status: ArchiveStatus,
}

impl Archive {
    pub(crate) fn new(config: &Config) -> Archive {
        let enabled = config.backup.to.is_some() && !config.raft.witness;
        Archive { enabled, ..Archive::default() }
    }

    pub(crate) fn committed(&self) -> Option<&Committed> {
        self.commits.committed().map(|(position, _)| position)
    }

    pub(crate) fn committed_until(&self) -> Option<(u64, Instant)> {
        self.commits.committed().map(|(position, began)| (position.term, *began))
    }

    pub(crate) fn status(&self, cx: &Context) -> Option<Box<ArchiveStatus>> {
        let status = match self.leadership.filter(|(term, _)| cx.leads() && *term == cx.core.record().term) {
            Some((_, since)) => {
                let age_ms = self.status.until_unix_ms.map(|until| cx.unix_ms.saturating_sub(until));
                ArchiveStatus {
                    lag_ms: Some(age_ms.unwrap_or(millis(cx.now - since))),
                    ..self.status.clone()
                }
            }
            None => ArchiveStatus { gaps: self.status.gaps, ..ArchiveStatus::default() },
        };
        let keep_ms = Some(cx.config.backup.keep.ms);
        self.enabled.then(|| Box::new(ArchiveStatus { released: self.hold.is_released(), keep_ms, ..status }))
    }

    /// A7: starts to archive the last commits of a stopping leader. Returns whether the stop should wait for that.
    pub(crate) fn begin_flush(&mut self, cx: &Context, out: &mut Out) -> bool {
        if self.enabled && cx.core.is_open_leader() && self.status.problem.is_none() {
            self.flush_unix_ms = Some(cx.unix_ms);
            out.act(Action::Observe);
        }
        self.is_flushing(cx)
    }

    /// Returns whether the archive lacks commits from before [`Archive::begin_flush`], and may still get them.
    pub(crate) fn is_flushing(&self, cx: &Context) -> bool {
        let is_behind = self.flush_unix_ms.is_some_and(|wanted| self.status.until_unix_ms < Some(wanted));
        is_behind && cx.core.is_open_leader() && self.status.problem.is_none()
    }

    /// Starts a round if one is due and the observation confirms a position.
    pub(crate) fn on_observation(&mut self, cx: &Context, out: &mut Out, began: Instant) {
        let is_flushing = self.is_flushing(cx);
        let has_all =
            |server: &ServerState| self.status.archived.contains_set(&logged_form(&server.executed));
        let began_unix_ms = cx.unix_ms.saturating_sub(millis(cx.now - began));
        if is_flushing
            && self.flush_unix_ms <= Some(began_unix_ms + 1)
            && cx.server.observed().is_some_and(has_all)
        {
            self.flush_unix_ms = None;
        }
        let term = cx.core.record().term;
        if cx.leads() && self.leadership.is_none_or(|(known, _)| known != term) {
            (self.leadership, self.last_round) = (Some((term, cx.now)), None);
            self.status = ArchiveStatus { gaps: self.status.gaps, ..ArchiveStatus::default() };
        }
        let Some(committed) = self.commits.on_observation(cx, began) else { return };
        let (Some(paths), Some(config)) = (cx.server.log_paths(), cx.core.config()) else { return };
        let interval = Duration::from_millis(cx.config.backup.archive_interval_ms);
        let is_due = self.last_round.is_none_or(|last| cx.now - last + INTERVAL_TOLERANCE >= interval);
        if self.enabled && (is_due || is_flushing) && !self.running {
            (self.running, self.last_round) = (true, Some(cx.now));
            let members = crate::purge::with_data(config, cx.core.id()).cloned().collect();
            let role = ArchiveRole::Leader { members };
            out.act(Action::Archive(Box::new(ArchiveRound {
                committed: committed.clone(),
                paths: paths.clone(),
                role,
            })));
        }
    }

    /// A3: handles the leader's request for transactions that its logs lack. The leader repeats the request until the
    /// archive advances or this node refuses permanently.
    pub(crate) fn supply(
        &mut self,
        cx: &Context,
        out: &mut Out,
        history: String,
        archived: GtidSet,
        committed: Committed,
    ) -> Reply {
        // After a failure, this node tries again without extending the leader's wait.
        let accepted = match &self.status.problem {
            Some(problem) => Reply::retry_later(&problem.detail),
            None => Reply::done("this node is extending the archive"),
        };
        if self.running {
            return accepted;
        }
        let has_filters = cx.server.replication().is_some_and(|it| !it.left_out.is_empty())
            || cx
                .server
                .observed()
                .is_some_and(|it| !it.unlogged.is_empty() || !it.skipped_errors.is_empty());
        let request = (committed.term, archived);
        if !self.enabled || has_filters || self.supplied.as_ref() == Some(&request) {
            return Reply::refused("this node cannot supply the next transactions", "ask another member");
        }
        let (Some(server), Some(paths)) = (cx.server.observed(), cx.server.log_paths()) else {
            return Reply::retry_later("mysqld does not answer");
        };
        let (record, executed) = (cx.core.record(), committed.executed.intersect(&server.executed));
        let follows = cx.core.cluster() == Some(committed.cluster) && record.term == committed.term;
        let is_intact = record.errant.is_empty() && record.possible_loss.is_none();
        if !follows
            || !is_intact
            || !executed.contains_set(&committed.purged)
            || request.1.contains_set(&executed)
        {
            return Reply::retry_later("this node has not caught up with the leader");
        }
        (self.running, self.supplied) = (true, Some(request));
        let committed = Committed { executed, purged: server.purged.clone(), ..committed };
        let role = ArchiveRole::Supplier { history };
        out.act(Action::Archive(Box::new(ArchiveRound { committed, paths: paths.clone(), role })));
        accepted
    }

    pub(crate) fn on_event(&mut self, out: &mut Out, event: ArchiveEvent) {
        match event {
            ArchiveEvent::Advanced { history, archived } => {
                self.hold.on_archived(&archived);
                (self.status.history, self.status.archived) = (Some(history), archived);
            }
            ArchiveEvent::Ended { history, next, why } => out.log_warning(format!(
                "history {history} of the archive has ended: {why}. Later times are restorable from the first backup \
                 of history {next} on, and earlier ones with --history {history}"
            )),
            ArchiveEvent::Gap(missing) => {
                self.status.gaps += 1;
                out.log_warning(format!(
                    "the archive has a gap: no member could supply all of {} from its binary logs. Later times are \
                     restorable from the next backup on",
                    brief(&missing)
                ));
            }
            ArchiveEvent::Finished(result) => {
                self.running = false;
                if let Ok(Some(unix_ms)) = result {
                    self.status.until_unix_ms = Some(unix_ms);
                }
                self.supplied.take_if(|_| result.is_err());
                self.status.problem = result.err();
            }
        }
    }

    /// Takes the end of the archive from the leader's status.
    pub(crate) fn on_leader_report(&mut self, archived: &GtidSet) {
        self.hold.on_archived(archived);
    }

    /// A5: returns the part of `unneeded` that may be purged.
    pub(crate) fn limit_purge(&mut self, cx: &Context, unneeded: GtidSet, has_room: bool) -> GtidSet {
        if !self.enabled {
            return unneeded;
        }
        self.hold.limit(unneeded, cx.now_ms(), cx.config.raft.purge_binlog_wait_ms, has_room)
    }
}
