//! Named objects in a directory or a bucket, with a deadline on every request.

use crate::error::{ArchiveError, Result, blocking, unavailable};
use crate::{Location, directory};
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use object_store::local::LocalFileSystem;
use object_store::prefix::PrefixStore;
use object_store::{
    ClientOptions, Error, GetOptions, GetResult, GetResultPayload, ObjectMeta, ObjectStore, ObjectStoreExt,
    PutMode,
};
use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The time that a request gets beyond its retries. One attempt takes at most 30 s, which is the client's default.
const LAST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(85);
/// No valid object is this large, so a longer file is cut off and then fails verification.
const FILE_BYTES_MAX: u64 = 32 << 20;
const DELETE_BATCH: usize = 1000;
/// The number of directory entries that are examined within one deadline.
const SWEPT_AT_ONCE: usize = 10_000;

/// The store's one retry policy: how long a request is repeated after errors that may pass.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Patience {
    /// For callers that report the error, and try again by themselves.
    Short,
    /// For transfers that would lose finished work.
    Long,
}

impl Patience {
    fn duration(self) -> Duration {
        match self {
            Self::Short => Duration::from_secs(3),
            Self::Long => Duration::from_secs(360),
        }
    }

    pub(crate) async fn deadline<T>(self, name: &str, request: impl Future<Output = T>) -> Result<T> {
        let timeout = self.duration() + LAST_ATTEMPT_TIMEOUT;
        tokio::time::timeout(timeout, request).await.map_err(|_| ArchiveError::Unavailable {
            name: name.to_owned(),
            why: format!("the request timed out after {} s", timeout.as_secs()),
        })
    }
}

/// The outcome of a write that must not replace an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Created {
    /// This request created the object.
    Stored,
    /// Another writer, or an earlier attempt of this request, created the object.
    Exists,
}

#[derive(Clone)]
pub(crate) struct Objects {
    store: Arc<dyn ObjectStore>,
    /// The client for requests that are not repeated after a broken connection. It reuses no connection, because MinIO
    /// closes one without notice after it has refused a write.
    unpooled: Arc<dyn ObjectStore>,
    /// The store's directory, unless the store is a bucket.
    root: Option<Arc<Path>>,
    patience: Patience,
}

impl Objects {
    /// Builds the client, and sends no request.
    pub(crate) async fn open(location: &Location, patience: Patience) -> Result<Self> {
        let owned = location.clone();
        Patience::Short
            .deadline(&location.url, blocking(move || Self::connect(&owned, false, patience)))
            .await?
    }

    /// The blocking form of [`Objects::open`], which can also prepare a new directory.
    pub(crate) fn connect(location: &Location, may_create: bool, patience: Patience) -> Result<Self> {
        match location.url.split_once("://").unwrap_or(("file", &location.url)) {
            ("file", name) => {
                let root = Path::new(name);
                directory::require(root)?;
                if may_create {
                    // A directory of another owner keeps the mode that the operator gave it.
                    let _ = directory::restrict_if_empty(root);
                }
                let store =
                    LocalFileSystem::new_with_prefix(root).map_err(|error| unavailable(name, &error))?;
                let store = Arc::new(store.with_fsync(true));
                Ok(Self { store: store.clone(), unpooled: store, root: Some(root.into()), patience })
            }
            (scheme, path) => {
                let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
                let client = |options| {
                    let client = location.client(scheme, bucket, options, patience.duration());
                    client.map(|client| Arc::new(PrefixStore::new(client, prefix)))
                };
                let store = client(ClientOptions::new())?;
                let unpooled = client(ClientOptions::new().with_pool_max_idle_per_host(0))?;
                Ok(Self { store, unpooled, root: None, patience })
            }
        }
    }

    pub(crate) fn is_directory(&self) -> bool {
        self.root.is_some()
    }

