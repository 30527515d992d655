//! G2 to G4: while the votes move, commits wait for a replica, and the leadership moves last.

use crate::schedule::Fault;
use crate::world::World;

impl World {
    /// Checks a server that accepts a client write.
    pub(super) fn check_site_move(&mut self, at: usize) {
        let node = &self.nodes[at];
        let Some(core) = node.agent.as_ref().map(|agent| agent.core()).filter(|core| core.is_open_leader())
        else {
            return;
        };
        let Some(config) = core.config() else { return };
        // G4 is about the first write, because the promoted site may have all votes by then.
        let is_first_write =
            config.forced.is_some() && std::mem::take(&mut self.history.promoted_with_replica);
        if !config.is_moving() && !is_first_write {
            return;
        }
        let faults = || self.schedule.entries.iter().map(|entry| entry.fault);
        // After a removal or an earlier move, the move may begin with commits that do not wait (C5).
        let changes =
            faults().filter(|it| matches!(it, Fault::SwitchSite { .. } | Fault::Remove { .. })).count();
        let began_strict =
            changes == 1 && self.schedule.nodes - self.schedule.standby >= 3 && self.schedule.standby > 1;
        let waits = node.mysqld.source_on && !node.mysqld.only_while_connected;
        let (rule, problem) = if is_first_write && !node.mysqld.source_on {
            ("G4", "its commits do not wait for the other servers of the promoted site")
        } else if !waits && config.forced.is_none() && began_strict {
            ("G3", "its commits need not wait for a replica while the votes move")
        } else if began_strict
            && faults().count() == 1
            && core.is_handing_over()
            && !config.active_site_has_majority()
        {
            ("G2", "it is handing over to a site that has no majority yet")
        } else {
            return;
        };
        let message = format!("{} lets a client write, and {problem}", node.id);
        self.history.violate(rule, message);
    }
}
