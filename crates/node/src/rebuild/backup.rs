//! Schedules backups of this node, one at a time and never during a rebuild or restore. The agent does the IO.
//!
//! The agent persists the destination, so that it can remove a partial backup after a crash.

use super::{Progress, Rebuild, bytes};
use crate::{Action, BackupEvent, BackupOutcome, BackupRequest, Caller, Context, Out};
use std::path::PathBuf;
use std::time::Instant;
use xenon_api::{BackupOptions, EventKind, JobKind, JobPhase, JobState, JobStatus, Reply};
use xenon_election::NodeId;
use xenon_plan::backup_hold::NewestBackup;

/// The running or most recent backup.
#[derive(Default)]
pub(crate) struct Backups {
    job: Option<Job>,
    last: u64,
}

struct Job {
    number: u64,
    status: JobStatus,
    progress: Progress,
    began: Instant,
    to: String,
    to_store: bool,
    /// The server's position when the backup began.
    position: Option<NewestBackup>,
    /// The caller who waits for the preflight check.
    reply: Option<Caller>,
}

impl Backups {
    pub(super) fn is_active(&self) -> bool {
        self.job.as_ref().is_some_and(|job| job.status.is_active())
    }

    pub(super) fn goes_to_store(&self) -> bool {
        self.job.as_ref().is_some_and(|job| job.to_store)
    }

    /// Returns whether a backup to a directory is running. The archive holds the binary logs for one to the store.
    pub(super) fn holds_binlogs(&self) -> bool {
        self.is_active() && !self.goes_to_store()
    }

    /// Returns the last backup's start time in Unix milliseconds, and its state.
    pub(super) fn outcome(&self) -> Option<(u64, JobState)> {
        self.job.as_ref().map(|job| (job.status.started_unix_ms, job.status.state))
    }

    pub(super) fn status(&self) -> Option<JobStatus> {
        let job = self.job.as_ref()?;
        let mut status = job.status.clone();
        if status.is_active() {
            status.bytes_per_s = job.progress.bytes_per_s();
            status.eta_s =
                status.bytes_total.saturating_sub(status.bytes_done).checked_div(status.bytes_per_s);
        }
        Some(status)
    }

    fn begin(&mut self, now: Instant, unix_ms: u64, to: String, by: String, line: String) -> u64 {
        self.last += 1;
        let status = JobStatus {
            kind: JobKind::Backup,
            phase: JobPhase::Check,
            by,
            tries: 1,
            started_unix_ms: unix_ms,
            lines: vec![line],
            ..JobStatus::default()
        };
        let number = self.last;
        self.job = Some(Job {
            number,
            status,
            progress: Progress::default(),
            began: now,
            to,
            to_store: false,
            position: None,
            reply: None,
        });
        number
    }
}

impl Job {
    fn line(&mut self, text: String) {
        if self.status.lines.len() == JobStatus::LINES {
            self.status.lines.remove(0);
            self.status.lines_before += 1;
        }
        self.status.lines.push(text);
    }

    fn at(&mut self, now: Instant, phase: JobPhase, done: u64, total: u64) {
        if self.status.phase != phase {
            self.status.phase = phase;
            self.progress = Progress::default();
            if let Some(line) = line_of(phase) {
                self.line(line.to_owned());
            }
        }
        self.progress.on_bytes(now, done, total);
        (self.status.bytes_done, self.status.bytes_total) = (done, total.max(done));
        let percent = done.saturating_mul(100).checked_div(self.status.bytes_total).unwrap_or(0);
        self.status.percent = u8::try_from(percent.min(99)).unwrap_or(99);
    }
}

fn line_of(phase: JobPhase) -> Option<&'static str> {
    Some(match phase {
        JobPhase::Copy => "copying the data while the server stays online",
        JobPhase::TestStart => "the copy is complete; testing it with a temporary server",
        JobPhase::Checksum => "the copy starts; verifying all pages and computing file checksums",
        JobPhase::Publish => "all pages are valid; syncing the backup to disk and renaming it",
        JobPhase::AwaitArchive => "waiting until the archive has every transaction of the backup",
        JobPhase::Upload => "compressing and uploading the backup",
        _ => return None,
    })
}

