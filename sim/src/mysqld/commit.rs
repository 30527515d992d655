//! The AFTER_SYNC commit path: write the binlog, wait for acknowledgements, commit in the engine, answer the client.

use super::{Closing, NO_ROWS, Process, Tx, Waiter, Waiting};
use crate::world::World;
use xenon_gtid::{Gtid, GtidSet, SourceInterval};

/// The immediate result of a client write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Write {
    /// The transaction is in the binlog, and the client is notified when it commits.
    UnderWay,
    /// The server is read-only or down.
    Refused,
    /// The statement hangs.
    Silence,
}

impl World {
    /// Starts a client's transaction.
    pub(crate) fn write(&mut self, at: usize, client: usize, turn: u64) -> Write {
        let server = &self.nodes[at].mysqld;
        match server.process {
            Process::Running => {}
            _ => return Write::Refused,
        }
        if server.hung || server.disk_full || server.closing != Closing::No {
            return Write::Silence;
        }
        // S3.19: a write would reuse a GTID before any agent can notice. I8 fails if such a primary keeps its role.
        if server.was_reset() {
            return Write::Refused;
        }
        let passes_read_only =
            self.setup.mutant == Some(crate::mutants::Mutant::WritePassesReadOnly) && server.pooled.is_some();
        if (server.read_only || server.super_read_only) && !passes_read_only || server.offline {
            return Write::Refused;
        }
        let gtid = server.next_gtid();
        let term = server.term;
        self.contents += 1;
        let tx = Tx { gtid, content: self.contents, term };
        self.writers.on_write(client, &tx);
        self.check_open(at);
        self.stamp_commit(client, tx);
        self.append(at, tx, Waiter::Client { client, turn });
        Write::UnderWay
    }

    /// FLUSH: `super_read_only` does not refuse it.
    pub(crate) fn flush(&mut self, at: usize) {
        let server = &self.nodes[at].mysqld;
        if !server.answers() || server.disk_full || server.was_reset() || self.nodes[at].witness {
            return;
        }
        let tx = Tx { gtid: server.next_gtid(), content: NO_ROWS, term: server.term };
        // No agent can keep an administrator from reusing a GTID on a server that was rolled back.
        if self.history.on_lost_volumes.contains(&tx.gtid) {
            return;
        }
        // Like a marker, it does not hold super_read_only while it waits (seen on 9.7.4).
        self.append(at, tx, Waiter::Marker);
    }

    /// Commits an administrator's row on a replica. The cluster promises nothing about that row.
    pub(crate) fn write_on_replica(&mut self, at: usize) {
        let server = &self.nodes[at].mysqld;
        if !server.answers()
            || server.disk_full
            || server.was_reset()
            || server.source_on
            || server.channel.is_none()
        {
            return;
        }
        self.contents += 1;
        let tx = Tx { gtid: server.next_gtid(), content: self.contents, term: server.term };
        if !self.history.on_lost_volumes.contains(&tx.gtid) {
            self.history.written_on_replicas.insert(tx.gtid);
            self.append(at, tx, Waiter::Nobody);
        }
    }

    /// Ends an XA branch on a replica, which `super_read_only` does not refuse.
    pub(crate) fn decide_xa_on_replica(&mut self, at: usize, is_prepared_elsewhere: bool) -> Gtid {
        let gtid = self.nodes[at].mysqld.next_gtid();
        self.history.xa_decisions.insert(gtid, is_prepared_elsewhere);
        self.write_on_replica(at);
        gtid
    }

    /// F2: commits the XA decision of the replica `from` on a writable server that still has the branch.
    pub(crate) fn repeat_xa_decision(&mut self, from: usize, at: usize, gtid: Gtid) {
        let logged = self.nodes[from].mysqld.binlog.iter().rfind(|tx| tx.gtid == gtid).copied();
        let server = &self.nodes[at].mysqld;
        let is_prepared =
            self.history.xa_decisions.get(&gtid) == Some(&true) && !server.in_binlog.contains(&gtid);
        let is_writable =
            self.nodes[at].agent.is_some() && server.answers() && !server.read_only && !server.disk_full;
        if let Some(tx) = logged
            && is_prepared
            && is_writable
        {
            self.append(at, Tx { term: server.term, ..tx }, Waiter::Marker);
        }
    }

    /// Commits empty transactions for other members' harmless GTIDs.
    pub(crate) fn write_empties(&mut self, at: usize, gtids: &GtidSet) {
        for SourceInterval { uuid, tag, first, last } in gtids.intervals() {
            for number in first..=last {
                let gtid = Gtid { uuid, tag, number };
                let server = &self.nodes[at].mysqld;
                if !server.in_binlog.contains(&gtid) && !server.refuses(&gtid) && !server.disk_full {
                    let tx = Tx { gtid, content: NO_ROWS, term: server.term };
                    self.append(at, tx, Waiter::Marker);
                }
            }
        }
    }

