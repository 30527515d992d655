//! Accepts clients, and holds the state that their sessions share.

use crate::errors::{before_greeting, error};
use crate::link::Link;
use crate::login::{AgentAccount, Credentials, Key};
use crate::peers::Peers;
use crate::routes::{Port, Routes, Target};
use crate::session;
use crate::sessions::{PinnedSession, Sessions};
use crate::stored_objects::StoredObjects;
use crate::tls::Tls;
use rustix::net::sockopt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::time::sleep;

/// The pause after a failed accept. The usual cause, a lack of file descriptors, would make an immediate retry fail.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The idle time before TCP keepalive probes start.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_PROBES: u32 = 3;

/// The settings of the client ports.
#[derive(Clone)]
pub struct Options {
    /// How long a client waits for a primary before it gets an error.
    pub wait: Duration,
    /// The maximum number of concurrent sessions.
    pub sessions_max: usize,
    /// The certificate that is offered to clients until [`Router::renew_tls`] replaces it.
    pub tls: Option<Tls>,
    /// Sends the client's address to the server with the PROXY protocol.
    pub proxy_protocol: bool,
    /// Clients on other hosts may use accounts that are restricted to this node's address.
    pub allow_node_accounts: bool,
    /// The account with which password hashes and the definitions of stored objects are read.
    pub agent_account: Option<AgentAccount>,
    /// The other agents.
    pub peers: Option<Arc<dyn Peers>>,
}

/// The current number of sessions, and counters since the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Clients that are connected.
    pub sessions: u64,
    /// Sessions that were moved to another server.
    pub moved: u64,
    /// Statements that were retried after a server refused them.
    pub repeated: u64,
    /// Statements that failed because their server was lost.
    pub lost: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Counters {
    moved: AtomicU64,
    repeated: AtomicU64,
    lost: AtomicU64,
}

impl Counters {
    pub(crate) fn moved(&self) {
        self.moved.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn repeated(&self) {
        self.repeated.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn lost(&self) {
        self.lost.fetch_add(1, Ordering::Relaxed);
    }
}

/// The state that all sessions share.
pub(crate) struct Shared {
    pub(crate) options: Options,
    /// The certificate for new sessions.
    pub(crate) tls: watch::Sender<Option<Tls>>,
    pub(crate) routes: watch::Receiver<Routes>,
    pub(crate) credentials: Credentials,
    pub(crate) key: Arc<Key>,
    pub(crate) counts: Counters,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) stored_objects: StoredObjects,
    /// Every listener and session holds a receiver.
    stopping: watch::Sender<bool>,
    slots: Semaphore,
}

/// Routes clients to servers. Cheap to clone.
#[derive(Clone)]
pub struct Router {
    shared: Arc<Shared>,
}

impl Router {
    /// Creates a router whose sessions follow `routes`.
    pub fn new(options: Options, routes: watch::Receiver<Routes>) -> Router {
        let shared = Shared {
            routes,
            tls: watch::Sender::new(options.tls.clone()),
            credentials: Credentials::default(),
            key: Arc::default(),
            counts: Counters::default(),
            sessions: Arc::new(Sessions::new()),
            stored_objects: StoredObjects::default(),
            slots: Semaphore::new(options.sessions_max),
            stopping: watch::Sender::new(false),
            options,
        };
        Router { shared: Arc::new(shared) }
    }

    /// Offers another certificate to new sessions.
    pub fn renew_tls(&self, tls: Tls) {
        self.shared.tls.send_replace(Some(tls));
    }

    /// Returns the current counters.
    pub fn counts(&self) -> Counts {
        let counts = &self.shared.counts;
        Counts {
            sessions: (self.shared.options.sessions_max - self.shared.slots.available_permits()) as u64,
            moved: counts.moved.load(Ordering::Relaxed),
            repeated: counts.repeated.load(Ordering::Relaxed),
            lost: counts.lost.load(Ordering::Relaxed),
        }
    }

    /// Resolves when the routes are draining and no session of the write port needs the old primary any more.
    pub async fn drained(&self) {
        let (mut routes, mut busy) = (self.shared.routes.clone(), self.shared.sessions.busy.subscribe());
        // A session becomes busy before it reads the routes, so reading in the opposite order misses none.
        loop {
            let is_draining = routes.borrow_and_update().draining;
            if is_draining && *busy.borrow_and_update() == 0 {
                return;
            }
            tokio::select! {
                Ok(()) = routes.changed() => {}
                Ok(()) = busy.changed(), if is_draining => {}
                else => return std::future::pending().await,
            }
        }
    }

    /// The sessions of the write port that a switchover would close.
    pub fn pinned_sessions(&self) -> Vec<PinnedSession> {
        self.shared.sessions.pinned()
    }

    /// Returns the server and thread id of one of this router's sessions.
    pub fn locate(&self, id: u32) -> Option<(Target, u32)> {
        self.shared.sessions.find(id)?.thread
    }

    /// Stops accepting clients and closes each session at its next transaction boundary. Resolves when none is left.
    pub async fn shut_down(&self) {
        self.shared.stopping.send_replace(true);
        self.shared.stopping.closed().await;
    }

    /// Serves the clients that come to this port, until the router shuts down.
    pub async fn serve(&self, listener: TcpListener, port: Port) {
        let Shared { stored_objects, options, routes, .. } = &*self.shared;
        tokio::select! {
            biased;
            () = stored_objects.keep_current(options.agent_account.as_ref(), routes.clone()) => {}
            () = self.accept(listener, port) => {}
        }
    }

    async fn accept(&self, listener: TcpListener, port: Port) {
        let mut stopping = self.shared.stopping.subscribe();
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                _ = stopping.wait_for(|stopping| *stopping) => return,
            };
            match accepted {
                Ok((stream, _)) => {
                    let shared = Arc::clone(&self.shared);
                    tokio::spawn(client(shared, port, stream, stopping.clone()));
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot accept a client");
                    sleep(ACCEPT_RETRY_INTERVAL).await;
                }
            }
        }
    }
}

/// Disables Nagle's algorithm and enables TCP keepalive.
pub(crate) fn set_tcp_options(stream: &TcpStream) {
    // The connection works without these options, so errors are ignored.
    let _ = stream.set_nodelay(true);
    let _ = sockopt::set_socket_keepalive(stream, true);
    let _ = sockopt::set_tcp_keepidle(stream, KEEPALIVE_IDLE);
    let _ = sockopt::set_tcp_keepintvl(stream, KEEPALIVE_INTERVAL);
    let _ = sockopt::set_tcp_keepcnt(stream, KEEPALIVE_PROBES);
}

async fn client(shared: Arc<Shared>, port: Port, stream: TcpStream, stopping: watch::Receiver<bool>) {
    set_tcp_options(&stream);
    let Ok(_slot) = shared.slots.try_acquire() else {
        let mut client = Link::new(Box::new(stream));
        client.put_payload(
            0,
            &before_greeting(&error(1040, *b"08004", "Too many connections to the client port")),
        );
        return client.close().await;
    };
    let from = stream.peer_addr().ok();
    let end = session::serve(Arc::clone(&shared), port, stream, stopping).await;
    tracing::debug!(?from, %end, "a session has ended");
}
