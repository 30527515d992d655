//! Supervises the mysqld process: locates, starts, monitors, kills and restarts it.

use super::Server;
use super::faults::ask_paths;
use super::local::ProcessState;
use super::observation::is_semi_sync_source;
use crate::clock::millis;
use crate::server::tail;
use crate::{Action, FollowUp, Mysqld, Out, ServerContext};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use xenon_api::{CauseCode, EventKind};
use xenon_election::{Election, LeaderInfo, Reserves};
use xenon_plan::health::{Probe, Verdict};
use xenon_plan::{DesiredRole, RestartDecision, Witnessed};

/// How often a primary's process is checked: a death is seen before the kernel has freed its memory.
const PRIMARY_WATCH_INTERVAL: Duration = Duration::from_millis(20);
/// A replica's exit is not urgent, and its pidfd reports it soon enough.
const REPLICA_WATCH_INTERVAL: Duration = Duration::from_millis(200);
/// An externally started server counts as hung if it accepts connections but sends no handshake for this long.
const SILENT_TIMEOUT: Duration = Duration::from_secs(30);
/// The retry interval for locating the process.
const FIND_INTERVAL: Duration = Duration::from_secs(60);
/// A dead primary's server is started again after the others have had this long to elect, since recovery takes CPU
/// from a promotion on the same machine and can bring nothing that the promotion waits for.
const START_AFTER_ELECTION_DELAY: Duration = Duration::from_millis(300);
/// The longest restart delay while no primary is writable, because the quorum may need this server.
const NEEDED_START_DELAY: Duration = Duration::from_secs(5);
/// The server's error log has this text when InnoDB cannot recover its files. The exit code is that of any failed start.
const INNODB_CORRUPTION: &str = "with error Data structure corruption";
/// The data counts as corrupt after this many such starts in a row.
const CORRUPT_STARTS: u32 = 2;
/// New data counts as unusable after this many failed starts in a row.
const FAILED_STARTS: u32 = 3;

impl Server {
    pub(crate) fn start_mysqld(&mut self, cx: &ServerContext, out: &mut Out) {
        self.local.process = ProcessState::InTransit;
        self.local.start_at = None;
        self.local.killed_while_stopping = false;
        out.log(EventKind::Mysqld, "starting mysqld, read-only");
        out.act(Action::StartMysqld { data_dir: self.data_dir(), agent_purges: cx.agent_purges });
        self.local.starts += 1;
    }

    /// A server answers whose process is not known (started by hand, or by systemd).
    pub(super) fn find_mysqld(&mut self, out: &mut Out) {
        self.local.process = ProcessState::InTransit;
        out.act(Action::FindMysqld { data_dir: self.data_dir() });
    }

    pub(crate) fn on_started(&mut self, cx: &ServerContext, out: &mut Out, mysqld: Mysqld) {
        let Mysqld { pid, is_child: mysqld_is_ours, .. } = mysqld;
        let probe_interval_ms = cx.config.timers().probe_interval_ms.max(1);
        let silences = u32::try_from(SILENT_TIMEOUT.as_millis()).unwrap_or(u32::MAX)
            / u32::try_from(probe_interval_ms).unwrap_or(1);
        self.history.begin_run(mysqld.start_id.clone(), cx.agent.boot.clone(), mysqld_is_ours);
        self.history.check_last_shutdown(out, self.logs.paths());
        let local = &mut self.local;
        local.process = ProcessState::Running(mysqld);
        self.logs.expire();
        self.watch_process(out);
        let local = &mut self.local;
        local.started_at = cx.now;
        local.has_answered = false;
        local.mysqld_error.clear();
        if mysqld_is_ours {
            local.health.on_start();
        } else {
            local.health.on_found(silences);
        }
        local.account.forget();
        local.variables = None;
        // An earlier agent may have exited after a handover, before it killed the sessions or saved that this server
        // was the primary. Only a primary has the semi-sync source enabled.
        local.sessions_killed =
            self.history.primary_in().is_none() && !local.server().is_some_and(is_semi_sync_source);
        local.drain_timed_out = false;
        out.log(EventKind::Mysqld, format!("mysqld runs as process {pid}"));
        self.fault_watch.on_process_change(cx.now, out, self.local.pid());
        self.startup.observe_early(cx.now);
        if self.local.health.verdict() == Verdict::Serving {
            ask_paths(out);
        }
        self.local.observe_soon = true;
    }

