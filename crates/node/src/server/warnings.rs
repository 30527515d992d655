//! Collects and logs the server's warnings. They are also refreshed during an operation, which can take seconds if the
//! server does not answer.

use super::Server;
use crate::report::warnings::WarningChange;
use crate::{Out, ServerContext};
use std::time::{Duration, Instant};
use xenon_api::{Code, EventCode, EventKind, Warning};
use xenon_plan::health::Verdict;

/// A start of mysqld that takes longer raises a warning.
const LONG_START_TIMEOUT: Duration = Duration::from_secs(60);

impl Server {
    /// Combines the warnings of the last plan with those of the monitors, and with `others`.
    pub(crate) fn refresh_warnings(&mut self, cx: &ServerContext, others: impl IntoIterator<Item = Warning>) {
        let mut warnings = self.local.plan_warnings.clone();
        warnings.extend(self.tmpdirs.warnings());
        warnings.extend(self.slow_start_warning(cx.now));
        if self.local.health.verdict() == Verdict::Serving {
            warnings.extend(self.fault_watch.overload.warning());
            let timeouts =
                self.fault_watch.observation_errors.timeout_warning(cx.now, &self.local.observe_error);
            warnings.extend(timeouts.map(|text| Code::ObservationFailing.warning(text)));
        }
        warnings.extend(self.promotion_failure_warning(cx).map(|text| Code::PromotionFailed.warning(text)));
        warnings
            .extend(self.local.account.warnings().iter().map(|text| Code::ReplicationAccount.warning(text)));
        warnings.extend(self.cannot_hand_over.clone().map(|text| Code::PrimaryCannotServe.warning(text)));
        warnings.extend(self.crash_loop(cx.now, cx.core).map(|text| Code::CrashLoop.warning(text)));
        warnings.extend(self.found_writable.warning(cx.now).map(|text| Code::FoundWritable.warning(text)));
        warnings.extend(self.startup.warning(cx.config).map(|text| Code::MayStartWritable.warning(text)));
        warnings.extend(self.non_members.warning());
        let raised_limit = self.history.connection_limit().and_then(|limit| limit.warning());
        warnings.extend(raised_limit.map(|text| Code::ConnectionsExhausted.warning(text)));
        warnings.extend(self.locks.warning(&self.local));
        warnings.extend(self.logins.warnings(cx));
        warnings.extend(others);
        self.local.warnings = warnings;
    }

    fn slow_start_warning(&self, now: Instant) -> Option<Warning> {
        let is_starting =
            self.local.health.verdict() == Verdict::Starting && self.faults().locked_out.is_none();
        let waited = now - self.local.started_at;
        if !is_starting || waited <= LONG_START_TIMEOUT {
            return None;
        }
        let seconds = waited.as_secs();
        Some(Code::SlowStart.warning(format!(
            "mysqld has not answered for {seconds} s: crash recovery may take long, see its error log; {}",
            self.local.observe_error
        )))
    }

    /// Shows in the status what the promotion is waiting for, until the next plan.
    pub(crate) fn on_promotion_waiting(&mut self, what: String) {
        if self.local.awaits_promotion() {
            self.local.plan_warnings.retain(|warning| warning.code != Code::PromotionWaiting);
            self.local.plan_warnings.push(Code::PromotionWaiting.warning(what));
        }
    }

    /// Logs each warning when it appears and when it clears.
    pub(crate) fn log_warnings(&mut self, cx: &ServerContext, out: &mut Out) {
        if cx.in_maintenance && !cx.leads() {
            // Warnings that outlast maintenance are logged when it ends.
            return;
        }
        for update in self.logged_warnings.update(cx.now, &self.local.warnings) {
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
}