    /// Appends a transaction to the binlog and syncs it, so that it survives a crash.
    pub(crate) fn append(&mut self, at: usize, tx: Tx, waiter: Waiter) {
        self.history.check_identity(at, &tx);
        let server = &mut self.nodes[at].mysqld;
        server.binlog.push(tx);
        server.in_binlog.insert(tx.gtid);
        if waiter == Waiter::Applier {
            server.slave_pos = Some(tx.gtid);
        }
        if tx.content == NO_ROWS {
            server.harmless.insert(tx.gtid);
        }
        server.waiting.push_back(Waiting { index: server.binlog.len() - 1, waiter });
        self.send_to_replicas(at);
        self.release(at);
    }

    /// Commits the transactions that have enough acknowledgements, in binlog order.
    pub(crate) fn release(&mut self, at: usize) {
        if !self.nodes[at].mysqld.makes_progress() {
            return;
        }
        let until = self.nodes[at].mysqld.releasable();
        self.commit_until(at, until);
    }

    /// Commits the first `until` transactions of the binlog, and notifies their sessions.
    pub(crate) fn commit_until(&mut self, at: usize, until: usize) {
        let mut any = false;
        while self.nodes[at].mysqld.committed < until {
            any = true;
            let server = &mut self.nodes[at].mysqld;
            let tx = server.binlog[server.committed];
            server.committed += 1;
            server.executed.insert(tx.gtid);
            let index = server.committed - 1;
            let Some(waiting) = server.waiting.front().copied().filter(|w| w.index == index) else {
                continue;
            };
            server.waiting.pop_front();
            match waiting.waiter {
                Waiter::Client { client, turn } => self.acknowledge_to_client(at, client, turn, &tx),
                Waiter::Applier => self.applied(at),
                Waiter::Nobody | Waiter::Marker => {}
            }
        }
        if any {
            self.close_if_drained(at);
            self.wake_operation(at);
        }
    }

    /// Completes a pending `SET super_read_only` once no write blocks it.
    pub(crate) fn close_if_drained(&mut self, at: usize) {
        let server = &mut self.nodes[at].mysqld;
        if server.closing != Closing::No && server.makes_progress() && !server.has_pending_writes() {
            server.read_only = true;
            server.super_read_only = true;
            server.closing = Closing::No;
        }
    }

    /// Kills all application sessions. Their commits keep waiting (D2).
    pub(crate) fn kill_sessions(&mut self, at: usize) {
        let server = &self.nodes[at].mysqld;
        if self.setup.mutant == Some(crate::mutants::Mutant::KillHard)
            && server.is_mariadb
            && server.makes_progress()
        {
            self.commit_until(at, server.binlog.len());
        }
        let mut lost = Vec::new();
        for waiting in &mut self.nodes[at].mysqld.waiting {
            if let Waiter::Client { client, turn } = waiting.waiter {
                lost.push((client, turn));
                waiting.waiter = Waiter::Nobody;
            }
        }
        for (client, turn) in lost {
            self.client_lost(client, turn);
        }
        self.end_pooled_session(at);
    }
}

impl super::Mysqld {
    /// Assigns a GTID as GTID_NEXT=AUTOMATIC does: the lowest unused number, or on MariaDB the highest plus one.
    fn next_gtid(&self) -> Gtid {
        if self.is_mariadb {
            return Gtid::untagged(self.uuid, self.last().map_or(0, |last| last.number) + 1);
        }
        let first = self.in_binlog.intervals().find(|interval| interval.uuid == self.uuid);
        let number = first.filter(|interval| interval.first == 1).map_or(1, |interval| interval.last + 1);
        Gtid::untagged(self.uuid, number)
    }

    /// Returns the length of the binlog prefix that W replicas have acknowledged, or the whole length without
    /// semi-sync.
    fn releasable(&self) -> usize {
        if !self.source_on || self.fell_back_to_async {
            return self.binlog.len();
        }
        let mut acknowledged: Vec<usize> = self.acknowledged.values().copied().collect();
        acknowledged.sort_unstable_by(|a, b| b.cmp(a));
        // MariaDB waits for only one acknowledgement.
        let wanted = if self.is_mariadb { 0 } else { (self.wait_for.max(1) - 1) as usize };
        acknowledged.get(wanted).copied().unwrap_or(0).min(self.binlog.len())
    }
}
