//! A load through the write port reaches every node. It cannot bypass the binary log, as myloader does by default.

use super::load::Load;
use super::stage::{LONG_DRAIN, NODES, Stage, check_success};
use anyhow::{Result, ensure};
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;
use xenon_testkit::Flavor;
use xenon_tests::HEALS;

const TABLES: [&str; 3] = ["customers", "orders", "items"];
const ROWS: u64 = 1000;
const PAUSE: Duration = Duration::from_millis(50);

#[tokio::test(flavor = "multi_thread")]
async fn nightly_logged_loads_are_complete_on_mysql() -> Result<()> {
    Box::pin(load_with_binlog(Flavor::MySql)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_logged_loads_are_complete_on_mariadb() -> Result<()> {
    Box::pin(load_with_binlog(Flavor::MariaDb)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_default_load_is_refused_or_logged_on_mysql() -> Result<()> {
    Box::pin(load_without_binlog(Flavor::MySql)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_default_load_is_refused_or_logged_on_mariadb() -> Result<()> {
    Box::pin(load_without_binlog(Flavor::MariaDb)).await
}

async fn load_with_binlog(flavor: Flavor) -> Result<()> {
    xenon_skip::require("mydumper");
    let stage = Stage::begin(flavor, LONG_DRAIN).await?;
    create_shop(&stage).await?;
    let dump = dump_shop(&stage, "dump", &[]).await?;

    let mut attempts = 0;
    let mut loaded = Vec::new();
    let load_copy = async || {
        attempts += 1;
        let schema = format!("app_copy{attempts}");
        let output = run_myloader(&stage, attempts, &dump, &["--enable-binlog", "-B", &schema]).await?;
        match check_success("myloader", &output) {
            Ok(()) => loaded.push(schema),
            Err(error) => println!("{:.300}", error.to_string().replace('\n', " ")),
        }
        Ok(())
    };
    let load = Load::default();
    tokio::try_join!(load.repeat(PAUSE, load_copy), load.switch_over_repeatedly(&stage))?;
    println!("{} of {attempts} loads succeeded", loaded.len());
    ensure!(!loaded.is_empty(), "no load succeeded");

    // This load runs no DDL. A primary that crashes in DDL may need a rebuild, which other tests cover.
    let rows = dump_shop(&stage, "rows", &["--no-schemas"]).await?;
    empty_shop(&stage).await?;
    let interrupted = run_myloader(&stage, stage.primary() + 1, &rows, &["--enable-binlog"]);
    if stage.crash_while_held("app_shop.items", "INSERT INTO `items`%", interrupted).await?.status.success() {
        loaded.push("app_shop".to_owned());
    }

    check_complete(&stage, &loaded).await?;
    stage.end(&[]).await
}

async fn load_without_binlog(flavor: Flavor) -> Result<()> {
    xenon_skip::require("mydumper");
    let stage = Stage::begin(flavor, LONG_DRAIN).await?;
    create_shop(&stage).await?;
    let dump = dump_shop(&stage, "dump", &[]).await?;
    empty_shop(&stage).await?;
    let primary = stage.primary();

    // Some releases of myloader ignore the refusal, and then load with the binary log on.
    if run_myloader(&stage, primary + 1, &dump, &["-o"]).await?.status.success() {
        check_complete(&stage, &["app_shop".to_owned()]).await?;
    }
    check_success("the comparison", &stage.story.xenoncli(primary, &["cluster", "compare"]).await?)?;

    let repeated = run_myloader(&stage, primary + 2, &dump, &["-o", "--enable-binlog"]).await?;
    check_success("the logged load", &repeated)?;
    check_complete(&stage, &["app_shop".to_owned()]).await?;
    stage.switch_over().await?;
    stage.end(&[]).await
}

async fn create_shop(stage: &Stage) -> Result<()> {
    stage.run("CREATE DATABASE app_shop").await?;
    let rows: Vec<_> = (1..=ROWS).map(|id| format!("({id}, 'row {id}')")).collect();
    for table in TABLES {
        stage.run(&format!("CREATE TABLE app_shop.{table} (id INT PRIMARY KEY, name TEXT)")).await?;
        stage.run(&format!("INSERT INTO app_shop.{table} VALUES {}", rows.join(", "))).await?;
    }
    Ok(())
}

async fn empty_shop(stage: &Stage) -> Result<()> {
    for table in TABLES {
        stage.run(&format!("DELETE FROM app_shop.{table}")).await?;
    }
    Ok(())
}

async fn dump_shop(stage: &Stage, name: &str, options: &[&str]) -> Result<PathBuf> {
    let dir = stage.create_dir(name)?;
    let path = dir.to_string_lossy().into_owned();
    // Nothing writes to the shop. Small statements give each table several transactions.
    let arguments =
        [&["-B", "app_shop", "-o", &path, "--no-locks", "--statement-size", "2000"], options].concat();
    check_success("mydumper", &stage.run_tool("mydumper", &stage.node(0)?.clients(), &arguments).await?)?;
    Ok(dir)
}

async fn run_myloader(stage: &Stage, node: usize, dump: &Path, options: &[&str]) -> Result<Output> {
    let path = dump.to_string_lossy();
    let arguments = [&["-d", &path, "--queries-per-transaction", "2"], options].concat();
    stage.run_tool("myloader", &stage.node(node)?.clients(), &arguments).await
}

/// Checks that every node has all rows of the shop in each schema.
async fn check_complete(stage: &Stage, schemas: &[String]) -> Result<()> {
    let cluster = &stage.story.cluster;
    cluster.wait_for_replication(stage.primary(), HEALS).await?;
    for node in 0..NODES {
        let mut admin = cluster.admin(node).await?;
        for table in schemas.iter().flat_map(|schema| TABLES.map(|table| format!("{schema}.{table}"))) {
            let count = format!("SELECT COUNT(*) FROM {table} WHERE name = CONCAT('row ', id)");
            let rows: u64 = admin.row(&count, HEALS).await?;
            ensure!(rows == ROWS, "myloader exited with 0, but node{} has {rows} rows in {table}", node + 1);
        }
    }
    Ok(())
}