    pub(crate) async fn exists(&self, name: &str) -> Result<bool> {
        match self.patience.deadline(name, self.store.head(&name.into())).await? {
            Ok(_) => Ok(true),
            Err(Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(unavailable(name, &error)),
        }
    }

    /// Reads an object, or at most its first `limit` bytes.
    pub(crate) async fn get(&self, name: &str, limit: Option<u64>) -> Result<Option<Vec<u8>>> {
        let options = GetOptions { range: limit.map(|limit| (0..limit).into()), ..GetOptions::default() };
        let read = Box::pin(async {
            let path = name.into();
            match self.store.get_opts(&path, options).await {
                Ok(object) => read_body(object).await,
                // An empty object has no valid range.
                Err(error @ Error::Generic { .. }) if limit.is_some() => match self.store.head(&path).await {
                    Ok(object) if object.size == 0 => Ok(Vec::new()),
                    _ => Err(error),
                },
                Err(error) => Err(error),
            }
        });
        match self.patience.deadline(name, read).await? {
            Err(Error::NotFound { .. }) => Ok(None),
            outcome => outcome.map(Some).map_err(|error| unavailable(name, &error)),
        }
    }

    pub(crate) async fn require(&self, name: &str) -> Result<Vec<u8>> {
        if let Some(bytes) = self.get(name, None).await? {
            return Ok(bytes);
        }
        self.in_directory(name, |root, _| directory::require(root)).await?;
        Err(ArchiveError::Missing(name.to_owned()))
    }

    pub(crate) async fn put(&self, name: &str, bytes: Vec<u8>) -> Result {
        self.write(name, bytes, PutMode::Overwrite).await?.map_err(|error| unavailable(name, &error))
    }

    pub(crate) async fn create(&self, name: &str, bytes: Vec<u8>) -> Result<Created> {
        match self.write(name, bytes, PutMode::Create).await? {
            Ok(()) => Ok(Created::Stored),
            Err(Error::AlreadyExists { .. }) => Ok(Created::Exists),
            Err(error) => Err(unavailable(name, &error)),
        }
    }

    async fn write(&self, name: &str, bytes: Vec<u8>, mode: PutMode) -> Result<object_store::Result<()>> {
        self.in_directory(name, directory::prepare_write).await?;
        let store = if mode == PutMode::Create { &self.unpooled } else { &self.store };
        let written =
            self.patience.deadline(name, store.put_opts(&name.into(), bytes.into(), mode.into())).await?;
        if written.is_ok() {
            self.in_directory(name, directory::finish_write).await?;
        }
        Ok(written.map(drop))
    }

    /// Runs a file operation on an object, unless the store is a bucket.
    async fn in_directory(&self, name: &str, operation: fn(&Path, &str) -> Result) -> Result {
        let Some(root) = self.root.clone() else { return Ok(()) };
        let owned = name.to_owned();
        self.patience.deadline(name, blocking(move || operation(&root, &owned))).await?
    }

    /// Begins to list the objects in `dir`, in no particular order.
    pub(crate) fn listing<'a>(&self, dir: &'a str) -> Listing<'a> {
        Listing { dir, patience: self.patience, objects: self.store.list(Some(&dir.into())) }
    }

    /// Begins to list the objects in `dir` whose names sort after `name`.
    pub(crate) fn listing_after<'a>(&self, dir: &'a str, name: &str) -> Listing<'a> {
        Listing {
            dir,
            patience: self.patience,
            objects: self.store.list_with_offset(Some(&dir.into()), &format!("{dir}/{name}").into()),
        }
    }

    /// Parses the names of the objects in `dir`, and sorts the results.
    async fn list<T: Ord + Send>(&self, dir: &str, parse: fn(&str) -> Option<T>) -> Result<Vec<T>> {
        let (mut listing, mut found) = (self.listing(dir), Vec::new());
        while let Some((name, _)) = listing.next().await? {
            found.extend(parse(&name));
        }
        found.sort_unstable();
        Ok(found)
    }

    pub(crate) async fn numbers(&self, dir: &str) -> Result<Vec<u64>> {
        self.list(dir, |name| name.parse().ok()).await
    }

    pub(crate) async fn names(&self, dir: &str) -> Result<Vec<String>> {
        self.list(dir, |name| Some(name.to_owned())).await
    }

    pub(crate) async fn delete(&self, names: impl Into<Vec<String>>) -> Result {
        const SUBJECT: &str = "an object to delete";
        let mut deletions =
            self.unpooled.delete_stream(stream::iter(names.into()).map(|name| Ok(name.into())).boxed());
        loop {
            match self.patience.deadline(SUBJECT, deletions.next()).await? {
                None => return Ok(()),
                Some(Ok(_) | Err(Error::NotFound { .. })) => {}
                Some(Err(error)) => return Err(unavailable(SUBJECT, &error)),
            }
        }
    }

    /// Deletes the objects in `dir` that `select` chooses by name.
    pub(crate) async fn delete_where(&self, dir: &str, select: &(dyn Fn(&str) -> bool + Sync)) -> Result {
        let mut listing = self.listing(dir);
        let mut batch = Vec::new();
        while let Some((name, _)) = listing.next().await? {
            if select(&name) {
                batch.push(format!("{dir}/{name}"));
            }
            if batch.len() == DELETE_BATCH {
                self.delete(std::mem::take(&mut batch)).await?;
            }
        }
        self.delete(batch).await
    }

    /// Removes the half-written objects below `dir` that were last modified before this time. A bucket has none.
    pub(crate) async fn delete_unfinished(&self, dir: &str, before_ms: u64) -> Result {
        let Some(path) = self.root.as_ref().map(|root| root.join(dir)) else { return Ok(()) };
        let mut sweep = directory::Sweep::new(path, before_ms);
        while !sweep.is_done() {
            let advance = blocking(move || Ok(sweep.advance(SWEPT_AT_ONCE).map(|()| sweep)));
            sweep = self.patience.deadline(dir, advance).await??.map_err(|error| unavailable(dir, &error))?;
        }
        Ok(())
    }
}

/// Allocates on the calling thread. The allocator would keep several freed parts for each of the blocking threads.
async fn read_body(object: GetResult) -> object_store::Result<Vec<u8>> {
    let GetResultPayload::File(file, _) = object.payload else { return object.bytes().await.map(Vec::from) };
    let length = object.range.end.min(FILE_BYTES_MAX);
    let mut body = Vec::with_capacity(length.try_into().unwrap_or_default());
    let read = blocking(move || Ok(file.take(length).read_to_end(&mut body).map(|_| body)?));
    read.await.map_err(|error| Error::Generic { store: "directory", source: error.into() })
}

pub(crate) struct Listing<'a> {
    dir: &'a str,
    patience: Patience,
    objects: BoxStream<'static, object_store::Result<ObjectMeta>>,
}

impl Listing<'_> {
    /// Returns the next object's name within the directory, and its modification time in Unix milliseconds.
    pub(crate) async fn next(&mut self) -> Result<Option<(String, u64)>> {
        let next = self.patience.deadline(self.dir, self.objects.try_next()).await?;
        Ok(next.map_err(|error| unavailable(self.dir, &error))?.map(|object| {
            let name = object.location.as_ref().get(self.dir.len() + 1..).unwrap_or_default();
            (name.to_owned(), object.last_modified.timestamp_millis().try_into().unwrap_or_default())
        }))
    }
}
