//! Rebuild, backup and restore of encrypted servers that keep their engine files in separate directories.

use crate::encrypted_logs::encrypted_mysql;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;
use xenon_api::{Finding, Level};
use xenon_backup::Manifest;
use xenon_election::Rejoin;
use xenon_testkit::{Flavor, LocalCluster, Node};
use xenon_tests::{HEALS, REBUILT, Story, options_of, options_of_release};

/// Each node's key file, relative to its data directory.
const KEY_FILE: &str = "#keys/ring";

struct Scenario {
    story: Story,
    leader: usize,
    /// The replica that is backed up.
    source: usize,
    /// The replica whose data is replaced.
    target: usize,
    redo_disk: TempDir,
}

fn add_option(node: &Node, line: &str) -> Result<()> {
    let mut file = std::fs::File::options().append(true).open(node.defaults_file())?;
    Ok(writeln!(file, "\n[mysqld]\n{line}")?)
}

/// Sets a directory option, and moves the files with these prefixes there.
fn relocate(node: &Node, option: &str, directory: &Path, prefixes: &[&str]) -> Result<()> {
    let to = node.data().join(directory);
    std::fs::create_dir_all(&to)?;
    for entry in std::fs::read_dir(node.data())?.flatten() {
        if prefixes.iter().any(|prefix| entry.file_name().to_string_lossy().starts_with(prefix)) {
            ensure!(Command::new("mv").arg(entry.path()).arg(&to).status()?.success());
        }
    }
    add_option(node, &format!("{option}=\"{}\"", directory.display()))
}

fn read_json(path: &Path) -> Result<Value> {
    Ok(serde_json::from_slice(&std::fs::read(path)?)?)
}

impl Scenario {
    /// Starts the cluster with its redo logs on another file system, and with one encrypted table.
    async fn start(cluster: LocalCluster, encryption: &str) -> Result<Self> {
        let in_memory = cluster.dir().starts_with("/dev/shm");
        let redo_disk = tempfile::tempdir_in(if in_memory { "/tmp" } else { "/dev/shm" })?;
        for node in cluster.nodes() {
            std::fs::create_dir_all(node.data().join("#keys"))?;
            let (redo, innodb) = (redo_disk.path().join(&node.name), node.dir.join("innodb"));
            relocate(&node, "innodb_log_group_home_dir", &redo, &["#innodb_redo", "ib_logfile"])?;
            relocate(&node, "innodb_undo_directory", &innodb, &["undo"])?;
            relocate(&node, "innodb_data_home_dir", &innodb, &["ibdata", "#ib_"])?;
            if cluster.base().flavor == Flavor::MariaDb {
                relocate(&node, "aria_log_dir_path", &node.data().join("#aria"), &["aria_log"])?;
            }
            std::fs::create_dir_all(node.dir.join("binlog"))?;
            add_option(&node, "log-bin=../binlog/mysql-bin")?;
        }
        let (story, leader) = Story::quiet_on(cluster).await?;
        story.rejoin(Rejoin::Ask).await?;
        story.run_on(leader, &format!("CREATE TABLE app.t (id INT PRIMARY KEY) {encryption}")).await?;
        let scenario = Self { story, leader, source: (leader + 1) % 3, target: (leader + 2) % 3, redo_disk };
        scenario.replicate_row(1).await?;
        Ok(scenario)
    }

    async fn replicate_row(&self, id: u64) -> Result<()> {
        self.story.insert_ids(self.leader, id..id + 1).await?;
        self.story.wait_for_count(self.source, "app.t", id).await?;
        self.story.wait_for_count(self.target, "app.t", id).await?;
        self.story.cluster.wait_all_following(2, HEALS).await.map(drop)
    }

    fn key_file(&self, node: usize) -> Result<PathBuf> {
        Ok(self.story.cluster.node(node)?.data().join(KEY_FILE))
    }

    /// Runs `xenoncli`, which must succeed, and returns its output.
    async fn run(&self, node: usize, words: &[&str]) -> Result<String> {
        let output = self.story.xenoncli(node, words).await?;
        ensure!(output.status.success(), "{words:?}\n{}", self.story.cluster.diagnostics().await);
        Ok(String::from_utf8([output.stderr, output.stdout].concat())?)
    }

