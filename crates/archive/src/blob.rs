//! Stores a stream of any length as numbered parts, with bounded memory.
//!
//! The first part follows the record that describes the stream, so a short stream takes one request.

use crate::Archive;
use crate::codec::{PART_BYTES, hex};
use crate::error::{ArchiveError, Result, blocking, damaged};
use futures_util::{StreamExt, TryStreamExt, stream};
use ring::digest::{Context, SHA256};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use std::io::{Read, Write};
use tokio::sync::mpsc;

/// Larger streams are downloaded one at a time.
const SMALL_STREAM_BYTES: u64 = 1 << 20;

/// Receives the number of uncompressed bytes transferred so far.
pub(crate) type Progress<'a> = &'a (dyn Fn(u64) + Sync);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Blob {
    /// The parts are named `<prefix>.<index>`.
    pub(crate) prefix: String,
    parts: u64,
    pub(crate) bytes: u64,
    sha256: String,
}

impl Blob {
    /// Returns the number of parts that are separate objects.
    pub(crate) fn objects(&self) -> u64 {
        self.parts.saturating_sub(1)
    }

    fn part_name(&self, index: u64) -> String {
        part_name(&self.prefix, index)
    }
}

fn part_name(prefix: &str, index: u64) -> String {
    format!("{prefix}.{index:08}")
}

impl Archive {
    /// Uploads all parts but the first, which it returns.
    pub(crate) async fn write_blob(
        &self,
        prefix: String,
        mut source: Box<dyn Read + Send>,
        progress: Progress<'_>,
    ) -> Result<(Blob, Vec<u8>)> {
        let (sender, mut receiver) = mpsc::channel(1);
        let (codec, objects) = (self.codec.clone(), self.objects.clone());
        let (own_prefix, mut uploaded) = (prefix.clone(), 0);
        let encode = blocking(move || {
            let mut blob = Blob { prefix, parts: 0, bytes: 0, sha256: String::new() };
            let (mut digest, mut data, mut first) = (Context::new(&SHA256), Vec::new(), Vec::new());
            while source.by_ref().take(PART_BYTES as u64).read_to_end(&mut data)? > 0 {
                let name = blob.part_name(blob.parts);
                let part = codec.encode_part(&name, &data)?;
                digest.update(&data);
                blob.bytes += data.len() as u64;
                match blob.parts {
                    0 => first = part,
                    _ => sender.blocking_send((name, part, blob.bytes)).map_err(std::io::Error::other)?,
                }
                blob.parts += 1;
                data.clear();
            }
            Ok((Blob { sha256: hex(digest.finish().as_ref()), ..blob }, first))
        });
        let put = move |(name, part, done): (String, Vec<u8>, u64)| {
            let objects = objects.clone();
            async move { objects.put(&name, part).await.map(|()| done) }
        };
        let mut uploads = stream::poll_fn(move |cx| receiver.poll_recv(cx))
            .map(put)
            .buffered(self.concurrent_parts)
            .boxed();
        let upload = async {
            while let Some(done) = uploads.try_next().await? {
                uploaded += 1;
                progress(done);
            }
            Ok::<_, ArchiveError>(())
        };
        let outcome = tokio::try_join!(encode, upload);
        drop(uploads);
        if outcome.is_err() {
            self.discard_parts(&own_prefix, uploaded + self.concurrent_parts as u64).await;
        }
        Ok(outcome?.0)
    }

    /// Deletes parts that no record refers to, so that retries do not fill the store.
    pub(crate) async fn discard_parts(&self, prefix: &str, count: u64) {
        let names: Vec<_> = (1..=count).map(|index| part_name(prefix, index)).collect();
        // If this fails too, retention deletes them later.
        let _ = self.objects.delete(names).await;
    }

    /// Writes the stream of the object `record` to `sink`, and verifies it. After an error, the output is invalid.
    pub(crate) async fn read_blob(
        &self,
        record: &str,
        blob: &Blob,
        mut sink: Box<dyn Write + Send>,
        progress: Progress<'_>,
    ) -> Result {
        let _permit =
            if blob.bytes > SMALL_STREAM_BYTES { self.large_downloads.acquire().await.ok() } else { None };
        let read = |index| self.read_part(record, blob, index);
        let mut parts = stream::iter(0..blob.parts).map(read).buffered(self.concurrent_parts).boxed();
        let (mut digest, mut done) = (Context::new(&SHA256), 0);
        let mut data = Vec::with_capacity(PART_BYTES.min(blob.bytes.try_into().unwrap_or(PART_BYTES)));
        while let Some((index, part)) = parts.try_next().await? {
            let (codec, name) = (self.codec.clone(), blob.part_name(index));
            let decode = blocking(move || {
                codec.decode_part(&name, part, &mut data)?;
                digest.update(&data);
                sink.write_all(&data)?;
                Ok((sink, digest, data))
            });
            (sink, digest, data) = match decode.await {
                Err(ArchiveError::Damaged { why, .. }) if index == 0 => return Err(damaged(record, why)),
                outcome => outcome?,
            };
            done += data.len() as u64;
            progress(done);
        }
        match hex(digest.finish().as_ref()) == blob.sha256 {
            true => Ok(()),
            false => Err(damaged(record, "its data has a wrong checksum")),
        }
    }

    async fn read_part(&self, record: &str, blob: &Blob, index: u64) -> Result<(u64, Vec<u8>)> {
        if index > 0 {
            return Ok((index, self.objects.require(&blob.part_name(index)).await?));
        }
        let mut object = self.objects.require(record).await?;
        let header_bytes = object.len() - self.codec.decode_record::<IgnoredAny>(record, &object)?.1.len();
        object.drain(..header_bytes);
        Ok((index, object))
    }
}
