//! Named objects in a directory or a bucket, with a deadline on every request.

use crate::error::{ArchiveError, Result, blocking, unavailable};
use crate::{Location, directory};
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use object_store::aws::AmazonS3Builder;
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

/// The deadline of a request, including its retries.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(90);
/// No valid object is this large, so a longer file is cut off and then fails verification.
const FILE_BYTES_MAX: u64 = 32 << 20;
const DELETE_BATCH: usize = 1000;
/// The number of names that one step of [`Objects::last_number`] reads.
const SEARCH_NAMES: u64 = 100;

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
}

impl Objects {
    /// Builds the client, and sends no request. Blocking.
    pub(crate) fn connect(location: &Location, may_create: bool) -> Result<Self> {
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
                Ok(Self { store: store.clone(), unpooled: store, root: Some(root.into()) })
            }
            ("s3", path) => {
                let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
                let client = |options| {
                    let client = location.s3_client(bucket, AmazonS3Builder::from_env(), options);
                    client.map(|client| Arc::new(PrefixStore::new(client, prefix)))
                };
                let store = client(ClientOptions::new())?;
                let unpooled = client(ClientOptions::new().with_pool_max_idle_per_host(0))?;
                Ok(Self { store, unpooled, root: None })
            }
            (scheme, _) => {
                Err(ArchiveError::Settings(format!("{scheme}:// is not supported; use a directory or s3://")))
            }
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
        match with_deadline(name, read).await? {
            Err(Error::NotFound { .. }) => Ok(None),
            outcome => outcome.map(Some).map_err(|error| unavailable(name, &error)),
        }
    }

    pub(crate) async fn require(&self, name: &str) -> Result<Vec<u8>> {
        if let Some(bytes) = self.get(name, None).await? {
            return Ok(bytes);
        }
        self.require_root(name).await?;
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
        // The client creates missing directories, including those of an unmounted store.
        self.require_root(name).await?;
        let store = if mode == PutMode::Create { &self.unpooled } else { &self.store };
        Ok(with_deadline(name, store.put_opts(&name.into(), bytes.into(), mode.into())).await?.map(drop))
    }

    async fn require_root(&self, name: &str) -> Result {
        let Some(root) = self.root.clone() else { return Ok(()) };
        with_deadline(name, blocking(move || directory::require(&root))).await?
    }

    /// Begins to list the objects in `dir`, in no particular order.
    fn listing<'a>(&self, dir: &'a str) -> Listing<'a> {
        Listing { dir, objects: self.store.list(Some(&dir.into())) }
    }

    /// Begins to list the objects in `dir` whose names sort after `name`.
    pub(crate) fn listing_after<'a>(&self, dir: &'a str, name: &str) -> Listing<'a> {
        if name.is_empty() {
            return self.listing(dir);
        }
        Listing {
            dir,
            objects: self.store.list_with_offset(Some(&dir.into()), &format!("{dir}/{name}").into()),
        }
    }

    /// Parses the names of the objects in `dir`, and sorts the results.
    pub(crate) async fn list<T: Ord + Send>(
        &self,
        dir: &str,
        parse: fn(&str) -> Option<T>,
    ) -> Result<Vec<T>> {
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

    /// Returns the highest of the 12-digit names in `dir`. In a bucket, an exponential search skips most of the listing.
    pub(crate) async fn last_number(&self, dir: &str) -> Result<Option<u64>> {
        if self.root.is_some() {
            return Ok(self.numbers(dir).await?.pop());
        }
        let (mut last, mut skip) = (None, 0);
        loop {
            let offset = format!("{:012}", last.unwrap_or(0) + skip);
            let (mut listing, mut count, known) = (self.listing_after(dir, &offset), 0, last);
            while count < SEARCH_NAMES
                && let Some((name, _)) = listing.next().await?
            {
                let number = name.parse::<u64>().ok().filter(|_| name.len() == 12);
                count += u64::from(number > known);
                last = last.max(number);
            }
            skip = match count {
                SEARCH_NAMES => 2 * skip + SEARCH_NAMES,
                0 if skip > 0 => (skip / 4).saturating_sub(SEARCH_NAMES),
                _ => return Ok(last),
            };
        }
    }

    pub(crate) async fn delete(&self, names: impl Into<Vec<String>>) -> Result {
        const SUBJECT: &str = "an object to delete";
        let mut deletions =
            self.unpooled.delete_stream(stream::iter(names.into()).map(|name| Ok(name.into())).boxed());
        loop {
            match with_deadline(SUBJECT, deletions.next()).await? {
                None => return Ok(()),
                Some(Ok(_) | Err(Error::NotFound { .. })) => {}
                Some(Err(error)) => return Err(unavailable(SUBJECT, &error)),
            }
        }
    }

    /// Deletes the objects in `dir` that `select` chooses by name, and returns their number.
    pub(crate) async fn delete_where(
        &self,
        dir: &str,
        select: &(dyn Fn(&str) -> bool + Sync),
    ) -> Result<usize> {
        let (mut listing, mut batch, mut count) = (self.listing(dir), Vec::new(), 0);
        while let Some((name, _)) = listing.next().await? {
            if select(&name) {
                batch.push(format!("{dir}/{name}"));
                count += 1;
            }
            if batch.len() == DELETE_BATCH {
                self.delete(std::mem::take(&mut batch)).await?;
            }
        }
        self.delete(batch).await.map(|()| count)
    }

    /// Removes the half-written objects below `dir` that were last modified before this time. A bucket has none.
    pub(crate) async fn delete_unfinished(&self, dir: &str, before_ms: u64) -> Result {
        let Some(path) = self.root.as_ref().map(|root| root.join(dir)) else { return Ok(()) };
        let remove = blocking(move || Ok(directory::remove_staging_files(&path, before_ms)));
        match with_deadline(dir, remove).await?? {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(unavailable(dir, &error)),
            _ => Ok(()),
        }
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
    objects: BoxStream<'static, object_store::Result<ObjectMeta>>,
}

impl Listing<'_> {
    /// Returns the next object's name within the directory, and its modification time in Unix milliseconds.
    pub(crate) async fn next(&mut self) -> Result<Option<(String, u64)>> {
        let next = with_deadline(self.dir, self.objects.try_next()).await?;
        Ok(next.map_err(|error| unavailable(self.dir, &error))?.map(|object| {
            let name = object.location.as_ref().get(self.dir.len() + 1..).unwrap_or_default();
            (name.to_owned(), object.last_modified.timestamp_millis().try_into().unwrap_or_default())
        }))
    }
}

pub(crate) async fn with_deadline<T>(name: &str, request: impl Future<Output = T>) -> Result<T> {
    tokio::time::timeout(REQUEST_TIMEOUT, request).await.map_err(|_| ArchiveError::Unavailable {
        name: name.to_owned(),
        why: format!("the request timed out after {} s", REQUEST_TIMEOUT.as_secs()),
    })
}
