//! A backup store that outlives the clusters that use it.

use anyhow::Result;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use xenon_testkit::{Minio, Options, random_text};

/// A temporary directory or MinIO bucket.
pub struct Store {
    /// The value of `backup.to`.
    pub url: String,
    /// The server, if the store is a bucket.
    pub minio: Option<Minio>,
    dir: TempDir,
    is_encrypted: bool,
}

impl Store {
    /// Creates a store in a directory.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn directory() -> Result<Self> {
        let dir = tempfile::Builder::new().prefix("xenon-store-").tempdir()?;
        let path = dir.path().join("shop");
        fs::create_dir(&path)?;
        Ok(Self { url: path.display().to_string(), minio: None, dir, is_encrypted: false })
    }

    /// Starts MinIO, or ends the test as skipped if it cannot be fetched.
    ///
    /// # Errors
    /// The server does not start.
    pub async fn minio() -> Result<Self> {
        let minio = Some(Minio::start(&xenon_skip::require("minio")).await?);
        Ok(Self { url: format!("s3://{}/shop", Minio::BUCKET), minio, ..Self::directory()? })
    }

    /// Adds a random encryption key.
    ///
    /// # Errors
    /// The key file cannot be written.
    pub fn encrypted(self) -> Result<Self> {
        fs::write(self.key_file(), random_text(64))?;
        crate::make_private(self.key_file().as_ref())?;
        Ok(Self { is_encrypted: true, ..self })
    }

    /// Returns the path of the encryption key.
    pub fn key_file(&self) -> String {
        self.dir.path().join("key").display().to_string()
    }

    /// Makes all agents of a cluster use this store.
    pub fn configure(&self, options: &mut Options) {
        let mut keys = vec![("to", self.url.clone())];
        keys.extend(self.is_encrypted.then(|| ("key-file", self.key_file())));
        if let Some(minio) = &self.minio {
            keys.extend([
                ("s3-endpoint", format!("http://{}", minio.address)),
                ("s3-access-key", minio.keys.user.clone()),
                ("s3-secret-key", minio.keys.password.clone()),
            ]);
        }
        options
            .agent_keys
            .extend(keys.into_iter().map(|(key, value)| ("backup".to_owned(), key.to_owned(), value.into())));
    }

    /// Returns the pieces of the first history in a directory store, oldest first.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn pieces(&self) -> Result<Vec<PathBuf>> {
        let entries = fs::read_dir(Path::new(&self.url).join("1/log"))?.flatten();
        // A file has a suffix while it is being written.
        let complete = entries.filter(|entry| entry.file_name().to_string_lossy().parse::<u64>().is_ok());
        let mut pieces: Vec<_> = complete.map(|entry| entry.path()).collect();
        pieces.sort();
        Ok(pieces)
    }

    /// Keeps the directory for investigation, and returns it.
    pub fn keep(self) -> PathBuf {
        self.dir.keep()
    }
}