    /// Makes a backup. Returns the `--from` argument and the keys, which it removes as if the manifest were older.
    async fn back_up(&self) -> Result<(String, Vec<String>)> {
        let backup = self.story.cluster.dir().join("backup");
        self.run(self.source, &["mysql", "backup", &format!("--to={}", backup.display())]).await?;
        let mut manifest: Manifest = serde_json::from_value(read_json(&backup.join("manifest.json"))?)?;
        ensure!(!manifest.files.iter().any(|file| file.path.ends_with(".cnf") || file.path == KEY_FILE));
        let keys = std::mem::take(&mut manifest.keys);
        std::fs::write(backup.join("manifest.json"), serde_json::to_vec(&manifest)?)?;
        let sum = Command::new("sha256sum").arg("manifest.json").current_dir(&backup).output()?;
        std::fs::write(backup.join("manifest.json.sha256"), sum.stdout)?;
        Ok((format!("--from={}", backup.display()), keys))
    }

    async fn expect_refusal(&self, from: &str, keys: &[String]) -> Result<()> {
        let server = self.story.cluster.mysqld(self.target)?;
        let output = self.story.xenoncli(self.target, &["restore", from, "--force"]).await?;
        let expected = format!("needs the encryption key(s) {},", keys.join(", "));
        ensure!(!output.status.success() && String::from_utf8(output.stderr)?.contains(&expected));
        ensure!(server.is_alive(), "the refused restore stopped mysqld");
        let work = self.story.cluster.node(self.target)?.data().with_extension("xenon-rebuild");
        let removed = async || (!work.exists()).then_some(());
        self.story.cluster.wait_until(HEALS, "the refused copy is removed", removed).await.map(drop)
    }

    async fn expect_doctor_to_pass(&self) -> Result<()> {
        let passes = async || {
            let output = self.story.xenoncli(self.leader, &["doctor", "-o", "json"]).await.ok()?;
            let mut json: Value = serde_json::from_slice(&output.stdout).ok()?;
            let findings: Vec<Finding> = serde_json::from_value(json["findings"].take()).ok()?;
            let passed =
                |it: &&Finding| it.level == Level::Ok && ["rebuild", "backup"].contains(&it.check.as_str());
            let misses_directory = findings.iter().any(|it| it.text.contains("No such file"));
            (findings.iter().filter(passed).count() == 6 && !misses_directory).then_some(())
        };
        self.story
            .cluster
            .wait_until(REBUILT, "doctor passes both preflights on all nodes", passes)
            .await
            .map(drop)
    }

    /// Damages the target so that a scratch server must receive the copy, and rebuilds it.
    async fn rebuild_without_undo_logs(&self) -> Result<String> {
        let cluster = &self.story.cluster;
        cluster.kill_node(self.target)?;
        let directory = cluster.node(self.target)?.dir.join("innodb");
        std::fs::remove_dir_all(&directory)?;
        std::fs::create_dir(&directory)?;
        cluster.start_agent(self.target)?;
        cluster.wait_for_agents(HEALS).await?;
        self.run(self.target, &["mysql", "rebuildme"]).await
    }
}

