//! The primary crashes during a large transaction or DDL statement. Afterwards all servers have it, or none.

use anyhow::{Result, anyhow};
use std::path::Path;
use std::time::Duration;
use xenon_testkit::{Fault, FaultTarget, LocalCluster, Sql};
use xenon_tests::{HEALS, OUTAGE_TIMEOUT, Story, on_hosts};

/// One statement may take so long.
const LONG: Duration = Duration::from_secs(60);

/// Makes a table with so many rows of 1 MiB.
async fn fill(cluster: &LocalCluster, primary: usize, rows: u32) -> Result<()> {
    let mut sql = cluster.admin(primary).await?;
    sql.run("CREATE TABLE app.large (id INT UNSIGNED PRIMARY KEY, body LONGBLOB NOT NULL)", LONG).await?;
    for id in 0..rows {
        sql.run(&row(id), LONG).await?;
    }
    Ok(())
}

fn row(id: u32) -> String {
    format!("INSERT INTO app.large VALUES ({id}, REPEAT('x', 1 << 20))")
}

/// Kills the primary's server when something is under way on it, and sees the cluster through to the end.
async fn crash_during(
    mut story: Story,
    leader: usize,
    under_way: impl AsyncFnOnce(&mut Sql) -> Result<()>,
    statement: &'static str,
    seen: &str,
) -> Result<()> {
    let mut sql = story.cluster.admin(leader).await?;
    under_way(&mut sql).await?;
    // It gets no answer; its end is the server's.
    let asking = tokio::spawn(async move { sql.run(statement, LONG).await });
    let mut watching = story.cluster.admin(leader).await?;
    let question = format!(
        "SELECT COUNT(*) FROM performance_schema.processlist WHERE id <> CONNECTION_ID() AND ({seen})"
    );
    story
        .cluster
        .wait_until(HEALS, "the statement is under way", async || {
            let count: u64 = watching.row(&question, Duration::from_secs(5)).await.ok()?;
            (count > 0 || asking.is_finished()).then_some(())
        })
        .await?;
    let killed = story.strike(Fault::Kill(leader, FaultTarget::Mysqld)).await?;
    story.wait_for_recovery(killed.at, OUTAGE_TIMEOUT).await?;
    story.heal(killed).await?;
    println!(
        "the statement itself: {:?}",
        asking.await.map_err(|error| anyhow!(error))?.map_err(|e| e.to_string())
    );
    story.wait_for_writes().await?;
    story.end_with_returned(leader).await?;
    Ok(())
}

#[test]
fn nightly_crash_during_commit() -> Result<()> {
    on_hosts(3, async |story, leader| {
        fill(&story.cluster, leader, 0).await?;
        let begin = async |sql: &mut Sql| {
            sql.run("BEGIN", LONG).await?;
            for id in 0..200 {
                sql.run(&row(id), LONG).await?;
            }
            Ok(())
        };
        crash_during(story, leader, begin, "COMMIT", "info = 'COMMIT'").await
    })
}

/// What of it has come to the replicas never gets an end, and must not hold up whoever is elected.
#[test]
fn nightly_crash_during_transfer_to_replicas() -> Result<()> {
    on_hosts(3, async |mut story, leader| {
        fill(&story.cluster, leader, 0).await?;
        story.cluster.wait_all_following(2, HEALS).await?;
        let mut sql = story.cluster.admin(leader).await?;
        sql.run("BEGIN", LONG).await?;
        for id in 0..100 {
            sql.run(&row(id), LONG).await?;
        }
        let replicas: Vec<_> =
            story.cluster.nodes().into_iter().enumerate().filter(|(index, _)| *index != leader).collect();
        let before: Vec<u64> = replicas.iter().map(|(_, node)| relay_bytes(&node.data())).collect();
        let committing = tokio::spawn(async move { sql.run("COMMIT", LONG).await });
        let came = async || {
            let now = replicas.iter().map(|(_, node)| relay_bytes(&node.data()));
            now.zip(&before).all(|(now, before)| now > before + 20_000_000).then_some(())
        };
        story.cluster.wait_until(HEALS, "a part of it is with both replicas", came).await?;
        let killed = story.strike(Fault::Kill(leader, FaultTarget::Mysqld)).await?;
        story.wait_for_recovery(killed.at, OUTAGE_TIMEOUT).await?;
        story.heal(killed).await?;
        println!("the commit itself: {:?}", committing.await?.map_err(|error| error.to_string()));
        story.wait_for_writes().await?;
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

fn relay_bytes(data: &Path) -> u64 {
    let entries = std::fs::read_dir(data).into_iter().flatten().filter_map(Result::ok);
    let logs = entries.filter(|entry| entry.file_name().to_string_lossy().contains("relay-bin.0"));
    logs.filter_map(|entry| Some(entry.metadata().ok()?.len())).sum()
}

#[test]
fn nightly_crash_during_copying_alter() -> Result<()> {
    on_hosts(3, async |story, leader| {
        fill(&story.cluster, leader, 100).await?;
        story.cluster.wait_all_following(2, HEALS).await?;
        let alter = "ALTER TABLE app.large ADD COLUMN more INT NOT NULL DEFAULT 7, ALGORITHM=COPY";
        crash_during(story, leader, async |_: &mut Sql| Ok(()), alter, "state LIKE 'copy to tmp table%'")
            .await
    })
}
