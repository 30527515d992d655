//! L6: turns probe results into the health verdict, and reacts when the verdict changes.

use super::Server;
use super::faults::ask_paths;
use super::local::Local;
use crate::{Action, Out, ServerContext};
use std::time::Instant;
use xenon_api::EventKind;
use xenon_plan::Witnessed;
use xenon_plan::health::{Probe, Verdict};

impl Local {
    /// Records that a primary may have finished no commit after `latest`, although it has answered probes.
    pub(super) fn limit_served_at(&mut self, latest: Instant) {
        if self.promoted.is_some() {
            self.served_at = Some(self.served_at.map_or(latest, |at| at.min(latest)));
        }
    }
}

impl Server {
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
        if ending
            && probe == Probe::Refused
            && let Some(pid) = self.local.pid()
        {
            self.on_exiting(cx, out, pid);
            return true;
        }
        let previous = self.local.health.verdict();
        // A starting server is busy with its recovery, and not with clients.
        let probe = if previous == Verdict::Starting { probe } else { self.weigh_overload(cx, probe) };
        self.local.health.on_probe(probe);
        self.local.has_answered |= probe == Probe::Answered;
        // A primary that is read-only for a handover is not serving, and neither is one that has just been restarted.
        let was_observed = self.history.has_answered();
        let is_open = self.local.server().map_or(was_observed, |server| self.takes_writes(server));
        if probe == Probe::Answered && self.local.promoted.is_some() && is_open {
            self.local.served_at = Some(began);
        }
        if self.local.health.verdict() == previous {
            return false;
        }
        self.on_verdict_changed(cx, out, previous, probe, detail);
        // The verdict affects eligibility, which peers must know before they choose this node as a successor.
        true
    }

    /// Returns the result as it counts for the verdict, given that the server may only be overloaded.
    fn weigh_overload(&mut self, cx: &ServerContext, probe: Probe) -> Probe {
        let failures_elsewhere = cx.core.heard_reports().map(|report| report.failures);
        let failures = failures_elsewhere.fold(self.local.recent_failures(cx.now), u32::saturating_add);
        let positions = cx.core.heard_reports().filter_map(|report| report.position.as_ref());
        let replicated = positions.map(|position| position.data.count()).max().unwrap_or(0);
        self.fault_watch.overload.weigh(cx.now_ms(), probe, Witnessed { failures, replicated })
    }

    fn on_verdict_changed(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        previous: Verdict,
        probe: Probe,
        detail: &str,
    ) {
        match self.local.health.verdict() {
            Verdict::Missing(count) => {
                out.log(EventKind::Mysqld, format!("mysqld missed {count} probe(s): {detail}"));
            }
            Verdict::Hung => {
                if self.local.role_is_primary() {
                    self.local.record_failure(cx.now);
                }
                out.log_warning(format!("mysqld hangs: {detail}"));
            }
            Verdict::Dying => {
                // Closing idle connections speeds up the shutdown, so the server returns sooner as a replica.
                out.act(Action::CloseIdle);
                out.log(EventKind::Mysqld, format!("mysqld accepts no connections any more: {detail}"));
                // D2, W1: a shutdown acknowledges waiting commits by itself, so its binary log must not be truncated.
                self.history.on_shutdown();
            }
            Verdict::Serving if previous == Verdict::Starting => {
                out.log(EventKind::Mysqld, "mysqld answers");
                self.local.crash_loop = None;
                self.local.corrupt_starts = 0;
                ask_paths(out);
                self.local.observe_soon = true;
            }
            Verdict::Serving if probe != Probe::Busy => out.log(EventKind::Mysqld, "mysqld answers again"),
            _ => {}
        }
    }
}
