//! W4: a node with an errant transaction is rebuilt from another node's data.

use anyhow::{Result, ensure};
use std::time::Instant;
use xenon_tests::{HEALS, REBUILT, Story};

#[tokio::test(flavor = "multi_thread")]
async fn rebuilds_invalid_node_automatically() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let node = (leader + 1) % 3;
    let at = Instant::now();
    story.make_invalid(node).await?;
    story.event(node, "as the policy says", at, HEALS).await?;
    let job = story.rebuilt(node, REBUILT).await?;
    ensure!(job.by == "policy" && job.tries == 1, "{job:?}");
    // W3: what only that node had is not thrown away; the rest of its old data is.
    let named = |dir: &std::path::Path, word: &str| -> Vec<std::path::PathBuf> {
        let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
        entries.map(|entry| entry.path()).filter(|path| path.to_string_lossy().contains(word)).collect()
    };
    let here = story.cluster.node(node)?;
    ensure!(named(&here.dir, "xenon-old").is_empty(), "the old data is removed: {:?}", job.lines);
    let kept = named(&here.meta().join("quarantine"), "-rebuild");
    ensure!(kept.len() == 1, "what nobody else has is kept: {kept:?}");
    let said = std::fs::read_to_string(kept[0].join("summary.txt"))?;
    let base = story.cluster.base();
    let replays =
        if base.flavor == xenon_testkit::Flavor::MySql { "--include-gtids=" } else { "mariadb-binlog" };
    ensure!(said.starts_with("1 transaction(s) dropped by a rebuild") && said.contains(replays), "{said}");
    let log = named(&kept[0], "binlog.0");
    let shown = std::process::Command::new(base.client("mysqlbinlog")).arg("-v").args(&log).output()?;
    ensure!(
        String::from_utf8_lossy(&shown.stdout).contains("by_hand"),
        "mysqlbinlog reads it: {}",
        String::from_utf8_lossy(&shown.stderr)
    );
    story.end(2, Vec::new()).await?;
    Ok(())
}
