//! A local MinIO server, as S3-compatible backup storage.

use crate::{Account, Process, random_text, wait_until};
use anyhow::{Context, Result};
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use xenon_playground::AddressBlock;

/// The start of 4,096 ports below the ephemeral range.
const FIRST_PORT: u16 = 19_000;
const START_TIMEOUT: Duration = Duration::from_secs(90);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// A MinIO server with one bucket. Dropping it kills the process and removes its data.
#[derive(Debug)]
pub struct Minio {
    /// The address of the S3 API, which uses plain HTTP.
    pub address: SocketAddr,
    /// The access key and the secret key.
    pub keys: Account,
    program: PathBuf,
    child: Option<Child>,
    directory: TempDir,
    _block: Option<AddressBlock>,
}

impl Minio {
    /// The name of the bucket.
    pub const BUCKET: &str = "backups";

    /// Starts a server with random keys and an empty bucket.
    ///
    /// # Errors
    /// The server does not start. The error includes its log.
    pub async fn start(program: &Path) -> Result<Self> {
        let block = AddressBlock::on_loopback()?;
        // MinIO also listens on 127.0.0.1, so the port must be as exclusive as the block of 16 addresses.
        let host = block.address(0)?;
        let [.., high, low] = host.octets();
        let port = FIRST_PORT + u16::from_be_bytes([high, low]) / 16;
        let mut minio = Self::start_at(program, (host, port).into()).await?;
        minio._block = Some(block);
        Ok(minio)
    }

    /// Like [`Minio::start`], at an address in the caller's own network namespace.
    ///
    /// # Errors
    /// See [`Minio::start`].
    pub async fn start_at(program: &Path, address: SocketAddr) -> Result<Self> {
        let directory = tempfile::Builder::new().prefix("xenon-minio-").tempdir()?;
        fs::create_dir_all(directory.path().join("data").join(Self::BUCKET))?;
        let mut minio = Self {
            address,
            keys: Account { user: random_text(20), password: random_text(40) },
            program: program.to_owned(),
            child: None,
            directory,
            _block: None,
        };
        minio.restart().await?;
        Ok(minio)
    }

    /// Starts the server again with the same address and data.
    ///
    /// # Errors
    /// See [`Minio::start`].
    pub async fn restart(&mut self) -> Result<()> {
        self.kill();
        let log_path = self.directory.path().join("minio.log");
        let log = File::create(&log_path)?;
        let child = Command::new(&self.program)
            .args(["server", "--address", &self.address.to_string()])
            .arg(self.directory.path().join("data"))
            .env_clear()
            .env("HOME", self.directory.path())
            .env("MINIO_ROOT_USER", &self.keys.user)
            .env("MINIO_ROOT_PASSWORD", &self.keys.password)
            // A fixed key enables server-side encryption.
            .env("MINIO_KMS_SECRET_KEY", format!("test:{}=", "A".repeat(43)))
            .envs(["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"].map(|name| (name, "off")))
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn();
        self.child = Some(child.with_context(|| format!("cannot run {}", self.program.display()))?);
        let is_ready = async || tokio::time::timeout(PROBE_TIMEOUT, self.probe()).await.ok()?;
        let waited = wait_until(START_TIMEOUT, "MinIO accepts writes", is_ready).await;
        waited.map(drop).with_context(|| fs::read_to_string(log_path).unwrap_or_default())
    }

    /// Returns the server process.
    ///
    /// # Errors
    /// The server is not running.
    pub fn process(&self) -> Result<Process> {
        let pid = self.child.as_ref().and_then(|child| child.id().try_into().ok());
        pid.and_then(Process::of).context("MinIO is not running")
    }

    /// Kills the server and keeps its data.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Both fail only if the process has already been reaped.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    async fn probe(&self) -> Option<()> {
        let mut stream = TcpStream::connect(self.address).await.ok()?;
        let request = format!("GET /minio/health/cluster HTTP/1.0\r\nHost: {}\r\n\r\n", self.address);
        stream.write_all(request.as_bytes()).await.ok()?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await.ok()?;
        (response.split(' ').nth(1) == Some("200")).then_some(())
    }
}

impl Drop for Minio {
    fn drop(&mut self) {
        self.kill();
    }
}
