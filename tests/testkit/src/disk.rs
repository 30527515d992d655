//! Disk fault injection, using size-limited ext4 file systems on loop devices.
//!
//! The faults are real. A full disk returns `ENOSPC` during a transaction, a stalled disk blocks writers even against
//! SIGKILL, and a read-only disk rejects writes to files that are already open.

use crate::{Node, State};
use anyhow::{Context, Result, anyhow, bail};
use rustix::fs::{FallocateFlags, fallocate, statvfs};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use xenon_playground::volume::{Volume, mount_points, unmount};

/// The file that takes up the free space of a full disk.
const FILLER: &str = "filler";

/// Faults of a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Damage {
    /// Writes fail with `ENOSPC`.
    Full,
    /// Writes block.
    Stalled,
    /// The file system is read-only after an error. The repair remounts it, so no process may be using it.
    ReadOnly,
}

/// A disk below a node's directory.
#[derive(Debug, Clone)]
pub(crate) struct Disk {
    volume: Volume,
    dir: PathBuf,
}

impl Disk {
    pub(crate) fn of(volume: Volume, dir: &Path) -> Self {
        Self { volume, dir: dir.to_owned() }
    }

    /// Formats and mounts the disk image.
    pub(crate) fn create(&self) -> Result<()> {
        let image = self.image();
        // Large enough for a test, and small enough to create quickly.
        let size_mib = match self.volume {
            Volume::Data | Volume::Binlog => 2048,
            // Quarantined transactions accumulate here.
            Volume::Record => 500,
        };
        File::create(&image)?.set_len(size_mib << 20)?;
        // Reserve no blocks for root, which fills the disk here, and skip writing the inode tables.
        run(Command::new("mkfs.ext4").args(["-q", "-F", "-m", "0", "-E", "lazy_itable_init=1"]).arg(&image))?;
        fs::create_dir(self.mount_point())?;
        self.mount()
    }

    fn mount(&self) -> Result<()> {
        run(Command::new("mount")
            .args(["-o", "loop,errors=remount-ro"])
            .arg(self.image())
            .arg(self.mount_point()))
    }

    /// Causes a fault.
    pub(crate) fn damage(&self, damage: Damage) -> Result<()> {
        match damage {
            Damage::Full => fill(&self.mount_point()),
            Damage::Stalled => run(Command::new("fsfreeze").arg("--freeze").arg(self.mount_point())),
            Damage::ReadOnly => {
                let mount_point = self.mount_point();
                // The node's initial files would be durable before any real fault.
                rustix::fs::syncfs(File::open(&mount_point)?)?;
                let device = device(&mount_point)?;
                let trigger = PathBuf::from("/sys/fs/ext4").join(device).join("trigger_fs_error");
                fs::write(&trigger, "testkit")
                    .with_context(|| format!("{} cannot be written", trigger.display()))
            }
        }
    }

    /// Ends a fault that [`Disk::damage`] caused.
    pub(crate) fn mend(&self, damage: Damage) -> Result<()> {
        match damage {
            Damage::Full => free(&self.mount_point()),
            Damage::Stalled => run(Command::new("fsfreeze").arg("--unfreeze").arg(self.mount_point())),
            Damage::ReadOnly => {
                self.unmount_everywhere()?;
                // Exit code 1 means that errors were corrected.
                let status = Command::new("e2fsck").args(["-p", "-f"]).arg(self.image()).output()?.status;
                if !matches!(status.code(), Some(0 | 1)) {
                    bail!("the disk {} is beyond repair: e2fsck {status}", self.image().display());
                }
                self.mount()
            }
        }
    }

    /// Makes everything that was written so far durable.
    pub(crate) fn sync(&self) -> Result<()> {
        Ok(rustix::fs::syncfs(File::open(self.mount_point())?)?)
    }

    /// Drops all writes that are not durable, and all later ones, until [`Disk::power_up`].
    pub(crate) fn lose_power(&self) -> Result<()> {
        // EXT4_IOC_SHUTDOWN, without writing the journal.
        let shut_down =
            "open(F, '<', $ARGV[0]) or die $!; my $how = pack('L', 2); ioctl(F, 0x8004587D, $how) or die $!";
        run(Command::new("perl").args(["-e", shut_down]).arg(self.mount_point()))
    }

    /// Remounts the disk with only its durable data. No process may be using it.
    pub(crate) fn power_up(&self) -> Result<()> {
        self.unmount_everywhere()?;
        self.mount()
    }

    /// A mount namespace that another test has created meanwhile has a copy of the mount, which would keep the failed file
    /// system alive. The kernel detaches all copies when the mount point is removed.
    fn unmount_everywhere(&self) -> Result<()> {
        let mount_point = self.mount_point();
        unmount(&mount_point)?;
        fs::remove_dir(&mount_point)?;
        Ok(fs::create_dir(&mount_point)?)
    }

    fn mount_point(&self) -> PathBuf {
        self.volume.mount_point(&self.dir)
    }

    fn image(&self) -> PathBuf {
        self.dir.join(format!("{}-disk.img", self.volume.name()))
    }
}

/// Makes everything on a node's disks durable.
pub(crate) fn sync_all(node: &Node) -> Result<()> {
    node.disks.iter().try_for_each(|volume| Disk::of(*volume, &node.dir).sync())
}

