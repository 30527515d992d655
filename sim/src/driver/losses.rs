//! Looks for commits that the cluster has lost. Simulated hosts keep no directories, and their logs have no times or
//! tables.

use crate::world::World;
use crate::world::queue::MS;
use xenon_api::LostCommits;
use xenon_gtid::{GtidSet, Uuid};
use xenon_node::{Input, LossAction, LossEvent};

impl World {
    pub(super) fn look_for_losses(&mut self, at: usize, action: LossAction) {
        let event = match action {
            LossAction::Count { .. } => LossEvent::Counted(Err("simulated logs are not counted".into())),
            // An empty list would change nothing.
            LossAction::FindKept { .. } | LossAction::CheckKept(_) => return,
        };
        self.send_input(at, 5 * MS, Input::Loss(Box::new(event)));
    }

    /// Returns the commits of a lost member that the cluster lacks.
    pub(super) fn lost_commits(&self, at: usize, cluster: &Uuid, known: &GtidSet) -> LostCommits {
        let gtids = self.server_state(at).received().subtract(known).without_uuid(cluster);
        LostCommits { more: !gtids.is_empty(), gtids, ..LostCommits::default() }
    }
}
