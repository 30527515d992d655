//! An imported table has its triggers from the moment at which applications can reach it.

use super::import;
use super::shop::Shop;
use anyhow::{Context, Result, ensure};
use xenon_testkit::Flavor;
use xenon_tests::archive::{self, Store};
use xenon_tests::options_of;

/// The statements are in Latin-1. Only both triggers in the right order turn 5 into 11.
const SCHEMA: &[u8] = b"USE app; CREATE TABLE `gr\xf6\xdfe` (id INT PRIMARY KEY); INSERT INTO `gr\xf6\xdfe` VALUES (1); \
    CREATE TRIGGER app.a BEFORE INSERT ON app.`gr\xf6\xdfe` FOR EACH ROW SET NEW.id = NEW.id + CHAR_LENGTH('\xe4'); \
    CREATE TRIGGER b BEFORE INSERT ON `gr\xf6\xdfe` FOR EACH ROW PRECEDES a SET NEW.id = NEW.id * 2;";
const LATIN_1: &str = "--default-character-set=latin1";

async fn imported_table_appears_with_its_triggers(flavor: Flavor) -> Result<()> {
    let store = Store::directory()?;
    let shop = Shop::start(options_of(flavor, 1)?, &store).await?;
    import(&shop, SCHEMA, &[LATIN_1])?.success();
    archive::mark(&shop.cluster).await?;
    let dump = shop.xenoncli(0, &["backup", "dump", "--table=app.größe"]).await?;
    ensure!(dump.status.success(), "{}", String::from_utf8_lossy(&dump.stderr));

    let lines: Vec<&[u8]> = dump.stdout.split_inclusive(|byte| *byte == b'\n').collect();
    let rename = lines.iter().position(|line| line.starts_with(b"RENAME TABLE")).context("the rename")?;
    let until_visible = lines[..=rename].concat();
    for script in [&until_visible, &dump.stdout] {
        shop.run_on(0, "DROP TABLE app.größe").await?;
        import(&shop, script, &[])?.success();
        shop.run_on(0, "INSERT INTO app.größe VALUES (5)").await?;
        shop.wait_for_count(0, "app.größe WHERE id IN (1, 11)", 2).await?;
    }
    if flavor == Flavor::MariaDb {
        let shown = import(&shop, b"SHOW CREATE TRIGGER app.a", &["--default-character-set=utf8mb4"])?;
        let definition = String::from_utf8_lossy(&shown.get_output().stdout);
        ensure!(definition.contains("größe"), "{definition}");
    }

    // The renamed table keeps the triggers, so the import cannot create them.
    shop.run_on(0, "RENAME TABLE app.größe TO app.aside").await?;
    let _ = import(&shop, &dump.stdout, &["--force"])?;
    shop.wait_for_count(0, "information_schema.TABLES WHERE TABLE_NAME = 'größe'", 0).await?;
    shop.wait_for_count(0, "information_schema.TRIGGERS WHERE EVENT_OBJECT_TABLE = 'aside'", 2).await
}

#[tokio::test(flavor = "multi_thread")]
async fn imported_table_appears_with_its_triggers_on_mariadb() -> Result<()> {
    Box::pin(imported_table_appears_with_its_triggers(Flavor::MariaDb)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_imported_table_appears_with_its_triggers_on_mysql() -> Result<()> {
    Box::pin(imported_table_appears_with_its_triggers(Flavor::MySql)).await
}
