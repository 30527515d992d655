//! Changes a server's `server_uuid` or `server_id` after it has lost some of its own transactions.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use xenon_gtid::Uuid;

use super::{RewindError, io_error, replace};
use crate::process::not_running::require_not_running;

/// The file in the agent's state directory that overrides the configured `server_id`.
pub(crate) const SERVER_ID: &str = "mysqld.server-id";
pub(crate) const AUTO_CNF: &str = "auto.cnf";
const AUTO_CNF_BYTES_MAX: u64 = 64 * 1024;

/// Saves the `server_id` for all later starts of MariaDB or MySQL 5.7. After a rewind or rebuild, the server needs a
/// new ID to replicate its own earlier transactions. Blocking.
pub fn save_server_id(meta_dir: &Path, server_id: u32) -> Result<(), RewindError> {
    replace(&meta_dir.join(SERVER_ID), format!("{server_id}\n").as_bytes(), None)
}

/// Gives a stopped server a new `server_uuid`, so that it reuses no GTID (I4). Blocking.
pub fn rename_server(data_dir: &Path, new_server_uuid: Uuid) -> Result<(), RewindError> {
    require_not_running(data_dir)?;
    write_server_uuid(data_dir, new_server_uuid)
}

pub(crate) fn write_server_uuid(data_dir: &Path, server_uuid: Uuid) -> Result<(), RewindError> {
    let path = data_dir.join(AUTO_CNF);
    let mut text = String::new();
    let read = File::open(&path).and_then(|file| file.take(AUTO_CNF_BYTES_MAX).read_to_string(&mut text));
    read.map_err(io_error("read", &path))?;
    let is_uuid = |line: &str| {
        let name = line.split('=').next().unwrap_or_default().trim();
        name == "server-uuid" || name == "server_uuid"
    };
    let renamed: String = text
        .lines()
        .map(|line| match is_uuid(line) {
            true => format!("server-uuid={server_uuid}\n"),
            false => format!("{line}\n"),
        })
        .collect();
    if renamed == text {
        return Ok(());
    }
    let meta = std::fs::metadata(&path).map_err(io_error("read", &path))?;
    replace(&path, renamed.as_bytes(), Some(&meta))
}
