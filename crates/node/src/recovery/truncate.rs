//! W1, W3: executes a rewind. Quarantines the binlog tail, truncates the binlog and verifies the restarted server.

use super::rewind::Job;
use super::{Recovery, RecoveryEffect};
use crate::rng::Rng;
use crate::{Action, Context, FollowUp, Out, Rewind, TruncateError};
use std::time::Duration;
use xenon_api::EventKind;
use xenon_election::{Event, Replaced};
use xenon_gtid::{GtidSet, Uuid, mariadb};
use xenon_plan::LogPaths;
use xenon_plan::observation::ServerState;
use xenon_plan::repeat::Evidence;
use xenon_plan::rewind::HINT;

/// The limit on attempts after disk errors.
const TRIES_MAX: u32 = 5;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Each rewind warns if the quarantine exceeds these limits, because the agent never cleans it up.
const QUARANTINE_BYTES_WARN: u64 = 1 << 30;
const QUARANTINE_DIRS_WARN: usize = 50;

impl Recovery {
    /// W3: quarantines the tail, before anything is changed.
    pub(super) fn quarantine_tail(
        &mut self,
        out: &mut Out,
        rng: &mut Rng,
        paths: LogPaths,
        old: Uuid,
        why: String,
        evidence: Evidence,
    ) -> Option<RecoveryEffect> {
        self.crash.job = Some(Job::Quarantining);
        let why = if evidence.is_given_up { "The forced leader had none of them".to_owned() } else { why };
        let new = match mariadb::server_of(&old) {
            Some((domain, _)) => mariadb::uuid_of(domain, rng.server_id()),
            None => rng.uuid(),
        };
        out.act(Action::QuarantineTail {
            paths: Box::new(paths),
            why,
            old,
            new,
            evidence: Box::new(evidence),
        });
        Some(RecoveryEffect::ShowActivity("quarantine the tail of the binlog".to_owned()))
    }

    pub(super) fn on_quarantined(
        &mut self,
        cx: &Context,
        out: &mut Out,
        rewind: Box<Rewind>,
    ) -> Option<RecoveryEffect> {
        // The comparison stays valid even if the term has changed or this node is a candidate, because every later
        // leader has the transactions with which that leader was elected (I2).
        let quarantine = rewind.quarantine.display();
        out.log(EventKind::Mysqld, format!("tail of the binlog quarantined in {quarantine}"));
        let count = rewind.gtids.count();
        let node = cx.core.id();
        let follow_up = if is_given_up(cx) {
            let what = format!(
                "{count} transaction(s) that the forced election gave up are quarantined in {quarantine} on {node}"
            );
            FollowUp { what, decide: true, ..FollowUp::default() }
        } else {
            let what = format!(
                "{count} transaction(s) that nobody had acknowledged are quarantined in {quarantine} on {node}"
            );
            FollowUp { what, quarantined: rewind.gtids.clone(), decide: true }
        };
        out.queue_follow_up(follow_up);
        let (bytes, dirs) = rewind.kept;
        if bytes > QUARANTINE_BYTES_WARN || dirs > QUARANTINE_DIRS_WARN {
            out.log_warning(format!(
                "the quarantine holds {} MiB in {dirs} directories: review it, and delete what you no longer \
                     need ({})",
                bytes >> 20,
                rewind.quarantine.parent().unwrap_or(&rewind.quarantine).display()
            ));
        }
        self.crash.rewind = Some(rewind);
        self.crash.expected = false;
        self.resume_truncation(cx)
    }

    /// S3: records the data change before the truncation, also after an agent restart. Called again after the save.
    pub(super) fn resume_truncation(&mut self, cx: &Context) -> Option<RecoveryEffect> {
        if self.crash.try_at.is_some_and(|at| at > cx.now) {
            return None;
        }
        self.crash.try_at = None;
        let rewind = self.crash.rewind.clone()?;
        let server_uuid = rewind.new_server_uuid;
        if !std::mem::replace(&mut self.crash.expected, true)
            && cx.core.record().server_uuid != Some(server_uuid)
        {
            let reason = format!(
                "{} transaction(s) that nobody had acknowledged were cut off this crashed primary's binlog",
                rewind.gtids.count()
            );
            return Some(RecoveryEffect::Cut(Some(Event::DataReplaced {
                by: Replaced::Rewound { server_uuid },
                reason,
            })));
        }
        Some(RecoveryEffect::Cut(None))
    }

