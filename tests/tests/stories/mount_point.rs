//! W4: the data directory is a mount point, so it cannot be renamed, and its disk may be missing.

use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use xenon_tests::{COMES_UP, HEALS, REBUILT, STATEMENT_TIMEOUT, Story, options_with_xtrabackup};

fn skipped() -> bool {
    let skipped = std::fs::File::options().write(true).open("/dev/loop-control").is_err();
    if skipped {
        xenon_skip::unsupported("separate disks need root and loop devices");
    }
    skipped
}

fn run(program: &str, words: &[&str], paths: &[&Path]) -> Result<()> {
    let done = Command::new(program).args(words).args(paths).output()?;
    ensure!(done.status.success(), "{program} {words:?}: {}", String::from_utf8_lossy(&done.stderr));
    Ok(())
}

/// Puts a node's data on a disk that is mounted right there, as `/var/lib/mysql` often is.
async fn move_to_own_disk(story: &Story, node: usize) -> Result<()> {
    story.cluster.kill_node(node)?;
    let dir = story.cluster.node(node)?.dir;
    let (data, image) = (story.cluster.node(node)?.data(), dir.join("own-disk.img"));
    let away = data.with_extension("away");
    std::fs::rename(&data, &away)?;
    std::fs::create_dir(&data)?;
    std::fs::File::create(&image)?.set_len(2 << 30)?;
    run("mkfs.ext4", &["-q", "-F", "-m", "0"], &[&image])?;
    run("mount", &["-o", "loop"], &[&image, &data])?;
    run("cp", &["-a", "-T"], &[&away, &data])?;
    std::fs::remove_dir_all(&away)?;
    story.cluster.start_agent(node)?;
    story.cluster.wait_for_agents(COMES_UP).await?;
    story.cluster.wait_all_following(2, HEALS).await.map(drop)
}

/// Nothing but the server's own: no copy, no old data.
fn expect_no_leftovers(data: &Path) -> Result<()> {
    let names =
        std::fs::read_dir(data)?.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned());
    let ours: Vec<_> = names.filter(|name| name.contains("xenon")).collect();
    ensure!(ours.is_empty() && data.join("lost+found").is_dir(), "{ours:?}");
    Ok(())
}

