//! Tablespace files that the old data has outside its directory (`DATA DIRECTORY`).
//!
//! A copy has all tables inside its directory. The old files must not keep their names: MySQL refuses to start when it
//! finds two files with one tablespace ID, and no server creates a table whose file exists.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{CopyError, sync_folder, walk};
use crate::MysqldOptions;
use crate::process::Defaults;

/// The planned renames. All methods block, and can be repeated after a crash.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ExternalFiles(Vec<(PathBuf, PathBuf)>);

impl ExternalFiles {
    /// Finds the external files of the data directory `data`, whose server need not run.
    ///
    /// # Errors
    /// The option file or a directory cannot be read.
    pub fn find(options: &MysqldOptions, data: &Path, stamp: &str) -> Result<Self, CopyError> {
        let defaults = Defaults::of(options)
            .map_err(|error| CopyError::io("cannot read", &options.defaults_file, error))?;
        // MariaDB and MySQL 5.7 keep link files. Damaged old data must not prevent its replacement.
        let links = with_extension(data, "isl").unwrap_or_default();
        let targets = links.iter().filter_map(|link| std::fs::read_to_string(link).ok());
        let mut files: Vec<_> = targets.map(|target| data.join(target.trim_end())).collect();
        for directory in defaults.value("innodb_directories").unwrap_or_default().split(';').map(Path::new) {
            if directory.is_absolute() && directory.is_dir() {
                files.extend(with_extension(directory, "ibd")?);
            }
        }
        let in_data_directory =
            |file: &Path| file.ancestors().any(|above| above == data || above.join("ibdata1").exists());
        files.retain(|file| has_extension(file, "ibd") && file.is_file() && !in_data_directory(file));
        let rename = |file: PathBuf| (file.clone(), file.with_extension(format!("ibd.xenon-old-{stamp}")));
        Ok(Self(files.into_iter().map(rename).collect()))
    }

    /// Returns the names under which the files are kept.
    pub fn kept(&self) -> impl Iterator<Item = &Path> {
        self.0.iter().map(|(_, aside)| aside.as_path())
    }

    /// Renames the files, so that the server ignores them.
    ///
    /// # Errors
    /// A file cannot be renamed.
    pub fn move_aside(&self) -> Result<(), CopyError> {
        self.0.iter().try_for_each(|(original, aside)| rename_once(original, aside))
    }

    /// Restores the original names.
    ///
    /// # Errors
    /// A file cannot be renamed.
    pub fn put_back(&self) -> Result<(), CopyError> {
        self.0.iter().try_for_each(|(original, aside)| rename_once(aside, original))
    }
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|found| found == extension)
}

fn with_extension(directory: &Path, extension: &str) -> Result<Vec<PathBuf>, CopyError> {
    let mut files = Vec::new();
    let mut collect = |path: &Path| files.extend(has_extension(path, extension).then(|| path.to_owned()));
    let entries =
        std::fs::read_dir(directory).map_err(|error| CopyError::io("cannot read", directory, error))?;
    for path in entries.flatten().map(|entry| entry.path()).filter(|path| !path.ends_with("lost+found")) {
        collect(&path);
        if path.is_dir() {
            walk(&path, &mut |path, _| {
                collect(path);
                Ok(())
            })?;
        }
    }
    Ok(files)
}

fn rename_once(from: &Path, to: &Path) -> Result<(), CopyError> {
    if to.exists() || !from.exists() {
        return Ok(());
    }
    std::fs::rename(from, to).map_err(|error| CopyError::io("cannot rename", from, error))?;
    to.parent().map_or(Ok(()), sync_folder)
}