    /// Requests the truncation if the saved record has the new `server_uuid`.
    #[must_use]
    pub(crate) fn truncate_binlog(&mut self, cx: &Context, out: &mut Out) -> Option<RecoveryEffect> {
        let server_uuid = self.crash.rewind.as_ref()?.new_server_uuid;
        if cx.core.record().server_uuid != Some(server_uuid) || !cx.core.is_saved() {
            self.abort_rewind(out, "the agent's record cannot be saved, or this node leads");
            return None;
        }
        self.crash.job = Some(Job::Truncating);
        out.act(Action::TruncateBinlog);
        Some(RecoveryEffect::ShowActivity("cut the tail off the binlog".to_owned()))
    }

    pub(super) fn on_truncated(&mut self, out: &mut Out) -> Option<RecoveryEffect> {
        let Some(rewind) = &mut self.crash.rewind else { return None };
        rewind.cut = true;
        let (uuid, count) = (rewind.new_server_uuid, rewind.gtids.count());
        out.log(
            EventKind::Mysqld,
            format!("{count} transaction(s) cut off the binlog; the server gets server_uuid {uuid}"),
        );
        self.clear(out, None);
        Some(RecoveryEffect::Renamed(uuid))
    }

    pub(super) fn on_truncate_failed(&mut self, cx: &Context, out: &mut Out, error: &TruncateError) {
        self.crash.tries += 1;
        let why = &error.why;
        if error.may_repeat && self.crash.tries < TRIES_MAX {
            out.log_warning(format!("the binlog could not be cut: {why}; trying again"));
            self.crash.try_at = Some(cx.now + RETRY_INTERVAL);
            return;
        }
        self.abort_rewind(out, why);
    }

    /// Aborts the rewind. Every intermediate state is safe, so mysqld may start.
    fn abort_rewind(&mut self, out: &mut Out, why: &str) {
        self.crash.rewind = None;
        out.act(Action::ForgetRewind);
        self.refuse(out, why, HINT);
    }

    /// Checks that crash recovery rolled back exactly the truncated transactions. Returns the outcome for metrics.
    #[must_use]
    pub(crate) fn verify_rewind(&mut self, out: &mut Out, state: &ServerState) -> Option<&'static str> {
        let Some(rewind) = &self.crash.rewind else { return None };
        let quarantine = rewind.quarantine.display().to_string();
        let mut outcome = "failed";
        if state.server_uuid == rewind.new_server_uuid {
            let kept = state.executed.intersect(&rewind.gtids);
            // MariaDB also rolls back acknowledged transactions that its tables had not flushed. Replication restores
            // them.
            let may_roll_back_unflushed = mariadb::server_of(&state.server_uuid).is_some();
            let lost = if may_roll_back_unflushed {
                GtidSet::new()
            } else {
                rewind.expected.subtract(&state.executed)
            };
            match (kept.is_empty(), lost.is_empty()) {
                (true, true) => { outcome = "done";
                    if !may_roll_back_unflushed {
                        self.comparisons.want(rewind.quarantine.clone());
                    }
                    out.log(
                        EventKind::Mysqld,
                        format!(
                            "rewound: gtid_executed has nothing of the tail, which is quarantined in {quarantine}"
                        ),
                    );
                }
                (false, _) => self.report_failure(out, format!(
                    "rewind failed: mysqld committed {kept} despite the binlog truncation, so this node stays \
                     INVALID (quarantined in {quarantine}). {HINT}"
                )),
                (true, false) => self.report_failure(out, format!(
                    "rewind failed: {lost} are missing: rebuild this node (xenoncli rebuild)"
                )),
            }
        } else {
            let found = state.server_uuid;
            self.report_failure(out, format!("rewind aborted: the running server has server_uuid {found}"));
        }
        self.crash.rewind = None;
        out.act(Action::ForgetRewind);
        Some(outcome)
    }

    fn report_failure(&mut self, out: &mut Out, text: String) {
        out.log_warning(text.clone());
        self.crash.refused = Some(text);
    }
}

/// Returns whether the dead primary's successor was forced, so that its tail may have acknowledged commits.
pub(super) fn is_given_up(cx: &Context) -> bool {
    let (Some(term), Some(config)) = (cx.server.history.primary_in(), cx.core.config()) else { return false };
    config.given_up_terms().iter().any(|terms| terms.contains(&term))
}
