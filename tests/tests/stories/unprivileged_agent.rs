//! W4: the agent runs as mysqld's user, as the package installs it. That user can write to the data directory, but not
//! to its parent.

use anyhow::{Context, Result, ensure};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::process::Command;
use std::time::Instant;
use xenon_testkit::{Executables, Installation, Volume};
use xenon_tests::{COMES_UP, HEALS, REBUILT, Story, options};

/// `nobody`, on every system that has one.
pub(crate) const USER: u32 = 65_534;

/// Copies the server and the agent to a directory that all users can read.
pub(crate) fn public_copy(
    dir: &Path,
    base: &Installation,
    bins: &Executables,
) -> Result<(Installation, Executables)> {
    std::fs::set_permissions(dir, std::fs::Permissions::from_mode(0o755))?;
    let copied = Command::new("cp").arg("-a").arg(&base.dir).arg(dir.join("base")).status()?;
    ensure!(copied.success(), "the server is copied");
    // The programs that `scripts/mariadb` has fetched start through scripts with absolute paths.
    for entry in std::fs::read_dir(dir.join("base/bin"))?.flatten() {
        if entry.file_type()?.is_file()
            && let Ok(script) = std::fs::read_to_string(entry.path())
        {
            let [before, now] = [&base.dir, &dir.join("base")].map(|path| path.display().to_string());
            std::fs::write(entry.path(), script.replace(&before, &now))?;
        }
    }
    patch_loader_path(
        &dir.join("base").join(base.mysqld.strip_prefix(&base.dir)?),
        &base.dir,
        &dir.join("base"),
    )?;
    let xenon = dir.join("xenon");
    std::fs::copy(&bins.xenon, &xenon)?;
    Ok((Installation::at(&dir.join("base"))?, Executables { xenon, ..bins.clone() }))
}

/// A server that `scripts/mysql` has fetched names its loader by where it was unpacked.
fn patch_loader_path(program: &Path, before: &Path, now: &Path) -> Result<()> {
    let mut bytes = std::fs::read(program)?;
    let wanted = format!("{}/lib/", before.display());
    // Else it uses the system's.
    let Some(at) = bytes.windows(wanted.len()).position(|window| window == wanted.as_bytes()) else {
        return Ok(());
    };
    let field = bytes.get_mut(at..).context("the loader's name")?;
    let length = field.iter().position(|byte| *byte == 0).context("its end")?;
    let loader = String::from_utf8(field.get(..length).context("its bytes")?.to_vec())?;
    let named = loader.replacen(&before.display().to_string(), &now.display().to_string(), 1);
    ensure!(named.len() <= length, "{named} is longer than {loader}: use a shorter TMPDIR");
    let (name, rest) = field.split_at_mut(named.len());
    name.copy_from_slice(named.as_bytes());
    rest.iter_mut().take(length - named.len()).for_each(|byte| *byte = 0);
    Ok(std::fs::write(program, bytes)?)
}

/// Checks that the user owns all files, and that the directory is private.
fn expect_owned_by_user(data: &Path) -> Result<()> {
    let mut dirs = vec![data.to_owned()];
    while let Some(dir) = dirs.pop() {
        let meta = std::fs::metadata(&dir)?;
        ensure!((meta.uid(), meta.gid()) == (USER, USER), "{} is {}'s", dir.display(), meta.uid());
        for entry in std::fs::read_dir(&dir)?.flatten() {
            // A server that works there removes files meanwhile.
            let Ok(meta) = entry.metadata() else { continue };
            ensure!(
                (meta.uid(), meta.gid()) == (USER, USER),
                "{} is {}'s",
                entry.path().display(),
                meta.uid()
            );
            if meta.is_dir() {
                dirs.push(entry.path());
            }
        }
    }
    ensure!(std::fs::metadata(data)?.mode() & 0o777 == 0o700, "its mode is as it was");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_rebuilds_without_writable_parent_directory() -> Result<()> {
    if std::fs::File::options().write(true).open("/dev/loop-control").is_err() {
        xenon_skip::unsupported("separate disks need root and loop devices");
        return Ok(());
    }
    let programs = tempfile::tempdir()?;
    let mut options = options(3)?;
    (options.base, options.bins) = public_copy(programs.path(), &options.base, &options.bins)?;
    options.user = Some(USER);
    options.disks = vec![Volume::Data];
    let (story, leader) = Story::begin_with(options, COMES_UP).await?;
    let (node, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let data = story.cluster.node(node)?.data();
    let above = data.parent().context("a directory above it")?.to_owned();
    ensure!(std::fs::metadata(&above)?.uid() == 0, "root's");

    story.make_invalid(node).await?;
    story.rebuilt(node, REBUILT).await?;
    expect_owned_by_user(&data)?;

    let dir = tempfile::tempdir()?;
    std::os::unix::fs::chown(dir.path(), Some(USER), Some(USER))?;
    let backup = std::fs::canonicalize(dir.path())?.join("backup");
    let to = format!("--to={}", backup.display());
    ensure!(story.xenoncli(other, &["mysql", "backup", &to]).await?.status.success(), "a backup");
    let from = format!("--from={}", backup.display());
    let restored = story.xenoncli(node, &["restore", &from, "--force"]).await?;
    ensure!(restored.status.success(), "restored");
    expect_owned_by_user(&data)?;

    // A directory that is gone only root can make anew.
    story.cluster.wait_all_following(2, HEALS).await?;
    let at = Instant::now();
    story.cluster.kill_node(node)?;
    std::fs::remove_dir_all(&data)?;
    story.cluster.start_agent(node)?;
    story.warning(node, "create it, empty, for that user", at, HEALS).await?;
    std::fs::create_dir(&data)?;
    std::fs::set_permissions(&data, std::fs::Permissions::from_mode(0o700))?;
    std::os::unix::fs::chown(&data, Some(USER), Some(USER))?;
    story.job(node, "the node is rebuilt", 2 * REBUILT, |job| job.by == "policy" && !job.is_active()).await?;
    story.rebuilt(node, REBUILT).await?;
    expect_owned_by_user(&data)?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// Kubernetes' `fsGroup` gives a volume to the group and leaves root as its owner.
#[tokio::test(flavor = "multi_thread")]
async fn rebuilds_a_writable_data_directory_of_another_owner() -> Result<()> {
    let programs = tempfile::tempdir()?;
    if programs.path().metadata()?.uid() != 0 {
        xenon_skip::unsupported("other users need root");
        return Ok(());
    }
    let mut options = xenon_tests::options_of(xenon_testkit::Flavor::MySql, 2)?;
    (options.base, options.bins) = public_copy(programs.path(), &options.base, &options.bins)?;
    options.user = Some(USER);
    let cluster = xenon_testkit::LocalCluster::create(options)?;
    for node in cluster.nodes() {
        std::os::unix::fs::chown(node.data(), Some(0), Some(USER))?;
        std::fs::set_permissions(node.data(), std::fs::Permissions::from_mode(0o2770))?;
    }
    let (story, leader) = Story::quiet_on(cluster).await?;
    let replica = 1 - leader;
    let rebuilt = story.xenoncli(replica, &["mysql", "rebuildme", "--force"]).await?;
    ensure!(rebuilt.status.success(), "{}", story.cluster.diagnostics().await);
    story.insert_ids(leader, 0..1).await?;
    story.wait_for_count(replica, "app.t", 1).await?;
    let data = story.cluster.node(replica)?.data().metadata()?;
    ensure!((data.uid(), data.mode() & 0o7777) == (0, 0o2770), "{data:?}");
    Ok(())
}
