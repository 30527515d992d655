//! Backups in the store. Each is a tar stream of an ordinary backup directory.

use crate::blob::{Blob, Progress};
use crate::error::{ArchiveError, Result, blocking};
use crate::{Archive, random_id};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use xenon_gtid::GtidSet;

/// The writer's description of a backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupInfo {
    /// The ID of the history that continues the backup.
    pub history: String,
    /// The endpoint of the copied node.
    pub node: String,
    /// The transactions in the backup.
    pub executed: GtidSet,
    /// The end of the copy, in Unix milliseconds.
    pub unix_ms: u64,
}

/// A completely uploaded backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    /// The time in UTC, with a random suffix.
    pub id: String,
    /// The origin and the position.
    #[serde(flatten)]
    pub info: BackupInfo,
    pub(crate) data: Blob,
    #[serde(skip)]
    pub(crate) lacks_parts: bool,
}

impl Backup {
    /// Returns the uncompressed size.
    pub fn bytes(&self) -> u64 {
        self.data.bytes
    }

    pub(crate) fn name(&self) -> String {
        format!("{}/backups/{}", self.info.history, self.id)
    }
}

/// The stored parts of a backup, whether or not it has a record.
#[derive(Default)]
pub(crate) struct Upload {
    pub(crate) parts: u64,
    pub(crate) modified_ms: u64,
}

impl Archive {
    /// Uploads a backup directory. `progress` receives the number of bytes read.
    pub async fn upload_backup(
        &self,
        dir: &Path,
        info: BackupInfo,
        progress: Progress<'_>,
    ) -> Result<Backup> {
        // A node that does not share the leader's storage fails here.
        self.history(&info.history).await?;
        let time = jiff::Timestamp::from_millisecond(info.unix_ms.cast_signed()).unwrap_or_default();
        let id = format!("{}-{:.8}", time.strftime("%Y%m%dT%H%M%SZ"), random_id());
        let prefix = format!("{}/backup-parts/{id}", info.history);
        let ((reader, writer), dir) = (io::pipe()?, dir.to_owned());
        let pack = blocking(move || {
            let mut tar = tar::Builder::new(writer);
            tar.sparse(false);
            tar.append_dir_all(".", dir)?;
            Ok(tar.finish()?)
        });
        // A failed upload breaks the pipe, so its error comes first.
        let (written, packed) = tokio::join!(self.write_blob(prefix, Box::new(reader), progress), pack);
        let (data, first_part) = written?;
        if let Err(error) = packed {
            self.discard_parts(&data.prefix, data.objects()).await;
            return Err(error);
        }
        let backup = Backup { id, info, data, lacks_parts: false };
        // Retention deletes the parts of an upload that has stalled for hours.
        if self.lacks_parts(&backup).await? {
            return Err(ArchiveError::Missing(format!("a part of backup {}", backup.id)));
        }
        let object = [self.codec.encode_record(&backup.name(), &backup)?, first_part].concat();
        self.objects.put(&backup.name(), object).await?;
        Ok(backup)
    }

    /// Creates a backup directory, and verifies the stream. `progress` receives the number of bytes written.
    pub async fn download_backup(&self, backup: &Backup, dir: &Path, progress: Progress<'_>) -> Result {
        let ((mut reader, writer), dir, name) = (io::pipe()?, dir.to_owned(), backup.name());
        let unpack = blocking(move || {
            tar::Archive::new(&mut reader).unpack(dir)?;
            Ok(io::copy(&mut reader, &mut io::sink()).map(drop)?)
        });
        match tokio::join!(self.read_blob(&name, &backup.data, Box::new(writer), progress), unpack) {
            // A failure to unpack breaks the pipe.
            (Err(ArchiveError::Local(_)), Err(cause)) => Err(cause),
            (read, unpacked) => read.and(unpacked),
        }
    }

    /// Returns a history's backups, oldest first. Omits those with a damaged record, so that the others stay usable.
    pub async fn backups(&self, history: &str) -> Result<Vec<Backup>> {
        let mut backups: Vec<Backup> = Vec::new();
        for id in self.objects.list(&format!("{history}/backups"), |name| Some(name.to_owned())).await? {
            backups.extend(self.intact_record::<Backup>(&format!("{history}/backups/{id}")).await?);
        }
        backups.sort_by_key(|backup| backup.info.unix_ms);
        // Listing the parts of all backups would take thousands of requests for a large database.
        if let Some(newest) = backups.last_mut() {
            newest.lacks_parts = self.lacks_parts(newest).await?;
        }
        Ok(backups)
    }

    async fn lacks_parts(&self, backup: &Backup) -> Result<bool> {
        let uploads = self.uploads(&backup.info.history, &backup.id).await?;
        Ok(uploads.get(&backup.id).map_or(0, |upload| upload.parts) < backup.data.objects())
    }

    /// Lists a history's backup parts by backup ID, beginning with the ID `from`.
    pub(crate) async fn uploads(&self, history: &str, from: &str) -> Result<BTreeMap<String, Upload>> {
        let (dir, mut uploads) = (format!("{history}/backup-parts"), BTreeMap::<String, Upload>::new());
        let mut listing = self.objects.listing_after(&dir, from);
        while let Some((name, modified_ms)) = listing.next().await? {
            if let Some((id, _index)) = name.split_once('.') {
                let upload = uploads.entry(id.to_owned()).or_default();
                upload.parts += 1;
                upload.modified_ms = upload.modified_ms.max(modified_ms);
            }
        }
        Ok(uploads)
    }
}
