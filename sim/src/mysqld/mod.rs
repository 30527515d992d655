//! A simulated mysqld with the behaviour that matters to the protocol. sim/README.md lists the omissions.

pub(crate) mod commit;
pub(crate) mod idle_readers;
pub(crate) mod lifecycle;
pub(crate) mod link;
pub(crate) mod mariadb;
pub(crate) mod observation;
pub(crate) mod pool;
pub(crate) mod replica;

use crate::world::queue::Us;
use pool::Pooled;
use std::collections::{BTreeMap, VecDeque};
use xenon_election::Term;
use xenon_gtid::{Gtid, GtidSet, Uuid};
use xenon_plan::flow::GroupCommit;
use xenon_plan::observation::{ReceiverState, SourceAddress};

/// The group commit settings in every server's option file.
pub(crate) const OPERATORS_GROUP_COMMIT: GroupCommit = GroupCommit { delay_us: 100, count: 8 };

/// One transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Tx {
    pub(crate) gtid: Gtid,
    /// Identifies the transaction's changes, independently of its GTID (I4).
    pub(crate) content: u64,
    /// The term of the primary that it was written on.
    pub(crate) term: Term,
}

/// The content of a transaction that changes no rows (F2): FLUSH, or an empty one in its place.
pub(crate) const NO_ROWS: u64 = 0;
/// The bit in the content of every marker. The rest names the node that wrote it, so two nodes' markers of one term are
/// two transactions (I4).
pub(crate) const MARKER: u64 = 1 << 62;

impl Tx {
    /// The transaction changes no rows.
    pub(crate) fn is_empty(&self) -> bool {
        self.content == NO_ROWS || self.content & MARKER != 0
    }
}

/// The state of the mysqld process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Process {
    Down,
    /// Crash recovery is running, and the server refuses connections.
    Starting,
    Running,
    /// A clean shutdown is running, and the server refuses connections.
    Ending,
}

/// The session that waits for a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Waiter {
    /// A client that is still connected.
    Client {
        client: usize,
        turn: u64,
    },
    /// A client's session that was killed: the commit goes on without it (D2).
    Nobody,
    Applier,
    /// The agent's session for a marker. It holds no lock, and blocks nothing once killed.
    Marker,
}

/// A commit that is in the binlog and waits for acknowledgements (AFTER_SYNC).
#[derive(Debug, Clone, Copy)]
pub(crate) struct Waiting {
    /// Its index in the binlog.
    pub(crate) index: usize,
    pub(crate) waiter: Waiter,
}

/// The persistent configuration of the default replication channel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Channel {
    pub(crate) source: SourceAddress,
    /// All settings other than host and port have the agent's values.
    pub(crate) configured: bool,
    /// `SOURCE_DELAY` is longer than a run.
    pub(crate) is_delayed: bool,
}

/// A pending `SET super_read_only`, which waits for commits and blocks new writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Closing {
    No,
    /// The current operation has sent the statement.
    Wanted,
    /// An aborted operation has sent the statement, which runs until its session is killed.
    Orphaned,
}

