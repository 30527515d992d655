//! L6: what is wrong with a server that answers its probes, gathered for the plan.

use super::Server;
use super::disk::{DiskAttempt, Target, WatchedDisk};
use super::space_waiters::SpaceWaiters;
use crate::action::{Action, Question};
use crate::report::warnings::{LastingWarnings, WarningChange};
use crate::{Out, ServerContext};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use xenon_api::EventKind;
use xenon_election::Event;
use xenon_gtid::GtidSet;
use xenon_plan::disk::worst;
use xenon_plan::health::Verdict;
use xenon_plan::observation::ServerState;
use xenon_plan::{
    ApplierWatch, ClosedWatch, CommitGroupWatch, Commits, Committing, Faults, Folder, LockedOut, ServerPaths,
    SqlError,
};

/// Turned away for so long, the agent counts as locked out.
const LOCKED_OUT_TIMEOUT: Duration = Duration::from_secs(5);
/// Without an observation for so long, there is a warning: one takes at most two seconds.
const BLIND_TIMEOUT: Duration = Duration::from_secs(10);
/// How many reports in a row of a data folder that is not where it should be are believed.
const FOLDER_REPORTS_MIN: u32 = 2;

/// How long the status shows that somebody opened this server.
const FOUND_OPEN_WINDOW: Duration = Duration::from_secs(600);

/// All that is watched besides probes.
#[derive(Default)]
pub(crate) struct FaultWatch {
    disks: Vec<WatchedDisk>,
    commits: Commits,
    commit_groups: CommitGroupWatch,
    pub(super) applier: ApplierWatch,
    data: PathBuf,
    /// The process that runs now has said where its files are.
    paths_known: bool,
    binlog: Option<PathBuf>,
    folder: Folder,
    folder_lost: u32,
    /// Turned away since then, and why the last time.
    turned_away: Option<(Instant, LockedOut)>,
    /// Since when every observation has taken too long.
    blind: Option<Instant>,
    /// An answer about paths or sessions is on its way.
    asking: bool,
    /// Replication threads that slept because the disk was full.
    pub(super) space_waiters: SpaceWaiters,
    /// The faults, as they were gathered last.
    pub(super) faults: Faults,
    warnings: LastingWarnings,
    /// F3: whether a server that is to be read-only was found open.
    pub(super) closed: ClosedWatch,
    found_open: Option<Instant>,
    /// Why this node leads though it cannot serve.
    pub(super) stays: Option<String>,
}

impl FaultWatch {
    /// The data folder, once the server has said it.
    pub(super) fn data_dir(&self) -> Option<PathBuf> {
        self.data.is_absolute().then(|| self.data.clone())
    }

    /// mysqld could not be started for want of it.
    pub(super) fn on_no_data(&mut self, folder: PathBuf) {
        self.data = folder;
        self.folder = Folder::Missing;
    }

    /// The warning about a server that answers probes and cannot be observed: nothing can be decided about it
    /// meanwhile.
    pub(super) fn blind(&self, now: Instant, error: &str) -> Option<String> {
        let since = self.blind.filter(|at| now.duration_since(*at) >= BLIND_TIMEOUT)?;
        Some(format!(
            "mysqld answers, but could not be observed for {} s ({error}), so nothing is changed there; see SHOW \
             PROCESSLIST",
            now.duration_since(since).as_secs()
        ))
    }

    /// F3: the warning about a server that was found open, for some time after it was closed again.
    pub(super) fn found_open(&self, now: Instant) -> Option<String> {
        let ago = self.found_open.map(|at| now.duration_since(at)).filter(|ago| *ago < FOUND_OPEN_WINDOW)?;
        Some(format!(
            "somebody opened this server for writes {} s ago; it was closed again. What was written meanwhile is \
             errant. Accounts with SYSTEM_VARIABLES_ADMIN or SUPER can do that (MariaDB: READ_ONLY ADMIN)",
            ago.as_secs()
        ))
    }
}

