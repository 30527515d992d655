//! The lifecycle of the mysqld process: start, crash, hang and shutdown.

use super::{Closing, Process, Waiter};
use crate::world::World;
use crate::world::queue::{Event, MS, SECOND};
use xenon_plan::observation::ReceiverState;

impl World {
    /// Starts mysqld read-only and without replication (L5).
    pub(crate) fn start_server(&mut self, at: usize) -> Option<u64> {
        let node = &mut self.nodes[at];
        if !node.host_up || node.witness || node.mysqld.process != Process::Down {
            return None;
        }
        let server = &mut node.mysqld;
        server.process = Process::Starting;
        server.number += 1;
        server.hung = false;
        server.offline = false;
        server.shutdown_had_begun = false;
        server.relay_log_recovery = std::mem::take(&mut server.starts_with_recovery);
        if server.relay_log_recovery {
            let lost: Vec<_> = server.relay.drain(..).collect();
            server.forget_received(&lost);
        }
        server.io_pos = None;
        let process = server.number;
        let recovery = self.rng.between(SECOND, 3 * SECOND);
        self.enqueue(recovery, Event::Up { at, process });
        self.log_event(at, "mysqld", || "starts".to_owned());
        Some(process)
    }

    /// Finishes crash recovery, which commits the binlog's tail even if it was not acknowledged.
    pub(crate) fn on_up(&mut self, at: usize, process: u64) {
        let server = &mut self.nodes[at].mysqld;
        if server.number != process || server.process != Process::Starting {
            return;
        }
        if server.hung {
            return self.enqueue(100 * MS, Event::Up { at, process });
        }
        server.process = Process::Running;
        server.committed = server.binlog.len();
        server.in_earlier_files = server.committed;
        server.executed = server.in_binlog.clone();
        server.read_only = true;
        server.super_read_only = true;
        server.source_on = false;
        server.only_while_connected = false;
        server.fell_back_to_async = false;
        (server.group_commit, server.commits_held_until) = (super::OPERATORS_GROUP_COMMIT, 0);
        server.source_is_set_up = false;
        server.wait_for = 1;
        server.acknowledged.clear();
        // L5: MariaDB must start as a semi-sync replica, or it would skip its own transactions from the source.
        server.replica_on = server.is_mariadb;
        self.log_event(at, "mysqld", || "answers".to_owned());
        self.wake_operation(at);
    }

    /// Ends the process immediately. Waiting commits stay in the binlog.
    pub(crate) fn end_server(&mut self, at: usize, why: &str) {
        self.maybe_damage_table(at);
        self.end_process(at, why);
    }

    fn end_process(&mut self, at: usize, why: &str) {
        let server = &mut self.nodes[at].mysqld;
        if server.process == Process::Down {
            return;
        }
        // A process that dies during recovery has committed nothing more.
        let has_recovered = server.process != Process::Starting;
        server.process = Process::Down;
        server.number += 1;
        server.hung = false;
        server.closing = Closing::No;
        server.idle_readers = Default::default();
        (server.pooled, server.is_full) = (None, false);
        let waiting = std::mem::take(&mut server.waiting);
        server.receiver = ReceiverState::Stopped;
        server.receiver_number += 1;
        server.receiver_link = None;
        server.receiver_error = "";
        server.replica_operational = false;
        server.applier = false;
        server.applying = false;
        server.applier_error = "";
        if has_recovered {
            server.survived = server.committed;
        }
        server.ended_cleanly = false;
        // Set the state that recovery will derive from the binlog.
        server.committed = server.binlog.len();
        server.executed = server.in_binlog.clone();
        self.log_event(at, "mysqld", || format!("is gone: {why}; {} commits waited", waiting.len()));
        self.nodes[at].orphans.clear();
        self.close_all_of(at);
        for waiting in waiting {
            if let Waiter::Client { client, turn } = waiting.waiter {
                self.client_lost(client, turn);
            }
        }
        self.wake_operation(at);
        self.agent_sees_exit(at);
    }

    /// SIGSTOP.
    pub(crate) fn hang_server(&mut self, at: usize) {
        let server = &mut self.nodes[at].mysqld;
        if server.process != Process::Down && !server.hung {
            server.hung = true;
            self.log_event(at, "mysqld", || "hangs".to_owned());
        }
    }

