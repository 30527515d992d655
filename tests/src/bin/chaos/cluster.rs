//! The cluster that is broken.

use anyhow::{Result, ensure};
use std::sync::Arc;
use xenon_election::Standing;
use xenon_testkit::{Flavor, LocalCluster, Network, Node, Volume};
use xenon_tests::archive::Store;
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, wait_for_success};

/// On hosts of its own, everything on disks of its own, with few connections, so that they can be used up.
pub(crate) fn create(
    nodes: usize,
    has_sites: bool,
    network: Arc<Network>,
    store: Option<&Store>,
) -> Result<LocalCluster> {
    let mut options = xenon_tests::options(nodes)?;
    if has_sites {
        options = xenon_tests::sites::with_sites(options);
    }
    options.network = Some(network);
    options.has_client_ports = true;
    options.agent_keys.push(("client".to_owned(), "continuity".to_owned(), "all".into()));
    options.disks = Volume::ALL.to_vec();
    // This replaces the overrides of the stories: all other settings are the recommended ones.
    options.server_lines = vec!["max-connections=60".to_owned()];
    if let Some(store) = store {
        store.configure(&mut options);
    }
    let cluster = LocalCluster::create(options)?;
    // The default is the record's disk, which is too small for a backup.
    xenon_tests::configure(&cluster, "backup.work-dir", |_, node| node.dir.display().to_string().into())?;
    (0..nodes).try_for_each(|index| vary(&cluster, index))?;
    Ok(cluster)
}

/// Gives a node the options that some faults need to have an effect. The nodes differ, so that a run covers both cases.
fn vary(cluster: &LocalCluster, index: usize) -> Result<()> {
    cluster.mount_tmpdir(index)?;
    if cluster.base().flavor == Flavor::MySql {
        return Ok(());
    }
    if index != 0 {
        // The relay logs are then named after the host, as they are on MySQL.
        cluster.set_server_option(index, "relay-log", None)?;
    }
    if index != 1 {
        cluster.set_server_option(index, "thread-handling", Some("pool-of-threads"))?;
        cluster.set_server_option(index, "thread-pool-size", Some("2"))?;
        // `doctor` asks for this port beside a thread pool.
        let extra_port = cluster.node(index)?.mysql_port + 1;
        cluster.set_server_option(index, "extra-port", Some(&extra_port.to_string()))?;
    }
    Ok(())
}

/// Fails unless the server of each renamed host runs under the new name.
pub(crate) async fn check_host_names(cluster: &LocalCluster) -> Result<()> {
    for index in 0..cluster.nodes().len() {
        let Some(name) = cluster.network().and_then(|network| network.host_name(index)) else { continue };
        let read = async || cluster.admin(index).await?.row("SELECT @@hostname", STATEMENT_TIMEOUT).await;
        let found: String = wait_for_success(cluster, HEALS, "the server tells its host name", read).await?;
        ensure!(found == name, "node{} runs as {found}, not as {name}", index + 1);
    }
    Ok(())
}

/// Returns the nodes that vote, according to the leader.
pub(crate) async fn voters(cluster: &LocalCluster, leader: usize) -> Result<Vec<usize>> {
    let members = cluster.status(leader).await?.members;
    let votes = |node: &Node| members.iter().any(|it| it.id == node.id() && it.standing == Standing::Voter);
    Ok(cluster.nodes().iter().enumerate().filter(|(_, node)| votes(node)).map(|(index, _)| index).collect())
}
