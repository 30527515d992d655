//! W4: failures after the copy is in place. The rebuild reports the reason, keeps the old data and does not block
//! other rebuilds.

use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::time::{Duration, Instant};
use xenon_api::{JobPhase, JobState, JobStatus};
use xenon_election::Rejoin;
use xenon_testkit::{Damage, Fault, Sql, Volume};
use xenon_tests::{COMES_UP, HEALS, REBUILT, STATEMENT_TIMEOUT, Story, options, skip_without_pause_support};

/// It is given up after a minute.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(100);

/// It is over with this reason; the copy stays, and the old data, too.
async fn expect_failure(story: &Story, node: usize, why: &str) -> Result<()> {
    let at = Instant::now();
    let over = |job: &JobStatus| !job.is_active();
    let job = story.job(node, "it is over", FAILURE_TIMEOUT, over).await?;
    println!("{:.0} s: {}", at.elapsed().as_secs_f64(), job.last_error);
    ensure!(job.state == JobState::Failed && job.phase == JobPhase::Follow && job.tries == 1, "{job:#?}");
    ensure!(job.last_error.contains(why), "{}", job.last_error);
    let kept = job.last_error.split_once("is kept in ").and_then(|(_, rest)| rest.split_once(": "));
    let kept = std::path::PathBuf::from(kept.map_or("", |(dir, _)| dir));
    ensure!(kept.join("ibdata1").exists(), "{}", job.last_error);
    std::fs::remove_dir_all(kept)?;
    Ok(())
}

async fn run(sql: &mut Sql, statements: &[&str]) -> Result<()> {
    for statement in statements {
        sql.run(statement, STATEMENT_TIMEOUT).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_fails_when_replication_login_is_denied() -> Result<()> {
    if skip_without_pause_support() {
        return Ok(());
    }
    let (story, leader) = Story::begin(3).await?;
    story.rejoin(Rejoin::Ask).await?;
    let (node, other) = ((leader + 1) % 3, (leader + 2) % 3);
    story.pause_at(node, "start")?;
    story.begin_rebuild(node, None).await?;
    story.wait_for_pause(node, "start").await?;
    // Somebody wants certificates that no agent has; a password would be mended. Who is connected stays so.
    let account = story.cluster.accounts().replication;
    let require = |what: &str| format!("ALTER USER '{}' REQUIRE {what}", account.user);
    let mut primary = story.cluster.admin(leader).await?;
    run(&mut primary, &[&require("SUBJECT '/CN=somebody'")]).await?;
    let at = Instant::now();
    story.pause_at(node, "")?;
    story.warning(node, "the receiver cannot connect", at, HEALS).await?;
    expect_failure(&story, node, "Access denied").await?;
    // It follows as soon as it is let in, and then another node's turn comes.
    run(&mut primary, &[&require("NONE")]).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    story.begin_rebuild(other, None).await?;
    story.rebuilt(other, REBUILT).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_fails_when_applier_stops() -> Result<()> {
    if skip_without_pause_support() {
        return Ok(());
    }
    let (story, leader) = Story::begin(3).await?;
    story.rejoin(Rejoin::Ask).await?;
    let node = (leader + 1) % 3;
    story.pause_at(node, "follow")?;
    story.begin_rebuild(node, None).await?;
    story.wait_for_pause(node, "follow").await?;
    // What the copy has, and its binlog does not know.
    let mut here = story.cluster.admin(node).await?;
    let unseen = ["SET sql_log_bin = 0", "SET GLOBAL super_read_only = 0"];
    run(&mut here, &unseen).await?;
    run(&mut here, &["CREATE TABLE app.in_the_way (id INT)", "SET GLOBAL super_read_only = 1"]).await?;
    let mut primary = story.cluster.admin(leader).await?;
    run(&mut primary, &["CREATE TABLE app.in_the_way (id INT PRIMARY KEY)"]).await?;
    story.warning(node, "the applier has stopped", Instant::now(), HEALS).await?;
    story.pause_at(node, "")?;
    expect_failure(&story, node, "the applier has stopped on the copy").await?;
    run(&mut here, &["SET GLOBAL super_read_only = 0", "DROP TABLE app.in_the_way"]).await?;
    run(&mut here, &["SET GLOBAL super_read_only = 1"]).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    story.begin_rebuild(node, None).await?;
    story.rebuilt(node, REBUILT).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// W3: what only the old data has goes nowhere before it is kept elsewhere.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_keeps_old_data_when_quarantine_disk_is_full() -> Result<()> {
    if skip_without_pause_support() {
        return Ok(());
    }
    if std::fs::File::options().write(true).open("/dev/loop-control").is_err() {
        xenon_skip::unsupported("separate disks need root and loop devices");
        return Ok(());
    }
    let mut options = options(3)?;
    options.disks = vec![Volume::Record];
    let (mut story, leader) = Story::begin_with(options, COMES_UP).await?;
    story.rejoin(Rejoin::Ask).await?;
    let node = (leader + 1) % 3;
    story.make_invalid(node).await?;
    story.pause_at(node, "clean")?;
    story.begin_rebuild(node, None).await?;
    story.wait_for_pause(node, "clean").await?;
    let struck = story.strike(Fault::Disk(node, Volume::Record, Damage::Full)).await?;
    story.pause_at(node, "")?;
    let job = story.rebuilt(node, REBUILT).await?;
    let said = job.lines.last().cloned().unwrap_or_default();
    println!("{said}");
    let kept = said.split_once("is kept whole in ").and_then(|(_, rest)| rest.split_once(", since "));
    let (kept, why) = kept.context("the old data is kept")?;
    ensure!(why.contains("No space left") && Path::new(kept).join("ibdata1").exists(), "{said}");
    story.heal(struck).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}
