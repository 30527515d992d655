//! W4: what XtraBackup does to its donor and its copy. With `XTRABACKUP_BINDIR`, the real 2.4 runs with MySQL 5.7.

use anyhow::{Context, Result, ensure};
use std::time::Instant;
use xenon_api::{JobStatus, RebuildOptions};
use xenon_backup::Manifest;
use xenon_election::Rejoin;
use xenon_testkit::{LocalCluster, Signal, Sql};
use xenon_tests::{
    COMES_UP, HEALS, REBUILT, StandIn, Story, options_with_xtrabackup, real_xtrabackup, strike,
};

const BY_TOOL: &str = "a stream of xtrabackup";
const BY_LOGICAL_COPY: &str = "a logical copy";

/// Starts three nodes under writes.
async fn begin(option_lines: &str) -> Result<(Story, usize, Option<StandIn>)> {
    let (options, stand_in) = options_with_xtrabackup(3)?;
    let cluster = LocalCluster::create(options)?;
    for node in cluster.nodes() {
        let text = std::fs::read_to_string(node.defaults_file())?;
        std::fs::write(node.defaults_file(), format!("{text}\n{option_lines}\n"))?;
    }
    let primary = cluster.serve(COMES_UP).await?;
    let story = Story::of(cluster).await?;
    story.rejoin(Rejoin::Ask).await?;
    // CLONE would leave this table out, so the agents choose the tool on every series.
    let create = "CREATE TABLE app.old_engine (id INT PRIMARY KEY) ENGINE = MyISAM";
    story.run_on(primary, &format!("{create}; INSERT INTO app.old_engine VALUES (1)")).await?;
    for node in 0..3 {
        story.wait_for_count(node, "app.old_engine", 1).await?;
    }
    Ok((story, primary, stand_in))
}

async fn rebuild(story: &Story, node: usize, donor: usize, throttle_mib_s: Option<u32>) -> Result<JobStatus> {
    let from = Some(story.cluster.node(donor)?.id());
    story.request_rebuild(node, RebuildOptions { from, throttle_mib_s, ..RebuildOptions::default() }).await?;
    let job = story.rebuilt(node, REBUILT).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    story.wait_for_count(node, "app.old_engine", 1).await?;
    Ok(job)
}

fn mentions(job: &JobStatus, text: &str) -> bool {
    job.lines.iter().any(|line| line.contains(text))
}

fn expect_first_try_by_tool(job: &JobStatus) -> Result<()> {
    ensure!(job.tries == 1 && mentions(job, BY_TOOL), "{job:#?}");
    Ok(())
}

async fn back_up(story: &Story, node: usize) -> Result<Manifest> {
    let dir = story.cluster.dir().join("backup");
    let done = story.xenoncli(node, &["mysql", "backup", "--to", &dir.to_string_lossy()]).await?;
    ensure!(done.status.success(), "no backup");
    Ok(serde_json::from_slice(&std::fs::read(dir.join("manifest.json"))?)?)
}

