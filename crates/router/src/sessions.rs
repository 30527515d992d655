//! The list of open sessions: their ids, their servers, and whether a switchover must wait for them.

use crate::login::random;
use crate::reason::PinReason;
use crate::routes::{Port, Target};
use std::collections::{BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// Connection ids of all client ports: above the servers' usual thread ids, and within a signed 32-bit integer.
pub(crate) const IDS: Range<u32> = 1 << 30..1 << 31;
const IDS_PER_NODE: u32 = 1 << 24;

/// A session of the write port that a switchover would close.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PinnedSession {
    /// The connection id that the client knows.
    pub id: u32,
    /// The name with which the client logged in.
    pub user: String,
    /// The client's address.
    pub client: SocketAddr,
    /// Why the session cannot move.
    pub reason: PinReason,
}

/// The state that a session shares with other tasks without locking the list.
#[derive(Default)]
pub(crate) struct Signals {
    /// Asks the session to close at its next opportunity.
    pub(crate) killed: Notify,
    /// The session may depend on a lock that is gone, and must not run another command.
    has_lost_lock: AtomicBool,
    /// Since when the session's transaction has held row locks while it waits for the client.
    idle_with_row_locks: Mutex<Option<Instant>>,
}

impl Signals {
    pub(crate) fn set_idle_with_row_locks(&self, since: Option<Instant>) {
        *self.idle_with_row_locks.lock().unwrap_or_else(PoisonError::into_inner) = since;
    }

    pub(crate) fn has_lost_lock(&self) -> bool {
        self.has_lost_lock.load(Ordering::SeqCst)
    }
}

/// The facts that a session publishes about itself.
#[derive(Clone)]
pub(crate) struct Entry {
    pub(crate) user: Vec<u8>,
    /// The session's server, and its thread id there.
    pub(crate) thread: Option<(Target, u32)>,
    /// The term of the server at which the client has logged in.
    pub(crate) login_term: Option<u64>,
    pub(crate) signals: Arc<Signals>,
    client: SocketAddr,
    port: Port,
    pin: Option<PinReason>,
    /// A drain waits for the session's open work, which waits for the client.
    is_stalled: bool,
}

impl Entry {
    fn new(client: SocketAddr, port: Port) -> Entry {
        Entry {
            user: Vec::new(),
            thread: None,
            login_term: None,
            signals: Arc::default(),
            client,
            port,
            pin: None,
            is_stalled: false,
        }
    }

    /// Describes a session of another agent, which can be ended through its server only.
    pub(crate) fn remote(thread: (Target, u32)) -> Entry {
        Entry { thread: Some(thread), ..Entry::new(SocketAddr::from(([0; 4], 0)), Port::Primary) }
    }

    fn host(&self) -> IpAddr {
        self.client.ip().to_canonical()
    }
}

struct Table {
    entries: HashMap<u32, Entry>,
    counter: u32,
    /// The threads that were opened since the last call of [`Sessions::take_opened`].
    opened: Vec<(Target, u32)>,
}

pub(crate) struct Sessions {
    table: Mutex<Table>,
    /// The number of sessions that a drain must wait for.
    pub(crate) busy: watch::Sender<usize>,
    /// Notified when a session gets a thread on a server.
    pub(crate) has_opened: Notify,
}

