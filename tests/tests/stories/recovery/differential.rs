//! A seeded source server is restored by each method, on a host with another time zone and an empty option file. The
//! definitions, rows and index lookups must equal the source's.

mod fingerprint;
mod generator;
mod imported;

use super::shop::Shop;
use anyhow::{Context, Result, ensure};
use fingerprint::{Fingerprint, fingerprint};
use generator::Generator;
use serde_json::Value;
use xenon_testkit::{Flavor, LocalCluster};
use xenon_tests::archive::{self, RestoredServer, Store};
use xenon_tests::{HEALS, Story, options_of};

#[tokio::test(flavor = "multi_thread")]
async fn nightly_every_method_restores_the_source_on_mysql() -> Result<()> {
    Box::pin(compare_methods(Flavor::MySql, 1)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn every_method_restores_the_source_on_mariadb() -> Result<()> {
    Box::pin(compare_methods(Flavor::MariaDb, 2)).await
}

/// `XENON_SEED` repeats a run.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_every_method_restores_a_random_source() -> Result<()> {
    let seed = std::env::var("XENON_SEED").map_or(Ok(rand::random()), |seed| seed.parse())?;
    for flavor in [Flavor::MariaDb, Flavor::MySql] {
        Box::pin(compare_methods(flavor, seed)).await.with_context(|| format!("{flavor}, seed {seed}"))?;
    }
    Ok(())
}

async fn compare_methods(flavor: Flavor, seed: u64) -> Result<()> {
    let mut generator = Generator::new(flavor, seed);
    let store = Store::directory()?;
    let mut options = Shop::options(options_of(flavor, 1)?, &store);
    options.environment.push(("TZ".to_owned(), generator.zone()));
    options.server_lines.extend(generator.option_lines());
    let (story, _) = Story::quiet_on(LocalCluster::create(options)?).await?;
    archive::wait_for_first_backup(&story.cluster).await?;
    run(&story, generator.schema()).await?;
    run(&story, generator.changes()).await?;

    back_up_and_compare(&story, &mut generator).await.context("from a physical backup")?;
    run(&story, generator.prevent_physical_copy(&story.cluster.node(0)?.dir)).await?;
    let source = back_up_and_compare(&story, &mut generator).await.context("from a logical backup")?;
    let note = "in the backup, the view `other`.`stale`";
    ensure!(
        story.events(0).await?.iter().any(|event| event.text.contains(note)),
        "the backup was not logical"
    );

    let dump = story.xenoncli(0, &["backup", "dump", "--table=shop.*", "--into=imported"]).await?;
    ensure!(dump.status.success(), "the dump has failed");
    run(&story, vec!["SET GLOBAL innodb_strict_mode = OFF".to_owned()]).await?;
    super::import(&story, &dump.stdout, &[])?.success();
    fingerprint(&mut story.cluster.admin(0).await?, "imported")
        .await?
        .require(&source)
        .context("from a dump")?;
    story.cluster.end()
}

async fn run(story: &Story, statements: Vec<String>) -> Result<()> {
    let mut sql = story.cluster.admin(0).await?;
    for statement in statements {
        sql.run(&statement, HEALS).await.context(statement)?;
    }
    Ok(())
}

async fn back_up_and_compare(story: &Story, generator: &mut Generator) -> Result<Fingerprint> {
    story
        .wait_for_status(0, "no job runs", |status| !status.job.as_ref().is_some_and(|job| job.is_active()))
        .await?;
    archive::run::<Value>(&story.cluster, 0, &["backup", "now"]).await?;
    run(story, generator.changes()).await?;
    archive::mark(&story.cluster).await?;
    let source = fingerprint(&mut story.cluster.admin(0).await?, "shop").await?;
    let empty = story.cluster.node(0)?.dir.join("empty.cnf");
    std::fs::write(&empty, "[mysqld]\n")?;
    let arguments = [
        format!("--defaults-file={}", empty.display()),
        format!("--basedir={}", story.cluster.base().dir.display()),
    ];
    let mut server = RestoredServer::open(&story.cluster, &arguments.each_ref().map(String::as_str)).await?;
    fingerprint(&mut server.sql, "shop").await?.require(&source)?;
    server.stop().await?;
    Ok(source)
}
