//! An import's copy spares a large source, and stops when it cannot succeed.

use anyhow::{Context, Result, ensure};
use std::time::SystemTime;
use xenon_api::ImportStatus;
use xenon_testkit::Flavor;
use xenon_tests::import::Import;
use xenon_tests::sites::RECOVERS;
use xenon_tests::{HEALS, create_on_hosts, options_of, wait_for_success, xenoncli};

fn into_one_node(flavor: Flavor, story: impl AsyncFnOnce(&Import) -> Result<()> + Send) -> Result<()> {
    let options = options_of(flavor, 1)?;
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
    into_one_node(Flavor::MariaDb, stops_on_permanent_errors)
}

#[test]
fn nightly_mysql_stops_on_permanent_errors() -> Result<()> {
    into_one_node(Flavor::MySql, stops_on_permanent_errors)
}

#[test]
fn nightly_spares_a_distant_source_with_many_tables_and_accounts() -> Result<()> {
    into_one_node(Flavor::MariaDb, async |import| {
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
        import.run_from_source("start", &["--no-wait"])?;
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