impl Sessions {
    pub(crate) fn new() -> Sessions {
        // A random start keeps ids apart after a restart, and when a membership change gives this node another's range.
        let mut start = [0; 4];
        random(&mut start);
        let table = Table { entries: HashMap::new(), counter: u32::from_le_bytes(start), opened: Vec::new() };
        Sessions { table: Mutex::new(table), busy: watch::Sender::new(0), has_opened: Notify::new() }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn register(
        self: &Arc<Self>,
        node_index: usize,
        client: SocketAddr,
        port: Port,
    ) -> Registration {
        let first = IDS.start + (node_index as u32).wrapping_mul(IDS_PER_NODE) % (IDS.end - IDS.start);
        let mut table = self.table();
        let id = loop {
            table.counter = table.counter.wrapping_add(1) % IDS_PER_NODE;
            if !table.entries.contains_key(&(first + table.counter)) {
                break first + table.counter;
            }
        };
        let entry = Entry::new(client, port);
        let signals = Arc::clone(&entry.signals);
        table.entries.insert(id, entry);
        Registration { sessions: Arc::clone(self), id, signals, busy: false, pin: None, is_stalled: false }
    }

    /// Closes the sessions of a host that have logged in at this port in `term` or earlier.
    pub(crate) fn close_dependents(&self, host: IpAddr, port: Port, term: u64) {
        for entry in self.table().entries.values() {
            if entry.host() == host && entry.port == port && entry.login_term.is_some_and(|at| at <= term) {
                entry.signals.has_lost_lock.store(true, Ordering::SeqCst);
                entry.signals.killed.notify_one();
            }
        }
    }

    /// Returns whether a session of the write port has yet to leave the primary of `term`, or to close.
    pub(crate) fn has_unsettled(&self, term: u64) -> bool {
        self.table().entries.values().filter(|entry| entry.port == Port::Primary).any(|entry| {
            entry.signals.has_lost_lock()
                || entry.thread.as_ref().is_some_and(|(server, _)| server.term == term)
        })
    }

    pub(crate) fn stalled_hosts(&self) -> BTreeSet<IpAddr> {
        self.table().entries.values().filter(|entry| entry.is_stalled).map(Entry::host).collect()
    }

    /// Returns for each host since when its longest idle transaction with row locks has been waiting.
    pub(crate) fn idle_with_row_locks(&self) -> HashMap<IpAddr, Instant> {
        let mut hosts = HashMap::new();
        for entry in self.table().entries.values() {
            if let Some(since) =
                *entry.signals.idle_with_row_locks.lock().unwrap_or_else(PoisonError::into_inner)
            {
                let earliest = hosts.entry(entry.host()).or_insert(since);
                *earliest = since.min(*earliest);
            }
        }
        hosts
    }

    pub(crate) fn threads(&self) -> Vec<(Target, u32)> {
        self.table().entries.values().filter_map(|entry| entry.thread.clone()).collect()
    }

    pub(crate) fn take_opened(&self) -> Vec<(Target, u32)> {
        std::mem::take(&mut self.table().opened)
    }

    pub(crate) fn find(&self, id: u32) -> Option<Entry> {
        self.table().entries.get(&id).cloned()
    }

    pub(crate) fn pinned(&self) -> Vec<PinnedSession> {
        let describe = |(&id, entry): (&u32, &Entry)| {
            let reason = entry.pin?;
            let user = String::from_utf8_lossy(&entry.user).into_owned();
            Some(PinnedSession { id, user, client: entry.client, reason })
        };
        let mut pinned: Vec<_> = self.table().entries.iter().filter_map(describe).collect();
        pinned.sort_by_key(|session| session.id);
        pinned
    }
}

/// A session's handle on its entry. It takes the shared locks only when something changes.
pub(crate) struct Registration {
    sessions: Arc<Sessions>,
    pub(crate) id: u32,
    pub(crate) signals: Arc<Signals>,
    busy: bool,
    pin: Option<PinReason>,
    is_stalled: bool,
}

impl Registration {
    pub(crate) fn update(&self, change: impl FnOnce(&mut Entry)) {
        if let Some(entry) = self.sessions.table().entries.get_mut(&self.id) {
            change(entry);
        }
    }

    pub(crate) fn set_thread(&self, thread: Option<(Target, u32)>) {
        self.update(|entry| entry.thread.clone_from(&thread));
        // Only the threads on a primary are reported.
        if let Some(thread) = thread.filter(|(server, _)| server.term > 0) {
            self.sessions.table().opened.push(thread);
            self.sessions.has_opened.notify_one();
        }
    }

    pub(crate) fn set_stalled(&mut self, is_stalled: bool) {
        if std::mem::replace(&mut self.is_stalled, is_stalled) != is_stalled {
            self.update(|entry| entry.is_stalled = is_stalled);
        }
    }

    pub(crate) fn set_busy(&mut self, busy: bool) {
        if std::mem::replace(&mut self.busy, busy) != busy {
            self.sessions.busy.send_modify(|count| *count = if busy { *count + 1 } else { *count - 1 });
        }
    }

    pub(crate) fn set_pin(&mut self, pin: Option<PinReason>) {
        if std::mem::replace(&mut self.pin, pin) != pin {
            self.update(|entry| entry.pin = pin);
        }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.sessions.table().entries.remove(&self.id);
        self.set_busy(false);
    }
}
