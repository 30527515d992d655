//! Backups in the store. Each is a tar stream of an ordinary backup directory.

use crate::blob::{Blob, Progress};
use crate::error::{ArchiveError, Result, blocking};
use crate::throttle::Throttled;
use crate::{Archive, random_id};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use xenon_plan::store::{Backup, BackupInfo, Defect};

const ID_TIME: &str = "%Y%m%dT%H%M%SZ";

#[derive(Serialize, Deserialize)]
struct Record {
    id: String,
    #[serde(flatten)]
    info: BackupInfo,
    data: Blob,
}

impl From<Record> for Backup {
    fn from(Record { id, info, data }: Record) -> Self {
        Self { id, info, bytes: data.bytes, defect: None }
    }
}

pub(crate) fn record_name(history: &str, id: &str) -> String {
    format!("{history}/backups/{id}")
}

pub(crate) fn damage_name(history: &str, id: &str) -> String {
    format!("{history}/damaged/{id}")
}

/// The backups whose parts are counted. A large database has hundreds of thousands of parts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PartCheck {
    All,
    /// The newest backups, down to the first complete one.
    Newest,
    None,
}

/// The stored parts of a backup, whether or not it has a record.
#[derive(Default)]
pub(crate) struct Upload {
    pub(crate) parts: u64,
    pub(crate) modified_ms: u64,
}

impl Archive {
    /// Uploads a backup directory at up to `throttle_mib_s`, where 0 means no limit. `progress` receives the number of
    /// bytes read.
    pub async fn upload_backup(
        &self,
        dir: &Path,
        info: BackupInfo,
        throttle_mib_s: u32,
        progress: Progress<'_>,
    ) -> Result<Backup> {
        // A node that does not share the leader's storage fails here.
        self.history(&info.history).await?;
        let time = jiff::Timestamp::from_millisecond(info.unix_ms.cast_signed()).unwrap_or_default();
        let id = format!("{}-{:.8}", time.strftime(ID_TIME), random_id());
        let prefix = format!("{}/backup-parts/{id}", info.history);
        let (reader, writer) = io::pipe()?;
        let dir = dir.to_owned();
        let pack = blocking(move || {
            let mut tar = tar::Builder::new(writer);
            tar.sparse(false);
            tar.append_dir_all(".", dir)?;
            Ok(tar.finish()?)
        });
        let source = Box::new(Throttled::new(reader, throttle_mib_s));
        // A failed upload breaks the pipe, so its error comes first.
        let (written, packed) = tokio::join!(self.write_blob(prefix, source, progress), pack);
        let (data, first_part) = written?;
        if let Err(error) = packed {
            self.discard_parts(&data.prefix, data.objects()).await;
            return Err(error);
        }
        let record = Record { id, info, data };
        // Retention deletes the parts of an upload that has stalled for hours.
        if self.count_parts(&record.info.history, &record.id).await? < record.data.objects() {
            return Err(ArchiveError::Missing(format!("a part of backup {}", record.id)));
        }
        let name = record_name(&record.info.history, &record.id);
        let object = [self.codec.encode_record(&name, &record)?, first_part].concat();
        self.objects.put(&name, object).await?;
        Ok(record.into())
    }

    /// Creates a backup directory, and verifies the stream. `progress` receives the number of bytes written.
    pub async fn download_backup(&self, backup: &Backup, dir: &Path, progress: Progress<'_>) -> Result {
        let name = record_name(&backup.info.history, &backup.id);
        let record = self.require_record(&name).await?;
        let (mut reader, writer) = io::pipe()?;
        let dir = dir.to_owned();
        let unpack = blocking(move || {
            tar::Archive::new(&mut reader).unpack(dir)?;
            Ok(io::copy(&mut reader, &mut io::sink()).map(drop)?)
        });
        match tokio::join!(self.read_blob(&name, &record.data, Box::new(writer), progress), unpack) {
            // A failure to unpack breaks the pipe.
            (Err(ArchiveError::Local(_)), Err(cause)) => Err(cause),
            (read, unpacked) => read.and(unpacked),
        }
    }

