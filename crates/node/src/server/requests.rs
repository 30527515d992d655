//! Handles an operator's requests to start, shut down, restart or kill mysqld, and to switch its monitor on or off.

use super::Server;
use super::local::{ProcessState, Stop};
use crate::{Action, Caller, CoreRequest, Out, ReplyTo, ServerContext};
use xenon_api::{EventKind, Reply};
use xenon_election::{Request, State};

impl Server {
    /// Returns whether an operator's shutdown, restart or kill has yet to end the process.
    pub(crate) fn is_stop_requested(&self) -> bool {
        self.local.stop.is_some()
    }

    pub(crate) fn mysql_start(&mut self, cx: &ServerContext, out: &mut Out) -> Reply {
        // A requested shutdown may still be in progress. Make sure that mysqld is restarted after it.
        self.local.stop.take_if(|stop| matches!(stop, Stop::AfterStart | Stop::AfterHandover));
        if let Some(mysqld) = self.local.mysqld() {
            let pid = mysqld.pid;
            self.local.restarts.reset();
            if self.local.monitor {
                return Reply::done(format!("mysqld runs already, as process {pid}"));
            }
            self.local.monitor = true;
            return Reply::done(format!(
                "mysqld still runs, as process {pid}; the monitor is on, and starts it again when it has ended"
            ));
        }
        if cx.rebuild_holds_mysqld {
            return Reply::refused(
                "a rebuild is replacing the data directory",
                "wait: the rebuild starts mysqld when it is done",
            );
        }
        self.local.restarts.reset();
        self.local.monitor = true;
        if !self.local.is_in_transit() && !self.local.is_running() {
            if self.history.has_undecided_tail(cx)
                && cx.core.followed().is_some()
                && cx.core.state() != State::Stopped
            {
                // W1: a start now would commit the tail, and cost a rebuild.
                self.local.start_at = Some(cx.now);
                return Reply::done(
                    "mysqld is being started, once its binary log is compared with the leader's; the monitor is on",
                );
            }
            // Start directly, because a disabled node (`raft disable`) makes no plans.
            self.start_mysqld(cx, out);
        }
        Reply::done("mysqld is being started; the monitor is on")
    }

    /// Hands leadership over before a primary's shutdown, which acknowledges waiting commits to their clients though
    /// no voter has them (D2).
    #[must_use]
    pub(crate) fn mysql_shutdown(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        caller: Caller,
    ) -> Option<CoreRequest> {
        let answer = if self.local.is_out_of_reach() {
            process_unknown()
        } else if self.local.process == ProcessState::Absent {
            self.local.monitor = false;
            Reply::done("mysqld does not run; the monitor is off, so it stays down")
        } else if cx.core.state() == State::Leader && self.local.mysqld().is_some() {
            return Some((Request::HandOver { target: None }, ReplyTo::Shutdown(Some(caller))));
        } else if self.local.may_be_starting() {
            self.local.monitor = false;
            self.local.stop = Some(Stop::AfterStart);
            Reply::done(
                "mysqld is starting or ending; then it shuts down and stays down until: xenoncli mysql start. To end it \
                 at once: xenoncli mysql kill",
            )
        } else if self.has_former_sessions(cx) {
            self.local.stop = Some(Stop::AfterHandover);
            Reply::done(
                "the former primary's sessions are ended; then mysqld shuts down and stays down until: xenoncli mysql start",
            )
        } else {
            self.terminate_mysqld(out)
        };
        out.answer(caller, answer);
        None
    }

    /// A former primary that shuts down before its sessions have ended would be killed (D2).
    fn has_former_sessions(&self, cx: &ServerContext) -> bool {
        !self.local.sessions_killed && self.observed().is_some() && cx.core.state() != State::Stopped
    }

    /// Continues a shutdown that was requested during the start.
    fn shut_down_after_start(&mut self, cx: &ServerContext, out: &mut Out) -> Option<CoreRequest> {
        self.local.stop = None;
        self.local.mysqld()?;
        if cx.core.state() == State::Leader {
            // The server stays under the monitor if the handover fails.
            self.local.monitor = true;
            return Some((Request::HandOver { target: None }, ReplyTo::Shutdown(None)));
        }
        if self.has_former_sessions(cx) {
            self.local.stop = Some(Stop::AfterHandover);
        } else {
            self.terminate_mysqld(out);
        }
        None
    }

    /// Restarts mysqld, even if the caller disconnects.
    pub(crate) fn mysql_restart(&mut self, cx: &ServerContext, out: &mut Out) -> Reply {
        if cx.leads() {
            return Reply::refused(
                "this node leads",
                "switch over first: xenoncli switchover; or all servers in turn: xenoncli rolling restart",
            );
        }
        if cx.config.mysql.monitor_disabled {
            return Reply::refused(
                "this agent does not start its mysqld (mysql.monitor-disabled)",
                "restart mysqld through its service manager",
            );
        }
        if self.local.is_out_of_reach() {
            return process_unknown();
        }
        let Some(pid) = self.local.pid() else {
            return self.mysql_start(cx, out);
        };
        if cx.rebuild_holds_role {
            return Reply::refused(
                "this node's data is being replaced",
                "wait for the rebuild or restore to finish: xenoncli status",
            );
        }
        self.local.monitor = true;
        self.local.restarts.reset();
        self.local.stop = Some(Stop::RestartWaits);
        Reply::done(format!("mysqld (process {pid}) shuts down, and is started again"))
    }

