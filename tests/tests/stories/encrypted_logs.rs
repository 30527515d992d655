//! Logs that the agent cannot read from the disk: encrypted or damaged ones.

use anyhow::{Context, Result, ensure};
use std::io::Write;
use std::os::unix::fs::{FileExt, symlink};
use std::path::{Path, PathBuf};
use std::time::Instant;
use tempfile::TempDir;
use xenon_election::Rejoin;
use xenon_testkit::{Fault, FaultTarget, Flavor, Installation, LocalCluster, Options};
use xenon_tests::{HEALS, REBUILT, Story, options_of};

/// Enough transactions for more than one page of a listing.
const ROWS: u64 = 600;

/// The same server with a keyring, as it is installed: a manifest beside `mysqld`, its configuration among the plugins.
fn with_keyring(base: &Installation, dir: &Path) -> Result<Installation> {
    let (bin, lib) = (dir.join("bin"), dir.join("lib"));
    // Some look for plugins in the one, some in the other.
    let plugins = ["lib/plugin", "lib/mysql/plugin"].map(|below| (base.dir.join(below), dir.join(below)));
    std::fs::create_dir_all(&bin)?;
    let links = |from: &Path, to: &Path| -> Result<()> {
        for entry in std::fs::read_dir(from)? {
            let entry = entry?;
            let there = to.join(entry.file_name());
            if !there.exists() {
                symlink(entry.path(), there)?;
            }
        }
        Ok(())
    };
    // Not a link: it looks for its manifest where it really is.
    std::fs::copy(base.dir.join("bin/mysqld"), bin.join("mysqld"))?;
    std::fs::write(bin.join("mysqld.my"), r#"{"components":"file://component_keyring_file"}"#)?;
    // Each server's own is named in its data directory.
    let keyring = r#"{"read_local_config":true}"#;
    for (from, to) in plugins {
        std::fs::create_dir_all(&to)?;
        std::fs::write(to.join("component_keyring_file.cnf"), keyring)?;
        if from.is_dir() {
            links(&from, &to)?;
        }
    }
    links(&base.dir.join("bin"), &bin)?;
    links(&base.dir.join("lib"), &lib)?;
    links(&base.dir, dir)?;
    Installation::at(dir)
}

/// Creates a cluster with `binlog_encryption=ON`, and the directory of its programs. `None` without a keyring component.
pub(crate) fn encrypted_mysql(mut options: Options) -> Result<Option<(LocalCluster, TempDir)>> {
    let component = options.base.dir.join("lib/plugin/component_keyring_file.so");
    if !component.is_file() {
        xenon_skip::unsupported(format!("this server has no keyring: {}", component.display()));
        return Ok(None);
    }
    let dir = tempfile::tempdir()?;
    options.base = with_keyring(&options.base, dir.path())?;
    options.server_lines.push("binlog_encryption=ON".to_owned());
    let cluster = LocalCluster::create(options)?;
    for node in cluster.nodes() {
        let keyring =
            serde_json::json!({ "path": node.data().with_extension("keyring"), "read_only": false });
        std::fs::write(node.data().join("component_keyring_file.cnf"), keyring.to_string())?;
    }
    Ok(Some((cluster, dir)))
}

/// Creates a cluster with `encrypt_binlog=ON`, and the directory of its key.
pub(crate) fn encrypted_mariadb() -> Result<(LocalCluster, TempDir)> {
    encrypted_mariadb_with(options_of(Flavor::MariaDb, 3)?)
}

pub(crate) fn encrypted_mariadb_with(mut options: Options) -> Result<(LocalCluster, TempDir)> {
    let dir = tempfile::tempdir()?;
    let keys = dir.path().join("keys");
    std::fs::write(&keys, format!("1;{}\n", "5a".repeat(32)))?;
    options.server_lines.extend([
        "plugin_load_add=file_key_management".to_owned(),
        format!("file_key_management_filename={}", keys.display()),
        "encrypt_binlog=ON".to_owned(),
    ]);
    options.agent_keys.push(("raft".to_owned(), "purge-binlog-interval".to_owned(), 1_000.into()));
    Ok((LocalCluster::create(options)?, dir))
}

/// Starts the cluster with one row. Automatic rebuilds are off, so they cannot hide a failure.
async fn start(cluster: LocalCluster) -> Result<(Story, usize)> {
    let (story, leader) = Story::quiet_on(cluster).await?;
    story.rejoin(Rejoin::Ask).await?;
    story.insert_ids(leader, 0..1).await?;
    expect_rows_everywhere(&story, 1).await?;
    Ok((story, leader))
}

async fn expect_rows_everywhere(story: &Story, rows: u64) -> Result<()> {
    for node in 0..3 {
        story.wait_for_count(node, "app.t", rows).await?;
    }
    Ok(())
}

/// Stops all nodes when only `replica` has acknowledged the rows, and has applied none. Returns its newest relay log.
async fn crash_with_unapplied_rows(story: &Story, leader: usize, replica: usize) -> Result<PathBuf> {
    story.cluster.kill_node(3 - leader - replica)?;
    let mut lock = story.cluster.admin(replica).await?;
    lock.run("LOCK TABLES app.t READ", HEALS).await?;
    story.insert_ids(leader, 1..ROWS).await?;
    story.cluster.kill_node(replica)?;
    story.cluster.kill_node(leader)?;
    let data = story.cluster.node(replica)?.data();
    let index = std::fs::read_to_string(data.join("relay.index"))?;
    Ok(data.join(index.lines().last().context("the relay log index is empty")?))
}

#[tokio::test(flavor = "multi_thread")]
async fn mysql_replicas_take_over_after_a_flush_and_a_real_write_is_errant() -> Result<()> {
    let Some((cluster, _programs)) = encrypted_mysql(options_of(Flavor::MySql, 3)?)? else { return Ok(()) };
    let (story, leader) = start(cluster).await?;
    let warning = story.doctor_warning(leader, "binlog-encryption", HEALS).await?;
    ensure!(warning.contains("binlog_encryption is ON") && warning.contains("rewind"), "{warning}");
    for replica in [(leader + 1) % 3, (leader + 2) % 3] {
        story.run_on(replica, "FLUSH SLOW LOGS").await?;
    }
    story.cluster.kill_node(leader)?;
    let primary = story.cluster.wait_all_following(1, HEALS).await?.value;
    story.insert_ids(primary, 1..2).await?;

    let replica = 3 - leader - primary;
    story.wait_for_count(replica, "app.t", 2).await?;
    // The agent may close the server again between the two statements.
    let write = async || {
        story
            .run_on(replica, "SET GLOBAL super_read_only = 0; INSERT IGNORE INTO app.t VALUES (9)")
            .await
            .ok()
    };
    story.cluster.wait_until(HEALS, "a row is written on the replica", write).await?;
    let is_errant =
        async || story.cluster.status(replica).await.ok().filter(|status| status.errant.count() == 1);
    story.cluster.wait_until(HEALS, "only that row is errant", is_errant).await?;
    story.cluster.end()
}

/// The crashed server cannot vote from its encrypted files, so the election waits until its agent has restarted it.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_two_mysql_nodes_recover_from_a_crash_of_the_primary() -> Result<()> {
    let Some((cluster, _programs)) = encrypted_mysql(options_of(Flavor::MySql, 2)?)? else { return Ok(()) };
    let (story, leader) = Story::quiet_on(cluster).await?;
    story.rejoin(Rejoin::Ask).await?;
    let warning = story.doctor_warning(leader, "binlog-encryption", HEALS).await?;
    ensure!(warning.contains("vote"), "{warning}");
    story.insert_ids(leader, 0..5).await?;
    let starts = story.cluster.status(leader).await?.mysqld.starts;
    story.cluster.strike(Fault::Kill(leader, FaultTarget::Mysqld)).await?;
    story
        .wait_for_status(leader, "mysqld is restarted", |it| it.mysqld.starts > starts && it.mysql.alive)
        .await?;
    let primary = story.cluster.wait_all_following(1, HEALS).await?.value;
    story.insert_ids(primary, 5..6).await?;
    for node in 0..2 {
        story.wait_for_count(node, "app.t", 6).await?;
    }
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_replays_an_encrypted_relay_log_after_all_servers_crash() -> Result<()> {
    let (cluster, _keys) = encrypted_mariadb()?;
    let (story, leader) = start(cluster).await?;
    let (replica, away) = ((leader + 1) % 3, (leader + 2) % 3);
    let relay_log = crash_with_unapplied_rows(&story, leader, replica).await?;
    // A partly written event.
    std::fs::File::options().append(true).open(relay_log)?.write_all(&[7; 9])?;
    story.cluster.start_agent(replica)?;
    story.cluster.start_agent(away)?;
    story.wait_for_count(away, "app.t", ROWS).await?;
    story.cluster.start_agent(leader)?;
    let primary = story.cluster.wait_all_following(2, REBUILT).await?.value;
    let warning = story.doctor_warning(primary, "binlog-encryption", HEALS).await?;
    ensure!(warning.contains("encrypt_binlog is ON"), "{warning}");

    // The removal of a FLUSH and the purge read the binary log.
    story.run_on(away, "FLUSH PRIVILEGES").await?;
    story.insert_ids(primary, ROWS..ROWS + 5).await?;
    expect_rows_everywhere(&story, ROWS + 5).await?;
    for _ in 0..3 {
        story.run_on(primary, "FLUSH BINARY LOGS").await?;
    }
    story.event(primary, "binlog file(s) purged", Instant::now(), HEALS).await?;

    story.cluster.wait_for_successor(HEALS).await?;
    let switchover = story.xenoncli(primary, &["switchover", "--wait", "20"]).await?;
    ensure!(switchover.status.success(), "{switchover:?}");
    let primary = story.cluster.wait_all_following(2, HEALS).await?.value;
    story.insert_ids(primary, ROWS + 5..ROWS + 6).await?;
    expect_rows_everywhere(&story, ROWS + 6).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_with_a_damaged_relay_log_waits_for_the_node_that_has_its_rows() -> Result<()> {
    let (story, leader) = start(LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?).await?;
    let (replica, away) = ((leader + 1) % 3, (leader + 2) % 3);
    let relay_log = std::fs::File::options()
        .write(true)
        .open(crash_with_unapplied_rows(&story, leader, replica).await?)?;
    relay_log.write_all_at(&[0x55; 200], relay_log.metadata()?.len() / 2)?;
    story.cluster.start_agent(replica)?;
    story.cluster.start_agent(away)?;
    story.event(replica, "unreadable relay logs", Instant::now(), REBUILT).await?;
    story.event(away, "must come back, too", Instant::now(), HEALS).await?;
    story.cluster.start_agent(leader)?;
    expect_rows_everywhere(&story, ROWS).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    story.cluster.end()
}
