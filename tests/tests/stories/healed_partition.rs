//! After a network fault, the same primary continues with its replicas: no failover, no restart and no rebuild.

use anyhow::{Context, Result, ensure};
use std::time::{Duration, Instant};
use xenon_api::Code;
use xenon_testkit::{Direction, Fault, FirewallRule, Flavor, Reach};
use xenon_tests::client_port::{connect, value};
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, Story, create_on_hosts, options_of, wait_for_report};

const DUMP_THREADS: &str = "information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%'";
/// TCP retransmits after about 13 s, and next after 26 s.
const PARTITION: Duration = Duration::from_secs(14);

#[test]
fn mariadb_primary_continues_after_network_faults() -> Result<()> {
    continues_after_network_faults(Flavor::MariaDb)
}

#[test]
fn nightly_mysql_primary_continues_after_network_faults() -> Result<()> {
    continues_after_network_faults(Flavor::MySql)
}

fn continues_after_network_faults(flavor: Flavor) -> Result<()> {
    let mut options = options_of(flavor, 3)?;
    options.has_client_ports = true;
    create_on_hosts(options, async |cluster| {
        let (story, leader) = Story::quiet_on(cluster).await?;
        story.insert_ids(leader, 0..1).await?;
        story.cluster.wait_for_replication(leader, HEALS).await?;
        let primary = story.cluster.mysqld(leader)?;
        let term = story.cluster.status(leader).await?.view_id;

        silence_idle_replica(&story, leader).await?;
        lose_acknowledgements_of_two_commit_groups(&story, leader).await?;
        let mut story = Story::of(story.cluster).await?;
        story.add_clients(5).await?;
        partition_all_nodes(&story, leader).await?;

        story.cluster.wait_all_following(2, HEALS).await?;
        ensure!(story.cluster.mysqld(leader)?.pid == primary.pid, "the primary was restarted");
        ensure!(story.cluster.status(leader).await?.view_id == term, "there was an election");
        story.end(2, Vec::new()).await.map(drop)
    })
}

/// A firewall forgets one replication connection, and lets new ones pass.
async fn silence_idle_replica(story: &Story, leader: usize) -> Result<()> {
    let network = story.cluster.network().context("no network")?;
    let replica = (leader + 1) % 3;
    story.wait_for_output(leader, &["status"], "HEALTHY").await?;
    let address = story.cluster.node(replica)?.address;
    let query =
        format!("SELECT SUBSTRING_INDEX(HOST, ':', -1) FROM {DUMP_THREADS} AND HOST LIKE '{address}:%'");
    let port = story.cluster.admin(leader).await?.row(&query, STATEMENT_TIMEOUT).await?;
    network.wall(&[FirewallRule { from: leader, to: replica, port }])?;
    let began = Instant::now();

    story.wait_for_status(replica, "it warns", |it| it.warns_of(&[Code::SourceUnreachable])).await?;
    let status = story.wait_for_output(leader, &["status"], "connection is silent").await?;
    ensure!(!status.contains("HEALTHY"), "{status}");
    println!("silence reported after {:.1?}", began.elapsed());
    story.wait_for_status(replica, "the warning ends", |it| !it.warns_of(&[Code::SourceUnreachable])).await?;
    story.insert_ids(leader, 1..2).await?;
    story.wait_for_count(replica, "app.t", 2).await?;
    println!("connection renewed after {:.1?}", began.elapsed());
    network.wall(&[])
}

/// On MariaDB the second group locks the binary log, so that no later transaction can release them.
async fn lose_acknowledgements_of_two_commit_groups(story: &Story, leader: usize) -> Result<()> {
    let network = story.cluster.network().context("no network")?;
    let replicas = [(leader + 1) % 3, (leader + 2) % 3];
    let port = story.cluster.node(leader)?.mysql_port;
    story.cluster.wait_for_replication(leader, HEALS).await?;
    network.wall(&replicas.map(|from| FirewallRule { from, to: leader, port }))?;
    for id in 2..4 {
        let mut client = story.cluster.admin(leader).await?;
        tokio::spawn(async move { client.run(&format!("INSERT INTO app.t VALUES ({id})"), HEALS).await });
        story.wait_for_count(replicas[0], "app.t", id + 1).await?;
    }
    let mut sql = story.cluster.admin(leader).await?;
    for id in sql.rows::<u64>(&format!("SELECT ID FROM {DUMP_THREADS}"), STATEMENT_TIMEOUT).await? {
        sql.run(&format!("KILL {id}"), STATEMENT_TIMEOUT).await?;
    }
    network.wall(&[])?;
    let healed = Instant::now();
    story.wait_for_count(leader, "app.t", 4).await?;
    println!("commits released after {:.1?}", healed.elapsed());
    story.cluster.wait_all_following(2, HEALS).await.map(drop)
}

async fn partition_all_nodes(story: &Story, leader: usize) -> Result<()> {
    let mut idle_sessions = Vec::new();
    for node in story.cluster.nodes() {
        idle_sessions.push(connect(&story.cluster, &node.clients(), false).await?);
    }
    let began = Instant::now();
    let replica = story.strike(Fault::Cut((leader + 1) % 3, Direction::Both, Reach::Nodes)).await?;
    let primary = story.strike(Fault::Cut(leader, Direction::Both, Reach::Nodes)).await?;
    tokio::time::sleep(PARTITION).await;
    let healed = Instant::now();
    story.cluster.heal(primary).await?;
    story.cluster.heal(replica).await?;
    story.wait_for_writes().await?;
    println!("writes returned {:.1?} after the heal", healed.elapsed());
    for session in &mut idle_sessions {
        let rows = value::<u32>(session, "SELECT COUNT(*) FROM t").await.context("an idle session")?;
        ensure!(rows == 4, "{rows} rows");
    }

    let report = wait_for_report(&story.cluster, leader, |it| it.head.outage_at_most_ms.is_some()).await?;
    let reported = Duration::from_secs_f64(report.head.outage_at_most_ms.unwrap_or(0.0) / 1e3);
    println!("reported outage {reported:.1?}, client's gap {:.1?}", story.longest_gap(began));
    ensure!(reported >= PARTITION, "the reported outage is shorter than the partition: {report:?}");
    Ok(())
}