    /// Shuts mysqld down for a restart, once a former primary's sessions have been killed.
    fn shut_down_for_restart(&mut self, cx: &ServerContext, out: &mut Out) {
        let pid = match self.local.pid() {
            Some(pid) if !cx.leads() => pid,
            _ => {
                self.local.stop = None;
                return out
                    .log(EventKind::Mysqld, "mysqld is not restarted: this node leads, or it has ended");
            }
        };
        if self.local.may_be_starting() {
            return;
        }
        if self.local.sessions_killed && self.local.op.is_none() {
            self.local.stop = Some(Stop::Restarting);
            out.act(Action::TerminateMysqld { pid });
        } else if self.local.access_denied && !self.local.sessions_killed {
            // D2: the agent cannot end the sessions, and a clean shutdown would acknowledge their waiting commits.
            self.local.stop = Some(Stop::Restarting);
            out.log(
                EventKind::Mysqld,
                "mysqld is killed for the restart: it refuses this agent, and may be open",
            );
            out.act(Action::KillMysqld { pid });
        }
    }

    /// Handles the election core's reply to the handover that precedes a shutdown.
    pub(crate) fn on_handover_to_shut_down(&mut self, out: &mut Out, reply: Reply, caller: Option<Caller>) {
        let answer = match reply {
            Reply::Refused(mut refusal) => {
                refusal.what =
                    format!("this node leads, and leadership cannot be handed over: {}", refusal.what);
                refusal.hint = format!(
                    "{}; or, if writes may stop: xenoncli mysql kill after xenoncli mysql stopmonitor",
                    refusal.hint
                );
                Reply::Refused(refusal)
            }
            Reply::Ok(_) => {
                self.local.stop = Some(Stop::AfterHandover);
                Reply::done(
                    "leadership is handed over; then mysqld shuts down and stays down until: xenoncli mysql start",
                )
            }
        };
        match (caller, answer) {
            (Some(caller), answer) => out.answer(caller, answer),
            (None, Reply::Refused(refusal)) => {
                out.log_warning(format!("mysqld was not shut down: {refusal}"))
            }
            (None, Reply::Ok(_)) => {}
        }
    }

    fn terminate_mysqld(&mut self, out: &mut Out) -> Reply {
        let Some(pid) = self.local.pid() else {
            return Reply::done("mysqld does not run");
        };
        out.act(Action::TerminateMysqld { pid });
        self.local.stop = Some(Stop::Ending);
        // Otherwise it would be started again at once.
        self.local.monitor = false;
        Reply::done(format!(
            "mysqld (process {pid}) is shutting down; the monitor is off, so it stays down until: xenoncli mysql start"
        ))
    }

    /// Continues the shutdowns that had to wait.
    #[must_use]
    pub(crate) fn continue_shutdown(&mut self, cx: &ServerContext, out: &mut Out) -> Option<CoreRequest> {
        match self.local.stop? {
            Stop::AfterStart if !self.local.may_be_starting() => return self.shut_down_after_start(cx, out),
            Stop::AfterHandover if !cx.core.is_handing_over() => self.shut_down_after_handover(cx, out),
            Stop::RestartWaits => self.shut_down_for_restart(cx, out),
            _ => {}
        }
        None
    }

    /// Shuts mysqld down once the preceding handover has ended, or cancels the shutdown if that was aborted.
    fn shut_down_after_handover(&mut self, cx: &ServerContext, out: &mut Out) {
        if cx.core.state() == State::Leader {
            self.local.stop = None;
            let why = "mysqld was not shut down: the preceding handover was aborted";
            return out.log_warning(why);
        }
        // Wait until fencing has killed the former primary's sessions.
        if self.local.sessions_killed && self.local.op.is_none() {
            self.local.stop = None;
            self.terminate_mysqld(out);
        }
    }

    pub(crate) fn mysql_kill(&mut self, out: &mut Out) -> Reply {
        if self.local.is_out_of_reach() {
            return process_unknown();
        }
        let Some(pid) = self.local.pid() else {
            return Reply::refused("mysqld does not run", "nothing to kill");
        };
        out.act(Action::KillMysqld { pid });
        self.local.stop.get_or_insert(Stop::Ending);
        let consequence =
            if self.local.monitor { "the monitor starts it again" } else { "the monitor is off" };
        Reply::done(format!("mysqld (process {pid}) killed; {consequence}"))
    }

    pub(crate) fn set_monitor(&mut self, cx: &ServerContext, on: bool) -> Reply {
        self.local.monitor = on;
        if on {
            self.local.restarts.reset();
            if self.local.process == ProcessState::Absent {
                self.local.start_at = Some(cx.now);
            }
        }
        Reply::done(if on { "mysqld is started again whenever it ends" } else { "mysqld is left as it is" })
    }
}

fn process_unknown() -> Reply {
    Reply::refused(
        "mysqld answers, but this agent has not found its process",
        "use mysqld's service manager; on the primary, switch over first: xenoncli switchover",
    )
}