    /// SIGCONT: resumes all pending work.
    pub(crate) fn continue_server(&mut self, at: usize) {
        let server = &mut self.nodes[at].mysqld;
        if !server.hung {
            return;
        }
        server.hung = false;
        self.log_event(at, "mysqld", || "goes on".to_owned());
        self.run_orphans(at);
        self.send_to_replicas(at);
        self.release(at);
        self.close_if_drained(at);
        self.schedule_apply(at);
        self.wake_operation(at);
    }

    /// SIGTERM: begins a clean shutdown. A starting server misses the signal, as MariaDB can.
    pub(crate) fn shut_server_down(&mut self, at: usize) {
        let server = &mut self.nodes[at].mysqld;
        if server.process != Process::Running {
            return;
        }
        server.process = Process::Ending;
        server.shutdown_had_begun = true;
        server.dumps_end_at = self.now + 8 * SECOND;
        let process = server.number;
        self.log_event(at, "mysqld", || "begins to shut down in order".to_owned());
        // A shutdown first closes all sessions, including the agent's monitoring session.
        self.agent_sees_shutdown(at);
        let (release, end) = (self.rng.between(20 * MS, 800 * MS), self.rng.between(900 * MS, 2 * SECOND));
        self.enqueue(release, Event::ShutdownReleases { at, process });
        self.enqueue(end, Event::ShutdownEnds { at, process });
    }

    /// A MySQL shutdown acknowledges waiting commits when too few semi-sync connections are left (seen on 9.7.4). MariaDB
    /// closes their sessions without a reply.
    pub(crate) fn on_shutdown_releases(&mut self, at: usize, process: u64) {
        let server = &self.nodes[at].mysqld;
        if server.number != process || server.process != Process::Ending {
            return;
        }
        if server.hung {
            return self.enqueue(20 * MS, Event::ShutdownReleases { at, process });
        }
        let too_few = self.lacks_semi_sync_clients(at) || self.now >= server.dumps_end_at;
        if !too_few && server.shutdown_would_release() {
            return self.enqueue(20 * MS, Event::ShutdownReleases { at, process });
        }
        if !server.is_mariadb && too_few || !server.source_on {
            let until = self.nodes[at].mysqld.binlog.len();
            self.commit_until(at, until);
        }
        self.kill_sessions(at);
    }

    pub(crate) fn on_shutdown_ends(&mut self, at: usize, process: u64) {
        let server = &self.nodes[at].mysqld;
        if server.number != process {
            return;
        }
        if server.hung || server.shutdown_would_release() && self.now < server.dumps_end_at + 100 * MS {
            return self.enqueue(20 * MS, Event::ShutdownEnds { at, process });
        }
        self.end_process(at, "shut down in order");
        let server = &mut self.nodes[at].mysqld;
        (server.survived, server.ended_cleanly) = (server.binlog.len(), true);
    }

    /// Restarts mysqld externally with relay_log_recovery=ON.
    pub(crate) fn drop_relay_logs(&mut self, at: usize) {
        if self.nodes[at].host_up {
            self.end_server(at, "killed");
            self.nodes[at].mysqld.starts_with_recovery = true;
            self.start_server(at);
        }
    }

    /// Restarts agent and mysqld under another host name. The server no longer finds its relay logs.
    pub(crate) fn rename_host(&mut self, at: usize, for_ms: u64) {
        if !self.nodes[at].host_up {
            return;
        }
        self.disturb(at, for_ms);
        self.kill_agent(at, for_ms);
        self.end_server(at, "killed");
        let server = &mut self.nodes[at].mysqld;
        let lost: Vec<_> = server.relay.drain(..).collect();
        server.forget_received(&lost);
        server.renames += 1;
        self.start_server(at);
    }

    /// The host loses power: the binlog is synced at every commit, the relay log is not.
    pub(crate) fn lose_power(&mut self, at: usize) {
        self.end_server(at, "power loss");
        self.nodes[at].host_up = false;
        self.nodes[at].boot += 1;
        self.nodes[at].address_held = false;
        if self.nodes[at].synced {
            return;
        }
        let server = &mut self.nodes[at].mysqld;
        let kept = self.rng.index(server.relay.len() + 1);
        let lost: Vec<_> = server.relay.drain(kept..).collect();
        server.forget_received(&lost);
        self.log_event(at, "host", || format!("lost {} events of its relay log", lost.len()));
    }
}

impl super::Mysqld {
    /// Removes lost relay log transactions from the retrieved set.
    fn forget_received(&mut self, lost: &[super::Tx]) {
        let lost = lost.iter().map(|tx| tx.gtid).filter(|gtid| !self.in_binlog.contains(gtid)).collect();
        self.retrieved = self.retrieved.subtract(&lost);
    }
}
