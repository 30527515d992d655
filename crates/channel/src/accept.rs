//! Accepts connections, runs their TLS handshakes and enforces the connection limits.

use crate::error;
use crate::guest;
use crate::handler::{Handler, Peer};
use crate::identity::Identity;
use crate::limits::Limits;
use crate::log_throttle::LogThrottle;
use crate::messages;
use crate::names::Naming;
use crate::serve::{Shared, serve_link, serve_requests};
use crate::server::ServerState;
use crate::slots::Slots;
use crate::sockets::{self, TcpListener, TcpStream};
use rustls::pki_types::CertificateDer;
use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Notify, watch};
use tokio::task::{JoinError, JoinSet};
use tokio::time::timeout;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

/// The pause after a failed accept. The usual cause, a lack of file descriptors, would make an immediate retry fail.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// A refused client gets this long to read the alert with the reason.
const ALERT_GRACE: Duration = Duration::from_millis(500);

/// State shared by the accepting task and its connections.
pub(crate) struct Acceptor {
    identity: watch::Sender<Identity>,
    /// The cancellation signals of the handshakes in progress, oldest first.
    handshakes: Mutex<VecDeque<Weak<Notify>>>,
    slots: Arc<Slots>,
    shared: Arc<Shared>,
    log: Log,
}

/// One throttle per kind of message, so that one kind cannot hide another.
#[derive(Debug, Default)]
struct Log {
    accept: LogThrottle,
    full: LogThrottle,
    untrusted: LogThrottle,
    garbage: LogThrottle,
    closed_early: LogThrottle,
}

/// Accepts connections until `stopping` turns true, then lets requests in progress finish for a while.
pub(crate) async fn accept(
    listener: TcpListener,
    acceptor: Arc<Acceptor>,
    mut stopping: watch::Receiver<bool>,
) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            _ = stopping.changed() => break,
            Some(ended) = connections.join_next() => report_panic(ended),
            accepted = listener.accept() => match accepted {
                Ok((stream, addr)) => acceptor.begin(&mut connections, stream, addr, stopping.clone()),
                Err(error) => {
                    if let Some(suppressed) = acceptor.log.accept.allow() {
                        tracing::warn!(%error, left_out = suppressed, "cannot accept a connection");
                    }
                    tokio::time::sleep(ACCEPT_RETRY_INTERVAL).await;
                }
            },
        }
    }
    // The port is free for a successor while requests in progress finish.
    drop(listener);
    let drain = async {
        while let Some(ended) = connections.join_next().await {
            report_panic(ended);
        }
    };
    if timeout(acceptor.shared.limits.shutdown_grace, drain).await.is_err() {
        tracing::warn!(left = connections.len(), "closed connections whose requests did not finish in time");
        connections.shutdown().await;
    }
}

/// A handler that panics loses its connection, not the server.
fn report_panic(ended: Result<(), JoinError>) {
    if let Err(error) = ended
        && error.is_panic()
    {
        tracing::error!(%error, "answering a request panicked; please report this");
    }
}

impl Acceptor {
    pub(crate) fn new(identity: Identity, limits: Limits, handler: Arc<dyn Handler>) -> Self {
        Self {
            identity: watch::Sender::new(identity),
            handshakes: Mutex::default(),
            slots: Slots::new(limits.max_connections, limits.max_connections_per_peer),
            shared: Shared::new(limits, handler),
            log: Log::default(),
        }
    }

    pub(crate) fn renew(&self, identity: Identity) {
        self.identity.send_replace(identity);
    }

    pub(crate) fn state(&self) -> ServerState {
        ServerState {
            connections: self.slots.count(),
            untrusted: self.log.untrusted.total(),
            garbage: self.log.garbage.total() + self.log.closed_early.total(),
            turned_away: self.log.full.total(),
        }
    }

    /// Registers a handshake until the returned signal is dropped. At the limit, the oldest handshake is cancelled. A
    /// real one takes milliseconds, so a non-member that opens idle connections evicts only its own.
    fn admit(&self, addr: SocketAddr) -> Arc<Notify> {
        let cancel = Arc::new(Notify::new());
        let mut handshakes = self.handshakes.lock().unwrap_or_else(PoisonError::into_inner);
        handshakes.retain(|other| other.strong_count() > 0);
        let full = handshakes.len() >= self.shared.limits.max_handshakes;
        if full && let Some(oldest) = handshakes.pop_front().and_then(|oldest| oldest.upgrade()) {
            oldest.notify_one();
        }
        handshakes.push_back(Arc::downgrade(&cancel));
        drop(handshakes);
        if full {
            self.log_limit_reached(addr, "too many connections without a certificate");
        }
        cancel
    }

