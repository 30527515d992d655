//! L4: the semi-sync acknowledgement of a replica outside the cluster never replaces that of a voter.

use anyhow::Result;
use std::time::{Duration, Instant};
use xenon_testkit::{Fault, FaultTarget, Flavor, Signal};
use xenon_tests::{COMES_UP, HEALS, STATEMENT_TIMEOUT, Story, options_of, xenoncli};

/// Of as many acknowledgements as there are outside replicas none may be a voter's: commits wait for so many more.
async fn commits_wait_for(story: &Story, leader: usize, count: u32) -> Result<()> {
    let waits = async || {
        let mut sql = story.cluster.admin(leader).await.ok()?;
        let query = "SELECT @@global.rpl_semi_sync_source_wait_for_replica_count";
        (sql.row::<u32>(query, STATEMENT_TIMEOUT).await.ok()? == count).then_some(())
    };
    let what = format!("commits wait for {count} acknowledgement(s)");
    story.cluster.wait_until(HEALS, &what, waits).await.map(drop)
}

/// A server that is no member and replicates from the primary. Gives its node.
async fn add_external_replica(story: &Story, leader: usize, acknowledges: bool) -> Result<usize> {
    // Its agent belongs to no cluster, and leaves its server alone.
    let outside = story.cluster.add_node()?;
    story.cluster.start_agent(outside)?;
    let answers = async || story.cluster.status(outside).await.ok()?.mysql.alive.then_some(());
    story.cluster.wait_until(COMES_UP, "the server of the fourth node answers", answers).await?;
    let (primary, account) = (story.cluster.node(leader)?, story.cluster.accounts().replication);
    let follow = format!(
        "SET GLOBAL rpl_semi_sync_replica_enabled = {acknowledges}; CHANGE REPLICATION SOURCE TO SOURCE_HOST = '{}', SOURCE_PORT = {}, \
         SOURCE_USER = '{}', SOURCE_PASSWORD = '{}', SOURCE_AUTO_POSITION = 1, SOURCE_SSL = 1; START REPLICA",
        primary.address, primary.mysql_port, account.user, account.password
    );
    story.cluster.admin(outside).await?.run(&follow, STATEMENT_TIMEOUT).await?;
    Ok(outside)
}

#[tokio::test(flavor = "multi_thread")]
async fn raises_acknowledgement_count() -> Result<()> {
    let (story, leader) = Story::quiet(3).await?;
    commits_wait_for(&story, leader, 1).await?;
    let began = Instant::now();
    let outside = add_external_replica(&story, leader, true).await?;
    story.warning(leader, "is not a voter of this cluster", began, HEALS).await?;
    commits_wait_for(&story, leader, 2).await?;

    story.cluster.admin(outside).await?.run("STOP REPLICA; RESET REPLICA ALL", STATEMENT_TIMEOUT).await?;
    commits_wait_for(&story, leader, 1).await?;
    story.cluster.end()
}

/// Commits wait for one acknowledgement more than the voters need; where a voter is away that is the outside replica's.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_hung_replica_is_disconnected() -> Result<()> {
    let (story, leader) = Story::quiet(3).await?;
    let outside = add_external_replica(&story, leader, true).await?;
    commits_wait_for(&story, leader, 2).await?;
    let away = story.strike(Fault::Kill((leader + 1) % 3, FaultTarget::Both)).await?;
    let began = Instant::now();
    let hangs = story.cluster.mysqld(outside)?;
    hangs.signal(Signal::STOP)?;
    let mut sql = story.cluster.admin(leader).await?;
    sql.run("CREATE TABLE app.t (id INT PRIMARY KEY)", HEALS).await?;
    story.event(leader, "its connection is ended", began, HEALS).await?;
    println!("a commit ended after {:?}", began.elapsed());
    hangs.signal(Signal::CONT)?;
    drop(away);
    story.cluster.end()
}

/// As change data capture does, too: it must look for the new primary by itself, or somebody points it there.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_binlog_reader_is_reported_after_failover() -> Result<()> {
    let (story, leader) = Story::quiet(3).await?;
    add_external_replica(&story, leader, false).await?;
    let user = story.cluster.accounts().replication.user;
    let noted = async || {
        let said = xenoncli(&story.cluster, leader, &["switchover", "--dry-run"]).ok()?;
        said.contains(&format!("{user}@")).then_some(())
    };
    story.cluster.wait_until(HEALS, "the dry run names it", noted).await?;
    let all_know = async || {
        let knows = |node: usize| {
            let file = story.cluster.node(node).ok()?.meta().join("duties.json");
            std::fs::read_to_string(file).ok()?.contains("\"readers\":[{").then_some(())
        };
        (0..3).all(|node| knows(node).is_some()).then_some(())
    };
    story.cluster.wait_until(HEALS, "every node knows it", all_know).await?;
    let began = Instant::now();
    story.strike(Fault::Kill(leader, FaultTarget::Both)).await?;
    let now = async || {
        let now = story.cluster.wait_for_leader(Duration::ZERO).await.ok()?.value;
        (now != leader).then_some(now)
    };
    let now = story.cluster.wait_until(HEALS, "another one leads", now).await?.value;
    story.warning(now, "read the binary log of the former primary", began, HEALS).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn rewind_names_the_readers_of_the_discarded_transactions() -> Result<()> {
    if xenon_tests::skip_without_rewind_support()? {
        return Ok(());
    }
    let (story, leader) = Story::quiet(3).await?;
    story
        .cluster
        .admin(leader)
        .await?
        .run("CREATE TABLE app.ghosts (id INT PRIMARY KEY)", STATEMENT_TIMEOUT)
        .await?;
    add_external_replica(&story, leader, false).await?;
    let file = story.cluster.node(leader)?.meta().join("duties.json");
    let is_known = async || std::fs::read_to_string(&file).ok().filter(|text| text.contains("own_readers"));
    story.cluster.wait_until(HEALS, "the leader knows its reader", is_known).await?;
    let died = story.die_with_tail(leader, &[&["INSERT INTO app.ghosts VALUES (1)"]]).await?;
    story
        .event(leader, "read the binary log of the crashed primary, and may have received", died.at, HEALS)
        .await?;
    story.cluster.end()
}

/// Commits cannot wait for one more there.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_doctor_reports_error_on_mariadb() -> Result<()> {
    let (story, leader) = Story::begin_with(options_of(Flavor::MariaDb, 3)?, COMES_UP).await?;
    add_external_replica(&story, leader, true).await?;
    story.doctor_error(leader, "is not a voter of this cluster", HEALS).await?;
    story.cluster.end()
}
