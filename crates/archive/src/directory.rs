//! File operations that only a store in a directory needs. All of them block.

use crate::error::{ArchiveError, Result, unavailable};
use std::fs;
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The permission bits of other users.
const OTHERS: u32 = 0o007;

/// Checks that the store's directory exists. Creating it would put the backups on the local disk whenever the shared
/// storage is not mounted.
pub(crate) fn require(root: &Path) -> Result {
    match root.try_exists() {
        Ok(true) => Ok(()),
        Ok(false) => Err(ArchiveError::NoDirectory(root.to_owned())),
        Err(error) => Err(unavailable(&root.to_string_lossy(), &error)),
    }
}

/// Keeps other users out of an empty directory. One with other content keeps the mode that the operator gave it.
pub(crate) fn restrict_if_empty(root: &Path) -> io::Result<()> {
    if fs::read_dir(root)?.next().is_some() {
        return Ok(());
    }
    restrict(root)
}

/// Keeps other users out of the object's top directory, because the client creates files with the default mode.
pub(crate) fn prepare_write(root: &Path, name: &str) -> Result {
    // The client creates missing directories, including those of an unmounted store.
    require(root)?;
    if let Some((top, _)) = name.split_once('/') {
        let top = root.join(top);
        // The write reports a directory that cannot be created. Some network file systems have fixed modes.
        let _ =
            fs::DirBuilder::new().mode(0o770).create(&top).and_then(|()| fs::File::open(root)?.sync_all());
        let _ = restrict(&top);
    }
    Ok(())
}

/// Restricts the object itself, so that a copy of it is private too.
pub(crate) fn finish_write(root: &Path, name: &str) -> Result {
    // The top directory protects an object whose mode cannot be changed.
    let _ = restrict(&root.join(name));
    Ok(())
}

fn restrict(path: &Path) -> io::Result<()> {
    match path.metadata()?.mode() {
        mode if mode & OTHERS == 0 => Ok(()),
        mode => fs::set_permissions(path, fs::Permissions::from_mode(mode & !OTHERS)),
    }
}

/// Removes the files `<object>#<number>` that crashed writers left below a directory. Listings do not show them. The
/// work is done in steps, because a store can have millions of files.
pub(crate) struct Sweep {
    unread: Vec<PathBuf>,
    reading: Option<fs::ReadDir>,
    before_ms: u64,
}

impl Sweep {
    pub(crate) fn new(dir: PathBuf, before_ms: u64) -> Self {
        Self { unread: vec![dir], reading: None, before_ms }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.reading.is_none() && self.unread.is_empty()
    }

    /// Examines up to `count` directory entries.
    pub(crate) fn advance(&mut self, count: usize) -> io::Result<()> {
        for _ in 0..count {
            let examined = match self.reading.as_mut().and_then(Iterator::next) {
                Some(entry) => self.examine(&entry?),
                None => {
                    self.reading = None;
                    let Some(dir) = self.unread.pop() else { break };
                    fs::read_dir(dir).map(|entries| self.reading = Some(entries))
                }
            };
            match examined {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    fn examine(&mut self, entry: &fs::DirEntry) -> io::Result<()> {
        let name = entry.file_name();
        let is_staged =
            name.to_string_lossy().split_once('#').is_some_and(|(_, suffix)| suffix.parse::<u32>().is_ok());
        if entry.file_type()?.is_dir() {
            self.unread.push(entry.path());
        } else if is_staged && entry.metadata()?.mtime().unsigned_abs() < self.before_ms / 1000 {
            fs::remove_file(entry.path())?;
        }
        Ok(())
    }
}
