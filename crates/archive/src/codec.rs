//! Encodes records (authenticated JSON) and parts (compressed and optionally encrypted data).

use crate::error::{ArchiveError, Result, damaged};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac::{self, HMAC_SHA256};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;
use std::path::Path;

/// The largest amount of data in one part, before compression.
pub(crate) const PART_BYTES: usize = 4 << 20;
/// The fastest standard level, because the archiver shares the primary's host.
const COMPRESSION_LEVEL: i32 = 1;
const KEY_BYTES_MIN: usize = 32;

pub(crate) struct Codec {
    /// Made from the key file, or from an empty secret if the store is not encrypted.
    master: hmac::Key,
    is_encrypted: bool,
}

impl Codec {
    pub(crate) fn load(key_file: Option<&Path>) -> Result<Self> {
        let secret = key_file.map(read_secret).transpose()?.unwrap_or_default();
        Ok(Self { master: hmac::Key::new(HMAC_SHA256, &secret), is_encrypted: key_file.is_some() })
    }

    pub(crate) fn fingerprint(&self) -> Option<String> {
        self.is_encrypted.then(|| hex(hmac::sign(&self.master, b"fingerprint").as_ref()))
    }

    pub(crate) fn encode_record(&self, name: &str, value: &impl Serialize) -> Result<Vec<u8>> {
        let json = json(name, value)?;
        Ok([&json[..], b"\n", self.checksum(name, &json).as_bytes(), b"\n"].concat())
    }

    /// Returns the value, and the bytes that follow the record.
    pub(crate) fn decode_record<'a, T: DeserializeOwned>(
        &self,
        name: &str,
        bytes: &'a [u8],
    ) -> Result<(T, &'a [u8])> {
        let [json, checksum, rest] =
            split_record(bytes).ok_or_else(|| damaged(name, "its header is incomplete"))?;
        if checksum != self.checksum(name, json).as_bytes() {
            return Err(damaged(name, "its header has a wrong checksum"));
        }
        Ok((serde_json::from_slice(json).map_err(|why| damaged(name, why))?, rest))
    }

    /// Covers the name, so that a record is not accepted in another record's place.
    fn checksum(&self, name: &str, json: &[u8]) -> String {
        hex(hmac::sign(&self.master, &[b"record ", name.as_bytes(), b"\n", json].concat()).as_ref())
    }

    pub(crate) fn encode_part(&self, name: &str, data: &[u8]) -> Result<Vec<u8>> {
        let mut compressor = zstd::bulk::Compressor::new(COMPRESSION_LEVEL)?;
        compressor.include_checksum(true)?;
        let mut part = compressor.compress(data)?;
        if self.is_encrypted {
            let nonce: [u8; NONCE_LEN] = rand::random();
            self.cipher(name)?
                .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut part)
                .map_err(|_| io::Error::other("encryption failed"))?;
            part.extend(nonce);
        }
        Ok(part)
    }

    /// Replaces the content of `data`, whose capacity limits the size.
    pub(crate) fn decode_part(&self, name: &str, mut part: Vec<u8>, data: &mut Vec<u8>) -> Result {
        let mut frame = part.as_mut_slice();
        if self.is_encrypted {
            let (sealed, nonce) =
                frame.split_last_chunk_mut().ok_or_else(|| damaged(name, "it is truncated"))?;
            frame = self
                .cipher(name)?
                .open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), sealed)
                .map_err(|_| damaged(name, "it fails authentication"))?;
        }
        data.clear();
        zstd::bulk::Decompressor::new()?
            .decompress_to_buffer(frame, data)
            .map(drop)
            .map_err(|why| damaged(name, why))
    }

    fn cipher(&self, name: &str) -> Result<LessSafeKey> {
        let key = hmac::sign(&self.master, format!("part {name}").as_bytes());
        let key = UnboundKey::new(&AES_256_GCM, key.as_ref())
            .map_err(|_| io::Error::other("invalid key length"))?;
        Ok(LessSafeKey::new(key))
    }
}

fn read_secret(path: &Path) -> Result<Vec<u8>> {
    let invalid = |why| ArchiveError::Settings(format!("the key file {} {why}", path.display()));
    let content = std::fs::read(path).map_err(|error| invalid(format!("cannot be read: {error}")))?;
    // An editor can add a byte order mark to a copy of the key.
    let secret = content.strip_prefix(b"\xef\xbb\xbf").unwrap_or(content.as_slice()).trim_ascii();
    if secret.len() < KEY_BYTES_MIN {
        return Err(invalid(format!(
            "has fewer than {KEY_BYTES_MIN} bytes; create one with: openssl rand -hex 32"
        )));
    }
    Ok(secret.to_vec())
}

/// Returns the JSON line, the checksum line and the remaining bytes.
pub(crate) fn split_record(bytes: &[u8]) -> Option<[&[u8]; 3]> {
    let mut lines = bytes.splitn(3, |byte| *byte == b'\n');
    Some([lines.next()?, lines.next()?, lines.next()?])
}

pub(crate) fn json(name: &str, value: &impl Serialize) -> Result<Vec<u8>> {
    serde_json::to_vec(value).map_err(|why| damaged(name, why))
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
