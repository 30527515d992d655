//! The port: who may come in, and what all sessions share.

use crate::errors::error;
use crate::identify::{Checks, greet};
use crate::key::Key;
use crate::passwords::Passwords;
use crate::routes::{Routes, Target};
use crate::session::Session;
use crate::sessions::{Entry, PinnedSession};
use rustix::net::sockopt;
use rustls::ServerConfig;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

/// How long a client may take to log in, as mysqld's `connect_timeout`.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// After a failed accept (mostly: no file descriptors left) the next one would fail at once, too.
const ACCEPT_AGAIN: Duration = Duration::from_millis(50);
/// An end that is silent for so long is asked whether it is there, and given up after some questions.
const KEEPALIVE: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_QUESTIONS: u32 = 3;
/// The first number of a session here. The servers' own begin with 1, so nobody is taken for another.
const FIRST_ID: u32 = 1 << 31;

/// How sessions are led.
#[derive(Debug, Clone)]
pub struct Options {
    /// How long a client waits for a primary before it gets an error.
    pub wait: Duration,
    /// Sessions at once.
    pub sessions_max: usize,
    /// What clients are offered for TLS.
    pub tls: Option<Arc<ServerConfig>>,
    /// Servers learn where the client is, by the PROXY protocol.
    pub proxy_protocol: bool,
    /// The server's version, as clients are greeted with it.
    pub version: watch::Receiver<String>,
}

/// Where a port leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// To the primary.
    Primary,
    /// To a server to read from.
    Replica,
}

impl Port {
    /// Where a session begins; its number spreads them.
    pub(crate) fn target(self, routes: &Routes, id: u32) -> Option<&Target> {
        let place = (id as usize).checked_rem(routes.replicas.len());
        let replica = place.filter(|_| self == Port::Replica).and_then(|place| routes.replicas.get(place));
        replica.or(routes.primary.as_ref())
    }

    /// Whether a session may stay where it is. Nobody is sent away as long as nobody better is known.
    pub(crate) fn is_right(self, routes: &Routes, target: &Target) -> bool {
        match self {
            Port::Replica if !routes.replicas.is_empty() => {
                routes.replicas.iter().any(|replica| replica.is(target))
            }
            _ => routes.primary.as_ref().is_none_or(|primary| primary.is(target)),
        }
    }
}

/// Counts since the start, and sessions at present.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Clients that are connected.
    pub sessions: u64,
    /// Sessions that were taken to another server.
    pub moved: u64,
    /// Statements that were sent again, since a server had refused them.
    pub repeated: u64,
    /// Statements that ended with an error since their server was lost while they ran.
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

/// What all sessions use.
pub(crate) struct Shared {
    pub(crate) options: Options,
    pub(crate) routes: watch::Receiver<Routes>,
    pub(crate) passwords: Passwords,
    pub(crate) key: Arc<Key>,
    pub(crate) counts: Counters,
    tls: Option<TlsAcceptor>,
    slots: Arc<Semaphore>,
    next: AtomicU32,
    entries: Mutex<HashMap<u32, Entry>>,
    pub(crate) stopping: watch::Sender<bool>,
    /// By a session's number here, its number at the server.
    threads: Mutex<HashMap<u32, u32>>,
}

impl Shared {
    pub(crate) fn entries(&self) -> MutexGuard<'_, HashMap<u32, Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn threads(&self) -> MutexGuard<'_, HashMap<u32, u32>> {
        self.threads.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn note(&self, id: u32, thread: u32) {
        self.threads().insert(id, thread);
    }

    pub(crate) fn forget(&self, id: u32) {
        self.threads().remove(&id);
    }

    /// What the server calls the session that clients know by this number.
    pub(crate) fn thread(&self, id: u32) -> Option<u32> {
        self.threads().get(&id).copied()
    }
}

/// Leads clients to servers. Cheap to clone.
#[derive(Clone)]
pub struct Router {
    shared: Arc<Shared>,
}

impl Router {
    /// Sessions follow `routes`.
    pub fn new(options: Options, routes: watch::Receiver<Routes>) -> Router {
        let shared = Shared {
            routes,
            passwords: Passwords::default(),
            key: Arc::default(),
            counts: Counters::default(),
            tls: options.tls.clone().map(TlsAcceptor::from),
            slots: Arc::new(Semaphore::new(options.sessions_max)),
            next: AtomicU32::new(FIRST_ID),
            threads: Mutex::default(),
            entries: Mutex::default(),
            stopping: watch::Sender::new(false),
            options,
        };
        Router { shared: Arc::new(shared) }
    }

