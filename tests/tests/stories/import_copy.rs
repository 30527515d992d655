//! An import's copy spares a large source, and stops when it cannot succeed.

use anyhow::{Context, Result, ensure};
use std::time::SystemTime;
use xenon_api::ImportStatus;
use xenon_testkit::{Account, Flavor, Sql, random_text};
use xenon_tests::import::{Import, login_file};
use xenon_tests::sites::RECOVERS;
use xenon_tests::{HEALS, create_on_hosts, options_of, spawn_xenoncli, wait_for_success, xenoncli};

const TABLE_BYTES: u64 = 40_000_000;

fn importing(
    flavor: Flavor,
    nodes: usize,
    story: impl AsyncFnOnce(&Import) -> Result<()> + Send,
) -> Result<()> {
    let options = options_of(flavor, nodes)?;
    let base = options.base.clone();
    create_on_hosts(options, async |cluster| {
        let import = Import::begin(cluster, &base, &[]).await?;
        import.workload.set_migrations(false);
        story(&import).await?;
        import.cluster.end()
    })
}

async fn stops_on_permanent_errors(import: &Import) -> Result<()> {
    let mut source = import.source_admin().await?;
    // SHOW CREATE TABLE cannot print this label, which only the rows reveal.
    for sql in [
        "SET NAMES utf8mb4",
        "CREATE TABLE app.moods (mood ENUM('😀') CHARSET utf8mb4) ENGINE = MyISAM",
        "INSERT INTO app.moods VALUES (1)",
    ] {
        source.run(sql, HEALS).await?;
    }
    let checked = import.run_from_source("check", &[])?;
    ensure!(checked.contains("`app`.`moods` (0 MiB, about 1 s)"), "{checked}");
    ensure!(!checked.contains("could not be tried"), "{checked}");
    let said = import.run_from_source("start", &[]).err().context("a wrong copy is accepted")?.to_string();
    ensure!(said.contains("the import has stopped") && said.contains("`app`.`moods`"), "{said}");

    // Another attempt would succeed now.
    source.run("DROP TABLE app.moods", HEALS).await?;
    import.cluster.kill_node(0)?;
    import.cluster.start_agent(0)?;
    import.wait_for(0, "stays stopped", |it| it.is_stopped && it.problem.is_some()).await?;
    import.run_from_source("start", &[])?;

    import.cluster.kill_node(0)?;
    import.wait_for_writes().await?;
    source.run("FLUSH BINARY LOGS", HEALS).await?;
    let purge = async || {
        let mut source = import.source_admin().await?;
        source.run("PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY", HEALS).await?;
        ensure!(
            source.rows::<mysql_async::Row>("SHOW BINARY LOGS", HEALS).await?.len() == 1,
            "a log is in use"
        );
        Ok(())
    };
    wait_for_success(&import.cluster, HEALS, "the source purges its logs", purge).await?;
    import.cluster.start_agent(0)?;
    import.wait_for(0, "misses the logs", |it| it.is_stopped && it.lag_s.is_none()).await?;
    let said =
        import.run_from_source("start", &[]).err().context("the node follows without logs")?.to_string();
    ensure!(said.contains("no longer has the binary logs") && !said.contains("keep trying"), "{said}");
    xenoncli(&import.cluster, 0, &["import", "abort", "--yes"]).map(drop)
}

#[test]
fn nightly_mariadb_stops_on_permanent_errors() -> Result<()> {
    importing(Flavor::MariaDb, 1, stops_on_permanent_errors)
}

#[test]
fn nightly_mysql_stops_on_permanent_errors() -> Result<()> {
    importing(Flavor::MySql, 1, stops_on_permanent_errors)
}

/// The source's logs expire during a slow copy, which says so, and ends when they are gone.
async fn watches_the_logs(import: &Import) -> Result<()> {
    let mut source = import.source_admin().await?;
    create_bulk(&mut source).await?;
    source.rows::<mysql_async::Row>("ANALYZE TABLE app.bulk", HEALS).await?;
    import.run_from_source("start", &["--no-wait", "--throttle", "1"])?;
    import.wait_for(0, "estimates its time", |it| it.bytes_done > 4 << 20 && it.eta_s.is_some()).await?;
    let status = import.cluster.status(0).await?.import.context("no import")?;
    ensure!(status.bytes_total.abs_diff(TABLE_BYTES) < TABLE_BYTES / 4, "{status:?}");
    source.run("SET GLOBAL binlog_expire_logs_seconds = 10", HEALS).await?;
    import.wait_for(0, "warns of the expiry", |it| it.warning.is_some()).await?;
    source.run("FLUSH BINARY LOGS", HEALS).await?;
    let has_stopped = async || {
        import.source_admin().await?.run("PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY", HEALS).await?;
        let status = import.cluster.status(0).await?.import.context("no import")?;
        ensure!(status.is_stopped && status.problem.is_some_and(|text| text.contains("has purged")));
        Ok(())
    };
    wait_for_success(&import.cluster, HEALS, "the copy stops", has_stopped).await?;
    source.run("SET GLOBAL binlog_expire_logs_seconds = 0", HEALS).await?;
    import.run_from_source("start", &[]).map(drop)
}

