//! L6: collects the faults that probes do not detect, such as a full disk or stalled commits, for the planner.

use super::Server;
use super::disk::Disks;
use super::observation::has_waiting_commits;
use super::observation_errors::ObservationErrors;
use super::space_waiters::SpaceWaiters;
use crate::{Action, DiskProbe, Out, Query, ServerContext};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use xenon_gtid::GtidSet;
use xenon_plan::health::Verdict;
use xenon_plan::observation::ServerState;
use xenon_plan::{
    ApplierWatch, CommitClock, CommitGroupWatch, Commits, Committing, DataDirState, Faults, Overload,
    ServerPaths, SqlError,
};

/// The state of all health checks other than probes.
#[derive(Default)]
pub(crate) struct FaultWatch {
    pub(super) disks: Disks,
    pub(super) commits: Commits,
    commit_clock: CommitClock,
    commit_groups: CommitGroupWatch,
    pub(super) applier: ApplierWatch,
    pub(super) overload: Overload,
    pub(super) observation_errors: ObservationErrors,
    /// A query for the committing sessions is pending.
    query_pending: bool,
    /// Replication threads that slept because the disk was full.
    pub(super) space_waiters: SpaceWaiters,
    /// The faults that were gathered last.
    pub(super) faults: Faults,
}

impl FaultWatch {
    /// Updates the fault detectors from an observation.
    pub(super) fn on_observation(&mut self, cx: &ServerContext, out: &mut Out, state: &ServerState) {
        let held_by_enough =
            if has_waiting_commits(state) { cx.core.held_by_enough() } else { GtidSet::new() };
        let markers = cx.core.cluster().unwrap_or_default();
        if !self.disks.are_paths_known() {
            // Retry the query that failed when the server began to answer.
            ask_paths(out);
        }
        self.observation_errors = ObservationErrors::default();
        self.commits.on_observation(state, &held_by_enough, &markers);
        self.commit_clock.on_observation(cx.now_ms(), state);
        self.commit_groups.on_observation(cx.now_ms(), state);
        self.applier.on_observation(cx.now_ms(), state);
        self.disks.watch_binlog(cx.now, out, &state.binlog_file);
        self.ask_sessions(out);
    }

    fn on_observation_timeout(&mut self, now: Instant, out: &mut Out) {
        self.observation_errors.on_timeout(now);
        self.commits.on_missed_observation();
        self.commit_clock.on_missed_observation();
        self.ask_sessions(out);
    }

    fn ask_sessions(&mut self, out: &mut Out) {
        if self.query_pending || !self.commits.wants_sessions() {
            return;
        }
        self.query_pending = true;
        out.act(Action::Query(Query::Committing));
    }

    /// Resets the per-process state when mysqld starts or exits.
    pub(super) fn on_process_change(&mut self, now: Instant, out: &mut Out, pid: Option<i32>) {
        self.commits = Commits::default();
        self.commit_clock = CommitClock::default();
        self.overload = Overload::default();
        self.commit_groups.on_process_change();
        self.observation_errors = ObservationErrors::default();
        self.disks.on_process_change(now, out, pid);
    }

    /// Advances the detectors to the current time, and returns their verdicts.
    fn current_faults(&mut self, now: Instant, now_ms: u64) -> Faults {
        self.disks.on_tick(now, now_ms);
        self.commits.on_tick(now_ms);
        let (disk_dir, disk) = self.disks.worst();
        Faults {
            data_dir: self.disks.data_dir().to_string_lossy().into_owned(),
            dir: self.disks.dir_state().clone(),
            commit_stall: self.commits.stall(&disk),
            applier: self.applier.error().map(str::to_owned),
            applier_unproven: self.applier.is_unproven(),
            unreleased: self.commits.unreleased().cloned(),
            slow_receivers: self.commits.wait_for_receivers(),
            commits_stranded: self.commit_groups.are_stranded(now_ms),
            released_commits: self.commit_groups.recently_released(now_ms),
            locked_out: self.observation_errors.locked_out(now),
            disk_dir,
            disk,
        }
    }
}

