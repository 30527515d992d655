//! M1: copies the source, follows it, and compares the tables, while the node has no cluster.

use super::source::Source;
use super::verify::verify;
use super::{CHANNEL_TIMEOUT, Import, SEE_STATUS, TIMEOUT, ask_node, is_due, local_failure};
use crate::io::Context;
use anyhow::{Result, bail};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::JoinSet;
use xenon_api::{EventKind, Refusal, Verification};
use xenon_backup::{CopyError, ImportCopy, import_data};
use xenon_gtid::GtidSet;
use xenon_mysql::{Applied, Control};
use xenon_plan::observation::{ReceiverState, Replication};

/// The least pause after a failed copy. A longer attempt is followed by a pause of its own length, to spare the source.
const COPY_PAUSE_MIN: Duration = Duration::from_secs(3);
/// The pause after a copy that has made the source's clients wait.
const BUSY_SOURCE_PAUSE: Duration = Duration::from_secs(600);
const RESTART_INTERVAL: Duration = Duration::from_secs(3);
/// A node may need this long for the source's position at a cutover.
const REACH_TIMEOUT: Duration = Duration::from_secs(2);
/// After the final set, replication stays off for this long, unless the founder ends the wait.
const HOLD: Duration = Duration::from_secs(20);

enum Outcome {
    Copied(Result<Vec<String>>, Duration),
    Verified(Verification),
}

/// The work in progress. Dropping it ends a copy or a comparison.
#[derive(Default)]
pub(super) struct Follower {
    job: JoinSet<Outcome>,
    progress: watch::Sender<u64>,
    /// The failure of the last copy.
    failure: Option<Refusal>,
    retry_at: Option<Instant>,
    held_until: Option<Instant>,
    /// The channel has an outdated login.
    must_reconnect: bool,
    pub(super) lag_s: Option<u64>,
}

impl Follower {
    pub(super) fn is_busy(&self) -> bool {
        !self.job.is_empty()
    }

    pub(super) fn bytes_done(&self) -> u64 {
        *self.progress.borrow()
    }

    pub(super) fn resume(&mut self) -> String {
        self.held_until = None;
        self.retry_at = None;
        "the node follows the source".to_owned()
    }

    /// Forgets a failure, so that the next attempt begins at once.
    pub(super) fn retry(&mut self) {
        self.failure = None;
        self.retry_at = None;
    }

    pub(super) fn reconnect(&mut self) {
        self.must_reconnect = true;
        self.retry_at = None;
    }

    pub(super) async fn cancel(&mut self) {
        self.job.shutdown().await;
    }
}

impl Import {
    pub(super) async fn copy_or_follow(&mut self, cx: &Arc<Context>) -> Result<(), Refusal> {
        if let Some(Ok(outcome)) = self.follower.job.try_join_next() {
            self.on_outcome(cx, outcome).await?;
        }
        if self.record.is_copied {
            let is_free = !self.follower.is_busy() && is_due(self.follower.held_until);
            return if is_free { self.follow(cx).await } else { Ok(()) };
        }
        if !self.follower.is_busy() && is_due(self.follower.retry_at) {
            cx.mysql_client.observe(TIMEOUT).await.map_err(local_failure)?;
            self.begin_copy(cx);
        }
        // The failure stays visible until the next attempt has loaded something.
        self.follower.failure.clone().filter(|_| self.follower.bytes_done() == 0).map_or(Ok(()), Err)
    }

    fn begin_copy(&mut self, cx: &Arc<Context>) {
        let options = ImportCopy {
            kept_accounts: self.record.kept_accounts.clone(),
            throttle_mib_s: self.record.plan.throttle_mib_s,
            progress: self.follower.progress.clone(),
        };
        let cx = Arc::clone(cx);
        let source = self.source.clone();
        self.follower.job.spawn(async move {
            let began = Instant::now();
            Outcome::Copied(Box::pin(copy(&cx, &source, options)).await, began.elapsed())
        });
    }

    async fn on_outcome(&mut self, cx: &Context, outcome: Outcome) -> Result<(), Refusal> {
        self.follower.retry_at = None;
        match outcome {
            Outcome::Copied(Ok(notes), took) => {
                let text = format!("import: the copy is complete and verified, after {} s", took.as_secs());
                cx.events.push(EventKind::Job, text);
                self.update(cx, |record| (record.is_copied, record.notes) = (true, notes)).await
            }
            Outcome::Copied(Err(error), took) => {
                self.follower.progress.send_replace(0);
                let (failure, pause) = copy_failure(&error);
                self.follower.retry_at = Some(Instant::now() + took.max(pause));
                self.follower.failure = Some(failure);
                Ok(())
            }
            Outcome::Verified(result) => self.update(cx, |record| record.verification = Some(result)).await,
        }
    }