/// The state of a server's data directory, process and threads.
#[derive(Debug)]
pub(crate) struct Mysqld {
    pub(crate) is_mariadb: bool,
    // On disk.
    pub(crate) uuid: Uuid,
    /// The agent's mark in a MariaDB data directory.
    pub(crate) dir: Uuid,
    pub(crate) binlog: Vec<Tx>,
    /// The binlog as a set.
    pub(crate) in_binlog: GtidSet,
    /// The binlog's transactions that change no rows.
    pub(crate) harmless: GtidSet,
    pub(crate) channel: Option<Channel>,
    /// The server was started with relay_log_recovery=ON.
    pub(crate) relay_log_recovery: bool,
    /// The next start will use relay_log_recovery=ON.
    pub(crate) starts_with_recovery: bool,
    /// Received and not applied, in order.
    pub(crate) relay: VecDeque<Tx>,
    pub(crate) retrieved: GtidSet,
    /// MariaDB's `gtid_slave_pos`: the last applied transaction.
    pub(crate) slave_pos: Option<Gtid>,
    /// The number of purged transactions at the start of the binlog.
    pub(crate) purged_until: usize,
    /// `gtid_purged`.
    pub(crate) purged: GtidSet,
    /// Number of transactions in binlog files before the current one, which the last start of mysqld began.
    pub(crate) in_earlier_files: usize,
    /// The number of transactions that the engine had committed when the process ended.
    pub(crate) survived: usize,
    /// The last process ended with a clean shutdown.
    pub(crate) ended_cleanly: bool,
    /// The number of host names that the server has had before, each with its own relay log names.
    pub(crate) renames: u32,
    /// The transactions that a reset of the binary log has removed from the GTID set. The tables still have them.
    pub(crate) forgotten: Vec<Tx>,
    /// Identifies the rows that the table which is not crash-safe has lost; 0 if none. Equal numbers mean equal tables.
    pub(crate) table_loss: u64,
    /// The agent's account has a password that the agent does not know.
    pub(crate) denies_agent: bool,
    // The process.
    pub(crate) process: Process,
    /// The process number. Events scheduled for an earlier process are ignored.
    pub(crate) number: u64,
    pub(crate) hung: bool,
    pub(crate) disk_full: bool,
    pub(crate) slow: bool,
    pub(crate) applier_slow: bool,
    /// The applier is inside one long statement.
    pub(crate) applier_busy: bool,
    /// A stray row stops the applier at every transaction that changes rows.
    pub(crate) has_stray_row: bool,
    /// The applier has stopped at that row before.
    pub(crate) hit_stray_row: bool,
    // In memory.
    /// The number of binlog transactions that the engine has committed.
    pub(crate) committed: usize,
    /// `gtid_executed`.
    pub(crate) executed: GtidSet,
    pub(crate) read_only: bool,
    pub(crate) super_read_only: bool,
    pub(crate) closing: Closing,
    pub(crate) waiting: VecDeque<Waiting>,
    /// A client of a connection pool.
    pub(crate) pooled: Option<Pooled>,
    /// Clients hold every connection but the one that the agent observes through.
    pub(crate) is_full: bool,
    /// The server can create no thread for a new connection from another host.
    pub(crate) lacks_threads: bool,
    /// The threads of a server that does not answer are running.
    pub(crate) is_busy: bool,
    pub(crate) source_on: bool,
    /// W; 1 by default.
    pub(crate) wait_for: u32,
    /// `wait_no_replica` is off, so commits do not wait while too few replicas are connected.
    pub(crate) only_while_connected: bool,
    /// Commits are asynchronous until a replica has caught up.
    pub(crate) fell_back_to_async: bool,
    /// `offline_mode`.
    pub(crate) offline: bool,
    pub(crate) group_commit: GroupCommit,
    /// The end of the backup lock with which flow control holds commits on MariaDB.
    pub(crate) commits_held_until: Us,
    /// The size of the rows that the receiver has read.
    pub(crate) received_bytes: u64,
    pub(crate) idle_readers: idle_readers::IdleReaders,
    /// A shutdown ends the semi-sync connections at this time, even if commits still wait.
    pub(crate) dumps_end_at: Us,
    /// The agent has replaced the server's default semi-sync settings.
    pub(crate) source_is_set_up: bool,
    /// How much of the binlog each replica has acknowledged.
    pub(crate) acknowledged: BTreeMap<usize, usize>,
    pub(crate) replica_on: bool,
    pub(crate) replica_operational: bool,
    pub(crate) receiver: ReceiverState,
    /// Counts starts and stops of the receiver.
    pub(crate) receiver_number: u64,
    pub(crate) receiver_link: Option<u64>,
    /// The times when the receiver connected and when it last received a transaction.
    pub(crate) received: (Us, Us),
    pub(crate) receiver_error: &'static str,
    /// MariaDB's `Gtid_IO_Pos`: the last received transaction, which is unknown after a restart.
    pub(crate) io_pos: Option<Gtid>,
    /// The receiver accepts transactions that originated on this server.
    pub(crate) takes_own: bool,
    pub(crate) applier: bool,
    pub(crate) applier_error: &'static str,
    /// The applier is executing a transaction.
    pub(crate) applying: bool,
    /// The last term in which this server was the primary. It survives restarts.
    pub(crate) term: Term,
    /// The marker that must be committed before clients write in that term.
    pub(crate) marker: Option<Gtid>,
    /// The error log shows that a shutdown had begun.
    pub(crate) shutdown_had_begun: bool,
}

