//! Looks for commits that the cluster has lost. Simulated hosts keep no directories, and their logs have no times or
//! tables.

use crate::schedule::text::node_of;
use crate::world::World;
use crate::world::queue::MS;
use xenon_api::{LostCommits, Request};
use xenon_election::NodeId;
use xenon_node::{Input, LossAction, LossEvent, LostMemberAnswer};

impl World {
    pub(super) fn look_for_losses(&mut self, at: usize, action: LossAction) {
        let event = match action {
            LossAction::Ask { node, request } => {
                let answer = self.lost_member_answer(at, &node, &request);
                LossEvent::Answered { node, answer }
            }
            LossAction::Count { .. } => LossEvent::Counted(Err("simulated logs are not counted".into())),
            // An empty list would change nothing.
            LossAction::FindKept { .. } | LossAction::CheckKept(_) => return,
        };
        self.send_input(at, 5 * MS, Input::Loss(Box::new(event)));
    }

    fn lost_member_answer(&self, at: usize, node: &NodeId, request: &Request) -> LostMemberAnswer {
        let to = node_of(node.as_str()).filter(|to| self.reaches(at, *to));
        let (Some(to), Request::LostCommits { cluster, known }) = (to, request) else {
            return LostMemberAnswer::Silent;
        };
        let gtids = self.server_state(to).received().subtract(known).without_uuid(cluster);
        LostMemberAnswer::Counted(LostCommits { more: !gtids.is_empty(), gtids, ..LostCommits::default() })
    }
}