    /// Watches a primary closely and a replica cheaply.
    pub(super) fn watch_process(&self, out: &mut Out) {
        let every =
            if self.local.role_is_primary() { PRIMARY_WATCH_INTERVAL } else { REPLICA_WATCH_INTERVAL };
        if self.local.mysqld().is_some() {
            out.act(Action::WatchMysqld { every });
        }
    }

    /// Schedules another search for the process. Until then, only probes detect its exit.
    pub(crate) fn on_not_found(&mut self, cx: &ServerContext, out: &mut Out) {
        self.local.end_transit();
        self.local.find_at = Some(cx.now + FIND_INTERVAL);
        // The server has answered, so probes count from now on.
        self.local.health.on_start();
        ask_paths(out);
        out.log_warning("a server answers at mysql.host:mysql.port, but its process cannot be found: it is on another machine, \
             or hidden from the agent's user",
        );
    }

    pub(crate) fn on_start_failed(&mut self, cx: &ServerContext, out: &mut Out, why: &str) {
        self.local.end_transit();
        out.log_warning(format!("mysqld was not started: {why}"));
        self.local.mysqld_error = why.to_owned();
        self.schedule_start(cx, 0);
    }

    /// Handles a missing data directory. The node warns and retries periodically.
    pub(crate) fn on_no_data(&mut self, cx: &ServerContext, dir: PathBuf) {
        self.local.end_transit();
        self.local.mysqld_error =
            format!("the data directory {} holds no data, or its disk is not mounted", dir.display());
        self.fault_watch.disks.on_no_data(dir);
        self.schedule_start(cx, 0);
        // mysqld was never started.
        self.local.crash_loop = None;
    }

    pub(crate) fn on_exiting(&mut self, cx: &ServerContext, out: &mut Out, pid: i32) {
        if self.local.pid() != Some(pid) {
            return;
        }
        if self.local.role_is_primary() {
            out.begin_trace(CauseCode::Mysqld, None, "mysqld has died");
            self.local.primary_died = true;
            self.local.record_failure(cx.now);
        }
        out.log(EventKind::Mysqld, format!("mysqld (process {pid}) has died or is ending"));
        let local = &mut self.local;
        // During maintenance, mysqld stays down after any shutdown but is still restarted after a crash.
        let restarts = local.restart.take().is_some();
        if cx.in_maintenance && local.health.verdict() == Verdict::Dying && !restarts {
            local.monitor = false;
        }
        local.health.on_exit();
        local.process = ProcessState::InTransit;
        local.server = None;
        local.changed_at = cx.now;
        local.access_denied = false;
        local.observe_error = "mysqld does not run".to_owned();
        self.fault_watch.on_process_change(cx.now, out, self.local.pid());
        self.local.observe_soon = true;
    }

    /// Schedules a restart after mysqld has exited. `text` has the exit status and the last log lines.
    pub(crate) fn on_exited(&mut self, cx: &ServerContext, out: &mut Out, pid: i32, text: String) {
        self.local.end_transit();
        let uptime = cx.now.duration_since(self.local.started_at);
        out.log(EventKind::Mysqld, format!("mysqld (process {pid}) is gone: {text}"));
        if std::mem::take(&mut self.local.primary_died) {
            let what = format!("mysqld of {} had ended: {text}", cx.core.id());
            out.queue_follow_up(FollowUp { what, ..FollowUp::default() });
        }
        self.local.failed_starts =
            if self.local.has_answered { 0 } else { self.local.failed_starts.saturating_add(1) };
        let is_corrupt = !self.local.has_answered && text.contains(INNODB_CORRUPTION);
        self.local.corrupt_starts = if is_corrupt { self.local.corrupt_starts.saturating_add(1) } else { 0 };
        if self.local.corrupt_starts == 1 {
            // The back-off of earlier crashes must not delay the start that confirms the corruption.
            self.local.restarts.reset();
        }
        self.local.mysqld_error = text;
        self.local.hold_until = Some(cx.now + tail::HOLD_WINDOW);
        self.schedule_start(cx, millis(uptime));
    }

