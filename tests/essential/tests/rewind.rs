//! W1, W3: the unacknowledged transactions of a crashed primary are rewound and quarantined, and the node rejoins.

use anyhow::{Context, Result, ensure};
use std::path::PathBuf;
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, Story, last_report, skip_without_rewind_support};

#[tokio::test(flavor = "multi_thread")]
async fn rewinds_and_quarantines_automatically() -> Result<()> {
    if skip_without_rewind_support()? {
        return Ok(());
    }
    let (story, leader) = Story::begin(3).await?;
    let mut sql = story.cluster.admin(leader).await?;
    sql.run(
        "CREATE TABLE app.t (id INT PRIMARY KEY, v TEXT); INSERT INTO app.t VALUES (1, 'kept')",
        STATEMENT_TIMEOUT,
    )
    .await?;
    let died = story
        .die_with_tail(
            leader,
            &[&["INSERT INTO app.t VALUES (2, 'tail')"], &["INSERT INTO app.t VALUES (3, 'tail')"]],
        )
        .await?;
    story.wait_for_recovery(died.at, HEALS).await?;
    story.rewound(leader, &died, HEALS).await?;
    let rows: Vec<(u32,)> =
        story.cluster.admin(leader).await?.rows("SELECT id FROM app.t", STATEMENT_TIMEOUT).await?;
    ensure!(rows == [(1,)], "{rows:?}");
    let dirs = quarantine(&story, leader)?;
    let dir = dirs.first().context("something is kept")?;
    let summary: serde_json::Value = serde_json::from_slice(&std::fs::read(dir.join("summary.json"))?)?;
    let count = summary["count"].as_u64().context("a count")?;
    ensure!((2..=3).contains(&count), "two of ours, perhaps one of the story's client: {summary}");
    let text = std::fs::read_to_string(dir.join("summary.txt"))?;
    println!("{text}");
    ensure!(text.contains("Do not repeat them") && !text.contains("--host"), "no client has heard OK");
    ensure!(
        summary["tables"].as_array().context("tables")?.contains(&serde_json::json!(["app", "t"])),
        "{summary}"
    );
    expect_quarantine_in_report(&story, leader, &summary).await?;
    story.event(leader, "had touched are the same on", died.at, HEALS).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// The directories of a node's quarantine, in order.
fn quarantine(story: &Story, node: usize) -> Result<Vec<PathBuf>> {
    let root = story.cluster.node(node)?.meta().join("quarantine");
    let mut dirs: Vec<_> = std::fs::read_dir(root)?.map(|entry| Ok(entry?.path())).collect::<Result<_>>()?;
    dirs.sort();
    Ok(dirs)
}

/// The new primary has told of the failover before it could know what is set aside: its report is amended.
async fn expect_quarantine_in_report(story: &Story, old: usize, summary: &serde_json::Value) -> Result<()> {
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    let old = story.cluster.node(old)?.id();
    let told = async || {
        let report = last_report(&story.cluster, now).await.ok()?;
        (!report.quarantined.is_empty()).then_some(report)
    };
    let report = story.cluster.wait_until(HEALS, "the report tells what is quarantined", told).await?.value;
    ensure!(report.head.old_primary.as_ref() == Some(&old), "{:?}", report.head);
    ensure!(report.quarantined.to_string() == summary["gtids"], "{}: {summary}", report.quarantined);
    let says = |list: &[String]| {
        list.iter().any(|text| text.contains("are quarantined in") && text.contains(old.as_str()))
    };
    ensure!(says(&report.follow_up) && says(&report.todo), "{:?} {:?}", report.follow_up, report.todo);
    Ok(())
}