/// Starts MySQL with the keyring component's manifest, configuration and keys in each data directory.
async fn with_component() -> Result<Option<(TempDir, Scenario)>> {
    let Some((cluster, programs)) = encrypted_mysql(options_of(Flavor::MySql, 3)?)? else { return Ok(None) };
    let manifest = programs.path().join("bin/mysqld.my");
    for node in cluster.nodes() {
        std::fs::copy(&manifest, node.data().join("mysqld.my"))?;
        let config = serde_json::json!({ "path": node.data().join(KEY_FILE), "read_only": false });
        std::fs::write(node.data().join("component_keyring_file.cnf"), config.to_string())?;
        add_option(&node, "innodb_redo_log_encrypt=ON")?;
    }
    std::fs::write(manifest, r#"{"read_local_manifest":true}"#)?;
    Ok(Some((programs, Scenario::start(cluster, "ENCRYPTION='Y'").await?)))
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mysql_is_rebuilt_and_restored_only_with_the_keys() -> Result<()> {
    let Some((_programs, it)) = with_component().await? else { return Ok(()) };
    it.expect_doctor_to_pass().await?;
    let (from, keys) = it.back_up().await?;
    it.expect_refusal(&from, &keys).await?;

    // Encrypted binary logs cannot be quarantined.
    let said = it.run(it.target, &["mysql", "rebuildme"]).await?;
    ensure!(said.contains("is kept") && !said.contains("is removed"));
    it.replicate_row(2).await?;

    // The listed keys suffice.
    let (source, mut target) = (read_json(&it.key_file(it.source)?)?, read_json(&it.key_file(it.target)?)?);
    let all = source["elements"].as_array().context("keys")?;
    let needed = all.iter().filter(|key| keys.iter().any(|name| key["data_id"] == *name));
    target["elements"].as_array_mut().context("keys")?.extend(needed.cloned());
    std::fs::write(it.key_file(it.target)?, target.to_string())?;
    it.run(it.target, &["restore", &from, "--force"]).await?;
    it.replicate_row(3).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mysql_with_a_keyring_component_survives_a_lost_undo_disk() -> Result<()> {
    let Some((_programs, it)) = with_component().await? else { return Ok(()) };
    it.rebuild_without_undo_logs().await?;
    it.replicate_row(2).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mysql_with_a_keyring_plugin_is_rebuilt_and_restored() -> Result<()> {
    let options = options_of_release("8.0.20", 3)?;
    let cluster = LocalCluster::create(options)?;
    for node in cluster.nodes() {
        add_option(&node, "early-plugin-load=keyring_file.so")?;
        add_option(&node, &format!("keyring_file_data=\"{}\"", node.data().join(KEY_FILE).display()))?;
    }
    let it = Scenario::start(cluster, "ENCRYPTION='Y'").await?;
    let (from, keys) = it.back_up().await?;
    it.expect_refusal(&from, &keys).await?;
    it.rebuild_without_undo_logs().await?;
    it.replicate_row(2).await?;
    std::fs::copy(it.key_file(it.source)?, it.key_file(it.target)?)?;
    it.run(it.target, &["restore", &from, "--force"]).await?;
    it.replicate_row(3).await
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_is_rebuilt_and_restored_only_with_the_keys() -> Result<()> {
    let key_file = |byte: &str| format!("1;{}\n7;{}\n", "5a".repeat(32), byte.repeat(32));
    let cluster = LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?;
    for node in cluster.nodes() {
        std::fs::create_dir(node.data().join("#keys"))?;
        std::fs::write(node.data().join(KEY_FILE), key_file("07"))?;
        add_option(&node, "plugin_load_add=file_key_management\ninnodb_encrypt_log=ON")?;
        add_option(&node, &format!("file_key_management_filename=\"{KEY_FILE}\""))?;
    }
    let it = Scenario::start(cluster, "ENCRYPTED=YES ENCRYPTION_KEY_ID=7").await?;
    it.expect_doctor_to_pass().await?;
    it.run(it.target, &["mysql", "rebuildme"]).await?;
    let node = it.story.cluster.node(it.target)?;
    let left: Vec<_> =
        std::fs::read_dir(it.redo_disk.path().join(&node.name))?.flatten().map(|it| it.file_name()).collect();
    ensure!(left == ["ib_logfile0"] && !node.data().join("ib_logfile0").exists(), "{left:?}");
    it.replicate_row(2).await?;

    let (from, keys) = it.back_up().await?;
    ensure!(keys == ["7"], "{keys:?}");
    std::fs::write(it.key_file(it.target)?, key_file("ff"))?;
    it.expect_refusal(&from, &keys).await?;
    std::fs::write(it.key_file(it.target)?, key_file("07"))?;
    it.run(it.target, &["restore", &from, "--force"]).await?;
    it.replicate_row(3).await?;

    // `doctor` and the rebuild report the same obstacle.
    add_option(&node, "innodb_undo_directory=../missing")?;
    let obstacle = format!("cannot write to {}", node.dir.canonicalize()?.join("missing").display());
    it.story.doctor_error(it.target, &obstacle, HEALS).await?;
    let refused = it.story.xenoncli(it.target, &["mysql", "rebuildme"]).await?;
    ensure!(String::from_utf8(refused.stderr)?.contains(&obstacle));
    Ok(())
}
