//! Resolves an endpoint, and falls back to cached addresses when DNS is slow or fails.

use crate::address_book::AddressBook;
use crate::sockets;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// How long a lookup may take before cached addresses are used.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(250);

type Answer = Option<Result<Arc<[SocketAddr]>, ResolveError>>;

/// The reason why a host name has no addresses.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum ResolveError {
    #[error("the lookup was interrupted")]
    Interrupted,
    #[error("{0} has no address")]
    NoAddress(String),
    #[error("cannot resolve {0}: {1}")]
    Failed(String, Arc<std::io::Error>),
}

/// The addresses of one endpoint.
pub(crate) struct Resolver {
    endpoint: String,
    host: String,
    pub(crate) port: u16,
    book: AddressBook,
    lookup: Mutex<Lookup>,
}

#[derive(Default)]
struct Lookup {
    /// The result of the last successful lookup.
    known: Option<Arc<[SocketAddr]>>,
    /// The lookup in progress, or the last one. A lookup cannot be cancelled and may take many seconds, so there is
    /// never more than one for a peer.
    running: Option<watch::Receiver<Answer>>,
}

impl Resolver {
    pub(crate) fn new(endpoint: &str, host: &str, port: u16, book: AddressBook) -> Self {
        Self { endpoint: endpoint.to_owned(), host: host.to_owned(), port, book, lookup: Mutex::default() }
    }

    /// Starts a lookup without waiting for it. The result goes to the address book.
    pub(crate) fn refresh(self: &Arc<Self>) {
        self.begin();
    }

    /// The addresses to try, in order; never empty.
    pub(crate) async fn addresses(self: &Arc<Self>) -> Result<Arc<[SocketAddr]>, ResolveError> {
        if let Ok(ip) = self.host.parse::<IpAddr>() {
            return Ok(Arc::new([SocketAddr::new(ip, self.port)]));
        }
        let (known, mut running) = self.begin();
        let answer = async {
            match running.wait_for(Option::is_some).await {
                Ok(answer) => answer.clone().unwrap_or(Err(ResolveError::Interrupted)),
                Err(_) => Err(ResolveError::Interrupted),
            }
        };
        let Some(known) = known else { return answer.await };
        match timeout(REFRESH_TIMEOUT, answer).await {
            Ok(Ok(found)) => Ok(found),
            Ok(Err(_)) | Err(_) => Ok(known),
        }
    }

    fn begin(self: &Arc<Self>) -> (Option<Arc<[SocketAddr]>>, watch::Receiver<Answer>) {
        let mut lookup = self.lookup.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(running) = &lookup.running {
            let in_progress = running.borrow().is_none() && running.has_changed().is_ok();
            if in_progress {
                return (lookup.known.clone(), running.clone());
            }
        }
        let (answered, running) = watch::channel(None);
        lookup.running = Some(running.clone());
        let this = self.clone();
        tokio::spawn(async move {
            let answer = look_up(&this.host, this.port).await;
            if let Ok(found) = &answer {
                this.lookup.lock().unwrap_or_else(PoisonError::into_inner).known = Some(found.clone());
                this.book.set_resolved(&this.endpoint, &found.iter().map(SocketAddr::ip).collect());
            }
            answered.send_replace(Some(answer));
        });
        (lookup.known.clone(), running)
    }
}

async fn look_up(host: &str, port: u16) -> Result<Arc<[SocketAddr]>, ResolveError> {
    match sockets::look_up(host, port).await {
        Ok(found) if found.is_empty() => Err(ResolveError::NoAddress(host.to_owned())),
        Ok(found) => Ok(found.into()),
        Err(error) => Err(ResolveError::Failed(host.to_owned(), Arc::new(error))),
    }
}
