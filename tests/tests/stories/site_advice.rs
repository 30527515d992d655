//! I17: the step that `repair` recommends works, beside a lagging standby site and with delayed replicas.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xenon_api::NodeStatus;
use xenon_testkit::{Flavor, LocalCluster, Options};
use xenon_tests::{COMES_UP, HEALS, STATEMENT_TIMEOUT, options_of, wait_for_success, xenoncli};

const ORDERS: u64 = 20;

/// Starts `east` voters and `west` standby members with an empty table. Returns the primary too.
async fn start(flavor: Flavor, east: u32, west: u32) -> Result<(LocalCluster, usize)> {
    let options = options_of(flavor, usize::try_from(east + west)?)?;
    let cluster =
        LocalCluster::create(Options { first_site_nodes: if west > 0 { east } else { 0 }, ..options })?;
    let mut primary = cluster.serve(2 * COMES_UP).await?;
    if west > 0 {
        primary = cluster.wait_for_standby_site(HEALS).await?.value;
    }
    run(&cluster, primary, "CREATE TABLE app.orders (id INT PRIMARY KEY)").await?;
    for node in 0..cluster.nodes().len() {
        wait_for_orders(&cluster, node, 0).await?;
    }
    Ok((cluster, primary))
}

async fn run(cluster: &LocalCluster, node: usize, statements: &str) -> Result<()> {
    cluster.admin(node).await?.run(statements, STATEMENT_TIMEOUT).await
}

async fn wait_for_orders(cluster: &LocalCluster, node: usize, count: u64) -> Result<()> {
    let has_them = async || {
        let found: u64 =
            cluster.admin(node).await?.row("SELECT COUNT(*) FROM app.orders", STATEMENT_TIMEOUT).await?;
        ensure!(found == count, "it has {found}");
        Ok(())
    };
    wait_for_success(cluster, HEALS, &format!("node{} has {count} orders", node + 1), has_them).await
}

async fn wait_for_status(
    cluster: &LocalCluster,
    node: usize,
    what: &str,
    holds: impl Fn(&NodeStatus) -> bool,
) -> Result<NodeStatus> {
    let status = async || cluster.status(node).await.ok().filter(&holds);
    Ok(cluster.wait_until(HEALS, what, status).await?.value)
}

/// Commits the orders, and waits until these replicas have received them.
async fn commit_orders(cluster: &LocalCluster, primary: usize, replicas: &[usize]) -> Result<()> {
    let before = cluster.status(primary).await?.mysql.executed;
    for id in 0..ORDERS {
        run(cluster, primary, &format!("INSERT INTO app.orders VALUES ({id})")).await?;
    }
    let has_all = |status: &NodeStatus| status.mysql.executed.subtract(&before).count() >= ORDERS;
    let executed =
        wait_for_status(cluster, primary, "the status has the orders", has_all).await?.mysql.executed;
    for node in replicas {
        let has_received = |status: &NodeStatus| {
            let retrieved = status.mysql.replication.iter().map(|it| &it.retrieved);
            retrieved.fold(status.mysql.executed.clone(), |all, it| all.union(it)).contains_set(&executed)
        };
        wait_for_status(cluster, *node, "the replica has received the orders", has_received).await?;
    }
    Ok(())
}

async fn delay(cluster: &LocalCluster, node: usize) -> Result<()> {
    cluster.kill_agent(node)?;
    run(cluster, node, "STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 3600; START REPLICA")
        .await?;
    cluster.start_agent(node)?;
    let is_delayed = |status: &NodeStatus| {
        status.leader.is_some()
            && status.mysql.replication.as_ref().is_some_and(|it| it.delay_s.is_some() && it.io_running)
    };
    wait_for_status(cluster, node, "the replica is delayed", is_delayed).await.map(drop)
}

/// Waits until `repair` proposes this action, and returns the JSON of its dry run.
async fn wait_for_step(cluster: &LocalCluster, node: usize, action: &str) -> Result<Value> {
    let proposes = async || {
        let plan: Value =
            serde_json::from_str(&xenoncli(cluster, node, &["repair", "--dry-run", "-o", "json"])?)?;
        ensure!(plan["step"]["command"]["action"] == action, "{plan}");
        Ok(plan)
    };
    let plan = wait_for_success(cluster, HEALS, "repair proposes the step", proposes).await?;
    println!("{}", xenoncli(cluster, node, &["repair", "--dry-run"])?);
    Ok(plan)
}

async fn expect_all_orders(cluster: &LocalCluster, nodes: &[usize]) -> Result<()> {
    let primary = cluster.wait_for_leader(HEALS).await?.value;
    run(cluster, primary, &format!("INSERT INTO app.orders VALUES ({ORDERS})")).await?;
    for node in nodes {
        wait_for_orders(cluster, *node, ORDERS + 1).await?;
    }
    Ok(())
}

