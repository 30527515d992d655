//! The errors that prevent starting mysqld.

use std::io;
use std::path::PathBuf;

use xenon_plan::SqlError;

use crate::RewindError;

/// Why mysqld was not started.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the fields")]
pub enum StartError {
    /// The program cannot be run.
    #[error("cannot run {program}: {source}; check mysql.basedir")]
    Program { program: PathBuf, source: io::Error },
    /// The program's version is unsupported or unrecognized.
    #[error("{program}: {source}")]
    Version { program: PathBuf, source: SqlError },
    /// The option file cannot be read.
    #[error("cannot read {path}: {source}; check mysql.defaults-file")]
    DefaultsFile { path: PathBuf, source: io::Error },
    /// The agent runs as root, and no user is configured for mysqld.
    #[error(
        "mysqld refuses to run as root; put user=mysql into [mysqld] of {path}, or name a datadir there that its \
         user owns"
    )]
    NoUser { path: PathBuf },
    /// The data directory is empty or missing.
    #[error(
        "the data directory {data_dir} holds no data; bring it back, mount its disk, or rebuild this node"
    )]
    NoData { data_dir: PathBuf },
    /// The disk of the data directory is not mounted, and the data below it may be another server's.
    #[error(
        "the data directory {data_dir} may hold another server's data, since the disk that was mounted at {mounted_at} is \
         missing; mount it"
    )]
    NotMounted { data_dir: PathBuf, mounted_at: PathBuf },
    /// Persisted variables cannot be read or corrected, so the server might start writable.
    #[error(
        "mysqld is not started, since it might start writable: {path}: {why}; correct the file, or move it away and \
         repeat the SET PERSIST statements"
    )]
    Persisted { path: PathBuf, why: String },
    /// The `init_file` would make the server writable.
    #[error("mysqld is not started, since its init_file {path} switches read_only off; remove that from it")]
    InitFile { path: PathBuf },
    /// The agent's saved `server_id` or rewind plan cannot be read.
    #[error("mysqld is not started, since its server_id may have changed: {0}")]
    SavedState(#[from] RewindError),
    /// A mysqld is already running.
    #[error("mysqld runs already, as process {pid}")]
    Running { pid: i32 },
    /// The output file cannot be opened.
    #[error("cannot write {path}: {source}")]
    Output { path: PathBuf, source: io::Error },
}
