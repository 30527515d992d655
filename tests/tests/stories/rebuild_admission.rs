//! Damaged replicas and their leader never wait for each other, and a rebuild that is blocked says why.

use anyhow::{Context, Result, ensure};
use xenon_api::{BlockCause, BlockedRepair, JobState};
use xenon_testkit::{Flavor, LocalCluster, Sql};
use xenon_tests::{COMES_UP, HEALS, REBUILT, STATEMENT_TIMEOUT, Story, configure, options_of, xenoncli};

async fn begin(flavor: Flavor) -> Result<(Story, usize, [usize; 2])> {
    let (story, leader) = Story::begin_with(options_of(flavor, 3)?, COMES_UP).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    Ok((story, leader, [(leader + 1) % 3, (leader + 2) % 3]))
}

async fn run(cluster: &LocalCluster, node: usize, sql: &str) -> Result<()> {
    cluster.admin(node).await?.run(sql, STATEMENT_TIMEOUT).await
}

async fn blocked(cluster: &LocalCluster, node: usize, cause: BlockCause) -> Result<BlockedRepair> {
    let found = async || cluster.status(node).await.ok()?.repair_blocked.filter(|it| it.cause == cause);
    Ok(cluster.wait_until(HEALS, &format!("the rebuild is blocked: {cause:?}"), found).await?.value)
}

