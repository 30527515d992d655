//! Files that only their owner can read.

use std::io::{self, Write};
use std::path::Path;

/// Writes a file atomically, with mode 0600 from its creation. Creates missing parent directories.
///
/// # Errors
/// [`io::ErrorKind::AlreadyExists`] if the file exists and `replace` is false.
pub(crate) fn write(path: &Path, text: &str, replace: bool) -> io::Result<()> {
    let folder = match path.parent() {
        Some(folder) if !folder.as_os_str().is_empty() => folder,
        _ => Path::new("."),
    };
    std::fs::create_dir_all(folder)?;
    // `tempfile` creates files with mode 0600.
    let mut file = tempfile::Builder::new().prefix(".xenon.").tempfile_in(folder)?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    if replace { file.persist(path) } else { file.persist_noclobber(path) }.map_err(|error| error.error)?;
    // Syncing the directory makes the rename durable. The file is complete even if this fails.
    let _ = std::fs::File::open(folder).and_then(|folder| folder.sync_all());
    Ok(())
}
