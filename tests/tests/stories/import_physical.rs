//! An import copies files where the source or the founder allows it, and rows otherwise.

use anyhow::{Context, Result, ensure};
use std::time::Duration;
use xenon_api::{CopyMethod, ImportStatus, JobState};
use xenon_testkit::{Account, Flavor, Sql, random_text};
use xenon_tests::import::{Conditions, Import};
use xenon_tests::{HEALS, create_on_hosts, options_of, xenoncli};

const CLONE_PLUGIN: &str = "plugin-load-add=mysql_clone.so";
/// XA transactions rule out a physical copy of the founder.
const CONDITIONS: Conditions = Conditions { round_trip: Duration::from_millis(20), has_xa: false };

/// Begins with a source that is large enough for a physical copy, and has an account and an event of its own.
fn importing(
    flavor: Flavor,
    nodes: usize,
    lines: &[&str],
    story: impl AsyncFnOnce(&mut Import, Account) -> Result<()> + Send,
) -> Result<()> {
    let options = options_of(flavor, nodes)?;
    let base = options.base.clone();
    let lines: Vec<String> = lines.iter().map(ToString::to_string).collect();
    create_on_hosts(options, async |cluster| {
        let mut import = Import::begin_under(cluster, &base, &lines, CONDITIONS).await?;
        import.workload.set_migrations(false);
        let account = Account { user: "shopper".to_owned(), password: random_text(20) };
        let mut source = import.source_admin().await?;
        for sql in [
            &format!("CREATE USER shopper IDENTIFIED BY '{}'", account.password),
            "GRANT SELECT, EVENT ON app.* TO shopper",
            "CREATE TABLE app.bulk (id INT AUTO_INCREMENT PRIMARY KEY, body MEDIUMTEXT)",
            "CREATE TABLE app.later LIKE app.bulk",
            "CREATE EVENT app.tick ON SCHEDULE AT NOW() + INTERVAL 1 DAY DO DELETE FROM app.later",
            "SET sql_log_bin = 0",
        ] {
            source.run(sql, HEALS).await?;
        }
        for _ in 0..80 {
            source.run("INSERT INTO app.bulk (body) VALUES (REPEAT('x', 1000000))", HEALS).await?;
        }
        source.rows::<mysql_async::Row>("ANALYZE TABLE app.bulk", HEALS).await?;
        drop(source);
        story(&mut import, account).await?;
        import.cluster.end()
    })
}

fn copies_by(method: CopyMethod) -> impl Fn(&ImportStatus) -> bool {
    move |import| import.method == Some(method) && import.bytes_done > 0
}

/// Returns the donor of a node's physical copy, which must have succeeded.
async fn donor_of(import: &Import, node: usize) -> Result<String> {
    let job = import.cluster.status(node).await?.job.unwrap_or_default();
    ensure!(job.state == JobState::Done && !job.lines.concat().contains("is kept"), "{job:#?}");
    Ok(job.donor.map(|id| id.to_string()).unwrap_or_default())
}

async fn event_state(server: &mut Sql) -> Result<String> {
    server.row("SELECT STATUS FROM information_schema.EVENTS WHERE EVENT_NAME = 'tick'", HEALS).await
}

async fn verify_and_cut_over(import: &mut Import, account: &Account) -> Result<()> {
    import.wait_until_following().await?;
    for node in import.cluster.nodes() {
        ensure!(event_state(&mut Sql::connect(&node, account).await?).await?.ends_with("SIDE_DISABLED"));
    }
    xenoncli(&import.cluster, 0, &["import", "verify"])?;
    import.cut_over().await?;
    let leader = import.cluster.wait_until_settled(HEALS).await?;
    import.wait_for(leader, "keeps the source current", |it| it.is_source_current).await?;
    ensure!(event_state(&mut import.cluster.admin(leader).await?).await? == "ENABLED");
    import.check_nodes().await.map(drop)
}

