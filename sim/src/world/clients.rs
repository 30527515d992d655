//! Simulated applications. Each writes one transaction at a time to any server that accepts it.

use super::World;
use super::queue::{Event, MS, SECOND, Us};
use crate::mysqld::Tx;
use crate::mysqld::commit::Write;
use crate::schedule::Fault;

/// The time after which a client stops waiting and retries. Its commit keeps waiting.
const TIMEOUT: Us = 4 * SECOND;
/// The timeout of eager clients (see `Setup`).
const EAGER_TIMEOUT: Us = 300 * MS;

/// One application session.
#[derive(Debug, Default)]
pub(crate) struct Client {
    /// The attempt number. Results of earlier attempts are ignored.
    turn: u64,
    waiting: bool,
}

impl World {
    pub(crate) fn on_client(&mut self, client: usize, turn: u64) {
        let is_over =
            self.awaits_primary.is_none() && self.healed.is_some_and(|at| self.now > at + 2 * SECOND);
        if self.clients[client].turn != turn || is_over {
            return;
        }
        if self.clients[client].waiting && self.awaits_release() {
            return self.enqueue(SECOND, Event::Client { client, turn });
        }
        let turn = turn + 1;
        self.clients[client] = Client { turn, waiting: true };
        let Some(at) = self.choose_server() else { return self.next_turn(client, 50 * MS) };
        match self.write(at, client, turn) {
            Write::Refused => self.next_turn(client, 30 * MS),
            Write::UnderWay if !self.clients[client].waiting => {}
            Write::Silence | Write::UnderWay => {
                let timeout = if self.setup.eager_clients { EAGER_TIMEOUT } else { TIMEOUT };
                self.enqueue(timeout, Event::Client { client, turn });
            }
        }
    }

    /// A new commit would release those whose acknowledgements were lost, and hide an agent that fails to do so.
    fn awaits_release(&self) -> bool {
        self.healed.is_some_and(|at| self.now < at + 30 * SECOND)
            && self.schedule.entries.iter().any(|entry| matches!(entry.fault, Fault::LostAcks { .. }))
    }

    /// Chooses a server: usually the holder of the service address, and sometimes a random node.
    fn choose_server(&mut self) -> Option<usize> {
        if self.setup.eager_clients {
            let open: Vec<usize> =
                (0..self.nodes.len()).filter(|at| self.nodes[*at].mysqld.takes_writes()).collect();
            return open.get(self.rng.index(open.len())).copied();
        }
        if self.rng.percent(30) {
            let at = self.rng.index(self.nodes.len());
            return Some(at).filter(|at| self.nodes[*at].host_up);
        }
        let holders: Vec<usize> = (0..self.nodes.len())
            .filter(|at| self.nodes[*at].address_held && self.nodes[*at].host_up)
            .collect();
        holders.get(self.rng.index(holders.len())).copied()
    }

    fn next_turn(&mut self, client: usize, pause: Us) {
        let pause = self.rng.between(pause / 2, pause * 3);
        self.next_turn_after(client, pause);
    }

    fn next_turn_after(&mut self, client: usize, pause: Us) {
        let state = &mut self.clients[client];
        state.waiting = false;
        // The timeout of the finished attempt must not begin the next one early.
        state.turn += u64::from(self.writers.has(client));
        let turn = state.turn;
        self.enqueue(pause, Event::Client { client, turn });
    }

    /// Records an acknowledged commit. It must never be lost, even if its client has timed out.
    pub(crate) fn acknowledge_to_client(&mut self, at: usize, client: usize, turn: u64, tx: &Tx) {
        self.check_ok(at, tx);
        if self.clients[client].turn == turn && self.clients[client].waiting {
            self.history.outcomes.on_acknowledged(tx);
            match self.on_writer_commit(at, client) {
                Some(pause) => self.next_turn_after(client, pause),
                // The model charges the delay of flow control to the client after its commit.
                None => self.next_turn(client, 60 * MS + self.commit_delay(at)),
            }
        }
    }

    /// Handles a lost connection, which leaves the commit's outcome unknown.
    pub(crate) fn client_lost(&mut self, client: usize, turn: u64) {
        if self.clients[client].turn == turn && self.clients[client].waiting {
            self.next_turn(client, 30 * MS);
        }
    }
}
