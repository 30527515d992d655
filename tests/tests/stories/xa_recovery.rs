//! A MariaDB server that crashes between logging an XA statement and executing it in InnoDB keeps the same data as the others.

use anyhow::{Result, ensure};
use xenon_testkit::{Fault, FaultTarget, Flavor, LocalCluster, Sql};
use xenon_tests::adoption::Unmanaged;
use xenon_tests::sites::RECOVERS;
use xenon_tests::{COMES_UP, HEALS, create_on_hosts, options_of};

const WAITING: &str = "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_master_wait_sessions'";

async fn wait_for_waiting_commit(cluster: &LocalCluster, primary: usize) -> Result<()> {
    let mut admin = cluster.admin(primary).await?;
    let waits =
        async || admin.row::<(String, u32)>(WAITING, HEALS).await.ok().filter(|(_, count)| *count > 0);
    cluster.wait_until(HEALS, "the statement waits for a replica", waits).await.map(drop)
}

/// Kills the primary while `statement` waits for its acknowledgement, and returns the next primary.
async fn crash_during(
    cluster: &LocalCluster,
    primary: usize,
    mut client: Sql,
    statement: String,
) -> Result<usize> {
    let replicas = [(primary + 1) % 3, (primary + 2) % 3];
    let mut stopped = Vec::new();
    for replica in replicas {
        stopped.push(cluster.strike(Fault::Stop(replica, FaultTarget::Mysqld)).await?);
    }
    let call = tokio::spawn(async move { client.run(&statement, HEALS).await });
    wait_for_waiting_commit(cluster, primary).await?;
    // With one replica gone, no election succeeds without the statement in the crashed primary's log.
    cluster.kill_node(replicas[0])?;
    cluster.strike(Fault::Kill(primary, FaultTarget::Mysqld)).await?;
    ensure!(call.await?.is_err(), "the statement was acknowledged");
    for struck in stopped {
        cluster.heal(struck).await?;
    }
    let commits = async || {
        let leader = cluster.node(cluster.leader().await?).ok()?;
        Sql::connect(&leader, &cluster.accounts().app)
            .await
            .ok()?
            .run("DROP TABLE IF EXISTS app.none", HEALS)
            .await
            .ok()
    };
    cluster.wait_until(HEALS, "a primary commits again", commits).await?;
    cluster.start_agent(replicas[0])?;
    Ok(cluster.wait_all_following(2, HEALS).await?.value)
}

async fn expect_everywhere(cluster: &LocalCluster, ids: &[u32], prepared: usize) -> Result<()> {
    for node in 0..3 {
        let matches = async || {
            let mut sql = cluster.admin(node).await.ok()?;
            let branches = sql.rows::<mysql_async::Row>("XA RECOVER", HEALS).await.ok()?;
            let rows: Vec<u32> = sql.rows("SELECT id FROM app.t ORDER BY id", HEALS).await.ok()?;
            (rows == ids && branches.len() == prepared).then_some(())
        };
        let what = format!("node{} has the rows {ids:?} and {prepared} prepared branches", node + 1);
        cluster.wait_until(HEALS, &what, matches).await?;
    }
    Ok(())
}

/// MariaDB logs a one-phase commit without its XID, and a crash leaves it prepared.
#[tokio::test(flavor = "multi_thread")]
async fn one_phase_commits_are_told_from_unlogged_branches_on_mariadb() -> Result<()> {
    let cluster = LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?;
    let mut primary = cluster.serve(COMES_UP).await?;
    cluster.admin(primary).await?.run("CREATE TABLE app.t (id INT PRIMARY KEY)", HEALS).await?;
    for (id, has_unlogged_branch, ids) in [(1, false, &[11][..]), (2, true, &[11, 12])] {
        let mut admin = cluster.admin(primary).await?;
        admin.run(&format!("INSERT INTO app.t VALUES ({id})"), HEALS).await?;
        if has_unlogged_branch {
            let branch = "SET sql_log_bin = 0; XA START 'u'; INSERT INTO app.t VALUES (99); XA END 'u'; XA PREPARE 'u'";
            admin.run(branch, HEALS).await?;
        }
        let mut client = Sql::connect(&cluster.node(primary)?, &cluster.accounts().app).await?;
        client
            .run(&format!("XA START 'x'; UPDATE app.t SET id = id + 10 WHERE id = {id}; XA END 'x'"), HEALS)
            .await?;
        primary = crash_during(&cluster, primary, client, "XA COMMIT 'x' ONE PHASE".to_owned()).await?;
        expect_everywhere(&cluster, ids, 0).await?;
    }
    let logs = cluster
        .nodes()
        .iter()
        .map(|node| std::fs::read_to_string(node.agent_log()))
        .collect::<Result<String, _>>()?;
    for decision in ["ran XA COMMIT 'x'", "ran XA ROLLBACK 'u'", "ran XA COMMIT 'xenon-redo'"] {
        ensure!(logs.contains(decision), "no agent {decision}");
    }
    cluster.end()
}