impl Server {
    /// F3: the plan closes the server again; this logs that it was found open.
    pub(super) fn on_found_open(&mut self, cx: &ServerContext, out: &mut Out) {
        self.watch.found_open = Some(cx.now);
        out.log(
            EventKind::Warning,
            "this server was found open for writes, though it must be read-only: it is closed again",
        );
    }

    /// `disks`: one folder of each disk that its files are on, as far as this agent can see them. `as_root`: the
    /// server runs as that.
    pub(crate) fn on_paths(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        places: ServerPaths,
        disks: Vec<PathBuf>,
        as_root: bool,
    ) {
        let pid = self.local.mysqld.as_ref().map(|mysqld| mysqld.pid);
        let watch = &mut self.watch;
        watch.paths_known = true;
        watch.data.clone_from(&places.data);
        watch.binlog.clone_from(&places.binlog);
        let left: Vec<PathBuf> = watch.disks.iter().map(|disk| disk.target.folder.clone()).collect();
        watch.disks.retain(|disk| disks.contains(&disk.target.folder));
        for folder in left.into_iter().filter(|folder| !disks.contains(folder)) {
            out.act(Action::LeaveDisk(folder));
        }
        for folder in disks {
            let worker = pid.filter(|_| folder == places.data);
            self.watch_disk(cx, out, Target { folder, worker, as_root, binlog: None });
        }
    }

    fn watch_disk(&mut self, cx: &ServerContext, out: &mut Out, target: Target) {
        match self.watch.disks.iter_mut().find(|disk| disk.target.folder == target.folder) {
            Some(disk) if disk.target == target => return,
            Some(disk) => disk.target = target.clone(),
            None => self.watch.disks.push(WatchedDisk::new(target.clone(), cx.now)),
        }
        out.act(Action::WatchDisk(target));
    }

    pub(crate) fn on_disk_waits(&mut self, folder: &Path, stands_still: bool) {
        if let Some(disk) = self.watch.disks.iter_mut().find(|disk| disk.target.folder == folder) {
            disk.stands_still = stands_still;
        }
    }

    pub(crate) fn on_disk(&mut self, cx: &ServerContext, news: DiskAttempt) {
        let DiskAttempt { folder, report, place, binlog_bytes } = news;
        let watch = &mut self.watch;
        if let Some(disk) = watch.disks.iter_mut().find(|disk| disk.target.folder == folder) {
            watch.space_waiters.on_report(&report);
            disk.on_news(cx.now, report);
        }
        if folder == watch.data {
            // Until it has said where its data is, it may work elsewhere with good reason.
            let is_early = !watch.paths_known && matches!(place, Folder::Moved(_));
            let place = if is_early { Folder::Unknown } else { place };
            watch.folder_lost = if place.is_lost() { watch.folder_lost + 1 } else { 0 };
            // Without a process nothing is known of where it works, and nothing has come back.
            let still_missing = watch.folder == Folder::Missing && place == Folder::Unknown;
            if !still_missing && !place.is_lost() || watch.folder_lost >= FOLDER_REPORTS_MIN {
                watch.folder = place;
            }
        }
        if let Some(bytes) = binlog_bytes {
            watch.commits.on_binlog(bytes);
        }
    }

    /// Takes an observation of the server.
    pub(super) fn watch_state(&mut self, cx: &ServerContext, out: &mut Out, state: &ServerState) {
        let held = match state.semi_sync_source {
            Some(source) if source.waiting_sessions > 0 => cx.core.held_by_enough(),
            _ => GtidSet::new(),
        };
        let markers = cx.core.record().config.as_ref().map(|config| config.cluster).unwrap_or_default();
        let now_ms = cx.now_ms();
        if !self.watch.paths_known {
            // It could not be asked when it started to answer.
            ask_paths(out);
        }
        let watch = &mut self.watch;
        (watch.turned_away, watch.blind) = (None, None);
        watch.commits.on_observation(state, &held, &markers);
        watch.commit_groups.on_observation(now_ms, state);
        watch.applier.on_observation(now_ms, state);
        if let Some(folder) = watch.binlog.as_ref().filter(|_| !state.binlog_file.is_empty()) {
            let file = folder.join(&state.binlog_file);
            let disk = watch.disks.iter().find(|disk| disk.target.folder == *folder);
            if let Some(target) = disk.map(|disk| Target { binlog: Some(file), ..disk.target.clone() }) {
                self.watch_disk(cx, out, target);
            }
        }
        self.ask_sessions(out);
    }

