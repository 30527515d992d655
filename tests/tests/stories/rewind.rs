//! W1, W3: rewinds of unusual transactions, and rewinds that are refused. `tests/essential` has the usual case.

use anyhow::{Result, ensure};
use xenon_api::NodeState;
use xenon_tests::{COMES_UP, HEALS, STATEMENT_TIMEOUT, Story, options};

/// Equal GTID sets are no proof of equal tables: somebody has written beside the binlog.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_reports_differing_table() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let mut sql = story.cluster.admin(leader).await?;
    let table = "CREATE TABLE app.t (id INT PRIMARY KEY, v TEXT); INSERT INTO app.t VALUES (1, 'kept')";
    sql.run(table, STATEMENT_TIMEOUT).await?;
    let died = story.die_with_tail(leader, &[&["INSERT INTO app.t VALUES (2, 'tail')"]]).await?;
    story.wait_for_recovery(died.at, HEALS).await?;
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    let mut sql = story.cluster.admin(now).await?;
    sql.run("SET sql_log_bin = 0; UPDATE app.t SET v = 'other'", STATEMENT_TIMEOUT).await?;
    story.rewound(leader, &died, HEALS).await?;
    story.event(leader, "has different rows than the leader in app.t", died.at, HEALS).await?;
    sql.run("UPDATE app.t SET v = 'kept'", STATEMENT_TIMEOUT).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// Whatever the tail is made of; every kind of it is in `xenon-mysqld`'s `server_rewind`, some are told here with a cluster.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_rewinds_large_compressed_and_tagged_transactions() -> Result<()> {
    rewound_tails(&[
        &[&["CREATE TABLE app.n (id INT)"], &["INSERT INTO app.t VALUES (4, REPEAT('x', 5000000))"]],
        &[
            &["SET binlog_transaction_compression = ON", "INSERT INTO app.t VALUES (5, REPEAT('x', 100000))"],
            &[
                "SET /*!80300 gtid_next = 'AUTOMATIC:some_tag', */ @tagged = 1",
                "INSERT INTO app.t VALUES (6, 'tail')",
            ],
        ],
    ])
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_rewinds_xa_prepare_and_ddl() -> Result<()> {
    let prepared: &[&[&str]] =
        &[&["XA START 'a'", "INSERT INTO app.t VALUES (7, 'tail')", "XA END 'a'", "XA PREPARE 'a'"]];
    let definition: &[&[&str]] = &[&["ALTER TABLE app.t ADD COLUMN w INT DEFAULT 7"]];
    let version = options(1)?.base.version;
    let numbers: Vec<u32> = version.split('.').filter_map(|number| number.parse().ok()).collect();
    // Earlier ones do not undo what is prepared.
    match numbers >= vec![8, 0, 30] {
        true => rewound_tails(&[prepared, definition]).await,
        false => rewound_tails(&[definition]).await,
    }
}

/// The cluster is the same one, and each of its nodes may be the primary that dies next.
async fn rewound_tails(tails: &[&[&[&str]]]) -> Result<()> {
    let (story, mut leader) = Story::begin(3).await?;
    let mut sql = story.cluster.admin(leader).await?;
    sql.run(
        "CREATE TABLE app.t (id INT PRIMARY KEY, v LONGTEXT); INSERT INTO app.t VALUES (1, 'kept')",
        STATEMENT_TIMEOUT,
    )
    .await?;
    for tail in tails {
        let died = story.die_with_tail(leader, tail).await?;
        story.wait_for_recovery(died.at, HEALS).await?;
        story.rewound(leader, &died, HEALS).await?;
        story.trusted_again(leader, HEALS).await?;
        let prepared: Vec<(u32, u32, u32, String)> =
            story.cluster.admin(leader).await?.rows("XA RECOVER", STATEMENT_TIMEOUT).await?;
        ensure!(prepared.is_empty(), "{prepared:?}");
        leader = story.cluster.wait_all_following(2, HEALS).await?.value;
        story.wait_for_writes().await?;
    }
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// What recovery does not undo is not cut off: the node is INVALID, and says why.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_refuses_myisam_writes() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let mut sql = story.cluster.admin(leader).await?;
    story.rejoin(xenon_election::Rejoin::Ask).await?;
    sql.run("CREATE TABLE app.m (id INT PRIMARY KEY) ENGINE = MyISAM", STATEMENT_TIMEOUT).await?;
    let died = story.die_with_tail(leader, &[&["INSERT INTO app.m VALUES (2)"]]).await?;
    story.wait_for_recovery(died.at, HEALS).await?;
    story
        .event(leader, "tables without transactions) is not undone by crash recovery", died.at, HEALS)
        .await?;
    story.warning(leader, "is not rewound", died.at, HEALS).await?;
    let invalid = async || {
        let status = story.cluster.status(leader).await.ok()?;
        (status.state == NodeState::Invalid && status.errant.count() >= 1).then_some(())
    };
    story.cluster.wait_until(HEALS, "it is INVALID", invalid).await?;
    story.warning(leader, "is not rewound", died.at, HEALS).await?;
    story.end(1, vec![leader]).await?;
    Ok(())
}

