//! The cluster that is broken.

use anyhow::Result;
use std::sync::Arc;
use xenon_testkit::{LocalCluster, Network, Volume};
use xenon_tests::archive::Store;

/// On hosts of its own, everything on disks of its own, with few connections, so that they can be used up.
pub(crate) fn create(nodes: usize, network: Arc<Network>, store: Option<&Store>) -> Result<LocalCluster> {
    let mut options = xenon_tests::options(nodes)?;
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
    Ok(cluster)
}
