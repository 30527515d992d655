//! Servers that neither CLONE nor a backup tool can copy are rebuilt, backed up and restored under writes.

mod failures;
mod fixture;

use anyhow::{Result, ensure};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::os::unix::fs::symlink;
use std::time::Duration;
use xenon_backup::Manifest;
use xenon_testkit::{Flavor, Installation, Options};
use xenon_tests::{COMES_UP, HEALS, REBUILT, Story, options_of, options_of_release};

const WRITE_INTERVAL: Duration = Duration::from_millis(20);

async fn xenoncli(story: &Story, node: usize, words: &[&str]) -> Result<String> {
    let output = story.xenoncli(node, words).await?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    ensure!(output.status.success(), "{words:?}: {text}");
    Ok(text)
}

async fn under_writes<T>(story: &Story, primary: usize, work: impl Future<Output = Result<T>>) -> Result<T> {
    let is_done = Cell::new(false);
    let writer = async {
        let mut sql = story.cluster.admin(primary).await?;
        for n in (1..).take_while(|_| !is_done.get()) {
            fixture::write_round(&mut sql, n).await?;
            tokio::time::sleep(WRITE_INTERVAL).await;
        }
        Ok(())
    };
    Ok(tokio::try_join!(async { work.await.inspect(|_| is_done.set(true)) }, writer)?.0)
}

async fn assert_equal(story: &Story, primary: usize, replica: usize) -> Result<()> {
    const DISABLED: &str = "| SLAVESIDE_DISABLED |";
    let cluster = &story.cluster;
    let mut sql = cluster.admin(primary).await?;
    sql.run("CREATE TABLE app.barrier (id INT)", HEALS).await?;
    let applied =
        async || cluster.admin(replica).await.ok()?.run("SELECT * FROM app.barrier", HEALS).await.ok();
    cluster.wait_until(REBUILT, "the replica has applied all writes", applied).await?;
    // A restore disables events as on a replica, which the servers spell in two ways. That ALTER EVENT also changes the
    // last column, the event's originator.
    let respelled = |lines: BTreeSet<String>, state: &str| -> BTreeSet<String> {
        let respell = |line: String| match line.replace(state, DISABLED).rsplit_once('|') {
            Some((event, _)) if event.contains(DISABLED) => event.to_owned(),
            _ => line,
        };
        lines.into_iter().map(respell).collect()
    };
    let wanted = respelled(fixture::contents(sql).await?, "| ENABLED |");
    let found =
        respelled(fixture::contents(cluster.admin(replica).await?).await?, "| REPLICA_SIDE_DISABLED |");
    ensure!(
        wanted == found,
        "the contents differ: {:#?}",
        wanted.symmetric_difference(&found).collect::<Vec<_>>()
    );
    Ok(())
}