/// The contents of a data directory.
#[derive(Debug)]
pub(crate) struct Data {
    uuid: Uuid,
    dir: Uuid,
    binlog: Vec<Tx>,
    harmless: GtidSet,
    channel: Option<Channel>,
    relay: VecDeque<Tx>,
    retrieved: GtidSet,
    slave_pos: Option<Gtid>,
    purged_until: usize,
    purged: GtidSet,
    term: Term,
    marker: Option<Gtid>,
    forgotten: Vec<Tx>,
    table_loss: u64,
}

impl Data {
    /// Returns whether both are states of the same data directory.
    pub(crate) fn is_of(&self, server: &Mysqld) -> bool {
        self.uuid == server.uuid && self.dir == server.dir
    }

    /// Returns the transactions of the binlog and the relay log.
    pub(crate) fn received(&self) -> GtidSet {
        self.binlog.iter().map(|tx| tx.gtid).collect::<GtidSet>().union(&self.retrieved)
    }
}

impl Mysqld {
    /// Returns the transactions that are logged and not yet committed (`gtid_owned`).
    pub(crate) fn under_way(&self) -> GtidSet {
        self.binlog[self.committed..].iter().map(|tx| tx.gtid).collect()
    }

    pub(crate) fn new(uuid: Uuid) -> Mysqld {
        Mysqld {
            is_mariadb: false,
            uuid,
            dir: Uuid::from_bytes([0xf0; 16]),
            binlog: Vec::new(),
            in_binlog: GtidSet::new(),
            harmless: GtidSet::new(),
            channel: None,
            relay_log_recovery: false,
            starts_with_recovery: false,
            relay: VecDeque::new(),
            retrieved: GtidSet::new(),
            slave_pos: None,
            purged_until: 0,
            purged: GtidSet::new(),
            in_earlier_files: 0,
            survived: 0,
            ended_cleanly: true,
            renames: 0,
            forgotten: Vec::new(),
            table_loss: 0,
            denies_agent: false,
            process: Process::Down,
            number: 0,
            hung: false,
            disk_full: false,
            slow: false,
            applier_slow: false,
            applier_busy: false,
            has_stray_row: false,
            hit_stray_row: false,
            committed: 0,
            executed: GtidSet::new(),
            read_only: true,
            super_read_only: true,
            closing: Closing::No,
            waiting: VecDeque::new(),
            pooled: None,
            is_full: false,
            lacks_threads: false,
            is_busy: false,
            source_on: false,
            wait_for: 1,
            only_while_connected: false,
            fell_back_to_async: false,
            offline: false,
            group_commit: OPERATORS_GROUP_COMMIT,
            commits_held_until: 0,
            received_bytes: 0,
            source_is_set_up: false,
            acknowledged: BTreeMap::new(),
            replica_on: false,
            replica_operational: false,
            receiver: ReceiverState::Stopped,
            receiver_number: 0,
            receiver_link: None,
            received: (0, 0),
            receiver_error: "",
            io_pos: None,
            takes_own: true,
            applier: false,
            applier_error: "",
            applying: false,
            term: 0,
            marker: None,
            shutdown_had_begun: false,
            idle_readers: Default::default(),
            dumps_end_at: 0,
        }
    }

    /// Returns a copy of the committed data, without binary logs.
    pub(crate) fn copy(&self, uuid: Uuid, dir: Uuid) -> Data {
        Data {
            uuid,
            dir,
            binlog: self.binlog[..self.committed].to_vec(),
            harmless: self.harmless.intersect(&self.executed),
            channel: self.channel.clone(),
            relay: VecDeque::new(),
            retrieved: GtidSet::new(),
            slave_pos: self.committed.checked_sub(1).map(|last| self.binlog[last].gtid),
            purged_until: self.committed,
            purged: self.executed.clone(),
            term: self.term,
            marker: self.marker,
            forgotten: Vec::new(),
            table_loss: self.table_loss,
        }
    }

    /// Returns a snapshot of the volume, with its logs.
    pub(crate) fn snapshot(&self) -> Data {
        Data {
            binlog: self.binlog.clone(),
            harmless: self.harmless.clone(),
            relay: self.relay.clone(),
            retrieved: self.retrieved.clone(),
            slave_pos: self.slave_pos,
            purged_until: self.purged_until,
            purged: self.purged.clone(),
            forgotten: self.forgotten.clone(),
            ..self.copy(self.uuid, self.dir)
        }
    }

    /// RESET BINARY LOGS AND GTIDS.
    pub(crate) fn reset_binlog(&mut self) {
        let mut emptied = self.snapshot();
        emptied.forgotten.append(&mut emptied.binlog);
        emptied.harmless = GtidSet::new();
        emptied.purged = GtidSet::new();
        emptied.purged_until = 0;
        self.swap(emptied);
        self.acknowledged.clear();
    }

