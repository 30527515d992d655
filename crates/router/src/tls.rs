//! The TLS configurations for client and server connections.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, ServerConfig, SignatureScheme};
use sha2::{Digest, Sha256};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

/// An error in setting up TLS for clients.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read, or has no certificate or key.
    #[error("{}: {reason}", file.display())]
    File {
        /// The file.
        file: PathBuf,
        /// The error message.
        reason: String,
    },
    /// The certificate does not match the key.
    #[error("{0}")]
    Pair(String),
}

/// The TLS configuration that is offered to clients.
#[derive(Debug, Clone)]
pub struct Tls {
    pub(crate) config: Arc<ServerConfig>,
    pub(crate) fingerprint: [u8; 32],
    /// The operator has supplied the certificate. TLS is then offered even if the server has none.
    pub(crate) is_configured: bool,
}

/// Loads a certificate and its key from PEM files.
///
/// # Errors
/// A file is unreadable or invalid.
pub fn tls_from_files(certificate: &Path, key: &Path) -> Result<Tls, TlsError> {
    let failed = |file: &Path, reason: String| TlsError::File { file: file.to_owned(), reason };
    let chain: Result<Vec<CertificateDer<'static>>, _> =
        CertificateDer::pem_file_iter(certificate).and_then(Iterator::collect);
    let chain = chain.map_err(|error| failed(certificate, error.to_string()))?;
    let key = PrivateKeyDer::from_pem_file(key).map_err(|error| failed(key, error.to_string()))?;
    Ok(Tls { is_configured: true, ..server(chain, key)? })
}

/// Generates a self-signed certificate, as mysqld does. It provides encryption without authentication.
///
/// # Errors
/// Key generation fails.
pub fn self_signed_tls(name: &str) -> Result<Tls, TlsError> {
    let failed = |error: rcgen::Error| TlsError::Pair(error.to_string());
    let made = rcgen::generate_simple_self_signed([name.to_owned()]).map_err(failed)?;
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    server(vec![made.cert.der().clone()], key.into())
}

fn server(chain: Vec<CertificateDer<'static>>, key: PrivateKeyDer<'static>) -> Result<Tls, TlsError> {
    let failed = |error: Error| TlsError::Pair(error.to_string());
    let builder = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(failed)?;
    let fingerprint = chain.first().map(Sha256::digest).unwrap_or_default().into();
    let config = builder.with_no_client_auth().with_single_cert(chain, key).map_err(failed)?;
    Ok(Tls { config: Arc::new(config), fingerprint, is_configured: false })
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Accepts any server certificate, like `ssl-mode=REQUIRED`, because those that mysqld generates name no host.
pub(crate) fn client() -> Arc<ClientConfig> {
    static CONFIG: LazyLock<Arc<ClientConfig>> = LazyLock::new(|| {
        let provider = provider();
        let taker = Arc::new(AnyCertificate(Arc::clone(&provider)));
        // The provider has suites for both versions.
        let config =
            ClientConfig::builder_with_provider(provider).with_protocol_versions(rustls::DEFAULT_VERSIONS);
        let config = config
            .map(|builder| builder.dangerous().with_custom_certificate_verifier(taker).with_no_client_auth());
        #[expect(clippy::expect_used, reason = "both versions are compiled in")]
        Arc::new(config.expect("ring has suites for TLS 1.2 and 1.3"))
    });
    Arc::clone(&CONFIG)
}

#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _certificate: &CertificateDer<'_>,
        _chain: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, certificate, signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
