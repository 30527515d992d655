//! Simulates a power loss, which discards unsynced data, at every step of a swap on a real file system.

use super::*;
use std::fs::File;
use std::process::Command;

/// Small, and large enough for ext4 to have a journal.
const DISK_BYTES: u64 = 24 << 20;

/// A disk of its own, which can lose its power.
struct Disk(tempfile::TempDir);

impl Disk {
    fn made() -> Self {
        let disk = Self(dir());
        std::fs::create_dir(disk.top()).expect("create");
        File::create(disk.image()).and_then(|image| image.set_len(DISK_BYTES)).expect("an image");
        run(Command::new("mkfs.ext4").args(["-q", "-F"]).arg(disk.image()));
        disk.mount();
        disk
    }

    fn top(&self) -> PathBuf {
        self.0.path().join("top")
    }

    fn image(&self) -> PathBuf {
        self.0.path().join("image")
    }

    /// Uses a new loop device. `mount -o loop` would reuse the last one with its failed file system, which stays mounted
    /// in any mount namespace that another process has created meanwhile.
    fn mount(&self) {
        let device = run(Command::new("losetup").args(["--find", "--show"]).arg(self.image()));
        run(Command::new("mount").arg(&device).arg(self.top()));
        // The kernel detaches the device after its last unmount.
        run(Command::new("losetup").args(["--detach", &device]));
    }

    /// Issues EXT4_IOC_SHUTDOWN without flushing the journal, which discards all pending and later writes.
    fn lose_power(&self) {
        let shut_down =
            "open(F, '<', $ARGV[0]) or die $!; my $how = pack('L', 2); ioctl(F, 0x8004587D, $how) or die $!";
        run(Command::new("perl").args(["-e", shut_down]).arg(self.top()));
        run(Command::new("umount").arg(self.top()));
        self.mount();
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg(self.top()).status();
    }
}

fn run(command: &mut Command) -> String {
    let done = command.output().expect("it runs");
    assert!(done.status.success(), "{command:?}: {}", String::from_utf8_lossy(&done.stderr));
    String::from_utf8_lossy(&done.stdout).trim().to_owned()
}

/// Everything in it is on disk, as the copy is before a swap is planned.
fn durable_place(disk: &Disk, inside: bool) -> Place {
    let dir = tempfile::tempdir_in(disk.top()).expect("directory");
    let place = Place::filled(dir, inside, true);
    rustix::fs::syncfs(File::open(disk.top()).expect("open")).expect("sync");
    place
}

/// Interrupts every step of a swap and of a rollback, and continues in both directions.
fn each_step(inside: bool) {
    if !rustix::process::geteuid().is_root() {
        xenon_skip::unsupported("separate disks need root and loop devices");
        return;
    }
    let disk = Disk::made();
    for (first, back) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut steps = 0;
        loop {
            let place = durable_place(&disk, inside);
            let (before, swap) = (place.files(), place.swap());
            let ended = if first {
                ends_after(steps, || swap.forward())
            } else {
                swap.forward().expect("forward");
                ends_after(steps, || swap.undo())
            };
            disk.lose_power();
            if ended.is_ok() {
                let done = if first { SwapState::After } else { SwapState::Before };
                assert_eq!(swap.state(), done, "what has returned is on disk");
            }
            both_ways(&place, &swap, &before, back);
            if ended.is_ok() {
                break;
            }
            steps += 1;
        }
    }
}

#[test]
fn directory_swap_survives_power_loss() {
    each_step(false);
}

#[test]
fn in_place_swap_survives_power_loss() {
    each_step(true);
}
