//! The errors of the backup store.

/// A failed operation on the store.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum ArchiveError {
    #[error("{0}")]
    Settings(String),
    #[error("cannot access {name} in the backup store: {why}")]
    Unavailable { name: String, why: String },
    #[error(
        "the backup directory {0} does not exist; mount the shared storage, or create the directory on it"
    )]
    NoDirectory(std::path::PathBuf),
    #[error(
        "{0} holds no backup store; check the location, which must be the same shared storage on all nodes"
    )]
    NoStore(String),
    #[error("the backup store has format {0}, which this version cannot read; upgrade Xenon")]
    Format(u32),
    #[error("the backup store is encrypted; name its key with backup.key-file or --key-file")]
    KeyRequired,
    #[error("the backup store is encrypted with another key; check backup.key-file or --key-file")]
    WrongKey,
    #[error("the backup store is not encrypted; remove backup.key-file, or use a new location")]
    NotEncrypted,
    #[error(
        "the backup store let several writers create the same object; use storage with conditional writes"
    )]
    NotAtomic,
    #[error("{0} is missing from the backup store")]
    Missing(String),
    #[error(
        "the last entries of history {0} are missing from the backup store; delete {0}/idle to restore without them"
    )]
    Truncated(String),
    #[error("{name} in the backup store is damaged: {why}")]
    Damaged { name: String, why: String },
    #[error("cannot read or write a local file: {0}")]
    Local(#[from] std::io::Error),
}

pub(crate) type Result<T = ()> = std::result::Result<T, ArchiveError>;

pub(crate) fn damaged(name: &str, why: impl ToString) -> ArchiveError {
    ArchiveError::Damaged { name: name.to_owned(), why: why.to_string() }
}

/// Reports the innermost cause, because the outer errors only repeat the request.
pub(crate) fn unavailable(name: &str, mut error: &dyn std::error::Error) -> ArchiveError {
    while let Some(cause) = error.source() {
        error = cause;
    }
    // The other elements of an S3 error can quote the request, including its session token.
    let text = error.to_string();
    let message = text.split_once("<Message>").and_then(|(_, rest)| rest.split('<').next());
    let why = message.unwrap_or(&text).replace('\n', " ").chars().take(300).collect();
    ArchiveError::Unavailable { name: name.to_owned(), why }
}

/// Runs file operations or compression on a blocking thread.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(std::io::Error::other)?
}
