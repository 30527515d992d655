//! Opens a TLS connection to a peer: at its last location, at the addresses from DNS, or at a hint.

use crate::error::ChannelError;
use crate::limits::deadline_after;
use crate::pool::{Pool, Progress, Stage, Tls};
use crate::sockets::{self, TcpStream};
use futures_util::future::select_ok;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;

/// The time for which a preferred address is tried alone.
const HEAD_START: Duration = Duration::from_millis(100);

/// The use of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Call,
    Link,
    /// A call that also tries hints, in order to locate the peer.
    Probe,
}

/// A connection on which the peer has proved its name.
pub(crate) struct Dialed {
    pub(crate) stream: Box<Tls>,
    pub(crate) address: IpAddr,
}

impl Pool {
    /// Connects, and starts again if the peer is located elsewhere meanwhile. The caller sets the deadline.
    pub(crate) async fn dial(&self, purpose: Purpose, progress: &Progress) -> Result<Dialed, ChannelError> {
        let dialed = loop {
            let location = self.book.location(&self.endpoint);
            let attempt = async {
                let known = Box::pin(self.dial_known(location, purpose, progress));
                if purpose != Purpose::Probe {
                    return known.await;
                }
                self.resolver.refresh();
                staggered(known, self.dial_hints()).await.map_err(|(error, ())| error)
            };
            tokio::select! {
                biased;
                dialed = attempt => break dialed?,
                () = self.book.wait_for(&self.endpoint, |peer| peer.location != location) => {}
            }
        };
        match purpose {
            // Any holder of a shared certificate answers a call.
            Purpose::Call => self.book.observe(&self.endpoint, dialed.address),
            Purpose::Link | Purpose::Probe => self.book.set_location(&self.endpoint, dialed.address),
        }
        Ok(dialed)
    }

    /// Returns whether the peer has been located at another address than that of a connection.
    pub(crate) fn has_left(&self, address: IpAddr) -> bool {
        self.book.location(&self.endpoint).is_some_and(|location| location != address)
    }

    async fn dial_known(
        &self,
        location: Option<IpAddr>,
        purpose: Purpose,
        progress: &Progress,
    ) -> Result<Dialed, ChannelError> {
        let resolve =
            async { self.resolver.addresses().await.map_err(|error| self.unreachable(error.to_string())) };
        let Some(location) = location else {
            progress.enter(Stage::Resolving);
            return self.connect_tls(&resolve.await?, purpose, progress).await;
        };
        let location = [SocketAddr::new(location, self.resolver.port)];
        let by_name = async {
            let mut others = resolve.await?.to_vec();
            others.retain(|address| !location.contains(address));
            if others.is_empty() {
                return Err(None);
            }
            self.connect_tls(&others, purpose, &Progress::new()).await.map_err(Some)
        };
        // The handshake of a probe also fails at another member that shares the certificate.
        let strict = if purpose == Purpose::Call { Purpose::Probe } else { purpose };
        // The former location may belong to another host by now, whose answer says nothing about the peer.
        let dialed = staggered(self.connect_tls(&location, strict, progress), by_name).await;
        dialed.map_err(|(at_location, by_name)| by_name.unwrap_or(at_location))
    }

    async fn dial_hints(&self) -> Result<Dialed, ()> {
        let peer = self.book.get(&self.endpoint);
        let hints: BTreeSet<IpAddr> = peer.observed.into_iter().chain(peer.reported).collect();
        if hints.is_empty() {
            return Err(());
        }
        let attempts = hints.into_iter().map(|hint| {
            let address = SocketAddr::new(hint, self.resolver.port);
            Box::pin(async move { self.connect_tls(&[address], Purpose::Probe, &Progress::new()).await })
        });
        select_ok(attempts).await.map(|(dialed, _)| dialed).map_err(drop)
    }

    async fn connect_tls(
        &self,
        addresses: &[SocketAddr],
        purpose: Purpose,
        progress: &Progress,
    ) -> Result<Dialed, ChannelError> {
        progress.enter(Stage::Connecting);
        let (stream, address) = self.connect_tcp(addresses).await?;
        progress.enter(Stage::Handshake);
        let broken = |error| ChannelError::from_io(&self.endpoint, self.naming, &error);
        sockets::set_tcp_options(&stream).map_err(broken)?;
        let tls = TlsConnector::from(self.identity.client_config(purpose));
        let stream = Box::pin(tls.connect(self.name.clone(), stream)).await.map_err(broken)?;
        Ok(Dialed { stream: Box::new(stream), address })
    }

    /// Tries the addresses in turn, with a timeout that leaves time for the next one.
    async fn connect_tcp(&self, addresses: &[SocketAddr]) -> Result<(TcpStream, IpAddr), ChannelError> {
        let until = deadline_after(Instant::now(), self.connect_timeout);
        let mut last = "it has no address".to_owned();
        let mut host_silent = true;
        for (tried, address) in addresses.iter().enumerate() {
            let left = u32::try_from(addresses.len() - tried).unwrap_or(u32::MAX);
            let share = until.saturating_duration_since(Instant::now()) / left;
            match timeout(share, TcpStream::connect(address)).await {
                Ok(Ok(stream)) => return Ok((stream, address.ip())),
                Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused => {
                    host_silent = false;
                    last = match address.to_string() == self.endpoint {
                        true => "connection refused".to_owned(),
                        false => format!("connection refused by {address}"),
                    };
                }
                Ok(Err(error)) => last = format!("{address}: {error}"),
                Err(_) => last = format!("{address} did not answer within {} ms", share.as_millis()),
            }
        }
        Err(ChannelError::Unreachable { peer: self.endpoint.clone(), reason: last, host_silent })
    }
}

/// Returns the first success, or both errors. `fallback` starts when `preferred` fails, or after [`HEAD_START`].
async fn staggered<T, A, B>(
    preferred: impl Future<Output = Result<T, A>>,
    fallback: impl Future<Output = Result<T, B>>,
) -> Result<T, (A, B)> {
    let (mut preferred, mut fallback) = (pin!(preferred), pin!(fallback));
    let first = match timeout(HEAD_START, &mut preferred).await {
        Ok(first) => first,
        Err(_) => tokio::select! {
            biased;
            first = &mut preferred => first,
            second = &mut fallback => return match second {
                Ok(value) => Ok(value),
                Err(second) => preferred.await.map_err(|first| (first, second)),
            },
        },
    };
    match first {
        Ok(value) => Ok(value),
        Err(first) => fallback.await.map_err(|second| (first, second)),
    }
}
