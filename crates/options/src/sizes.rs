//! The sizes of the buffer pool and the redo log for a host or container that runs one server.

use xenon_dialect::Dialect;

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
/// The server's own default.
pub const DEFAULT_BUFFER_POOL: u64 = 128 * MIB;
/// This memory is left for the server's other needs, the agent, and the temporary server of a backup.
const RESERVE: u64 = 2 * GIB;
/// A longer redo log prolongs crash recovery, and every copy of a MariaDB server has one.
const REDO_MAX: u64 = 2 * GIB;
const BUFFER_POOL: &str = "innodb_buffer_pool_size";
const REDO_CAPACITY: &str = "innodb_redo_log_capacity";
const REDO_FILE: &str = "innodb_log_file_size";

/// Returns two thirds of the memory beyond the reserve, in units that no server rounds up.
pub fn buffer_pool_bytes(memory_bytes: u64) -> u64 {
    let share = memory_bytes.saturating_sub(RESERVE) / 3 * 2;
    let unit = if share < GIB { DEFAULT_BUFFER_POOL } else { GIB };
    (share - share % unit).max(DEFAULT_BUFFER_POOL)
}

/// Returns the options whose defaults are too small for this memory and data disk, unless the operator has set them.
pub fn sizes(
    dialect: &Dialect,
    memory_bytes: u64,
    disk_bytes: u64,
    is_set: impl Fn(&str) -> bool,
) -> Vec<(&'static str, String)> {
    if is_set("innodb_dedicated_server") {
        return Vec::new();
    }
    let mut options = Vec::new();
    let pool = buffer_pool_bytes(memory_bytes);
    if pool > DEFAULT_BUFFER_POOL && !is_set(BUFFER_POOL) {
        options.push((BUFFER_POOL, pool));
    }
    // The default is about 100 MiB.
    let redo = (pool / 4).min(disk_bytes / 50).min(REDO_MAX) / (128 * MIB) * (128 * MIB);
    if redo > 0 && !is_set(REDO_CAPACITY) && !is_set(REDO_FILE) {
        options.push(match dialect {
            _ if dialect.has_redo_log_capacity() => (REDO_CAPACITY, redo),
            _ if dialect.has_single_redo_file() => (REDO_FILE, redo),
            // Older MySQL has two files of this size.
            _ => (REDO_FILE, redo / 2),
        });
    }
    options.into_iter().map(|(name, bytes)| (name, format!("{}M", bytes / MIB))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_follow_memory_and_disk() {
        for (version, memory_gib, disk_gib, set, expected) in [
            ("8.4.2", 1, 100, "", ""),
            ("8.4.2", 3, 100, "", "innodb_buffer_pool_size=640M innodb_redo_log_capacity=128M"),
            ("8.0.20", 8, 100, "", "innodb_buffer_pool_size=4096M innodb_log_file_size=512M"),
            ("10.11.19-MariaDB", 24, 500, "", "innodb_buffer_pool_size=14336M innodb_log_file_size=2048M"),
            ("8.4.2", 24, 5, "", "innodb_buffer_pool_size=14336M"),
            ("8.4.2", 24, 20, BUFFER_POOL, "innodb_redo_log_capacity=384M"),
            ("8.4.2", 24, 20, REDO_FILE, "innodb_buffer_pool_size=14336M"),
            ("8.4.2", 24, 20, "innodb_dedicated_server", ""),
        ] {
            let dialect = Dialect::parse(version).unwrap();
            let options = sizes(&dialect, memory_gib * GIB, disk_gib * GIB, |name| name == set);
            let options: Vec<_> = options.iter().map(|(name, value)| format!("{name}={value}")).collect();
            assert_eq!(options.join(" "), expected, "{version} with {memory_gib} GiB");
        }
    }
}
