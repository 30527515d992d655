//! Reports rebuilds, restores and backups in the status and metrics.

use super::Rebuild;
use crate::Context;
use xenon_api::{BackupStatus, BlockCause, BlockedRepair, Code, Command, JobKind, JobStatus, Warning};
use xenon_plan::rebuild::{Ended, Phase};

/// The state of the latest job of one kind, for metrics.
pub(crate) struct JobOutcome {
    pub(crate) began_unix_ms: u64,
    pub(crate) kind: JobKind,
    /// The result label, or `None` while the job runs.
    pub(crate) ended: Option<&'static str>,
}

impl Rebuild {
    /// The last rebuild or restore, and the last backup.
    pub(crate) fn outcomes(&self) -> [Option<JobOutcome>; 2] {
        let rebuild = self.job.as_ref().map(|job| JobOutcome {
            began_unix_ms: job.journal.started_unix_ms,
            kind: job.kind(),
            ended: job.journal.ended.map(|ended| match ended {
                Ended::Done => "done",
                Ended::Failed => "failed",
                Ended::Cancelled => "cancelled",
            }),
        });
        let backup = self.backups.outcome().map(|(began_unix_ms, state)| {
            let ended = (!state.is_active()).then(|| state.word());
            JobOutcome { began_unix_ms, kind: JobKind::Backup, ended }
        });
        [rebuild, backup]
    }

    /// Describes the running or imminent repair, so that operators do not start one manually.
    pub(crate) fn repair(&self, cx: &Context) -> Option<String> {
        let job =
            self.active_job().filter(|_| !self.is_rechecking()).map(|job| job.status(cx.now).sentence());
        job.or_else(|| self.announced_rebuild(cx))
    }

    /// Returns whether the job only repeats a check that has refused an automatic rebuild. It is not shown as a rebuild.
    pub(super) fn is_rechecking(&self) -> bool {
        let job = self.active_job();
        job.is_some_and(|job| job.journal.automatic && job.journal.tries == 0)
            && self.auto.obstacle.current().is_some()
    }

    /// Returns the reason why a rebuild does not begin or continue.
    pub(crate) fn blocked(&self) -> Option<BlockedRepair> {
        let Some(job) = self.active_job().filter(|_| !self.is_rechecking()) else {
            return self.auto.obstacle.current().cloned();
        };
        let error = &job.journal.last_error;
        let has_failed = job.journal.phase == Phase::Check && !error.is_empty();
        let failure = has_failed.then(|| BlockedRepair::new(BlockCause::AttemptFailed, error, ""));
        job.obstacle.current().cloned().or(failure)
    }

    /// Returns the job state with the names that the Go version's table uses.
    pub(crate) fn backup_status(&self, cx: &Context) -> BackupStatus {
        let Some(job) = self.job_status(cx) else {
            return BackupStatus { state: "NONE".to_owned(), last_error: String::new() };
        };
        let state = match job.kind {
            _ if !job.is_active() => "NONE",
            JobKind::Backup => "BACKUPING",
            JobKind::Rebuild => "REBUILDING",
            JobKind::Restore => "RESTORING",
        };
        BackupStatus { state: state.to_owned(), last_error: job.last_error }
    }

    /// Returns the active job, or else the most recent one.
    pub(crate) fn job_status(&self, cx: &Context) -> Option<JobStatus> {
        let rebuild = self.job.as_ref().filter(|_| !self.is_rechecking());
        let jobs = [rebuild.map(|job| job.status(cx.now)), self.backups.status()];
        jobs.into_iter().flatten().max_by_key(|job| (job.is_active(), job.started_unix_ms))
    }

    /// Returns why no member may purge binlogs. Peers read this from the status.
    pub(crate) fn holds_binlogs(&self) -> Option<String> {
        // Transactions since the start of the copy must arrive by replication.
        let rebuild = self.phase().map(|phase| format!("it is being rebuilt, phase {phase}"));
        rebuild.or_else(|| self.backups.holds_binlogs().then(|| "a backup of it is being made".to_owned()))
    }

    /// Why a rebuild that is needed does not begin.
    pub(crate) fn warning(&self) -> Option<Warning> {
        let blocked = self.blocked()?;
        let text =
            self.auto.warning().unwrap_or_else(|| format!("the rebuild of this node waits: {blocked}"));
        Some(match blocked.cause {
            BlockCause::Operator => Code::RebuildNeeded.warning(text).with_command(Command::RebuildMe),
            BlockCause::Queued | BlockCause::Maintenance | BlockCause::OnlyCopy => {
                Code::RebuildNeeded.warning(text)
            }
            cause => Code::RebuildBlocked.warning(text).about(format!("{cause:?}")),
        })
    }
}
