//! The TLS identity of this process: its certificate and its trusted CA.

use crate::dial::Purpose;
use crate::messages;
use crate::names::{self, Naming};
use crate::{cluster_ca, guest, own_ca};
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::time_provider::{DefaultTimeProvider, TimeProvider};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Both ends send this protocol ID, so a connection meant for another service of a shared CA fails in the handshake.
const ALPN: &[u8] = b"http/1.1";
/// A client marks a probe by offering this protocol ID too. No server selects it.
const PROBE_ALPN: &[u8] = b"xenon-probe/1";
/// 2026-01-01, which is within the validity period of every certificate derived from a secret.
const FIXED_TIME_UNIX_S: u64 = 1_767_225_600;

/// The certificate and key of this process, and the authority whose certificates it accepts. Cheap to clone.
#[derive(Clone)]
pub struct Identity {
    inner: Arc<Inner>,
}

#[derive(Clone)]
struct Inner {
    name: String,
    naming: Naming,
    verifier: Arc<dyn ClientCertVerifier>,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    link: Arc<ClientConfig>,
    probe: Arc<ClientConfig>,
}

impl Identity {
    /// An identity made from the secret that all nodes of a cluster share.
    ///
    /// `name` is the node's endpoint `host:port`, exactly as the others call it, or [`crate::CLI_NAME`]. The secret
    /// must be random: whoever sees a certificate can test guesses offline. Certificates made this way are checked
    /// against a fixed time, so the channel works whatever the clocks of the hosts say.
    ///
    /// # Errors
    /// An empty secret, or a name that is neither an endpoint nor [`crate::CLI_NAME`].
    pub fn from_secret(secret: &[u8], name: &str) -> Result<Self, IdentityError> {
        Self::from_secrets(secret, &[], name)
    }

    /// An identity made from `secret` that also trusts peers with one of the `accepted` secrets, for the time in which
    /// a cluster changes its secret.
    ///
    /// # Errors
    /// See [`Identity::from_secret`].
    pub fn from_secrets(secret: &[u8], accepted: &[&[u8]], name: &str) -> Result<Self, IdentityError> {
        check_name(name)?;
        if secret.is_empty() {
            return Err(IdentityError::EmptySecret);
        }
        let issued = cluster_ca::issue(secret, name)?;
        let mut roots = RootCertStore::empty();
        roots.add(issued.ca).map_err(crypto)?;
        for other in accepted.iter().filter(|other| **other != secret) {
            roots.add(cluster_ca::issue(other, name)?.ca).map_err(crypto)?;
        }
        Self::assemble(
            name,
            Naming::Endpoint,
            roots,
            vec![issued.certificate],
            issued.key,
            Arc::new(FixedTime),
        )
    }

    /// An identity for calls to the one server that admits a [`crate::Guest`] with this secret.
    ///
    /// # Errors
    /// An empty secret.
    pub fn of_guest(secret: &[u8]) -> Result<Self, IdentityError> {
        let mut inner = Arc::unwrap_or_clone(Self::from_secret(secret, names::CLI_NAME)?.inner);
        for config in [&mut inner.client, &mut inner.link, &mut inner.probe] {
            Arc::make_mut(config).alpn_protocols.push(guest::protocol_id(secret));
        }
        Ok(Self { inner: Arc::new(inner) })
    }

    /// An identity from PEM files of the operator's own CA: the CA's certificates, this node's certificate (with
    /// its chain), and its private key.
    ///
    /// A node's certificate must be valid for the host part of `name` (a DNS or IP subject alternative name) and
    /// for both server and client authentication; the command line ([`crate::CLI_NAME`]) may use any client
    /// certificate of the CA. Expiry is checked against the host's clock, as operators of a CA expect.
    ///
    /// # Errors
    /// Each names the file, what is wrong with it and what to try. A key file that others can read is refused.
    pub fn from_files(ca: &Path, cert: &Path, key: &Path, name: &str) -> Result<Self, IdentityError> {
        check_name(name)?;
        let files = own_ca::load(ca, cert, key, name)?;
        Self::assemble(name, Naming::Host, files.roots, files.chain, files.key, Arc::new(DefaultTimeProvider))
    }