/// Somebody has switched semi-sync off on the primary for a moment: clients may have been told OK for what nobody else has, so
/// none of it is cut off.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_refuses_after_semi_sync_was_off() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let mut sql = story.cluster.admin(leader).await?;
    sql.run("CREATE TABLE app.t (id INT PRIMARY KEY, v TEXT)", STATEMENT_TIMEOUT).await?;
    sql.run("SET GLOBAL rpl_semi_sync_source_enabled = 0", STATEMENT_TIMEOUT).await?;
    let on = async || {
        let status = story.cluster.status(leader).await.ok()?;
        let mut sql = story.cluster.admin(leader).await.ok()?;
        let (on,): (u8,) =
            sql.row("SELECT @@GLOBAL.rpl_semi_sync_source_enabled", STATEMENT_TIMEOUT).await.ok()?;
        (on == 1 && status.mysql.writable).then_some(())
    };
    story.cluster.wait_until(HEALS, "the agent switches it on again", on).await?;
    let died = story.die_with_tail(leader, &[&["INSERT INTO app.t VALUES (2, 'tail')"]]).await?;
    story.wait_for_recovery(died.at, HEALS).await?;
    story.event(leader, "semi-sync was seen off", died.at, HEALS).await?;
    let invalid = async || {
        let status = story.cluster.status(leader).await.ok()?;
        (status.state == NodeState::Invalid && status.errant.count() >= 1).then_some(())
    };
    story.cluster.wait_until(HEALS, "it is INVALID", invalid).await?;
    story.end(1, vec![leader]).await?;
    Ok(())
}

/// Only its own server reads an encrypted binlog. What is in it cannot be told, so it is not cut off, and it is said why.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_refuses_encrypted_binlog() -> Result<()> {
    let Some((story, leader, _dir)) = encrypted().await? else { return Ok(()) };
    story.end(1, vec![leader]).await?;
    Ok(())
}

/// A copy has the keyring of the node that it takes the place of, or its server would not start.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_rebuild_after_refusal_keeps_keyring() -> Result<()> {
    let Some((story, leader, _dir)) = encrypted().await? else { return Ok(()) };
    let config = story.cluster.node(leader)?.data().join("component_keyring_file.cnf");
    let before = std::fs::read(&config)?;
    let rebuilt = story.xenoncli(leader, &["mysql", "rebuildme", "--force"]).await?;
    ensure!(rebuilt.status.success() && std::fs::read(&config)? == before, "{rebuilt:?}");
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// A crashed primary whose binlog is encrypted, and the directory of the servers' programs; `None` when the server has no keyring.
async fn encrypted() -> Result<Option<(Story, usize, tempfile::TempDir)>> {
    let Some((cluster, dir)) = crate::encrypted_logs::encrypted_mysql(options(3)?)? else {
        return Ok(None);
    };
    let leader = cluster.serve(COMES_UP).await?;
    let story = Story::of(cluster).await?;
    // The status omits the refusal while an automatic rebuild is pending.
    story.rejoin(xenon_election::Rejoin::Ask).await?;
    let mut sql = story.cluster.admin(leader).await?;
    let logs: Vec<(String, u64, String)> = sql.rows("SHOW BINARY LOGS", STATEMENT_TIMEOUT).await?;
    ensure!(!logs.is_empty() && logs.iter().all(|(_, _, encrypted)| encrypted == "Yes"), "{logs:?}");
    sql.run("CREATE TABLE app.t (id INT PRIMARY KEY)", STATEMENT_TIMEOUT).await?;
    let died = story.die_with_tail(leader, &[&["INSERT INTO app.t VALUES (2)"]]).await?;
    story.wait_for_recovery(died.at, HEALS).await?;
    story.warning(leader, "is not rewound", died.at, HEALS).await?;
    story.event(leader, "encrypted", died.at, HEALS).await?;
    let invalid = async || {
        let status = story.cluster.status(leader).await.ok()?;
        (status.state == NodeState::Invalid && status.errant.count() >= 1).then_some(())
    };
    story.cluster.wait_until(HEALS, "it is INVALID", invalid).await?;
    Ok(Some((story, leader, dir)))
}
