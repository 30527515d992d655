//! Rolls a node's data and binary logs back to a snapshot, while its agent's state stays current.

use crate::disk::{self, run};
use crate::{LocalCluster, Node, Signal, wait_until};
use anyhow::{Result, ensure};
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

const RECORD_TIMEOUT: Duration = Duration::from_secs(10);
/// The first new record may come from an observation before the snapshot, and the second may equal the snapshot.
const NEW_RECORDS: usize = 3;

impl LocalCluster {
    /// Takes a snapshot, lets the node commit more, kills it and restores the snapshot. Clients must be writing.
    pub(crate) async fn roll_back(&self, index: usize) -> Result<()> {
        let node = self.node(index)?;
        let snapshot = tempfile::tempdir_in(&node.dir)?;
        // Data that is older than its binary log would have GTIDs without their rows, which no agent can see.
        let volumes: Vec<PathBuf> = [node.data()].into_iter().chain(node.binlog()).collect();
        let mysqld = self.mysqld(index)?;
        mysqld.signal(Signal::STOP)?;
        let copied = run(Command::new("cp").arg("-a").args(&volumes).arg(snapshot.path()));
        // This fails if the agent has replaced the stopped server, whose successor has changed the files.
        mysqld.signal(Signal::CONT)?;
        copied?;

        wait_for_later_position(&node).await?;
        ensure!(mysqld.is_alive(), "the server has restarted since the snapshot, perhaps on other data");
        self.kill_node(index)?;
        for volume in &volumes {
            fs::remove_dir_all(volume)?;
            let saved = snapshot.path().join(volume.file_name().unwrap_or_default());
            run(Command::new("cp").arg("-aT").arg(saved).arg(volume))?;
        }
        // A later disk fault must not lose the restored files.
        disk::sync_all(&node)
    }
}

/// S3.18: an agent notices only the loss of transactions that it has recorded.
async fn wait_for_later_position(node: &Node) -> Result<()> {
    let file = node.meta().join("mysqld.position");
    let read = || serde_json::from_slice::<Value>(&fs::read(&file).ok()?).ok();
    let mut last = read().unwrap_or_default();
    for _ in 0..NEW_RECORDS {
        let has_grown = |new: &Value| ["executed", "received"].iter().all(|set| new[set] != last[set]);
        let recorded = async || read().filter(has_grown);
        last = wait_until(RECORD_TIMEOUT, "the agent records new transactions", recorded).await?.value;
    }
    Ok(())
}