    /// Records that a drill has found the backup's data damaged. The backup is not usable afterwards.
    pub async fn mark_damaged(&self, backup: &Backup, why: &str) -> Result {
        self.put_record(&damage_name(&backup.info.history, &backup.id), &why).await
    }

    /// Returns whether the store has fewer parts of the backup than its record names.
    pub async fn lacks_parts(&self, backup: &Backup) -> Result<bool> {
        let record = self.require_record(&record_name(&backup.info.history, &backup.id)).await?;
        Ok(self.count_parts(&backup.info.history, &backup.id).await? < record.data.objects())
    }

    /// Returns a history's backups, oldest first. One that cannot be read gets a defect, so that the others stay usable.
    pub(crate) async fn checked_backups(&self, history: &str, check: PartCheck) -> Result<Vec<Backup>> {
        let ids = self.objects.names(&format!("{history}/backups")).await?;
        let damaged = self.objects.names(&format!("{history}/damaged")).await?;
        let uploads = match check {
            PartCheck::All => self.uploads(history).await?,
            PartCheck::Newest | PartCheck::None => BTreeMap::new(),
        };
        let mut backups: Vec<Backup> = Vec::new();
        for id in ids.into_iter().rev() {
            let record: Record = match self.record(&record_name(history, &id)).await {
                Ok(Some(record)) => record,
                // The backup has just expired.
                Ok(None) => continue,
                Err(error) => {
                    backups.push(unreadable(history, id, &error));
                    continue;
                }
            };
            let parts = match check {
                PartCheck::All => uploads.get(&id).map_or(0, |upload| upload.parts),
                PartCheck::Newest if !backups.iter().any(Backup::is_usable) => {
                    self.count_parts(history, &id).await?
                }
                PartCheck::Newest | PartCheck::None => record.data.objects(),
            };
            let mut defect = (parts < record.data.objects()).then_some(Defect::LacksParts);
            if damaged.contains(&id) {
                let why = self.record(&damage_name(history, &id)).await.ok().flatten();
                defect = Some(Defect::Damaged(why.unwrap_or_else(|| "a drill has failed".to_owned())));
            }
            backups.push(Backup { defect, ..record.into() });
        }
        backups.sort_by_key(|backup| backup.info.unix_ms);
        Ok(backups)
    }

    async fn require_record(&self, name: &str) -> Result<Record> {
        self.record(name).await?.ok_or_else(|| ArchiveError::Missing(name.to_owned()))
    }

    async fn count_parts(&self, history: &str, id: &str) -> Result<u64> {
        let dir = format!("{history}/backup-parts");
        let mut listing = self.objects.listing_after(&dir, id);
        let mut count = 0;
        while let Some((name, _)) = listing.next().await? {
            if name.split_once('.').is_some_and(|(owner, _)| owner == id) {
                count += 1;
            } else if !self.objects.is_directory() && name.as_str() > id {
                // A bucket's listing is sorted, but a service may ignore where it should begin.
                break;
            }
        }
        Ok(count)
    }

    /// Lists a history's backup parts by backup ID.
    pub(crate) async fn uploads(&self, history: &str) -> Result<BTreeMap<String, Upload>> {
        let dir = format!("{history}/backup-parts");
        let mut listing = self.objects.listing(&dir);
        let mut uploads = BTreeMap::<String, Upload>::new();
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

/// Describes a backup by its ID alone. A name without a time counts as new, so that retention leaves it alone.
fn unreadable(history: &str, id: String, error: &ArchiveError) -> Backup {
    let time = id.split_once('-').and_then(|(time, _)| jiff::civil::DateTime::strptime(ID_TIME, time).ok());
    let time = time.and_then(|time| jiff::tz::TimeZone::UTC.to_timestamp(time).ok());
    let unix_ms = time.unwrap_or(jiff::Timestamp::MAX).as_millisecond().unsigned_abs();
    let info = BackupInfo { history: history.to_owned(), unix_ms, ..BackupInfo::default() };
    Backup { id, info, bytes: 0, defect: Some(Defect::Unreadable(error.to_string())) }
}