async fn end_with_rebuilt(story: Story, replicas: [usize; 2]) -> Result<()> {
    for node in replicas {
        story.job(node, "the node is rebuilt", REBUILT, |job| job.state == JobState::Done).await?;
    }
    story.end(2, Vec::new()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_rebuilds_two_replicas_that_may_lack_rows() -> Result<()> {
    let (story, _, replicas) = begin(Flavor::MySql).await?;
    for node in replicas {
        run(&story.cluster, node, "SET GLOBAL replica_exec_mode = IDEMPOTENT").await?;
    }
    for node in replicas {
        let unfit = async || story.cluster.status(node).await.ok().filter(|it| it.unfit.is_some());
        let before =
            story.cluster.wait_until(HEALS, "the setting is noticed", unfit).await?.value.mysql.executed;
        let applied = async || unfit().await.filter(|status| status.mysql.executed != before);
        story.cluster.wait_until(HEALS, "transactions are applied with it", applied).await?;
    }
    for node in replicas {
        run(&story.cluster, node, "SET GLOBAL replica_exec_mode = STRICT").await?;
    }
    end_with_rebuilt(story, replicas).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_rebuilds_two_replicas_with_stopped_appliers_without_force() -> Result<()> {
    let (story, leader, replicas) = begin(Flavor::MySql).await?;
    let delete_unknown_row = "CREATE TABLE app.stray (id INT PRIMARY KEY); SET sql_log_bin = 0; \
                              INSERT INTO app.stray VALUES (1); SET sql_log_bin = 1; DELETE FROM app.stray";
    run(&story.cluster, leader, delete_unknown_row).await?;
    for node in replicas {
        let stopped =
            async || story.cluster.status(node).await.ok()?.mysql.replication.filter(|it| !it.sql_running);
        story.cluster.wait_until(HEALS, "the applier stops with error 1032", stopped).await?;
    }
    for node in replicas {
        story.begin_rebuild(node, None).await?;
    }
    end_with_rebuilt(story, replicas).await
}

/// W4.22: a leader that gave up between the copy and the swap could not be elected again.
async fn keeps_leading_without_acknowledgements(story: &Story, leader: usize) -> Result<()> {
    let term = story.cluster.status(leader).await?.view_id;
    let log = story.cluster.node(leader)?.agent_log();
    let failure = format!("write the marker of term {term} failed");
    let timeouts = || std::fs::read_to_string(&log).map(|text| text.matches(&failure).count());
    let before = timeouts()?;
    let outcome = async || {
        let has_timed_out_twice = timeouts().ok()? >= before + 2;
        let status = story.cluster.status(leader).await.ok()?;
        let leads = status.view_id == term && status.leads();
        (has_timed_out_twice || !leads).then_some(leads)
    };
    let leads = story.cluster.wait_until(REBUILT, "the marker times out twice", outcome).await?.value;
    ensure!(leads, "the leader of term {term} gave up during the rebuild");
    Ok(())
}

/// The leader cannot open without the only other node, which lacks what the leader has purged.
async fn rebuilds_from_an_elected_leader(flavor: Flavor) -> Result<()> {
    if xenon_tests::skip_without_pause_support() {
        return Ok(());
    }
    let (story, lost, [behind, ahead]) = begin(flavor).await?;
    story.pause_at(behind, "stop")?;
    story.cluster.kill_node(behind)?;
    story.wait_for_writes().await?;
    story.insert_ids(lost, 0..1).await?;
    story.wait_for_count(ahead, "app.t", 1).await?;
    story.purge_binlogs(&[ahead]).await?;
    story.cluster.kill_node(lost)?;
    story.cluster.start_agent(behind)?;
    story.wait_for_pause(behind, "stop").await?;
    keeps_leading_without_acknowledgements(&story, ahead).await?;
    story.pause_at(behind, "")?;
    story.rebuilt(behind, REBUILT).await?;
    let killed = story.events(ahead).await?.into_iter().find(|event| event.text.contains("session killed"));
    ensure!(killed.is_none(), "the leader killed its own copy: {killed:?}");
    story.end(1, vec![lost]).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mysql_rebuilds_from_an_elected_leader() -> Result<()> {
    rebuilds_from_an_elected_leader(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_rebuilds_from_an_elected_leader() -> Result<()> {
    rebuilds_from_an_elected_leader(Flavor::MariaDb).await
}

/// Prepares the XA branch `'a'`, deletes one replica's data and kills the other. Returns the branch's session.
async fn lose_replicas_with_unlogged_branch(
    story: &Story,
    leader: usize,
    [empty, lost]: [usize; 2],
) -> Result<Sql> {
    // This branch is in InnoDB but not in the binary log, as after a crash during XA PREPARE.
    let mut session = story.cluster.admin(leader).await?;
    for sql in [
        "CREATE TABLE app.xa (id INT PRIMARY KEY)",
        "SET sql_log_bin = 0",
        "XA START 'a'",
        "INSERT INTO app.xa VALUES (1)",
        "XA END 'a'",
        "XA PREPARE 'a'",
    ] {
        session.run(sql, STATEMENT_TIMEOUT).await?;
    }
    story.wait_for_writes().await?;
    story.cluster.kill_node(empty)?;
    std::fs::remove_dir_all(story.cluster.node(empty)?.data())?;
    story.cluster.start_agent(empty)?;
    story.cluster.wait_for_agents(COMES_UP).await?;
    let hears = async || story.cluster.status(empty).await.ok()?.leader;
    story.cluster.wait_until(HEALS, "the empty node hears the leader", hears).await?;
    story.cluster.kill_node(lost)?;
    Ok(session)
}

/// The primary's waiting commits block mariadb-backup. `imported_dump` has the same case for CLONE.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_mariadb_rebuilds_from_a_primary_whose_commits_wait() -> Result<()> {
    let (story, leader, [empty, lost]) = begin(Flavor::MariaDb).await?;
    let _session = lose_replicas_with_unlogged_branch(&story, leader, [empty, lost]).await?;
    story.rebuilt(empty, REBUILT).await?;
    ensure!(story.cluster.status(leader).await?.mysqld.starts == 2, "expected one restart of the primary");
    let branches: Vec<mysql_async::Row> =
        story.cluster.admin(empty).await?.rows("XA RECOVER", STATEMENT_TIMEOUT).await?;
    ensure!(branches.is_empty(), "the undecided branch was copied");
    story.end(1, vec![lost]).await.map(drop)
}

/// Without an error log, the agent cannot decide the branch after it has restarted the primary for the copy.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_printed_sql_unblocks_a_donor_with_an_undecided_xa_branch() -> Result<()> {
    let mut options = options_of(Flavor::MariaDb, 3)?;
    options.server_lines.push("skip-log-error".to_owned());
    let (story, leader) = Story::begin_with(options, COMES_UP).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    let (empty, lost) = ((leader + 1) % 3, (leader + 2) % 3);
    let _session = lose_replicas_with_unlogged_branch(&story, leader, [empty, lost]).await?;
    let is_restarted = async || story.cluster.status(leader).await.ok().filter(|it| it.mysqld.starts > 1);
    story.cluster.wait_until(REBUILT, "the primary is restarted for the copy", is_restarted).await?;

    let prompt = "run on this server: ";
    let status = story.wait_for_output(leader, &["status"], prompt).await?;
    let status = status.split_whitespace().collect::<Vec<_>>().join(" ");
    let (sql, _) = status
        .split_once(prompt)
        .and_then(|(_, rest)| rest.split_once("; ("))
        .context("no SQL is printed")?;
    let mut admin = story.cluster.admin(leader).await?;
    for statement in sql.split("; ") {
        admin.run(statement, STATEMENT_TIMEOUT).await?;
    }
    story.rebuilt(empty, REBUILT).await?;
    for node in [leader, empty] {
        story.wait_for_count(node, "app.xa", 1).await?;
    }
    // No GTID shows that the third node lacks the row.
    story.cluster.start_agent(lost)?;
    story.rebuilt(lost, REBUILT).await?;
    story.wait_for_count(lost, "app.xa", 1).await?;
    story.end(2, Vec::new()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn force_replaces_a_waiting_rebuild() -> Result<()> {
    if xenon_tests::skip_without_pause_support() {
        return Ok(());
    }
    let (story, _, [node, lost]) = begin(Flavor::MySql).await?;
    story.pause_at(node, "stop")?;
    story.begin_rebuild(node, None).await?;
    let job = story.wait_for_pause(node, "stop").await?;
    ensure!(job.eta_s.is_none() && job.bytes_done == job.bytes_total, "the copy has finished: {job:?}");
    story.cluster.kill_node(lost)?;
    story.pause_at(node, "")?;
    blocked(&story.cluster, node, BlockCause::TooFewCopies).await?;
    ensure!(story.xenoncli(node, &["mysql", "rebuildme", "--force"]).await?.status.success());
    story.end(1, vec![lost]).await.map(drop)
}

/// The account admits only the endpoints' addresses, but connections come from 127.0.0.1.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_admits_a_second_address_and_reports_a_rejected_login() -> Result<()> {
    let cluster = LocalCluster::create(options_of(Flavor::MySql, 2)?)?;
    configure(&cluster, "replication.user", |_, _| "narrow".into())?;
    configure(&cluster, "replication.passwd", |node, _| ["Right-1", "Wrong-2"][node].into())?;
    cluster.start_agents()?;
    cluster.wait_for_agents(COMES_UP).await?;
    let (first, second) = (cluster.node(0)?.endpoint, cluster.node(1)?.endpoint);
    let network = first.split('.').take(3).collect::<Vec<_>>().join(".");
    ensure!(second.starts_with(&network) && network != "127.0.0");
    for node in 0..2 {
        cluster.wait_until(COMES_UP, "the server is up", async || cluster.admin(node).await.ok()).await?;
        let create = format!("CREATE USER narrow@'{network}.%' IDENTIFIED BY 'Right-1'");
        run(
            &cluster,
            node,
            &format!("SET GLOBAL super_read_only = 0; {create}; SET GLOBAL super_read_only = 1"),
        )
        .await?;
    }
    xenoncli(&cluster, 0, &["cluster", "add", &second, "--keep", &first, "--no-wait"])?;

    let text = blocked(&cluster, 1, BlockCause::DonorLogin).await?.to_string();
    ensure!(
        text.contains("'narrow'@'") && text.contains("replication.passwd") && !text.contains("mysql.admin"),
        "{text}"
    );
    // The agent checks again every five seconds.
    let until = cluster.status(1).await?.uptime_s + 7;
    let changed_or_retried = async || {
        let status = cluster.status(1).await.ok()?;
        let is_blocked = status.repair_blocked.is_some() && status.job.is_none() && status.repair.is_none();
        (!is_blocked || status.uptime_s >= until).then_some(is_blocked)
    };
    ensure!(cluster.wait_until(HEALS, "a retry", changed_or_retried).await?.value, "a retry hid the cause");
    ensure!(std::fs::read_to_string(cluster.node(1)?.agent_log())?.contains("account cannot log in"));

    configure(&cluster, "replication.passwd", |_, _| "Right-1".into())?;
    cluster.kill_agent(1)?;
    cluster.start_agent(1)?;
    // C9: the new cluster opens only after this rebuild.
    cluster.wait_for_leader(REBUILT).await?;
    let story = Story::of(cluster).await?;
    story.rebuilt(1, REBUILT).await?;
    story.end(1, Vec::new()).await.map(drop)
}
