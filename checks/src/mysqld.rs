//! An abstract server with only the state that the protocol depends on.

use crate::undecided_xa::Branches;
use std::collections::{BTreeMap, BTreeSet};
use xenon_election::Term;
use xenon_gtid::{GtidSet, Uuid};

/// The cluster, whose UUID names the markers.
pub(crate) const CLUSTER: Uuid = Uuid([0xcc; 16]);

/// A `server_uuid`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(crate) struct ServerUuid {
    /// The node's index.
    pub(crate) node: u8,
    /// W1: a rewind increments the generation.
    pub(crate) generation: u8,
}

/// One transaction, as replication knows it: by its GTID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Item {
    /// M:<term> (L3).
    Marker(u8),
    /// A client's transaction.
    Client { server: ServerUuid, number: u8 },
    /// The one FLUSH of this server, or an empty one in its place (F2).
    Flush { server: ServerUuid },
    /// The server's setup transaction from before it replicated, or an empty one in its place (C4).
    SetUp { server: ServerUuid },
}

/// The number in a server's first GTID; those of clients follow it.
const SET_UP: u8 = 1;
/// The GTID number of a FLUSH, which is above those of all client transactions.
const FLUSH: u8 = 200;

/// A server's log and state. Each of its steps is a separate action, so that all interleavings are explored.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Mysqld {
    pub(crate) uuid: ServerUuid,
    /// The process is gone; its files are there.
    pub(crate) down: bool,
    /// Everything received or written, in that order: replicas get it in this order (auto-position).
    pub(crate) log: Vec<Item>,
    /// The transactions that this server has, but has not acknowledged to the primary that waits for them.
    pub(crate) silent: BTreeSet<Item>,
    /// S3: acknowledged, and lost since. The source, which waits for more, keeps the acknowledgement.
    pub(crate) lost: BTreeSet<Item>,
    /// S3: the transactions in the GTID set whose rows a power loss has removed.
    pub(crate) rowless: BTreeSet<Item>,
    /// S3, I4: a power loss has removed the end of the unsynced binary log.
    pub(crate) has_lost_gtids: bool,
    pub(crate) branches: Branches,
    /// T5: the applier is busy with a long statement, so a promotion cannot proceed.
    pub(crate) has_backlog: bool,
    /// The replication source, while the receiver runs.
    pub(crate) source: Option<usize>,
    /// Its acknowledgements count (L4).
    pub(crate) acknowledges: bool,
    /// L2 waits for replication to be stopped; only a mutant has it running then.
    pub(crate) promoting: Option<Primary>,
    pub(crate) primary: Option<Primary>,
    /// Clients may write.
    pub(crate) writable: bool,
    /// Own transactions whose clients still wait for their OK.
    pub(crate) waiting: Vec<Item>,
    /// A fence was requested and has not taken effect yet.
    pub(crate) fence_ordered: bool,
}

/// The settings of a primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Primary {
    pub(crate) term: Term,
    /// W (L4).
    pub(crate) acknowledgements: u32,
    /// C5: commits do not wait while no replica is connected.
    pub(crate) only_while_connected: bool,
    /// The promotion (L2) is complete.
    pub(crate) open: bool,
    /// T1: the marker comes at any moment after opening.
    pub(crate) marks_later: bool,
}

impl Mysqld {
    pub(crate) fn new(node: usize) -> Mysqld {
        Mysqld {
            uuid: ServerUuid { node: u8::try_from(node).unwrap_or(u8::MAX), generation: 0 },
            down: false,
            log: Vec::new(),
            silent: BTreeSet::new(),
            lost: BTreeSet::new(),
            rowless: BTreeSet::new(),
            has_lost_gtids: false,
            branches: Branches::Logged,
            has_backlog: false,
            source: None,
            acknowledges: false,
            promoting: None,
            primary: None,
            writable: false,
            waiting: Vec::new(),
            fence_ordered: false,
        }
    }

    pub(crate) fn can_replicate(&self) -> bool {
        !self.down && self.branches != Branches::Undecided
    }

    pub(crate) fn has(&self, item: Item) -> bool {
        self.log.contains(&item)
    }

    /// Returns whether this server has acknowledged the transaction to its primary.
    pub(crate) fn has_acknowledged(&self, item: Item) -> bool {
        self.has(item) && !self.silent.contains(&item) || self.lost.contains(&item)
    }

    pub(crate) fn received(&self) -> GtidSet {
        as_set(&self.log)
    }

    /// Returns whether the transaction's commit waits for acknowledgements.
    pub(crate) fn waits_with(&self, item: Item) -> bool {
        let opening = self.primary.filter(|primary| !primary.open).and_then(|primary| marker(primary.term));
        self.waiting.contains(&item) || opening == Some(item)
    }