impl Server {
    /// Recomputes the faults in every turn. Returns whether the election core needs a new view.
    #[must_use]
    pub(crate) fn gather_faults(&mut self, cx: &ServerContext, out: &mut Out) -> bool {
        let unreleased_marker = self.watch_marker(cx, out);
        let watch = &mut self.fault_watch;
        let mut faults = watch.current_faults(cx.now, cx.now_ms());
        faults.unreleased = faults.unreleased.or(unreleased_marker);
        if self.non_members.extra() > 0 {
            // L4: the commits may wait for a non-voter. Another transaction would wait too, and delay the end of its session.
            faults.unreleased = None;
        }
        let previous = std::mem::replace(&mut watch.faults, faults);
        let wakes_threads = watch.space_waiters.may_be_woken(cx.now, &watch.faults.disk);
        let has_disk_recovered = previous.disk.cannot_serve().is_some() && watch.faults.disk.is_responsive();
        if has_disk_recovered {
            self.start_now(cx);
        }
        if wakes_threads {
            out.act(Action::Query(Query::SpaceWaiters));
        }
        self.discount_hung_commits(cx);
        // Faults affect eligibility, which peers must know before they choose this node as a successor.
        previous.cannot_serve().is_some() != self.faults().cannot_serve().is_some()
    }

    /// Moves the time of the last service back to before the commits that hang.
    fn discount_hung_commits(&mut self, cx: &ServerContext) {
        if let Some(since_ms) = self.commits_hung_since_ms() {
            self.local.limit_served_at(cx.agent.began + Duration::from_millis(since_ms));
        }
    }

    /// See [`CommitClock::hung_since_ms`].
    pub(crate) fn commits_hung_since_ms(&self) -> Option<u64> {
        self.fault_watch.commit_clock.hung_since_ms(&self.faults().disk)
    }

    /// Updates the fault detectors after a failed observation.
    pub(super) fn watch_error(&mut self, cx: &ServerContext, out: &mut Out, error: &SqlError) {
        match error {
            SqlError::Timeout { .. } => self.fault_watch.on_observation_timeout(cx.now, out),
            // A connection error says nothing about the account, and is normal while the server starts.
            SqlError::Unreachable { .. } | SqlError::Lost { .. } if !self.is_cut_off() => {}
            _ => self.fault_watch.observation_errors.on_rejected(cx.now, error),
        }
    }

    /// Returns whether this agent has never reached a mysqld that answered an earlier agent, and so is past its
    /// startup.
    fn is_cut_off(&self) -> bool {
        let is_starting = self.local.health.verdict() == Verdict::Starting;
        is_starting && self.local.mysqld().is_some() && self.history.has_answered()
    }

    pub(crate) fn on_committing(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        began: Instant,
        found: &Committing,
    ) {
        self.fault_watch.query_pending = false;
        if began >= self.local.started_at {
            self.fault_watch.commits.on_sessions(&found.sessions);
            self.fault_watch.commit_clock.on_sessions(!found.sessions.is_empty());
            self.locks.on_locked_out(cx.now, &self.local, out, found.locked_out);
        }
    }

    /// Starts monitoring the server's disks. `disks` has one directory for each disk that the agent can see, and
    /// `as_root` is set if mysqld runs as root.
    pub(crate) fn on_paths(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        paths: ServerPaths,
        disks: Vec<PathBuf>,
        as_root: bool,
    ) {
        self.fault_watch.disks.on_paths(cx.now, out, self.local.pid(), &paths, disks, as_root);
    }

    /// Returns the free space on the fullest of the server's disks.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        self.fault_watch.disks.free_bytes()
    }

    pub(crate) fn on_disk_waits(&mut self, dir: &Path, is_stalled: bool) {
        self.fault_watch.disks.on_probe_pending(dir, is_stalled);
    }

    pub(crate) fn on_disk(&mut self, cx: &ServerContext, out: &mut Out, probe: DiskProbe) {
        let DiskProbe { dir, report, place, binlog_bytes } = probe;
        if self.fault_watch.disks.is_one_of_several(&dir) {
            self.history.record_disk_state(
                &self.local,
                self.logs.paths(),
                out,
                &dir.to_string_lossy(),
                &report,
            );
        }
        let watch = &mut self.fault_watch;
        if watch.disks.is_watched(&dir) {
            watch.space_waiters.on_report(&report);
        }
        let was_start_prevented = watch.disks.prevent_start();
        watch.disks.on_probe(cx.now, &dir, report, place);
        if let Some(bytes) = binlog_bytes {
            watch.commits.on_binlog(bytes);
        }
        match (was_start_prevented, watch.disks.prevent_start()) {
            (false, true) => self.postpone_start_without_room(cx, out),
            (true, false) => self.start_now(cx),
            _ => {}
        }
    }

    /// W4: clears the directory fault after the data directory was replaced.
    pub(crate) fn on_data_replaced(&mut self) {
        self.fault_watch.disks.forget_dir_state();
        self.fault_watch.faults.dir = DataDirState::Unknown;
    }
}

pub(super) fn ask_paths(out: &mut Out) {
    out.act(Action::Query(Query::ServerPaths));
}
