//! Flow control under a load that the replicas cannot apply at full speed.

use anyhow::Result;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval};
use xenon_api::{FlowStatus, Request};
use xenon_testkit::{Flavor, LocalCluster, Sql};
use xenon_tests::{COMES_UP, Story, http, options_of};

const TIMEOUT: Duration = Duration::from_secs(90);
/// Logged as a statement, this takes 60 ms on replicas and no time on the primary, whatever the speed of the machine.
const WRITE: &str = "UPDATE app.counter SET n = n + 1 + SLEEP(0.06 * @@global.read_only) WHERE id = 1";
/// At this rate, holding commits for the permitted share of time is enough.
const WRITE_INTERVAL: Duration = Duration::from_millis(48);
/// The same for 500 rows.
const BATCH: &str =
    "UPDATE app.counter SET n = n + 1 + IF(id = 2, SLEEP(0.06 * @@global.read_only), 0) WHERE id > 1";
/// A rate that only a client port can slow down enough.
const BATCH_INTERVAL: Duration = Duration::from_millis(20);

/// Starts a client that overloads the replicas until the primary refuses a write.
async fn start_load(cluster: &LocalCluster, primary: usize) -> Result<JoinHandle<()>> {
    let node = cluster.node(primary)?;
    repeat(cluster, primary, (node.address, node.mysql_port).into(), WRITE, WRITE_INTERVAL).await
}

async fn repeat(
    cluster: &LocalCluster,
    primary: usize,
    address: SocketAddr,
    statement: &'static str,
    every: Duration,
) -> Result<JoinHandle<()>> {
    // The application's account cannot choose its own format. Its session inherits the global one.
    let mut admin = cluster.admin(primary).await?;
    admin.run("SET GLOBAL binlog_format = STATEMENT", TIMEOUT).await?;
    let mut sql = Sql::connect_to(address, &cluster.accounts().app).await?;
    admin.run("SET GLOBAL binlog_format = ROW", TIMEOUT).await?;
    sql.run(statement, TIMEOUT).await?;
    Ok(tokio::spawn(async move {
        let mut ticks = interval(every);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while sql.run(statement, TIMEOUT).await.is_ok() {
            ticks.tick().await;
        }
    }))
}

async fn wait_for_flow(
    cluster: &LocalCluster,
    node: usize,
    what: &str,
    holds: impl Fn(&FlowStatus) -> bool,
) -> Result<()> {
    let check = async || cluster.status(node).await.ok()?.flow_control.filter(&holds);
    cluster.wait_until(TIMEOUT, what, check).await.map(drop)
}

async fn wait_for_headroom(cluster: &LocalCluster, status: u16) -> Result<()> {
    for node in cluster.nodes() {
        let check = async || {
            http::ask(&node, None, "GET", "/headroom", "", TIMEOUT)
                .await
                .ok()
                .filter(|got| got.status == status)
        };
        cluster.wait_until(TIMEOUT, &format!("/headroom answers {status}"), check).await?;
    }
    Ok(())
}

/// Waits until MySQL's group commit delay meets a condition, such as `= 0`.
async fn wait_for_delay(cluster: &LocalCluster, node: usize, condition: &str) -> Result<()> {
    let query = format!("SELECT @@global.binlog_group_commit_sync_delay {condition}");
    let check = async || {
        cluster.admin(node).await.ok()?.row::<(bool,)>(&query, TIMEOUT).await.ok().filter(|row| row.0)
    };
    cluster.wait_until(TIMEOUT, &query, check).await.map(drop)
}

/// Returns a new cluster with the table of the loads, and its primary.
async fn start_cluster(flavor: Flavor) -> Result<(LocalCluster, usize)> {
    let mut options = options_of(flavor, 3)?;
    options.has_client_ports = true;
    options.agent_keys.push(("server".to_owned(), "enable-apis".to_owned(), true.into()));
    options.agent_keys.push(("raft".to_owned(), "election-timeout".to_owned(), 3000.into()));
    if flavor == Flavor::MariaDb {
        // Parallel workers would conflict on the row and repeat the statement.
        options.server_lines.push("slave_parallel_threads=0".to_owned());
    }
    let cluster = LocalCluster::create(options)?;
    let leader = cluster.serve(COMES_UP).await?;
    let mut admin = cluster.admin(leader).await?;
    admin.run("CREATE TABLE app.counter (id INT PRIMARY KEY, n INT)", TIMEOUT).await?;
    let rows: Vec<_> = (1..=501).map(|id| format!("({id}, 0)")).collect();
    admin.run(&format!("INSERT INTO app.counter VALUES {}", rows.join(", ")), TIMEOUT).await?;
    wait_for_headroom(&cluster, 200).await?;
    Ok((cluster, leader))
}

