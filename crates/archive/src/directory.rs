//! File operations that only a store in a directory needs. All of them block.

use crate::error::{ArchiveError, Result, unavailable};
use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

/// Checks that the store's directory exists. Creating it would put the backups on the local disk whenever the shared
/// storage is not mounted.
pub(crate) fn require(root: &Path) -> Result {
    match root.try_exists() {
        Ok(true) => Ok(()),
        Ok(false) => Err(ArchiveError::NoDirectory(root.to_owned())),
        Err(error) => Err(unavailable(&root.to_string_lossy(), &error)),
    }
}

/// Keeps other users out of an empty directory, because objects get the default file mode.
pub(crate) fn restrict_if_empty(root: &Path) -> io::Result<()> {
    if fs::read_dir(root)?.next().is_some() {
        return Ok(());
    }
    fs::set_permissions(root, fs::Permissions::from_mode(root.metadata()?.mode() & !0o007))
}

/// Removes the files `<object>#<number>` that crashed writers left below `dir`. Listings do not show them.
pub(crate) fn remove_staging_files(dir: &Path, before_ms: u64) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        let is_staged =
            name.to_string_lossy().split_once('#').is_some_and(|(_, suffix)| suffix.parse::<u32>().is_ok());
        if entry.file_type()?.is_dir() {
            remove_staging_files(&entry.path(), before_ms)?;
        } else if is_staged
            && entry.metadata().is_ok_and(|file| file.mtime().unsigned_abs() < before_ms / 1000)
        {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}
