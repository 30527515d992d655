//! Creates, locks and validates the directory of a local cluster.

use crate::state::{LOG_FILE, State};
use anyhow::{Context, Result, anyhow, bail};
use rustix::fs::{FlockOperation, flock, statvfs};
use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

/// Held by the process that owns the cluster.
pub(crate) const LOCK_FILE: &str = "playground.lock";
const FREE_BYTES_MIN: u64 = 1 << 30;

/// Creates a directory that only its owner can enter.
pub(crate) fn create_private_dir(dir: &Path) -> Result<()> {
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)
        .with_context(|| format!("the directory {} cannot be made", dir.display()))
}

/// Locks the directory until the returned file is dropped.
pub(crate) fn take_lock(dir: &Path) -> Result<File> {
    let path = dir.join(LOCK_FILE);
    let file = OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .mode(0o600)
        .open(&path)
        .with_context(|| format!("cannot write {}", path.display()))?;
    flock(&file, FlockOperation::NonBlockingLockExclusive).map_err(|_| {
        anyhow!("a local cluster is running in {}, or is being started or ended", dir.display())
    })?;
    Ok(file)
}

/// Removes the files of a cluster whose process is gone; refuses a directory with other files.
pub(crate) fn clear(dir: &Path) -> Result<()> {
    if let Some(state) = State::read(dir)? {
        if state.is_owned() || state.is_running() {
            bail!("a local cluster is running in {}", dir.display());
        }
        if state.keep {
            bail!(
                "{} holds the data of an earlier local cluster, which was to be kept; choose another directory, or \
                 remove it",
                dir.display()
            );
        }
        state.remove_files(dir)?;
    }
    let ours = [LOCK_FILE, LOG_FILE];
    let foreign =
        fs::read_dir(dir)?.flatten().find(|entry| !ours.iter().any(|name| entry.file_name() == *name));
    match foreign {
        Some(entry) => bail!(
            "{} is not empty (it holds {}) and no local cluster was made there; choose another directory",
            dir.display(),
            entry.file_name().display()
        ),
        None => Ok(()),
    }
}

/// Fails if there is too little free space for a cluster.
pub(crate) fn check_space(dir: &Path) -> Result<()> {
    let space = statvfs(dir).with_context(|| format!("the space in {} is not known", dir.display()))?;
    let free = space.f_bavail.saturating_mul(space.f_frsize);
    if free < FREE_BYTES_MIN {
        bail!(
            "{} has {} MiB of free space, and a local cluster needs 1024; choose another directory",
            dir.display(),
            free >> 20
        );
    }
    Ok(())
}