    /// Keeps the server read-only and replicating.
    async fn follow(&mut self, cx: &Context) -> Result<(), Refusal> {
        self.follower.lag_s = None;
        let server = cx.mysql_client.observe(TIMEOUT).await.map_err(local_failure)?;
        if !server.super_read_only {
            own_control(cx).await?.set_read_only(TIMEOUT).await.map_err(local_failure)?;
        }
        let is_wanted =
            |it: &&Replication| it.source == self.source.address && it.auto_position && !it.has_until;
        let channel = server.replication.as_ref().filter(is_wanted);
        // The relay logs of an unreachable source are applied first, because a restart discards them.
        let is_working = |it: &Replication| {
            it.applier_running && (it.receiver != ReceiverState::Stopped || !server.unapplied().is_empty())
        };
        if (!channel.is_some_and(is_working) || self.follower.must_reconnect)
            && is_due(self.follower.retry_at)
        {
            self.follower.retry_at = Some(Instant::now() + RESTART_INTERVAL);
            self.restart_channel(cx).await?;
            self.follower.must_reconnect = false;
        }
        let Some(channel) = channel else { return Ok(()) };
        self.follower.lag_s = channel.seconds_behind;
        if !channel.applier_error.is_empty() {
            let hint = "remove the cause on this node with sql_log_bin = 0, or: xenoncli import abort";
            return Err(Refusal::new(
                format!("a transaction of {} fails: {}", self.source, channel.applier_error),
                hint,
            ));
        }
        if channel.receiver != ReceiverState::Running && !channel.receiver_error.is_empty() {
            let what = format!("nothing arrives from {}: {}", self.source, channel.receiver_error);
            return Err(Refusal::new(what, "check the source, and that it still has the binary logs"));
        }
        Ok(())
    }

    async fn restart_channel(&self, cx: &Context) -> Result<(), Refusal> {
        let login = &self.record.plan.source;
        let password = login.password.expose().into();
        let mut control = own_control(cx).await?;
        control.recover_from_crash(CHANNEL_TIMEOUT).await.map_err(local_failure)?;
        control
            .follow_asynchronously(
                &self.source.address,
                &login.user,
                &password,
                &self.source.tls,
                CHANNEL_TIMEOUT,
            )
            .await
            .map_err(local_failure)
    }

    /// Refuses unless the node has a whole copy and does nothing else.
    pub(super) fn require_following(&self) -> Result<(), Refusal> {
        if !self.record.is_copied {
            return Err(Refusal::new("the copy is not complete", SEE_STATUS));
        }
        if self.follower.is_busy() {
            return Err(Refusal::new("a comparison is running", SEE_STATUS));
        }
        Ok(())
    }

    /// Waits a moment for the source's position, and returns the node's own.
    pub(super) async fn reach(
        &mut self,
        cx: &Context,
        set: &GtidSet,
        is_final: bool,
    ) -> Result<GtidSet, Refusal> {
        self.require_following()?;
        if let Some(Verification::Different { differences }) = &self.record.verification {
            let what = format!("{} table(s) or other object(s) differ from the source's", differences.len());
            return Err(Refusal::new(
                what,
                "repair them and repeat xenoncli import verify, or: xenoncli import abort",
            ));
        }
        let mut control = own_control(cx).await?;
        if control.reach(set, REACH_TIMEOUT).await.map_err(local_failure)? == Applied::TimedOut {
            let why = self.problem.as_ref().map(|problem| format!(": {problem}")).unwrap_or_default();
            return Err(Refusal::transient(format!("it is behind the source{why}"), SEE_STATUS));
        }
        if is_final {
            self.follower.held_until = Some(Instant::now() + HOLD);
            control.remove_channel(TIMEOUT).await.map_err(local_failure)?;
        }
        cx.mysql_client.executed(TIMEOUT).await.map_err(local_failure)
    }

    pub(super) async fn begin_verification(&mut self, cx: &Arc<Context>) -> Result<String, Refusal> {
        own_control(cx).await?;
        if !self.record.is_copied {
            return Err(Refusal::new("the copy is not complete", SEE_STATUS));
        }
        if !self.follower.is_busy() {
            let cx = Arc::clone(cx);
            let source = self.source.clone();
            let login = self.record.plan.source.clone();
            let before = self.record.verification.clone();
            self.follower.job.spawn(async move {
                Outcome::Verified(match (Box::pin(verify(&cx, &source, &login)).await, before) {
                    (Ok(result), _) => result,
                    // A failed comparison does not clear a known difference.
                    (Err(_), Some(known @ Verification::Different { .. })) => known,
                    (Err(error), _) => Verification::Failed { error: format!("{error:#}") },
                })
            });
        }
        Ok("the comparison has begun".to_owned())
    }
}

/// Returns the control connection, unless the node has a cluster. A member's operations wait for this connection, so
/// none of them can overlap with a change that is made through it.
pub(super) async fn own_control(cx: &Context) -> Result<Control, Refusal> {
    let control = cx.mysql_client.control(TIMEOUT).await.map_err(local_failure)?;
    if ask_node(cx, None).await?.cluster.is_some() {
        return Err(Refusal::new("the cutover is over", "see xenoncli status"));
    }
    Ok(control)
}

/// Returns the report of a failed copy, and the least pause before the next one.
fn copy_failure(error: &anyhow::Error) -> (Refusal, Duration) {
    if let Some(CopyError::DonorBusy { cause, .. }) = error.downcast_ref() {
        let hint = "suspend schema changes, long statements and XA transactions on the source, and repeat xenoncli \
                    import start; otherwise the agent tries again in ten minutes";
        return (
            Refusal::new(format!("the copy has made way for the source's clients: {cause}"), hint),
            BUSY_SOURCE_PAUSE,
        );
    }
    let hint = "remove the cause, and the agent repeats the copy; or: xenoncli import abort";
    (Refusal::new(format!("the copy has failed: {error:#}"), hint), COPY_PAUSE_MIN)
}

async fn copy(cx: &Context, source: &Source, options: ImportCopy) -> Result<Vec<String>> {
    let server = cx.mysql_client.observe(TIMEOUT).await?;
    // The position is set last, so an earlier attempt has succeeded if the server has another server's GTIDs.
    if !server.executed.without_uuid(&server.server_uuid).is_empty() {
        return Ok(Vec::new());
    }
    if let Err(refusal) = source.state().await {
        bail!("{}", refusal.what);
    }
    Ok(import_data(&source.client, &cx.mysql_client, options).await?)
}
