//! Nodes whose agent is process 1 of a PID namespace, as in a container: a rollout, and all nodes stopped or killed at once.

mod clients;
mod container;

use anyhow::{Context, Result, ensure};
use clients::Clients;
use container::Container;
use xenon_testkit::{Flavor, LocalCluster, Process, Signal};
use xenon_tests::{COMES_UP, HEALS, http, options_of, strike};

#[tokio::test(flavor = "multi_thread")]
async fn nightly_survives_rollout_stop_and_kill_on_mysql() -> Result<()> {
    survives_rollout_stop_and_kill(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn survives_rollout_stop_and_kill_on_mariadb() -> Result<()> {
    survives_rollout_stop_and_kill(Flavor::MariaDb).await
}

async fn survives_rollout_stop_and_kill(flavor: Flavor) -> Result<()> {
    if let Some(obstacle) = container::obstacle() {
        xenon_skip::unsupported(obstacle);
        return Ok(());
    }
    let mut options = options_of(flavor, 3)?;
    options.has_client_ports = true;
    options.agent_keys.extend([
        ("server".to_owned(), "enable-apis".to_owned(), true.into()),
        ("client".to_owned(), "stop-delay".to_owned(), 1_000.into()),
        ("client".to_owned(), "drain".to_owned(), 5_000.into()),
        // A busy machine must not cause an election, which would abort transactions.
        ("raft".to_owned(), "election-timeout".to_owned(), 2_000.into()),
    ]);
    let cluster = &LocalCluster::create(options)?;
    let containers = [0, 1, 2].map(|index| Container { cluster, index });
    containers.iter().try_for_each(|it| it.start("first"))?;
    cluster.wait_for_agents(COMES_UP).await?;
    probe(cluster, 0, "/live", 200).await?;
    probe(cluster, 0, "/ready", 503).await?;
    reaps_orphans(&containers[0]).await?;
    cluster.form().await?;
    let primary = all_ready(cluster).await?;

    let clients = Clients::start(cluster, primary).await?;
    for container in [&containers[(primary + 1) % 3], &containers[primary]] {
        restart_under_load(container, &clients).await?;
    }
    println!("longest write pause of the rollout: {:?}", clients.longest_pause());
    stop_all(&containers).await?;
    clients.wait_for_commits(cluster).await?;
    let acknowledged = clients.finish().await?;

    kill_all(&containers, flavor).await?;
    let primary = all_ready(cluster).await?;
    cluster.wait_for_replication(primary, HEALS).await?;
    for index in 0..3 {
        let query = "SELECT id FROM app.orders WHERE id > 0 ORDER BY id";
        let stored: Vec<u64> = cluster.admin(index).await?.rows(query, HEALS).await?;
        ensure!(stored == acknowledged, "node{} has {stored:?}, not {acknowledged:?}", index + 1);
        let status = cluster.status(index).await?;
        ensure!(status.job.is_none(), "node{} needed a rebuild\n{}", index + 1, cluster.diagnostics().await);
    }
    for container in &containers {
        container.kill().await?;
    }
    cluster.end()
}

pub(crate) async fn probe(cluster: &LocalCluster, index: usize, path: &str, status: u16) -> Result<()> {
    let node = cluster.node(index)?;
    let answers =
        async || http::ask(&node, None, "GET", path, "", HEALS).await.ok().filter(|it| it.status == status);
    cluster.wait_until(HEALS, &format!("{path} of {} answers {status}", node.name), answers).await.map(drop)
}

async fn port_closes(cluster: &LocalCluster, index: usize) -> Result<()> {
    let address = cluster.node(index)?.clients();
    let is_closed = async || tokio::net::TcpStream::connect(&address).await.err();
    cluster.wait_until(HEALS, "the port refuses new clients", is_closed).await.map(drop)
}

/// Returns the primary.
async fn all_ready(cluster: &LocalCluster) -> Result<usize> {
    for index in 0..3 {
        probe(cluster, index, "/ready", 200).await?;
    }
    Ok(cluster.wait_all_following(2, HEALS).await?.value)
}

async fn reaps_orphans(container: &Container<'_>) -> Result<()> {
    let orphan = container.orphan()?;
    strike(orphan, Signal::KILL)?;
    let is_reaped = async || (Process::of(orphan.pid) != Some(orphan)).then_some(());
    container.cluster.wait_until(HEALS, "the orphan is reaped", is_reaped).await.map(drop)
}

async fn restart_under_load(container: &Container<'_>, clients: &Clients) -> Result<()> {
    let Container { cluster, index } = *container;
    clients.wait_for_commits(cluster).await?;
    // This transaction keeps the agent running until the probes are checked.
    let node = cluster.node(index)?;
    let mut session = clients::begin(&node, &cluster.accounts().app).await?;
    container.signal(Signal::TERM)?;
    probe(cluster, index, "/ready", 503).await?;
    port_closes(cluster, index).await?;
    probe(cluster, index, "/live", 200).await?;
    clients::insert_and_commit(&mut session, -1 - i64::try_from(index)?).await?;
    container.wait_for_clean_exit().await?;
    clients.wait_for_commits(cluster).await?;
    container.start("first")?;
    probe(cluster, index, "/ready", 200).await
}

/// The nodes return on other hosts.
async fn stop_all(containers: &[Container<'_>; 3]) -> Result<()> {
    let cluster = containers[0].cluster;
    let primary = all_ready(cluster).await?;
    let mut session = clients::begin(&cluster.node((primary + 1) % 3)?, &cluster.accounts().app).await?;
    containers.iter().try_for_each(|it| it.signal(Signal::TERM))?;
    // The primary must stay open for a transaction at another node's port.
    port_closes(cluster, primary).await?;
    clients::execute(&mut session, "DO SLEEP(0.5)").await?;
    clients::insert_and_commit(&mut session, -10).await?;
    for container in containers {
        container.wait_for_clean_exit().await?;
    }
    containers.iter().try_for_each(|it| it.start("second"))?;
    all_ready(cluster).await.map(drop)
}

/// The primary dies last, with a commit that no replica has, and returns first.
async fn kill_all(containers: &[Container<'_>; 3], flavor: Flavor) -> Result<()> {
    let cluster = containers[0].cluster;
    let index = all_ready(cluster).await?;
    let (primary, replicas) =
        (&containers[index], [&containers[(index + 1) % 3], &containers[(index + 2) % 3]]);
    let (mut writer, mut admin) = (cluster.admin(index).await?, cluster.admin(index).await?);
    // A running agent would fence its server before the commit.
    strike(primary.agent()?, Signal::STOP)?;
    for replica in replicas {
        replica.kill().await?;
    }
    let commit = tokio::spawn(async move { writer.run("INSERT INTO app.orders VALUES (0)", HEALS).await });
    let query =
        "SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE 'Waiting for semi-sync ACK%'";
    let waits = async || admin.row::<u64>(query, HEALS).await.ok().filter(|count| *count > 0);
    cluster.wait_until(HEALS, "the commit waits for a replica", waits).await?;
    primary.kill().await?;
    ensure!(commit.await?.is_err(), "an unreplicated commit was acknowledged");
    if flavor == Flavor::MySql {
        // The ID in the stale lock file belongs to another process in the next container.
        let lock = cluster.node(index)?.socket().with_extension("sock.lock");
        ensure!(lock.exists(), "the killed server has left no lock file");
        std::fs::write(lock, "1\n").context("the socket's lock file")?;
    }
    primary.start("second")?;
    probe(cluster, index, "/live", 200).await?;
    probe(cluster, index, "/health", 503).await?;
    replicas.iter().try_for_each(|it| it.start("second"))?;
    cluster.wait_for_replication(all_ready(cluster).await?, HEALS).await?;
    // The tail is rewound, or rescued if the election needed the old primary's vote.
    let mut copies = 0;
    for node in 0..3 {
        copies += cluster
            .admin(node)
            .await?
            .row::<u64>("SELECT COUNT(*) FROM app.orders WHERE id = 0", HEALS)
            .await?;
    }
    println!("{copies} nodes have the unacknowledged row");
    ensure!(copies == 0 || copies == 3, "the nodes have diverged");
    Ok(())
}
