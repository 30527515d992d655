//! The cost of archiving, the speed of replay, and the agent's memory during backups.

use crate::Arguments;
use crate::load::{applied, server};
use crate::page::Page;
use crate::samples::{Samples, format_ms};
use crate::saturation::cluster::{RECOVERY_TIMEOUT, WORKLOAD};
use crate::scaling::memory_kib;
use crate::sysbench::load::{Load, prepare};
use crate::system::{COMES_UP, Kind, STATEMENT_TIMEOUT, System};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};
use tokio::process::Command;
use xenon_testkit::{LocalCluster, Options, Sql};
use xenon_tests::archive::{self, RestoredServer, Store, Transaction};

const ROUNDS: usize = 4;
const REPLAYS: usize = 2;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) async fn measure(page: &mut Page, arguments: &Arguments, options: &Options) -> Result<()> {
    let seconds = arguments.archive_seconds;
    let mut rows = Box::pin(under_load(page, options, Duration::from_secs(seconds))).await?;
    let backup_rows = backups(page, options, arguments.backup_mb).await;
    rows.extend(page.keep("backups", backup_rows).unwrap_or_default());
    page.section(
        "Backups and the archive",
        &format!(
            "`make bench ARGS=\"--only archive\"` runs `{WORKLOAD}`\n\
             on two clusters of three nodes in turn, for {ROUNDS} rounds of {seconds} s each. One cluster archives to a directory, with\n\
             encryption. The lag is the age of the oldest commit that the archive lacks, sampled five times a second.\n\n\
             Both replay methods apply the first round to a temporary server with the same settings, and must produce equal table\n\
             checksums. The backups go from a single node to a local MinIO, with encryption; half of each row is random."
        ),
    );
    page.table(&["", "measured"], &rows);
    Ok(())
}

fn row(name: &str, measured: String) -> Vec<String> {
    vec![name.to_owned(), measured]
}

async fn under_load(page: &mut Page, options: &Options, duration: Duration) -> Result<Vec<Vec<String>>> {
    let store = Store::directory()?.encrypted()?;
    let mut archiving = options.clone();
    store.configure(&mut archiving);
    let (mut with, mut without) = (Subject::start(&archiving).await?, Subject::start(options).await?);
    archive::wait_for_first_backup(&with.cluster).await?;
    archive::run::<Value>(&with.cluster, (with.primary + 1) % 3, &["backup", "now"]).await?;

    let older = with.rotate().await?;
    let first = archive::mark(&with.cluster).await?;
    with.round(duration).await?;
    let mut binlogs = with.rotate().await?;
    binlogs.retain(|file| !older.contains(file));
    let end = archive::mark(&with.cluster).await?;
    // The order ABBA cancels a drift in the machine's speed.
    for turn in 1..2 * ROUNDS {
        let subject = if matches!(turn % 4, 1 | 2) { &mut without } else { &mut with };
        subject.round(duration).await?;
    }
    without.cluster.end()?;
    (0..3).try_for_each(|node| with.cluster.kill_node(node))?;

    let ratio = with.rates.median() / without.rates.median();
    let lag_ms = with.lags_ms.max();
    page.check_at_most("longest archive lag", lag_ms, 10_000.0, "ms");
    page.check_ratio_at_least("share of the throughput with archiving", ratio, 0.95);
    let mut rows = vec![
        row("longest archive lag", format_ms(lag_ms)),
        row("transactions/s without archiving", without.rates.counts()),
        row("transactions/s with archiving", with.rates.counts()),
        row("share of the throughput", format!("{ratio:.2}")),
    ];
    rows.extend(replay(page, &with.cluster, &first, &end, &binlogs).await?);
    Ok(rows)
}

/// A cluster with sysbench's tables, and its measurements.
struct Subject {
    cluster: LocalCluster,
    primary: usize,
    rates: Samples,
    lags_ms: Samples,
}

impl Subject {
    async fn start(options: &Options) -> Result<Self> {
        let cluster = LocalCluster::create(options.clone())?;
        let primary = cluster.serve(COMES_UP).await?;
        prepare(WORKLOAD, &cluster, server(&cluster, primary)?).await?;
        applied(&cluster, primary).await?;
        Ok(Self { cluster, primary, rates: Samples::default(), lags_ms: Samples::default() })
    }

    async fn round(&mut self, duration: Duration) -> Result<()> {
        let load = Load::start(WORKLOAD, &self.cluster, &[server(&self.cluster, self.primary)?]).await?;
        // Flow control and the archive reach their steady state during the warm-up.
        let warm_up = duration / 3;
        let measure = async {
            load.throughput(warm_up).await?;
            let rate = load.throughput(duration).await;
            drop(load);
            rate
        };
        let (rate, ()) = tokio::try_join!(measure, self.sample_lag(Instant::now() + warm_up + duration))?;
        self.rates.push(rate);
        applied(&self.cluster, self.primary).await
    }

    /// Samples the executed set until `end`, and records how long each sample takes to reach the archive. A cluster
    /// without an archive is polled too, so that both bear that cost.
    async fn sample_lag(&mut self, end: Instant) -> Result<()> {
        let mut pending = Vec::new();
        while Instant::now() < end || !pending.is_empty() {
            ensure!(end.elapsed() < RECOVERY_TIMEOUT, "the archive does not catch up");
            let status = self.cluster.status(self.primary).await?;
            if let Some(archive) = status.archive {
                pending.extend((Instant::now() < end).then(|| (Instant::now(), status.mysql.executed)));
                for (at, _) in pending.extract_if(.., |(_, executed)| archive.archived.contains_set(executed))
                {
                    self.lags_ms.push(at.elapsed().as_secs_f64() * 1e3);
                }
            }
            tokio::time::sleep(SAMPLE_INTERVAL).await;
        }
        Ok(())
    }

