//! Active Record holds its migration lock on one connection and migrates on another. A process that has lost the lock
//! must not continue, because a second process may already run the same migration.

use super::stage::{SWITCHOVERS, Stage};
use anyhow::{Context, Result, bail};
use std::process::{Output, Stdio};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Child;
use tokio::time::timeout;
use xenon_testkit::Flavor;
use xenon_tests::HEALS;

/// Every switchover waits this long for the paused migration's lock.
const SHORT_DRAIN: Duration = Duration::from_millis(500);

#[tokio::test(flavor = "multi_thread")]
async fn nightly_migrations_run_once_on_mysql() -> Result<()> {
    Box::pin(run_migrations(Flavor::MySql)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_migrations_run_once_on_mariadb() -> Result<()> {
    Box::pin(run_migrations(Flavor::MariaDb)).await
}

async fn run_migrations(flavor: Flavor) -> Result<()> {
    xenon_skip::require("active-record");
    let stage = Stage::begin(flavor, SHORT_DRAIN).await?;
    stage.run("CREATE TABLE app.prices (id INT PRIMARY KEY, amount BIGINT)").await?;
    let mut failures = Vec::new();
    for version in 1..=SWITCHOVERS {
        let failure = migrate_across(&stage, version, stage.switch_over()).await?;
        failures.extend(failure.map(|failure| format!("switchover {version}: {failure}")));
    }
    let failure = migrate_across(&stage, SWITCHOVERS + 1, stage.crash()).await?;
    failures.extend(failure.map(|failure| format!("crash: {failure}")));
    stage.end(&failures).await
}

/// Starts one migration before and after a disruption, and lets both processes continue. Describes a wrong result.
async fn migrate_across(
    stage: &Stage,
    version: usize,
    disruption: impl Future<Output = Result<()>>,
) -> Result<Option<String>> {
    stage.run("REPLACE INTO app.prices VALUES (1, 5)").await?;
    // The primary moves by one node in each round, so these ports take every role in turn.
    let first = Migration::start(stage, 0, version).await?;
    Box::pin(disruption).await?;
    let second = Migration::start(stage, 1, version).await?;
    let first = first.finish().await?;
    let second = second.finish().await?;
    let amount: u64 = stage.admin().await?.row("SELECT amount FROM app.prices", HEALS).await?;
    if amount == 500 && !first.status.success() && second.status.success() {
        return Ok(None);
    }
    Ok(Some(format!("5 became {amount}; first process: {}; second: {}", outcome(&first), outcome(&second))))
}

fn outcome(output: &Output) -> String {
    let errors = String::from_utf8_lossy(&output.stderr);
    format!("{} {}", output.status, errors.lines().next().unwrap_or_default())
}

/// A process that has taken the migration lock, and waits before its `UPDATE`.
struct Migration(Child);

impl Migration {
    async fn start(stage: &Stage, node: usize, version: usize) -> Result<Self> {
        let mut command = stage.interpreter("ruby", node, "app")?;
        command.args(["active_record/migrate.rb", &version.to_string()]);
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let mut lines = BufReader::new(child.stdout.as_mut().context("a pipe")?).lines();
        let line = timeout(HEALS, lines.next_line()).await.context("the migration does not begin")??;
        if line.as_deref() != Some("paused") {
            let output = timeout(HEALS, child.wait_with_output()).await??;
            bail!("migration {version} did not begin: {}", String::from_utf8_lossy(&output.stderr));
        }
        Ok(Self(child))
    }

    async fn finish(mut self) -> Result<Output> {
        self.0.stdin.as_mut().context("a pipe")?.write_all(b"\n").await?;
        Ok(timeout(HEALS, self.0.wait_with_output()).await.context("the migration does not end")??)
    }
}
