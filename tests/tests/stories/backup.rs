//! Backup and restore with CLONE: verification, refusals, cancellation and crashes.

use anyhow::{Context, Result, anyhow, ensure};
use rustix::process::{Pid, Signal, kill_process};
use std::path::{Path, PathBuf};
use std::process::Command;
use xenon_api::{JobKind, JobPhase, JobState, Request};
use xenon_backup::Manifest;
use xenon_election::Standing;
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, Story};

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// `xenoncli` refuses or fails, and says why.
async fn refused(story: &Story, node: usize, words: &[&str], says: &str) -> Result<()> {
    let output = story.xenoncli(node, words).await?;
    let said = text(&output.stderr);
    ensure!(output.status.code() == Some(1) && said.contains(says), "{words:?} should say {says:?}");
    Ok(())
}

async fn run_cli(story: &Story, node: usize, words: &[&str]) -> Result<String> {
    let output = story.xenoncli(node, words).await?;
    if !output.status.success() {
        return Err(anyhow!("{words:?}\n{}", story.cluster.diagnostics().await));
    }
    Ok(text(&output.stdout))
}

fn copy_dir(from: &Path, to: &Path) -> Result<()> {
    let done = Command::new("cp").arg("-a").arg(from).arg(to).status()?;
    ensure!(done.success(), "cp -a");
    Ok(())
}

/// Edits the manifest and updates its checksum.
fn edit_manifest(backup: &Path, from: &str, to: &str) -> Result<()> {
    let path = backup.join("manifest.json");
    let before = std::fs::read_to_string(&path)?;
    ensure!(before.contains(from), "{from} is in the manifest");
    std::fs::write(&path, before.replace(from, to))?;
    let sum = Command::new("sha256sum").arg("manifest.json").current_dir(backup).output()?;
    std::fs::write(backup.join("manifest.json.sha256"), sum.stdout)?;
    Ok(())
}

