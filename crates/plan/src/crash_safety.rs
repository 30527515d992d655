//! S5: the storage engines whose tables can disagree with the GTID set after a crash.

/// The engines that commit together with the binary log, and those that keep no rows on the server's disk.
const UNAFFECTED: [&str; 13] = [
    "InnoDB",
    "RocksDB",
    "TokuDB",
    "ndbcluster",
    "MEMORY",
    "BLACKHOLE",
    "MRG_MyISAM",
    "FEDERATED",
    "SPIDER",
    "SPHINX",
    "S3",
    "OQGRAPH",
    "PERFORMANCE_SCHEMA",
];

/// Returns whether a crash can lose rows of this engine, or keep a part of a statement.
///
/// That includes Aria with `TRANSACTIONAL=1`, which does not commit together with the binary log. It also includes the empty
/// name, which a server shows for a definition that it cannot read.
pub fn is_crash_unsafe(engine: &str) -> bool {
    !UNAFFECTED.iter().any(|name| name.eq_ignore_ascii_case(engine))
}
