//! S5: syncs the files of tables that are not crash-safe. A shutdown closes them without a sync.

use std::fs::{File, read_dir};
use std::io;
use std::path::Path;

/// The files of MyISAM, Aria, CSV and ARCHIVE.
const EXTENSIONS: [&str; 7] = ["MYD", "MYI", "MAD", "MAI", "CSV", "CSM", "ARZ"];

/// Syncs those files in every database of a data directory. Blocking.
///
/// # Errors
/// A database's directory or one of the files cannot be read or synced.
pub fn sync_table_files(data_dir: &Path) -> io::Result<()> {
    for database in read_dir(data_dir)? {
        // Files, and directories such as lost+found, cannot be listed.
        let Ok(files) = read_dir(database?.path()) else { continue };
        for file in files {
            let path = file?.path();
            if path.extension().is_some_and(|found| EXTENSIONS.iter().any(|it| found == *it)) {
                File::open(path)?.sync_all()?;
            }
        }
    }
    Ok(())
}
