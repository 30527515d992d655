//! L6: the agent detects and reports a data directory that is moved or deleted under a running server.

use anyhow::Result;
use xenon_testkit::{Fault, Signal};
use xenon_tests::{HEALS, OUTAGE_TIMEOUT, REBUILT, Story};

#[tokio::test(flavor = "multi_thread")]
async fn nightly_reports_moved_directory_on_primary() -> Result<()> {
    let (mut story, leader) = Story::begin(3).await?;
    let struck = story.strike(Fault::DataMoved(leader)).await?;
    let at = struck.at;
    story.event(leader, "was moved to", at, HEALS).await?;
    story.taken_over(at, OUTAGE_TIMEOUT).await?;
    story.unfit(leader, "its data directory", at, HEALS).await?;
    story.heal(struck).await?;
    story.wait_for_step_down(leader, HEALS).await?;
    story.end_with_returned(leader).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn replica_with_deleted_directory_stops_acknowledging() -> Result<()> {
    // Quiet: with something to write, the server itself soon ends for want of its files (seen on 9.7.4, exit code 2). It may do
    // so all the same when a session needs its first temporary table, and is then not started without data.
    let (mut story, leader) = Story::quiet(3).await?;
    let replica = (leader + 1) % 3;
    let struck = story.strike(Fault::DataDeleted(replica)).await?;
    let at = struck.at;
    story.event(replica, "was deleted", at, HEALS).await?;
    story.unfit(replica, "its data directory", at, HEALS).await?;
    let what = "a voter whose data is lost acknowledges nothing";
    let acknowledges = async || {
        let status = story.cluster.status(replica).await.ok()?;
        (!status.mysql.alive || status.mysql.semi_sync_replica == Some(false)).then_some(())
    };
    story.cluster.wait_until(HEALS, what, acknowledges).await?;
    story.heal(struck).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    story.cluster.end()
}

/// InnoDB then looks for its redo logs once a second, for ever. A stopped process stands for that, at any moment.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_detects_deletion_during_startup() -> Result<()> {
    let (story, leader) = Story::quiet(3).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    let replica = (leader + 1) % 3;
    let (node, old) = (story.cluster.node(replica)?, story.cluster.mysqld(replica)?);
    old.signal(Signal::KILL)?;
    let starts = async || {
        let new = node.mysqld().filter(|new| new.pid != old.pid)?;
        (std::fs::read_link(format!("/proc/{}/cwd", new.pid)).ok()? == node.data()).then_some(new)
    };
    story
        .cluster
        .wait_until(HEALS, "the next one works in the directory", starts)
        .await?
        .value
        .signal(Signal::STOP)?;
    let at = story.strike(Fault::DataDeleted(replica)).await?.at;
    story.event(replica, "was deleted", at, HEALS).await?;
    story.job(replica, "it is being rebuilt", HEALS, |_| true).await?;
    story.rebuilt(replica, REBUILT).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    story.cluster.end()
}
