//! Counts the rewinds and rebuilds from the agents' files, because their counters restart with the agent.

use crate::schedule::{Scenario, fails_data_disk, shrinks_gtids};
use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use xenon_mysqld::{QuarantineSummary, quarantine_root, read_summary};
use xenon_testkit::{Fault, LocalCluster, Node, Volume};

#[derive(Deserialize)]
struct JournalFile {
    journal: Journal,
}

/// A node's last rebuild.
#[derive(Deserialize)]
struct Journal {
    started_unix_ms: u64,
    reason: String,
    errant: String,
    copied: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Repairs {
    /// The quarantine directories that have been read. Each rewind leaves one.
    quarantines: BTreeSet<PathBuf>,
    rewinds: usize,
    /// The cause of each rebuild, by its node and start time.
    rebuilds: BTreeMap<(usize, u64), String>,
    last_faults: BTreeMap<usize, String>,
    /// The nodes that were reset or rolled back, and may therefore keep one old data directory (S3.19).
    keepers: BTreeSet<usize>,
    /// The nodes whose data disk has failed since their last rebuild.
    failed_disks: BTreeSet<usize>,
    /// The start times of the rebuilds after such a failure. The disk can lose a `DROP TABLE` that the binary log has, and
    /// the rebuild then keeps the old data for that table (W4).
    after_failed_disk: Vec<u64>,
}

impl Repairs {
    pub(crate) fn on_strike(&mut self, fault: Fault, scenario: Option<Scenario>) {
        let name = scenario.map_or_else(|| fault.name(), |scenario| scenario.name().to_owned());
        self.last_faults.insert(fault.node(), name);
        if shrinks_gtids(fault) {
            self.keepers.insert(fault.node());
        }
        if fails_data_disk(fault) {
            self.failed_disks.insert(fault.node());
        }
    }

    /// Records the repairs since the last call, and describes them.
    pub(crate) fn observe(&mut self, cluster: &LocalCluster) -> Result<Vec<String>> {
        let mut lines = Vec::new();
        for (index, node) in cluster.nodes().iter().enumerate() {
            let mut discarded = BTreeSet::new();
            for summary in self.new_quarantines(node)? {
                if summary.dropped.reason == "rewind" {
                    self.rewinds += 1;
                    lines.push(format!("{}: rewind of {} transaction(s)", node.name, summary.count));
                } else {
                    discarded.extend(summary.transactions.into_iter().map(|transaction| transaction.kind));
                }
            }
            let Some(journal) = read_journal(node)?.filter(|journal| journal.copied) else { continue };
            let id = (index, journal.started_unix_ms);
            if !self.rebuilds.contains_key(&id) {
                lines.push(format!("{}: rebuild, because {}", node.name, journal.reason));
                self.rebuilds.insert(id, self.cause(index, &journal, &discarded));
                if self.failed_disks.remove(&index) && journal.errant.is_empty() {
                    self.after_failed_disk.push(journal.started_unix_ms);
                }
            }
        }
        Ok(lines)
    }

    fn new_quarantines(&mut self, node: &Node) -> Result<Vec<QuarantineSummary>> {
        let mut summaries = Vec::new();
        for dir in entries(&quarantine_root(&node.meta())) {
            // A directory with an extension is still being written.
            if dir.extension().is_none() && self.quarantines.insert(dir.clone()) {
                summaries.push(read_summary(&dir).with_context(|| dir.display().to_string())?);
            }
        }
        Ok(summaries)
    }

    /// Returns the agent's reason without its details, and the node's last fault. The kinds of the discarded
    /// transactions show whether a rewind could have removed them.
    fn cause(&self, node: usize, journal: &Journal, discarded: &BTreeSet<String>) -> String {
        let reason = match journal.errant.is_empty() {
            true => journal.reason.split(':').next().unwrap_or_default().to_owned(),
            false => format!("it has errant transactions of the kinds {discarded:?}"),
        };
        format!("{reason} (last fault: {})", self.last_faults.get(&node).map_or("none", String::as_str))
    }

    /// The name of a kept directory has the start time of its rebuild.
    fn without_those_of_failed_disks(&self, mut kept: Vec<PathBuf>) -> Vec<PathBuf> {
        for started in &self.after_failed_disk {
            kept.retain(|dir| !dir.to_string_lossy().contains(&format!("xenon-old-{started}-")));
        }
        kept
    }

    /// Fails if other rebuilds have kept their old data, which leaves work for an operator. No rebuild may be running.
    pub(crate) fn check_kept_data(&self, cluster: &LocalCluster) -> Result<()> {
        let acceptances = count_acceptances(cluster)?;
        for (index, node) in cluster.nodes().iter().enumerate() {
            let allowed = usize::from(self.keepers.contains(&index)) + acceptances;
            let kept = self.without_those_of_failed_disks(kept_data(node));
            ensure!(
                kept.len() <= allowed,
                "{} has kept old data that no reset, rollback or failed disk explains; its log says why: {kept:?}",
                node.name
            );
            // A node whose data directory was deleted can keep only its logs.
            let logs = node.binlog().map(|dir| kept_in(&dir)).unwrap_or_default();
            let logs = self.without_those_of_failed_disks(logs);
            ensure!(
                logs.is_empty() || allowed > 0,
                "{} has kept old logs that no reset, rollback or failed disk explains; its log says why: {logs:?}",
                node.name
            );
        }
        Ok(())
    }

    pub(crate) fn summary(&self) -> Vec<String> {
        let mut counts = BTreeMap::<&str, usize>::new();
        for cause in self.rebuilds.values() {
            *counts.entry(cause).or_default() += 1;
        }
        let mut lines = vec![format!("{} rewind(s), {} rebuild(s)", self.rewinds, self.rebuilds.len())];
        lines.extend(
            counts.iter().map(|(cause, count)| format!("{count:>4} rebuild(s) of a node because {cause}")),
        );
        lines
    }
}

/// Counts the leaders that have accepted their own MyISAM tables after a crash. A node that differs keeps its data (S5.7).
fn count_acceptances(cluster: &LocalCluster) -> Result<usize> {
    let mut count = 0;
    for node in cluster.nodes() {
        let log = fs::read(node.agent_log())?;
        count += String::from_utf8_lossy(&log).matches("leads after a crash, and these tables").count();
    }
    Ok(count)
}

/// Returns the old data directories that a node's rebuilds have kept.
pub(crate) fn kept_data(node: &Node) -> Vec<PathBuf> {
    kept_in(&Volume::Data.mount_point(&node.dir))
}

fn kept_in(dir: &Path) -> Vec<PathBuf> {
    let is_old =
        |path: &PathBuf| path.file_name().unwrap_or_default().to_string_lossy().contains(".xenon-old-");
    entries(dir).filter(is_old).collect()
}

fn read_journal(node: &Node) -> Result<Option<Journal>> {
    let path = node.meta().join("rebuild.json");
    if !path.exists() {
        return Ok(None);
    }
    let file: JournalFile =
        serde_json::from_slice(&fs::read(&path)?).with_context(|| path.display().to_string())?;
    Ok(Some(file.journal))
}

fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}