    /// Takes the failure of an observation.
    pub(super) fn watch_error(&mut self, cx: &ServerContext, out: &mut Out, error: &SqlError) {
        match error {
            SqlError::Timeout { .. } => {
                self.watch.blind.get_or_insert(cx.now);
                self.watch.commits.on_missed_observation();
                self.ask_sessions(out);
            }
            // It says nothing of the account; nor anything at all of a server that is starting.
            SqlError::Unreachable { .. } | SqlError::Lost { .. } if !self.is_cut_off() => {}
            answer => {
                let why = match answer {
                    SqlError::Unreachable { .. } | SqlError::Lost { .. } => {
                        LockedOut::NoWay(answer.to_string())
                    }
                    SqlError::TooManyConnections { .. } => LockedOut::Full,
                    SqlError::Unsupported { why, .. } => LockedOut::Unsupported(why.clone()),
                    _ => LockedOut::Refused(answer.to_string()),
                };
                let since = self.watch.turned_away.take().map_or(cx.now, |(since, _)| since);
                self.watch.turned_away = Some((since, why));
            }
        }
    }

    /// This process has answered an agent before, so it is not starting, and this agent has never got to it.
    fn is_cut_off(&self) -> bool {
        let is_starting = self.local.health.verdict() == Verdict::Starting;
        is_starting && self.local.mysqld.is_some() && self.history.has_answered()
    }

    fn ask_sessions(&mut self, out: &mut Out) {
        if self.watch.asking || !self.watch.commits.wants_sessions() {
            return;
        }
        self.watch.asking = true;
        out.act(Action::Ask(Question::Committing));
    }

    pub(crate) fn on_committing(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        began: Instant,
        found: &Committing,
    ) {
        self.watch.asking = false;
        if began >= self.local.started {
            self.watch.commits.on_sessions(&found.sessions);
            self.locks.on_locked_out(cx.now, &self.local, out, found.locked_out);
        }
    }

    /// Another process, or none: what its predecessor's commits did says nothing of it.
    pub(super) fn reset_watch(&mut self, cx: &ServerContext, out: &mut Out) {
        let watch = &mut self.watch;
        watch.commits = Commits::default();
        watch.commit_groups.on_process_change();
        (watch.turned_away, watch.blind) = (None, None);
        watch.paths_known = false;
        watch.folder = Folder::Unknown;
        watch.folder_lost = 0;
        let targets: Vec<Target> = watch.disks.iter().map(|disk| disk.target.clone()).collect();
        let pid = self.local.mysqld.as_ref().map(|mysqld| mysqld.pid);
        for target in targets {
            // From its start on: a server whose folder is deleted while it recovers neither answers nor ends.
            let worker = pid.filter(|_| target.folder == self.watch.data);
            self.watch_disk(cx, out, Target { worker, binlog: None, ..target });
        }
    }

