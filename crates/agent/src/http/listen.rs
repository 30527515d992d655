//! The HTTP listener: retries binding until it succeeds, and limits connections.

use super::guard::Peer;
use super::limits::network;
use super::tls::{self, Files, Reloaded};
use super::write_timeout::WriteTimeout;
use axum::Router;
use axum::body::Body;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream, lookup_host};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tower_service::Service;
use xenon_config::ListenAddress;
use xenon_plan::HostError;

/// Initial delay of the exponential backoff.
const BIND_RETRY_INTERVAL: Duration = Duration::from_millis(500);
const BIND_RETRY_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// After a failed accept (mostly: no file descriptors left) the next one would fail at once, too.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// Limit on all connections. The next limit applies per IPv4 address or IPv6 /64.
const CONNECTIONS_MAX: usize = 256;
const CONNECTIONS_PER_HOST_MAX: usize = 64;
/// Time from connecting, or from the last response, until the request headers must be complete.
const HEAD_TIMEOUT: Duration = if cfg!(test) { Duration::from_millis(700) } else { Duration::from_secs(10) };
const HEAD_MAX_BYTES: usize = 16 << 10;
const HEADERS_MAX: usize = 64;
/// How long a client may leave a response unread.
const WRITE_TIMEOUT: Duration = Duration::from_secs(20);

/// Serves until the future is dropped. Publishes the reason on `warning_tx` while it cannot listen.
pub(super) async fn run(
    address: ListenAddress,
    files: Option<Files>,
    reloaded: Reloaded,
    router: Router,
    warning_tx: watch::Sender<Option<String>>,
) {
    let mut again = BIND_RETRY_INTERVAL;
    let (listener, tls) = loop {
        match begin(&address, files.as_ref()).await {
            Ok(begun) => break begun,
            // The agent must keep managing its server even without the API.
            Err(warning) => warning_tx.send_replace(Some(warning.into())),
        };
        sleep(again).await;
        again = (again * 2).min(BIND_RETRY_INTERVAL_MAX);
    };
    warning_tx.send_replace(None);
    let here = listener.local_addr().ok();
    tracing::info!(address = here.map(tracing::field::display), "the HTTP API listens");
    if tls.is_none() && here.is_none_or(|here| !here.ip().to_canonical().is_loopback()) {
        tracing::warn!(
            "the HTTP API has no TLS, so passwords and tokens are sent unencrypted: let only trusted hosts reach \
             {address}, or set server.api-tls-cert and server.api-tls-key"
        );
    }
    accept(listener, || reloaded.borrow().clone().or_else(|| tls.clone()), router).await;
}

async fn begin(
    address: &ListenAddress,
    files: Option<&Files>,
) -> Result<(TcpListener, Option<TlsAcceptor>), HostError> {
    let tls = acceptor(files)?;
    let listener = bind(address).await.map_err(|error| {
        format!("the HTTP API cannot listen at {address}: {error}; retrying (server.peer-address)")
    })?;
    Ok((listener, tls))
}

pub(super) fn acceptor(files: Option<&Files>) -> Result<Option<TlsAcceptor>, HostError> {
    files.map(tls::acceptor).transpose().map_err(|error| {
        format!("the HTTP API is not served: {error}; retrying (server.api-tls-cert, server.api-tls-key)")
            .into()
    })
}

pub(crate) async fn bind(address: &ListenAddress) -> io::Result<TcpListener> {
    let port = address.port();
    let Some(host) = address.host() else {
        // The IPv6 wildcard also accepts IPv4. Fall back to IPv4 on hosts without IPv6.
        return match TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)).await {
            Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
                TcpListener::bind(("0.0.0.0", port)).await
            }
            outcome => outcome,
        };
    };
    let addresses: Vec<SocketAddr> = lookup_host((host, port)).await?.collect();
    TcpListener::bind(addresses.as_slice()).await
}

/// Accepts connections. `tls` returns the current acceptor.
pub(super) async fn accept(listener: TcpListener, tls: impl Fn() -> Option<TlsAcceptor>, router: Router) {
    let slots = Slots::default();
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            Some(ended) = connections.join_next() => {
                if ended.is_err_and(|error| error.is_panic()) {
                    tracing::error!("answering a request over HTTP panicked; please report this");
                }
            }
            accepted = listener.accept() => match accepted {
                Ok((stream, address)) => {
                    let peer = address.ip().to_canonical();
                    // Excess connections are closed without a response, which is cheapest.
                    if let Some(slot) = slots.take(peer) {
                        let place = (slot.of, slot.number);
                        let task = connections.spawn(connection(stream, tls(), peer, router.clone(), slot));
                        slots.attach_task(place, task);
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot accept a connection");
                    sleep(ACCEPT_RETRY_INTERVAL).await;
                }
            },
        }
    }
}

