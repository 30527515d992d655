//! Direct access to binlog files: classifies transactions, reads a dead server's position, and rewinds its log.

use super::Context;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use xenon_binlog::Transaction;
use xenon_gtid::{GtidSet, Uuid};
use xenon_mysqld::{
    BinlogTail, DiskError, DiskLimits, Dropped, Rewind, RewindError, binlog_tail_outside,
    classify_transactions, describe_kind, ended_cleanly, position_on_disk, quarantine_tail, quarantine_usage,
    rename_server, shutdown_had_begun,
};
use xenon_node::{GtidReuseOutcome, Input, RewindOutcome, ScanScope, TailFound, TruncateError};
use xenon_plan::repeat::Evidence;
use xenon_plan::rewind::{Tail, TransactionLabel};
use xenon_plan::{HostError, LogPaths, Search};

/// Limits for reading a position. A voter that misses the current election answers in the next one.
pub(super) const POSITION_LIMITS: DiskLimits =
    DiskLimits { bytes_max: 8 << 30, deadline: Duration::from_secs(10) };
/// Limits for reading the tail that only a crashed primary has.
const TAIL_LIMITS: DiskLimits = DiskLimits { bytes_max: 16 << 30, deadline: Duration::from_secs(60) };
/// Limits for reading recent transactions while a vote waits for the result. The size bounds the usual wait. The deadline
/// outlasts a short stall of the host, because unread transactions make the node INVALID until a full scan has read them.
const RECENT_LIMITS: DiskLimits = DiskLimits { bytes_max: 256 << 20, deadline: Duration::from_secs(2) };
/// Limits for searching the whole log.
const FULL_SCAN_LIMITS: DiskLimits = DiskLimits { bytes_max: 8 << 30, deadline: Duration::from_secs(30) };
/// An exiting mysqld holds its data directory until the kernel has freed its memory, which takes 80 ms per GB.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// State kept between the steps of a dead server's rewind.
#[derive(Default)]
pub(crate) struct DeadServer {
    tail: Arc<Mutex<Option<BinlogTail>>>,
    rewind: Arc<Mutex<Option<Rewind>>>,
}

impl DeadServer {
    /// `rewind` is an unfinished rewind of an earlier agent.
    pub(crate) fn new(rewind: Option<Rewind>) -> DeadServer {
        DeadServer { tail: Arc::default(), rewind: Arc::new(Mutex::new(rewind)) }
    }

    pub(super) fn find_tail(&self, context: Arc<Context>, places: Box<LogPaths>, set: GtidSet) {
        let kept = Arc::clone(&self.tail);
        tokio::spawn(async move {
            let found = read_after_exit(|| binlog_tail_outside(&places, &set, TAIL_LIMITS)).await;
            let options = context.mysqld_options(None);
            let had_begun = tokio::task::spawn_blocking(move || shutdown_had_begun(&options));
            let shut_down = had_begun.await.unwrap_or(true);
            let tail = found.as_ref().map(|tail| tail.as_ref().map(tail_summary)).map_err(Clone::clone);
            *kept.lock().unwrap_or_else(PoisonError::into_inner) = found.ok().flatten();
            context.report(Input::Tail(TailFound { tail, shut_down })).await;
        });
    }

    /// W3: copies the tail to the quarantine before any file is changed.
    pub(super) fn quarantine_tail(
        &self,
        context: Arc<Context>,
        places: Box<LogPaths>,
        why: String,
        old: Uuid,
        new: Uuid,
        evidence: Box<Evidence>,
    ) {
        let tail = self.tail.lock().unwrap_or_else(PoisonError::into_inner).take();
        let kept = Arc::clone(&self.rewind);
        let dropped = Dropped {
            reason: xenon_mysqld::REWIND_REASON.to_owned(),
            why,
            node: context.me.to_string(),
            server_uuid: old.to_string(),
        };
        let meta = context.meta_dir().to_owned();
        let work = move || {
            let tail = tail.ok_or("the tail of the binary log is not known any more")?;
            let dir = quarantine_tail(&meta, &tail, dropped, &evidence).map_err(HostError::of)?;
            let rewind = Rewind::of(&places, &tail, old, new, dir).map_err(HostError::of)?;
            let known = known(&rewind, quarantine_usage(&meta));
            *kept.lock().unwrap_or_else(PoisonError::into_inner) = Some(rewind);
            Ok::<_, String>(Box::new(known))
        };
        tokio::spawn(async move {
            let done = tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| Err(error.to_string()));
            context.report(Input::Rewind(RewindOutcome::Quarantined(done.map_err(HostError::from)))).await;
        });
    }

    pub(super) fn cut_tail(&self, context: Arc<Context>) {
        let rewind = self.rewind.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let meta = context.meta_dir().to_owned();
        let work = move || {
            let rewind =
                rewind.ok_or(TruncateError { why: "no rewind was begun".to_owned(), may_repeat: false })?;
            let cut = || {
                rewind.save(&meta)?;
                rewind.carry_out()?;
                rewind.done().save(&meta)
            };
            cut().map_err(|error: RewindError| TruncateError {
                may_repeat: matches!(error, RewindError::Io { .. }),
                why: error.to_string(),
            })
        };
        tokio::spawn(async move {
            let cut = tokio::task::spawn_blocking(work).await;
            let cut =
                cut.unwrap_or_else(|error| Err(TruncateError { why: error.to_string(), may_repeat: true }));
            context.report(Input::Rewind(RewindOutcome::Truncated(cut))).await;
        });
    }

    /// Clears the state of a verified or aborted rewind.
    pub(super) fn forget(&self, context: &Arc<Context>) {
        *self.rewind.lock().unwrap_or_else(PoisonError::into_inner) = None;
        let meta = context.meta_dir().to_owned();
        tokio::task::spawn_blocking(move || {
            if let Err(error) = Rewind::forget(&meta) {
                tracing::warn!(%error, "cannot remove the journal of a finished rewind");
            }
        });
    }
}

