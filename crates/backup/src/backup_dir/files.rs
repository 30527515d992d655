//! The files of a copied data directory, and their checksums.

use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use tokio::sync::watch;

use super::manifest::hex;
use super::pages::PageCheck;
use crate::data_dir::{is_mariadb_data, is_mysql57_data, walk};
use crate::{BackupFile, CopyError};

pub(super) const CHUNK_BYTES: usize = 1024 * 1024;

/// Files that the server recreates at startup.
const RECREATED_FILES: [&str; 3] = ["#innodb_temp", "ibtmp1", PERFORMANCE_SCHEMA];

/// The server recreates the files in this directory, but not the directory. Without it, plugins such as CLONE fail to
/// load (error 1123 on 9.7.4), and the node can be neither rebuilt nor a donor.
pub(super) const PERFORMANCE_SCHEMA: &str = "performance_schema";

/// Lists the files below `data` with their lengths, sorted. Rejects symlinks, which would lead out of the backup.
/// Blocking.
pub(super) fn list(data: &Path) -> Result<Vec<(PathBuf, u64)>, CopyError> {
    let mut files = Vec::new();
    walk(data, &mut |path, meta| {
        if meta.is_file() {
            files.push((path.to_owned(), meta.len()));
        } else if !meta.is_dir() {
            return Err(CopyError::incomplete(
                path,
                "it is neither a file nor a directory: a backup cannot include it",
            ));
        }
        Ok(())
    })?;
    files.sort();
    Ok(files)
}

/// Removes the files that the server recreates. Blocking.
pub(crate) fn tidy(data: &Path) -> Result<(), CopyError> {
    // MariaDB and MySQL 5.7 do not recreate the files in performance_schema.
    let is_kept = |name: &str| name == PERFORMANCE_SCHEMA && (is_mariadb_data(data) || is_mysql57_data(data));
    for name in RECREATED_FILES.into_iter().filter(|name| !is_kept(name)) {
        let path = data.join(name);
        let removed =
            if path.is_dir() { std::fs::remove_dir_all(&path) } else { std::fs::remove_file(&path) };
        match removed {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(CopyError::io("cannot remove", &path, error));
            }
            _ => {}
        }
    }
    let dir = data.join(PERFORMANCE_SCHEMA);
    std::fs::create_dir_all(&dir).map_err(|error| CopyError::io("cannot create", &dir, error))
}

/// Computes a file's SHA-256 and verifies its InnoDB pages in one pass. `each` gets the size of each chunk. Blocking.
pub(super) fn digest(
    path: &Path,
    name: String,
    cancel: &watch::Receiver<bool>,
    each: &mut dyn FnMut(u64),
) -> Result<BackupFile, CopyError> {
    let cannot = |error| CopyError::io("cannot read", path, error);
    let mut file = File::open(path).map_err(cannot)?;
    let mut pages = PageCheck::new(path);
    let (mut sum, mut bytes, mut chunk) = (Sha256::new(), 0, vec![0; CHUNK_BYTES]);
    loop {
        stop_if_cancelled(cancel)?;
        let count = fill(&mut file, &mut chunk).map_err(cannot)?;
        let Some(read) = chunk.get(..count).filter(|read| !read.is_empty()) else { break };
        sum.update(read);
        pages.feed(read).map_err(|page| CopyError::incomplete(path, page.to_string()))?;
        bytes += count as u64;
        each(count as u64);
    }
    Ok(BackupFile { path: name, bytes, sha256: hex(&sum.finalize()) })
}

/// Verifies the pages of the tables in a copy. CLONE copies damaged pages unnoticed (seen on 8.4 and 9.7). Blocking.
pub fn check_table_pages(data: &Path) -> Result<(), CopyError> {
    let mut chunk = vec![0; CHUNK_BYTES];
    walk(data, &mut |path, meta| {
        if !meta.is_file() || path.extension().is_none_or(|extension| extension != "ibd") {
            return Ok(());
        }
        let cannot = |error| CopyError::io("cannot read", path, error);
        let mut file = File::open(path).map_err(cannot)?;
        let mut pages = PageCheck::new(path);
        while let count @ 1.. = fill(&mut file, &mut chunk).map_err(cannot)? {
            pages.feed(&chunk[..count]).map_err(|page| CopyError::incomplete(path, page.to_string()))?;
        }
        Ok(())
    })
}

/// Reads until the buffer is full or the file ends.
pub(super) fn fill(file: &mut File, chunk: &mut [u8]) -> std::io::Result<usize> {
    let mut filled = 0;
    while let Some(rest) = chunk.get_mut(filled..).filter(|rest| !rest.is_empty()) {
        match file.read(rest) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

pub(super) fn stop_if_cancelled(cancel: &watch::Receiver<bool>) -> Result<(), CopyError> {
    // A dropped sender means that no caller waits for the result.
    match *cancel.borrow() || cancel.has_changed().is_err() {
        true => Err(CopyError::Cancelled { what: "reading the copy".to_owned() }),
        false => Ok(()),
    }
}