async fn uuid(story: &Story, node: usize) -> Result<String> {
    let mut sql = story.cluster.admin(node).await?;
    Ok(sql.row::<(String,)>("SELECT @@server_uuid", STATEMENT_TIMEOUT).await?.0)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_rebuilds_and_restores_in_place() -> Result<()> {
    if skipped() {
        return Ok(());
    }
    let (story, leader) = Story::begin(3).await?;
    let (node, other) = ((leader + 1) % 3, (leader + 2) % 3);
    move_to_own_disk(&story, node).await?;
    let data = story.cluster.node(node)?.data();

    // By CLONE, by itself.
    let before = uuid(&story, node).await?;
    story.make_invalid(node).await?;
    let job = story.job(node, "it is rebuilt", REBUILT, |job| !job.is_active()).await?;
    ensure!(job.tries == 1, "{job:#?}");
    let after = uuid(&story, node).await?;
    ensure!(after != before, "it has a copy");
    expect_no_leftovers(&data)?;

    // From a backup.
    let dir = tempfile::tempdir()?;
    let backup = std::fs::canonicalize(dir.path())?.join("backup");
    let to = format!("--to={}", backup.display());
    ensure!(story.xenoncli(other, &["mysql", "backup", &to]).await?.status.success(), "a backup");
    let from = format!("--from={}", backup.display());
    let restored = story.xenoncli(node, &["restore", &from, "--force"]).await?;
    ensure!(restored.status.success() && uuid(&story, node).await? != after, "it has the backup's data");
    // That may be the only copy of something, as far as the agent knows.
    let kept = std::fs::read_dir(&data)?.flatten().find(|entry| {
        let name = entry.file_name().to_string_lossy().into_owned();
        name.starts_with(".xenon-old-") && entry.path().join("ibdata1").is_file()
    });
    std::fs::remove_dir_all(kept.context("the old data is kept")?.path())?;
    expect_no_leftovers(&data)?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_unmounted_disk_blocks_start_and_rebuild() -> Result<()> {
    if skipped() {
        return Ok(());
    }
    let (story, leader) = Story::begin(3).await?;
    let node = (leader + 1) % 3;
    move_to_own_disk(&story, node).await?;
    let before = uuid(&story, node).await?;
    let (data, dir) = (story.cluster.node(node)?.data(), story.cluster.node(node)?.dir);
    story.cluster.kill_node(node)?;
    // A killed process counts as ended a moment before the last of its threads has closed its files.
    let unmounted = async || run("umount", &[], &[&data]).ok();
    story.cluster.wait_until(HEALS, "its disk is taken out", unmounted).await?;
    let at = Instant::now();
    story.cluster.start_agent(node)?;
    story.cluster.wait_for_agents(COMES_UP).await?;
    // As it would begin by itself, and by hand.
    let says = "none is mounted there now";
    story.warning(node, says, at, HEALS).await?;
    let refused = story.xenoncli(node, &["mysql", "rebuildme"]).await?;
    ensure!(
        refused.status.code() == Some(1) && String::from_utf8_lossy(&refused.stderr).contains(says),
        "refused by hand, too"
    );
    let below: Vec<_> = std::fs::read_dir(&data)?.flatten().map(|entry| entry.file_name()).collect();
    ensure!(below.is_empty(), "nothing is made there: {below:?}");

    // The mount point holds another server's data. It appears atomically, because the agent keeps trying to start mysqld.
    let foreign = dir.join("foreign");
    run("cp", &["-a", "-T"], &[&story.cluster.node((node + 1) % 3)?.data(), &foreign])?;
    std::fs::rename(&foreign, &data)?;
    let starts = story.cluster.status(node).await?.mysqld.starts;
    story.xenoncli(node, &["mysql", "start"]).await?;
    let lasts = async || story.cluster.status(node).await.ok().filter(|it| it.mysqld.starts > starts + 1);
    let status = story.cluster.wait_until(HEALS, "it is tried again", lasts).await?.value;
    ensure!(!status.mysqld.running, "no server runs on that: {status:?}");
    std::fs::remove_dir_all(&data)?;
    std::fs::create_dir(&data)?;

    run("mount", &["-o", "loop"], &[&dir.join("own-disk.img"), &data])?;
    story.cluster.wait_all_following(2, Duration::from_secs(120)).await?;
    ensure!(uuid(&story, node).await? == before, "its own data is back");

    // Gone for good: the operator says so.
    story.cluster.kill_node(node)?;
    story.cluster.wait_until(HEALS, "its disk is taken out", unmounted).await?;
    let at = Instant::now();
    story.cluster.start_agent(node)?;
    story.cluster.wait_for_agents(COMES_UP).await?;
    story.warning(node, says, at, HEALS).await?;
    let built = story.xenoncli(node, &["mysql", "rebuildme", "--force"]).await?;
    ensure!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    story.cluster.wait_all_following(2, REBUILT).await?;
    ensure!(uuid(&story, node).await? != before, "it has a copy where it is");
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// The copy comes from a tool, and this node's server is ended for it only when that is there.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_rebuilds_in_place_from_stream() -> Result<()> {
    if skipped() {
        return Ok(());
    }
    let (options, _stand_in) = options_with_xtrabackup(3)?;
    let (story, leader) = Story::begin_with(options, COMES_UP).await?;
    let node = (leader + 1) % 3;
    move_to_own_disk(&story, node).await?;
    let before = uuid(&story, node).await?;
    let done = story.xenoncli(node, &["mysql", "rebuildme", "--method", "xtrabackup"]).await?;
    ensure!(done.status.success() && uuid(&story, node).await? != before, "rebuilt");
    expect_no_leftovers(&story.cluster.node(node)?.data())?;
    story.end(2, Vec::new()).await?;
    Ok(())
}
