//! W4: fails a copy during which XA statements ran that the tool's lock does not hold back as a whole.

use std::time::Duration;

use tokio::time::Instant;
use xenon_mysql::MysqlClient;
use xenon_mysql::link::text;
use xenon_plan::SqlError;

use crate::{BackupTools, CopyError, StreamError, Tool};

const WHAT: &str = "counting XA statements";
const QUERY_TIMEOUT: Duration = Duration::from_secs(20);
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The applier does not count `XA PREPARE`, but it counts the `XA END` before it.
const SAMPLE: &str = "SELECT @@global.read_only; \
     SHOW GLOBAL STATUS WHERE Variable_name IN ('Com_xa_end', 'Com_xa_prepare', 'Com_xa_commit', 'Com_xa_rollback')";

/// Where an XA statement can make a copy differ from its GTID position.
#[derive(Debug, Clone, Copy)]
pub(super) enum XaRisk {
    /// MariaDB's applier logs an XA statement, executes it and records its GTID in three steps, and the backup lock can stop
    /// it between them. The copy then repeats or skips that statement. A client holds the lock throughout.
    OnReplica,
    /// MySQL 5.7 logs a branch before it prepares it, and its early releases do not take the commit lock for that.
    Anywhere,
}

impl XaRisk {
    pub(super) fn of(tools: &BackupTools) -> Option<Self> {
        match tools.tool {
            Tool::Mariabackup => Some(Self::OnReplica),
            Tool::Xtrabackup => tools.is_xtrabackup_2().then_some(Self::Anywhere),
        }
    }
}

#[derive(Debug)]
struct Sample {
    is_read_only: bool,
    xa_statements: u64,
}

/// Watches the donor from before the tool starts until it has ended.
#[derive(Debug)]
pub(super) struct XaGuard {
    mysql_client: MysqlClient,
    risk: XaRisk,
    last: Sample,
    checked_at: Instant,
}

impl XaGuard {
    pub(super) async fn start(mysql_client: &MysqlClient, risk: XaRisk) -> Result<Self, StreamError> {
        let last = sample(mysql_client).await?;
        Ok(Self { mysql_client: mysql_client.clone(), risk, last, checked_at: Instant::now() })
    }

    /// Checks every few seconds, so that a long copy fails early. The next check covers for a query that fails.
    pub(super) async fn check_if_due(&mut self) -> Result<(), StreamError> {
        if self.checked_at.elapsed() < CHECK_INTERVAL {
            return Ok(());
        }
        let result = sample(&self.mysql_client).await;
        self.checked_at = Instant::now();
        result.map_or(Ok(()), |now| self.compare(now))
    }

    pub(super) async fn finish(mut self) -> Result<(), StreamError> {
        let now = sample(&self.mysql_client).await?;
        self.compare(now)
    }

    fn compare(&mut self, now: Sample) -> Result<(), StreamError> {
        let was_replica = self.last.is_read_only || now.is_read_only;
        let has_run_xa = now.xa_statements != self.last.xa_statements;
        match self.risk {
            XaRisk::OnReplica if has_run_xa && was_replica => return Err(StreamError::AppliedXa),
            XaRisk::Anywhere if has_run_xa => return Err(StreamError::RanXa),
            _ => {}
        }
        self.last = now;
        Ok(())
    }
}

async fn sample(mysql_client: &MysqlClient) -> Result<Sample, CopyError> {
    let sets = mysql_client.query_once(WHAT, |_| SAMPLE.to_owned(), QUERY_TIMEOUT).await?;
    let parse = || {
        let read_only = text(sets.first()?.first()?, 0)?;
        let counts = sets.get(1)?.iter().map(|row| text(row, 1)?.parse::<u64>().ok());
        let xa_statements = counts.sum::<Option<u64>>()?;
        Some(Sample { is_read_only: !matches!(read_only.as_str(), "0" | "OFF"), xa_statements })
    };
    Ok(parse().ok_or_else(|| SqlError::decode(WHAT, "the counters are missing"))?)
}
