//! The file in which an agent keeps the members' last locations, for its next start and for the command line.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, Read};
use std::net::IpAddr;
use std::path::Path;

/// The name of the file in `raft.meta-datadir`. It holds a JSON object that maps endpoints to IP addresses.
pub const LOCATIONS_FILE: &str = "addresses.json";
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Reads the file in `dir`. It is only a cache, so a missing or damaged file counts as empty. Blocking.
pub fn saved_locations(dir: &Path) -> BTreeMap<String, IpAddr> {
    let file = File::open(dir.join(LOCATIONS_FILE)).ok();
    file.and_then(|file| serde_json::from_reader(BufReader::new(file.take(FILE_BYTES_MAX))).ok())
        .unwrap_or_default()
}