/// The replica is rebuilt from the primary, backed up and restored, so a defect of any step shows in its contents.
async fn rebuilds_backs_up_and_restores(mut options: Options) -> Result<()> {
    options.agent_keys.push(("raft".to_owned(), "election-timeout".to_owned(), 3_000.into()));
    let cluster = xenon_testkit::LocalCluster::create(options)?;
    let outside = |node: &xenon_testkit::Node| node.dir.join("outside");
    for node in cluster.nodes() {
        std::fs::create_dir(outside(&node))?;
        let text = std::fs::read_to_string(node.defaults_file())?;
        let text = format!("{text}\n[mysqld]\nloose-innodb-directories={}\n", outside(&node).display());
        std::fs::write(node.defaults_file(), text)?;
    }
    let primary = cluster.serve(COMES_UP).await?;
    let replica = 1 - primary;
    let story = Story::of(cluster).await?;
    let cluster = &story.cluster;
    fixture::create(cluster.admin(primary).await?).await?;
    let dry_run = xenoncli(&story, replica, &["mysql", "rebuildme", "--dry-run"]).await?;
    ensure!(dry_run.contains("by a logical copy"), "{dry_run}");
    // The nodes share a host, so each needs its own directory. The replica gets a stand-in with the same tablespace ID.
    let directories = [outside(&cluster.node(primary)?), outside(&cluster.node(replica)?)];
    let create = format!(
        "SET sql_log_bin = 0; CREATE TABLE app.outside (id INT) DATA DIRECTORY = '{}'; \
         INSERT INTO app.outside VALUES (7); FLUSH TABLES app.outside FOR EXPORT; UNLOCK TABLES; SET sql_log_bin = 1",
        directories[0].display()
    );
    cluster.admin(primary).await?.run(&create, HEALS).await?;
    let old_file = directories[1].join("outside.ibd");
    std::fs::copy(directories[0].join("app/outside.ibd"), &old_file)?;
    // A link file marks the stand-in as the replica's own.
    std::fs::write(cluster.node(replica)?.data().join("outside.isl"), old_file.display().to_string())?;

    let term = cluster.status(primary).await?.view_id;
    let backup = cluster.dir().join("backup");
    let path = backup.to_string_lossy();
    let copies = async {
        xenoncli(&story, replica, &["mysql", "rebuildme"]).await?;
        cluster.wait_all_following(1, REBUILT).await?;
        xenoncli(&story, replica, &["mysql", "backup", "--to", &path]).await
    };
    Box::pin(under_writes(&story, primary, copies)).await?;
    ensure!(!old_file.exists(), "the old external tablespace was not moved aside");
    let manifest: Manifest = serde_json::from_slice(&std::fs::read(backup.join("manifest.json"))?)?;
    ensure!((manifest.format, manifest.method.as_str()) == (1, "logical"), "{}", manifest.method);
    xenoncli(&story, replica, &["restore", "--force", "--from", &path]).await?;
    assert_equal(&story, primary, replica).await?;
    ensure!(cluster.status(primary).await?.view_id == term, "the copy caused an election");
    // The final check compares definitions, and only the primary's has the DATA DIRECTORY clause.
    cluster.admin(primary).await?.run("DROP TABLE app.outside", HEALS).await?;
    story.end(1, Vec::new()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_copies_mysql_with_myisam_tables() -> Result<()> {
    rebuilds_backs_up_and_restores(options_of(Flavor::MySql, 2)?).await
}

fn without_xtrabackup(nodes: usize) -> Result<Options> {
    let mut options = options_of_release("5.7.20", nodes)?;
    options.agent_keys.retain(|(_, key, _)| key != "xtrabackup-bindir");
    Ok(options)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_copies_mysql_5_7_without_xtrabackup() -> Result<()> {
    let options = without_xtrabackup(2)?;
    rebuilds_backs_up_and_restores(options).await
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_mariadb_without_its_backup_tool() -> Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    if std::env::split_paths(&path).any(|directory| directory.join("mariadb-backup").exists()) {
        xenon_skip::unsupported("mariadb-backup is on PATH");
        return Ok(());
    }
    let mut options = options_of(Flavor::MariaDb, 2)?;
    let base = tempfile::tempdir()?;
    std::fs::create_dir(base.path().join("bin"))?;
    for part in ["bin/mariadbd", "sbin", "lib", "share", "usr"] {
        symlink(options.base.dir.join(part), base.path().join(part))?;
    }
    options.base = Installation::of(Flavor::MariaDb, base.path())?;
    rebuilds_backs_up_and_restores(options).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_copies_mariadb_with_a_name_that_its_backup_tool_cannot_lock() -> Result<()> {
    let cluster = xenon_testkit::LocalCluster::create(options_of(Flavor::MariaDb, 2)?)?;
    let (story, primary) = Story::quiet_on(cluster).await?;
    let replica = 1 - primary;
    for (engine, is_logical) in [("InnoDB", false), ("MyISAM", true)] {
        let table = format!("app.`old``{engine}`");
        let create =
            format!("CREATE TABLE {table} (id INT) ENGINE = {engine}; INSERT INTO {table} VALUES (1)");
        story.cluster.admin(primary).await?.run(&create, HEALS).await?;
        story.wait_for_count(replica, &table, 1).await?;
        let backup = story.cluster.dir().join(engine);
        xenoncli(&story, replica, &["mysql", "backup", "--to", &backup.to_string_lossy()]).await?;
        let manifest: Manifest = serde_json::from_slice(&std::fs::read(backup.join("manifest.json"))?)?;
        ensure!((manifest.method == "logical") == is_logical, "{engine}: {}", manifest.method);
    }
    xenoncli(&story, replica, &["mysql", "rebuildme"]).await?;
    story.cluster.wait_all_following(1, REBUILT).await?;
    story.wait_for_count(replica, "app.`old``MyISAM`", 1).await?;
    story.cluster.end()
}

/// The primary's commits wait for the node that is being rebuilt, so there is no moment between two commits.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_copies_a_primary_whose_commits_wait() -> Result<()> {
    let options = without_xtrabackup(3)?;
    let (story, primary) = Story::begin_with(options, COMES_UP).await?;
    let (empty, lost) = ((primary + 1) % 3, (primary + 2) % 3);
    story.cluster.kill_node(empty)?;
    std::fs::remove_dir_all(story.cluster.node(empty)?.data())?;
    story.cluster.start_agent(empty)?;
    let hears = async || story.cluster.status(empty).await.ok()?.leader;
    story.cluster.wait_until(HEALS, "the empty node hears the leader", hears).await?;
    story.cluster.kill_node(lost)?;
    story.rebuilt(empty, REBUILT).await?;
    story.end(1, vec![lost]).await.map(drop)
}
