//! L7: servers that keep their connections and accept no new ones.

use crate::unprivileged_agent::{USER, public_copy};
use crate::verified_tls::write_authority;
use anyhow::{Context, Result, ensure};
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use std::time::{Duration, Instant, UNIX_EPOCH};
use xenon_api::Request;
use xenon_testkit::{Fault, FirewallRule, Flavor, LocalCluster, Options, Resource, Sql};
use xenon_tests::{
    COMES_UP, HEALS, Story, create_on_hosts, make_private, on_hosts, on_hosts_with, options_of,
};

const FAILING: &str = "new logins to the server of";
/// Long enough for several handovers for priority, each of which would fail after five seconds.
const OBSERVED: Duration = Duration::from_secs(20);
/// A restart of an agent takes less than this election timeout.
const SLOW_ELECTION_MS: u32 = 3_000;

async fn wait_for_primary(story: &Story, is_wanted: impl Fn(usize) -> bool) -> Result<usize> {
    let found = async || story.cluster.leader().await.filter(|leader| is_wanted(*leader));
    Ok(story.cluster.wait_until(HEALS, "the primary changes", found).await?.value)
}

#[test]
fn a_primary_that_accepts_no_connections_is_replaced_and_not_chosen_again() -> Result<()> {
    on_hosts(3, async |story, closed| {
        let network = story.cluster.network().context("the network")?;
        let began = Instant::now();
        network.close_ports(&[(closed, story.cluster.node(closed)?.mysql_port)])?;
        let second = wait_for_primary(&story, |leader| leader != closed).await?;
        println!("replaced after {:?}", began.elapsed());
        story.wait_for_output(second, &["status"], FAILING).await?;

        story.cluster.stop_agent(second, HEALS)?;
        ensure!(wait_for_primary(&story, |leader| leader != second).await? != closed);
        story.cluster.start_agent(second)?;
        network.close_ports(&[])?;
        story.wait_for_writes().await?;
        story.end(2, Vec::new()).await.map(drop)
    })
}

#[test]
fn nightly_a_primary_that_no_replica_reaches_is_replaced() -> Result<()> {
    on_hosts(3, async |story, old| {
        let network = story.cluster.network().context("the network")?;
        let port = story.cluster.node(old)?.mysql_port;
        let began = Instant::now();
        network.wall(&[1, 2].map(|step| FirewallRule { from: (old + step) % 3, to: old, port }))?;
        wait_for_primary(&story, |leader| leader != old).await?;
        println!("replaced after {:?}", began.elapsed());
        network.wall(&[])?;
        story.wait_for_writes().await?;
        story.end_with_returned(old).await.map(drop)
    })
}

/// The successor's port closes just before the primary's host is lost, so that no login has shown it yet.
#[test]
fn nightly_a_mariadb_leader_that_cannot_open_is_not_elected_again() -> Result<()> {
    create_on_hosts(options_of(Flavor::MariaDb, 3)?, async |cluster| {
        let old = cluster.serve(COMES_UP).await?;
        let mut story = Story::of(cluster).await?;
        let (closed, other) = ((old + 1) % 3, (old + 2) % 3);
        for (node, priority) in [(old, 10), (closed, 5)] {
            let node = story.cluster.node(node)?.id();
            story.ask_leader(Request::SetPriority { node, priority: Some(priority) }).await?;
        }
        story.wait_for_writes().await?;
        let struck = story.strike(Fault::PortClosed(closed)).await?;
        story.cluster.kill_node(old)?;
        story.wait_for_status(other, "it takes writes", |status| status.takes_writes()).await?;
        story.heal(struck).await?;
        story.wait_for_writes().await?;
        story.end(1, vec![old]).await.map(drop)
    })
}

