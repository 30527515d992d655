//! S3: an agent applies all received transactions before it deletes relay logs.

use crate::world::World;
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::applicable;

impl World {
    /// The relay logs are about to be deleted by a statement of the agent.
    pub(crate) fn check_relay_logs(&mut self, at: usize) {
        let server = &self.nodes[at].mysqld;
        let received: GtidSet = server.relay.iter().map(|tx| tx.gtid).collect();
        let lost = applicable(&received, &server.in_binlog).subtract(&server.in_binlog);
        if !lost.is_empty() {
            let message =
                format!("{} deletes its relay logs with {lost}, which is not applied", self.nodes[at].id);
            self.history.violate("S3", message);
        }
    }
}