#[test]
fn mariadb_watches_the_logs_during_the_copy() -> Result<()> {
    importing(Flavor::MariaDb, 1, watches_the_logs)
}

#[test]
fn nightly_mysql_watches_the_logs_during_the_copy() -> Result<()> {
    importing(Flavor::MySql, 1, watches_the_logs)
}

async fn create_bulk(source: &mut Sql) -> Result<()> {
    source.run("CREATE TABLE app.bulk (id INT PRIMARY KEY, body MEDIUMTEXT)", HEALS).await?;
    for id in 0..100 {
        source
            .run(&format!("INSERT INTO app.bulk VALUES ({id}, REPEAT('x', {}))", TABLE_BYTES / 100), HEALS)
            .await?;
    }
    Ok(())
}

/// Imports with a new account, and returns how often the source has sent a large table for the copy and the comparison.
async fn count_copies(import: &Import, is_known_on_nodes: bool) -> Result<u64> {
    let mut source = import.source_admin().await?;
    let account = Account { user: "mover".to_owned(), password: random_text(20) };
    source.run(&format!("CREATE USER mover IDENTIFIED BY '{}'", account.password), HEALS).await?;
    source.run("GRANT ALL ON *.* TO mover", HEALS).await?;
    import.log_in_as(&account)?;
    if is_known_on_nodes {
        for node in 0..import.cluster.nodes().len() {
            let mut node = import.cluster.admin(node).await?;
            node.run("SET sql_log_bin = 0", HEALS).await?;
            node.run("CREATE USER mover IDENTIFIED BY 'another password'", HEALS).await?;
        }
    }
    create_bulk(&mut source).await?;
    let mut sent = async || source.row::<(String, u64)>("SHOW GLOBAL STATUS LIKE 'Bytes_sent'", HEALS).await;
    let before = sent().await?.1;
    import.run_from_source("start", &["--accept", "mover", "--no-wait"])?;
    import.wait_until_following().await?;
    xenoncli(&import.cluster, 0, &["import", "verify"])?;
    let bytes = sent().await?.1 - before;
    println!("the source has sent {bytes} bytes");
    Ok(bytes / TABLE_BYTES)
}

#[test]
fn nightly_three_nodes_read_the_source_once() -> Result<()> {
    importing(Flavor::MySql, 3, async |import| {
        ensure!(count_copies(import, false).await? == 2);
        Ok(())
    })
}

#[test]
fn nightly_a_node_reads_the_source_if_the_first_refuses_it() -> Result<()> {
    importing(Flavor::MariaDb, 2, async |import| {
        ensure!(count_copies(import, true).await? == 4);
        Ok(())
    })
}

#[test]
fn nightly_spares_a_distant_source_with_many_tables_and_accounts() -> Result<()> {
    importing(Flavor::MariaDb, 1, async |import| {
        let mut source = import.source_admin().await?;
        source.run("CREATE DATABASE many", HEALS).await?;
        for n in 0..5_000 {
            source.run(&format!("CREATE TABLE many.t{n} (id INT PRIMARY KEY)"), RECOVERS).await?;
        }
        for n in 0..500 {
            source.run(&format!("CREATE USER u{n}"), HEALS).await?;
        }
        let mut report = import.source_admin().await?;
        let report = tokio::spawn(async move {
            report.run("SELECT SLEEP(600) FROM bank.accounts LIMIT 1", RECOVERS * 10).await
        });

        let begun = SystemTime::now();
        // The rehearsal of so many tables may outlast the usual limit of a command.
        let login = login_file(&import.cluster).display().to_string();
        let mut start =
            spawn_xenoncli(&import.cluster, 0, &["import", "start", "--no-wait", "--from", &login])?;
        ensure!(start.wait().await?.success(), "the import is refused");
        import.wait_for(0, "copies", |it| it.bytes_done > 0).await?;
        source.run("SET lock_wait_timeout = 2", HEALS).await?;
        source.run("TRUNCATE many.t999", HEALS).await?;
        let has_made_way =
            |it: &ImportStatus| it.problem.as_ref().is_some_and(|text| text.contains("`many`.`t999`"));
        import.wait_for(0, "makes way", has_made_way).await?;
        println!("longest write pause: {:.2?}", import.workload.longest_pause_since(begun));
        ensure!(!report.is_finished(), "the report has ended");
        report.abort();
        Ok(())
    })
}