async fn replaces_an_exhausted_primary(options: Options, resource: Resource) -> Result<()> {
    let (mut story, old) = Story::begin_with(options, COMES_UP).await?;
    // The successor does not wait for the fence (T2), which can be slow on such a server (D1.4, D3).
    story.allow_unfenced_old_primary();
    let mut session = story.cluster.admin(old).await?;
    let struck = story.strike(Fault::Exhausted(old, resource)).await?;
    let new = wait_for_primary(&story, |leader| leader != old).await?;
    println!("replaced after {:?}", struck.at.elapsed());
    story.insert_ids(new, 0..1).await?;
    let is_fenced = async || {
        // The fence ends the sessions only after it has closed the server (D1).
        let read_only = session.row::<u8>("SELECT @@read_only + 0", 2 * HEALS).await;
        (!matches!(read_only, Ok(0))).then_some(())
    };
    story.cluster.wait_until(HEALS, "the old primary is closed or killed", is_fenced).await?;
    println!("fenced after {:?}", struck.at.elapsed());
    story.heal(struck).await?;
    story.end(2, Vec::new()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_mariadb_primary_without_file_descriptors_is_replaced() -> Result<()> {
    replaces_an_exhausted_primary(options_of(Flavor::MariaDb, 3)?, Resource::Descriptors).await
}

/// A server with one free descriptor creates this file, and fails before it has written it.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_mariadb_follows_despite_an_empty_master_info() -> Result<()> {
    let (story, old) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?).await?;
    std::fs::write(story.cluster.node(old)?.data().join("master.info"), "")?;
    let refused = story.run_on(old, "CHANGE MASTER TO MASTER_HOST = 'localhost'").await;
    ensure!(refused.is_err(), "the server accepts the file");
    story.hand_over(old, (old + 1) % 3).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_mysql_primary_without_threads_is_replaced() -> Result<()> {
    if !rustix::process::geteuid().is_root() {
        xenon_skip::unsupported("other users need root");
        return Ok(());
    }
    let programs = tempfile::tempdir()?;
    let mut options = options_of(Flavor::MySql, 3)?;
    (options.base, options.bins) = public_copy(programs.path(), &options.base, &options.bins)?;
    options.user = Some(USER);
    options.server_lines.push("thread-cache-size=0".to_owned());
    replaces_an_exhausted_primary(options, Resource::Threads).await
}

fn a_priority_on_a_closed_port_causes_no_handover(flavor: Flavor) -> Result<()> {
    create_on_hosts(options_of(flavor, 3)?, async |cluster| {
        let primary = cluster.serve(COMES_UP).await?;
        let mut story = Story::of(cluster).await?;
        let preferred = (primary + 1) % 3;
        let term = story.cluster.status(primary).await?.view_id;
        let struck = story.strike(Fault::PortClosed(preferred)).await?;
        story.wait_for_output(primary, &["status"], FAILING).await?;
        let node = story.cluster.node(preferred)?.id();
        story.ask_leader(Request::SetPriority { node, priority: Some(10) }).await?;

        let began = Instant::now();
        while began.elapsed() < OBSERVED {
            story.wait_for_writes().await?;
            ensure!(story.cluster.status(primary).await?.view_id == term, "there was an election");
        }
        story.heal(struck).await?;
        wait_for_primary(&story, |leader| leader == preferred).await?;
        story.end(2, Vec::new()).await.map(drop)
    })
}

#[test]
fn nightly_a_priority_on_a_closed_mysql_port_causes_no_handover() -> Result<()> {
    a_priority_on_a_closed_port_causes_no_handover(Flavor::MySql)
}

#[test]
fn nightly_a_priority_on_a_closed_mariadb_port_causes_no_handover() -> Result<()> {
    a_priority_on_a_closed_port_causes_no_handover(Flavor::MariaDb)
}

/// Restarts the primary's agent once it knows that no other server accepts a login, and expects the same primary.
async fn keeps_its_role_through_a_restart(story: Story, primary: usize) -> Result<()> {
    for replica in [(primary + 1) % 3, (primary + 2) % 3] {
        let failing = format!("{FAILING} {}", story.cluster.node(replica)?.endpoint);
        story.warning(primary, &failing, Instant::now(), HEALS).await?;
    }
    let began = Instant::now();
    story.cluster.stop_agent(primary, HEALS)?;
    story.cluster.start_agent(primary)?;
    ensure!(story.cluster.wait_for_leader(HEALS).await?.value == primary, "the primary has changed");
    story.wait_for_writes().await?;
    ensure!(story.served_by(began) == [primary]);
    story.end(2, Vec::new()).await.map(drop)
}

fn slow_down_elections(options: &mut Options) {
    options.agent_keys.push(("raft".to_owned(), "election-timeout".to_owned(), SLOW_ELECTION_MS.into()));
}

#[test]
fn nightly_a_restarted_agent_does_not_hand_over_to_a_closed_port() -> Result<()> {
    on_hosts_with(3, slow_down_elections, async |story, primary| {
        let network = story.cluster.network().context("the network")?;
        let port = story.cluster.node(primary)?.mysql_port;
        let replicas = [(primary + 1) % 3, (primary + 2) % 3];
        // Clients still reach the replicas, which the final check needs.
        network.wall(&replicas.map(|to| FirewallRule { from: primary, to, port }))?;
        keeps_its_role_through_a_restart(story, primary).await
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_restarted_agent_does_not_hand_over_to_an_expired_certificate() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let [ca, cert, key] = ["ca.pem", "cert.pem", "key.pem"].map(|name| dir.path().join(name));
    let mut options = options_of(Flavor::MySql, 3)?;
    slow_down_elections(&mut options);
    options.agent_keys.push(("replication".to_owned(), "ssl-ca".to_owned(), ca.display().to_string().into()));
    options.server_lines.push(format!("ssl-ca={}", ca.display()));
    options.server_lines.push(format!("ssl-cert={}", cert.display()));
    options.server_lines.push(format!("ssl-key={}", key.display()));
    let cluster = LocalCluster::create(options)?;
    let addresses: Vec<_> = cluster.nodes().iter().map(|node| node.address.to_string()).collect();
    let mut params = CertificateParams::new(addresses)?;
    let pair = KeyPair::generate()?;
    let authority = write_authority(&ca, "cluster CA")?;
    std::fs::write(&cert, params.signed_by(&pair, &authority)?.pem())?;
    std::fs::write(&key, pair.serialize_pem())?;
    make_private(&key)?;
    let primary = cluster.serve(COMES_UP).await?;
    let story = Story::of(cluster).await?;

    // The server refuses to load a certificate that has already expired.
    params.not_after = date_time_ymd(1970, 1, 1) + UNIX_EPOCH.elapsed()? + Duration::from_secs(10);
    std::fs::write(&cert, params.signed_by(&pair, &authority)?.pem())?;
    for node in 0..3 {
        story.run_on(node, "ALTER INSTANCE RELOAD TLS").await?;
    }
    keeps_its_role_through_a_restart(story, primary).await
}

#[tokio::test(flavor = "multi_thread")]
async fn exhausted_connections_are_reported_and_cause_no_handover() -> Result<()> {
    let (story, primary) = Story::quiet(2).await?;
    let node = story.cluster.node(primary)?;
    let mut admin = story.cluster.admin(primary).await?;
    let mut clients = Vec::new();
    for _ in 0..10 {
        clients.push(Sql::connect(&node, &story.cluster.accounts().app).await?);
    }
    admin.run("SET GLOBAL max_connections = 10", HEALS).await?;
    story.warning(1 - primary, "has no free connection", Instant::now(), HEALS).await?;
    admin.run("SET GLOBAL max_connections = 100", HEALS).await?;
    story.wait_for_output(primary, &["status"], "HEALTHY").await?;
    ensure!(story.cluster.leader().await == Some(primary));
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_logins_leave_nothing_in_the_error_log_of_mariadb() -> Result<()> {
    let mut options = options_of(Flavor::MariaDb, 2)?;
    options.server_lines.push("userstat=1".to_owned());
    let (story, primary) = Story::quiet_on(LocalCluster::create(options)?).await?;
    let replica = 1 - primary;
    let mut logs = Vec::new();
    for count in [3, 6] {
        let logins = format!(
            "information_schema.USER_STATISTICS WHERE USER = 'repl' AND TOTAL_CONNECTIONS >= {count}"
        );
        story.wait_for_count(replica, &logins, 1).await?;
        logs.push(std::fs::read_to_string(story.cluster.node(replica)?.server_log())?);
    }
    // The test's own sessions end without COM_QUIT.
    let aborted =
        |log: &str| log.matches("user: 'repl'").count() + log.matches("user: 'unauthenticated'").count();
    ensure!(aborted(&logs[0]) == aborted(&logs[1]), "{}", logs[1]);
    story.cluster.end()
}
