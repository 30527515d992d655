//! Client ports on hosts of their own: a host that is lost, and one whose own name is a loopback address.

use super::switch_over;
use anyhow::{Result, ensure};
use std::net::Ipv4Addr;
use std::time::Instant;
use xenon_testkit::{Direction, Fault, FaultTarget, Flavor, Names, Node, Options, Reach};
use xenon_tests::client_port::{connect, run, value};
use xenon_tests::{HEALS, Story, configure, create_on_hosts, on_hosts_with, options};

const TABLE: &str =
    "CREATE TABLE app.stock (id INT PRIMARY KEY, n INT); INSERT INTO app.stock VALUES (1, 0), (2, 0)";
const ENDED: &str = "has left behind";

#[test]
fn leader_ends_the_sessions_of_a_lost_port_only() -> Result<()> {
    on_hosts_with(
        3,
        |options| options.has_client_ports = true,
        async |mut story, primary| {
            let (lost, alive) = ((primary + 1) % 3, (primary + 2) % 3);
            let cluster = &story.cluster;
            let mut direct = cluster.admin(primary).await?;
            direct.run(TABLE, HEALS).await?;
            let mut bystander = connect(cluster, &cluster.node(alive)?.clients(), false).await?;
            run(&mut bystander, "BEGIN; UPDATE stock SET n = 2 WHERE id = 2").await?;
            let mut orphan = connect(cluster, &cluster.node(lost)?.clients(), false).await?;
            run(&mut orphan, "BEGIN; UPDATE stock SET n = 100 WHERE id = 1").await?;

            let began = Instant::now();
            let cut = story.strike(Fault::Cut(lost, Direction::Both, Reach::Everybody)).await?;
            direct.run("UPDATE app.stock SET n = n + 1 WHERE id = 1", HEALS).await?;
            println!("the row lock was released after {:?}", began.elapsed());
            story.event(primary, ENDED, began, HEALS).await?;
            run(&mut bystander, "COMMIT").await?;
            ensure!(
                value::<String>(&mut bystander, "SELECT GROUP_CONCAT(n ORDER BY id) FROM stock").await?
                    == "1,2"
            );
            story.heal(cut).await?;
            ensure!(run(&mut orphan, "COMMIT").await.is_err(), "the ended transaction was committed");
            story.end(2, Vec::new()).await.map(drop)
        },
    )
}

#[test]
fn nightly_ending_a_session_releases_no_waiting_commit_on_mysql() -> Result<()> {
    waiting_commit_stays_hidden(Flavor::MySql)
}

#[test]
fn nightly_ending_a_session_releases_no_waiting_commit_on_mariadb() -> Result<()> {
    waiting_commit_stays_hidden(Flavor::MariaDb)
}

fn waiting_commit_stays_hidden(flavor: Flavor) -> Result<()> {
    const WAITING: &str =
        "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for semi-sync%'";
    let base = xenon_testkit::require_server(flavor)?;
    let options = Options { base, has_client_ports: true, ..options(3)? };
    create_on_hosts(options, async |cluster| {
        let (story, primary) = Story::quiet_on(cluster).await?;
        let (lost, other) = ((primary + 1) % 3, (primary + 2) % 3);
        let cluster = &story.cluster;
        let mut direct = cluster.admin(primary).await?;
        direct.run(TABLE, HEALS).await?;
        let mut orphan = connect(cluster, &cluster.node(lost)?.clients(), false).await?;
        for replica in [lost, other] {
            story.strike(Fault::Stop(replica, FaultTarget::Mysqld)).await?;
        }
        tokio::spawn(async move { run(&mut orphan, "UPDATE stock SET n = 100 WHERE id = 1").await });
        let waits = async || direct.row::<u8>(WAITING, HEALS).await.ok().filter(|count| *count > 0);
        cluster.wait_until(HEALS, "the commit waits", waits).await?;
        let began = Instant::now();
        story.strike(Fault::Cut(lost, Direction::Both, Reach::Everybody)).await?;
        story.event(primary, ENDED, began, HEALS).await?;
        ensure!(direct.row::<u8>(WAITING, HEALS).await? > 0, "the commit no longer waits");
        ensure!(
            direct.row::<u8>("SELECT n FROM app.stock WHERE id = 1", HEALS).await? == 0,
            "the commit is visible"
        );
        story.cluster.end()
    })
}

/// Debian's installer maps a host's own name to 127.0.1.1. The application's account admits the nodes' network only.
#[test]
fn account_works_where_the_own_name_is_a_loopback_address() -> Result<()> {
    let mut options = options(3)?;
    options.has_client_ports = true;
    options.server_lines.push("bind-address=0.0.0.0".to_owned());
    create_on_hosts(options, async |cluster| {
        let Some(network) = cluster.network() else { anyhow::bail!("the cluster has no network") };
        let resolvers = network.start_dns_per_host()?;
        let _client_dns = network.start_client_dns()?;
        for (index, node) in cluster.nodes().into_iter().enumerate() {
            resolvers[index].set(index, Some(Ipv4Addr::new(127, 0, 1, 1)));
            let endpoint = node.endpoint.replace(&node.address.to_string(), &Names::of(index));
            cluster.configure_node(&Node { endpoint, ..node })?;
        }
        configure(&cluster, "server.bind-address", |_, _| "0.0.0.0".into())?;
        let (story, primary) = Story::quiet_on(cluster).await?;
        let cluster = &story.cluster;
        let mut sessions = Vec::new();
        for node in cluster.nodes() {
            for port in [node.clients(), node.readers()] {
                sessions.push(connect(cluster, &port, false).await?);
            }
        }
        switch_over(cluster, (primary + 1) % 3)?;
        for session in &mut sessions {
            let user: String = value(session, "SELECT USER()").await?;
            ensure!(user.contains("@10.77.0."), "{user}");
        }
        story.cluster.end()
    })
}
