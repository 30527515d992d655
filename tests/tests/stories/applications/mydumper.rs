//! mydumper takes a read lock on one connection and snapshots on others, so all of them must reach the same server.

use super::load::Load;
use super::stage::{LONG_DRAIN, NODES, Stage, check_success};
use anyhow::{Context, Result, ensure};
use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::time::Duration;
use xenon_testkit::{Flavor, Sql};
use xenon_tests::HEALS;

const TABLES: usize = 8;
const WRITER_PAUSE: Duration = Duration::from_millis(2);
const DUMPER_PAUSE: Duration = Duration::from_millis(50);

#[tokio::test(flavor = "multi_thread")]
async fn nightly_dumps_are_consistent_on_mysql() -> Result<()> {
    Box::pin(dump_under_writes(Flavor::MySql)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_dumps_are_consistent_on_mariadb() -> Result<()> {
    Box::pin(dump_under_writes(Flavor::MariaDb)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_agent_shows_no_long_query_on_mysql() -> Result<()> {
    Box::pin(dump_with_guard(Flavor::MySql)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_agent_shows_no_long_query_on_mariadb() -> Result<()> {
    Box::pin(dump_with_guard(Flavor::MariaDb)).await
}

async fn dump_under_writes(flavor: Flavor) -> Result<()> {
    xenon_skip::require("mydumper");
    let stage = Stage::begin(flavor, LONG_DRAIN).await?;
    create_bank(&stage).await?;
    let dumps =
        Dumps { dir: stage.create_dir("dump")?, consistent: Cell::new(0), failures: RefCell::default() };

    let load = Load::default();
    tokio::try_join!(dumps.repeat(&stage, &load), load.switch_over_repeatedly(&stage))?;
    let load = Load::default();
    tokio::try_join!(dumps.repeat(&stage, &load), load.crash(&stage))?;

    let mut failures = dumps.failures.take();
    println!("{} dumps are consistent, and {} are not", dumps.consistent.get(), failures.len());
    if dumps.consistent.get() == 0 {
        failures.push("no dump of the written tables succeeded".to_owned());
    }
    stage.end(&failures).await
}

async fn dump_with_guard(flavor: Flavor) -> Result<()> {
    xenon_skip::require("mydumper");
    let stage = Stage::idle(flavor).await?;
    create_bank(&stage).await?;
    let dir = stage.create_dir("dump")?;
    let arguments = ["-B", "app_bank", "-o", &dir.to_string_lossy(), "--long-query-guard", "2"];
    let mut admin = stage.admin().await?;
    let mut uptime_s = async || {
        let (_, seconds): (String, u64) = admin.row("SHOW GLOBAL STATUS LIKE 'Uptime'", HEALS).await?;
        anyhow::Ok(seconds)
    };
    // A statement that the agent begins now exceeds the guard well before the last dump.
    let end_s = uptime_s().await? + 8;
    let mut node = 0;
    while uptime_s().await? < end_s {
        node = (node + 1) % NODES;
        check_success(
            "mydumper",
            &stage.run_tool("mydumper", &stage.node(node)?.clients(), &arguments).await?,
        )?;
        tokio::time::sleep(DUMPER_PAUSE).await;
    }
    stage.story.cluster.end()
}

async fn create_bank(stage: &Stage) -> Result<()> {
    stage.run("CREATE DATABASE app_bank").await?;
    for table in 0..TABLES {
        stage.run(&format!("CREATE TABLE app_bank.t{table} (id INT PRIMARY KEY, n BIGINT)")).await?;
        stage.run(&format!("INSERT INTO app_bank.t{table} VALUES (1, 0)")).await?;
    }
    stage.story.cluster.wait_for_replication(stage.primary(), HEALS).await
}

struct Dumps {
    dir: PathBuf,
    /// The number of consistent dumps that contain writes.
    consistent: Cell<u64>,
    failures: RefCell<Vec<String>>,
}

impl Dumps {
    /// Dumps repeatedly, while one statement keeps incrementing the counters of all tables.
    async fn repeat(&self, stage: &Stage, load: &Load) -> Result<()> {
        let tables: Vec<_> = (0..TABLES).map(|table| format!("app_bank.t{table}")).collect();
        let increments: Vec<_> = tables.iter().map(|table| format!("{table}.n = {table}.n + 1")).collect();
        let update = format!("UPDATE {} SET {}", tables.join(", "), increments.join(", "));
        let port = stage.node(0)?.clients().parse()?;
        let mut writer = None;
        let write = async || {
            if writer.is_none() {
                writer = Sql::connect_to(port, &stage.account()).await.ok();
            }
            // A failed statement leaves the tables equal, so the writer only has to reconnect.
            let Some(sql) = &mut writer else { return Ok(()) };
            if sql.run(&update, HEALS).await.is_err() {
                writer = None;
            }
            Ok(())
        };
        let dump = async || self.dump(stage).await;
        tokio::try_join!(load.repeat(WRITER_PAUSE, write), load.repeat(DUMPER_PAUSE, dump))?;
        Ok(())
    }

    async fn dump(&self, stage: &Stage) -> Result<()> {
        std::fs::remove_dir_all(&self.dir)?;
        std::fs::create_dir(&self.dir)?;
        // The read port of the primary's node has two replicas to choose from.
        let port = stage.node(stage.primary())?.readers();
        // On a replica, the guard can take an idle applier thread for a long query.
        let arguments = ["-B", "app_bank", "-o", &self.dir.to_string_lossy(), "--long-query-guard", "3600"];
        let output = stage.run_tool("mydumper", &port, &arguments).await?;
        if let Err(error) = check_success("mydumper", &output) {
            println!("{:.300}", error.to_string().replace('\n', " "));
            return Ok(());
        }
        match common_counter(&self.dir) {
            Ok(0) => {}
            Ok(_) => self.consistent.set(self.consistent.get() + 1),
            Err(error) => self.failures.borrow_mut().push(format!("mydumper exited with 0, but {error:#}")),
        }
        Ok(())
    }
}

/// Returns the value that all tables of a consistent dump have.
fn common_counter(dump: &Path) -> Result<u64> {
    let mut counters = Vec::new();
    for table in 0..TABLES {
        let file = format!("app_bank.t{table}.sql");
        let text = std::fs::read_to_string(dump.join(&file)).with_context(|| format!("{file} is missing"))?;
        let counter = text.lines().find_map(|line| line.strip_prefix("(1,")?.strip_suffix(");"));
        counters.push(counter.with_context(|| format!("{file} has no row"))?.parse()?);
    }
    ensure!(counters.iter().all(|counter| *counter == counters[0]), "the tables have {counters:?}");
    Ok(counters[0])
}