    /// Closes the primary's binary log, and returns the closed files.
    async fn rotate(&self) -> Result<Vec<PathBuf>> {
        let mut sql = self.cluster.admin(self.primary).await?;
        sql.run("FLUSH BINARY LOGS", STATEMENT_TIMEOUT).await?;
        let mut files: Vec<(String, u64, String)> = sql.rows("SHOW BINARY LOGS", STATEMENT_TIMEOUT).await?;
        files.pop();
        let data = self.cluster.node(self.primary)?.data();
        Ok(files.into_iter().map(|(name, ..)| data.join(name)).collect())
    }
}

/// Replays the transactions from `first` to just before `end`, from the archive and from the primary's `binlogs`.
async fn replay(
    page: &mut Page,
    cluster: &LocalCluster,
    first: &Transaction,
    end: &Transaction,
    binlogs: &[PathBuf],
) -> Result<Vec<Vec<String>>> {
    let (mut ours, mut piped) = (Samples::default(), Samples::default());
    for _ in 0..REPLAYS {
        let restored = RestoredServer::open(cluster, &[&end.before()]).await?;
        ours.push(restored.replay_ms);
        let expected = checksums(restored).await?;
        let mut base = RestoredServer::open(cluster, &[&first.before()]).await?;
        base.sql.run("SET GLOBAL read_only = 0", STATEMENT_TIMEOUT).await?;
        piped.push(pipe_ms(cluster, &base, binlogs).await?);
        ensure!(checksums(base).await? == expected, "the two replay methods produced different tables");
    }
    let plan: Value = archive::run(cluster, 0, &["backup", "drill", "--dry-run", &end.before()]).await?;
    let speedup = piped.median() / ours.median();
    page.check_ratio_at_least("speedup of the replay", speedup, 3.0);
    Ok(vec![
        row(&format!("replay of {} transactions", plan["transactions"]), ours.times()),
        row("the same with `mysqlbinlog \\| mysql`", piped.times()),
        row("speedup of the replay", format!("{speedup:.1}")),
    ])
}

async fn pipe_ms(cluster: &LocalCluster, target: &RestoredServer, binlogs: &[PathBuf]) -> Result<f64> {
    let begun = Instant::now();
    let mut decoder = Command::new(cluster.base().client("mysqlbinlog"))
        .arg("--no-defaults")
        .args(binlogs)
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let statements: Stdio = decoder.stdout.take().context("a pipe")?.try_into()?;
    let client = Command::new(cluster.base().client("mysql"))
        .arg(format!("--defaults-file={}", target.defaults_file.display()))
        .arg("--binary-mode")
        .stdin(statements)
        .kill_on_drop(true)
        .status();
    ensure!(tokio::time::timeout(RECOVERY_TIMEOUT, client).await??.success(), "mysql failed");
    ensure!(decoder.wait().await?.success(), "mysqlbinlog failed");
    Ok(begun.elapsed().as_secs_f64() * 1e3)
}

async fn checksums(mut server: RestoredServer) -> Result<Vec<(String, u64)>> {
    let query = "CHECKSUM TABLE app.sbtest1, app.sbtest2, app.sbtest3, app.sbtest4";
    let checksums = server.sql.rows(query, STATEMENT_TIMEOUT).await?;
    server.stop().await?;
    Ok(checksums)
}

/// Measures backups of `small_mb` of rows, and of ten times as much.
async fn backups(page: &mut Page, options: &Options, small_mb: u32) -> Result<Vec<Vec<String>>> {
    let store = Store::minio().await?.encrypted()?;
    let mut options = Options { nodes: 1, ..options.clone() };
    store.configure(&mut options);
    let cluster = System::of(Kind::Agents, &options).start().await?;
    archive::wait_for_first_backup(&cluster).await?;
    let agent = cluster.node(0)?.agent().context("the agent is not running")?;
    let (mut rows, mut limit_ms) = (Vec::new(), None);
    for tables in [0..1, 1..10] {
        let mb = tables.end * small_mb;
        for table in tables {
            create_table(&mut cluster.admin(0).await?, table, small_mb, RECOVERY_TIMEOUT).await?;
        }
        let begun = Instant::now();
        archive::run::<Value>(&cluster, 0, &["backup", "now"]).await?;
        let ms = begun.elapsed().as_secs_f64() * 1e3;
        let peak = memory_kib(&agent, "VmHWM:")? * 1024.0 / 1e6;
        let name = format!("backup of {mb} MB");
        if let Some(limit_ms) = limit_ms {
            page.check_at_most(&name, ms, limit_ms, "ms");
        }
        page.check_at_most(&format!("agent's peak memory, {name}"), peak, 100.0, "MB");
        rows.push(row(&name, format_ms(ms)));
        rows.push(row(&format!("agent's peak memory, {mb} MB"), format!("{peak:.0} MB")));
        limit_ms = Some(10.0 * ms);
    }
    Ok(rows)
}

/// Fills a table with rows of 2 KB. It bypasses the binary log, so that archiving does not overlap with the backup.
pub(crate) async fn create_table(sql: &mut Sql, number: u32, mb: u32, timeout: Duration) -> Result<()> {
    sql.run("SET sql_log_bin = 0, cte_max_recursion_depth = 100000000", STATEMENT_TIMEOUT).await?;
    let create = format!(
        "CREATE TABLE app.bulk{number} (id INT PRIMARY KEY, body VARBINARY(2000)) \
         WITH RECURSIVE ids (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < 500 * {mb}) \
         SELECT id, CONCAT(RANDOM_BYTES(1000), REPEAT('x', 1000)) AS body FROM ids"
    );
    sql.run(&create, timeout).await
}
