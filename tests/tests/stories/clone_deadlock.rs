//! CLONE can deadlock with a replica's parallel applier of XA transactions, and mariadb-backup can copy half of one (W4).

use anyhow::{Result, ensure};
use xenon_api::{BackupOptions, RebuildOptions, Request};
use xenon_testkit::{Flavor, LocalCluster};
use xenon_tests::{COMES_UP, HEALS, REBUILT, STATEMENT_TIMEOUT, Story, options_of};

async fn wait_for_thread(cluster: &LocalCluster, node: usize, state: &str) -> Result<()> {
    let mut sql = cluster.admin(node).await?;
    let query =
        format!("SELECT 1 FROM performance_schema.threads WHERE PROCESSLIST_STATE = '{state}' LIMIT 1");
    cluster
        .wait_until(REBUILT, state, async || sql.row::<u8>(&query, STATEMENT_TIMEOUT).await.ok())
        .await
        .map(drop)
}

/// Holds back an XA transaction on the replica, with a commit queued behind it, until the CLONE that `start` begins
/// waits for that commit.
async fn provoke_deadlock(
    cluster: &LocalCluster,
    (primary, replica): (usize, usize),
    start: impl Future<Output = Result<()>>,
) -> Result<()> {
    cluster.wait_for_replication(primary, HEALS).await?;
    let (mut lock, mut writer) = (cluster.admin(replica).await?, cluster.admin(primary).await?);
    lock.run("LOCK TABLES app.held READ", STATEMENT_TIMEOUT).await?;
    let writes = "XA START 'x'; INSERT INTO app.held VALUES (1); XA END 'x'; XA PREPARE 'x'; \
         INSERT INTO app.queued VALUES (1); XA COMMIT 'x'";
    writer.run(writes, STATEMENT_TIMEOUT).await?;
    wait_for_thread(cluster, replica, "Waiting for preceding transaction to commit").await?;
    let waits = "SELECT COUNT(*) FROM performance_schema.error_log WHERE DATA LIKE 'Waiting for prepared transaction%'";
    let mut sql = cluster.admin(replica).await?;
    let before = sql.row::<u64>(waits, STATEMENT_TIMEOUT).await?;
    start.await?;
    // The server logs this after five seconds, so the agent has tolerated a stall that is not a deadlock.
    let is_waiting = async || sql.row::<u64>(waits, STATEMENT_TIMEOUT).await.ok().filter(|now| *now > before);
    cluster.wait_until(REBUILT, "CLONE waits for the queued commit", is_waiting).await?;
    lock.run("UNLOCK TABLES", STATEMENT_TIMEOUT).await
}

#[tokio::test(flavor = "multi_thread")]
async fn aborts_a_deadlocked_clone_and_rebuilds_from_the_primary() -> Result<()> {
    let mut options = options_of(Flavor::MySql, 3)?;
    options.server_lines = vec!["loose-replica_parallel_workers=4".to_owned()];
    let cluster = LocalCluster::create(options)?;
    let primary = cluster.serve(COMES_UP).await?;
    let (replica, recipient) = ((primary + 1) % 3, (primary + 2) % 3);
    let mut sql = cluster.admin(primary).await?;
    let version = sql.row::<String>("SELECT @@version", STATEMENT_TIMEOUT).await?;
    if version.starts_with("5.") || version.starts_with("8.0.") {
        xenon_skip::unsupported("provoking the deadlock needs the writeset dependencies of MySQL 8.4");
        return Ok(());
    }
    sql.run(
        "CREATE TABLE app.held (id INT PRIMARY KEY); CREATE TABLE app.queued LIKE app.held",
        STATEMENT_TIMEOUT,
    )
    .await?;

    let node = cluster.node(replica)?;
    let to = node.meta().with_file_name("backup").display().to_string();
    let backup = Request::Backup(BackupOptions { to, throttle_mib_s: None });
    let start = async { cluster.caller().demand(&node.endpoint, backup, HEALS).await.map(drop) };
    provoke_deadlock(&cluster, (primary, replica), start).await?;
    let ended = async || cluster.status(replica).await.ok()?.job.filter(|job| !job.is_active());
    let job = cluster.wait_until(REBUILT, "the backup ends", ended).await?.value;
    ensure!(job.last_error.contains("deadlocked with an XA transaction"), "{job:?}");
    cluster.wait_for_replication(primary, HEALS).await?;

    let is_flagged = async || cluster.status(replica).await.ok()?.mysql.clone_may_deadlock.then_some(());
    cluster.wait_until(HEALS, "the replica reports the risk", is_flagged).await?;
    // No client writes, so the replica is caught up and would otherwise be the donor.
    let rebuild = Request::Rebuild(RebuildOptions { force: true, ..RebuildOptions::default() });
    cluster.caller().demand(&cluster.node(recipient)?.endpoint, rebuild, HEALS).await?;
    let story = Story::of(cluster).await?;
    assert_eq!(story.rebuilt(recipient, REBUILT).await?.donor, Some(story.cluster.node(primary)?.id()));
    story.end(2, Vec::new()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mariadb_replica_is_not_copied_while_it_applies_xa() -> Result<()> {
    let cluster = LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?;
    let primary = cluster.serve(COMES_UP).await?;
    let (replica, recipient) = ((primary + 1) % 3, (primary + 2) % 3);
    let mut writer = cluster.admin(primary).await?;
    writer.run("CREATE TABLE app.branches (id SERIAL)", STATEMENT_TIMEOUT).await?;
    let prepare = |xid: u32| {
        format!("XA START '{xid}'; INSERT INTO app.branches VALUES (); XA END '{xid}'; XA PREPARE '{xid}'")
    };
    // Returns the error of a backup during which each poll commits an XA transaction, if `writes` is set.
    let mut xid = 0;
    let mut back_up = async |index: usize, writes: bool| -> Result<String> {
        let node = cluster.node(index)?;
        let to = node.meta().with_file_name("backup").display().to_string();
        let backup = Request::Backup(BackupOptions { to, throttle_mib_s: None });
        cluster.caller().demand(&node.endpoint, backup, HEALS).await?;
        let ended = async || {
            if writes {
                xid += 1;
                writer.run(&format!("{}; XA COMMIT '{xid}'", prepare(xid)), HEALS).await.ok()?;
            }
            cluster.status(index).await.ok()?.job.filter(|job| !job.is_active())
        };
        Ok(cluster.wait_until(REBUILT, "the backup ends", ended).await?.value.last_error)
    };
    let error = back_up(replica, true).await?;
    ensure!(error.contains("applied an XA transaction"), "{error}");
    assert_eq!(back_up(primary, true).await?, "");
    cluster.wait_for_replication(primary, HEALS).await?;
    assert_eq!(back_up(replica, false).await?, "");

    let is_flagged = async || cluster.status(replica).await.ok()?.mysql.clone_may_deadlock.then_some(());
    cluster.wait_until(HEALS, "the replica reports the risk", is_flagged).await?;
    // The copy must keep a prepared branch, or its applier would fail on the commit.
    writer.run(&prepare(0), HEALS).await?;
    let rebuild = Request::Rebuild(RebuildOptions { force: true, ..RebuildOptions::default() });
    cluster.caller().demand(&cluster.node(recipient)?.endpoint, rebuild, HEALS).await?;
    let story = Story::of(cluster).await?;
    assert_eq!(story.rebuilt(recipient, REBUILT).await?.donor, Some(story.cluster.node(primary)?.id()));
    writer.run("XA COMMIT '0'", HEALS).await?;
    story.end(2, Vec::new()).await.map(drop)
}
