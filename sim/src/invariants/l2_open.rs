//! L2, L4: a server accepts client writes only if semi-sync is on and the marker of its term is committed. After a
//! handover (T1), the previous term's marker suffices.

use crate::schedule::Fault;
use crate::world::World;

impl World {
    /// Checks a server that accepts a client write.
    pub(crate) fn check_open(&mut self, at: usize) {
        self.check_address();
        self.check_read_leases(at);
        self.check_site_move(at);
        let node = &self.nodes[at];
        let server = &node.mysqld;
        let marked = server.marker.is_some_and(|marker| server.executed.contains(&marker));
        // With one or two voters (C5), commits need not wait. Membership changes can shrink any cluster that far.
        let grows = |fault: &Fault| {
            matches!(fault, Fault::Remove { .. } | Fault::Add { .. } | Fault::SwitchSite { .. })
        };
        let changes =
            self.history.clusters.len() > 1 || self.schedule.entries.iter().any(|it| grows(&it.fault));
        // C4: a cluster of diverged servers starts with one voter.
        let config = node.record.as_ref().and_then(|record| record.config.as_ref());
        let grows_from_one = config.is_some_and(|config| config.voters().count() < 3);
        let waits =
            server.source_on || changes || grows_from_one || self.schedule.nodes < 3 || self.schedule.witness;
        let problem = match (server.term, marked, waits) {
            (0, ..) => "it never wrote a marker",
            (_, false, _) => "its term's marker is not acknowledged",
            (_, _, false) => "its commits wait for nobody",
            _ => return,
        };
        let message = format!("{} lets a client write, but {problem}", node.id);
        self.history.violate("L2", message);
    }
}
