//! Receiver and applier.

use super::{Mysqld, Process, Tx, Waiter};
use crate::schedule::text::node_of;
use crate::world::World;
use crate::world::queue::{Event, MS, SECOND};
use xenon_plan::observation::ReceiverState;

impl Mysqld {
    /// The receiver is connected to the server of node `source`.
    pub(crate) fn receives_from(&self, source: usize) -> bool {
        self.process == Process::Running
            && self.receiver == ReceiverState::Running
            && self.channel.as_ref().is_some_and(|channel| node_of(&channel.source.host) == Some(source))
    }
}

/// Error 1236 when the source cannot serve this replica.
fn may_follow(own: &Mysqld, source: &Mysqld) -> Result<(), &'static str> {
    if own.is_mariadb {
        return source.index_after(own.requested_position()).map(|_| ());
    }
    let more = own.on_disk().only_uuid(&source.uuid).subtract(&source.in_binlog);
    if !more.is_empty() {
        return Err("error 1236: the replica has more GTIDs than the source has");
    }
    if !source.purged.subtract(&own.on_disk()).is_empty() {
        return Err("error 1236: the source has purged binary logs that this replica needs");
    }
    Ok(())
}

impl World {
    /// START REPLICA IO_THREAD.
    pub(crate) fn start_receiver(&mut self, at: usize) {
        let server = &mut self.nodes[at].mysqld;
        if server.receiver != ReceiverState::Stopped || server.channel.is_none() {
            return;
        }
        if server.is_mariadb && !server.applier {
            self.check_relay_logs(at);
            self.nodes[at].mysqld.delete_relay_logs();
        }
        let server = &mut self.nodes[at].mysqld;
        server.receiver = ReceiverState::Connecting;
        server.receiver_number += 1;
        server.receiver_error = "";
        self.try_to_connect(at, MS / 2);
    }

    /// STOP REPLICA IO_THREAD: it returns when the thread has ended.
    pub(crate) fn stop_receiver(&mut self, at: usize) {
        let server = &mut self.nodes[at].mysqld;
        server.receiver = ReceiverState::Stopped;
        server.receiver_number += 1;
        server.replica_operational = false;
        if let Some(link) = server.receiver_link.take() {
            self.close_at_replica(link);
        }
    }

    /// The connection has ended: the receiver connects again by itself.
    pub(crate) fn receiver_lost(&mut self, at: usize) {
        let server = &mut self.nodes[at].mysqld;
        if server.receiver != ReceiverState::Running {
            return;
        }
        server.receiver = ReceiverState::Connecting;
        server.receiver_link = None;
        server.replica_operational = false;
        server.receiver_error = "the connection was lost";
        self.try_to_connect(at, SECOND);
    }

    fn try_to_connect(&mut self, at: usize, within: u64) {
        let server = &self.nodes[at].mysqld;
        let (process, receiver) = (server.number, server.receiver_number);
        let delay = self.rng.between(within * 3 / 4, within);
        self.enqueue(delay, Event::Connect { at, process, receiver });
    }

    fn connects(&self, at: usize, process: u64, receiver: u64) -> bool {
        let server = &self.nodes[at].mysqld;
        server.number == process
            && server.receiver_number == receiver
            && server.receiver == ReceiverState::Connecting
    }

    pub(crate) fn on_connect(&mut self, at: usize, process: u64, receiver: u64) {
        if !self.connects(at, process, receiver) {
            return;
        }
        if self.source_of(at).is_none() {
            self.nodes[at].mysqld.receiver_error = "the source does not answer";
            return self.try_to_connect(at, SECOND);
        }
        let handshake = self.rng.skewed(5 * MS, 25 * MS);
        self.enqueue(handshake, Event::Connected { at, process, receiver });
    }

    pub(crate) fn on_connected(&mut self, at: usize, process: u64, receiver: u64) {
        if !self.connects(at, process, receiver) {
            return;
        }
        let Some(source) = self.source_of(at) else { return self.try_to_connect(at, SECOND) };
        if !self.nodes[at].mysqld.makes_progress() {
            return self.try_to_connect(at, SECOND);
        }
        let (own, theirs) = (&self.nodes[at].mysqld, &self.nodes[source].mysqld);
        if let Err(why) = may_follow(own, theirs) {
            // The receiver does not retry after error 1236.
            let server = &mut self.nodes[at].mysqld;
            server.receiver = ReceiverState::Stopped;
            server.receiver_number += 1;
            server.receiver_error = why;
            return;
        }
        self.connect(at, source);
    }

    /// Returns the configured source, if it is reachable.
    fn source_of(&self, at: usize) -> Option<usize> {
        let channel = self.nodes[at].mysqld.channel.as_ref()?;
        let source = node_of(&channel.source.host)?;
        let node = self.nodes.get(source).filter(|_| source != at)?;
        // An empty server has no replication account until it is promoted.
        let has_account = !node.mysqld.binlog.is_empty() || node.mysqld.source_on || node.mysqld.was_reset();
        let open = has_account
            && node.host_up
            && self.network.connects(at, source)
            && node.mysqld.answers()
            && !node.mysqld.lacks_threads;
        open.then_some(source)
    }

