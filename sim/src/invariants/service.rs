//! Samples whether a new client could write, for I11, I12 and I16.

use crate::world::World;
use crate::world::queue::{Event, MS, Us};

pub(super) const SAMPLE_INTERVAL: Us = 100 * MS;

impl World {
    /// Takes one sample and schedules the next.
    pub(crate) fn watch_service(&mut self) {
        let serves =
            self.is_closed_by_import() || (0..self.nodes.len()).any(|at| self.serves_new_clients(at));
        self.check_recovery_bound(serves);
        if self.healed.is_none() {
            self.check_no_harm(serves);
            self.check_healthy(serves);
            self.use_store();
        }
        self.enqueue(SAMPLE_INTERVAL, Event::Watch);
    }

    /// Returns whether a client on another host could connect to this server, and get a commit acknowledged.
    pub(super) fn serves_new_clients(&self, at: usize) -> bool {
        let server = &self.nodes[at].mysqld;
        let connects = !self.network.is_port_closed(at) && !server.lacks_threads && !server.is_full;
        let writes = server.answers() && server.takes_writes() && !server.disk_full && !server.was_reset();
        connects && writes && self.is_acknowledged(at)
    }
}
