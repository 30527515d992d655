//! Runs the manual's commands that restore an encrypted store with standard tools.

use super::mariadb_options;
use super::shop::Shop;
use anyhow::{Context, Result, ensure};
use std::fs::{self, File};
use std::path::Path;
use tokio::process::Command;
use xenon_testkit::{Flavor, Options};
use xenon_tests::archive::{self, Store};
use xenon_tests::{REBUILT, options, wait_for_success};

const PAGE: &str = include_str!("../../../../docs/reference/archive-format.md");
const SCRIPT: &str = include_str!("../../../../docs/samples/extract-store.py");
const SELECT: &str =
    r#""$CLIENT" --defaults-file="$LOGIN" --host=localhost --protocol=socket --socket=restored/socket -NBe"#;

#[tokio::test(flavor = "multi_thread")]
async fn restores_with_standard_tools_on_mariadb() -> Result<()> {
    let options = mariadb_options(1)?;
    Box::pin(restores(options)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_restores_with_standard_tools() -> Result<()> {
    Box::pin(restores(options(1)?)).await
}

async fn restores(options: Options) -> Result<()> {
    xenon_skip::require("python-modules");
    let store = Store::directory()?.encrypted()?;
    let mut shop = Shop::start(options, &store).await?;
    for _ in 0..2 {
        shop.add_orders().await?;
        archive::mark(&shop.cluster).await?;
    }
    shop.cluster.kill_node(0)?;

    let (dir, base) = (tempfile::tempdir()?, shop.cluster.base());
    fs::write(dir.path().join("extract-store.py"), SCRIPT)?;
    let run = async |script: &str| {
        let output =
            tokio::time::timeout(REBUILT, shell(&shop, &store, dir.path(), script)?.output()).await??;
        ensure!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    };
    run(block("/usr/bin/python3 ")?).await?;
    let start = block("mysqld ")?.replacen("mysqld", &format!("exec '{}'", base.mysqld.display()), 1);
    let log = dir.path().join("server.log");
    let mut server = shell(&shop, &store, dir.path(), &start)?.stderr(File::create(&log)?).spawn()?;
    let answers = async || run(&format!("{SELECT} 'SELECT 1'")).await;
    let started = wait_for_success(&shop.cluster, REBUILT, "the restored server answers", answers).await;
    started.with_context(|| fs::read_to_string(log).unwrap_or_default())?;
    run(block(if base.flavor == Flavor::MariaDb { "mariadb-binlog " } else { "mysqlbinlog " })?).await?;

    let rows = run(&format!("{SELECT} 'SELECT id FROM app.orders ORDER BY id'")).await?;
    ensure!(rows.lines().map(str::parse).collect::<Result<Vec<u64>, _>>()? == shop.orders, "restored {rows}");
    Ok(server.kill().await?)
}

fn block(start: &str) -> Result<&'static str> {
    let mut blocks = PAGE.split("```").filter_map(|block| block.strip_prefix("sh\n"));
    blocks.find(|block| block.starts_with(start)).with_context(|| format!("the page has no command {start}"))
}

fn shell(shop: &Shop, store: &Store, dir: &Path, script: &str) -> Result<Command> {
    let (base, mut command) = (shop.cluster.base(), Command::new("bash"));
    // Only root can log in through the socket. It has the administrator's password.
    let login = dir.join("login.cnf");
    fs::write(&login, fs::read_to_string(shop.cluster.node(0)?.admin_login())? + "\nuser=root\n")?;
    command
        .args(["-euo", "pipefail", "-c", script])
        .current_dir(dir)
        .env("PATH", format!("{}/bin:/usr/bin:/bin", base.dir.display()))
        .env("CLIENT", base.client("mysql"))
        .env("LOGIN", login)
        .env("STORE", &store.url)
        .env("KEY_FILE", store.key_file())
        .kill_on_drop(true);
    Ok(command)
}