async fn last_voter_is_ahead_of_the_standby(flavor: Flavor) -> Result<()> {
    let (cluster, primary) = start(flavor, 3, 2).await?;
    let west = [3, 4];
    for node in west {
        cluster.kill_agent(node)?;
        run(&cluster, node, "STOP REPLICA IO_THREAD").await?;
    }
    let survivor = (primary + 1) % 3;
    commit_orders(&cluster, primary, &[survivor]).await?;
    cluster.kill_node((primary + 2) % 3)?;
    cluster.kill_node(primary)?;
    west.into_iter().try_for_each(|node| cluster.start_agent(node))?;

    let plan = wait_for_step(&cluster, west[0], "force-majority").await?;
    let name = cluster.node(survivor)?.endpoint;
    ensure!(plan["confirm"] == name && plan["choices"].as_array().map(Vec::len) == Some(1), "{plan}");
    let refusal = xenoncli(&cluster, west[0], &["repair", "--confirm", "west"]).err().context("west lags")?;
    ensure!(refusal.to_string().contains("has more recent data"), "{refusal}");
    xenoncli(&cluster, west[0], &["repair", "--confirm", &name])?;
    expect_all_orders(&cluster, &[survivor, west[0], west[1]]).await?;
    cluster.end()
}

/// One standby member restarts after the loss, so both of its replication threads are stopped.
async fn delayed_standby_is_promoted(flavor: Flavor) -> Result<()> {
    let (cluster, primary) = start(flavor, 1, 2).await?;
    let west = [1, 2];
    for node in west {
        delay(&cluster, node).await?;
    }
    commit_orders(&cluster, primary, &west).await?;
    let status = xenoncli(&cluster, primary, &["status"]).unwrap_or_else(|error| error.to_string());
    ensure!(status.contains("delayed by 60 min") && !status.contains("has everything"), "{status}");
    cluster.kill_node(primary)?;
    cluster.kill_node(west[0])?;
    cluster.start_agent(west[0])?;
    cluster.kill_agent(west[1])?;
    cluster.start_agent(west[1])?;
    for node in west {
        wait_for_status(&cluster, node, "the server answers", |status| status.mysql.alive).await?;
    }

    let losses = wait_for_step(&cluster, west[0], "promote-site").await?["losses"].to_string();
    ensure!(losses.contains("the delay of") && losses.contains("has the commits up to about"), "{losses}");
    println!("{}", xenoncli(&cluster, west[0], &["site", "promote", "west", "--confirm", "west"])?);
    expect_all_orders(&cluster, &west).await?;
    cluster.end()
}

async fn delayed_voters_elect_a_primary(flavor: Flavor) -> Result<()> {
    let (cluster, primary) = start(flavor, 3, 0).await?;
    let replicas = [(primary + 1) % 3, (primary + 2) % 3];
    for node in replicas {
        delay(&cluster, node).await?;
    }
    commit_orders(&cluster, primary, &replicas).await?;
    cluster.kill_node(primary)?;

    let plan = wait_for_step(&cluster, replicas[0], "end-delay").await?;
    println!("{}", xenoncli(&cluster, replicas[0], &["repair", "--yes"])?);
    let elected = cluster.wait_for_leader(HEALS).await?.value;
    ensure!(plan["step"]["node"] == cluster.node(elected)?.endpoint, "{plan}");
    expect_all_orders(&cluster, &[elected]).await?;
    cluster.end()
}

/// G2.5, C1.6: a server without its agent blocks the move. A lost host does not, even as one of two voters.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_mariadb_pair_moves_without_its_replica() -> Result<()> {
    let (cluster, primary) = start(Flavor::MariaDb, 2, 2).await?;
    cluster.kill_agent(1 - primary)?;
    wait_for_status(&cluster, primary, "the agent is missed", |status| !status.agents_down.is_empty())
        .await?;
    let refusal = xenoncli(&cluster, primary, &["switchover", "--site", "west"]).err().context("it moved")?;
    ensure!(refusal.to_string().contains("may go on acknowledging"), "{refusal}");

    cluster.kill_node(1 - primary)?;
    commit_orders(&cluster, primary, &[2, 3]).await?;
    xenoncli(&cluster, primary, &["switchover", "--site", "west", "--wait", "60"])?;
    expect_all_orders(&cluster, &[primary, 2, 3]).await?;
    cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mysql_last_voter_is_ahead_of_the_standby() -> Result<()> {
    last_voter_is_ahead_of_the_standby(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mariadb_last_voter_is_ahead_of_the_standby() -> Result<()> {
    last_voter_is_ahead_of_the_standby(Flavor::MariaDb).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mysql_delayed_standby_is_promoted() -> Result<()> {
    delayed_standby_is_promoted(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mariadb_delayed_standby_is_promoted() -> Result<()> {
    delayed_standby_is_promoted(Flavor::MariaDb).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mysql_delayed_voters_elect_a_primary() -> Result<()> {
    delayed_voters_elect_a_primary(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mariadb_delayed_voters_elect_a_primary() -> Result<()> {
    delayed_voters_elect_a_primary(Flavor::MariaDb).await
}
