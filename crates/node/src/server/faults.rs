//! L6: collects the faults that probes do not detect, such as a full disk or stalled commits, for the planner.

use super::Server;
use super::disk::WatchedDisk;
use super::space_waiters::SpaceWaiters;
use crate::report::warnings::{ActiveWarnings, WarningChange};
use crate::{Action, DiskProbe, DiskTarget, Out, Query, ServerContext};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use xenon_api::{EventCode, EventKind};
use xenon_gtid::GtidSet;
use xenon_plan::disk::worst;
use xenon_plan::health::Verdict;
use xenon_plan::observation::ServerState;
use xenon_plan::{
    ApplierWatch, CommitGroupWatch, Commits, Committing, DataDirState, Faults, LockedOut, Overload,
    ReadOnlyWatch, ServerPaths, SqlError,
};

/// The agent counts as locked out after the server has rejected it for this long.
const LOCKED_OUT_TIMEOUT: Duration = Duration::from_secs(5);
/// The node warns after this long without an observation. An observation takes at most two seconds.
const UNOBSERVED_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of consecutive reports that confirm a moved or missing data directory.
const LOST_DIR_REPORTS_MIN: u32 = 2;

/// How long the status warns that the server was found writable.
const FOUND_WRITABLE_WINDOW: Duration = Duration::from_secs(600);

/// The state of all health checks other than probes.
#[derive(Default)]
pub(crate) struct FaultWatch {
    disks: Vec<WatchedDisk>,
    commits: Commits,
    commit_groups: CommitGroupWatch,
    pub(super) applier: ApplierWatch,
    pub(super) overload: Overload,
    data: PathBuf,
    /// The current mysqld process has reported its file paths.
    paths_known: bool,
    binlog: Option<PathBuf>,
    dir: DataDirState,
    dir_lost: u32,
    /// The time when the server began to reject the agent, and the latest reason.
    rejected_since: Option<(Instant, LockedOut)>,
    /// Every observation since this time has timed out.
    unobserved: Option<Instant>,
    /// A query for the committing sessions is pending.
    query_pending: bool,
    /// Replication threads that slept because the disk was full.
    pub(super) space_waiters: SpaceWaiters,
    /// The faults, as they were gathered last.
    pub(super) faults: Faults,
    warnings: ActiveWarnings,
    /// F3: detects a writable server that should be read-only.
    pub(super) closed: ReadOnlyWatch,
    found_open: Option<Instant>,
}

impl FaultWatch {
    pub(super) fn data_dir(&self) -> Option<PathBuf> {
        self.data.is_absolute().then(|| self.data.clone())
    }

    /// Records that mysqld could not start because the data directory is missing.
    pub(super) fn on_no_data(&mut self, dir: PathBuf) {
        self.data = dir;
        self.dir = DataDirState::Missing;
    }

    /// Returns the warning for a server that answers probes but cannot be observed, which blocks all planning.
    pub(super) fn unobserved(&self, now: Instant, error: &str) -> Option<String> {
        let since = self.unobserved.filter(|at| now - *at >= UNOBSERVED_TIMEOUT)?;
        Some(format!(
            "mysqld answers, but could not be observed for {} s ({error}), so nothing is changed there; see SHOW \
             PROCESSLIST",
            now.duration_since(since).as_secs()
        ))
    }

    /// F3: returns a warning if the server was recently found writable.
    pub(super) fn found_open(&self, now: Instant) -> Option<String> {
        let ago = self.found_open.map(|at| now - at).filter(|ago| *ago < FOUND_WRITABLE_WINDOW)?;
        Some(format!(
            "somebody opened this server for writes {} s ago; it was closed again. Any writes in that time are \
             errant transactions. Accounts with SYSTEM_VARIABLES_ADMIN or SUPER can do that (MariaDB: READ_ONLY \
             ADMIN)",
            ago.as_secs()
        ))
    }
}

impl Server {
    /// F3: logs that the server was found writable. The plan makes it read-only again.
    pub(super) fn on_found_open(&mut self, cx: &ServerContext, out: &mut Out) {
        self.watch.found_open = Some(cx.now);
        out.log_warning(
            "this server was found open for writes, though it must be read-only: it is closed again",
        );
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
        let pid = self.local.pid();
        let watch = &mut self.watch;
        watch.paths_known = true;
        watch.data.clone_from(&paths.data);
        watch.binlog.clone_from(&paths.binlog);
        let left: Vec<PathBuf> = watch.disks.iter().map(|disk| disk.target.dir.clone()).collect();
        watch.disks.retain(|disk| disks.contains(&disk.target.dir));
        for dir in left.into_iter().filter(|dir| !disks.contains(dir)) {
            out.act(Action::UnwatchDisk(dir));
        }
        for dir in disks {
            let worker = pid.filter(|_| dir == paths.data);
            self.watch_disk(cx, out, DiskTarget { dir, worker, as_root, binlog: None });
        }
    }