impl Rebuild {
    /// Starts a backup, which goes to the store without `options`. The caller is answered after the preflight check.
    pub(crate) fn on_backup_call(
        &mut self,
        cx: &Context,
        out: &mut Out,
        options: Option<BackupOptions>,
        who: &str,
        reply: Caller,
    ) {
        let refused = if cx.config.raft.witness {
            Some(Reply::refused("this node is a witness: it has no data", "name a node with data"))
        } else if cx.server.observed().is_none() {
            Some(Reply::refused(
                "mysqld does not answer, and only a running server can be backed up",
                "start it: xenoncli mysql start",
            ))
        } else if options.is_none() {
            refuse_store(cx).or_else(|| self.other_job())
        } else {
            self.other_job()
        };
        if let Some(refused) = refused {
            return out.answer(reply, refused);
        }
        let possible_loss = data_risk(cx);
        let name = options.as_ref().map_or("the store", |options| &options.to).to_owned();
        let mut line = format!("backup to {name} requested by {who}");
        if let Some(possible_loss) = &possible_loss {
            line = format!("{line}. Consider backing up another node: {possible_loss}");
            out.warn(format!("backup of a node whose data may differ from the cluster's: {possible_loss}"));
        }
        let to = options.as_ref().map(|options| PathBuf::from(&options.to));
        let number = self.backups.begin(cx.now, cx.unix_ms, name, who.to_owned(), line);
        if let Some(job) = &mut self.backups.job {
            job.reply = Some(reply);
            job.to_store = to.is_none();
            let executed =
                cx.server.observed().filter(|_| to.is_some()).map(|server| server.executed.clone());
            job.position =
                cx.core.cluster().map(|cluster| NewestBackup { cluster, unix_ms: cx.unix_ms, executed });
        }
        out.act(Action::Backup(BackupRequest {
            number,
            to,
            throttle_mib_per_s: options
                .and_then(|it| it.throttle_mib_s)
                .unwrap_or(cx.config.backup.throttle_mib_s),
            data_dir: cx.server.data_dir(),
            cluster: cx.core.cluster(),
            possible_loss,
        }));
    }

    /// Cancels a backup, or a restore that has not changed anything yet.
    pub(crate) fn cancel_backup(&mut self, cx: &Context, out: &mut Out) -> Reply {
        if self.active_job().is_some_and(|job| job.journal.backup.is_some()) {
            return self.cancel_rebuild(cx, out);
        }
        let Some(job) = self.backups.job.as_ref().filter(|job| job.status.is_active()) else {
            return Reply::refused("no backup or restore is running here", "nothing to cancel");
        };
        out.act(Action::CancelBackup);
        let message = format!("the backup to {} is being cancelled, and its files removed", job.to);
        Reply::done(message)
    }

    /// Cancels the running job only if it is of this kind, because each kind has its own HTTP path.
    pub(crate) fn cancel_job(&mut self, cx: &Context, out: &mut Out, kind: JobKind) -> Reply {
        let rebuild = self.active_job().map(|job| job.kind());
        let running = rebuild.or_else(|| self.backups.is_active().then_some(JobKind::Backup));
        if let Some(refused) = refuse_cancel(kind, running, cx.core.id()) {
            return refused;
        }
        match kind {
            JobKind::Backup => self.cancel_backup(cx, out),
            JobKind::Rebuild | JobKind::Restore => self.cancel_rebuild(cx, out),
        }
    }

    /// Returns the backup that this event completes, if any.
    pub(crate) fn finished_backup(&self, event: &BackupEvent) -> Option<NewestBackup> {
        let is_done = matches!(event.what, BackupOutcome::Done { .. });
        self.backups.job.as_ref().filter(|job| is_done && job.number == event.number)?.position.clone()
    }

    pub(crate) fn on_backup_event(&mut self, cx: &Context, out: &mut Out, event: BackupEvent) {
        let now = cx.now;
        let mut answer = None;
        let Some(job) = self.backups.job.as_mut().filter(|job| job.number == event.number) else { return };
        let (kind, text) = match event.what {
            BackupOutcome::Progress { phase, done, total } => return job.at(now, phase, done, total),
            BackupOutcome::Checked(Ok(data_bytes)) => {
                job.status.bytes_total = data_bytes;
                let text = format!("a backup to {} begins: about {}", job.to, bytes(data_bytes));
                answer = Some(Reply::done(text.clone()));
                (EventKind::Job, text)
            }
            BackupOutcome::Checked(Err(why)) => {
                answer = Some(Reply::refused(
                    why.clone(),
                    "correct the error above, and try again; xenoncli doctor checks the requirements for backups",
                ));
                job.status.state = JobState::Failed;
                job.status.last_error.clone_from(&why.to_string());
                (EventKind::Job, format!("no backup: {why}"))
            }
            BackupOutcome::Done { bytes: length, files, executed } => {
                job.status.state = JobState::Done;
                job.status.percent = 100;
                let text = format!(
                    "the backup {} is complete and verified: {} in {files} files, with {}, in {:.1} s",
                    if job.to_store { "in the store" } else { &job.to },
                    bytes(length),
                    xenon_plan::named(&executed),
                    now.duration_since(job.began).as_secs_f64()
                );
                (EventKind::Job, text)
            }
            BackupOutcome::Cancelled => {
                job.status.state = JobState::Cancelled;
                (EventKind::Job, format!("the backup to {} was cancelled, and its files removed", job.to))
            }
            BackupOutcome::Failed(why) => {
                job.status.state = JobState::Failed;
                job.status.last_error.clone_from(&why);
                (EventKind::Warning, format!("the backup to {} failed: {why}", job.to))
            }
        };
        job.line(text.clone());
        if let Some(answer) = answer
            && let Some(caller) = job.reply.take()
        {
            out.answer(caller, answer);
        }
        out.log(kind, text);
    }