#[test]
fn mysql_is_cloned_in_spite_of_schema_changes() -> Result<()> {
    importing(Flavor::MySql, 2, &[CLONE_PLUGIN], async |import, account| {
        let mut source = import.source_admin().await?;
        // The copy must keep the node's own accounts, whether or not the source has them.
        let admin = import.cluster.accounts().admin.user;
        for node in 0..2 {
            let mut node = import.cluster.admin(node).await?;
            node.run("SET sql_log_bin = 0, GLOBAL super_read_only = OFF", HEALS).await?;
            node.run("CREATE USER monitor IDENTIFIED BY 'monitor'", HEALS).await?;
        }
        import.run_from_source("start", &["--no-wait", "--throttle", "16"])?;
        import.wait_for(0, "clones the source", copies_by(CopyMethod::Clone)).await?;
        let began = import.cluster.status(0).await?.job.map(|job| job.started_unix_ms);
        source.run("TRUNCATE app.later", HEALS).await?;
        source.run("RENAME TABLE app.bulk TO app.renamed", HEALS).await?;
        import.wait_for(1, "clones the founder", copies_by(CopyMethod::Clone)).await?;
        ensure!(
            import.cluster.status(0).await?.job.map(|job| job.started_unix_ms) == began,
            "it began again"
        );
        import.wait_until_following().await?;
        ensure!(donor_of(import, 1).await? == import.cluster.node(0)?.endpoint);
        ensure!(donor_of(import, 0).await? != import.cluster.node(1)?.endpoint);
        let query =
            format!("SELECT COUNT(*) FROM mysql.user WHERE User IN ('monitor', '{admin}', 'xenon_replay')");
        let on_source: u32 = source.row(&query, HEALS).await?;
        ensure!(import.cluster.admin(1).await?.row::<u32>(&query, HEALS).await? == on_source + 1);
        drop(source);
        verify_and_cut_over(import, &account).await
    })
}

#[test]
fn mariadb_streams_the_founders_files() -> Result<()> {
    importing(Flavor::MariaDb, 2, &[], async |import, account| {
        import.run_from_source("start", &[])?;
        ensure!(donor_of(import, 1).await? == import.cluster.node(0)?.endpoint);
        verify_and_cut_over(import, &account).await
    })
}

async fn break_connections_of_clone(import: &Import) -> Result<()> {
    let ports =
        "SELECT SUBSTRING_INDEX(HOST, ':', -1) FROM information_schema.PROCESSLIST WHERE COMMAND = 'clone'";
    let ports: Vec<u16> = import.source_admin().await?.rows(ports, HEALS).await?;
    ensure!(!ports.is_empty(), "no CLONE runs");
    let network = import.cluster.network().context("the cluster has no hosts")?;
    ports.into_iter().try_for_each(|port| network.reset_connection(port))
}

#[test]
fn nightly_a_clone_survives_an_abort_and_a_crash() -> Result<()> {
    importing(Flavor::MySql, 1, &[CLONE_PLUGIN], async |import, account| {
        let start = ["--no-wait", "--throttle", "8"];
        import.run_from_source("start", &start)?;
        import.wait_for(0, "clones the source", copies_by(CopyMethod::Clone)).await?;
        xenoncli(&import.cluster, 0, &["import", "abort", "--yes"])?;
        let status = import.cluster.status(0).await?;
        ensure!(status.job.is_some_and(|job| job.state == JobState::Cancelled), "the copy goes on");

        import.run_from_source("start", &start)?;
        import.wait_for(0, "clones the source", copies_by(CopyMethod::Clone)).await?;
        import.cluster.kill_node(0)?;
        import.cluster.start_agent(0)?;
        import.wait_for(0, "clones the source again", copies_by(CopyMethod::Clone)).await?;
        let began = import.cluster.status(0).await?.job.map(|job| job.started_unix_ms);
        break_connections_of_clone(import).await?;
        import.wait_until_following().await?;
        donor_of(import, 0).await?;
        ensure!(
            import.cluster.status(0).await?.job.map(|job| job.started_unix_ms) == began,
            "it began again"
        );
        verify_and_cut_over(import, &account).await
    })
}

/// CLONE requires the same character set on both servers.
#[test]
fn nightly_a_refused_clone_is_replaced_by_a_logical_copy() -> Result<()> {
    importing(Flavor::MySql, 1, &[CLONE_PLUGIN, "character-set-server=latin1"], async |import, account| {
        import.run_from_source("start", &["--accept", "character_set_server,collation_server"])?;
        let job = import.cluster.status(0).await?.job.unwrap_or_default();
        ensure!(job.state == JobState::Failed && job.last_error.contains("character_set_server"), "{job:#?}");
        verify_and_cut_over(import, &account).await
    })
}