/// Overloads a new cluster, and switches over without a wait. Returns the cluster with its old and new primary.
async fn throttle_and_switch_over(flavor: Flavor) -> Result<(LocalCluster, usize, usize)> {
    let (cluster, leader) = start_cluster(flavor).await?;
    let load = start_load(&cluster, leader).await?;
    let is_above = |flow: &FlowStatus| flow.expected_failover_ms.is_none_or(|ms| ms > flow.target_ms);
    wait_for_flow(&cluster, leader, "commits are delayed", |flow| flow.delay_us > 0).await?;
    wait_for_headroom(&cluster, 503).await?;
    // Unthrottled, these writes would leave a backlog of several seconds.
    let query = "SELECT n FROM app.counter WHERE n > 200";
    cluster
        .wait_until(TIMEOUT, "the load continues", async || {
            cluster.admin(leader).await.ok()?.row::<(u64,)>(query, TIMEOUT).await.ok()
        })
        .await?;
    wait_for_flow(&cluster, leader, "the backlog is below the target", |flow| !is_above(flow)).await?;
    assert!(!load.is_finished(), "a throttled write failed");

    let target = (leader + 1) % 3;
    let request =
        Request::Switchover { target: Some(cluster.node(target)?.id()), dry_run: false, wait_ms: 0 };
    cluster.caller().demand(&cluster.node(leader)?.endpoint, request, TIMEOUT).await?;
    wait_for_flow(&cluster, target, "the target serves without a delay", |flow| flow.delay_us == 0).await?;
    load.abort();
    cluster.wait_all_following(2, TIMEOUT).await?;
    wait_for_headroom(&cluster, 200).await?;
    Ok((cluster, leader, target))
}