async fn app(story: &Story, node: usize) -> Result<Sql> {
    Sql::connect(&story.cluster.node(node)?, &story.cluster.accounts().app).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_prepared_branch_survives_copies_and_a_failover() -> Result<()> {
    let (story, primary, _stand_in) = begin("").await?;
    let replicas = [(primary + 1) % 3, (primary + 2) % 3];
    let mut client = app(&story, primary).await?;
    client.run("CREATE TABLE app.xa (id INT PRIMARY KEY)", HEALS).await?;
    client.run("XA START 'a'; INSERT INTO app.xa VALUES (1); XA END 'a'; XA PREPARE 'a'", HEALS).await?;
    drop(client);
    let mut unfinished = app(&story, primary).await?;
    unfinished.run("BEGIN; INSERT INTO app.xa VALUES (2)", HEALS).await?;
    expect_first_try_by_tool(&rebuild(&story, replicas[0], primary, None).await?)?;
    expect_first_try_by_tool(&rebuild(&story, replicas[1], replicas[0], None).await?)?;
    // Later series are not backed up by the tool.
    if real_xtrabackup().is_some() {
        ensure!(back_up(&story, replicas[1]).await?.method == "xtrabackup");
        let backup = story.cluster.dir().join("backup");
        let restore = ["restore", "--force", "--from", &backup.to_string_lossy()];
        ensure!(story.xenoncli(replicas[1], &restore).await?.status.success(), "not restored");
        story.cluster.wait_all_following(2, REBUILT).await?;
    }

    let fault = strike(story.cluster.mysqld(primary)?, Signal::KILL)?;
    story.taken_over(fault, HEALS).await?;
    let successor = story.cluster.leader().await.context("a primary")?;
    story.run_on(successor, "XA COMMIT 'a'").await?;
    story.rejoin(Rejoin::Auto).await?;
    for node in 0..3 {
        story.wait_for_count(node, "app.xa", 1).await?;
    }
    story.end_with_returned(primary).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_busy_xa_workload_is_copied_logically() -> Result<()> {
    if real_xtrabackup().is_none() {
        xenon_skip::unsupported("only XtraBackup 2.4 has this fault, and XTRABACKUP_BINDIR does not name it");
        return Ok(());
    }
    let (story, primary, _stand_in) = begin("").await?;
    let mut client = app(&story, primary).await?;
    client.run("CREATE TABLE app.xa (id INT PRIMARY KEY)", HEALS).await?;
    let workload = async {
        for id in 0.. {
            let xid = format!("'x{id}'");
            let branch = format!("XA START {xid}; INSERT INTO app.xa VALUES ({id}); XA END {xid}");
            client.run(&format!("{branch}; XA PREPARE {xid}; XA COMMIT {xid}"), HEALS).await?;
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
        anyhow::bail!("the workload has ended")
    };
    let job = tokio::select! {
        job = rebuild(&story, (primary + 1) % 3, (primary + 2) % 3, None) => job?,
        failed = workload => return failed,
    };
    ensure!(mentions(&job, "ran an XA transaction") && mentions(&job, BY_LOGICAL_COPY), "{job:#?}");
    story.end(2, Vec::new()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_copies_ignore_foreign_settings_and_kept_data() -> Result<()> {
    let foreign = "[xtrabackup]\ntables-exclude=app[.]shared\nno-lock\ncompress\nhistory";
    let (story, primary, _stand_in) = begin(foreign).await?;
    let node = (primary + 1) % 3;
    let create = "CREATE TABLESPACE ts ADD DATAFILE 'ts.ibd'; CREATE TABLE app.shared (id INT) TABLESPACE ts; \
                  INSERT INTO app.shared VALUES (1)";
    story.run_on(primary, create).await?;
    // A rebuild in a mount point keeps old data in such a directory.
    let data = story.cluster.node(primary)?.data();
    std::fs::create_dir(data.join(".xenon-old-1-1"))?;
    std::fs::copy(data.join("ts.ibd"), data.join(".xenon-old-1-1/ts.ibd"))?;
    let job = rebuild(&story, node, primary, None).await?;
    expect_first_try_by_tool(&job)?;
    ensure!(!mentions(&job, "since no replica can"), "{job:#?}");
    story.wait_for_count(node, "app.shared", 1).await?;
    std::fs::remove_dir_all(data.join(".xenon-old-1-1"))?;
    story.end(2, Vec::new()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_the_bandwidth_limit_does_not_apply_under_the_lock() -> Result<()> {
    let (story, primary, _stand_in) = begin("").await?;
    // At the limit, these rows would take five seconds, and the tool would have to give way.
    story.fill(primary, 8).await?;
    story.run_on(primary, "ALTER TABLE app.big ENGINE = MyISAM").await?;
    let began = Instant::now();
    expect_first_try_by_tool(&rebuild(&story, (primary + 1) % 3, primary, Some(3)).await?)?;
    println!("the longest gap between commits: {:?}", story.longest_gap(began));
    story.end(2, Vec::new()).await.map(drop)
}

/// Starts a read of `app.report` that outlasts the test. Returns when the server runs it.
async fn begin_report(
    story: &Story,
    primary: usize,
    prefix: &str,
) -> Result<tokio::task::JoinHandle<Result<()>>> {
    let mut reader = app(story, primary).await?;
    reader
        .run("CREATE TABLE app.report (id INT PRIMARY KEY); INSERT INTO app.report VALUES (1)", HEALS)
        .await?;
    let read = format!("{prefix}SELECT SLEEP(280), id FROM app.report");
    let report = tokio::spawn(async move { reader.run(&read, 2 * REBUILT).await });
    story
        .wait_for_count(primary, "information_schema.PROCESSLIST WHERE STATE = 'User sleep' AND TIME > 1", 1)
        .await?;
    Ok(report)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_long_read_is_named_and_blocks_nobody() -> Result<()> {
    let (story, primary, _stand_in) = begin("").await?;
    let report = begin_report(&story, primary, "").await?;
    let began = Instant::now();
    let blocker = "the statement of session";
    if real_xtrabackup().is_some() {
        let manifest = back_up(&story, primary).await?;
        ensure!(manifest.method == "logical" && manifest.notes[0].contains(blocker), "{manifest:?}");
    } else {
        let job = rebuild(&story, (primary + 1) % 3, primary, None).await?;
        ensure!(mentions(&job, blocker) && mentions(&job, BY_LOGICAL_COPY), "{job:#?}");
    }
    println!("the longest gap between commits: {:?}", story.longest_gap(began));
    story.run_on(primary, "INSERT INTO app.report VALUES (2)").await?;
    ensure!(!report.is_finished(), "the read was interrupted");
    story.end(2, Vec::new()).await.map(drop)
}

/// The tool does not recognise a statement behind this comment, so it flushes as if the read had only just begun.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_stuck_flush_leaves_nothing_queued() -> Result<()> {
    let (story, primary, _stand_in) = begin("").await?;
    let report = begin_report(&story, primary, "-- a report\n").await?;
    let began = Instant::now();
    let job = rebuild(&story, (primary + 1) % 3, primary, None).await?;
    ensure!(mentions(&job, "clients waited for its lock") && mentions(&job, BY_LOGICAL_COPY), "{job:#?}");
    println!("the longest gap between commits: {:?}", story.longest_gap(began));
    story.run_on(primary, "INSERT INTO app.report VALUES (2)").await?;
    story.wait_for_count(primary, "information_schema.PROCESSLIST WHERE INFO LIKE 'FLUSH%'", 0).await?;
    ensure!(report.is_finished(), "the read still holds the flush up");
    story.end(2, Vec::new()).await.map(drop)
}