    fn assemble(
        name: &str,
        naming: Naming,
        roots: RootCertStore,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
        time: Arc<dyn TimeProvider>,
    ) -> Result<Self, IdentityError> {
        let provider = provider();
        let roots = Arc::new(roots);

        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
            // The names of the CAs are of no use to a client that has one certificate.
            .clear_root_hint_subjects()
            .build()
            .map_err(crypto)?;
        let mut server = ServerConfig::builder_with_details(provider.clone(), time.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(crypto)?
            .with_client_cert_verifier(Arc::clone(&verifier))
            .with_single_cert(chain.clone(), key.clone_key())
            .map_err(crypto)?;
        if let (Naming::Host, Some((host, _))) = (naming, names::split_endpoint(name)) {
            let host = host.trim_end_matches('.').to_owned();
            server.cert_resolver = Arc::new(OwnHostOnly { host, certificate: server.cert_resolver });
        }
        server.alpn_protocols = vec![messages::ALPN.to_vec(), ALPN.to_vec()];
        // No resumption: a full handshake is cheap between few nodes, and every connection proves its certificate
        // again, also to a peer that restarted with another secret.
        server.send_tls13_tickets = 0;
        server.session_storage = Arc::new(NoServerSessionStorage {});

        let mut client = ClientConfig::builder_with_details(provider, time)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(crypto)?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key)
            .map_err(crypto)?;
        client.alpn_protocols = vec![ALPN.to_vec()];
        client.resumption = Resumption::disabled();
        let mut link = client.clone();
        link.alpn_protocols = vec![messages::ALPN.to_vec()];
        let mut probe = client.clone();
        probe.alpn_protocols.push(PROBE_ALPN.to_vec());

        Ok(Self {
            inner: Arc::new(Inner {
                name: name.to_owned(),
                naming,
                verifier,
                server: Arc::new(server),
                client: Arc::new(client),
                link: Arc::new(link),
                probe: Arc::new(probe),
            }),
        })
    }

    /// Returns this process's endpoint, or [`crate::CLI_NAME`].
    pub fn name(&self) -> &str {
        &self.inner.name
    }

    pub(crate) fn naming(&self) -> Naming {
        self.inner.naming
    }

    /// Returns whether a connected client's certificate comes from a secret that is no longer accepted.
    pub(crate) fn has_revoked(&self, certificate: &CertificateDer) -> bool {
        let time = UnixTime::since_unix_epoch(Duration::from_secs(FIXED_TIME_UNIX_S));
        self.naming() == Naming::Endpoint
            && self.inner.verifier.verify_client_cert(certificate, &[], time).is_err()
    }

    pub(crate) fn server_config(&self) -> Arc<ServerConfig> {
        self.inner.server.clone()
    }

    pub(crate) fn client_config(&self, purpose: Purpose) -> Arc<ClientConfig> {
        Arc::clone(match purpose {
            Purpose::Call => &self.inner.client,
            Purpose::Link => &self.inner.link,
            Purpose::Probe => &self.inner.probe,
        })
    }
}

/// Refuses links and probes that are meant for another host. Members may share a wildcard certificate, so a client
/// cannot notice that an outdated address leads to the wrong member. Calls may use any name in the certificate.
#[derive(Debug)]
struct OwnHostOnly {
    host: String,
    certificate: Arc<dyn ResolvesServerCert>,
}

impl ResolvesServerCert for OwnHostOnly {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let is_for_member = hello
            .alpn()
            .is_some_and(|mut offered| offered.any(|id| id == messages::ALPN || id == PROBE_ALPN));
        if is_for_member && hello.server_name().is_some_and(|name| !name.eq_ignore_ascii_case(&self.host)) {
            return None;
        }
        self.certificate.resolve(hello)
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity")
            .field("name", &self.inner.name)
            .field("naming", &self.inner.naming)
            .finish_non_exhaustive()
    }
}

/// Returns the provider to pass explicitly, because the process-wide default depends on other crates.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

pub(crate) fn crypto(error: impl fmt::Display) -> IdentityError {
    IdentityError::Crypto { reason: error.to_string() }
}

fn check_name(name: &str) -> Result<(), IdentityError> {
    if name == names::CLI_NAME || names::split_endpoint(name).is_some() {
        return Ok(());
    }
    Err(IdentityError::BadName { name: name.to_owned() })
}

/// The time that certificates made from a secret are checked against.
#[derive(Debug)]
struct FixedTime;

impl TimeProvider for FixedTime {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_secs(FIXED_TIME_UNIX_S)))
    }
}

/// An error in creating an identity. These occur at startup, and the operator must fix them.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// The shared secret has no bytes.
    #[error("the cluster secret is empty; make one with `xenoncli init`, or give server.secret")]
    EmptySecret,
    /// The name is not an endpoint.
    #[error("{name:?} is not a valid endpoint; give its endpoint as host:port, or [address]:port for IPv6")]
    BadName {
        /// The invalid name.
        name: String,
    },
    /// A file cannot be used.
    #[error("{role} {}: {problem}; {hint}", path.display())]
    File {
        /// The file's role: `CA file`, `certificate file` or `key file`.
        role: &'static str,
        /// The file's path.
        path: PathBuf,
        /// The error message.
        problem: String,
        /// A suggested remedy.
        hint: String,
    },
    /// Others may read or write the private key.
    #[error(
        "key file {}: any user of this host may read or change it (mode {mode:04o}); run: chmod 600 {}",
        path.display(), path.display()
    )]
    KeyExposed {
        /// The file's path.
        path: PathBuf,
        /// The file's permission bits.
        mode: u32,
    },
    /// The cryptographic library refused; not expected with valid input.
    #[error("the TLS library refused this identity: {reason}; please report this")]
    Crypto {
        /// The library's error message.
        reason: String,
    },
}