    /// Gathers the faults as time goes by. Called in every turn.
    /// Says whether the core is to be shown a change.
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
            .map(|disk| (disk.target.folder.to_string_lossy(), disk.watch.verdict()))
            .collect();
        let (disk_folder, disk) = worst(names.iter().map(|(name, disk)| (name.as_ref(), disk.clone())));
        let before = std::mem::take(&mut watch.faults);
        let wakes = watch.space_waiters.may_be_woken(now, &disk);
        watch.faults = Faults {
            data_folder: watch.data.to_string_lossy().into_owned(),
            folder: watch.folder.clone(),
            standstill: watch.commits.stand_still(&disk),
            applier: watch.applier.error().map(str::to_owned),
            applier_unproven: watch.applier.is_unproven(),
            unreleased: watch.commits.unreleased().cloned(),
            slow_receivers: watch.commits.wait_for_receivers(),
            commits_stranded: watch.commit_groups.are_stranded(now_ms),
            released_commits: watch.commit_groups.recently_released(now_ms),
            locked_out: watch
                .turned_away
                .as_ref()
                .filter(|(since, _)| now - *since >= LOCKED_OUT_TIMEOUT)
                .map(|(_, why)| why.clone()),
            disk_folder,
            disk,
        };
        if before.disk.cannot_serve().is_some() && watch.faults.disk.is_quick() {
            self.start_now(cx);
        }
        if wakes {
            out.act(Action::Ask(Question::SpaceWaiters));
        }
        // Fitness follows from it; the others must hear of it before they name this node.
        before.cannot_serve().is_some() != self.watch.faults.cannot_serve().is_some()
    }

    /// L6. With nobody to take over, the lease is kept: giving it away would end reading, too.
    #[must_use]
    pub(crate) fn hand_over_for_faults(&mut self, cx: &ServerContext, out: &mut Out) -> Option<Event> {
        self.watch.stays = None;
        let promoting = self.local.role_is_primary() && self.local.promoted.is_none();
        // One that has yet to be started again may have stopped for what is mended by now.
        let was_tried = self.local.threads_retry.is_some_and(|at| at > cx.now);
        let replication = self.local.server().and_then(|server| server.replication.as_ref());
        let stands = was_tried && replication.is_some_and(|replication| !replication.applier_running);
        let broken =
            self.watch.faults.applier.as_ref().filter(|_| {
                promoting && stands && !self.is_repairing(cx) && self.harmless_here(cx).is_empty()
            });
        let hopeless = broken.map(|error| format!("it cannot apply its relay log: {error}"));
        // A primary that was restarted for a copy stays, because the node that copies could not vote for it again.
        let is_new =
            promoting && !self.history.was_promoted_in(cx.core.record().term) && !self.is_repairing(cx);
        let hopeless = hopeless.or_else(|| {
            xenon_plan::xa::undecided_reason(&self.local.server().filter(|_| is_new)?.undecided_xa)
        });
        // C6: an operator can allow a repair only while no node leads.
        let awaits_operator = hopeless.is_some() && self.needed_repair(cx).is_some();
        let reason = self.watch.faults.cannot_serve().or(hopeless)?;
        if !cx.core.has_successor() && !awaits_operator {
            self.watch.stays =
                Some(format!("{reason}; this node still leads, for no other member is fit to take over"));
            return None;
        }
        let term = cx.core.record().term;
        self.local.note_failure(cx.now);
        out.trace_begins(&reason);
        Some(Event::CannotServe { term, reason })
    }

    /// Logs warnings that begin and end, so that they are known at once and not only when somebody asks.
    pub(crate) fn tell_warnings(&mut self, cx: &ServerContext, out: &mut Out) {
        if cx.in_maintenance && !cx.leads() {
            // Those that outlast it begin with its end.
            return;
        }
        for news in self.watch.warnings.update(cx.now, &self.local.warnings) {
            match news {
                WarningChange::Begins(text) => out.log(EventKind::Warning, text),
                WarningChange::Over(text) => out.log(EventKind::Mysqld, format!("over: {text}")),
            }
        }
    }

    /// W4: another folder has its name now.
    pub(crate) fn data_is_back(&mut self) {
        self.watch.folder = Folder::Unknown;
        self.watch.folder_lost = 0;
        self.watch.faults.folder = Folder::Unknown;
    }
}

/// A server answers: asks it where its files are.
pub(super) fn ask_paths(out: &mut Out) {
    out.act(Action::Ask(Question::ServerPaths));
}