/// Takes all free space of a file system.
pub(crate) fn fill(mount_point: &Path) -> Result<()> {
    let filler = File::create(mount_point.join(FILLER))?;
    let space = statvfs(mount_point)?;
    let free = space.f_bavail.saturating_mul(space.f_frsize);
    // `fallocate` is instant. Metadata and concurrent writers also take space, so halve the request after each
    // failure until no block is left.
    let mut piece = free;
    while piece >= space.f_frsize {
        let length = filler.metadata()?.len();
        if fallocate(&filler, FallocateFlags::empty(), length, piece).is_err() {
            piece /= 2;
        }
    }
    Ok(())
}

/// Returns the space that [`fill`] took.
pub(crate) fn free(mount_point: &Path) -> Result<()> {
    Ok(fs::remove_file(mount_point.join(FILLER))?)
}

/// Cleans up abandoned clusters with disks. Their mounts outlive both the owner and the guard.
pub(crate) fn sweep() {
    for point in mount_points() {
        let Some(dir) = point.parent().and_then(Path::parent) else { continue };
        if let Ok(Some(state)) = State::read(dir)
            && !state.is_owned()
        {
            // A failure does not affect the new cluster, and the next sweep retries.
            let _ = state.shut_down(dir);
        }
    }
}

/// Returns the device name of a mount point.
fn device(mount_point: &Path) -> Result<String> {
    let text = fs::read_to_string("/proc/self/mountinfo")?;
    let line = text
        .lines()
        .rfind(|line| line.split(' ').nth(4).is_some_and(|point| Path::new(point) == mount_point))
        .ok_or_else(|| anyhow!("nothing is mounted at {}", mount_point.display()))?;
    let source = line.split_once(" - ").and_then(|(_, rest)| rest.split(' ').nth(1)).unwrap_or_default();
    Ok(source.trim_start_matches("/dev/").to_owned())
}

pub(crate) fn run(command: &mut Command) -> Result<()> {
    let output = command
        .output()
        .with_context(|| format!("{} does not run", command.get_program().to_string_lossy()))?;
    if !output.status.success() {
        let output_text = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        bail!("{command:?}: {output_text}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{ErrorKind, Read};
    use std::process::Stdio;
    use xenon_playground::volume::{mounts_below, thaw_below, unmount_below};

    /// Unmounts the disk when the test fails, too.
    struct UnmountGuard(PathBuf);

    impl Drop for UnmountGuard {
        fn drop(&mut self) {
            unmount_below(&self.0).expect("unmount");
        }
    }

    /// Runs `work` while another mount namespace has a copy of every mount.
    fn beside_another_namespace(work: impl FnOnce()) {
        let mut holder = Command::new("unshare")
            .args(["--mount", "sh", "-c", "echo; exec cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("unshare");
        holder.stdout.as_mut().expect("a pipe").read_exact(&mut [0]).expect("the namespace exists");
        work();
        // This closes the input of `cat`.
        holder.wait().expect("the namespace ends");
    }

    #[test]
    fn injects_and_repairs_disk_faults() {
        if !rustix::process::geteuid().is_root() {
            xenon_skip::unsupported("separate disks need root and loop devices");
            return;
        }
        let dir = tempfile::tempdir().expect("directory");
        let _out = UnmountGuard(dir.path().to_owned());
        let disk = Disk::of(Volume::Record, dir.path());
        disk.create().expect("a disk");
        let mount_point = disk.mount_point();
        assert_eq!(mounts_below(dir.path()), std::slice::from_ref(&mount_point));
        // A small write could fit into already allocated space.
        let write =
            |name: &str| fs::write(mount_point.join(name), vec![7; 100_000]).map_err(|error| error.kind());
        assert_eq!(write("before"), Ok(()));
        // Unsynced data may be lost in the faults below.
        File::open(mount_point.join("before")).and_then(|file| file.sync_all()).expect("sync");
        disk.damage(Damage::Full).expect("fill");
        assert_eq!(write("full"), Err(ErrorKind::StorageFull));
        disk.mend(Damage::Full).expect("empty");
        assert_eq!(write("after"), Ok(()));

        let mut open = File::create(mount_point.join("open")).expect("open");
        disk.damage(Damage::ReadOnly).expect("break");
        let error = std::io::Write::write(&mut open, b"more").expect_err("no more writes");
        assert_eq!(error.kind(), ErrorKind::ReadOnlyFilesystem);
        drop(open);
        beside_another_namespace(|| disk.mend(Damage::ReadOnly).expect("mend"));
        assert_eq!(write("mended"), Ok(()));
        assert_eq!(fs::read(mount_point.join("before")).expect("read").len(), 100_000);

        fs::write(mount_point.join("synced"), "x").expect("write");
        File::open(mount_point.join("synced")).and_then(|file| file.sync_all()).expect("sync");
        fs::write(mount_point.join("not synced"), "x").expect("write");
        disk.lose_power().expect("the power is gone");
        assert!(fs::write(mount_point.join("more"), "x").is_err());
        beside_another_namespace(|| disk.power_up().expect("it is back"));
        assert!(mount_point.join("synced").exists() && !mount_point.join("not synced").exists());

        disk.damage(Damage::Stalled).expect("stall");
        thaw_below(dir.path());
        unmount_below(dir.path()).expect("unmount");
        assert!(mounts_below(dir.path()).is_empty());
    }
}
