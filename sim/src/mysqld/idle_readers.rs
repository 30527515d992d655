//! D2: the agent's semi-sync connections that never acknowledge, and the shutdown that they delay.

use crate::mutants::Mutant;
use crate::world::World;
use crate::world::queue::{MS, SECOND, Us};
use xenon_election::State;

/// The agent's idle readers at one server.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct IdleReaders {
    /// The readers that are connected before `ready_at`.
    earlier: u32,
    wanted: u32,
    ready_at: Us,
}

impl World {
    pub(crate) fn hold_idle_readers(&mut self, at: usize, wanted: u32) {
        if self.setup.mutant == Some(Mutant::NoIdleReaders)
            || self.nodes[at].mysqld.idle_readers.wanted == wanted
        {
            return;
        }
        let connected = self.idle_readers(at);
        // The first reader lets the replicas go ahead (decision 22).
        let awaits_replicas = connected == 0 && self.semi_sync_clients(at) < wanted;
        let ready_at = self.now + if awaits_replicas { SECOND } else { 5 * MS };
        self.nodes[at].mysqld.idle_readers = IdleReaders { earlier: connected.min(wanted), wanted, ready_at };
        self.count_clients(at);
    }

    fn idle_readers(&self, at: usize) -> u32 {
        let readers = self.nodes[at].mysqld.idle_readers;
        if self.now < readers.ready_at { readers.earlier } else { readers.wanted }
    }

    /// Returns whether the server has fewer than W semi-sync connections. It cannot tell idle readers from replicas.
    pub(crate) fn lacks_semi_sync_clients(&self, at: usize) -> bool {
        self.semi_sync_clients(at) + self.idle_readers(at) < self.nodes[at].mysqld.wait_for
    }

    /// Shuts mysqld down without telling its agent.
    ///
    /// Nothing protects the waiting commits of MySQL while its agent cannot act, so the fault model allows only
    /// `xenon --stop-mysqld` then, which kills such a server.
    pub(crate) fn stop_server_externally(&mut self, at: usize) {
        if self.nodes[at].mysqld.shutdown_would_release() && !self.agent_guards_shutdown(at) {
            self.end_server(at, "killed by xenon --stop-mysqld");
        } else {
            self.shut_server_down(at);
        }
    }

    fn agent_guards_shutdown(&self, at: usize) -> bool {
        let node = &self.nodes[at];
        let Some(agent) = &node.agent else { return false };
        let is_blocked =
            agent.hung || node.state_disk.stall || node.state_disk.fail || node.mysqld.denies_agent;
        let is_held_back = agent.core().state() == State::Stopped || agent.core().is_paused();
        let is_connecting = self.idle_readers(at) < node.mysqld.idle_readers.wanted;
        !is_blocked && !is_held_back && !is_connecting
    }
}

impl super::Mysqld {
    /// Returns whether a shutdown that runs to its end reports success for a client's waiting commit.
    pub(crate) fn shutdown_would_release(&self) -> bool {
        !self.is_mariadb && self.source_on && !self.only_while_connected && self.has_pending_client_commits()
    }
}