/// Begins a new binary log: its name.
async fn rotate_binlog(story: &Story, node: usize) -> Result<String> {
    let mut sql = story.cluster.admin(node).await?;
    sql.run("FLUSH BINARY LOGS", STATEMENT_TIMEOUT).await?;
    let files: Vec<(String, u64, String)> = sql.rows("SHOW BINARY LOGS", STATEMENT_TIMEOUT).await?;
    files.last().map(|(name, _, _)| name.clone()).context("a binary log")
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_node_joins_cluster() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let node = (leader + 1) % 3;
    let dir = tempfile::tempdir()?;
    let backups = std::fs::canonicalize(dir.path())?;
    let (one, two) = (backups.join("one"), backups.join("two"));
    let to = |dir: &Path| format!("--to={}", dir.display());
    let from = |dir: &Path| format!("--from={}", dir.display());

    // Invalid destinations are refused before the backup starts.
    let inside = story.cluster.node(node)?.data().join("b");
    for (words, says) in [
        (to(&backups.join("no/such")), "make it first"),
        (to(&inside), "inside the data directory"),
        (to(story.cluster.dir()), "not empty"),
    ] {
        refused(&story, node, &["mysql", "backup", &words], says).await?;
    }
    refused(&story, node, &["mysql", "cancelbackup"], "no backup").await?;
    story.wait_for_writes().await?;

    let mut logs = Vec::new();
    for index in 0..3 {
        logs.push(rotate_binlog(&story, index).await?);
    }
    let before = story.cluster.status(leader).await?.mysql.executed;
    story
        .cluster
        .wait_until(HEALS, "the replica has applied it", async || {
            let status = story.cluster.status(node).await.ok()?;
            status.mysql.executed.contains_set(&before).then_some(())
        })
        .await?;
    let said = run_cli(&story, node, &["mysql", "backup", &to(&one)]).await?;
    ensure!(said.contains("verified"), "{said}");
    let manifest: Manifest = serde_json::from_slice(&std::fs::read(one.join("manifest.json"))?)?;
    ensure!(manifest.gtid_executed.contains_set(&before), "what was there before is in it");
    ensure!(manifest.files.iter().any(|file| file.path.starts_with("app/")), "{manifest:?}");
    ensure!(!manifest.files.iter().any(|file| file.path.contains("auto.cnf") || file.path.ends_with(".pem")));
    ensure!(Some(manifest.server_uuid) == story.cluster.status(node).await?.mysql.server_uuid);
    let names: Vec<_> = std::fs::read_dir(&backups)?.flatten().map(|entry| entry.file_name()).collect();
    ensure!(names == ["one"], "nothing else is left: {names:?}");
    let inside: Vec<_> = std::fs::read_dir(&one)?.flatten().map(|entry| entry.file_name()).collect();
    ensure!(inside.len() == 3, "{inside:?}");
    let checked =
        Command::new("sha256sum").args(["-c", "manifest.json.sha256"]).current_dir(&one).status()?;
    ensure!(checked.success(), "sha256sum reads it, too");
    story.wait_for_writes().await?;
    // As a nightly job does: the new one takes the old one's place, and leaves nothing behind.
    run_cli(&story, node, &["mysql", "backup", &to(&one)]).await?;
    let newer: Manifest = serde_json::from_slice(&std::fs::read(one.join("manifest.json"))?)?;
    ensure!(newer.started_unix_ms > manifest.ended_unix_ms, "{newer:?}");
    let manifest = newer;
    ensure!(std::fs::read_dir(&backups)?.count() == 1 && std::fs::read_dir(&one)?.count() == 3);
    std::fs::write(one.join("notes"), "whose are they?")?;
    refused(&story, node, &["mysql", "backup", &to(&one)], "notes").await?;
    std::fs::remove_file(one.join("notes"))?;
    // Nobody can join by replication alone any more.
    for (index, log) in logs.iter().enumerate() {
        story
            .cluster
            .admin(index)
            .await?
            .run(&format!("PURGE BINARY LOGS TO '{log}'"), STATEMENT_TIMEOUT)
            .await?;
    }

    // A restore is refused on the leader, and over existing data without --force.
    refused(&story, leader, &["restore", &from(&one)], "this node leads").await?;
    refused(&story, node, &["restore", &from(&one)], "data of its own").await?;
    let fourth = story.cluster.add_node()?;
    story.cluster.start_agent(fourth)?;
    story.cluster.wait_for_agents(HEALS).await?;
    story
        .cluster
        .wait_until(HEALS, "the fourth server answers", async || {
            story.cluster.status(fourth).await.ok()?.mysql.alive.then_some(())
        })
        .await?;
    let fresh = story.cluster.status(fourth).await?.mysql.server_uuid;
    refused(&story, fourth, &["restore", &from(&backups)], "not a complete Xenon backup").await?;
    // One bit of a table's file.
    copy_dir(&one, &two)?;
    let table = manifest.files.iter().find(|file| file.path.starts_with("app/")).context("a table")?;
    let path = two.join("data").join(&table.path);
    let mut bytes = std::fs::read(&path)?;
    let middle = bytes.len() / 2;
    *bytes.get_mut(middle).context("a byte")? ^= 1;
    std::fs::write(&path, bytes)?;
    refused(&story, fourth, &["restore", &from(&two)], "SHA-256").await?;
    std::fs::remove_file(&path)?;
    refused(&story, fourth, &["restore", &from(&two)], "missing").await?;
    // The backup claims an incompatible server version.
    edit_manifest(&two, &manifest.server_version, "9.99.1")?;
    copy_dir(&one.join("data").join(&table.path), &path)?;
    refused(&story, fourth, &["restore", &from(&two)], "9.99.1").await?;
    let untouched = story.cluster.status(fourth).await?;
    ensure!(untouched.mysql.server_uuid == fresh && untouched.mysql.alive, "its own data is untouched");

    let said = run_cli(&story, fourth, &["restore", &from(&one)]).await?;
    ensure!(said.contains("restored from the backup"), "{said}");
    let restored = story
        .cluster
        .wait_until(HEALS, "it serves the backup's data", async || {
            let status = story.cluster.status(fourth).await.ok()?;
            (status.mysql.alive && !status.mysql.executed.is_empty()).then_some(status)
        })
        .await?
        .value;
    let (executed, expected) = (&restored.mysql.executed, &manifest.gtid_executed);
    ensure!(executed == expected, "{executed} instead of {expected}");
    ensure!(restored.mysql.server_uuid != fresh && restored.mysql.server_uuid != Some(manifest.server_uuid));
    ensure!(restored.job.is_some_and(|job| job.kind == JobKind::Restore && job.state == JobState::Done));
    // It joins, and gets what came later by replication.
    let id = story.cluster.node(fourth)?.id();
    story.ask_leader(Request::ClusterAdd { nodes: vec![id.clone()], idle: false }).await?;
    story
        .cluster
        .wait_until(HEALS, "the restored node votes", async || {
            let status = story.cluster.status(leader).await.ok()?;
            let votes = |standing| matches!(standing, Standing::Voter);
            status.members.iter().any(|member| member.id == id && votes(member.standing)).then_some(())
        })
        .await?;
    story.wait_for_writes().await?;
    story.cluster.wait_all_following(3, HEALS).await?;
    let job = story.cluster.status(fourth).await?.job;
    ensure!(job.is_some_and(|job| job.kind == JobKind::Restore), "it was not rebuilt from another node");
    // The restored node can be a donor.
    story.wait_for_count(fourth, "information_schema.plugins WHERE plugin_name = 'clone'", 1).await?;

    // Removed, it follows nobody; a restore there ends all the same.
    run_cli(&story, leader, &["cluster", "remove", id.as_str()]).await?;
    let said = run_cli(&story, fourth, &["restore", &from(&one), "--force"]).await?;
    ensure!(said.contains("restored from the backup"), "{said}");
    run_cli(&story, leader, &["cluster", "add", id.as_str()]).await?;
    story.end(3, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_aborted_backup_is_removed_and_restore_needs_force() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let (node, third) = ((leader + 1) % 3, (leader + 2) % 3);
    let dir = tempfile::tempdir()?;
    let backups = std::fs::canonicalize(dir.path())?;
    let (good, slow) = (backups.join("good"), backups.join("slow"));
    let to = |dir: &Path| format!("--to={}", dir.display());
    let left = || -> Result<Vec<PathBuf>> {
        Ok(std::fs::read_dir(&backups)?.flatten().map(|entry| entry.path()).collect())
    };
    let copies = async || {
        story
            .job(node, "the backup copies", HEALS, |job| {
                job.kind == JobKind::Backup && job.is_active() && job.phase == JobPhase::Copy
            })
            .await
    };

    // Enough that a copy takes its time.
    let mut sql = story.cluster.admin(leader).await?;
    sql.run("CREATE TABLE app.large (id INT AUTO_INCREMENT PRIMARY KEY, b LONGBLOB)", STATEMENT_TIMEOUT)
        .await?;
    for _ in 0..8 {
        sql.run("INSERT INTO app.large (b) VALUES (REPEAT(RANDOM_BYTES(1024), 8192))", STATEMENT_TIMEOUT)
            .await?;
    }
    story.cluster.wait_all_following(2, HEALS).await?;
    let large = story.cluster.status(leader).await?.mysql.executed;
    story
        .cluster
        .wait_until(HEALS, "the replica has it", async || {
            story.cluster.status(node).await.ok()?.mysql.executed.contains_set(&large).then_some(())
        })
        .await?;

    // Of a CLONE the recipient's server tells how far it is, and the donor shows what it gives.
    run_cli(&story, third, &["mysql", "rebuildme", "--throttle=5", "--detach"]).await?;
    let has_estimate = |job: &xenon_api::JobStatus| {
        job.phase == JobPhase::Copy
            && (1..100).contains(&job.percent)
            && job.bytes_per_s > 0
            && job.eta_s.is_some()
    };
    let job = story.job(third, "the copy's end is reckoned", HEALS, has_estimate).await?;
    ensure!(job.bytes_done < job.bytes_total && job.bytes_total > 64 << 20, "{job:?}");
    let recipient = story.cluster.node(third)?.id();
    story
        .cluster
        .wait_until(HEALS, "the donor shows it", async || {
            let gives = story.cluster.status(node).await.ok()?.gives?;
            (gives.to == recipient && gives.bytes_done > 0 && gives.bytes_total > 64 << 20).then_some(())
        })
        .await?;
    let said = run_cli(&story, node, &["mysql", "status"]).await?;
    ensure!(said.contains("serves a copy of its data to"), "{said}");
    run_cli(&story, third, &["rebuild", "--cancel"]).await?;
    let over = async || story.cluster.status(node).await.ok()?.gives.is_none().then_some(());
    story.cluster.wait_until(HEALS, "the donor gives no more", over).await?;

    // One job at a time; cancelled in the middle.
    let slowly = ["mysql", "backup", &to(&slow), "--throttle=1", "--detach"];
    run_cli(&story, node, &slowly).await?;
    copies().await?;
    ensure!(story.cluster.status(node).await?.backup.state == "BACKUPING");
    refused(&story, node, &["mysql", "backup", &to(&good)], "is running here").await?;
    refused(&story, node, &["mysql", "rebuildme"], "is running here").await?;
    refused(&story, node, &["restore", "--from=/x"], "is running here").await?;
    run_cli(&story, node, &["mysql", "cancelbackup"]).await?;
    story.job(node, "cancelled", HEALS, |job| job.state == JobState::Cancelled).await?;
    ensure!(left()?.is_empty(), "{:?}", left()?);

    // The agent is killed in the middle: the next one cleans up, and the node votes and follows all the while.
    run_cli(&story, node, &slowly).await?;
    copies().await?;
    ensure!(left()? == [backups.join("slow.incomplete")], "never by its own name before it is whole");
    story.cluster.kill_agent(node)?;
    story.cluster.start_agent(node)?;
    let job = story.job(node, "cleaned up", HEALS, |job| job.state == JobState::Failed).await?;
    ensure!(job.last_error.contains("the agent ended"), "{job:?}");
    ensure!(left()?.is_empty(), "{:?}", left()?);
    story.cluster.wait_all_following(2, HEALS).await?;

    // A backup of the primary, put over a replica that has data: only by force, and that data is kept.
    run_cli(&story, leader, &["mysql", "backup", &to(&good)]).await?;
    story.wait_for_writes().await?;
    let before = story.cluster.status(third).await?.mysql.server_uuid;
    let from = format!("--from={}", good.display());
    // While another node is away, its acknowledgements are the only ones.
    story.cluster.kill_agent(node)?;
    refused(&story, third, &["restore", &from, "--force"], "other voter(s) with data are healthy").await?;
    story.cluster.start_agent(node)?;
    story.cluster.wait_all_following(2, HEALS).await?;
    let said = run_cli(&story, third, &["restore", &from, "--force"]).await?;
    ensure!(said.contains("is kept in"), "{said}");
    ensure!(story.cluster.status(third).await?.mysql.server_uuid != before);
    let dir = story.cluster.node(third)?.data();
    let beside = dir.parent().context("a directory above it")?;
    let kept = std::fs::read_dir(beside)?
        .flatten()
        .find(|entry| text(entry.file_name().as_encoded_bytes()).contains("xenon-old"));
    ensure!(kept.is_some_and(|kept| kept.path().join("ibdata1").exists()), "the old data is beside it");
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn temporary_server_ends_with_killed_agent() -> Result<()> {
    let (story, leader) = Story::begin_on_any_family(1).await?;
    let dir = tempfile::tempdir()?;
    let to = format!("--to={}", dir.path().join("backup").display());
    run_cli(&story, leader, &["backup", &to, "--detach"]).await?;
    let find = async || xenon_mysqld::find_all_below(dir.path()).pop();
    let server = story.cluster.wait_until(HEALS, "a server verifies the backup", find).await?.value;
    // A stopped server cannot finish its work, and so end by itself.
    let pid = Pid::from_raw(server.pid()).context("a process ID")?;
    kill_process(pid, Signal::STOP)?;

    story.cluster.kill_agent(leader)?;
    let outcome = server.gone(HEALS).await;
    if outcome.is_err() {
        server.kill()?;
    }
    outcome.context("the temporary server has outlived its agent")?;

    story.cluster.start_agent(leader)?;
    story.job(leader, "the backup is cleaned up", HEALS, |job| job.state == JobState::Failed).await?;
    ensure!(std::fs::read_dir(dir.path())?.next().is_none(), "the incomplete backup is left");
    story.end(0, Vec::new()).await?;
    Ok(())
}

/// A small disk of its own, in memory.
pub(crate) struct SmallDisk(PathBuf);

impl SmallDisk {
    pub(crate) fn mount(at: PathBuf, mib: u32) -> Result<Self> {
        std::fs::create_dir(&at)?;
        let size = format!("size={mib}m");
        let done =
            Command::new("mount").args(["-t", "tmpfs", "-o", &size, "xenon-test"]).arg(&at).status()?;
        ensure!(done.success(), "mount {}", at.display());
        Ok(Self(at))
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Lazily: whatever still has a file open there loses nothing that anybody wants.
        if let Err(error) = Command::new("umount").arg("--lazy").arg(&self.0).status() {
            eprintln!("{} is still mounted: {error}", self.0.display());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_backup_fails_cleanly_on_full_disk_or_crash() -> Result<()> {
    if !rustix::process::geteuid().is_root() {
        xenon_skip::unsupported("separate disks need root and loop devices");
        return Ok(());
    }
    let (story, leader) = Story::begin(3).await?;
    let node = (leader + 1) % 3;
    story.fill(leader, 11).await?;
    let dir = tempfile::tempdir()?;
    let disk = SmallDisk::mount(std::fs::canonicalize(dir.path())?.join("disk"), 2048)?;
    let (to, filler) = (format!("--to={}", disk.0.join("one").display()), disk.0.join("filler"));
    let begin = async || {
        run_cli(&story, node, &["mysql", "backup", &to, "--throttle=5", "--detach"]).await?;
        let copies =
            |job: &xenon_api::JobStatus| job.is_active() && job.phase == JobPhase::Copy && job.bytes_done > 0;
        story.job(node, "the backup copies", HEALS, copies).await
    };
    let nothing_left = || -> Result<()> {
        let left: Vec<_> = std::fs::read_dir(&disk.0)?.flatten().map(|entry| entry.path()).collect();
        ensure!(left.iter().all(|path| *path == filler), "{left:?}");
        Ok(())
    };

    begin().await?;
    let (file, mut filled) = (std::fs::File::create(&filler)?, 0);
    // In pieces: the copy takes its part meanwhile.
    while rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), filled, 1 << 20).is_ok() {
        filled += 1 << 20;
    }
    let job = story.job(node, "it has failed", HEALS, |job| job.state == JobState::Failed).await?;
    println!("{}", job.last_error);
    ensure!(job.last_error.contains("not enough space"), "{job:#?}");
    nothing_left()?;
    // An open file keeps its disk space.
    drop(file);
    std::fs::remove_file(&filler)?;

    begin().await?;
    xenon_tests::strike(story.cluster.mysqld(node)?, xenon_testkit::Signal::KILL)?;
    let job = story.job(node, "it has failed", HEALS, |job| job.state == JobState::Failed).await?;
    println!("{}", job.last_error);
    nothing_left()?;
    // A backup succeeds after both failures.
    story.cluster.wait_all_following(2, HEALS).await?;
    run_cli(&story, node, &["mysql", "backup", &to]).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// The restore resumes or restarts, and yields exactly the backup's GTID set.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_restore_survives_agent_crash_in_every_phase() -> Result<()> {
    if xenon_tests::skip_without_pause_support() {
        return Ok(());
    }
    let (story, leader) = Story::begin(3).await?;
    let dir = tempfile::tempdir()?;
    let backup = std::fs::canonicalize(dir.path())?.join("one");
    run_cli(&story, leader, &["mysql", "backup", &format!("--to={}", backup.display())]).await?;
    let manifest: Manifest = serde_json::from_slice(&std::fs::read(backup.join("manifest.json"))?)?;
    let fourth = story.cluster.add_node()?;
    story.cluster.start_agent(fourth)?;
    story.cluster.wait_for_agents(HEALS).await?;
    let serves = async || story.cluster.status(fourth).await.ok()?.mysql.alive.then_some(());
    story.cluster.wait_until(HEALS, "the fourth server answers", serves).await?;
    let from = format!("--from={}", backup.display());
    for phase in ["copy", "verify", "stop", "swap", "start", "follow", "clean"] {
        story.pause_at(fourth, phase)?;
        run_cli(&story, fourth, &["restore", &from, "--force", "--detach"]).await?;
        story.wait_for_pause(fourth, phase).await?;
        story.cluster.kill_agent(fourth)?;
        story.pause_at(fourth, "")?;
        story.cluster.start_agent(fourth)?;
        story.cluster.wait_for_agents(HEALS).await?;
        let job = story.rebuilt(fourth, xenon_tests::REBUILT).await?;
        ensure!(job.kind == JobKind::Restore, "{job:?}");
        story.cluster.wait_until(HEALS, "its server answers", serves).await?;
        let restored = story.cluster.status(fourth).await?.mysql;
        ensure!(restored.executed == manifest.gtid_executed, "{phase}: exactly what the backup has");
    }
    let id = story.cluster.node(fourth)?.id();
    story.ask_leader(Request::ClusterAdd { nodes: vec![id], idle: false }).await?;
    story.end(3, Vec::new()).await?;
    Ok(())
}
