//! The backup store: backups and archived transactions in a directory or in S3-compatible storage.
//!
//! `docs/reference/archive-format.md` specifies the format. Writers take no lock: each object that orders events is
//! created only if it does not exist, and a record is written after the data that it describes. Every request has a
//! deadline, and any future may be dropped. A call on a hung mount keeps its blocking thread after the deadline, so the
//! agent uses the store from separate runtimes.

mod backup;
mod blob;
mod catalog;
mod codec;
mod directory;
mod error;
mod history;
mod location;
mod log;
mod objects;
mod position;
mod retention;

pub use backup::{Backup, BackupInfo};
pub use catalog::{Catalog, Gap, Window};
pub use error::ArchiveError;
pub use history::History;
pub use location::Location;
pub use log::{Entry, Header};
pub use objects::Created;
pub use position::Position;
pub use retention::Expired;

use codec::Codec;
use error::{Result, blocking};
use objects::Objects;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tokio::sync::Semaphore;

const FORMAT: u32 = 1;
const IDENTITY: &str = "store.json";
/// A record's first read. Only a very long GTID set needs a second one.
const RECORD_BYTES: u64 = 16 << 10;
const PROBE_WRITERS: usize = 8;

#[derive(Serialize, Deserialize)]
struct Identity {
    format: u32,
    #[serde(default)]
    id: String,
    key_fingerprint: Option<String>,
}

/// An open store whose format and key have been checked. Clones share their connections.
#[derive(Clone)]
pub struct Archive {
    objects: Objects,
    codec: Arc<Codec>,
    /// Bounds the memory of concurrent downloads.
    large_downloads: Arc<Semaphore>,
    id: String,
}

impl std::fmt::Debug for Archive {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Archive({})", self.id)
    }
}

impl Archive {
    /// Opens an existing store, and writes nothing.
    pub async fn open(location: &Location) -> Result<Self> {
        Self::connect(location, false).await
    }

    /// Opens a store, and probes and initializes it if it is new. The directory or bucket must exist.
    pub async fn open_or_create(location: &Location) -> Result<Self> {
        Self::connect(location, true).await
    }

    async fn connect(location: &Location, may_create: bool) -> Result<Self> {
        let owned = location.clone();
        let connect =
            move || Ok((Codec::load(owned.key_file.as_deref())?, Objects::connect(&owned, may_create)?));
        let (codec, objects) = objects::with_deadline(&location.url, blocking(connect)).await??;
        let mut stored = objects.get(IDENTITY, None).await?;
        if stored.is_none() && may_create {
            probe(&objects).await?;
            let identity = Identity { format: FORMAT, id: random_id(), key_fingerprint: codec.fingerprint() };
            objects.create(IDENTITY, codec::json(IDENTITY, &identity)?).await?;
            stored = objects.get(IDENTITY, None).await?;
        }
        let stored = stored.ok_or_else(|| ArchiveError::NoStore(location.url.clone()))?;
        let identity: Identity =
            serde_json::from_slice(&stored).map_err(|why| error::damaged(IDENTITY, why))?;
        if identity.format != FORMAT {
            return Err(ArchiveError::Format(identity.format));
        }
        match (identity.key_fingerprint, codec.fingerprint()) {
            (Some(_), None) => Err(ArchiveError::KeyRequired),
            (None, Some(_)) => Err(ArchiveError::NotEncrypted),
            (stored, own) if stored != own => Err(ArchiveError::WrongKey),
            _ => Ok(Self {
                objects,
                codec: Arc::new(codec),
                large_downloads: Arc::new(Semaphore::new(1)),
                id: identity.id,
            }),
        }
    }

    /// Returns the store's random ID. Nodes that see different IDs do not share their storage.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Checks that objects can be written, listed and deleted, and that only one of several writers creates an object.
    pub async fn probe(&self) -> Result {
        probe(&self.objects).await
    }

    /// Reads a small named value. A damaged one counts as absent.
    pub async fn note<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        self.intact_record(&format!("notes/{name}")).await
    }

    /// Replaces a small named value, which is not encrypted.
    pub async fn put_note(&self, name: &str, value: &(impl Serialize + Sync)) -> Result {
        self.put_record(&format!("notes/{name}"), value).await
    }

    async fn put_record(&self, name: &str, value: &(impl Serialize + Sync)) -> Result {
        self.objects.put(name, self.codec.encode_record(name, value)?).await
    }

    /// Reads a record, and treats a damaged one as missing.
    async fn intact_record<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        match self.record(name).await {
            Err(ArchiveError::Damaged { .. }) => Ok(None),
            outcome => outcome,
        }
    }

    /// Reads the record at the start of an object.
    async fn record<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        let Some(mut bytes) = self.objects.get(name, Some(RECORD_BYTES)).await? else { return Ok(None) };
        if codec::split_record(&bytes).is_none() {
            bytes = self.objects.require(name).await?;
        }
        Ok(Some(self.codec.decode_record(name, &bytes)?.0))
    }
}

async fn probe(objects: &Objects) -> Result {
    let name = format!("probes/{}", random_id());
    let writers: Vec<_> = (0..PROBE_WRITERS).map(|_| objects.create(&name, vec![0])).collect();
    let outcomes = futures_util::future::join_all(writers).await;
    let outcomes = outcomes.into_iter().collect::<Result<Vec<_>>>()?;
    let deleted = objects.delete([name]).await;
    if outcomes.iter().filter(|outcome| **outcome == Created::Stored).count() > 1 {
        return Err(ArchiveError::NotAtomic);
    }
    deleted.and(objects.numbers("histories").await.map(drop))
}

fn random_id() -> String {
    format!("{:016x}", rand::random::<u64>())
}
