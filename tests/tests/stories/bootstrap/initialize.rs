//! `bootstrap.initialize` on a single node.

use super::{AGENT_PASSWORD, NewNodes};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::fs;
use xenon_api::{Finding, Level};
use xenon_options::SETTINGS;
use xenon_testkit::{Account, Flavor, Process, Signal, Sql};
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, Story, options_of_release, secrets};

/// Starts the agent, waits until it reports why mysqld does not start, and stops it.
async fn expect_start_error(story: &Story, text: &str) -> Result<()> {
    story.cluster.start_agent(0)?;
    story.wait_for_status(0, text, |status| status.mysqld.last_error.contains(text)).await?;
    story.cluster.stop_agent(0, HEALS)?;
    ensure!(!story.cluster.node(0)?.data().join("mysql").exists());
    Ok(())
}

async fn refuses_files_and_reports_failures(story: &Story) -> Result<()> {
    let node = story.cluster.node(0)?;
    let file = node.data().join("ibdata1");
    fs::write(&file, "precious")?;
    expect_start_error(story, "ibdata1: only empty directories").await?;
    ensure!(fs::read_to_string(&file)? == "precious");
    fs::remove_file(file)?;

    let record = node.meta().join("mysqld.disk");
    fs::write(&record, json!({ "data": node.data(), "mounted_at": node.data() }).to_string())?;
    expect_start_error(story, "its disk is not mounted").await?;
    fs::remove_file(record)?;

    let options = fs::read_to_string(node.defaults_file())?;
    fs::write(node.defaults_file(), format!("{options}collation_server=nonsense\n"))?;
    expect_start_error(story, "nonsense").await?;
    Ok(fs::write(node.defaults_file(), options + "max_binlog_size=32M\n")?)
}

/// Starts the agent, and suspends the server that initializes the data.
async fn suspend_initialization(story: &Story) -> Result<Process> {
    let (cluster, node) = (&story.cluster, story.cluster.node(0)?);
    cluster
        .wait_until(HEALS, "no server is left", async || node.scratch_servers().is_empty().then_some(()))
        .await?;
    cluster.start_agent(0)?;
    let is_initializing = |server: &Process| {
        fs::read_link(format!("/proc/{}/cwd", server.pid))
            .is_ok_and(|dir| dir.to_string_lossy().contains("xenon-init"))
    };
    let suspended = async || {
        node.scratch_servers()
            .into_iter()
            .find(is_initializing)
            .filter(|server| server.signal(Signal::STOP).is_ok())
    };
    Ok(cluster.wait_until(HEALS, "a server initializes the data", suspended).await?.value)
}

async fn survives_interruptions(story: &Story) -> Result<()> {
    let server = suspend_initialization(story).await?;
    let log = story.cluster.node(0)?.agent_log();
    let aborts = || fs::read_to_string(&log).map(|text| text.matches(": the agent is stopping").count());
    let before = aborts()?;
    story.cluster.stop_agent(0, HEALS)?;
    ensure!(server.wait_dead(HEALS) && aborts()? > before, "SIGTERM aborts the initialization");

    let server = suspend_initialization(story).await?;
    story.cluster.kill_agent(0)?;
    story.cluster.start_agent(0)?;
    let answers = async || story.cluster.status(0).await.ok().filter(|status| status.mysql.alive);
    let status = story.cluster.wait_until(2 * HEALS, "mysqld answers", answers).await?.value;
    ensure!(!server.is_alive() && status.mysql.executed.is_empty() && !status.mysql.writable, "{status:?}");
    Ok(())
}

