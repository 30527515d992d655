//! Atomic file replacement.

use std::fs::{File, Metadata, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

/// Replaces the file atomically and durably, with the owner and mode of `like`, or else with mode 0600. Blocking.
pub fn replace_file(path: &Path, bytes: &[u8], like: Option<&Metadata>) -> io::Result<()> {
    let new = path.with_extension("xenon-new");
    match std::fs::remove_file(&new) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    // A link that stands there by now is not followed: mysqld's user can write in its directories, and this may be root.
    let mut file = File::create_new(&new)?;
    let mode = like.map_or(0o600, |meta| meta.permissions().mode() & 0o666);
    file.set_permissions(Permissions::from_mode(mode))?;
    if let Some(meta) = like {
        let own = file.metadata()?;
        if (own.uid(), own.gid()) != (meta.uid(), meta.gid()) {
            set_owner(&new, meta.uid(), meta.gid())?;
        }
    }
    file.write_all(bytes)?;
    file.sync_all()?;
    std::fs::rename(&new, path)?;
    path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}

/// Sets the owner and the group, each if this process may. An unprivileged agent runs as mysqld's user, so mysqld can
/// use its files whoever owns the data directory. Does not follow links, because mysqld's user can create them.
pub fn set_owner(path: &Path, uid: u32, gid: u32) -> std::io::Result<()> {
    for (uid, gid) in [(Some(uid), Some(gid)), (None, Some(gid))] {
        match std::os::unix::fs::lchown(path, uid, gid) {
            // The second kind reports an ID that the user namespace does not map.
            Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::InvalidInput) => {}
            outcome => return outcome,
        }
    }
    Ok(())
}
