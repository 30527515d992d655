//! `xenoncli cluster compare` under writes.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::time::Duration;
use xenon_api::{Code, NodeStatus};
use xenon_testkit::{Flavor, Options};
use xenon_tests::sites::RECOVERS;
use xenon_tests::{COMES_UP, HEALS, Story, create_on_hosts, options_of};

async fn compare(story: &Story, names: &[&str]) -> Result<(Option<i32>, Value)> {
    let output = story.xenoncli(0, &[&["cluster", "compare", "-o", "json"], names].concat()).await?;
    Ok((output.status.code(), serde_json::from_slice(&output.stdout)?))
}

/// Changes a table without snapshots, until a statement fails.
async fn keep_writing(story: &Story, primary: usize) -> Result<()> {
    let mut sql = story.cluster.admin(primary).await?;
    loop {
        sql.run("UPDATE shop.old SET n = n + 1 WHERE n >= 0", HEALS).await?;
    }
}

async fn finds_the_replica_that_differs(flavor: Flavor) -> Result<()> {
    let (story, primary) = Story::begin_with(options_of(flavor, 3)?, COMES_UP).await?;
    let create = "CREATE DATABASE shop; CREATE TABLE shop.`a.b` (id INT PRIMARY KEY, v TEXT, w TEXT); \
                  INSERT INTO shop.`a.b` VALUES (1, 'ab', 'c'); CREATE TABLE shop.unchanged (id INT PRIMARY KEY)";
    story.run_on(primary, create).await?;
    let replica = (primary + 1) % 3;
    story.wait_for_count(replica, "shop.unchanged", 0).await?;
    story
        .run_on(primary, "CREATE TABLE shop.old (n INT) ENGINE = MyISAM; INSERT INTO shop.old VALUES (0)")
        .await?;
    let (code, report) = tokio::select! {
        compared = compare(&story, &[]) => compared?,
        ended = keep_writing(&story, primary) => return ended,
        ended = keep_writing(&story, primary) => return ended,
    };
    ensure!(code == Some(0) && report["replicas"][1]["same"].as_u64() >= Some(4), "{report}");
    story.run_on(primary, "INSERT INTO shop.old VALUES (-1)").await?;
    story.wait_for_count(replica, "shop.old WHERE n = -1", 1).await?;

    // `CHECKSUM TABLE` alone misses this change.
    let change = "SET sql_log_bin = 0; UPDATE shop.`a.b` SET v = 'a', w = 'bc'; CREATE TABLE shop.extra (id INT); \
         DELETE FROM shop.old WHERE n = -1";
    let change = match flavor {
        Flavor::MySql => format!("SET GLOBAL super_read_only = 0; {change}; SET GLOBAL super_read_only = 1"),
        Flavor::MariaDb => change.to_owned(),
    };
    story.run_on(replica, &change).await?;
    story.run_on(primary, "CREATE TABLE shop.volatile (id INT) ENGINE = MEMORY").await?;
    let (code, report) = compare(&story, &["shop"]).await?;
    ensure!(code == Some(1), "{report}");
    let changed = story.cluster.node(replica)?.id();
    for found in [&report["replicas"][0], &report["replicas"][1]] {
        let different = if found["node"] == changed.as_str() {
            json!(["shop.old", "shop.a.b", "shop.extra"])
        } else {
            json!([])
        };
        ensure!(found["different"] == different, "{report}");
        ensure!(
            found["not_compared"] == json!(["shop.volatile (the engine MEMORY has no snapshots)"]),
            "{report}"
        );
    }
    story.wait_for_status(replica, "the finding", |status| status.warns_of(&[Code::TablesDiffer])).await?;
    story.cluster.kill_agent(replica)?;
    story.cluster.start_agent(replica)?;
    let follows_and_differs =
        |status: &NodeStatus| status.leader.is_some() && status.warns_of(&[Code::TablesDiffer]);
    story.wait_for_status(replica, "the finding after a restart", follows_and_differs).await?;
    story.wait_for_output(primary, &["switchover", changed.as_str(), "--dry-run"], "rows differ").await?;
    ensure!(compare(&story, &["shop", "unchanged"]).await?.0 == Some(0));
    let (code, report) = compare(&story, &["shop", "mistyped"]).await?;
    ensure!(code == Some(1) && report["what"] == "the primary has no table shop.mistyped", "{report}");
    story.end(2, Vec::new()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn mysql_finds_the_replica_that_differs() -> Result<()> {
    finds_the_replica_that_differs(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_finds_the_replica_that_differs() -> Result<()> {
    finds_the_replica_that_differs(Flavor::MariaDb).await
}

/// `CHECKSUM TABLE` returns another number for such a table each time.
#[tokio::test(flavor = "multi_thread")]
async fn compares_tables_with_multi_valued_indexes() -> Result<()> {
    let (story, primary) = Story::begin_with(options_of(Flavor::MySql, 3)?, COMES_UP).await?;
    let replica = (primary + 1) % 3;
    let changes =
        [("floats", "f = 1.0000001"), ("tags", "j = '[1, 3]'"), ("times", "t = t + INTERVAL 1 SECOND")];
    story.run_on(primary, "CREATE DATABASE shop").await?;
    for (table, _) in changes {
        let create = format!(
            "CREATE TABLE shop.{table} (id INT PRIMARY KEY, j JSON, f FLOAT, t TIMESTAMP NULL, p POINT, \
             KEY ((CAST(j AS UNSIGNED ARRAY)))); \
             INSERT INTO shop.{table} VALUES (1, '[1, 2]', 1, NOW(), POINT(1, 2)), (2, NULL, NULL, NULL, NULL)"
        );
        story.run_on(primary, &create).await?;
    }
    story.wait_for_count(replica, "shop.times", 2).await?;
    let (code, report) = compare(&story, &["shop"]).await?;
    ensure!(code == Some(0) && report["replicas"][1]["same"] == 3, "{report}");

    let updates = changes.map(|(table, change)| format!("UPDATE shop.{table} SET {change} WHERE id = 1"));
    let unlogged = format!(
        "SET GLOBAL super_read_only = 0; SET sql_log_bin = 0; {}; SET GLOBAL super_read_only = 1",
        updates.join("; ")
    );
    story.run_on(replica, &unlogged).await?;
    let (code, report) = compare(&story, &["shop"]).await?;
    let changed = story.cluster.node(replica)?.id();
    for found in [&report["replicas"][0], &report["replicas"][1]] {
        let is_changed = found["node"] == changed.as_str();
        let different =
            if is_changed { json!(["shop.floats", "shop.tags", "shop.times"]) } else { json!([]) };
        ensure!(code == Some(1) && found["different"] == different, "{report}");
    }
    story.end(2, Vec::new()).await.map(drop)
}

/// Every transaction takes 0.22 s to reach the standby site, which is more lag than a voter may have in a comparison.
fn compares_a_distant_site(flavor: Flavor) -> Result<()> {
    create_on_hosts(Options { first_site_nodes: 2, ..options_of(flavor, 3)? }, async |cluster| {
        cluster.serve(2 * COMES_UP).await?;
        cluster.wait_for_standby_site(RECOVERS).await?;
        // The formation gives a node 0.9 s for the three round trips of its first answer.
        let link = cluster.slow_link(vec![vec![0, 1], vec![2]], Duration::from_millis(440))?;
        let story = Story::of(cluster).await?;
        story.wait_for_writes().await?;
        let (code, report) = compare(&story, &[]).await?;
        ensure!(code == Some(0) && report["replicas"][1]["same"].as_u64() >= Some(1), "{report}");
        drop(link);
        story.cluster.end()
    })
}

#[test]
fn nightly_mysql_compares_a_distant_site() -> Result<()> {
    compares_a_distant_site(Flavor::MySql)
}

#[test]
fn nightly_mariadb_compares_a_distant_site() -> Result<()> {
    compares_a_distant_site(Flavor::MariaDb)
}
