//! The memory that this process may use: that of the host, or the limit of its container.

use std::path::{Component, Path};

/// The memory of the host, within the limits of this process's control groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Memory {
    /// The size in bytes.
    pub total: u64,
    /// The bytes that a new process can get without an OOM kill.
    pub available: u64,
    /// A control group allows less than the host has.
    pub is_limited: bool,
}

/// The files of a version of the memory controller.
struct Controller {
    mount: &'static str,
    limit: &'static str,
    /// The entries of `memory.stat` that the kernel cannot reclaim. The usage counter would include the page cache.
    held: [&'static str; 2],
}

const VERSION_1: Controller = Controller {
    mount: "sys/fs/cgroup/memory",
    limit: "memory.limit_in_bytes",
    held: ["total_rss", "total_shmem"],
};
const VERSION_2: Controller =
    Controller { mount: "sys/fs/cgroup", limit: "memory.max", held: ["anon", "shmem"] };

/// Reads the current figures. Returns `None` without `/proc`.
pub fn memory() -> Option<Memory> {
    memory_below(Path::new("/"))
}

/// Makes a process the kernel's first choice when memory runs out. Raising the score needs no privilege.
pub fn prefer_for_oom_kill(pid: i32) -> std::io::Result<()> {
    std::fs::write(format!("/proc/{pid}/oom_score_adj"), "1000")
}

fn memory_below(root: &Path) -> Option<Memory> {
    let read = |path: &Path| std::fs::read_to_string(path).unwrap_or_default();
    let host = read(&root.join("proc/meminfo"));
    let host_bytes = |name| entry(&host, name).map(|kib| kib.saturating_mul(1024));
    let mut memory = Memory {
        total: host_bytes("MemTotal:")?,
        available: host_bytes("MemAvailable:")?.saturating_add(host_bytes("SwapFree:").unwrap_or(0)),
        is_limited: false,
    };
    let host_total = memory.total;
    for (controller, group) in read(&root.join("proc/self/cgroup")).lines().filter_map(membership) {
        // A container may see only its own group, at the mount point.
        for level in group.ancestors().map(|level| root.join(controller.mount).join(level)) {
            let limit = read(&level.join(controller.limit)).trim().parse().unwrap_or(u64::MAX);
            if limit >= host_total {
                continue;
            }
            let stat = read(&level.join("memory.stat"));
            let held: u64 = controller.held.iter().filter_map(|name| entry(&stat, name)).sum();
            memory.total = memory.total.min(limit);
            memory.available = memory.available.min(limit.saturating_sub(held));
            memory.is_limited = true;
        }
    }
    Some(memory)
}

/// Parses a line of `/proc/self/cgroup`. A group outside the cgroup namespace has no visible files.
fn membership(line: &str) -> Option<(Controller, &Path)> {
    let (_, rest) = line.split_once(':')?;
    let (controllers, group) = rest.split_once(":/")?;
    let group = Path::new(group);
    if group.components().any(|part| part == Component::ParentDir) {
        return None;
    }
    if controllers.is_empty() {
        return Some((VERSION_2, group));
    }
    controllers.split(',').any(|name| name == "memory").then_some((VERSION_1, group))
}

fn entry(text: &str, name: &str) -> Option<u64> {
    let mut lines = text.lines().map(str::split_whitespace);
    lines.find_map(|mut words| (words.next() == Some(name)).then(|| words.next()?.parse().ok()))?
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOST: Memory = Memory { total: 8192, available: 5120, is_limited: false };

    fn memory_with(files: &[(&str, &str)]) -> Option<Memory> {
        let root = tempfile::tempdir().unwrap();
        let host = [("proc/meminfo", "MemTotal: 8 kB\nMemAvailable: 4 kB\nSwapFree: 1 kB\n")];
        for (path, text) in host.iter().chain(files) {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        memory_below(root.path())
    }

    #[test]
    fn a_group_without_a_limit_has_the_memory_of_the_host() {
        let files = [
            ("proc/self/cgroup", "4:memory:/a\n0::/b\n"),
            ("sys/fs/cgroup/memory/a/memory.limit_in_bytes", "9223372036854771712\n"),
            ("sys/fs/cgroup/b/memory.max", "max\n"),
        ];
        assert_eq!(memory_with(&files), Some(HOST));
    }

    #[test]
    fn the_page_cache_of_a_limited_group_is_available() {
        let version_1 = [
            ("proc/self/cgroup", "4:cpu,memory:/kubepods/unseen\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "1000\n"),
            (
                "sys/fs/cgroup/memory/memory.stat",
                "total_cache 500\ntotal_rss_huge 7\ntotal_rss 300\ntotal_shmem 100\n",
            ),
        ];
        let version_2 = [
            ("proc/self/cgroup", "0::/system.slice/xenon.service\n"),
            ("sys/fs/cgroup/system.slice/memory.max", "1000\n"),
            ("sys/fs/cgroup/system.slice/memory.stat", "anon 300\nfile 500\nshmem 100\n"),
        ];
        for files in [version_1, version_2] {
            assert_eq!(memory_with(&files), Some(Memory { total: 1000, available: 600, is_limited: true }));
        }
    }
}
