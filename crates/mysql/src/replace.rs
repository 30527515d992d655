//! Atomic file replacement.

use std::fs::{File, Metadata, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

/// Replaces the file atomically and durably, with the owner and mode of `like`, or else with mode 0600. Blocking.
pub(crate) fn replace_file(path: &Path, bytes: &[u8], like: Option<&Metadata>) -> io::Result<()> {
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
            crate::copy::set_owner(&new, meta.uid(), meta.gid())?;
        }
    }
    file.write_all(bytes)?;
    file.sync_all()?;
    std::fs::rename(&new, path)?;
    path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}
