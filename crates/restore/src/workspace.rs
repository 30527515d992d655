//! The work directory of one restore.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};

use xenon_backup::{Scratch, WorkDir};

use crate::RestoreError;
use crate::error::{Result, blocking, io_error};

/// Space that a restore leaves free, because a production server may share the disk.
const RESERVED_BYTES: u64 = 128 << 20;

/// A locked directory. Dropping it removes its files in the background.
#[derive(Debug)]
pub struct Workspace {
    pub(crate) dir: WorkDir,
    /// `None` once no cleanup is needed.
    lock: Option<File>,
}

impl Workspace {
    /// Creates `parent/name`, after removing the server and the files that a killed process left there.
    pub async fn create(parent: &Path, name: &str) -> Result<Self> {
        let (parent, name) = (std::path::absolute(parent).map_err(io_error(parent))?, name.to_owned());
        let workspace = blocking(move || {
            let parent = std::fs::create_dir_all(&parent)
                .and_then(|()| parent.canonicalize())
                .map_err(io_error(&parent))?;
            // Opening would change the owner of a directory that is in use.
            let dir =
                WorkDir::find(&parent, &name).map_or_else(|| WorkDir::open(&parent, &name, &parent), Ok)?;
            let lock = File::open(dir.path()).map_err(io_error(dir.path()))?;
            match lock.try_lock() {
                Ok(()) => Ok(Self { dir, lock: Some(lock) }),
                Err(TryLockError::WouldBlock) => Err(RestoreError::Busy(dir.path().to_owned())),
                Err(TryLockError::Error(error)) => Err(io_error(dir.path())(error)),
            }
        })
        .await?;
        Scratch::kill_stale(workspace.dir.path()).await?;
        let (dir, logs) = (workspace.dir.clone(), workspace.logs());
        blocking(move || {
            ["backup", "logs", "tmp", "s.lock"].iter().try_for_each(|name| dir.clear(name))?;
            std::fs::create_dir(&logs).map_err(io_error(&logs))
        })
        .await?;
        Ok(workspace)
    }

    /// Returns the directory of the downloaded backup.
    pub fn backup(&self) -> PathBuf {
        self.dir.path().join("backup")
    }

    /// Returns the directory for pieces and relay logs.
    pub fn logs(&self) -> PathBuf {
        self.dir.path().join("logs")
    }

    pub(crate) async fn require_space(&self, bytes: u64) -> Result {
        let dir = self.dir.path().to_owned();
        blocking(move || {
            let space = rustix::fs::statvfs(&dir).map_err(|error| io_error(&dir)(error.into()))?;
            let (free, needed) =
                (space.f_bavail.saturating_mul(space.f_frsize), bytes.saturating_add(RESERVED_BYTES));
            if free < needed { Err(RestoreError::NoSpace { dir, free, needed }) } else { Ok(()) }
        })
        .await
    }

    /// Kills the server and removes the directory.
    pub async fn remove(mut self) -> Result {
        Scratch::kill_stale(self.dir.path()).await?;
        let (dir, _lock) = (self.dir.clone(), self.lock.take());
        blocking(move || Ok(dir.remove()?)).await
    }

    /// Leaves the files in place, until the next restore uses the directory.
    pub fn keep(mut self) {
        self.lock = None;
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        let Some(lock) = self.lock.take() else { return };
        let dir = self.dir.clone();
        std::thread::spawn(move || {
            if let Err(error) = dir.remove() {
                tracing::warn!(%error, "the files of a cancelled restore stay until the next one");
            }
            drop(lock);
        });
    }
}