async fn has_options_and_accounts(story: &Story, admin: &Account) -> Result<()> {
    let node = story.cluster.node(0)?;
    let mut sql = Sql::connect(&node, admin).await?;
    let query = "SELECT @@lower_case_table_names, @@max_binlog_size, @@report_host";
    let options: (u8, u64, String) = sql.row(query, STATEMENT_TIMEOUT).await?;
    ensure!(options == (1, 32 << 20, node.address.to_string()), "{options:?}");
    let query =
        "SELECT CONCAT(User, '@', Host) FROM mysql.user WHERE User NOT LIKE 'm%.%' AND User <> 'repl'";
    let mut accounts: Vec<String> = sql.rows(query, STATEMENT_TIMEOUT).await?;
    accounts.sort();
    ensure!(
        accounts == ["dba@%", "root@localhost", "xenon@127.0.0.1", "xenon@::1", "xenon@localhost"],
        "{accounts:?}"
    );
    let root = Account { user: "root".to_owned(), password: String::new() };
    ensure!(Sql::connect_socket(&node.socket(), &root, STATEMENT_TIMEOUT).await.is_err());
    secrets::check_no_leaks(&story.cluster, &[("the agent".to_owned(), "ssword-of-the-agent".to_owned())])?;

    xenon_tests::wait_for_success(&story.cluster, HEALS, "doctor accepts the node", async || {
        let mut json: Value =
            serde_json::from_slice(&story.xenoncli(0, &["doctor", "-o", "json"]).await?.stdout)?;
        let mut findings: Vec<Finding> = serde_json::from_value(json["findings"].take())?;
        ensure!(findings.iter().any(|it| it.check == "empty-passwords" && it.level == Level::Ok));
        findings
            .retain(|it| it.level != Level::Ok && SETTINGS.iter().any(|setting| setting.check == it.check));
        ensure!(findings.is_empty(), "{findings:#?}");
        Ok(())
    })
    .await?;
    let write = sql.run("CREATE DATABASE errant", STATEMENT_TIMEOUT).await;
    ensure!(
        write.is_err_and(|error| format!("{error:#}").contains("1290")),
        "read_only binds the administrator"
    );
    // MySQL 5.7 has no privilege that allows an administrator's work without this.
    if story.cluster.base().template() != xenon_options::Template::MySql57 {
        let unlogged = sql.run("SET sql_log_bin = 0", STATEMENT_TIMEOUT).await;
        ensure!(
            unlogged.is_err_and(|error| format!("{error:#}").contains("1227")),
            "the log can be switched off"
        );
    }
    let agent = Account { user: "xenon".to_owned(), password: AGENT_PASSWORD.to_owned() };
    let unlock =
        if story.cluster.base().flavor == Flavor::MySql { "SET GLOBAL super_read_only = 0;" } else { "" };
    // The agent may make the server read-only again between the two statements.
    let statements = format!("{unlock} CREATE USER IF NOT EXISTS careless@localhost, ''@elsewhere");
    let create = async || Sql::connect(&node, &agent).await?.run(&statements, STATEMENT_TIMEOUT).await;
    xenon_tests::wait_for_success(&story.cluster, HEALS, "the accounts are created", create).await?;
    let warning = story.doctor_warning(0, "empty-passwords", HEALS).await?;
    ensure!(warning.ends_with(": ''@'elsewhere', 'careless'@'localhost'"), "{warning}");
    Ok(())
}

async fn initializes(nodes: NewNodes) -> Result<()> {
    let admin = Account { user: "dba".to_owned(), password: format!("two;\nlines {AGENT_PASSWORD}") };
    nodes.set("bootstrap.admin-user", &admin.user)?;
    nodes.set("bootstrap.admin-passwd", &admin.password)?;
    refuses_files_and_reports_failures(&nodes.story).await?;
    // The restore tests cover an existing directory that cannot be renamed.
    fs::remove_dir_all(nodes.story.cluster.node(0)?.data())?;
    survives_interruptions(&nodes.story).await?;
    has_options_and_accounts(&nodes.story, &admin).await
}

#[tokio::test(flavor = "multi_thread")]
async fn initializes_mysql() -> Result<()> {
    initializes(NewNodes::unprivileged(Flavor::MySql, 1)?).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_initializes_mariadb() -> Result<()> {
    initializes(NewNodes::unprivileged(Flavor::MariaDb, 1)?).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_initializes_older_mysql() -> Result<()> {
    for version in ["5.7.20", "8.0.20", "8.4"] {
        let options = options_of_release(version, 1)?;
        initializes(NewNodes::create(options, None)?).await?;
    }
    Ok(())
}
