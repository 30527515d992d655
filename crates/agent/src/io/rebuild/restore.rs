//! The check of a restore: a rebuild whose data comes from a backup.

use crate::io::copy;
use std::path::Path;
use xenon_api::{BlockCause, BlockedRepair};
use xenon_node::{Admission, CheckRequest, Host, admission};
use xenon_plan::rebuild::{CopyMethod, Donor};

/// Checks the preconditions of a restore without changing anything. `cluster` is set if a cluster relies on this node's
/// data and acknowledgements.
pub(super) async fn check(
    host: &impl Host,
    order: &copy::CopyRequest,
    backup: &Path,
    force: bool,
    mut cluster: Option<Box<CheckRequest>>,
) -> Result<Admission, BlockedRepair> {
    if !force {
        admission::check_mount(host).await?;
    }
    let facts = match copy::backup_facts(order, backup).await {
        Ok(facts) => facts,
        Err(why) => {
            return Err(BlockedRepair::new(
                BlockCause::Other,
                why.to_string(),
                "name a complete backup from a compatible server version",
            ));
        }
    };
    if let Some(data) = facts.own_data.filter(|_| !force) {
        return Err(BlockedRepair::new(
            BlockCause::Disk,
            format!("this node has data of its own: {data}"),
            "restore on a fresh node, or add --force to replace the data (the old data is moved aside and kept)",
        ));
    }
    if let Some(cluster) = &mut cluster {
        admission::check_cluster(host, cluster).await.map_err(|blocked| {
            BlockedRepair::new(
                blocked.cause,
                blocked.detail,
                "repair the other nodes first. To restore anyway, run xenoncli raft disable before the restore and \
                 xenoncli raft enable after it",
            )
        })?;
    }
    if facts.free_bytes < facts.wanted_bytes {
        return Err(BlockedRepair::new(
            BlockCause::Disk,
            format!(
                "{} MiB are needed beside the data directory, and {} MiB are free",
                facts.wanted_bytes >> 20,
                facts.free_bytes >> 20
            ),
            "free space on that disk",
        ));
    }
    let lines = vec![facts.line];
    let donor = Donor {
        id: format!("the backup {}", backup.display()),
        host: String::new(),
        port: 0,
        data_bytes: facts.data_bytes,
        executed: facts.executed,
    };
    Ok(Admission { donor, method: CopyMethod::Clone, lines })
}
