//! W4: a rebuild keeps the old data for a table that only it has, and not for one that the application has removed.

use anyhow::{Context, Result, ensure};
use xenon_api::RebuildOptions;
use xenon_election::Rejoin;
use xenon_testkit::{Flavor, LocalCluster};
use xenon_tests::{HEALS, REBUILT, Story, options_of};

/// Pairs of statements: one that the node applies, and one that it misses.
const HISTORY: &[(&str, &str)] = &[
    ("CREATE TABLE texts (v TEXT, FULLTEXT (v))", "DROP TABLE texts"),
    ("CREATE TABLE `é-Я.表 ``#Ａ` LIKE t; CREATE TABLE aux LIKE t", "DROP TABLE `é-Я.表 ``#Ａ`, aux"),
    ("CREATE DATABASE `a-b`; CREATE TABLE `a-b`.t LIKE t", "DROP DATABASE `a-b`"),
    ("CREATE TABLE a LIKE t", "RENAME TABLE a TO b; ALTER TABLE b RENAME c"),
    ("CREATE TABLE p (i INT) PARTITION BY HASH (i) PARTITIONS 3", "ALTER TABLE p COALESCE PARTITION 2"),
    ("CREATE TABLE _t_new LIKE t", "RENAME TABLE t TO _t_old, _t_new TO t; DROP TABLE _t_old"),
    (
        "CREATE TABLE shared LIKE t",
        "ALTER TABLE shared /*!80000 TABLESPACE innodb_system */ /*M! ENGINE Aria */",
    ),
    ("CREATE VIEW w AS SELECT 1", "DROP VIEW w"),
];

#[tokio::test(flavor = "multi_thread")]
async fn old_data_is_kept_only_for_last_copies() -> Result<()> {
    rebuild_twice(Flavor::MariaDb).await
}

#[tokio::test(flavor = "multi_thread")]
async fn old_data_is_kept_only_for_last_copies_on_mysql() -> Result<()> {
    rebuild_twice(Flavor::MySql).await
}

async fn rebuild_twice(flavor: Flavor) -> Result<()> {
    let (story, primary) = Story::quiet_on(LocalCluster::create(options_of(flavor, 3)?)?).await?;
    story.rejoin(Rejoin::Ask).await?;
    let [stale, donor] = [1, 2].map(|offset| (primary + offset) % 3);
    let run = async |sql: &str| story.run_on(primary, &format!("SET NAMES utf8mb4; USE app; {sql}")).await;
    if flavor == Flavor::MySql {
        leave_marker_of_failed_term(&story, stale, primary).await?;
    }
    story.insert_ids(primary, 0..1).await?;
    run("CREATE TABLE imported LIKE t; DROP TABLE imported; CREATE TABLE named LIKE t").await?;
    for (applied, _) in HISTORY {
        run(applied).await?;
    }
    story.cluster.wait_for_replication(primary, HEALS).await?;
    write_locally(&story, stale, "RENAME TABLE app.named TO app.errant").await?;
    story.make_invalid(stale).await?;
    leave_behind(&story, stale, primary).await?;
    // The search has to cross pages and files.
    story.insert_ids(primary, 1..150).await?;
    run("FLUSH BINARY LOGS").await?;
    for (_, missed) in HISTORY {
        run(missed).await?;
    }
    let data = story.cluster.node(stale)?.data();
    ensure!(data.join("app/texts.ibd").exists(), "the node has missed nothing");
    let earlier = [1, 2].map(|number| data.with_extension(format!("xenon-old-{number}-1")));
    earlier.iter().try_for_each(std::fs::create_dir)?;
    story.rejoin(Rejoin::Auto).await?;
    story.rebuilt(stale, REBUILT).await?;
    ensure!(kept(&story, stale)? == earlier, "{}", story.cluster.diagnostics().await);

    // The node's new log lacks the DROP of `imported`, which is older than the table of that name below.
    story.rejoin(Rejoin::Ask).await?;
    run("CREATE TABLE later LIKE t").await?;
    story.cluster.wait_for_replication(primary, HEALS).await?;
    write_locally(&story, stale, "SET sql_log_bin = 0; CREATE TABLE app.imported (id INT)").await?;
    leave_behind(&story, stale, primary).await?;
    run("DROP TABLE later; RENAME TABLE c TO lost").await?;
    story.wait_for_count(donor, "app.lost", 0).await?;
    for node in [primary, donor] {
        write_locally(&story, node, "SET sql_log_bin = 0; DROP TABLE app.lost").await?;
    }
    // The primary is both the donor and the source, and only the third node's log still has the DROP of `later`.
    story.purge_binlogs(&[primary]).await?;
    let from = Some(story.cluster.node(primary)?.id());
    story.request_rebuild(stale, RebuildOptions { from, ..RebuildOptions::default() }).await?;
    let job = story.rebuilt(stale, REBUILT).await?;
    ensure!(job.lines.concat().contains("(app.c, app.imported)"), "{job:#?}");
    ensure!(kept(&story, stale)?.iter().any(|dir| dir.join("app/imported.ibd").exists()), "{job:#?}");
    story.cluster.end()
}

/// Lets a node lead for one term, whose marker then is in no log but its own.
async fn leave_marker_of_failed_term(story: &Story, node: usize, primary: usize) -> Result<()> {
    let cluster = &story.cluster;
    let before = cluster.status(primary).await?;
    let term = before.view_id + 1;
    let own_marker = format!("SET gtid_next = '{}:{term}'", before.cluster.context("the cluster")?);
    let mut owner = cluster.admin(node).await?;
    owner.run(&own_marker, HEALS).await?;
    story.hand_over(primary, node).await?;
    let leads_again = async || {
        let statuses = cluster.statuses().await.into_iter().enumerate();
        let mut open = statuses.filter_map(|(at, status)| Some((at, status.filter(|it| it.takes_writes())?)));
        let (leader, _) = open.find(|(_, status)| status.view_id >= term)?;
        if leader != primary {
            story.hand_over(leader, primary).await.ok()?;
        }
        (leader == primary).then_some(())
    };
    cluster.wait_until(HEALS, "the primary leads again", leads_again).await?;
    cluster.wait_all_following(2, HEALS).await?;
    drop(owner);
    write_locally(story, node, &format!("{own_marker}; BEGIN; COMMIT")).await
}

/// Makes a node INVALID, and stops its applier with a conflict, so that it misses what follows.
async fn leave_behind(story: &Story, node: usize, primary: usize) -> Result<()> {
    let conflict = "ALTER TABLE app.t ADD conflict INT";
    write_locally(story, node, conflict).await?;
    story.wait_for_status(node, "the conflict is errant", |status| !status.errant.is_empty()).await?;
    story.run_on(primary, &format!("{conflict}; ALTER TABLE app.t DROP conflict")).await
}

async fn write_locally(story: &Story, node: usize, sql: &str) -> Result<()> {
    match story.cluster.base().flavor {
        Flavor::MySql => {
            story.write_on_replica(node, &format!("SET GLOBAL super_read_only = 0; {sql}")).await
        }
        Flavor::MariaDb => story.write_on_replica(node, sql).await,
    }
}

fn kept(story: &Story, node: usize) -> Result<Vec<std::path::PathBuf>> {
    let entries = std::fs::read_dir(story.cluster.node(node)?.dir)?.flatten().map(|entry| entry.path());
    let mut kept: Vec<_> = entries.filter(|path| path.to_string_lossy().contains(".xenon-old-")).collect();
    kept.sort();
    Ok(kept)
}