    /// Returns whether mysqld cannot start because InnoDB finds its files corrupt.
    pub(crate) fn is_data_corrupt(&self) -> bool {
        self.local.corrupt_starts >= CORRUPT_STARTS
    }

    /// Returns whether mysqld keeps failing to start, and has never answered as a member.
    pub(crate) fn has_never_started(&self) -> bool {
        self.local.failed_starts >= FAILED_STARTS
            && !self.local.has_answered
            && self.recorded_position().is_none()
    }

    /// Returns how often mysqld has recently failed as the primary.
    pub(crate) fn primary_failures(&self, now: Instant) -> u32 {
        self.local.recent_failures(now)
    }

    /// The warning about a crash loop, with the time of the next start.
    pub(crate) fn crash_loop(&self, now: Instant, core: &Election) -> Option<String> {
        let (exits, within_ms) = self.local.crash_loop?;
        let next = match self.next_start(core) {
            Some(at) if self.local.mysqld().is_none() => {
                let seconds = at.saturating_duration_since(now).as_secs();
                format!(
                    "it is started again in {seconds} s, or at once if you run there: xenoncli mysql start. Last \
                     error: {}",
                    self.local.mysqld_error
                )
            }
            _ => "it was started again".to_owned(),
        };
        Some(format!("mysqld has ended {exits} times within {} s: a crash loop; {next}", within_ms / 1000))
    }

    /// Skips the restart delay, because the disk is writable again.
    pub(super) fn start_now(&mut self, cx: &ServerContext) {
        if self.local.mysqld().is_none() && self.local.start_at.is_some() {
            self.local.restarts.reset();
            self.local.start_at = Some(cx.now);
        }
    }

    fn schedule_start(&mut self, cx: &ServerContext, uptime_ms: u64) {
        let answered = std::mem::take(&mut self.local.has_answered);
        let mut after = match self.local.restarts.next(uptime_ms, answered) {
            RestartDecision::After(ms) => Duration::from_millis(ms),
            RestartDecision::CrashLoop { exits, within_ms, retry_after_ms } => {
                self.local.crash_loop = Some((exits, within_ms));
                Duration::from_millis(retry_after_ms)
            }
        };
        if self.local.was_primary {
            after = after.max(START_AFTER_ELECTION_DELAY);
        }
        self.local.start_at = Some(cx.now + after);
        self.local.start_if_needed_at = Some(cx.now + after.min(NEEDED_START_DELAY));
    }

    /// Returns whether the agent restarts a mysqld that is down. A stopping agent only undoes its own kill, so that
    /// `kill mysqld; kill xenon` leaves both stopped.
    pub(super) fn restarts_mysqld(&self, cx: &ServerContext) -> bool {
        let undoes_kill = self.local.killed_while_stopping && !cx.config.mysql.stop_with_agent;
        self.local.monitor && (!cx.is_stopping || undoes_kill)
    }

    /// T6: returns whether mysqld is neither being started nor being fenced.
    pub(crate) fn may_shut_down(&self) -> bool {
        let is_being_fenced = matches!(self.local.role, DesiredRole::Fenced { .. })
            && self.observed().is_some_and(|server| !server.super_read_only || self.has_operation());
        !self.is_in_transit() && !is_being_fenced
    }

    /// When a server that is down is to be started.
    pub(super) fn next_start(&self, core: &Election) -> Option<Instant> {
        // A primary whose commits wait for missing replicas is not serving either.
        let serves = |leader: &LeaderInfo| leader.open && leader.reserves != Reserves::All;
        let is_needed = !core.followed().is_some_and(|(_, leader)| serves(leader));
        let needed_at = self.local.start_if_needed_at.filter(|_| is_needed);
        self.local.start_at.map(|at| needed_at.map_or(at, |needed_at| at.min(needed_at)))
    }

    /// W2: returns whether the start must wait for a candidate to read the logs and request its vote.
    pub(crate) fn start_is_held(&self, now: Instant, core: &Election) -> bool {
        core.leader().is_none() && self.local.start_held.is_some_and(|until| until > now)
    }