    pub(crate) fn was_reset(&self) -> bool {
        !self.forgotten.is_empty()
    }

    /// Adds the forgotten transactions to `gtid_purged`.
    pub(crate) fn undo_reset(&mut self) {
        let mut data = self.snapshot();
        let mut forgotten = std::mem::take(&mut data.forgotten);
        forgotten.retain(|tx| !self.in_binlog.contains(&tx.gtid));
        data.purged.union_with(&forgotten.iter().map(|tx| tx.gtid).collect());
        data.purged_until += forgotten.len();
        data.binlog.splice(..0, forgotten);
        self.swap(data);
    }

    /// Replaces the data directory of a stopped server, and returns the old one.
    pub(crate) fn swap(&mut self, mut data: Data) -> Data {
        std::mem::swap(&mut self.uuid, &mut data.uuid);
        std::mem::swap(&mut self.dir, &mut data.dir);
        std::mem::swap(&mut self.table_loss, &mut data.table_loss);
        std::mem::swap(&mut self.binlog, &mut data.binlog);
        std::mem::swap(&mut self.harmless, &mut data.harmless);
        std::mem::swap(&mut self.channel, &mut data.channel);
        std::mem::swap(&mut self.relay, &mut data.relay);
        std::mem::swap(&mut self.retrieved, &mut data.retrieved);
        std::mem::swap(&mut self.slave_pos, &mut data.slave_pos);
        std::mem::swap(&mut self.purged_until, &mut data.purged_until);
        std::mem::swap(&mut self.purged, &mut data.purged);
        std::mem::swap(&mut self.term, &mut data.term);
        std::mem::swap(&mut self.marker, &mut data.marker);
        std::mem::swap(&mut self.forgotten, &mut data.forgotten);
        self.in_binlog = self.binlog.iter().map(|tx| tx.gtid).collect();
        self.executed = self.in_binlog.clone();
        (self.committed, self.survived) = (self.binlog.len(), self.binlog.len());
        self.in_earlier_files = 0;
        data
    }

    /// RESET REPLICA ALL.
    pub(crate) fn forget_source(&mut self) {
        self.channel = None;
        self.delete_relay_logs();
    }

    pub(crate) fn is_delayed(&self) -> bool {
        self.channel.as_ref().is_some_and(|channel| channel.is_delayed)
    }

    /// Returns whether the server's threads make progress.
    pub(crate) fn makes_progress(&self) -> bool {
        matches!(self.process, Process::Running | Process::Ending) && !self.hung
    }

    /// Returns whether the server accepts statements.
    pub(crate) fn answers(&self) -> bool {
        self.process == Process::Running && !self.hung
    }

    /// Returns whether the server accepts its agent's statements.
    pub(crate) fn accepts_agent(&self) -> bool {
        self.answers() && !self.denies_agent
    }

    /// Returns whether a client write would be neither refused nor blocked by a pending `SET super_read_only`.
    pub(crate) fn takes_writes(&self) -> bool {
        self.process == Process::Running
            && !self.read_only
            && !self.super_read_only
            && !self.offline
            && self.closing == Closing::No
    }

    /// Describes the state that prevents writes.
    pub(crate) fn why_closed(&self) -> String {
        format!(
            "{:?}, read_only={}, super_read_only={}, offline_mode={}, being closed: {:?}",
            self.process, self.read_only, self.super_read_only, self.offline, self.closing
        )
    }

    /// Everything that a restart would find: the binlog and the relay logs.
    pub(crate) fn on_disk(&self) -> GtidSet {
        self.in_binlog.union(&self.retrieved)
    }

    /// Returns whether disabling semi-sync would release a client's commit.
    pub(crate) fn has_pending_client_commits(&self) -> bool {
        self.waiting.iter().any(|waiting| matches!(waiting.waiter, Waiter::Client { .. } | Waiter::Nobody))
    }

    /// Returns whether a commit or statement blocks `super_read_only`. The agent's marker does so only on MariaDB
    /// (checked against MySQL 9.7.4).
    pub(crate) fn has_pending_writes(&self) -> bool {
        let holds = |waiting: &Waiting| self.is_mariadb || waiting.waiter != Waiter::Marker;
        self.has_long_write() || self.waiting.iter().any(holds)
    }
}
