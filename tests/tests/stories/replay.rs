//! Replays the kinds of transactions that a plain scratch server would skip or reject, and imports a dump.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xenon_testkit::{Flavor, LocalCluster, Options};
use xenon_tests::archive::{self, RestoredServer, Store};
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, Story, options, options_of, options_of_release};

const SCHEMA: [&str; 9] = [
    "CREATE DATABASE shop",
    "CREATE TABLE shop.item (id INT PRIMARY KEY, f FLOAT, b BLOB, twice INT AS (id * 2) STORED)",
    "CREATE TRIGGER shop.fill BEFORE INSERT ON shop.item FOR EACH ROW BEGIN SET NEW.f = NEW.id / 7e0; END",
    "CREATE USER clerk IDENTIFIED BY 'Secret-of-1-clerk'",
    "GRANT SELECT ON shop.* TO clerk",
    "FLUSH PRIVILEGES",
    "CREATE EVENT shop.daily ON SCHEDULE EVERY 1 DAY DO DO 1",
    "INSERT INTO shop.item (id, b) VALUES (1, X'000D0A275CFFE2271A3B0A')",
    "CREATE TABLE app.branch (id INT PRIMARY KEY)",
];
const ITEMS: &str = "SELECT CONCAT_WS(' ', id, f * 1e0, HEX(b), twice) FROM shop.item ORDER BY id";

