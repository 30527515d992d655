//! What the status calls restorable can be restored, and the restored data stays as it was.

use super::shop::{Shop, set};
use super::{import, import_on, mariadb_options};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::fs;
use std::path::Path;
use xenon_testkit::{Flavor, Installation, LocalCluster, Options};
use xenon_tests::archive::{self, Catalog, RestoredServer, Store};
use xenon_tests::{COMES_UP, HEALS, REBUILT, STATEMENT_TIMEOUT, Story, configure, options_of};

const EVENT_STATE: &str = "SELECT STATUS FROM information_schema.EVENTS WHERE EVENT_NAME = 'sweep'";
const SWEEP: &str = "CREATE EVENT app.sweep ON SCHEDULE EVERY 1 SECOND STARTS NOW() + INTERVAL 1 DAY DO DELETE FROM app.orders";

#[tokio::test(flavor = "multi_thread")]
async fn damaged_backups_do_not_block_an_older_one() -> Result<()> {
    let store = Store::directory()?;
    let mut shop = Shop::start(mariadb_options(1)?, &store).await?;
    let mut parts = Vec::new();
    for _ in 0..2 {
        shop.add_orders().await?;
        archive::run::<Value>(&shop.cluster, 0, &["backup", "now"]).await?;
        let backup = Catalog::read(&shop.cluster).await?.backups.pop().context("a backup")?;
        parts.push(
            Path::new(&store.url)
                .join(format!("1/backup-parts/{}.00000001", backup["id"].as_str().context("an ID")?)),
        );
    }
    shop.cluster.stop_agent(0, HEALS)?;
    fs::write(&parts[0], "damaged")?;
    fs::remove_file(&parts[1])?;

    let dump = shop.xenoncli(0, &["backup", "dump", "--table=app.orders"]).await?;
    let notes = String::from_utf8_lossy(&dump.stderr);
    ensure!(
        notes.contains("a part of it is missing") && notes.contains("is damaged"),
        "the backups are not named"
    );
    ensure!(dump.status.success() && notes.contains("dumped 10 row(s)"), "the oldest backup is not used");
    shop.expect_refusal(0, &["backup", "drill"], "is damaged").await?;
    let usable: Vec<_> =
        Catalog::read(&shop.cluster).await?.backups.iter().map(|it| it["usable"] == true).collect();
    ensure!(usable == [true, false, false], "{usable:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn clean_stop_archives_the_last_commits() -> Result<()> {
    let store = Store::directory()?;
    let mut shop = Shop::start(mariadb_options(1)?, &store).await?;
    configure(&shop.cluster, "backup.archive-interval", |_, _| 3_600_000.into())?;
    shop.cluster.stop_agent(0, HEALS)?;
    shop.cluster.start_agent(0)?;
    shop.wait_for_status(0, "the only round ends", |it| {
        it.archive.as_ref().is_some_and(|it| it.until_unix_ms.is_some())
    })
    .await?;
    shop.add_orders().await?;
    shop.cluster.stop_agent(0, HEALS)?;
    shop.expect_restored(&[], &shop.orders).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_restored_events_stay_disabled_on_mysql() -> Result<()> {
    Box::pin(restored_events_stay_disabled(Flavor::MySql)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_events_stay_disabled_on_mariadb() -> Result<()> {
    Box::pin(restored_events_stay_disabled(Flavor::MariaDb)).await
}

async fn restored_events_stay_disabled(flavor: Flavor) -> Result<()> {
    let store = Store::directory()?;
    let shop = Shop::start(options_of(flavor, 1)?, &store).await?;
    shop.run_on(0, SWEEP).await?;
    let local = shop.cluster.dir().join("local").display().to_string();
    archive::run::<Value>(&shop.cluster, 0, &["backup", "--to", &local]).await?;
    archive::run::<Value>(&shop.cluster, 0, &["backup", "now"]).await?;
    shop.run_on(0, "CREATE PROCEDURE app.later() DO 1").await?;
    archive::mark(&shop.cluster).await?;

    let mut server = RestoredServer::open(&shop.cluster, &[]).await?;
    let state: String = server.sql.row(EVENT_STATE, STATEMENT_TIMEOUT).await?;
    ensure!(state.ends_with("_DISABLED"), "from the store: {state}");
    let modes = "SELECT SQL_MODE FROM information_schema.ROUTINES WHERE ROUTINE_NAME = 'later'";
    let mode: String = server.sql.row(modes, STATEMENT_TIMEOUT).await?;
    ensure!(mode == shop.cluster.admin(0).await?.row::<String>(modes, STATEMENT_TIMEOUT).await?, "{mode}");
    server.stop().await?;

    let node = shop.cluster.add_node()?;
    shop.cluster.start_agent(node)?;
    shop.wait_for_status(node, "the empty server starts", |status| status.mysql.alive).await?;
    let restore = shop.xenoncli(node, &["restore", "--yes", "--from", &local]).await?;
    let output = String::from_utf8([restore.stdout, restore.stderr].concat())?;
    ensure!(
        restore.status.success() && output.contains("ALTER EVENT app.sweep ENABLE"),
        "the event is not named"
    );
    let state: String = shop.cluster.admin(node).await?.row(EVENT_STATE, STATEMENT_TIMEOUT).await?;
    ensure!(state.ends_with("_DISABLED"), "from a directory: {state}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn dump_never_writes_into_a_table_that_exists() -> Result<()> {
    let store = Store::directory()?;
    let shop = Shop::start(mariadb_options(1)?, &store).await?;
    for statement in [
        "INSERT INTO app.orders VALUES (1)",
        "CREATE TABLE app.line (parent BIGINT UNSIGNED, CONSTRAINT own FOREIGN KEY (parent) REFERENCES app.orders (id))",
        "INSERT INTO app.line VALUES (1), (1)",
        "CREATE DATABASE logs; CREATE TABLE logs.old (id INT) ENGINE = MyISAM",
        "CREATE TABLE logs.merged (id INT) ENGINE = MERGE UNION = (logs.old)",
        "CREATE TRIGGER app.old BEFORE INSERT ON app.line FOR EACH ROW SET NEW.parent = NULL",
        "CREATE VIEW app.all_lines AS SELECT * FROM app.line",
        "DROP TRIGGER app.old",
    ] {
        shop.run_on(0, statement).await?;
    }
    archive::mark(&shop.cluster).await?;
    let before = archive::log(&shop.cluster, "app.line", "1h").await?;
    let created = before.last().context("the trigger's creation")?.gtid.rsplit_once('-').context("a GTID")?;
    let point = format!("--before={}-{}", created.0, created.1.parse::<u64>()? + 2);

    let dump = shop.xenoncli(0, &["backup", "dump", "--table=app.line", "--table=app.*", &point]).await?;
    ensure!(
        String::from_utf8_lossy(&dump.stderr).contains("omits the view app.all_lines"),
        "the view is not named"
    );
    let refusal = import(&shop, &dump.stdout, &[])?.failure();
    ensure!(String::from_utf8_lossy(&refusal.get_output().stderr).contains("1050"), "{refusal}");
    // An interactive client also continues after an error.
    let _ = import(&shop, &dump.stdout, &["--force"])?;
    shop.wait_for_count(0, "app.line", 2).await?;
    shop.wait_for_count(0, "information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = 'app'", 0).await?;
    shop.wait_for_count(0, "information_schema.TABLES WHERE TABLE_NAME LIKE 'xenon_import%'", 0).await?;

    let alias = shop.xenoncli(0, &["backup", "dump", "--table=logs.merged", "--as=alias", &point]).await?;
    let refusal = String::from_utf8_lossy(&alias.stderr);
    ensure!(!alias.status.success() && refusal.contains("change the live ones"), "{refusal}");

    let dump = shop.xenoncli(0, &["backup", "dump", "--table=app.line", "--as=old line", &point]).await?;
    import(&shop, &dump.stdout, &[])?.success();
    shop.wait_for_count(0, "app.`old line`", 2).await?;
    Box::pin(copy_is_independent_of_live_tables(&shop)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_dump_fits_the_live_tables_and_rules_of_mysql() -> Result<()> {
    let store = Store::directory()?;
    let shop = Shop::start(options_of(Flavor::MySql, 1)?, &store).await?;
    Box::pin(copy_is_independent_of_live_tables(&shop)).await?;
    Box::pin(table_that_predates_the_rules_comes_back(&shop)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_dump_stops_no_applier_on_mysql() -> Result<()> {
    Box::pin(dump_stops_no_applier(Flavor::MySql)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_dump_stops_no_applier_on_mariadb() -> Result<()> {
    Box::pin(dump_stops_no_applier(Flavor::MariaDb)).await
}

async fn dump_stops_no_applier(flavor: Flavor) -> Result<()> {
    let store = Store::directory()?;
    let shop = Shop::start(options_of(flavor, 2)?, &store).await?;
    let primary = shop.primary().await?;
    let replica = 1 - primary;
    let columns = Vec::from_iter((0..12).map(|at| format!("text{at} TEXT"))).join(", ");
    for name in ["wide", "wider"] {
        let create = format!("CREATE TABLE app.{name} (id INT PRIMARY KEY, {columns}) ROW_FORMAT = COMPACT");
        let statements =
            format!("SET innodb_strict_mode = OFF; {create}; INSERT INTO app.{name} (id) VALUES (1)");
        shop.run_on(primary, &statements).await?;
    }
    // The session's setting has not reached the applier. Its next start takes the global one.
    shop.run_on(replica, "SET GLOBAL innodb_strict_mode = OFF").await?;
    shop.wait_for_count(replica, "information_schema.TABLES WHERE TABLE_NAME = 'wider'", 1).await?;
    shop.run_on(replica, "SET GLOBAL innodb_strict_mode = ON").await?;
    shop.run_on(replica, "STOP REPLICA SQL_THREAD; START REPLICA SQL_THREAD").await?;
    archive::mark(&shop.cluster).await?;

    let tables = ["--table=app.wide", "--table=app.wider", "--table=app.orders"];
    let dump = shop.xenoncli(primary, &[&["backup", "dump", "--into=copy"], &tables[..]].concat()).await?;
    let notes = String::from_utf8_lossy(&dump.stderr);
    ensure!(notes.contains("innodb_strict_mode rejects app.wide, app.wider;"), "{notes}");
    let refusal = import_on(&shop, primary, &dump.stdout, &[])?.failure();
    ensure!(String::from_utf8_lossy(&refusal.get_output().stderr).contains("1118"), "{refusal}");
    shop.run_on(primary, "INSERT INTO app.orders VALUES (1)").await?;
    shop.wait_for_count(replica, "app.orders", 1).await?;

    for node in [replica, primary] {
        shop.run_on(node, "SET GLOBAL innodb_strict_mode = OFF").await?;
    }
    import_on(&shop, primary, &dump.stdout, &[])?.success();
    shop.wait_for_count(
        replica,
        "information_schema.TABLES WHERE TABLE_SCHEMA = 'copy' AND TABLE_NAME = 'orders'",
        1,
    )
    .await?;
    shop.wait_for_count(replica, "copy.wider", 1).await
}

async fn table_that_predates_the_rules_comes_back(shop: &Shop) -> Result<()> {
    for statement in [
        "CREATE TABLE app.parent (id INT PRIMARY KEY, code INT, KEY (code))",
        "SET restrict_fk_on_non_standard_key = OFF; \
         CREATE TABLE app.without_key (code INT, FOREIGN KEY (code) REFERENCES app.parent (code))",
        "CREATE TABLE app.with_key (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES app.parent (id))",
        "INSERT INTO app.without_key VALUES (NULL)",
        "CREATE USER owner IDENTIFIED BY 'owner'; GRANT ALL ON app.* TO owner",
        "SET GLOBAL sql_require_primary_key = ON, GLOBAL sql_generate_invisible_primary_key = ON",
    ] {
        shop.run_on(0, statement).await?;
    }
    archive::mark(&shop.cluster).await?;
    let old = shop.xenoncli(0, &["backup", "dump", "--table=app.without_key"]).await?;
    let ordinary = shop.xenoncli(0, &["backup", "dump", "--table=app.with_key"]).await?;
    shop.run_on(0, "DROP TABLE app.without_key, app.with_key").await?;

    import(shop, &old.stdout, &[])?.success();
    shop.wait_for_count(0, "app.without_key", 1).await?;
    shop.wait_for_count(0, "information_schema.COLUMNS WHERE TABLE_NAME = 'without_key'", 1).await?;
    // A table that keeps the rules needs no global privilege.
    import(shop, &ordinary.stdout, &["--user=owner", "--password=owner"])?.success();
    shop.wait_for_count(0, "app.with_key", 0).await
}

async fn copy_is_independent_of_live_tables(shop: &Shop) -> Result<()> {
    for statement in [
        "INSERT INTO app.orders VALUES (7), (8)",
        "CREATE DATABASE billing",
        "CREATE TABLE billing.invoice (id BIGINT UNSIGNED PRIMARY KEY, FOREIGN KEY (id) REFERENCES app.orders (id))",
        "CREATE TABLE billing.note (invoice BIGINT UNSIGNED, about BIGINT UNSIGNED, \
         FOREIGN KEY (invoice) REFERENCES billing.invoice (id), FOREIGN KEY (about) REFERENCES app.orders (id) ON DELETE CASCADE)",
        "INSERT INTO billing.invoice VALUES (7)",
        "INSERT INTO billing.note VALUES (7, 8)",
    ] {
        shop.run_on(0, statement).await?;
    }
    archive::mark(&shop.cluster).await?;
    let dump = shop.xenoncli(0, &["backup", "dump", "--table=billing.*", "--into=recovered"]).await?;
    let notes = String::from_utf8_lossy(&dump.stderr);
    ensure!(notes.contains("omits 1 foreign key(s) from billing.note"), "{notes}");
    import(shop, &dump.stdout, &[])?.success();

    shop.run_on(0, "DROP DATABASE billing").await?;
    shop.run_on(0, "DELETE FROM app.orders WHERE id IN (7, 8)").await?;
    shop.wait_for_count(0, "recovered.note", 1).await?;
    let own_keys = "information_schema.REFERENTIAL_CONSTRAINTS WHERE UNIQUE_CONSTRAINT_SCHEMA = 'recovered'";
    shop.wait_for_count(0, own_keys, 1).await
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_and_continues_a_store_of_the_previous_release() -> Result<()> {
    continue_store_of("previous", true).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_restores_and_continues_a_store_of_the_third_release() -> Result<()> {
    continue_store_of("third", false).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_restores_and_continues_a_store_of_the_fourth_release() -> Result<()> {
    continue_store_of("fourth", true).await
}

async fn continue_store_of(release: &str, records_time_zone: bool) -> Result<()> {
    let old = xenon_tests::earlier_release(release)?;
    let store = Store::directory()?.encrypted()?;
    let cluster = LocalCluster::create(Shop::options(mariadb_options(1)?, &store))?;
    cluster.start_agent_of(&old.xenon, 0)?;
    cluster.wait_for_agents(COMES_UP).await?;
    cluster.form().await?;
    archive::wait_for_first_backup(&cluster).await?;
    let mut shop = Shop { story: Story::without_clients(cluster)?, orders: Vec::new() };
    shop.run_on(0, "CREATE TABLE app.orders (id BIGINT UNSIGNED PRIMARY KEY)").await?;
    shop.add_orders().await?;
    archive::mark(&shop.cluster).await?;

    shop.cluster.stop_agent(0, HEALS)?;
    shop.cluster.start_agent(0)?;
    shop.add_orders().await?;
    archive::mark(&shop.cluster).await?;
    let catalog = Catalog::read(&shop.cluster).await?;
    ensure!(catalog.history == "1" && catalog.gaps.is_empty() && catalog.backups.len() == 1, "{catalog:?}");
    let dump = shop.xenoncli(0, &["backup", "dump", "--table=app.orders"]).await?;
    let notes = String::from_utf8_lossy(&dump.stderr);
    ensure!(notes.contains("assumes this host's time zone") != records_time_zone, "{notes}");
    ensure!(notes.contains("dumped 10 row(s)"), "{notes}");

    // A member that has not been upgraded yet still restores what the others store.
    archive::run::<Value>(&shop.cluster, 0, &["backup", "now"]).await?;
    let mut drill = assert_cmd::Command::new(&old.xenoncli);
    drill.arg("-c").arg(shop.cluster.node(0)?.config()).args(["backup", "drill"]).timeout(REBUILT).ok()?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_server_upgrade_begins_a_history_with_its_own_backup() -> Result<()> {
    let newer = Installation::at(&xenon_skip::require("newer-mariadb"))?;
    let store = Store::directory()?;
    let mut options: Options = mariadb_options(1)?;
    set(&mut options, "backup", "every", "30d");
    let older = options.base.dir.display().to_string();
    let mut shop = Shop::start(options, &store).await?;
    shop.add_orders().await?;
    shop.cluster.stop_agent(0, HEALS)?;
    let mysqld = shop.cluster.mysqld(0)?;
    shop.run_on(0, "SHUTDOWN").await?;
    shop.cluster.wait_until(HEALS, "the server exits", async || (!mysqld.is_alive()).then_some(())).await?;
    let newer = newer.dir.display().to_string();
    configure(&shop.cluster, "mysql.basedir", |_, _| newer.clone().into())?;
    let file = shop.cluster.node(0)?.defaults_file();
    fs::write(&file, fs::read_to_string(&file)?.replace(&older, &newer))?;
    shop.cluster.start_agent(0)?;

    let has_new_backup = |status: &xenon_api::NodeStatus| {
        status
            .backups
            .as_ref()
            .is_some_and(|store| store.follows_upgrade && store.history == "2" && store.current)
    };
    shop.wait_for_status(0, "the new series has a backup", has_new_backup).await?;
    shop.run_on(0, "CREATE TABLE app.vectors (id INT PRIMARY KEY, v VECTOR(2) NOT NULL)").await?;
    archive::mark(&shop.cluster).await?;
    shop.expect_restored(&[], &shop.orders).await?;
    shop.expect_refusal(
        0,
        &["backup", "drill", "--history=1", "--dry-run"],
        "restore it with a server of the series",
    )
    .await
}