/// One transaction waits for the row lock of another, whose next statement arrives while writes are being closed.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_switchover_does_not_deadlock_with_row_locks() -> Result<()> {
    let cluster = LocalCluster::create(xenon_tests::slow_election_options(3)?)?;
    let leader = cluster.serve(COMES_UP).await?;
    let (mut owner, mut waiter) =
        (cluster.admin(leader).await?, Sql::connect(&cluster.node(leader)?, &cluster.accounts().app).await?);
    owner
        .run("CREATE TABLE app.t (id INT PRIMARY KEY); BEGIN; INSERT INTO app.t VALUES (1)", TIMEOUT)
        .await?;
    tokio::spawn(async move { waiter.run("DELETE FROM app.t", TIMEOUT).await });
    let runs = async |statement: &str| {
        let query = format!(
            "SELECT 1 FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() AND INFO LIKE '{statement}'"
        );
        cluster.admin(leader).await.ok()?.row::<(u8,)>(&query, TIMEOUT).await.ok()
    };
    cluster.wait_until(TIMEOUT, "the second transaction waits", async || runs("DELETE%").await).await?;
    let target = (leader + 1) % 3;
    let (endpoint, request) =
        (cluster.node(leader)?.endpoint, Request::HandOver { target: Some(cluster.node(target)?.id()) });
    let begins = async || cluster.caller().demand(&endpoint, request.clone(), TIMEOUT).await.ok();
    cluster.wait_until(TIMEOUT, "the handover begins", begins).await?;
    cluster
        .wait_until(TIMEOUT, "writes are being closed", async || runs("%SET GLOBAL %read_only = 1%").await)
        .await?;
    assert!(owner.run("INSERT INTO app.t VALUES (2)", TIMEOUT).await.is_err());
    wait_for_flow(&cluster, target, "the target serves", |_| true).await?;
    cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn mysql_bounds_the_backlog_and_restores_the_operators_delay() -> Result<()> {
    let (cluster, old, primary) = throttle_and_switch_over(Flavor::MySql).await?;
    wait_for_delay(&cluster, old, "= 0").await?;

    let load = start_load(&cluster, primary).await?;
    wait_for_delay(&cluster, primary, "> 1000").await?;
    cluster.admin(primary).await?.run("SET GLOBAL binlog_group_commit_sync_delay = 7", TIMEOUT).await?;
    wait_for_delay(&cluster, primary, "> 1000").await?;
    cluster.kill_agent(primary)?;
    load.abort();
    cluster.start_agent(primary)?;
    wait_for_delay(&cluster, primary, "= 7").await?;
    cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_bounds_the_backlog_and_switches_over() -> Result<()> {
    throttle_and_switch_over(Flavor::MariaDb).await?.0.end()
}

/// The job first uses a replica's port, where it is paced, and then the server, where nothing can hold it back.
async fn paces_a_job_or_reports_it(flavor: Flavor) -> Result<()> {
    let (cluster, leader) = start_cluster(flavor).await?;
    // The job's statement is as small in the log as one insert. Among other writes, the meter would take it for as cheap.
    let story = Story::without_clients(cluster)?;
    let cluster = &story.cluster;
    let primary = cluster.node(leader)?;
    let user = cluster.accounts().app.user;
    let port = cluster.node((leader + 1) % 3)?.clients().parse()?;
    let job = repeat(cluster, leader, port, BATCH, BATCH_INTERVAL).await?;
    story.wait_for_output(leader, &["status"], &format!("Flow control paces {user} from 127.")).await?;
    let sample = format!("xenon_flow_control_paced{{account=\"{user}\",client=\"127.");
    let metrics = http::ask(&primary, None, "GET", "/metrics", "", TIMEOUT).await?;
    assert!(metrics.text.contains(&sample), "{}", metrics.text);
    let holds_target = |flow: &FlowStatus| {
        let is_below = flow.expected_failover_ms.is_some_and(|ms| ms <= flow.target_ms);
        is_below && flow.held_percent == 0 && !flow.paced.is_empty()
    };
    wait_for_flow(cluster, leader, "pacing alone holds the target", holds_target).await?;
    assert!(!job.is_finished(), "a paced write failed");
    job.abort();
    wait_for_flow(cluster, leader, "pacing ends", |flow| flow.paced.is_empty()).await?;

    let server = (primary.address, primary.mysql_port).into();
    let job = repeat(cluster, leader, server, BATCH, BATCH_INTERVAL).await?;
    story.wait_for_output(leader, &["status"], "applies transactions too slowly").await?;
    wait_for_flow(cluster, leader, "throttling ends", |flow| flow.misses_target && flow.held_percent == 0)
        .await?;
    job.abort();
    wait_for_flow(cluster, leader, "the finding ends", |flow| !flow.misses_target).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mysql_paces_a_job_or_reports_it() -> Result<()> {
    paces_a_job_or_reports_it(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mariadb_paces_a_job_or_reports_it() -> Result<()> {
    paces_a_job_or_reports_it(Flavor::MariaDb).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_writes_on_an_invalid_mariadb_replica_do_not_throttle_the_primary() -> Result<()> {
    const INCREMENT: &str = "UPDATE app.counter SET n = n + 1 WHERE id = 1";
    let (cluster, leader) = start_cluster(Flavor::MariaDb).await?;
    cluster.wait_for_replication(leader, TIMEOUT).await?;
    let invalid = (leader + 1) % 3;
    let mut on_primary = cluster.admin(leader).await?;
    let mut on_replica = cluster.admin(invalid).await?;
    on_replica.run(INCREMENT, TIMEOUT).await?;
    on_primary.run(INCREMENT, TIMEOUT).await?;
    let is_invalid = async || cluster.status(invalid).await.ok().filter(|status| !status.errant.is_empty());
    cluster.wait_until(TIMEOUT, "the replica is INVALID", is_invalid).await?;

    let mut ticks = interval(BATCH_INTERVAL);
    for write in 0..300 {
        ticks.tick().await;
        on_primary.run(INCREMENT, TIMEOUT).await?;
        if write % 25 == 0 {
            on_replica.run(INCREMENT, TIMEOUT).await?;
            let flow = cluster.status(leader).await?.flow_control.expect("the primary's flow control");
            assert!(flow.held_percent == 0 && !flow.misses_target, "{flow:?}");
        }
    }
    cluster.end()
}
