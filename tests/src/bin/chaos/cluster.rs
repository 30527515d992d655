//! The cluster that is broken.

use anyhow::{Result, ensure};
use std::sync::Arc;
use xenon_api::Code;
use xenon_testkit::{Flavor, LocalCluster, Network, Volume};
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

/// Rebuilds a node as an operator does whom the status tells to. Returns whether that was needed. A MariaDB replica without
/// file descriptors can log a DROP TABLE that fails, and its applier then refuses the GTID for good (seen on 10.11).
pub(crate) async fn rebuild_if_applier_stays_stopped(cluster: &LocalCluster, node: usize) -> Result<bool> {
    let applies =
        async || cluster.status(node).await.ok().filter(|status| !status.warns_of(&[Code::ApplierStopped]));
    if cluster.wait_until(HEALS, "the applier runs", applies).await.is_ok() {
        return Ok(false);
    }
    let endpoint = cluster.node(node)?.endpoint;
    xenon_tests::xenoncli(cluster, node, &["rebuild", &endpoint, "--yes"])?;
    Ok(true)
}

/// Deletes the old data that rebuilds have kept, as an operator does after checking it. A node with two such
/// directories is not rebuilt automatically. Returns the number of deleted directories.
pub(crate) async fn delete_old_data(cluster: &LocalCluster) -> Result<usize> {
    let mut deleted = 0;
    for (node, status) in cluster.nodes().iter().zip(cluster.statuses().await) {
        // A running rebuild still needs its old data.
        if status.is_none_or(|status| status.job.is_some_and(|job| job.is_active())) {
            continue;
        }
        let disks = [Volume::Data, Volume::Binlog].map(|volume| volume.mount_point(&node.dir));
        for dir in disks.into_iter().chain([node.data()]).chain(node.binlog()) {
            for entry in std::fs::read_dir(dir)? {
                let entry = entry?;
                if entry.file_name().to_string_lossy().contains(".xenon-old-") {
                    std::fs::remove_dir_all(entry.path())?;
                    deleted += 1;
                }
            }
        }
    }
    Ok(deleted)
}