    /// What has happened so far.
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
        let is_drained = || {
            self.shared.routes.borrow().draining && !self.shared.entries().values().any(|entry| entry.busy)
        };
        while !is_drained() {
            sleep(Duration::from_millis(1)).await;
        }
    }

    /// The sessions of the write port that a switchover would close.
    pub fn pinned_sessions(&self) -> Vec<PinnedSession> {
        let pinned = |(id, entry): (&u32, &Entry)| {
            Some(PinnedSession {
                id: *id,
                user: entry.user.clone(),
                client: entry.client,
                reason: entry.pin?,
            })
        };
        self.shared.entries().iter().filter_map(pinned).collect()
    }

    /// Stops accepting clients and closes each session at its next transaction boundary. Resolves when none is left.
    pub async fn shut_down(&self) {
        self.shared.stopping.send_replace(true);
        while self.counts().sessions > 0 {
            sleep(Duration::from_millis(1)).await;
        }
    }

    /// Serves the clients that come to this port, until the router shuts down.
    pub async fn serve(&self, listener: TcpListener, port: Port) {
        let mut stopping = self.shared.stopping.subscribe();
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                _ = stopping.wait_for(|stopping| *stopping) => return,
            };
            match accepted {
                Ok((stream, from)) => {
                    let shared = Arc::clone(&self.shared);
                    tokio::spawn(client(shared, port, stream, from));
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot accept a client");
                    sleep(ACCEPT_AGAIN).await;
                }
            }
        }
    }
}

/// Statements are short and waited for; an end that is gone without a word is noticed.
pub(crate) fn tune(stream: &TcpStream) {
    // Where one of these is not to be had, the connection works all the same.
    let _ = stream.set_nodelay(true);
    let _ = sockopt::set_socket_keepalive(stream, true);
    let _ = sockopt::set_tcp_keepidle(stream, KEEPALIVE);
    let _ = sockopt::set_tcp_keepintvl(stream, KEEPALIVE_INTERVAL);
    let _ = sockopt::set_tcp_keepcnt(stream, KEEPALIVE_QUESTIONS);
}

async fn client(shared: Arc<Shared>, port: Port, mut stream: TcpStream, from: SocketAddr) {
    tune(&stream);
    let Ok(_slot) = Arc::clone(&shared.slots).try_acquire_owned() else {
        let content = error(1040, *b"08004", "Too many connections to the client port");
        let len = u8::try_from(content.len()).unwrap_or(u8::MAX);
        // Nobody waits for a client that does not read.
        let _ = timeout(LOGIN_TIMEOUT, stream.write_all(&[&[len, 0, 0, 0], &content[..]].concat())).await;
        return;
    };
    let proxied = shared.options.proxy_protocol.then(|| stream.local_addr().ok()).flatten();
    let id = shared.next.fetch_add(1, Ordering::Relaxed) | FIRST_ID;
    let version = shared.options.version.borrow().clone();
    let checks = Checks { passwords: &shared.passwords, key: &shared.key };
    let greeted =
        Box::pin(timeout(LOGIN_TIMEOUT, greet(stream, id, &version, shared.tls.as_ref(), &checks))).await;
    let Ok(Ok(greeted)) = greeted else {
        tracing::debug!(%from, "a client has not logged in");
        return;
    };
    let proxied = proxied.map(|here| (from, here));
    if port == Port::Primary {
        let user = String::from_utf8_lossy(&greeted.1.user).into_owned();
        shared.entries().insert(id, Entry { user, client: from, busy: false, pin: None });
    }
    let begun = Box::pin(Session::begin(Arc::clone(&shared), port, id, greeted, proxied)).await;
    let end = match begun {
        Ok(session) => Box::pin(session.run()).await,
        Err(end) => end,
    };
    shared.entries().remove(&id);
    tracing::debug!(%from, why = end.0, "a session has ended");
}
