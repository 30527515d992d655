//! A replication connection: an ordered stream whose two ends notice a disconnect independently.

use super::Tx;
use crate::world::World;
use crate::world::queue::{Event, MS, SECOND, Us};
use std::collections::VecDeque;
use xenon_gtid::GtidSet;
use xenon_plan::observation::ReceiverState;

/// The acknowledgement delay of a dump thread that must first kill its predecessor, as measured on a real server.
const ZOMBIE_DUMP_DELAY: Us = 900 * MS;
/// The polling interval of a blocked stream.
const RETRY_INTERVAL: Us = 100 * MS;

#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) source: usize,
    pub(crate) replica: usize,
    /// The replica asked for semi-sync when it connected.
    semi_sync: bool,
    /// The dump thread has started.
    began: bool,
    /// The binlog index to be sent next.
    next: usize,
    /// The replica's GTIDs when it connected, which the source skips.
    had: GtidSet,
    /// The transactions in flight to the replica, each with its arrival time and binlog index.
    down: VecDeque<(Us, usize, Tx)>,
    /// The acknowledgements in flight to the source: arrival time and acknowledged binlog length.
    up: VecDeque<(Us, usize)>,
    source_open: bool,
    replica_open: bool,
    /// The time since which a network partition has blocked the stream.
    blocked_since: Option<Us>,
    /// The time after which the replica closes a blocked connection.
    timeout: Us,
}

impl World {
    /// A receiver has connected.
    pub(crate) fn connect(&mut self, replica: usize, source: usize) {
        let olds: Vec<u64> = self
            .links
            .iter()
            .filter(|(_, link)| link.replica == replica && link.source == source && link.source_open)
            .map(|(id, _)| *id)
            .collect();
        // The new dump thread ends the old one of the same replica.
        let delay = if olds.is_empty() { 0 } else { ZOMBIE_DUMP_DELAY };
        for old in olds {
            self.close_at_source(old);
        }
        self.last_link += 1;
        let id = self.last_link;
        let server = &mut self.nodes[replica].mysqld;
        let semi_sync = server.replica_on;
        server.replica_operational = semi_sync;
        server.receiver = ReceiverState::Running;
        server.receiver_error = "";
        server.receiver_link = Some(id);
        server.received = (self.now, self.now);
        server.takes_own = !server.is_mariadb
            || server.replica_on && self.setup.mutant != Some(crate::mutants::Mutant::PassOverOwn);
        let (had, next) = if server.is_mariadb {
            // MariaDB sends everything after one position.
            let next = self.nodes[source].mysqld.index_after(self.nodes[replica].mysqld.requested_position());
            (GtidSet::new(), next.unwrap_or(self.nodes[source].mysqld.binlog.len()))
        } else {
            let had = server.executed.union(&server.retrieved).union(&server.in_binlog);
            let log = &self.nodes[source].mysqld.binlog;
            let next = log.iter().position(|tx| !had.contains(&tx.gtid)).unwrap_or(log.len());
            (had, next)
        };
        let timeout = self.rng.between(2 * SECOND, 20 * SECOND);
        let link = Link {
            source,
            replica,
            semi_sync,
            began: false,
            // Earlier transactions are skipped, which acknowledges them.
            next,
            had,
            down: VecDeque::new(),
            up: VecDeque::new(),
            source_open: true,
            replica_open: true,
            blocked_since: None,
            timeout,
        };
        self.links.insert(id, link);
        let delay = delay + self.rng.between(MS / 2, 3 * MS);
        self.enqueue(delay, Event::DumpBegins { link: id });
    }

