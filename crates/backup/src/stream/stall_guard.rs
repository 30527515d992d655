//! W4: ends a backup tool that stalls the donor's clients, and ends its session with it.
//!
//! MySQL does not notice that the client of a waiting statement has died, so that statement keeps its place in the lock
//! queue (seen on 5.7.20).

use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use xenon_mysql::MysqlClient;
use xenon_mysql::link::{Purpose, text, until};
use xenon_plan::SqlError;

use super::sessions::{Owner, Session, Stalls, Wait, holding_up_flush, is_anyone_waiting, longest_statement};
use crate::{StreamError, kill_tools_of};

const INTERVAL: Duration = Duration::from_millis(200);
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
const SESSIONS: &str = "SELECT ID, USER, TIME, IFNULL(STATE, ''), IFNULL(LEFT(INFO, 40) REGEXP \
     '^(FLUSH (NO_WRITE_TO_BINLOG )?TABLES|LOCK (TABLES|BINLOG|INSTANCE) FOR BACKUP|BACKUP (STAGE|LOCK))', 0) \
     FROM information_schema.PROCESSLIST \
     WHERE ID <> CONNECTION_ID() AND COMMAND NOT IN ('Sleep', 'Daemon', 'Binlog Dump', 'Binlog Dump GTID')";
const APPLIER_USER: &str = "system user";

/// The result of the last look at the process list.
#[derive(Debug, Clone, Default)]
struct Seen {
    is_anyone_waiting: bool,
    longest_statement: Option<Session>,
    has_given_way: bool,
}

/// Watches a donor until it is dropped.
#[derive(Debug)]
pub(super) struct StallGuard {
    seen: watch::Receiver<Seen>,
    task: JoinHandle<()>,
}

impl StallGuard {
    /// Must precede the tool, which has `job_dir` as its work directory.
    pub(super) async fn start(client: &MysqlClient, job_dir: PathBuf) -> Result<Self, SqlError> {
        let link = client.open(Purpose::Reading, until(QUERY_TIMEOUT)).await?;
        let donor = Donor { client: client.clone(), last_earlier_id: link.id().into(), job_dir };
        let (report, seen) = watch::channel(Seen::default());
        Ok(Self { seen, task: tokio::spawn(donor.guard(report)) })
    }

    /// Returns when a session waits for the tool.
    pub(super) async fn until_anyone_waits(&self) {
        // The task ends only after it has killed the tool, which then needs no limit either.
        let _ = self.seen.clone().wait_for(|seen| seen.is_anyone_waiting).await;
    }

    /// Replaces the tool's failure by its cause, if that lies with the donor's clients.
    pub(super) fn explain(&self, error: StreamError) -> StreamError {
        let seen = self.seen.borrow().clone();
        let has_long_statement = seen.longest_statement.as_ref().is_some_and(Session::has_run_for_a_second);
        let blocker = seen.longest_statement.map(|session| {
            format!(
                "the statement of session {} ({}, {} s so far)",
                session.id, session.user, session.seconds
            )
        });
        match (error, blocker) {
            (_, blocker) if seen.has_given_way => StreamError::GaveWay { blocker },
            (StreamError::Hangs { .. }, Some(blocker)) if has_long_statement => {
                StreamError::NoLock { blocker }
            }
            (error, _) => error,
        }
    }

    /// Stops watching, and waits until the tool has no session left.
    pub(super) async fn finish(self) {
        drop(self.seen);
        if let Err(error) = self.task.await {
            tracing::warn!(%error, "the backup tool's session may not have ended");
        }
    }
}

struct Donor {
    client: MysqlClient,
    /// The tool shares the agent's account, but connects after this session.
    last_earlier_id: u64,
    job_dir: PathBuf,
}

impl Donor {
    async fn guard(self, report: watch::Sender<Seen>) {
        tokio::select! {
            () = self.give_way_when_needed(&report) => {}
            () = report.closed() => {}
        }
        if let Err(error) = self.end_waiting_locks().await {
            tracing::warn!(%error, "the backup tool's session may still wait for a lock; see SHOW PROCESSLIST");
        }
    }

    async fn give_way_when_needed(&self, report: &watch::Sender<Seen>) {
        let mut stalls = Stalls::default();
        while !report.borrow().has_given_way {
            sleep(INTERVAL).await;
            // The tool itself fails if the server is gone.
            let Ok(sessions) = self.sessions().await else { continue };
            report.send_replace(Seen {
                is_anyone_waiting: is_anyone_waiting(&sessions),
                longest_statement: longest_statement(&sessions).cloned(),
                has_given_way: stalls.on_sessions(Instant::now(), &sessions),
            });
        }
        // The locks that the tool holds end with its connection.
        if let Err(error) = kill_tools_of(&self.job_dir).await {
            tracing::warn!(%error, "the backup tool stalls clients, and cannot be ended");
        }
    }

    /// Ending a flush is not enough: its tables stay closed to new statements until the older ones have ended.
    async fn end_waiting_locks(&self) -> Result<(), SqlError> {
        let sessions = self.sessions().await?;
        for session in sessions.iter().filter(|session| session.owner == Owner::Tool) {
            self.kill("CONNECTION", session).await?;
        }
        for session in holding_up_flush(&sessions) {
            tracing::warn!(
                session = session.id,
                user = session.user,
                "interrupting a read that began just before the backup tool's table flush, and keeps other statements waiting"
            );
            self.kill("QUERY", session).await?;
        }
        Ok(())
    }

    async fn kill(&self, what: &str, session: &Session) -> Result<(), SqlError> {
        const NO_SUCH_THREAD: u16 = 1094;
        let sql = format!("KILL {what} {}", session.id);
        match self.client.query("ending a backup tool's lock", &sql, QUERY_TIMEOUT).await {
            Err(error) if !error.is_code(NO_SUCH_THREAD) => Err(error),
            _ => Ok(()),
        }
    }

    async fn sessions(&self) -> Result<Vec<Session>, SqlError> {
        let rows = self.client.query("looking for waiting sessions", SESSIONS, QUERY_TIMEOUT).await?;
        let session = |row| {
            let id: u64 = text(row, 0)?.parse().ok()?;
            let user = text(row, 1)?;
            let takes_lock = text(row, 4)? == "1";
            let owner = if user == APPLIER_USER {
                Owner::Applier
            } else if takes_lock && id > self.last_earlier_id && user == self.client.options().user {
                Owner::Tool
            } else {
                Owner::Client
            };
            // An applier's time can be negative.
            let seconds = text(row, 2)?.parse().unwrap_or(0);
            Some(Session { id, user, owner, wait: Wait::of_state(&text(row, 3)?), seconds })
        };
        Ok(rows.iter().filter_map(session).collect())
    }
}
