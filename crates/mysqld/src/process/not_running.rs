//! Verifies that no mysqld uses a data directory.

use std::fs::File;
use std::path::Path;

use rustix::process::{Flock, FlockType, fcntl_getlk};

use super::find::pid_in_data_dir;
use crate::DiskError;

/// Fails if a mysqld works in the directory or locks `ibdata1`. The lock also reveals a server in another container.
/// Blocking.
pub(crate) fn require_not_running(data_dir: &Path) -> Result<(), DiskError> {
    let running = |pid| Err(DiskError::Running { data_dir: data_dir.to_owned(), pid });
    if let Some(pid) = pid_in_data_dir(data_dir) {
        return running(pid);
    }
    let path = data_dir.join("ibdata1");
    let file = match File::open(&path) {
        Ok(file) => file,
        // The system tablespace is elsewhere, so only the process check applies.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        Err(source) => return Err(DiskError::Io { path, source }),
    };
    match fcntl_getlk(&file, &Flock::from(FlockType::WriteLock)) {
        Ok(None) => Ok(()),
        Ok(Some(lock)) => running(lock.pid.map_or(0, |pid| pid.as_raw_nonzero().get())),
        Err(errno) => Err(DiskError::Io { path, source: errno.into() }),
    }
}