    pub(crate) fn kill_mysqld(&mut self, cx: &ServerContext, out: &mut Out, why: &str) {
        // Allow time for the exit before killing again.
        self.local.retry_at = Some(cx.now + Duration::from_secs(1));
        let Some(mysqld) = self.local.mysqld() else {
            // Retry making the server read-only instead.
            self.local.reset_closing();
            return out.log_warning(format!(
                "mysqld must be killed ({why}), but its process is not known: kill it by hand"
            ));
        };
        let pid = mysqld.pid;
        self.local.killed_while_stopping = cx.is_stopping && self.local.health.verdict() != Verdict::Dying;
        out.act(Action::KillMysqld { pid });
        out.log(EventKind::Mysqld, format!("mysqld (process {pid}) killed: {why}"));
    }

    /// Handles a probe result and returns whether the election core needs a new view. `ending` is set if the process
    /// has exited but that has not been reported yet.
    #[must_use]
    pub(crate) fn on_probed(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        began: Instant,
        probe: Probe,
        detail: &str,
        ending: bool,
    ) -> bool {
        if began < self.local.started_at {
            return false;
        }
        // A killed process closes its port just before its exit is reported. Do not mistake that for a shutdown, which
        // acknowledges waiting commits to clients (D2, W1).
        let ended = self.local.pid().filter(|_| ending);
        if let (Probe::Refused, Some(pid)) = (probe, ended) {
            self.on_exiting(cx, out, pid);
            return true;
        }
        let before = self.local.health.verdict();
        let elsewhere = cx.core.heard_reports().map(|report| report.failures);
        let failures = elsewhere.fold(self.local.recent_failures(cx.now), u32::saturating_add);
        let positions = cx.core.heard_reports().filter_map(|report| report.position.as_ref());
        let replicated = positions.map(|position| position.data.count()).max().unwrap_or(0);
        // A starting server is busy with its recovery.
        let probe = match before {
            Verdict::Starting => probe,
            _ => self.fault_watch.overload.weigh(cx.now_ms(), probe, Witnessed { failures, replicated }),
        };
        self.local.health.on_probe(probe);
        self.local.has_answered |= probe == Probe::Answered;
        // A primary that is read-only for a handover is not serving.
        let is_open = self.local.server().is_none_or(|server| self.takes_writes(server));
        if probe == Probe::Answered && self.local.promoted.is_some() && is_open {
            self.local.served_at = Some(began);
        }
        let verdict = self.local.health.verdict();
        if before == verdict {
            return false;
        }
        match (before, verdict) {
            (_, Verdict::Missing(count)) => {
                out.log(EventKind::Mysqld, format!("mysqld missed {count} probe(s): {detail}"));
            }
            (_, Verdict::Hung) => {
                if self.local.role_is_primary() {
                    self.local.record_failure(cx.now);
                }
                out.log_warning(format!("mysqld hangs: {detail}"));
            }
            (_, Verdict::Dying) => {
                // Closing idle connections speeds up the shutdown, so the server returns sooner as a replica.
                out.act(Action::CloseIdle);
                out.log(EventKind::Mysqld, format!("mysqld accepts no connections any more: {detail}"));
                // D2, W1: a shutdown acknowledges waiting commits by itself, so what it leaves behind must not be cut
                // off.
                self.history.on_shutdown();
            }
            (Verdict::Starting, Verdict::Serving) => {
                out.log(EventKind::Mysqld, "mysqld answers");
                self.local.crash_loop = None;
                self.local.corrupt_starts = 0;
                ask_paths(out);
                self.local.observe_soon = true;
            }
            (_, Verdict::Serving) if probe != Probe::Busy => {
                out.log(EventKind::Mysqld, "mysqld answers again")
            }
            _ => {}
        }
        // The verdict affects eligibility, which peers must know before they choose this node as a successor.
        true
    }

    /// Earlier crashes do not delay the next start.
    pub(crate) fn reset_restarts(&mut self) {
        self.local.restarts.reset();
    }
}

pub(crate) fn on_kill_failed(out: &mut Out, pid: i32, why: &str) {
    out.log_warning(format!("mysqld (process {pid}) could not be killed: {why}"));
}
