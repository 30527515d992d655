//! TLS of the HTTP API, when the config names a certificate.

use crate::reload::Reloader;
use rustls::ServerConfig;
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use xenon_config::Config;
use xenon_plan::HostError;

/// A certificate chain has a few kilobytes. A much larger file indicates a wrong path.
const LONGEST_FILE_BYTES: u64 = 1 << 20;
/// Read and write permission for users other than the owner and group.
const WORLD_ACCESS: u32 = 0o006;

/// Certificate and key, as the config names them.
#[derive(Debug, Clone)]
pub(super) struct Files {
    pub(super) cert: PathBuf,
    pub(super) key: PathBuf,
}

impl Files {
    /// None when the API has no TLS.
    pub(super) fn of(config: &Config) -> Option<Files> {
        let (cert, key) = (config.server.api_tls_cert.clone()?, config.server.api_tls_key.clone()?);
        Some(Files { cert, key })
    }
}

/// The acceptor for new connections, or `None` while no valid certificate has been reloaded.
pub(super) type Reloaded = watch::Receiver<Option<TlsAcceptor>>;

/// Reloads the certificate when its files change.
pub(super) fn watch(config: &Config, reloader: &Reloader) -> Reloaded {
    let (publisher, reloaded) = watch::channel(None);
    if let Some(files) = Files::of(config) {
        reloader.watch("server.api-tls-cert", [files.cert.clone(), files.key.clone()], move || {
            publisher.send_replace(Some(acceptor(&files)?));
            Ok(())
        });
    }
    reloaded
}

/// Loads the certificate and key. Rejects a key file that other users can access.
pub(super) fn acceptor(files: &Files) -> Result<TlsAcceptor, HostError> {
    let (cert, _) = read(&files.cert)?;
    let (key, mode) = read(&files.key)?;
    if mode & WORLD_ACCESS != 0 {
        return Err(format!("everybody on this host can read {} (chmod 600)", files.key.display()).into());
    }
    let chain = CertificateDer::pem_slice_iter(&cert)
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| format!("{}: {error}", files.cert.display()))?;
    let key =
        PrivateKeyDer::from_pem_slice(&key).map_err(|error| format!("{}: {error}", files.key.display()))?;
    let mut config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
        .map_err(|error| format!("{} and {}: {error}", files.cert.display(), files.key.display()))?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(TlsAcceptor::from(Arc::new(config)))
}

fn read(path: &Path) -> Result<(Vec<u8>, u32), HostError> {
    let with_path = |error: std::io::Error| format!("{}: {error}", path.display());
    let file = File::open(path).map_err(with_path)?;
    // Read the mode from the open file, so that the file cannot be swapped after the check.
    let mode = file.metadata().map_err(with_path)?.permissions().mode();
    let mut bytes = Vec::new();
    file.take(LONGEST_FILE_BYTES).read_to_end(&mut bytes).map_err(with_path)?;
    Ok((bytes, mode))
}
