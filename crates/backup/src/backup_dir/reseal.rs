//! Turns a backup whose data a scratch server has changed into a valid backup again.

use std::path::Path;

use tokio::sync::watch;

use super::DATA;
use super::files::tidy;
use super::take::checksum_files;
use crate::data_dir::required_keys::required_keys;
use crate::task::blocking;
use crate::{BackupProgress, CopyError, Manifest, chown_like, strip_identity, sync_all};

/// Verifies the pages of the backup in `dir`, and writes `manifest` with the current files. The server must have shut
/// down cleanly. Dropping the future cancels the work.
pub async fn reseal_backup(dir: &Path, manifest: Manifest) -> Result<(), CopyError> {
    let (dir, data) = (dir.to_owned(), dir.join(DATA));
    let (_hold, cancel) = watch::channel(false);
    blocking(move || {
        strip_identity(&data)?;
        tidy(&data)?;
        let files = checksum_files(&data, &watch::Sender::new(BackupProgress::default()), &cancel)?;
        let bytes = files.iter().map(|file| file.bytes).sum();
        Manifest { keys: required_keys(&data)?, bytes, files, ..manifest }.write(&dir)?;
        chown_like(&dir, &data)?;
        sync_all(&dir)
    })
    .await
}