/// Summarizes a rewind for the node. `kept` is the quarantine's size in bytes and directories.
pub(crate) fn known(rewind: &Rewind, kept: (u64, usize)) -> xenon_node::Rewind {
    xenon_node::Rewind {
        quarantine: rewind.quarantine.clone(),
        gtids: rewind.gtids.clone(),
        expected: rewind.expected.clone(),
        new_server_uuid: rewind.new_server_uuid,
        cut: rewind.cut,
        kept,
    }
}

/// Runs `read`, retrying while mysqld is still exiting.
async fn read_after_exit<T, F: Future<Output = Result<T, DiskError>>>(
    read: impl Fn() -> F,
) -> Result<T, HostError> {
    let until = Instant::now() + EXIT_TIMEOUT;
    loop {
        match read().await {
            Ok(found) => return Ok(found),
            Err(DiskError::Running { .. }) if Instant::now() < until => {
                tokio::time::sleep(EXIT_POLL_INTERVAL).await;
            }
            Err(error) => return Err(HostError::of(error)),
        }
    }
}

fn tail_summary(tail: &BinlogTail) -> Tail {
    let named =
        |first: &Transaction| TransactionLabel { gtid: first.gtid, what: describe_kind(first).to_owned() };
    Tail {
        gtids: tail.gtids.clone(),
        empty: tail.empty.clone(),
        count: tail.count,
        inside_after: tail.inside_after,
        in_use: tail.in_use,
        in_earlier_file: tail.in_earlier_file.as_ref().map(named),
        not_undone: tail.not_undone.as_ref().map(named),
        unverified: tail.unverified.clone(),
    }
}

/// V4, V5: returns the GTIDs that a dead server received, including its unacknowledged tail.
pub(super) async fn position(places: &LogPaths, context: &Context) -> Result<GtidSet, HostError> {
    let position = read_after_exit(|| position_on_disk(places, POSITION_LIMITS)).await?;
    Ok(context.mysql_client.with_terms(position.received()))
}

/// F2: finds the `wanted` transactions in the binlog and reports what they change.
pub(super) async fn judge(
    context: Arc<Context>,
    reading: ScanScope,
    places: Box<LogPaths>,
    wanted: GtidSet,
    search: Search,
) {
    let limits = match reading {
        ScanScope::Recent => RECENT_LIMITS,
        ScanScope::Full => FULL_SCAN_LIMITS,
    };
    let judged =
        classify_transactions(&places, &wanted, search, limits, Some(context.mysql_client.event_lister()))
            .await;
    context.report(Input::Classified { reading, judged: judged.map_err(HostError::of) }).await;
}

/// I4: reports whether mysqld shut down cleanly. An unclear result counts as a crash, because a new `server_uuid` is
/// harmless.
pub(super) async fn check_clean_shutdown(context: Arc<Context>, places: Box<LogPaths>) {
    let ended = tokio::task::spawn_blocking(move || ended_cleanly(&places)).await;
    let in_order = matches!(ended, Ok(Ok(true)));
    context.report(Input::GtidReuse(GtidReuseOutcome::Ended { in_order })).await;
}

/// I4: gives the stopped server a new `server_uuid`.
pub(super) async fn rename(context: Arc<Context>, data_dir: PathBuf, server_uuid: Uuid) {
    let renamed = tokio::task::spawn_blocking(move || rename_server(&data_dir, server_uuid)).await;
    let result = match renamed {
        Ok(result) => result.map_err(HostError::of),
        Err(error) => Err(HostError::of(error)),
    };
    context.report(Input::GtidReuse(GtidReuseOutcome::Renamed { server_uuid, result })).await;
}