    fn begin(
        self: &Arc<Self>,
        connections: &mut JoinSet<()>,
        stream: TcpStream,
        addr: SocketAddr,
        mut stopping: watch::Receiver<bool>,
    ) {
        let cancel = self.admit(addr);
        let this = self.clone();
        let identity = self.identity.subscribe();
        connections.spawn(async move {
            let shaken = tokio::select! {
                // A fixed polling order keeps the behaviour deterministic.
                biased;
                shaken = timeout(this.shared.limits.handshake_timeout, this.handshake(stream, addr)) => shaken,
                () = cancel.notified() => return,
                _ = stopping.wait_for(|stop| *stop) => return,
            };
            drop(cancel);
            let Ok(shaken) = shaken else {
                this.log_garbage(addr, "no TLS handshake in time");
                return;
            };
            let Some((stream, peer, shared)) = shaken else { return };
            let _slot = match this.slots.take(peer.certificate()) {
                Ok(slot) => slot,
                Err(reason) => return this.log_limit_reached(addr, reason),
            };
            let revoked = until_revoked(identity, peer.certificate().clone());
            let served = async {
                if stream.get_ref().1.alpn_protocol() == Some(messages::ALPN) {
                    serve_link(stream, peer, &shared, stopping).await;
                } else {
                    serve_requests(stream, peer, shared, stopping).await;
                }
            };
            tokio::select! {
                biased;
                () = served => {}
                () = revoked => tracing::debug!(%addr, "closed a connection that was made with a former secret"),
            }
        });
    }

    async fn handshake(
        &self,
        stream: TcpStream,
        addr: SocketAddr,
    ) -> Option<(Box<TlsStream<TcpStream>>, Peer, Arc<Shared>)> {
        if let Err(error) = sockets::set_tcp_options(&stream) {
            tracing::debug!(%addr, %error, "a connection closed before its TLS handshake");
            return None;
        }
        let mut hello = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), stream);
        let started = match (&mut hello).await {
            Ok(started) => started,
            Err(error) => {
                let naming = self.identity.borrow().naming();
                self.log_refused(addr, naming, &error);
                drain_after_alert(hello.take_io()?).await;
                return None;
            }
        };
        let digest = guest::digest_in(&started.client_hello());
        let Some((identity, shared)) = self.terms_for(digest) else {
            // A notice is repeated after its token has been revoked, so this is no fault.
            tracing::debug!(%addr, "closed the connection of an unknown guest");
            return None;
        };
        let naming = identity.naming();
        match started.into_stream(identity.server_config()).into_fallible().await {
            Ok(stream) => {
                let certificate = stream.get_ref().1.peer_certificates()?.first()?.clone().into_owned();
                Some((Box::new(stream), Peer::new(certificate, naming, addr), shared))
            }
            Err((error, stream)) => {
                self.log_refused(addr, naming, &error);
                drain_after_alert(stream).await;
                None
            }
        }
    }

    /// Returns what a caller must prove, together with the handler that the proof gives it.
    fn terms_for(&self, guest_digest: Option<String>) -> Option<(Identity, Arc<Shared>)> {
        let own = self.identity.borrow().clone();
        let Some(digest) = guest_digest else { return Some((own, Arc::clone(&self.shared))) };
        let guest = self.shared.handler.guest(&digest)?;
        let identity = Identity::from_secret(&guest.secret, own.name()).ok()?;
        Some((identity, Shared::new(self.shared.limits.clone(), guest.handler)))
    }

    fn log_refused(&self, addr: SocketAddr, naming: Naming, error: &io::Error) {
        if matches!(
            error.kind(),
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe
        ) {
            // TCP health checks connect and close, and so does a peer that has reached this agent at another address.
            if let Some(suppressed) = self.log.closed_early.allow() {
                tracing::debug!(%addr, %error, left_out = suppressed, "a connection closed during its TLS handshake");
            }
            return;
        }
        let about_certificates = match error::tls_error(error) {
            Some(rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented) => true,
            Some(rustls::Error::AlertReceived(alert)) => error::is_certificate_alert(*alert),
            _ => false,
        };
        if !about_certificates {
            self.log_garbage(addr, &error.to_string());
            return;
        }
        let Some(suppressed) = self.log.untrusted.allow() else { return };
        let hint = match naming {
            Naming::Endpoint => "compare server.secret on both hosts",
            Naming::Host => "check the CA and certificate files on both hosts",
        };
        tracing::warn!(%addr, %error, left_out = suppressed, "refused a connection: the two sides do not trust each other; {hint}");
    }

    fn log_garbage(&self, addr: SocketAddr, reason: &str) {
        if let Some(suppressed) = self.log.garbage.allow() {
            tracing::info!(%addr, reason, left_out = suppressed, "dropped a connection that does not use the agents' protocol");
        }
    }

    fn log_limit_reached(&self, addr: SocketAddr, reason: &str) {
        if let Some(suppressed) = self.log.full.allow() {
            tracing::warn!(%addr, reason, left_out = suppressed, "closed a connection to stay within the limits");
        }
    }
}

/// Completes when the certificate's secret is no longer accepted. The holder of a leaked secret must lose its open
/// connections too.
async fn until_revoked(mut identity: watch::Receiver<Identity>, certificate: Arc<CertificateDer<'static>>) {
    while identity.changed().await.is_ok() {
        if identity.borrow_and_update().has_revoked(&certificate) {
            return;
        }
    }
    std::future::pending().await
}

/// Drains the socket briefly. Closing it with unread data sends a reset, which can overtake the TLS alert.
async fn drain_after_alert(mut stream: TcpStream) {
    let drain = async {
        stream.shutdown().await?;
        let mut scratch = [0_u8; 1024];
        for _ in 0..16 {
            if stream.read(&mut scratch).await? == 0 {
                break;
            }
        }
        io::Result::Ok(())
    };
    // The connection is closed whatever the result.
    let _ = timeout(ALERT_GRACE, drain).await;
}

impl fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Acceptor").field("state", &self.state()).finish_non_exhaustive()
    }
}