/// The server logs an interrupted `DROP TABLE` when it starts, which is before the agent decides the branches.
#[tokio::test(flavor = "multi_thread")]
async fn a_one_phase_commit_survives_an_interrupted_drop_table_on_mariadb() -> Result<()> {
    let cluster = LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?;
    let primary = cluster.serve(COMES_UP).await?;
    let replicas = [(primary + 1) % 3, (primary + 2) % 3];
    let node = cluster.node(primary)?;
    let mut admin = cluster.admin(primary).await?;
    admin.run("CREATE TABLE app.t (id INT PRIMARY KEY); CREATE TABLE app.dropped (id INT)", HEALS).await?;
    admin.run("INSERT INTO app.t VALUES (1)", HEALS).await?;
    expect_everywhere(&cluster, &[1], 0).await?;
    let checkpoint = node.data().join("xenon-prepared-xa");
    cluster.wait_until(HEALS, "the checkpoint is saved", async || checkpoint.exists().then_some(())).await?;
    let mut committer = Sql::connect(&node, &cluster.accounts().app).await?;
    let mut inserter = Sql::connect(&node, &cluster.accounts().app).await?;
    let mut dropper = Sql::connect(&node, &cluster.accounts().app).await?;
    committer.run("XA START 'x'; INSERT INTO app.t VALUES (2); XA END 'x'", HEALS).await?;

    for replica in replicas {
        cluster.strike(Fault::Stop(replica, FaultTarget::Mysqld)).await?;
    }
    tokio::spawn(async move { committer.run("XA COMMIT 'x' ONE PHASE", HEALS).await });
    wait_for_waiting_commit(&cluster, primary).await?;
    // A second commit holds the lock of the binary log while it waits for the first one, so the drop is not logged.
    let before: String = admin.row("SELECT @@gtid_binlog_pos", HEALS).await?;
    tokio::spawn(async move { inserter.run("INSERT INTO app.t VALUES (3)", HEALS).await });
    let is_logged = async || {
        let position: String = admin.row("SELECT @@gtid_binlog_pos", HEALS).await.ok()?;
        (position != before).then_some(())
    };
    cluster.wait_until(HEALS, "the second commit is logged", is_logged).await?;
    tokio::spawn(async move { dropper.run("DROP TABLE app.dropped", HEALS).await });
    let definition = node.data().join("app/dropped.frm");
    cluster.wait_until(HEALS, "the table is gone", async || (!definition.exists()).then_some(())).await?;
    cluster.crash_all_nodes()?;

    // The drop is errant, so a rebuild follows and would hide a wrong decision. Without the third node, the agent first
    // prepares the crashed server to acknowledge.
    cluster.start_agent(primary)?;
    cluster.start_agent(replicas[0])?;
    let has_decided =
        async || std::fs::read_to_string(node.agent_log()).ok().filter(|log| log.contains("ran XA"));
    let log = cluster.wait_until(HEALS, "the agent has decided the branch", has_decided).await?.value;
    ensure!(log.contains("ran XA COMMIT 'x'"), "the agent has rolled back a logged commit");
    let server_log = std::fs::read_to_string(node.server_log())?;
    ensure!(
        server_log.contains("DDL_LOG: Crash recovery executed"),
        "the crash has not interrupted the drop"
    );
    cluster.start_agent(replicas[1])?;
    expect_everywhere(&cluster, &[1, 2, 3], 0).await?;
    cluster.end()
}

/// An adopted replica begins to apply before its agent manages it, and so before the agent has listed its prepared branches.
#[test]
fn one_phase_commits_are_completed_after_an_adoption_on_mariadb() -> Result<()> {
    create_on_hosts(options_of(Flavor::MariaDb, 3)?, async |cluster| {
        let servers = Unmanaged::begin(cluster).await?;
        servers.complete_option_files()?;
        servers.close_write_paths().await?;
        servers.adopt().await?;
        let Unmanaged { cluster, mut workload, .. } = servers;
        workload.check(&cluster, RECOVERS).await?;

        let primary = cluster.wait_for_leader(HEALS).await?.value;
        let mut client = cluster.admin(primary).await?;
        client
            .run("CREATE DATABASE IF NOT EXISTS app; CREATE TABLE app.t (id INT PRIMARY KEY)", HEALS)
            .await?;
        client.run("INSERT INTO app.t VALUES (1)", HEALS).await?;
        client.run("XA START 'x'; INSERT INTO app.t VALUES (2); XA END 'x'", HEALS).await?;
        crash_during(&cluster, primary, client, "XA COMMIT 'x' ONE PHASE".to_owned()).await?;
        expect_everywhere(&cluster, &[1, 2], 0).await?;
        let log = std::fs::read_to_string(cluster.node(primary)?.agent_log())?;
        ensure!(log.contains("ran XA COMMIT 'x'"), "the crashed primary has not completed the commit");
        cluster.end()
    })
}

