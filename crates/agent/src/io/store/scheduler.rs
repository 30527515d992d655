//! The leader's loop: collects the members' statuses and the store's summary, and starts the tasks that
//! [`xenon_plan::backup_schedule`] chooses.

use super::{demand, drill, member_statuses, retention, status_of, summary};
use crate::io::Context;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use xenon_api::{ArchiveCause, ArchiveStatus, NodeStatus, Request, StoreStatus};
use xenon_archive::Audit;
use xenon_election::NodeId;
use xenon_node::{Input, backup_worker};
use xenon_plan::backup_schedule::{Attempts, Fitness, Task, Worker, drill_due};
use xenon_plan::store::Disagreement;

const BUSY_INTERVAL: Duration = Duration::from_secs(1);
const IDLE_INTERVAL: Duration = Duration::from_secs(5);
/// The store is listed this often without a known change, to notice deleted objects.
const LIST_INTERVAL: Duration = Duration::from_secs(600);
/// A silent member's task counts as running for this long.
const SILENCE_MAX: Duration = Duration::from_secs(15);
/// A member answers after its preflight check, which measures the data directory.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts the loop if this node has a store.
pub(crate) fn start(context: &Arc<Context>) {
    if context.config.backup.to.is_some() && !context.config.raft.witness {
        tokio::spawn(drill::remove_leftovers(Arc::clone(context)));
        tokio::spawn(run(Arc::clone(context)));
    }
}

async fn run(context: Arc<Context>) {
    let mut scheduler: Option<Scheduler> = None;
    let mut last_retention: Option<Instant> = None;
    loop {
        let mut pause = BUSY_INTERVAL;
        if let Ok(own) = status_of(&context, &context.me).await {
            if may_be_full(&own) && last_retention.is_none_or(|at| at.elapsed() > LIST_INTERVAL) {
                // A failure to reach the store already has a warning.
                let _ = retention::apply(Arc::clone(&context)).await;
                last_retention = Some(Instant::now());
                scheduler.iter_mut().for_each(|scheduler| scheduler.listed = None);
            }
            // Only the leader knows the history.
            let history = own.archive.as_ref().and_then(|archive| archive.history.as_ref());
            if scheduler
                .take_if(|it| it.term != own.view_id || Some(&it.summary.history) != history)
                .is_some()
            {
                context.report(Input::StoreSummary { summary: None, gaps_seen: 0 }).await;
            }
            if let (Some(archive), Some(history)) = (&own.archive, history) {
                let scheduler =
                    scheduler.get_or_insert_with(|| Scheduler::new(&context, own.view_id, history));
                pause = Box::pin(scheduler.round(&own, archive)).await;
            }
        }
        tokio::time::sleep(pause).await;
    }
}

/// Returns whether writes to the store fail. Retention normally follows a successful backup, which a full store prevents.
fn may_be_full(own: &NodeStatus) -> bool {
    let problem = own.archive.as_ref().and_then(|archive| archive.problem.as_ref());
    problem.is_some_and(|problem| problem.cause == ArchiveCause::Store)
        || own.backups.as_ref().is_some_and(|store| store.backup_error.is_some())
}

/// The last answer of a member.
struct Member {
    worker: Worker,
    /// Distinguishes jobs, so that one between two rounds is noticed.
    job_started_unix_ms: Option<u64>,
    heard: Instant,
}

/// The schedule of one term and history.
struct Scheduler {
    context: Arc<Context>,
    term: u64,
    began: Instant,
    members: BTreeMap<NodeId, Member>,
    summary: StoreStatus,
    audit: Audit,
    retention_error: Option<String>,
    gaps_seen: u64,
    archive_fails: bool,
    /// The time of the last listing, or `None` if the store may have changed since.
    listed: Option<Instant>,
    backup: Attempts,
    drill: Attempts,
}

impl Scheduler {
    fn new(context: &Arc<Context>, term: u64, history: &str) -> Self {
        Self {
            context: Arc::clone(context),
            term,
            began: Instant::now(),
            members: BTreeMap::new(),
            summary: StoreStatus { history: history.to_owned(), ..StoreStatus::default() },
            audit: Audit::default(),
            retention_error: None,
            gaps_seen: 0,
            archive_fails: false,
            listed: None,
            backup: Attempts::new(Task::Backup),
            drill: Attempts::new(Task::Drill),
        }
    }

