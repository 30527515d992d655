//! A1: decides whether every later leader will have a position of this leader's server.

use crate::core::{Election, Role};
use crate::position::Position;
use xenon_gtid::{GtidSet, mariadb};

impl Election {
    /// Returns whether the transactions are committed. They must be an earlier executed set of this leader's open server.
    ///
    /// The executed set alone is no proof. MariaDB includes commits that still wait for an acknowledgement, and a
    /// restarted MySQL has committed them during recovery.
    pub fn has_committed(&self, executed: &GtidSet) -> bool {
        let (Role::Leader(leader), Some(config), Some(server)) =
            (&self.role, self.config(), &self.local.server)
        else {
            return false;
        };
        let needed = self.wait(leader, config).acknowledgements as usize;
        let waits = server.semi_sync_on && (server.acknowledging_clients > 0 || server.waiting_commits > 0);
        if !waits && (needed == 0 || self.is_in_every_majority()) {
            return true;
        }
        let required = required(&executed.without_uuid(&config.cluster));
        let holds = |position: &&Position| {
            position.marker >= self.record.term
                && position.data.subtract(&position.errant).contains_set(&required)
        };
        let holders = leader
            .peers
            .iter()
            .filter(|(id, peer)| config.is_voter(id) && leader.hears(id) && peer.report.acknowledging)
            .filter_map(|(_, peer)| peer.report.position.as_ref().filter(holds));
        holders.count() >= needed.max(1)
    }

    /// G7: returns whether a member of `site` has reported these transactions to this leader.
    pub fn site_has_received(&self, site: &str, executed: &GtidSet) -> bool {
        let (Role::Leader(leader), Some(config)) = (&self.role, self.config()) else { return false };
        let required = required(&executed.without_uuid(&config.cluster));
        let mut positions =
            config.servers_of(site).filter_map(|id| leader.peers.get(id)?.report.position.as_ref());
        positions.any(|position| position.data.contains_set(&required))
    }
}

/// On MariaDB, only the end of each domain counts, because a replica may permanently lack an earlier FLUSH (I6).
fn required(data: &GtidSet) -> GtidSet {
    let mut ends = GtidSet::new();
    mariadb::last_of_domains(data).into_iter().for_each(|position| mariadb::insert(&mut ends, position));
    if ends.is_empty() { data.clone() } else { ends }
}
