//! Scheduled events and channels from other systems at a change of primary.

use anyhow::{Result, ensure};
use xenon_testkit::Flavor;
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, Story, options_of};

async fn wait_for_other_primary(story: &Story, old: usize) -> Result<usize> {
    let found = async || story.cluster.leader().await.filter(|leader| *leader != old);
    Ok(story.cluster.wait_until(HEALS, "the primary changes", found).await?.value)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_created_just_before_a_planned_handover_runs_afterwards() -> Result<()> {
    const ENABLED: &str = "information_schema.EVENTS WHERE EVENT_SCHEMA = 'app' AND STATUS = 'ENABLED'";
    let create = |name| format!("CREATE EVENT app.{name} ON SCHEDULE EVERY 1 DAY DO DO 1");
    let (story, first) = Story::quiet(3).await?;
    let second = (first + 1) % 3;
    story.run_on(first, &create("one")).await?;
    story.hand_over(first, second).await?;
    story.wait_for_count(second, ENABLED, 1).await?;

    story.run_on(second, &create("two")).await?;
    story.hand_over(second, first).await?;
    story.wait_for_count(first, ENABLED, 2).await?;

    story.run_on(first, &create("three")).await?;
    story.cluster.stop_agent(first, HEALS)?;
    story.wait_for_count(wait_for_other_primary(&story, first).await?, ENABLED, 3).await?;
    story.cluster.end()
}

/// Kills the primary's agent while it replicates from another system. With `is_busy`, a row arrives before the agent
/// returns, and its commit waits. Otherwise rows arrive only afterwards.
async fn rejoins_without_a_copy(is_busy: bool) -> Result<()> {
    let cluster = xenon_testkit::LocalCluster::create(options_of(Flavor::MySql, 3)?)?;
    let (story, old) = Story::quiet_on(cluster).await?;
    let cluster = &story.cluster;
    let outside = cluster.add_node()?;
    cluster.start_agent(outside)?;
    story.wait_for_status(outside, "its server answers", |status| status.mysql.alive).await?;
    cluster.kill_agent(outside)?;
    story.run_on(outside, "SET GLOBAL read_only = 0").await?;
    let (source, account) = (cluster.node(outside)?, cluster.accounts().replication);
    let user = format!("'{}'@'%'", account.user);
    let create = format!(
        "SET sql_log_bin = 0; CREATE USER {user} IDENTIFIED BY '{}'; GRANT REPLICATION SLAVE ON *.* TO {user}",
        account.password
    );
    story.run_on(outside, &create).await?;
    let follow = format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '{}', SOURCE_PORT = {}, SOURCE_USER = '{}', SOURCE_PASSWORD = '{}', \
         SOURCE_AUTO_POSITION = 1, SOURCE_SSL = 1 FOR CHANNEL 'legacy'; START REPLICA FOR CHANNEL 'legacy'",
        source.address, source.mysql_port, account.user, account.password
    );
    story.run_on(old, &follow).await?;
    story.insert_ids(outside, 0..5).await?;
    story.wait_for_count((old + 1) % 3, "app.t", 5).await?;

    cluster.kill_agent(old)?;
    let new = wait_for_other_primary(&story, old).await?;
    if is_busy {
        story.wait_for_status(new, "it has a replica", |status| status.takes_writes()).await?;
        story.insert_ids(outside, 5..10).await?;
        let waiting = "performance_schema.threads WHERE PROCESSLIST_STATE LIKE 'Waiting for semi-sync ACK%'";
        story.wait_for_count(old, waiting, 1).await?;
    }
    cluster.start_agent(old)?;
    story.run_on(new, "INSERT INTO app.t VALUES (100)").await?;
    story.wait_for_count(old, "app.t WHERE id = 100", 1).await?;
    let applier = "SELECT CAST(SERVICE_STATE AS CHAR) FROM performance_schema.replication_applier_status \
                   WHERE CHANNEL_NAME = 'legacy'";
    let status = cluster.status(old).await?;
    ensure!(status.job.is_none() && status.errant.is_empty(), "{status:#?}");
    let state: String = cluster.admin(old).await?.row(applier, STATEMENT_TIMEOUT).await?;
    ensure!(state == "OFF", "the channel is {state}");
    story.wait_for_count(old, "app.t", 6).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deposed_primary_with_a_busy_channel_is_rewound() -> Result<()> {
    if xenon_tests::skip_without_rewind_support()? {
        return Ok(());
    }
    rejoins_without_a_copy(true).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_deposed_primary_stops_its_idle_channel() -> Result<()> {
    rejoins_without_a_copy(false).await
}
