//! The request handler interface: requests, responses and the authenticated peer.

use crate::guest::Guest;
use crate::names::{self, CLI_NAME, Naming};
use crate::stream_writer::StreamedAnswer;
use hyper::body::Bytes;
use rustls::CertificateError;
use rustls::client::verify_server_name;
use rustls::pki_types::CertificateDer;
use rustls::server::ParsedCertificate;
use serde::Serialize;
use std::fmt;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};

/// The future that a [`Handler`] returns.
pub type HandlerFuture<'a> = Pin<Box<dyn Future<Output = Answer> + Send + 'a>>;

/// A request handler, implemented by every `Fn(Incoming) -> impl Future<Output = impl Into<Answer>>`.
pub trait Handler: Send + Sync + 'static {
    /// Handles one request, which may be a duplicate (see [`crate::Client::call`]).
    ///
    /// The future is dropped on a disconnect, a timeout or a shutdown. Run work that must finish in a separate task.
    fn handle(&self, incoming: Incoming) -> HandlerFuture<'_>;

    /// Returns the guest whose secret has this [`crate::secret_digest`]. The caller has proved nothing yet.
    fn guest(&self, _digest: &str) -> Option<Guest> {
        None
    }
}

impl<F, R, A> Handler for F
where
    F: Fn(Incoming) -> R + Send + Sync + 'static,
    R: Future<Output = A> + Send + 'static,
    A: Into<Answer>,
{
    fn handle(&self, incoming: Incoming) -> HandlerFuture<'_> {
        let answer = self(incoming);
        Box::pin(async move { answer.await.into() })
    }
}

/// One request.
#[derive(Debug, Clone)]
pub struct Incoming {
    /// The sender.
    pub peer: Peer,
    /// The path, without a query: `/raft/vote`.
    pub path: String,
    /// The body, complete and within [`crate::Limits::max_body_bytes`].
    pub body: Bytes,
}

/// A handler's response.
#[derive(Debug)]
pub enum Answer {
    /// A fully buffered response.
    Whole(Outgoing),
    /// Bytes of unknown length, for a caller that used [`crate::Client::open`].
    Stream(StreamedAnswer),
}

impl From<Outgoing> for Answer {
    fn from(whole: Outgoing) -> Self {
        Self::Whole(whole)
    }
}

impl From<StreamedAnswer> for Answer {
    fn from(stream: StreamedAnswer) -> Self {
        Self::Stream(stream)
    }
}

/// The answer to one request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outgoing {
    /// The HTTP status, 200–599. The caller receives 300 and above as [`crate::ChannelError::Refused`].
    pub status: u16,
    /// The body: JSON, or text with an error status.
    pub body: Vec<u8>,
}

impl Outgoing {
    /// Builds a 200 response with `value` as JSON, or a 500 response if serialization fails.
    pub fn json<T: Serialize + ?Sized>(value: &T) -> Self {
        match serde_json::to_vec(value) {
            Ok(body) => Self { status: 200, body },
            Err(error) => Self::text(500, format!("the answer cannot be written as JSON: {error}")),
        }
    }

    /// Builds a plain-text response.
    pub fn text(status: u16, sentence: impl Into<String>) -> Self {
        Self { status, body: sentence.into().into_bytes() }
    }
}

/// The other end of a connection, whose certificate this cluster's authority has signed.
#[derive(Clone)]
pub struct Peer {
    certificate: Arc<CertificateDer<'static>>,
    naming: Naming,
    addr: SocketAddr,
    /// Caches a verified name, because every message checks it.
    verified_name: Arc<OnceLock<String>>,
}

impl Peer {
    pub(crate) fn new(certificate: CertificateDer<'static>, naming: Naming, addr: SocketAddr) -> Self {
        Self { certificate: Arc::new(certificate), naming, addr, verified_name: Arc::default() }
    }

    /// Whether the certificate is valid for the sender `endpoint` (`host:port`, or [`CLI_NAME`]).
    ///
    /// With a shared secret the certificate must name exactly this endpoint. With the operator's own CA it must be
    /// valid for the host, and every certificate of that CA may speak as the command line.
    pub fn is_named(&self, endpoint: &str) -> bool {
        let is_known = self.verified_name.get().is_some_and(|name| name == endpoint);
        if is_known || (self.naming == Naming::Host && endpoint == CLI_NAME) {
            return true;
        }
        let Some(name) = self.naming.server_name(endpoint) else {
            return false;
        };
        let is_named = ParsedCertificate::try_from(&*self.certificate)
            .is_ok_and(|certificate| verify_server_name(&certificate, &name).is_ok());
        if is_named {
            self.verified_name.get_or_init(|| endpoint.to_owned());
        }
        is_named
    }

    /// Returns the names in the certificate, for messages.
    pub fn names(&self) -> String {
        // The library lists the names of a certificate only when it explains why another one does not match.
        let parsed = ParsedCertificate::try_from(&*self.certificate).ok();
        let Some((certificate, unmatchable_name)) = parsed.zip(names::unmatchable_name()) else {
            return names::readable(&[]);
        };
        match verify_server_name(&certificate, &unmatchable_name) {
            Err(rustls::Error::InvalidCertificate(CertificateError::NotValidForNameContext {
                presented,
                ..
            })) => names::readable(&presented),
            _ => names::readable(&[]),
        }
    }

    /// The certificate, which identifies the peer.
    pub(crate) fn certificate(&self) -> &Arc<CertificateDer<'static>> {
        &self.certificate
    }

    /// The address that the connection came from.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }
}

impl fmt::Debug for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Peer").field("names", &self.names()).field("addr", &self.addr).finish_non_exhaustive()
    }
}