    fn watch_disk(&mut self, cx: &ServerContext, out: &mut Out, target: DiskTarget) {
        match self.watch.disks.iter_mut().find(|disk| disk.target.dir == target.dir) {
            Some(disk) if disk.target == target => return,
            Some(disk) => disk.target = target.clone(),
            None => self.watch.disks.push(WatchedDisk::new(target.clone(), cx.now)),
        }
        out.act(Action::WatchDisk(target));
    }

    /// Returns the free space on the fullest of the server's disks.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        self.watch.disks.iter().filter_map(|disk| disk.watch.free_bytes()).min()
    }

    pub(crate) fn on_disk_waits(&mut self, dir: &Path, is_stalled: bool) {
        if let Some(disk) = self.watch.disks.iter_mut().find(|disk| disk.target.dir == dir) {
            disk.is_stalled = is_stalled;
        }
    }

    pub(crate) fn on_disk(&mut self, cx: &ServerContext, update: DiskProbe) {
        let DiskProbe { dir, report, place, binlog_bytes } = update;
        let watch = &mut self.watch;
        if let Some(disk) = watch.disks.iter_mut().find(|disk| disk.target.dir == dir) {
            watch.space_waiters.on_report(&report);
            disk.on_report(cx.now, report);
        }
        if dir == watch.data {
            // Until mysqld has reported its data directory, a different working directory may be legitimate.
            let is_early = !watch.paths_known && matches!(place, DataDirState::Moved(_));
            let place = if is_early { DataDirState::Unknown } else { place };
            watch.dir_lost = if place.is_lost() { watch.dir_lost + 1 } else { 0 };
            // Without a process, the state is unknown. That does not mean that the directory is back.
            let still_missing = watch.dir == DataDirState::Missing && place == DataDirState::Unknown;
            if !still_missing && !place.is_lost() || watch.dir_lost >= LOST_DIR_REPORTS_MIN {
                watch.dir = place;
            }
        }
        if let Some(bytes) = binlog_bytes {
            watch.commits.on_binlog(bytes);
        }
    }

    /// Updates the fault detectors from an observation.
    pub(super) fn watch_state(&mut self, cx: &ServerContext, out: &mut Out, state: &ServerState) {
        let held = match state.semi_sync_source {
            Some(source) if source.waiting_sessions > 0 => cx.core.held_by_enough(),
            _ => GtidSet::new(),
        };
        let markers = cx.core.cluster().unwrap_or_default();
        let now_ms = cx.now_ms();
        if !self.watch.paths_known {
            // Retry the query that failed when the server began to answer.
            ask_paths(out);
        }
        let watch = &mut self.watch;
        (watch.rejected_since, watch.unobserved) = (None, None);
        watch.commits.on_observation(state, &held, &markers);
        watch.commit_groups.on_observation(now_ms, state);
        watch.applier.on_observation(now_ms, state);
        if let Some(dir) = watch.binlog.as_ref().filter(|_| !state.binlog_file.is_empty()) {
            let file = dir.join(&state.binlog_file);
            let disk = watch.disks.iter().find(|disk| disk.target.dir == *dir);
            if let Some(target) = disk.map(|disk| DiskTarget { binlog: Some(file), ..disk.target.clone() }) {
                self.watch_disk(cx, out, target);
            }
        }
        self.ask_sessions(out);
    }

    /// Updates the fault detectors after a failed observation.
    pub(super) fn watch_error(&mut self, cx: &ServerContext, out: &mut Out, error: &SqlError) {
        match error {
            SqlError::Timeout { .. } => {
                self.watch.unobserved.get_or_insert(cx.now);
                self.watch.commits.on_missed_observation();
                self.ask_sessions(out);
            }
            // A connection error says nothing about the account, and is normal while the server starts.
            SqlError::Unreachable { .. } | SqlError::Lost { .. } if !self.is_cut_off() => {}
            answer => {
                let why = match answer {
                    SqlError::Unreachable { .. } | SqlError::Lost { .. } => {
                        LockedOut::Unreachable(answer.to_string())
                    }
                    SqlError::TooManyConnections { .. } => LockedOut::NoConnections,
                    SqlError::Unsupported { why, .. } => LockedOut::Unsupported(why.clone()),
                    _ => LockedOut::Refused(answer.to_string()),
                };
                let since = self.watch.rejected_since.take().map_or(cx.now, |(since, _)| since);
                self.watch.rejected_since = Some((since, why));
            }
        }
    }

    /// Returns whether this agent has never reached a mysqld that answered an earlier agent, and so is past its
    /// startup.
    fn is_cut_off(&self) -> bool {
        let is_starting = self.local.health.verdict() == Verdict::Starting;
        is_starting & self.local.mysqld().is_some() && self.history.has_answered()
    }

    fn ask_sessions(&mut self, out: &mut Out) {
        if self.watch.query_pending || !self.watch.commits.wants_sessions() {
            return;
        }
        self.watch.query_pending = true;
        out.act(Action::Query(Query::Committing));
    }

    pub(crate) fn on_committing(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        began: Instant,
        found: &Committing,
    ) {
        self.watch.query_pending = false;
        if began >= self.local.started_at {
            self.watch.commits.on_sessions(&found.sessions);
            self.locks.on_locked_out(cx.now, &self.local, out, found.locked_out);
        }
    }

    /// Resets the per-process state when mysqld starts or exits.
    pub(super) fn reset_watch(&mut self, cx: &ServerContext, out: &mut Out) {
        let watch = &mut self.watch;
        watch.commits = Commits::default();
        watch.overload = Overload::default();
        watch.commit_groups.on_process_change();
        (watch.rejected_since, watch.unobserved) = (None, None);
        watch.paths_known = false;
        watch.dir = DataDirState::Unknown;
        watch.dir_lost = 0;
        let targets: Vec<DiskTarget> = watch.disks.iter().map(|disk| disk.target.clone()).collect();
        let pid = self.local.pid();
        for target in targets {
            // Monitor from the start: if its directory is deleted during recovery, mysqld neither answers nor exits.
            let worker = pid.filter(|_| target.dir == self.watch.data);
            self.watch_disk(cx, out, DiskTarget { worker, binlog: None, ..target });
        }
    }

    /// Recomputes the faults in every turn. Returns whether the election core needs a new view.
    #[must_use]
    pub(crate) fn gather_faults(&mut self, cx: &ServerContext, out: &mut Out) -> bool {
        let now = cx.now;
        let now_ms = cx.now_ms();
        let watch = &mut self.watch;
        for disk in &mut watch.disks {
            disk.on_tick(now, now_ms);
        }
        watch.commits.on_tick(now_ms);
        let names: Vec<_> = watch
            .disks
            .iter()
            .map(|disk| (disk.target.dir.to_string_lossy(), disk.watch.verdict()))
            .collect();
        let (disk_dir, disk) = worst(names.iter().map(|(name, disk)| (name.as_ref(), disk.clone())));
        let before = std::mem::take(&mut watch.faults);
        let wakes = watch.space_waiters.may_be_woken(now, &disk);
        watch.faults = Faults {
            data_dir: watch.data.to_string_lossy().into_owned(),
            dir: watch.dir.clone(),
            commit_stall: watch.commits.stall(&disk),
            applier: watch.applier.error().map(str::to_owned),
            applier_unproven: watch.applier.is_unproven(),
            unreleased: watch.commits.unreleased().cloned(),
            slow_receivers: watch.commits.wait_for_receivers(),
            commits_stranded: watch.commit_groups.are_stranded(now_ms),
            released_commits: watch.commit_groups.recently_released(now_ms),
            locked_out: watch
                .rejected_since
                .as_ref()
                .filter(|(since, _)| now - *since >= LOCKED_OUT_TIMEOUT)
                .map(|(_, why)| why.clone()),
            disk_dir,
            disk,
        };
        if before.disk.cannot_serve().is_some() && watch.faults.disk.is_responsive() {
            self.start_now(cx);
        }
        if wakes {
            out.act(Action::Query(Query::SpaceWaiters));
        }
        // Faults affect eligibility, which peers must know before they choose this node as a successor.
        before.cannot_serve().is_some() != self.watch.faults.cannot_serve().is_some()
    }

    /// Logs each warning when it appears and when it clears.
    pub(crate) fn log_warnings(&mut self, cx: &ServerContext, out: &mut Out) {
        if cx.in_maintenance && !cx.leads() {
            // Warnings that outlast maintenance are logged when it ends.
            return;
        }
        for update in self.watch.warnings.update(cx.now, &self.local.warnings) {
            match update {
                WarningChange::Begins { topic, text } => {
                    out.log_about(EventKind::Warning, None, Some(topic), text)
                }
                WarningChange::Over { topic, text } => {
                    let code = Some(EventCode::WarningCleared);
                    out.log_about(EventKind::Mysqld, code, Some(topic), format!("over: {text}"));
                }
            }
        }
    }

    /// W4: clears the directory fault after the data directory was replaced.
    pub(crate) fn on_data_replaced(&mut self) {
        self.watch.dir = DataDirState::Unknown;
        self.watch.dir_lost = 0;
        self.watch.faults.dir = DataDirState::Unknown;
    }
}

pub(super) fn ask_paths(out: &mut Out) {
    out.act(Action::Query(Query::ServerPaths));
}