/// Without its list, the agent cannot tell a one-phase commit from a branch whose `XA PREPARE` was purged.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_with_an_unexplained_branch_is_rebuilt_on_mariadb() -> Result<()> {
    let cluster = LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?;
    let primary = cluster.serve(COMES_UP).await?;
    let mut admin = cluster.admin(primary).await?;
    admin.run("CREATE TABLE app.t (id INT PRIMARY KEY); INSERT INTO app.t VALUES (1)", HEALS).await?;
    expect_everywhere(&cluster, &[1], 0).await?;
    let branch =
        "SET sql_log_bin = 0; XA START 'u'; INSERT INTO app.t VALUES (2); XA END 'u'; XA PREPARE 'u'";
    admin.run(branch, HEALS).await?;
    cluster.kill_node(primary)?;
    std::fs::remove_file(cluster.node(primary)?.data().join("xenon-prepared-xa"))?;
    cluster.wait_for_leader(HEALS).await?;
    cluster.start_agent(primary)?;
    cluster.wait_until_settled(RECOVERS).await?;
    expect_everywhere(&cluster, &[1], 0).await?;
    let log = std::fs::read_to_string(cluster.node(primary)?.agent_log())?;
    ensure!(!log.contains("ran XA"), "the agent has decided the branch without evidence");
    cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_xa_statements_are_completed_on_mariadb() -> Result<()> {
    let cluster = LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?;
    let mut primary = cluster.serve(COMES_UP).await?;
    cluster.admin(primary).await?.run("CREATE TABLE app.t (id INT PRIMARY KEY)", HEALS).await?;
    let connect = async |node| Sql::connect(&cluster.node(node)?, &cluster.accounts().app).await;
    for (xid, verb, ids) in [("'plain'", "ROLLBACK", &[][..]), ("X'00ff','branch',7", "COMMIT", &[1, 3])] {
        let mut client = connect(primary).await?;
        let (start, end) = (format!("XA START {xid}"), format!("XA END {xid}"));
        for statement in
            [&start, "INSERT INTO app.t VALUES (1), (2)", "UPDATE app.t SET id = 3 WHERE id = 2", &end]
        {
            client.run(statement, HEALS).await?;
        }
        primary = crash_during(&cluster, primary, client, format!("XA PREPARE {xid}")).await?;
        expect_everywhere(&cluster, &[], 1).await?;
        primary =
            crash_during(&cluster, primary, connect(primary).await?, format!("XA {verb} {xid}")).await?;
        expect_everywhere(&cluster, ids, 0).await?;
    }

    // InnoDB can also prepare a branch before it is logged. Without the log, this replica has the state of such a crash.
    let replica = (primary + 1) % 3;
    let prepare = async |sql: &mut Sql, id: u32| {
        for statement in [
            format!("XA START '{id}'"),
            format!("INSERT INTO app.t VALUES ({id})"),
            format!("XA END '{id}'"),
            format!("XA PREPARE '{id}'"),
        ] {
            sql.run(&statement, HEALS).await?;
        }
        anyhow::Ok(())
    };
    let mut client = connect(primary).await?;
    prepare(&mut client, 4).await?;
    expect_everywhere(&cluster, &[1, 3], 1).await?;
    // The branch that was logged must survive, even when its log file is gone.
    let mut admin = cluster.admin(replica).await?;
    admin.run("SET sql_log_bin = 0", HEALS).await?;
    admin.run("FLUSH BINARY LOGS", HEALS).await?;
    let checkpoint = cluster.node(replica)?.data().join("xenon-prepared-xa");
    let is_purged = async || {
        admin.run("PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY", HEALS).await.ok()?;
        let files: Vec<(String, u64)> = admin.rows("SHOW BINARY LOGS", HEALS).await.ok()?;
        let [(file, _)] = files.as_slice() else { return None };
        std::fs::read_to_string(&checkpoint).ok()?.contains(file).then_some(())
    };
    cluster.wait_until(HEALS, "only the file of the checkpoint is left", is_purged).await?;
    prepare(&mut admin, 5).await?;
    cluster.strike(Fault::Kill(replica, FaultTarget::Mysqld)).await?;
    expect_everywhere(&cluster, &[1, 3], 1).await?;
    client.run("XA COMMIT '4'", HEALS).await?;
    expect_everywhere(&cluster, &[1, 3, 4], 0).await?;
    for node in cluster.nodes() {
        ensure!(
            !std::fs::read_to_string(node.agent_log())?.contains("mariabackup"),
            "{} was rebuilt",
            node.name
        );
    }
    cluster.end()
}
