//! Option files, `mysqld_safe` and the shutdown of a host.

use anyhow::{Context, Result, ensure};
use std::process::{Output, Stdio};
use std::time::Instant;
use tokio::process::Command;
use xenon_testkit::{LocalCluster, Signal, Sql};
use xenon_tests::{COMES_UP, HEALS, Story, slow_election_options, strike};

/// Waits until another mysqld than process `old` answers its agent.
async fn restarted(cluster: &LocalCluster, node: usize, old: i32) -> Result<()> {
    let answers = async || {
        let status = cluster.status(node).await.ok()?;
        (status.mysql.alive && status.mysqld.pid? != old.unsigned_abs()).then_some(())
    };
    cluster.wait_until(HEALS, "a new mysqld answers", answers).await.map(drop)
}

pub(crate) async fn stop_mysqld(cluster: &LocalCluster, node: usize) -> Result<Output> {
    let mut command = Command::new(&cluster.bins().xenon);
    command.arg("--stop-mysqld").arg("-c").arg(cluster.node(node)?.config()).kill_on_drop(true);
    Ok(tokio::time::timeout(HEALS, command.output()).await??)
}

#[tokio::test(flavor = "multi_thread")]
async fn option_files_are_read_by_the_server() -> Result<()> {
    let (story, _) = Story::quiet(1).await?;
    let node = story.cluster.node(0)?;
    let good = std::fs::read(node.defaults_file())?;
    let write = |parts: &[&[u8]]| std::fs::write(node.defaults_file(), parts.concat());

    write(&[&good, b"datadir=/another/directory\n"])?;
    story.doctor_error(0, "names the data directory /another/directory", HEALS).await?;

    write(&["\u{feff}".as_bytes(), &good])?;
    story.doctor_error(0, "without preceding group", HEALS).await?;
    let mysqld = story.cluster.mysqld(0)?;
    let killed = strike(mysqld, Signal::KILL)?;
    story.event(0, "without preceding group", killed, HEALS).await?;

    let datadir = format!("datadir={}\t# data\n", node.data().display());
    write(&[&good, datadir.as_bytes(), b"# GBK: \xca\xfd\xbe\xdd\n[mysqld-5.6]\ndatadir=/old\n"])?;
    restarted(&story.cluster, 0, mysqld.pid).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_server_stays_down_and_mysqld_safe_is_reported() -> Result<()> {
    let (story, _) = Story::quiet(1).await?;
    let (cluster, node) = (&story.cluster, story.cluster.node(0)?);
    ensure!(!stop_mysqld(cluster, 0).await?.status.success(), "the agent still runs");
    let mysqld = cluster.mysqld(0)?;
    cluster.stop_agent(0, HEALS)?;
    ensure!(mysqld.is_alive(), "mysqld must outlive its agent");
    let output = stop_mysqld(cluster, 0).await?;
    ensure!(output.status.success() && mysqld.wait_dead(HEALS), "{output:?}");
    let log = std::fs::read_to_string(node.server_log())?;
    ensure!(log.contains(": Shutdown complete"), "{output:?}\n{log}");

    // The test installations lack the script. Like it, this shell stays the server's parent.
    let script = node.dir.join("mysqld_safe");
    std::fs::write(&script, "\"$@\"\nexit\n")?;
    let mut command = Command::new("sh");
    command
        .arg(script)
        .arg(&cluster.base().mysqld)
        .arg(format!("--defaults-file={}", node.defaults_file().display()));
    let _wrapper = command.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn()?;
    cluster.wait_until(HEALS, "mysqld answers", async || cluster.admin(0).await.ok()).await?;
    cluster.start_agent(0)?;
    story.doctor_error(0, "still watches mysqld", HEALS).await?;
    cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn stopping_hosts_restarts_no_server_and_acknowledges_no_waiting_commit() -> Result<()> {
    let (story, first) = Story::quiet_on(LocalCluster::create(slow_election_options(3)?)?).await?;
    let cluster = &story.cluster;
    cluster.admin(first).await?.run("CREATE TABLE app.shutdown_test (id INT PRIMARY KEY)", HEALS).await?;
    let first = cluster.wait_all_following(2, HEALS).await?.value;

    // `kill mysqld; kill xenon`. The agent is suspended, so that it cannot restart mysqld between the two.
    let (agent, mysqld) = (cluster.node(first)?.agent().context("the agent")?, cluster.mysqld(first)?);
    strike(agent, Signal::STOP)?;
    strike(mysqld, Signal::KILL)?;
    ensure!(mysqld.wait_dead(HEALS));
    strike(agent, Signal::TERM)?;
    strike(agent, Signal::CONT)?;
    ensure!(agent.wait_dead(HEALS), "{}", cluster.diagnostics().await);
    let log = std::fs::read_to_string(cluster.node(first)?.agent_log())?;
    let (_, stopping) = log.split_once("asked to stop").context("the log names the signal")?;
    ensure!(
        !stopping.contains("starting mysqld, read-only") && stopping.contains("the agent has stopped"),
        "{stopping}"
    );
    cluster.start_agent(first)?;

    // The replicas' hosts go down first, so the primary is left with a commit that nobody acknowledges.
    let primary = cluster.wait_all_following(2, COMES_UP).await?.value;
    (0..3).try_for_each(|node| cluster.kill_agent(node))?;
    for replica in (0..3).filter(|node| *node != primary) {
        let output = stop_mysqld(cluster, replica).await?;
        ensure!(output.status.success(), "{output:?}");
    }
    let mut client = Sql::connect(&cluster.node(primary)?, &cluster.accounts().app).await?;
    let insert =
        tokio::spawn(async move { client.run("INSERT INTO app.shutdown_test VALUES (1)", HEALS).await });
    let waits = async || {
        let sql = "SELECT ID FROM information_schema.PROCESSLIST WHERE STATE LIKE '%semi-sync ACK%'";
        cluster.admin(primary).await.ok()?.row::<(u64,)>(sql, HEALS).await.ok()
    };
    cluster.wait_until(HEALS, "the commit waits", waits).await?;
    let output = stop_mysqld(cluster, primary).await?;
    ensure!(output.status.success() && format!("{output:?}").contains("killing mysqld"), "{output:?}");
    ensure!(insert.await?.is_err(), "the client was told OK for a row that no replica has");
    cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn status_reports_statement_logging_and_repeated_crashes() -> Result<()> {
    let (story, _) = Story::quiet(1).await?;
    let cluster = &story.cluster;
    cluster.admin(0).await?.run("SET GLOBAL binlog_format = STATEMENT", HEALS).await?;
    story.warning(0, "binlog_format is STATEMENT", Instant::now(), HEALS).await?;
    for _ in 0..3 {
        let mysqld = cluster.mysqld(0)?;
        strike(mysqld, Signal::KILL)?;
        restarted(cluster, 0, mysqld.pid).await?;
        cluster.wait_for_leader(HEALS).await?;
    }
    let reports = async || {
        let text = String::from_utf8(story.xenoncli(0, &["status"]).await.ok()?.stdout).ok()?;
        (text.contains("ATTENTION") && text.contains("times in the last 10 minutes")).then_some(text)
    };
    println!("{}", cluster.wait_until(HEALS, "status counts the crashes", reports).await?.value);
    cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_is_killed_if_a_session_cannot_be_ended() -> Result<()> {
    let options = xenon_tests::options_of(xenon_testkit::Flavor::MySql, 2)?;
    let (story, primary) = Story::quiet_on(LocalCluster::create(options)?).await?;
    let cluster = &story.cluster;
    let mut privileged = cluster.admin(primary).await?;
    let account = "CREATE USER limited IDENTIFIED BY 'limited-password'; GRANT ALL ON *.* TO limited; \
                   REVOKE SYSTEM_USER ON *.* FROM limited";
    privileged.run(account, HEALS).await?;
    (0..2).try_for_each(|node| cluster.kill_agent(node))?;
    // The limited account could not end the sessions of the killed agent either.
    let agent_sessions =
        "performance_schema.session_connect_attrs WHERE ATTR_NAME = 'program_name' AND ATTR_VALUE = 'xenon'";
    story.wait_for_count(primary, agent_sessions, 0).await?;
    xenon_tests::configure(cluster, "mysql.admin", |_, _| "limited".into())?;
    xenon_tests::configure(cluster, "mysql.passwd", |_, _| "limited-password".into())?;
    let output = stop_mysqld(cluster, primary).await?;
    let log = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(log.contains("killing mysqld") && log.contains("a client session cannot be ended"), "{log}");
    cluster.end()
}
