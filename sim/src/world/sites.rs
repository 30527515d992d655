//! The sites of a run, and the operator's commands for them.

use super::World;
use crate::driver::ReplyTo;
use crate::schedule::text::node_of;
use xenon_api::{PromotionPlan, Request};

impl World {
    pub(crate) fn site_of(&self, at: usize) -> Option<&'static str> {
        let first_standby = self.schedule.nodes - self.schedule.standby;
        (self.schedule.standby > 0).then_some(if at < first_standby { "east" } else { "west" })
    }

    /// Runs `xenoncli switchover --site` for this node's site.
    pub(crate) fn ask_switch_site(&mut self, node: usize) {
        let Some(site) = self.site_of(node) else { return };
        self.ask_leader(Request::SwitchSite { site: site.to_owned(), dry_run: false, without_replica: true });
    }

    /// Begins `xenoncli site promote` on this node.
    pub(crate) fn ask_promotion(&mut self, at: usize) {
        let Some(site) = self.site_of(at) else { return };
        let id = self.nodes[at].id.clone();
        self.call(at, &id, Request::PlanPromotion { site: site.to_owned() }, ReplyTo::PromotionPlan);
    }

    /// Confirms the plan, and with it the loss of what the new primary lacks.
    pub(crate) fn confirm_promotion(&mut self, PromotionPlan { plan, replicas }: &PromotionPlan) {
        let Some(chosen) = node_of(plan.keep.as_str()) else { return };
        self.accept_lost_site(chosen);
        self.history.promoted_with_replica = !replicas.is_empty();
        self.command(chosen, Request::ForceMajority { lost: plan.lost(), dry_run: false });
    }

    /// Runs `xenoncli site rejoin` for the lost sites.
    pub(crate) fn rejoin_sites(&mut self) {
        let nodes = self.lost_site_members();
        if !nodes.is_empty() {
            self.ask_leader(Request::ClusterAdd { nodes, idle: false });
        }
    }

    pub(crate) fn lost_site_members(&self) -> Vec<xenon_election::NodeId> {
        let config = self.leader().and_then(|at| self.nodes[at].record.as_ref()?.config.as_ref());
        let lost = config.iter().flat_map(|config| &config.sites).flat_map(|sites| sites.lost.keys());
        lost.filter(|id| !self.is_gone(id)).cloned().collect()
    }

    /// Returns whether a node's host never returns.
    pub(crate) fn is_gone(&self, id: &xenon_election::NodeId) -> bool {
        self.schedule.disaster && node_of(id.as_str()).is_some_and(|at| self.nodes[at].is_lost)
    }
}