    /// The receiver queues a transaction in its relay log. It is acknowledged once it is there, synced or not.
    pub(crate) fn receive(&mut self, at: usize, tx: Tx) {
        let server = &mut self.nodes[at].mysqld;
        if server.is_mariadb {
            server.io_pos = Some(tx.gtid);
            if tx.gtid.uuid == server.uuid && !server.takes_own {
                return;
            }
        } else if server.retrieved.contains(&tx.gtid) || server.in_binlog.contains(&tx.gtid) {
            return;
        }
        server.retrieved.insert(tx.gtid);
        server.relay.push_back(tx);
        server.received_bytes += self.writers.bytes(&tx);
        server.received.1 = self.now;
        self.schedule_apply(at);
    }

    /// START REPLICA SQL_THREAD.
    pub(crate) fn start_applier(&mut self, at: usize) {
        let server = &mut self.nodes[at].mysqld;
        if server.channel.is_some() {
            if server.is_mariadb && !server.applier && server.receiver == ReceiverState::Stopped {
                server.keep_relay_logs();
            }
            server.applier_error = "";
            server.applier = true;
            self.schedule_apply(at);
        }
    }

    /// STOP REPLICA and RESET REPLICA. Unapplied transactions may go only when the possible loss is on disk (S3).
    pub(crate) fn discard_relay_logs(&mut self, at: usize) {
        if !self.nodes[at].mysqld.answers() {
            return;
        }
        if self.nodes[at].record.as_ref().is_none_or(|record| record.possible_loss.is_none()) {
            self.check_relay_logs(at);
        }
        self.stop_receiver(at);
        let server = &mut self.nodes[at].mysqld;
        (server.applier, server.applier_error, server.hit_stray_row) = (false, "", false);
        server.delete_relay_logs();
    }

    /// An administrator sets or removes the delay of a replica.
    pub(crate) fn set_delay(&mut self, at: usize, is_delayed: bool) {
        let follows = self.nodes[at].agent.as_ref().is_some_and(|agent| agent.core().followed().is_some());
        if let Some(channel) = &mut self.nodes[at].mysqld.channel {
            channel.is_delayed = is_delayed && follows;
        }
        self.schedule_apply(at);
    }

    pub(crate) fn schedule_apply(&mut self, at: usize) {
        let server = &mut self.nodes[at].mysqld;
        if !server.applier || server.applying || server.relay.is_empty() || server.is_delayed() {
            return;
        }
        server.applying = true;
        let (slow, process) = (server.applier_slow || server.slow, server.number);
        let longest = if slow { 300 * MS } else { 2 * MS };
        let for_rows = server.relay.front().map_or(0, |tx| self.writers.apply_time(tx));
        let delay = self.rng.between(longest / 20, longest) + for_rows;
        self.enqueue(delay, Event::Apply { at, process });
    }

    pub(crate) fn on_apply(&mut self, at: usize, process: u64) {
        let server = &mut self.nodes[at].mysqld;
        if server.number != process || !server.applying {
            return;
        }
        if !server.applier || server.relay.is_empty() || server.is_delayed() {
            server.applying = false;
            return;
        }
        if !server.makes_progress() || server.disk_full || server.applier_busy {
            return self.enqueue(100 * MS, Event::Apply { at, process });
        }
        let Some(tx) = server.relay.front().copied() else { return };
        if server.in_binlog.contains(&tx.gtid) {
            // The transaction is still waiting to commit, or a crash came between its commit and the position update.
            if server.executed.contains(&tx.gtid) {
                return self.applied(at);
            }
            return self.enqueue(100 * MS, Event::Apply { at, process });
        }
        server.hit_stray_row = server.has_stray_row && !tx.is_empty();
        if server.hit_stray_row {
            (server.applier, server.applying) = (false, false);
            server.applier_error = "error 1062: Duplicate entry";
            let may_repair =
                self.nodes[at].agent.as_ref().is_some_and(|agent| agent.core().may_repair_data());
            // The applier of a chosen replica can start as soon as its delay has ended.
            let is_chosen = self.leader() == Some(at) || self.chosen == Some(at);
            if is_chosen && self.decisions == 1 && !may_repair {
                // I8: the first decision could not announce this conflict, so it does not cover overwriting rows.
                self.hidden_conflict = true;
            }
            self.log_event(at, "mysqld", || format!("cannot apply {}: duplicate entry", tx.gtid));
            return self.wake_operation(at);
        }
        if !tx.is_empty() && server.forgotten.iter().any(|forgotten| forgotten.gtid == tx.gtid) {
            // A reset of the binary log leaves the rows in the tables.
            (server.applier, server.applying) = (false, false);
            server.applier_error = "error 1062: Duplicate entry";
            self.log_event(at, "mysqld", || format!("cannot apply {} a second time", tx.gtid));
            return self.wake_operation(at);
        }
        if server.refuses(&tx.gtid) {
            server.stop_out_of_order();
            self.log_event(at, "mysqld", || format!("cannot apply {}: its binlog is further", tx.gtid));
            return self.wake_operation(at);
        }
        self.append(at, tx, Waiter::Applier);
    }

    /// The applier's commit is done.
    pub(crate) fn applied(&mut self, at: usize) {
        let server = &mut self.nodes[at].mysqld;
        server.relay.pop_front();
        server.applying = false;
        self.schedule_apply(at);
        self.wake_operation(at);
    }
}
