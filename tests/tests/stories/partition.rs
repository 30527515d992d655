//! Network partitions, including one-way partitions.

use anyhow::{Result, ensure};
use std::time::Duration;
use xenon_testkit::{Direction, Fault, Flavor, Reach};
use xenon_tests::{
    HEALS, OUTAGE_TIMEOUT, STATEMENT_TIMEOUT, Story, create_on_hosts, on_hosts, options_of, wait_for_success,
};

/// The primary is cut off while clients still reach it: it is the one that could go on alone.
fn primary(way: Direction, reach: Reach) -> Result<()> {
    on_hosts(3, async move |mut story, leader| {
        let struck = story.strike(Fault::Cut(leader, way, reach)).await?;
        story.taken_over(struck.at, OUTAGE_TIMEOUT).await?;
        story.wait_for_writes().await?;
        story.heal(struck).await?;
        story.wait_for_step_down(leader, HEALS).await?;
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

#[test]
fn replaces_primary_that_only_clients_reach() -> Result<()> {
    primary(Direction::Both, Reach::Nodes)
}

#[test]
fn nightly_replaces_isolated_primary() -> Result<()> {
    primary(Direction::Both, Reach::Everybody)
}

#[test]
fn nightly_replaces_primary_without_incoming_traffic() -> Result<()> {
    primary(Direction::Incoming, Reach::Nodes)
}

#[test]
fn nightly_replaces_primary_without_outgoing_traffic() -> Result<()> {
    primary(Direction::Outgoing, Reach::Nodes)
}

/// The commits that wait for their acknowledgement fill the pool, so the fence must bypass it.
#[test]
fn fences_primary_whose_commits_fill_its_thread_pool() -> Result<()> {
    let mut options = options_of(Flavor::MariaDb, 3)?;
    let pool = ["thread-handling=pool-of-threads", "thread-pool-size=1", "extra-port=3307"];
    options.server_lines.extend(pool.map(str::to_owned));
    create_on_hosts(options, async |cluster| {
        let (story, leader) = Story::quiet_on(cluster).await?;
        story.insert_ids(leader, 0..1).await?;
        let mut clients = Vec::new();
        for _ in 0..12 {
            clients.push(story.cluster.admin(leader).await?);
        }
        // The pool then starts no further thread during this test.
        story
            .run_on(leader, "SET GLOBAL thread_pool_stall_limit = 600000, thread_pool_max_threads = 1")
            .await?;
        let struck = story.strike(Fault::Cut(leader, Direction::Both, Reach::Nodes)).await?;
        for (id, mut client) in (1..).zip(clients) {
            tokio::spawn(async move { client.run(&format!("INSERT INTO app.t VALUES ({id})"), HEALS).await });
        }

        let log = story.cluster.node(leader)?.agent_log();
        let is_offline = async || {
            let lines = std::fs::read_to_string(&log).ok()?;
            lines.contains("no client may write while its commits drain").then_some(())
        };
        story.cluster.wait_until(HEALS, "the old primary turns its clients away", is_offline).await?;
        story.cluster.heal(struck).await?;
        story.cluster.end()
    })
}

/// If the connection were still open when the replica reconnects, an idle MariaDB primary would block new connections.
#[test]
fn nightly_mariadb_primary_closes_its_connection_to_a_lost_replica() -> Result<()> {
    const READERS: &str = "FROM information_schema.PROCESSLIST WHERE COMMAND = 'Binlog Dump'";
    create_on_hosts(options_of(Flavor::MariaDb, 3)?, async |cluster| {
        let (story, leader) = Story::quiet_on(cluster).await?;
        let cluster = &story.cluster;
        story.insert_ids(leader, 0..1).await?;
        let newest_of = async |count: u32| -> Result<u64> {
            let sql = format!("SELECT COUNT(*), IFNULL(MAX(ID), 0) {READERS}");
            let mut session = cluster.admin(leader).await?;
            let (found, newest): (u32, u64) = session.row(&sql, STATEMENT_TIMEOUT).await?;
            ensure!(found == count, "{found} replicas are connected");
            Ok(newest)
        };
        let before =
            wait_for_success(cluster, HEALS, "both replicas connect", async || newest_of(2).await).await?;

        let struck = cluster.strike(Fault::Cut((leader + 1) % 3, Direction::Both, Reach::Everybody)).await?;
        let kept =
            wait_for_success(cluster, HEALS, "one connection is closed", async || newest_of(1).await).await?;
        ensure!(kept <= before, "the healthy replica was disconnected too");

        cluster.heal(struck).await?;
        wait_for_success(cluster, HEALS, "the replica reconnects", async || newest_of(2).await).await?;
        story.insert_ids(leader, 1..2).await?;
        story.cluster.end()
    })
}

/// A replica is cut off, and nobody notices: not when it goes, and not when it comes back.
fn replica(way: Direction) -> Result<()> {
    on_hosts(3, async move |mut story, leader| {
        let replica = (leader + 1) % 3;
        let term = story.cluster.status(leader).await?.view_id;
        let struck = story.strike(Fault::Cut(replica, way, Reach::Everybody)).await?;
        let begun = struck.at;
        // Wait longer than the election timeout. Only the pre-vote keeps the replica from starting an election (V1).
        let silent = "the replica hears no leader";
        story
            .cluster
            .wait_until(HEALS, silent, async || {
                let statuses = story.cluster.statuses().await;
                let unheard = statuses.get(replica)?.is_none();
                (unheard && begun.elapsed() > Duration::from_secs(4)).then_some(())
            })
            .await?;
        story.wait_for_writes().await?;
        story.heal(struck).await?;
        story.cluster.wait_all_following(2, HEALS).await?;
        story.wait_for_writes().await?;
        let status = story.cluster.status(leader).await?;
        ensure!(status.view_id == term && status.leads(), "there was an election: {status:?}");
        if let Some(gap) = story.longest_gap(begun) {
            println!("longest gap: {:.1} ms", gap.as_secs_f64() * 1e3);
        }
        story.end(2, Vec::new()).await?;
        Ok(())
    })
}

#[test]
fn nightly_isolated_replica_causes_no_election() -> Result<()> {
    replica(Direction::Both)
}

#[test]
fn nightly_replica_without_outgoing_traffic_causes_no_election() -> Result<()> {
    replica(Direction::Outgoing)
}

#[test]
fn nightly_recovers_from_temporary_quorum_loss() -> Result<()> {
    on_hosts(3, async |mut story, leader| {
        let others: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
        let mut struck = Vec::new();
        for other in &others {
            struck.push(story.strike(Fault::Cut(*other, Direction::Both, Reach::Everybody)).await?);
        }
        // Nobody acknowledges alone, and the one that led says so.
        story.wait_for_step_down(leader, HEALS).await?;
        let lost = struck.first().map(|struck| struck.at);
        for struck in struck {
            story.heal(struck).await?;
        }
        let healed = std::time::Instant::now();
        story.wait_for_writes().await?;
        println!("served {:.1} s after the network was back", healed.elapsed().as_secs_f64());
        if let Some(gap) = lost.and_then(|at| story.longest_gap(at)) {
            println!("longest gap: {:.1} ms", gap.as_secs_f64() * 1e3);
        }
        story.end_with_returned(leader).await?;
        Ok(())
    })
}
