//! The manual's commands for importing a dump, run with the real client programs.

use anyhow::{Context, Result, ensure};
use assert_cmd::Command;
use xenon_testkit::{Flavor, LocalCluster};
use xenon_tests::{COMES_UP, HEALS, REBUILT, STATEMENT_TIMEOUT, Story, options_of};

const WITHOUT_GTIDS: &str = " --set-gtid-purged=OFF";
const SHOP: &str = "CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY); \
    INSERT INTO shop.orders VALUES (1), (2), (3); CREATE PROCEDURE shop.report() SELECT 1; \
    CREATE EVENT shop.daily ON SCHEDULE EVERY 1 DAY DO SELECT 1";
const CONTENTS: &str = "SELECT (SELECT COUNT(*) FROM shop.orders), \
    (SELECT COUNT(*) FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = 'shop'), \
    (SELECT COUNT(*) FROM information_schema.EVENTS WHERE EVENT_SCHEMA = 'shop')";

/// Returns the command of a step in the manual's section on imports.
fn manual_step(step: &str) -> Result<String> {
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/migrate/move-in.md"))?;
    let command = page.lines().find_map(|line| line.strip_prefix(step)?.split('`').nth(1));
    command.map(str::to_owned).with_context(|| format!("move-in.md has no step {step}"))
}

/// A cluster, and a server outside of it that has the database `shop`.
struct Import {
    story: Story,
    primary: usize,
    source: LocalCluster,
}

impl Import {
    async fn begin(flavor: Flavor) -> Result<Self> {
        let source = LocalCluster::create(options_of(flavor, 1)?)?;
        let cluster = Story::begin_with(options_of(flavor, 3)?, COMES_UP);
        let (_, (story, primary)) = tokio::try_join!(source.serve(COMES_UP), cluster)?;
        source.admin(0).await?.run(SHOP, STATEMENT_TIMEOUT).await?;
        Ok(Self { story, primary, source })
    }

    /// Runs `dump` against the source, and the manual's load command against the primary.
    fn run(&self, dump: &str) -> Result<()> {
        let load = manual_step("2. Load:")?;
        for (command, host, node) in [
            (dump, "OLD_SERVER", self.source.node(0)?),
            (load.as_str(), "PRIMARY", self.story.cluster.node(self.primary)?),
        ] {
            let (program, arguments) = command.split_once(' ').context("a command with arguments")?;
            let arguments = arguments.replace(host, &node.address.to_string());
            let output = Command::new("sh")
                .args(["-c", &format!(r#"exec "$0" --defaults-file="$1" {arguments}"#)])
                .args([self.source.base().client(program), node.admin_login()])
                .current_dir(self.source.dir())
                .timeout(HEALS)
                .output()?;
            ensure!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
        }
        Ok(())
    }

    /// Waits until every node has the orders, the procedure and the event. Returns the number of nodes that began a rebuild.
    async fn wait_on_all_nodes(&self, orders: u64) -> Result<usize> {
        let cluster = &self.story.cluster;
        let mut rebuilt = 0;
        for node in 0..3 {
            let has_all = async || {
                let contents: (u64, u64, u64) =
                    cluster.admin(node).await.ok()?.row(CONTENTS, STATEMENT_TIMEOUT).await.ok()?;
                (contents == (orders, 1, 1)).then_some(())
            };
            cluster.wait_until(REBUILT, &format!("node{} has the imported data", node + 1), has_all).await?;
            rebuilt += usize::from(cluster.status(node).await?.job.is_some());
        }
        Ok(rebuilt)
    }

    async fn end(self) -> Result<()> {
        self.source.end()?;
        self.story.end(2, Vec::new()).await.map(drop)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mysqldump_files_reach_every_node() -> Result<()> {
    let import = Import::begin(Flavor::MySql).await?;
    let dump = manual_step("1. Dump:")?;
    import.run(&dump)?;
    ensure!(import.wait_on_all_nodes(3).await? == 0, "a dump without GTIDs caused a rebuild");

    // A default dump bypasses the binary log. MySQL 5.7 refuses it on a server that has GTIDs.
    if !import.source.base().is_57() {
        import.source.admin(0).await?.run("INSERT INTO shop.orders VALUES (4)", STATEMENT_TIMEOUT).await?;
        import.run(&dump.replace(WITHOUT_GTIDS, ""))?;
        ensure!(import.wait_on_all_nodes(4).await? == 2, "exactly the two replicas must be rebuilt");
    }
    import.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_dump_file_reaches_every_node() -> Result<()> {
    let import = Import::begin(Flavor::MariaDb).await?;
    import.run(&manual_step("1. Dump:")?.replace(WITHOUT_GTIDS, ""))?;
    ensure!(import.wait_on_all_nodes(3).await? == 0, "the dump caused a rebuild");
    import.end().await
}