    pub(crate) fn awaited(&self) -> Vec<Item> {
        self.log.iter().copied().filter(|item| self.waits_with(*item)).collect()
    }

    /// Returns `gtid_executed`, which excludes waiting commits.
    pub(crate) fn executed(&self) -> GtidSet {
        as_set(self.log.iter().filter(|item| !self.waits_with(**item)))
    }

    /// V3, V5, D1: stops accepting and acknowledging transactions, by draining commits or by a kill.
    pub(crate) fn close(&mut self) {
        self.writable = false;
        self.primary = None;
        self.promoting = None;
        self.source = None;
        self.waiting.clear();
        self.fence_ordered = false;
    }

    /// D4: disconnects all clients, and changes nothing else.
    pub(crate) fn suspend(&mut self) {
        self.writable = false;
        self.waiting.clear();
    }

    /// Simulates kill -9. Written transactions stay in the binlog, and their clients get no reply.
    pub(crate) fn crash(&mut self) {
        self.close();
        self.down = true;
    }

    /// L2: makes the server a primary, after replication has stopped.
    pub(crate) fn promote(&mut self, to: Primary) {
        self.promoting = None;
        self.source = None;
        self.fence_ordered = false;
        let open = self.primary.is_some_and(|primary| primary.term == to.term && primary.open);
        self.primary = Some(Primary { open, ..to });
        if !to.marks_later {
            self.log.extend(self.marker_due());
        }
    }

    /// The marker that this primary has yet to write.
    pub(crate) fn marker_due(&self) -> Option<Item> {
        marker(self.primary?.term).filter(|marker| !self.has(*marker))
    }

    /// Writes a client transaction with this server's next GTID.
    pub(crate) fn write(&mut self) -> Item {
        let own = |item: &&Item| matches!(item, Item::Client { server, .. } if *server == self.uuid);
        let number = u8::try_from(self.log.iter().filter(own).count()).unwrap_or(u8::MAX) + 1;
        let item = Item::Client { server: self.uuid, number };
        self.log.push(item);
        self.waiting.push(item);
        item
    }

    /// Receives a transaction. `is_awaited` is set if a server other than the source waits for it.
    pub(crate) fn receive(&mut self, item: Item, is_awaited: bool) {
        self.log.push(item);
        self.lost.remove(&item);
        if !self.acknowledges || is_awaited {
            self.silent.insert(item);
        }
    }

    /// F2: returns the transactions that change no rows.
    pub(crate) fn harmless(&self) -> GtidSet {
        as_set(self.log.iter().filter(|item| matches!(item, Item::Flush { .. })))
    }

    /// W2: adds a rescued transaction, without acknowledging it.
    pub(crate) fn take_over(&mut self, item: Item) {
        self.log.push(item);
        self.silent.insert(item);
    }

    /// The next transaction that this server's receiver gets out of that log.
    pub(crate) fn next_from(&self, source: &Mysqld) -> Option<Item> {
        source.log.iter().copied().find(|item| !self.has(*item))
    }

    /// W1: returns the start of the tail that the leader lacks, if this server wrote all of it.
    pub(crate) fn own_tail(
        &self,
        is_lacked: impl Fn(Item) -> bool,
        is_own_marker: impl Fn(u8) -> bool,
    ) -> Option<usize> {
        let begin = self.log.iter().position(|item| is_lacked(*item))?;
        let own = |item: Item| match item {
            Item::Marker(term) => is_own_marker(term),
            Item::Client { server, .. } | Item::Flush { server } | Item::SetUp { server } => {
                server == self.uuid
            }
        };
        let tail = self.log.get(begin..)?;
        tail.iter().all(|item| own(*item) && is_lacked(*item)).then_some(begin)
    }
}

pub(crate) fn marker(term: Term) -> Option<Item> {
    u8::try_from(term).ok().map(Item::Marker)
}

pub(crate) fn uuid_of(server: ServerUuid) -> Uuid {
    let mut bytes = [server.node + 1; 16];
    bytes[15] = server.generation;
    Uuid(bytes)
}

pub(crate) fn as_set<'a>(items: impl IntoIterator<Item = &'a Item>) -> GtidSet {
    let mut numbers: BTreeMap<Uuid, Vec<u64>> = BTreeMap::new();
    for item in items {
        let (uuid, number) = match item {
            Item::Marker(term) => (CLUSTER, *term),
            Item::Client { server, number } => (uuid_of(*server), SET_UP + *number),
            Item::Flush { server } => (uuid_of(*server), FLUSH),
            Item::SetUp { server } => (uuid_of(*server), SET_UP),
        };
        numbers.entry(uuid).or_default().push(u64::from(number));
    }
    let mut set = GtidSet::new();
    for (uuid, numbers) in numbers {
        for number in numbers {
            set.insert_range(uuid, None, number, number);
        }
    }
    set
}
