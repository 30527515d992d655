//! Builds clusters the way that users of the Go tool do: servers and accounts by hand, and hooks for the service address.

use anyhow::{Context, Result};
use serde_json::json;
use std::process::{Command, Stdio};
use std::sync::Arc;
use xenon_election::Standing;
use xenon_testkit::{LocalCluster, Network, Options, Sql};
use xenon_tests::{COMES_UP, HEALS, REBUILT, Story, options_of_release, real_xtrabackup, xenoncli};

const SERVICE_ADDRESS: &str = "10.77.0.100/24";
/// It differs from the password of `root@localhost`, so the agent cannot use that account.
const ADMIN_PASSWORD: &str = "over-tcp-only";

/// Runs `drill` with the options of a cluster of this release on separate hosts.
pub(super) fn on_release(
    release: &str,
    nodes: usize,
    drill: impl AsyncFnOnce(Options) -> Result<()> + Send,
) -> Result<()> {
    if let Some(obstacle) = Network::obstacle() {
        xenon_skip::unsupported(obstacle);
        return Ok(());
    }
    let mut options = options_of_release(release, nodes)?;
    let network = Arc::new(Network::create()?);
    options.network = Some(Arc::clone(&network));
    options.without_secret = true;
    options.server_lines = [
        "bind-address=0.0.0.0",
        "plugin-load=\"semisync_master.so;semisync_slave.so\"",
        "rpl_semi_sync_slave_enabled=1",
        "rpl_semi_sync_master_timeout=1000000000000000000",
    ]
    .map(str::to_owned)
    .into();
    network.run_client(async || drill(options).await)
}

/// Writes a configuration that has only keys of the Go tool, and a note in the form of a key.
fn write_config(cluster: &LocalCluster, index: usize) -> Result<()> {
    let (node, replication) = (cluster.node(index)?, cluster.accounts().replication);
    let variables = |closed, sync, flush| {
        format!(
            "super_read_only={closed};read_only={closed};sync_binlog={sync};innodb_flush_log_at_trx_commit={flush}"
        )
    };
    let config = json!({
        "server": { "endpoint": node.endpoint },
        "raft": {
            "meta-datadir": "raft.meta", "heartbeat-timeout": 1000, "election-timeout": 3000,
            "leader-start-command": format!("ip address add {SERVICE_ADDRESS} dev eth0"),
            "leader-stop-command": format!("ip address del {SERVICE_ADDRESS} dev eth0"),
        },
        "mysql": {
            "admin": "root", "passwd": ADMIN_PASSWORD, "host": "127.0.0.1", "port": node.mysql_port,
            "basedir": cluster.base().dir, "defaults-file": node.defaults_file(), "ping-timeout": 1000,
            "master-sysvars": variables(0, "default", "default"), "slave-sysvars": variables(1, "1000", "2"),
        },
        "replication": { "user": replication.user, "passwd": replication.password },
        "backup": {
            "备注": "a note", "ssh-host": node.address, "ssh-passwd": "", "backupdir": node.data(),
            "xtrabackup-bindir": real_xtrabackup().unwrap_or_else(|| "/usr/bin".to_owned()),
        },
        "rpc": { "request-timeout": 500 },
    });
    Ok(std::fs::write(node.config(), config.to_string())?)
}

/// Configures a node, and starts its server without the agent.
pub(super) async fn start_server(cluster: &LocalCluster, index: usize) -> Result<Sql> {
    write_config(cluster, index)?;
    let mut command = Command::new(&cluster.base().mysqld);
    command.arg(format!("--defaults-file={}", cluster.node(index)?.defaults_file().display()));
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut server = cluster.network().context("hosts")?.within(index, || Ok(command.spawn()?))?;
    // A shell would reap it, and the agent waits for that before a restart.
    std::thread::spawn(move || server.wait());
    Ok(cluster
        .wait_until(COMES_UP, "the server answers", async || cluster.admin(index).await.ok())
        .await?
        .value)
}

/// Creates the accounts, with the binary log on. The administrator gets no GRANT OPTION on 5.7.
pub(super) async fn create_accounts(cluster: &LocalCluster, server: &mut Sql) -> Result<()> {
    let replication = cluster.accounts().replication;
    let (user, password) = (replication.user, replication.password);
    let sql = format!(
        "CREATE USER root@'127.0.0.1' IDENTIFIED BY '{ADMIN_PASSWORD}'; \
         GRANT ALL ON *.* TO root@'127.0.0.1' /*!80000 WITH GRANT OPTION */; \
         CREATE USER {user}@'10.77.0.%' IDENTIFIED BY '{password}'; \
         GRANT REPLICATION SLAVE ON *.* TO {user}@'10.77.0.%'; FLUSH PRIVILEGES"
    );
    server.run(&sql, HEALS).await
}

/// Starts the agents, and runs `cluster add` on every node with the names of the others.
pub(super) async fn form(cluster: LocalCluster) -> Result<Story> {
    cluster.start_agents()?;
    cluster.wait_for_agents(COMES_UP).await?;
    for index in 0..cluster.nodes().len() {
        let mut others: Vec<String> = cluster.nodes().into_iter().map(|node| node.endpoint).collect();
        others.remove(index);
        xenoncli(&cluster, index, &["cluster", "add", &others.join(",")])?;
        cluster.wait_all_following(others.len(), REBUILT).await?;
    }
    Story::of(cluster).await
}

/// Waits until so many replicas follow and vote, only the primary has the service address, and writes work. Returns the primary.
pub(super) async fn settle(story: &Story, replicas: usize) -> Result<usize> {
    let cluster = &story.cluster;
    let network = cluster.network().context("hosts")?;
    let has_address = |host| {
        let shown = network.within(host, || Ok(Command::new("ip").arg("address").output()?)).ok()?;
        Some(String::from_utf8_lossy(&shown.stdout).contains(SERVICE_ADDRESS))
    };
    let is_settled = async || {
        let primary = cluster.followed_by(replicas).await?;
        let all_vote = cluster.statuses().await.iter().flatten().all(|status| {
            status.possible_loss.is_none()
                && status.members.iter().all(|member| member.standing == Standing::Voter)
        });
        let is_placed = (0..cluster.nodes().len()).all(|host| has_address(host) == Some(host == primary));
        (all_vote && is_placed).then_some(primary)
    };
    let primary =
        cluster.wait_until(REBUILT, "the primary has replicas and the address", is_settled).await?.value;
    story.wait_for_writes().await?;
    Ok(primary)
}
