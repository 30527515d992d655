//! L7: somebody else's wrong passwords for the replication account.

use anyhow::{Result, ensure};
use std::time::{Duration, Instant};
use xenon_testkit::{Account, Flavor, Sql};
use xenon_tests::{COMES_UP, HEALS, Story, options_of};

/// A closed primary hands over within about ten seconds.
const OBSERVED: Duration = Duration::from_secs(30);

/// Uses wrong passwords all at once, because a correct login in between resets the server's count.
async fn guess_passwords(story: &Story, node: usize) -> Result<()> {
    let node = story.cluster.node(node)?;
    let account = Account { password: "wrong".to_owned(), ..story.cluster.accounts().replication };
    let mut logins = tokio::task::JoinSet::new();
    for _ in 0..12 {
        let node = node.clone();
        let account = account.clone();
        logins.spawn(async move { Sql::connect(&node, &account).await.is_err() });
    }
    ensure!(logins.join_all().await.into_iter().all(|is_refused| is_refused));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_delayed_logins_cause_no_handover() -> Result<()> {
    let mut options = options_of(Flavor::MySql, 3)?;
    let lines = [
        "plugin-load-add=connection_control.so",
        "loose-connection-control-failed-connections-threshold=5",
        "loose-connection-control-min-connection-delay=60000",
    ];
    options.server_lines.extend(lines.map(str::to_owned));
    let (story, primary) = Story::begin_with(options, COMES_UP).await?;
    let term = story.cluster.status(primary).await?.view_id;
    let began = Instant::now();
    guess_passwords(&story, primary).await?;
    story.warning((primary + 1) % 3, "connection_control", began, HEALS).await?;
    tokio::time::sleep_until((began + OBSERVED).into()).await;
    ensure!(story.cluster.status(primary).await?.view_id == term, "the primary has changed");
    story.wait_for_writes().await?;
    story.run_on(primary, "SET GLOBAL connection_control_failed_connections_threshold = 0").await?;
    story.end(2, Vec::new()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mariadb_unblocks_the_account_on_every_node() -> Result<()> {
    let mut options = options_of(Flavor::MariaDb, 3)?;
    options.server_lines.push("max-password-errors=5".to_owned());
    let (story, primary) = Story::begin_with(options, COMES_UP).await?;
    let account = story.cluster.accounts().replication;
    let began = Instant::now();
    for node in 0..3 {
        guess_passwords(&story, node).await?;
    }
    for index in 0..3 {
        story.event(index, "unlocked", began, HEALS).await?;
        let node = story.cluster.node(index)?;
        let logs_in = async || Sql::connect(&node, &account).await.ok();
        story.cluster.wait_until(HEALS, "the account logs in", logs_in).await?;
    }
    ensure!(story.cluster.leader().await == Some(primary));
    story.end(2, Vec::new()).await.map(drop)
}