async fn connection(stream: TcpStream, tls: Option<TlsAcceptor>, peer: IpAddr, router: Router, _slot: Slot) {
    // Responses are small and latency-sensitive.
    let _ = stream.set_nodelay(true);
    let stream = WriteTimeout::new(stream, WRITE_TIMEOUT);
    let Some(tls) = tls else { return serve(stream, peer, router).await };
    // The handshake future is large, so it is boxed.
    match timeout(HEAD_TIMEOUT, Box::pin(tls.accept(stream))).await {
        Ok(Ok(stream)) => serve(stream, peer, router).await,
        Ok(Err(error)) => tracing::debug!(%peer, %error, "the TLS handshake with an HTTP client failed"),
        Err(_) => tracing::debug!(%peer, "a TLS handshake over HTTP took too long"),
    }
}

async fn serve<IO: AsyncRead + AsyncWrite + Unpin + 'static>(stream: IO, peer: IpAddr, router: Router) {
    let service = service_fn(move |request: hyper::Request<hyper::body::Incoming>| {
        let mut request = request.map(Body::new);
        request.extensions_mut().insert(Peer(peer));
        router.clone().call(request)
    });
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(HEAD_MAX_BYTES)
        .max_headers(HEADERS_MAX)
        .serve_connection(TokioIo::new(stream), service)
        .await;
    if let Err(error) = served {
        tracing::debug!(%peer, %error, "a connection over HTTP ended in an error");
    }
}

/// Connections by network (see [`network`]), oldest first.
#[derive(Default, Clone)]
struct Slots {
    /// Empty lists are removed, so the map has at most [`CONNECTIONS_MAX`] entries.
    taken: Arc<Mutex<HashMap<IpAddr, Vec<Taken>>>>,
}

struct Taken {
    number: u64,
    /// `None` until the connection's task is spawned.
    task: Option<AbortHandle>,
}

struct Slot {
    slots: Slots,
    of: IpAddr,
    number: u64,
}

impl Slots {
    fn lock(&self) -> MutexGuard<'_, HashMap<IpAddr, Vec<Taken>>> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes a slot. If none is free, evicts a connection of the host that has the most, so that a few hosts cannot
    /// block the health checks of load balancers.
    fn take(&self, peer: IpAddr) -> Option<Slot> {
        let of = network(peer);
        let mut taken = self.lock();
        let own = taken.get(&of).map_or(0, Vec::len);
        if own >= CONNECTIONS_PER_HOST_MAX {
            return None;
        }
        if taken.values().map(Vec::len).sum::<usize>() >= CONNECTIONS_MAX {
            let most = taken.values_mut().max_by_key(|slots| slots.len())?;
            if most.len() <= own + 1 {
                return None;
            }
            if let Some(task) = most.remove(0).task {
                task.abort();
            }
        }
        let number = taken.values().flatten().map(|slot| slot.number).max().map_or(0, |last| last + 1);
        taken.entry(of).or_default().push(Taken { number, task: None });
        Some(Slot { slots: self.clone(), of, number })
    }

    fn attach_task(&self, (of, number): (IpAddr, u64), task: AbortHandle) {
        let mut taken = self.lock();
        let own = taken.get_mut(&of).and_then(|slots| slots.iter_mut().find(|slot| slot.number == number));
        if let Some(slot) = own {
            slot.task = Some(task);
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut taken = self.slots.lock();
        if let Some(own) = taken.get_mut(&self.of) {
            own.retain(|slot| slot.number != self.number);
            if own.is_empty() {
                taken.remove(&self.of);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(number: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, number])
    }

    #[tokio::test]
    async fn few_hosts_cannot_take_all_connections() {
        let slots = Slots::default();
        let mut held = Vec::new();
        let mut tasks = JoinSet::new();
        for number in 1..=4 {
            while let Some(slot) = slots.take(host(number)) {
                slots.attach_task((slot.of, slot.number), tasks.spawn(std::future::pending::<()>()));
                held.push(slot);
            }
        }
        assert_eq!(held.len(), CONNECTIONS_MAX);
        let balancer = slots.take(host(5));
        assert!(balancer.is_some(), "a load balancer is let in");
        assert!(tasks.join_next().await.unwrap().unwrap_err().is_cancelled(), "for a connection of theirs");
        drop((held, balancer));
        assert!(slots.lock().is_empty());
    }

    #[test]
    fn a_network_of_ipv6_is_one_host() {
        let slots = Slots::default();
        let of = |last: u16| IpAddr::from([0xfe80, 0, 0, 0, 0, 0, 0, last]);
        let held: Vec<_> = (0..1000).map_while(|last| slots.take(of(last))).collect();
        assert_eq!(held.len(), CONNECTIONS_PER_HOST_MAX);
    }
}