#[tokio::test(flavor = "multi_thread")]
async fn replays_every_kind_of_transaction() -> Result<()> {
    Box::pin(replays(options(1)?, &Store::directory()?)).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn replays_every_kind_of_transaction_on_mariadb() -> Result<()> {
    let options = options_of(Flavor::MariaDb, 1)?;
    let store = Store::directory()?;
    let story = Box::pin(replays(options, &store)).await?;
    drills_and_extracts(&story.cluster).await?;
    dump_reports_labels_that_the_server_cannot_print(&story).await
}

async fn dump_reports_labels_that_the_server_cannot_print(story: &Story) -> Result<()> {
    story.run_on(0, "CREATE TABLE app.mood (face ENUM('a', X'F09F9881') CHARACTER SET utf8mb4)").await?;
    story.run_on(0, "INSERT INTO app.mood VALUES (2)").await?;
    archive::mark(&story.cluster).await?;
    let dump = story.xenoncli(0, &["backup", "dump", "--table=app.mood"]).await?;
    let is_named = String::from_utf8_lossy(&dump.stderr).contains("column(s) `face`");
    let has_rows = String::from_utf8_lossy(&dump.stdout).contains("VALUES (2)");
    ensure!(!dump.status.success() && is_named && has_rows, "{dump:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_replays_every_kind_of_transaction_on_older_mysql() -> Result<()> {
    for release in ["5.7.20", "8.0"] {
        let options = options_of_release(release, 1)?;
        Box::pin(replays(options, &Store::directory()?)).await.context(release)?;
    }
    Ok(())
}

/// A server numbers its internal XIDs from the start again after each restart.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_replays_binary_logs_with_equal_xids() -> Result<()> {
    let (store, mut options) = (Store::directory()?, options(1)?);
    store.configure(&mut options);
    options.agent_keys.push(("backup".to_owned(), "archive-interval".to_owned(), 200.into()));
    let (story, _) = Story::quiet_on(LocalCluster::create(options)?).await?;
    archive::wait_for_first_backup(&story.cluster).await?;
    for round in 0..3 {
        story.cluster.kill_node(0)?;
        story.cluster.start_agent(0)?;
        story.cluster.wait_for_leader(HEALS).await?;
        story.insert_ids(0, 500 * round..500 * (round + 1)).await?;
        archive::mark(&story.cluster).await?;
    }
    let mut server = RestoredServer::open(&story.cluster, &[]).await?;
    let rows: u64 = server.sql.row("SELECT COUNT(*) FROM app.t", STATEMENT_TIMEOUT).await?;
    ensure!(rows == 1500, "{rows} rows were restored");
    server.stop().await
}

async fn replays(mut options: Options, store: &Store) -> Result<Story> {
    store.configure(&mut options);
    options.agent_keys.push(("backup".to_owned(), "archive-interval".to_owned(), 200.into()));
    let (story, _) = Story::quiet_on(LocalCluster::create(options)?).await?;
    archive::wait_for_first_backup(&story.cluster).await?;
    write_transactions(&story).await?;
    let items: Vec<String> = story.cluster.admin(0).await?.rows(ITEMS, STATEMENT_TIMEOUT).await?;
    story.run_on(0, "DROP DATABASE shop").await?;
    archive::mark(&story.cluster).await?;

    let log = archive::log(&story.cluster, "shop.item", "1h").await?;
    let kinds: Vec<_> = log.iter().map(|entry| entry.statement.as_deref().unwrap_or("rows")).collect();
    ensure!(
        kinds == ["CREATE DATABASE", "CREATE TABLE", "CREATE TRIGGER", "rows", "rows", "DROP DATABASE"],
        "{log:?}"
    );
    let before = log.last().context("a transaction")?.before();
    restores_despite_replication_filters(&story, &before, &items).await?;
    imports_a_dump_made_without_a_configuration(&story, store, &before, &items).await?;
    Ok(story)
}

async fn drills_and_extracts(cluster: &LocalCluster) -> Result<()> {
    let before = archive::mark(cluster).await?.before();
    let drill: Value = archive::run(cluster, 0, &["backup", "drill", &before]).await?;
    ensure!(drill["transactions"].as_u64() > Some(0) && drill["tables"].as_u64() > Some(0), "{drill}");
    let to = cluster.node(0)?.dir.join("extracted");
    archive::run::<Value>(cluster, 0, &["backup", "extract", &before, &format!("--to={}", to.display())])
        .await?;
    let manifest: Value = serde_json::from_slice(&std::fs::read(to.join("manifest.json"))?)?;
    ensure!(["gtid_executed", "tables"].iter().all(|key| manifest[key] == drill[key]), "{drill}: {manifest}");
    Ok(())
}

async fn write_transactions(story: &Story) -> Result<()> {
    for statement in SCHEMA {
        story.run_on(0, statement).await?;
    }
    let prepare = |id| {
        format!("XA START '{id}'; INSERT INTO app.branch VALUES ({id}); XA END '{id}'; XA PREPARE '{id}'")
    };
    let mut first = story.cluster.admin(0).await?;
    first.run(&prepare(1), STATEMENT_TIMEOUT).await?;
    // The branch is committed in a later piece, which has another format.
    archive::mark(&story.cluster).await?;
    story.run_on(0, "SET GLOBAL binlog_checksum = NONE").await?;
    archive::mark(&story.cluster).await?;
    first.run("XA COMMIT '1'", STATEMENT_TIMEOUT).await?;
    story.run_on(0, &prepare(2)).await?;
    let compressed = "SET @a = 1 /*!80020 , binlog_transaction_compression = ON */ /*M! , GLOBAL log_bin_compress = ON */; \
         INSERT INTO shop.item (id, b) VALUES (2, REPEAT('a', 1000))";
    story.run_on(0, compressed).await
}

async fn restores_despite_replication_filters(story: &Story, before: &str, items: &[String]) -> Result<()> {
    let file = story.cluster.node(0)?.dir.join("filtered.cnf");
    std::fs::write(&file, "[mysqld]\nreplicate-ignore-db = shop\n")?;
    let mut server =
        RestoredServer::open(&story.cluster, &[before, &format!("--defaults-file={}", file.display())])
            .await?;
    ensure!(server.sql.rows::<String>(ITEMS, STATEMENT_TIMEOUT).await? == items, "the restored rows differ");
    for (query, expected) in [
        ("SELECT id FROM app.branch", "1"),
        ("SELECT User FROM mysql.db WHERE Db = 'shop'", "clerk"),
        ("SELECT EVENT_NAME FROM information_schema.EVENTS WHERE STATUS <> 'ENABLED'", "daily"),
    ] {
        let found: Vec<String> = server.sql.rows(query, STATEMENT_TIMEOUT).await?;
        ensure!(found == [expected], "{query}: {found:?}");
    }
    server.sql.run("XA COMMIT '2'", STATEMENT_TIMEOUT).await.context("the open branch must stay prepared")?;
    let busy = archive::run::<Value>(
        &story.cluster,
        0,
        &["backup", "extract", "--to", &format!("{}.d", file.display())],
    )
    .await;
    ensure!(
        busy.is_err_and(|error| error.to_string().contains("another restore is using")),
        "the directory is not locked"
    );
    server.stop().await
}

async fn imports_a_dump_made_without_a_configuration(
    story: &Story,
    store: &Store,
    before: &str,
    items: &[String],
) -> Result<()> {
    let (cluster, node) = (&story.cluster, story.cluster.node(0)?);
    let dump = assert_cmd::Command::new(&cluster.bins().xenoncli)
        .args(["backup", "dump", "--table=shop.*", "--from", &store.url, before])
        .arg("--basedir")
        .arg(&cluster.base().dir)
        .arg("--work-dir")
        .arg(&node.dir)
        .env_remove("XENON_CONFIG")
        .timeout(5 * HEALS)
        .ok()?;
    ensure!(
        String::from_utf8(dump.stderr)?.contains("XA transaction '2'"),
        "the prepared branch is not named"
    );
    assert_cmd::Command::new(cluster.base().client("mysql"))
        .arg(format!("--defaults-file={}", node.admin_login().display()))
        .write_stdin(dump.stdout)
        .timeout(HEALS)
        .ok()?;
    let imported: Vec<String> = cluster.admin(0).await?.rows(ITEMS, STATEMENT_TIMEOUT).await?;
    ensure!(imported == items, "imported {imported:?}, expected {items:?}");
    story.run_on(0, "DROP TRIGGER shop.fill").await.context("the trigger was not imported")
}