    /// Removes the files of an interrupted backup when the agent starts.
    pub(crate) fn clean_up_backup(&mut self, cx: &Context, out: &mut Out, to: PathBuf) {
        let line = format!("the agent ended during a backup to {}: its files are removed", to.display());
        out.log(EventKind::Job, line.clone());
        let (name, by) = (to.display().to_string(), "agent".to_owned());
        let number = self.backups.begin(cx.now, cx.unix_ms, name, by, line);
        out.act(Action::RemoveBackup { number, to });
    }

    /// Returns a refusal if another long-running job is active.
    pub(super) fn other_job(&self) -> Option<Reply> {
        if let Some(job) = self.active_job() {
            let (word, phase) = (job.journal.word(), job.journal.phase);
            return Some(Reply::refused(
                format!("a {word} is running here (phase {phase})"),
                "wait until it is done (xenoncli status), or cancel it: xenoncli rebuild --cancel",
            ));
        }
        let job = self.backups.job.as_ref().filter(|job| job.status.is_active())?;
        Some(Reply::refused(
            format!("a backup to {} is running here (phase {})", job.to, job.status.phase),
            "wait until it is done, or cancel it: xenoncli backup --cancel",
        ))
    }
}

/// Keeps doubtful data out of the store, where it would replace good backups.
fn refuse_store(cx: &Context) -> Option<Reply> {
    let lacks_rows = || Some(xenon_plan::lacks_rows(cx.server.observed()?)?.what);
    crate::store::require_store(cx)
        .or_else(|| Some(Reply::refused(data_risk(cx).or_else(lacks_rows)?, "back up another node")))
}

/// Returns why this node's data may differ from the cluster's, which verifying the backup cannot detect.
fn data_risk(cx: &Context) -> Option<String> {
    let record = cx.core.record();
    if !record.errant.is_empty() {
        let errant = xenon_plan::brief(&record.errant);
        return Some(format!("this node has errant transactions: {errant}"));
    }
    if cx.server.doubts_tables() {
        return Some("this node's tables that are not crash-safe may have lost rows".to_owned());
    }
    let possible_loss = record.possible_loss.as_ref().filter(|loss| loss.holes || loss.rows)?;
    Some(format!("this node has possibly lost transactions ({})", possible_loss.reason))
}

/// Why this kind of job cannot be cancelled here.
fn refuse_cancel(wanted: JobKind, running: Option<JobKind>, me: &NodeId) -> Option<Reply> {
    let wanted_word = wanted.word();
    match running {
        Some(running) if running == wanted => None,
        Some(running) => {
            let word = running.word();
            Some(Reply::refused(
                format!("no {wanted_word} is running here, but a {word}, which was left alone"),
                format!("to cancel the {word}: DELETE /api/v1/nodes/{me}/{word}"),
            ))
        }
        None => Some(Reply::refused(format!("no {wanted_word} is running here"), "nothing to cancel")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_kind_of_job_is_not_ended_in_place_of_another() {
        let me = NodeId::new("10.0.0.7:8801");
        let kinds = [JobKind::Rebuild, JobKind::Backup, JobKind::Restore];
        for wanted in kinds {
            assert!(refuse_cancel(wanted, Some(wanted), &me).is_none());
            assert!(refuse_cancel(wanted, None, &me).is_some());
            for running in kinds.into_iter().filter(|kind| *kind != wanted) {
                let Some(Reply::Refused(refusal)) = refuse_cancel(wanted, Some(running), &me) else {
                    panic!("{wanted:?} ends a {running:?}");
                };
                assert!(refusal.what.contains(running.word()), "{}", refusal.what);
                let path = format!("DELETE /api/v1/nodes/{me}/{}", running.word());
                assert!(refusal.hint.ends_with(&path), "{}", refusal.hint);
            }
        }
    }
}