    pub(crate) fn on_dump_begins(&mut self, id: u64) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let source = link.source;
        if !link.source_open {
            return;
        }
        if !self.nodes[source].mysqld.makes_progress() {
            return self.enqueue(RETRY_INTERVAL, Event::DumpBegins { link: id });
        }
        link.began = true;
        let (replica, next, semi_sync) = (link.replica, link.next, link.semi_sync);
        if semi_sync && !self.nodes[source].mysqld.is_mariadb {
            // A transaction that the dump thread skips counts as acknowledged: the replica has it. Not so on MariaDB,
            // where the next one must be acknowledged (seen on 10.11).
            self.acknowledge(source, replica, next);
        }
        self.send_to_replicas(source);
        self.wake_operation(source);
    }

    /// Sends new binlog transactions to all connected replicas.
    pub(crate) fn send_to_replicas(&mut self, at: usize) {
        if !self.nodes[at].mysqld.makes_progress() {
            return;
        }
        let now = self.now;
        let mut skipped = Vec::new();
        let mut arrivals = Vec::new();
        for (id, link) in self.links.iter_mut() {
            if link.source != at || !link.source_open || !link.began {
                continue;
            }
            let log = &self.nodes[at].mysqld.binlog;
            while let Some(tx) = log.get(link.next) {
                link.next += 1;
                if link.had.contains(&tx.gtid) {
                    skipped.push((link.replica, link.semi_sync, link.next));
                    continue;
                }
                let delay =
                    self.network.server_delay(&mut self.rng) + self.network.link_delay(at, link.replica);
                let last = link.down.back().map_or(0, |(arrival, ..)| *arrival);
                let arrival = (now + delay).max(last);
                link.down.push_back((arrival, link.next - 1, *tx));
                arrivals.push((arrival, *id));
            }
        }
        for (arrival, link) in arrivals {
            self.queue.enqueue(arrival, Event::Down { link });
        }
        for (replica, semi_sync, until) in skipped {
            if semi_sync {
                self.acknowledge(at, replica, until);
            }
        }
    }

    /// Delivers transactions or a disconnect to the replica.
    pub(crate) fn on_down(&mut self, id: u64) {
        loop {
            let Some(link) = self.links.get(&id) else { return };
            let (source, replica) = (link.source, link.replica);
            let Some((arrival, index, tx)) = link.down.front().copied() else { break };
            if arrival > self.now {
                return;
            }
            if !self.path_is_open(source, replica) {
                return self.blocked(id);
            }
            if !link.replica_open {
                // The source notices a closed connection when it sends.
                if let Some(link) = self.links.get_mut(&id) {
                    link.down.clear();
                }
                self.close_at_source(id);
                return;
            }
            let server = &self.nodes[replica].mysqld;
            if !server.makes_progress() || server.disk_full {
                return self.enqueue(RETRY_INTERVAL, Event::Down { link: id });
            }
            let Some(link) = self.links.get_mut(&id) else { return };
            link.down.pop_front();
            link.blocked_since = None;
            let semi_sync = link.semi_sync;
            self.receive(replica, tx);
            if semi_sync && !self.network.loses_ack(&mut self.rng) {
                let delay = self.network.server_delay(&mut self.rng);
                let Some(link) = self.links.get_mut(&id) else { return };
                let delay = delay + self.network.link_delay(replica, link.source);
                let last = link.up.back().map_or(0, |(arrival, _)| *arrival);
                let arrival = (self.now + delay).max(last);
                link.up.push_back((arrival, index + 1));
                self.queue.enqueue(arrival, Event::Acknowledged { link: id });
            }
        }
        let Some(link) = self.links.get(&id) else { return };
        if !link.source_open && link.replica_open {
            if !self.path_is_open(link.source, link.replica) {
                return self.blocked(id);
            }
            let replica = link.replica;
            if !self.nodes[replica].mysqld.makes_progress() {
                return self.enqueue(RETRY_INTERVAL, Event::Down { link: id });
            }
            self.close_at_replica(id);
            self.receiver_lost(replica);
        }
    }

    /// Delivers acknowledgements to the source, even after the replica has disconnected.
    pub(crate) fn on_acknowledged(&mut self, id: u64) {
        loop {
            let Some(link) = self.links.get_mut(&id) else { return };
            let (source, replica) = (link.source, link.replica);
            let Some((arrival, until)) = link.up.front().copied() else { break };
            if arrival > self.now {
                return;
            }
            if !link.source_open {
                link.up.clear();
                break;
            }
            if !self.path_is_open(replica, source) || !self.nodes[source].mysqld.makes_progress() {
                return self.enqueue(RETRY_INTERVAL, Event::Acknowledged { link: id });
            }
            if let Some(link) = self.links.get_mut(&id) {
                link.up.pop_front();
            }
            self.acknowledge(source, replica, until);
        }
        self.forget_closed(id);
    }

    fn acknowledge(&mut self, source: usize, replica: usize, until: usize) {
        let server = &mut self.nodes[source].mysqld;
        let acknowledged = server.acknowledged.entry(replica).or_default();
        if until > *acknowledged {
            *acknowledged = until;
        }
        if server.fell_back_to_async && until == server.binlog.len() {
            // Semi-sync resumes when a replica has caught up.
            server.fell_back_to_async = false;
            self.count_clients(source);
        }
        self.release(source);
    }

    /// Falls back to asynchronous commits if `wait_no_replica` is off and too few replicas are connected.
    pub(crate) fn count_clients(&mut self, at: usize) {
        if !self.nodes[at].mysqld.only_while_connected || !self.nodes[at].mysqld.source_on {
            return;
        }
        let too_few = self.lacks_semi_sync_clients(at);
        if too_few && !self.nodes[at].mysqld.fell_back_to_async {
            self.nodes[at].mysqld.fell_back_to_async = true;
            self.log_event(at, "mysqld", || "commits go on without a replica".to_owned());
            self.release(at);
        }
    }

    /// Retries a partitioned connection until the replica's timeout.
    fn blocked(&mut self, id: u64) {
        let now = self.now;
        let Some(link) = self.links.get_mut(&id) else { return };
        let since = *link.blocked_since.get_or_insert(now);
        let replica = link.replica;
        if now - since < link.timeout {
            return self.enqueue(RETRY_INTERVAL, Event::Down { link: id });
        }
        let is_open = link.replica_open;
        if is_open && !self.nodes[replica].mysqld.makes_progress() {
            // A hung replica notices the timeout when it resumes.
            return self.enqueue(RETRY_INTERVAL, Event::Down { link: id });
        }
        self.close_at_replica(id);
        if is_open {
            self.receiver_lost(replica);
        }
    }

    /// Closes the source's end. The replica notices after a network delay.
    pub(crate) fn close_at_source(&mut self, id: u64) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let source = link.source;
        link.source_open = false;
        link.up.clear();
        self.count_clients(source);
        let delay = self.network.server_delay(&mut self.rng);
        self.enqueue(delay, Event::Down { link: id });
        self.forget_closed(id);
    }

    /// Closes the replica's end. Acknowledgements in flight still arrive, and the source notices when it next sends.
    pub(crate) fn close_at_replica(&mut self, id: u64) {
        let Some(link) = self.links.get_mut(&id) else { return };
        link.replica_open = false;
        link.down.clear();
        self.forget_closed(id);
    }

    fn forget_closed(&mut self, id: u64) {
        let gone =
            |link: &Link| !link.replica_open && (!link.source_open || !link.began && link.up.is_empty());
        if self.links.get(&id).is_some_and(gone) {
            self.links.remove(&id);
        }
    }

    /// Closes this server's end of all its connections.
    pub(crate) fn close_all_of(&mut self, at: usize) {
        let ids: Vec<(u64, bool)> = self
            .links
            .iter()
            .filter(|(_, link)| link.source == at || link.replica == at)
            .map(|(id, link)| (*id, link.source == at))
            .collect();
        for (id, is_source) in ids {
            if is_source { self.close_at_source(id) } else { self.close_at_replica(id) }
        }
    }

    /// Returns the number of semi-sync replicas that the server reports.
    pub(crate) fn semi_sync_clients(&self, at: usize) -> u32 {
        u32::try_from(self.acknowledging(at).len()).unwrap_or(u32::MAX)
    }

    /// Returns the session and node of each semi-sync replica.
    pub(crate) fn acknowledging(&self, at: usize) -> Vec<(u64, usize)> {
        let counts = |link: &Link| link.source == at && link.source_open && link.began && link.semi_sync;
        self.links.iter().filter(|(_, link)| counts(link)).map(|(id, link)| (*id, link.replica)).collect()
    }

    /// Returns whether a commit on this server would get the acknowledgements that it waits for.
    pub(crate) fn is_acknowledged(&self, at: usize) -> bool {
        let server = &self.nodes[at].mysqld;
        let works = |(id, replica): &(u64, usize)| {
            let server = &self.nodes[*replica].mysqld;
            self.links.get(id).is_some_and(|link| link.replica_open)
                && self.path_is_open(at, *replica)
                && self.path_is_open(*replica, at)
                && server.makes_progress()
                && !server.disk_full
        };
        let working = self.acknowledging(at).into_iter().filter(works).count();
        !server.source_on || server.fell_back_to_async || working >= server.wait_for as usize
    }

    fn path_is_open(&self, from: usize, to: usize) -> bool {
        self.nodes[from].host_up && self.nodes[to].host_up && !self.network.servers_cut(from, to)
    }
}
