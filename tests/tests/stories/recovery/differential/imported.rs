//! A seeded source is imported under writes and a long read. The node gets only the option lines that the check prints.

use super::fingerprint::{fingerprint, programs_and_grants};
use super::generator::Generator;
use crate::import::importing;
use anyhow::{Context, Result, ensure};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use xenon_testkit::{Flavor, Sql};
use xenon_tests::import::Import;
use xenon_tests::sites::RECOVERS;
use xenon_tests::{HEALS, options_of, wait_for_success, xenoncli};

#[test]
fn an_import_equals_its_source_on_mariadb() -> Result<()> {
    import_and_compare(Flavor::MariaDb, 2)
}

#[test]
fn nightly_an_import_equals_its_source_on_mysql() -> Result<()> {
    import_and_compare(Flavor::MySql, 1)
}

/// `XENON_SEED` repeats a run.
#[test]
fn nightly_an_import_equals_a_random_source() -> Result<()> {
    let seed = std::env::var("XENON_SEED").map_or(Ok(rand::random()), |seed| seed.parse())?;
    for flavor in [Flavor::MariaDb, Flavor::MySql] {
        import_and_compare(flavor, seed).with_context(|| format!("{flavor}, seed {seed}"))?;
    }
    Ok(())
}

fn import_and_compare(flavor: Flavor, seed: u64) -> Result<()> {
    let mut generator = Generator::new(flavor, seed);
    let nodes = options_of(flavor, 1)?;
    let mut lines = generator.option_lines();
    lines.push(format!("default-time-zone={}", generator.offset()));
    importing(&nodes.base.clone(), &lines, nodes, async |import| {
        import.workload.set_migrations(false);
        for statements in [generator.schema(), generator.programs_and_accounts(), generator.changes()] {
            run(&mut import.source_admin().await?, statements).await?;
        }
        let mut report = import.source_admin().await?;
        let report_id: u64 = report.row("SELECT CONNECTION_ID()", HEALS).await?;
        let report = tokio::spawn(async move {
            report.run("SELECT SLEEP(600) FROM shop.checked LIMIT 1", RECOVERS * 3).await
        });
        let is_done = Arc::new(AtomicBool::new(false));
        let writer = tokio::spawn(write(import.source_admin().await?, generator, Arc::clone(&is_done)));

        apply_option_lines(&import).await?;
        import.run_from_source("start", &[])?;
        xenoncli(&import.cluster, 0, &["import", "verify"])?;
        is_done.store(true, Ordering::Relaxed);
        let mut generator = writer.await??;
        run(&mut import.source_admin().await?, generator.changes()).await?;
        xenoncli(&import.cluster, 0, &["import", "verify"])?;
        ensure!(!report.is_finished(), "the long read has ended");
        import.source_admin().await?.run(&format!("KILL {report_id}"), HEALS).await?;

        refuses_a_setting_that_was_undone(&import).await?;
        let mut source = import.source_admin().await?;
        let expected = [
            fingerprint(&mut source, "shop").await?,
            programs_and_grants(&import.source_node(), source).await?,
        ];
        import.cut_over().await?;
        let mut node = import.cluster.admin(0).await?;
        fingerprint(&mut node, "shop").await?.require(&expected[0])?;
        programs_and_grants(&import.cluster.node(0)?, node).await?.require(&expected[1])?;
        import.cluster.end()
    })
}

async fn run(sql: &mut Sql, statements: Vec<String>) -> Result<()> {
    for statement in statements {
        sql.run(&statement, HEALS).await.context(statement)?;
    }
    Ok(())
}

async fn write(mut source: Sql, mut generator: Generator, is_done: Arc<AtomicBool>) -> Result<Generator> {
    while !is_done.load(Ordering::Relaxed) {
        run(&mut source, vec![generator.change(), "DO SLEEP(0.05)".to_owned()]).await?;
    }
    Ok(generator)
}

async fn apply_option_lines(import: &Import) -> Result<()> {
    let refusal = import.run_from_source("check", &[]).err().context("the settings are equal")?.to_string();
    let lines = refusal.lines().skip_while(|line| !line.contains("[mysqld]")).skip(1);
    for (name, value) in lines.map_while(|line| line.strip_prefix("  ")?.split_once(" = ")) {
        import.cluster.set_server_option(0, name, Some(value))?;
    }
    xenoncli(&import.cluster, 0, &["mysql", "restart"])?;
    let has_restarted = async || {
        let is_system_zone = "SELECT @@global.time_zone = 'SYSTEM'";
        ensure!(!import.cluster.admin(0).await?.row::<bool>(is_system_zone, HEALS).await?);
        ensure!(import.cluster.status(0).await?.mysql.alive);
        Ok(())
    };
    wait_for_success(&import.cluster, HEALS, "the node has the source's settings", has_restarted).await
}

async fn refuses_a_setting_that_was_undone(import: &Import) -> Result<()> {
    let mut node = import.cluster.admin(0).await?;
    let format: u8 = node.row("SELECT @@global.default_week_format", HEALS).await?;
    node.run("SET GLOBAL default_week_format = 0", HEALS).await?;
    let refusal = xenoncli(&import.cluster, 0, &["import", "cutover", "--dry-run"]).err();
    let refusal = refusal.context("the application would meet another server")?.to_string();
    ensure!(refusal.contains("--accept default_week_format"), "{refusal}");
    node.run(&format!("SET GLOBAL default_week_format = {format}"), HEALS).await
}
