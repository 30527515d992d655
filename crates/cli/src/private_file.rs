//! Files that only their owner can read.

use std::io;
use std::path::Path;
use xenon_host::AtomicWrite;

/// Writes a file atomically, with mode 0600 from its creation. Creates missing parent directories.
///
/// # Errors
/// [`io::ErrorKind::AlreadyExists`] if the file exists and `replace` is false.
pub(crate) fn write(path: &Path, text: &str, replace: bool) -> io::Result<()> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    AtomicWrite { overwrite: replace, ..AtomicWrite::default() }.write(path, text.as_bytes())
}
