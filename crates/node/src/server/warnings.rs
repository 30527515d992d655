//! Collects the server's warnings. They stay current during an operation, which a silent server prolongs for seconds.

use super::Server;
use crate::ServerContext;
use std::time::Duration;
use xenon_api::{Code, Warning};
use xenon_plan::health::Verdict;

/// A start of mysqld that takes longer raises a warning.
const LONG_START_TIMEOUT: Duration = Duration::from_secs(60);

impl Server {
    /// Combines the warnings of the last plan with those of the monitors, and with `others`.
    pub(crate) fn refresh_warnings(&mut self, cx: &ServerContext, others: impl IntoIterator<Item = Warning>) {
        let now = cx.now;
        let mut warnings = self.local.plan_warnings.clone();
        warnings.extend(self.tmpdirs.warnings());
        let is_starting =
            self.local.health.verdict() == Verdict::Starting && self.watch.faults.locked_out.is_none();
        if is_starting && cx.now - self.local.started_at > LONG_START_TIMEOUT {
            let seconds = cx.now.duration_since(self.local.started_at).as_secs();
            warnings.push(Code::SlowStart.warning(format!(
                "mysqld has not answered for {seconds} s: crash recovery may take long, see its error log; {}",
                self.local.observe_error
            )));
        }
        if self.local.health.verdict() == Verdict::Serving {
            warnings.extend(self.watch.overload.warning());
            warnings.extend(
                self.watch
                    .unobserved(now, &self.local.observe_error)
                    .map(|text| Code::ObservationFailing.warning(text)),
            );
        }
        warnings.extend(self.not_promoted(cx).map(|text| Code::PromotionFailed.warning(text)));
        warnings
            .extend(self.local.account.warnings().iter().map(|text| Code::ReplicationAccount.warning(text)));
        warnings.extend(self.cannot_hand_over.clone().map(|text| Code::PrimaryCannotServe.warning(text)));
        warnings.extend(self.crash_loop(cx.now, cx.core).map(|text| Code::CrashLoop.warning(text)));
        warnings.extend(self.watch.found_open(now).map(|text| Code::FoundWritable.warning(text)));
        warnings.extend(self.startup.warning(cx.config).map(|text| Code::MayStartWritable.warning(text)));
        warnings.extend(self.non_members.warning());
        warnings.extend(
            self.history
                .connection_limit()
                .and_then(|connection_limit| connection_limit.warning())
                .map(|text| Code::ConnectionsExhausted.warning(text)),
        );
        warnings.extend(self.locks.warning(&self.local));
        warnings.extend(self.logins.warnings(cx));
        warnings.extend(others);
        self.local.warnings = warnings;
    }
}
