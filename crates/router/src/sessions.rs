//! The list of open sessions: their ids, their servers, and whether a switchover must wait for them.

use crate::login::random;
use crate::routes::Target;
use std::collections::HashMap;
use std::fmt;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{Notify, watch};

/// Connection ids of all client ports: above the servers' usual thread ids, and within a signed 32-bit integer.
pub(crate) const IDS: Range<u32> = 1 << 30..1 << 31;
const IDS_PER_NODE: u32 = 1 << 24;

/// Why a session cannot move to another server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PinReason {
    /// The port cannot repeat the session's login.
    Login,
    /// The session has a temporary table.
    TemporaryTable,
    /// The session holds a lock of `GET_LOCK()`.
    NamedLock,
    /// The session holds table locks or a backup lock.
    TableLock,
    /// The session has an open cursor, or has sent a part of a parameter.
    Cursor,
    /// A stored program or dynamic SQL has changed the session.
    StoredProgram,
    /// The session has a variable that cannot be copied.
    Variable,
    /// The session has other state that the port cannot read.
    UnknownState,
}

impl fmt::Display for PinReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            PinReason::Login => "its login cannot be repeated on another server",
            PinReason::TemporaryTable => "it has a temporary table",
            PinReason::NamedLock => "it holds a lock of GET_LOCK()",
            PinReason::TableLock => "it holds table locks",
            PinReason::Cursor => "it has an open cursor or a partly sent parameter",
            PinReason::StoredProgram => "a stored program or dynamic SQL may have changed its state",
            PinReason::Variable => "it has set a variable that cannot be copied",
            PinReason::UnknownState => "it has session state that cannot be copied",
        })
    }
}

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

/// The facts that a session publishes about itself.
#[derive(Clone)]
pub(crate) struct Entry {
    pub(crate) user: Vec<u8>,
    /// The session's server, and its thread id there.
    pub(crate) thread: Option<(Target, u32)>,
    /// Asks the session to close at its next opportunity.
    pub(crate) killed: Arc<Notify>,
    client: SocketAddr,
    pin: Option<PinReason>,
}

impl Entry {
    /// Describes a session of another agent, which can be ended through its server only.
    pub(crate) fn remote(thread: (Target, u32)) -> Entry {
        let client = SocketAddr::from(([0; 4], 0));
        Entry { user: Vec::new(), thread: Some(thread), killed: Arc::default(), client, pin: None }
    }
}

struct Table {
    entries: HashMap<u32, Entry>,
    counter: u32,
}

pub(crate) struct Sessions {
    table: Mutex<Table>,
    /// The number of sessions that a drain must wait for.
    pub(crate) busy: watch::Sender<usize>,
}

impl Sessions {
    pub(crate) fn new() -> Sessions {
        // A random start keeps ids apart after a restart, and when a membership change gives this node another's range.
        let mut start = [0; 4];
        random(&mut start);
        let table = Table { entries: HashMap::new(), counter: u32::from_le_bytes(start) };
        Sessions { table: Mutex::new(table), busy: watch::Sender::new(0) }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn register(self: &Arc<Self>, node_index: usize, client: SocketAddr) -> Registration {
        let first = IDS.start + (node_index as u32).wrapping_mul(IDS_PER_NODE) % (IDS.end - IDS.start);
        let mut table = self.table();
        let id = loop {
            table.counter = table.counter.wrapping_add(1) % IDS_PER_NODE;
            if !table.entries.contains_key(&(first + table.counter)) {
                break first + table.counter;
            }
        };
        let killed = Arc::new(Notify::new());
        let entry = Entry { user: Vec::new(), thread: None, killed: Arc::clone(&killed), client, pin: None };
        table.entries.insert(id, entry);
        Registration { sessions: Arc::clone(self), id, killed, busy: false, pin: None }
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
    pub(crate) killed: Arc<Notify>,
    busy: bool,
    pin: Option<PinReason>,
}

impl Registration {
    pub(crate) fn update(&self, change: impl FnOnce(&mut Entry)) {
        if let Some(entry) = self.sessions.table().entries.get_mut(&self.id) {
            change(entry);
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