    /// Returns the pause before the next round.
    async fn round(&mut self, own: &NodeStatus, archive: &ArchiveStatus) -> Duration {
        // The members come first: a task that ends after the listing would otherwise look like a failure.
        let workers = self.poll_members(own).await;
        // The store may have been emptied or replaced during a failure.
        if std::mem::replace(&mut self.archive_fails, archive.problem.is_some()) != self.archive_fails {
            self.listed = None;
        }
        if self.gaps_seen != archive.gaps || self.listed.is_none_or(|at| at.elapsed() > LIST_INTERVAL) {
            match summary::read(Arc::clone(&self.context), self.summary.history.clone(), self.audit.clone())
                .await
            {
                Ok(read) => {
                    (self.summary, self.audit) = read;
                    self.gaps_seen = archive.gaps;
                    self.listed = Some(Instant::now());
                }
                Err(error) => {
                    self.publish(Some(format!("the store cannot be listed: {error}"))).await;
                    return IDLE_INTERVAL;
                }
            }
        }
        // A backup is usable only with the archive, whose failure has a warning of its own.
        let is_due = archive.problem.is_none() && self.start_due_task(workers).await;
        self.publish(None).await;
        if is_due { BUSY_INTERVAL } else { IDLE_INTERVAL }
    }

    async fn poll_members(&mut self, own: &NodeStatus) -> Vec<Worker> {
        let answers = member_statuses(&self.context, own).await;
        // The other reasons are normal during an upgrade, or have warnings of their own.
        self.retention_error = match retention::agreed(&answers) {
            Err(difference @ Disagreement::Differs(..)) => Some(difference.to_string()),
            _ => None,
        };
        let mut known = std::mem::take(&mut self.members);
        let tasks = |it: &Member| (it.job_started_unix_ms, it.worker.backs_up, it.worker.runs_drill);
        for (id, status) in answers {
            let before = known.remove(&id);
            let tasks_before = before.as_ref().map(tasks);
            let member = match (status, before) {
                (Ok(status), _) => Member {
                    worker: backup_worker(&status, own),
                    job_started_unix_ms: status.job.map(|job| job.started_unix_ms),
                    heard: Instant::now(),
                },
                (Err(_), Some(last)) if last.heard.elapsed() < SILENCE_MAX => {
                    Member { worker: Worker { fitness: Fitness::Unfit, ..last.worker }, ..last }
                }
                (Err(error), _) => Member {
                    worker: Worker {
                        id: id.to_string(),
                        backup_error: Some(error.to_string()),
                        ..Worker::default()
                    },
                    job_started_unix_ms: None,
                    heard: self.began,
                },
            };
            self.listed.take_if(|_| tasks_before != Some(tasks(&member)));
            self.members.insert(id, member);
        }
        self.members.values().map(|member| member.worker.clone()).collect()
    }

    /// Starts at most one task. Returns whether any is due.
    async fn start_due_task(&mut self, mut workers: Vec<Worker>) -> bool {
        let (store, now_ms) = (&self.summary, self.began.elapsed().as_millis() as u64);
        let drill_due = self.context.config.backup.drill_every.filter(|_| store.current).map(|every| {
            store
                .last_drill
                .as_ref()
                .map_or(0, |last| drill_due(last.unix_ms, last.error.is_some(), every.ms))
        });
        let [backup_due, drill_due] = [store.next_backup_unix_ms.or(Some(0)), drill_due]
            .map(|due| due.filter(|due| *due <= xenon_host::unix_ms()));
        // Equally fit replicas take turns, so that a drill that has failed on one is repeated on another.
        workers.sort_by_key(|worker| store.last_drill.as_ref().is_some_and(|last| last.node == worker.id));
        for (attempts, due, request) in [
            (&mut self.backup, backup_due, Request::BackupToStore),
            (&mut self.drill, drill_due, Request::Drill),
        ] {
            let Some(node) = attempts.next(now_ms, due, &workers) else { continue };
            if let Err(error) = demand(&self.context, &NodeId::new(node), request, START_TIMEOUT).await {
                attempts.on_failure(now_ms, &error.to_string());
            }
            self.listed = None;
            break;
        }
        backup_due.or(drill_due).is_some()
    }

    async fn publish(&self, listing_error: Option<String>) {
        let drills_run = self.context.config.backup.drill_every.is_some();
        let summary = StoreStatus {
            backup_error: listing_error.or_else(|| self.backup.error().map(str::to_owned)),
            drill_error: self.drill.error().map(str::to_owned),
            retention_error: self.retention_error.clone(),
            // Without further drills, a failure would stay in the status forever.
            last_drill: self.summary.last_drill.clone().filter(|_| drills_run),
            ..self.summary.clone()
        };
        self.context
            .report(Input::StoreSummary { summary: Some(Box::new(summary)), gaps_seen: self.gaps_seen })
            .await;
    }
}
