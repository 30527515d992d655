//! Accepts clients, and holds the state that their sessions share.

use crate::acknowledgements::Acknowledgements;
use crate::closings::{ByReason, Closings};
use crate::continuity::{Continuity, PortContinuity};
use crate::drain::Pass;
use crate::errors::{before_greeting, error};
use crate::link::Link;
use crate::locks::Locks;
use crate::login::{AgentAccount, Credentials, Key, random};
use crate::pacing::Writers;
use crate::peers::Peers;
use crate::readers::Readers;
use crate::routes::{Port, Routes, Target};
use crate::sessions::{PinnedSession, Sessions};
use crate::state::VariableCatalog;
use crate::stored_objects::StoredObjects;
use crate::tls::Tls;
use crate::{session, threads};
use rustix::net::sockopt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep};
use xenon_api::{CommitStamp, LockReport, TransactionCounts};

/// The pause after a failed accept. The usual cause, a lack of file descriptors, would make an immediate retry fail.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The idle time before TCP keepalive probes start.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_PROBES: u32 = 3;
/// How long, and how often, a question about closed sessions waits for the sessions to leave the former primary.
const SETTLE_TIMEOUT: Duration = Duration::from_millis(500);
const SETTLE_INTERVAL: Duration = Duration::from_millis(2);

/// The settings of the client ports.
#[derive(Clone)]
pub struct Options {
    /// How long a client waits for a primary before it gets an error.
    pub wait: Duration,
    /// How long a drain waits. It does not wait for a named lock that has been held for longer.
    pub drain: Duration,
    /// The maximum number of concurrent sessions.
    pub sessions_max: usize,
    /// The certificate that is offered to clients until [`Router::renew_tls`] replaces it.
    pub tls: Option<Tls>,
    /// Sends the client's address to the server with the PROXY protocol.
    pub proxy_protocol: bool,
    /// Clients on other hosts may use accounts that are restricted to this node's address.
    pub allow_node_accounts: bool,
    /// The work that continues after the loss of a server.
    pub continuity: Continuity,
    /// The account with which password hashes and the definitions of stored objects are read.
    pub agent_account: Option<AgentAccount>,
    /// The other agents.
    pub peers: Option<Arc<dyn Peers>>,
}

/// The current number of sessions, and counters since the start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counts {
    /// Clients that are connected.
    pub sessions: u64,
    /// Sessions that were moved to another server.
    pub moved: u64,
    /// Statements that were retried after a server refused them.
    pub repeated: u64,
    /// Statements that failed because their server was lost.
    pub lost: u64,
    /// Sessions that were closed because they could not move.
    pub closed: ByReason,
    /// Transactions whose server was lost.
    pub transactions: TransactionCounts,
    /// The memory that the recordings of open transactions use, in bytes.
    pub recorded_bytes: u64,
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
    /// Identifies this router in its reports to other agents.
    pub(crate) id: u64,
    pub(crate) options: Options,
    /// The certificate for new sessions.
    pub(crate) tls: watch::Sender<Option<Tls>>,
    pub(crate) routes: watch::Receiver<Routes>,
    pub(crate) credentials: Credentials,
    pub(crate) key: Arc<Key>,
    pub(crate) counts: Counters,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) closings: Closings,
    pub(crate) continuity: PortContinuity,
    pub(crate) acknowledgements: Acknowledgements,
    pub(crate) locks: Locks,
    pub(crate) readers: Readers,
    pub(crate) writers: Writers,
    pub(crate) pass: watch::Sender<Option<Pass>>,
    pub(crate) stored_objects: StoredObjects,
    pub(crate) variables: VariableCatalog,
    background_tasks: Once,
    /// Every listener and session holds a receiver.
    pub(crate) stopping: watch::Sender<bool>,
    slots: Semaphore,
}

/// Routes clients to servers. Cheap to clone.
#[derive(Clone)]
pub struct Router {
    pub(crate) shared: Arc<Shared>,
}

impl Router {
    /// Creates a router whose sessions follow `routes`.
    pub fn new(options: Options, routes: watch::Receiver<Routes>) -> Router {
        let mut id = [0; 8];
        random(&mut id);
        let shared = Shared {
            id: u64::from_le_bytes(id),
            routes,
            tls: watch::Sender::new(options.tls.clone()),
            credentials: Credentials::default(),
            key: Arc::default(),
            counts: Counters::default(),
            sessions: Arc::new(Sessions::new()),
            closings: Closings::default(),
            continuity: PortContinuity::new(),
            acknowledgements: Acknowledgements::default(),
            locks: Locks::default(),
            readers: Readers::default(),
            writers: Writers::new(),
            pass: watch::Sender::new(None),
            stored_objects: StoredObjects::default(),
            variables: VariableCatalog::default(),
            background_tasks: Once::new(),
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
            closed: self.shared.closings.total(),
            transactions: self.shared.continuity.tally.total(),
            recorded_bytes: self.shared.continuity.budget.used_bytes() as u64,
        }
    }

    /// L9: sets the stamp for new commits, while the primary of `term` is open.
    pub fn set_stamp(&self, term: u64, stamp: CommitStamp) {
        self.shared.continuity.set_stamp(term, stamp);
    }

    /// Returns what has become of the transactions on the last primary before `term`, if this port has known one.
    pub fn transactions_before(&self, term: u64) -> Option<TransactionCounts> {
        self.shared.continuity.tally.before(term)
    }

    /// Returns the sessions of the write port that the replacement of this term's primary has closed so far. A session
    /// that the new server refuses is closed later, at its next command.
    pub async fn closed_in_term(&self, term: u64) -> ByReason {
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        loop {
            self.shared.check_locks();
            if !self.shared.sessions.has_unsettled(term) || Instant::now() >= deadline {
                return self.shared.closings.in_term(term);
            }
            sleep(SETTLE_INTERVAL).await;
        }
    }

    /// Returns the user names whose sessions at the write port are closed in every switchover, because of their login.
    pub fn unmovable_accounts(&self) -> Vec<String> {
        self.shared.closings.unmovable_accounts()
    }

    /// Takes note of the locks at another agent's port.
    pub fn on_lock_report(&self, report: LockReport) {
        self.shared.on_lock_report(report);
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
        self.shared.report_remaining_locks().await;
    }

    /// Serves the clients that come to this port, until the router shuts down.
    pub async fn serve(&self, listener: TcpListener, port: Port) {
        // These tasks outlive the listeners, because sessions that close during a shutdown report their locks.
        self.shared.background_tasks.call_once(|| {
            let shared = Arc::clone(&self.shared);
            tokio::spawn(async move {
                tokio::join!(
                    shared
                        .stored_objects
                        .keep_current(shared.options.agent_account.as_ref(), shared.routes.clone()),
                    shared.exchange_lock_reports(),
                    threads::keep_reported(&shared),
                )
            });
        });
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
