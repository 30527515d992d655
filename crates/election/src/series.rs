//! Version compatibility: a replica must not be of an older release series than its source.

use crate::core::{Election, Role};
use crate::effect::Refused;
use crate::group::GroupConfig;
use crate::ids::NodeId;
use crate::leader::Leader;
pub use xenon_dialect::Series;

impl Election {
    /// V8: returns the members that are too old to replicate from `target`. This node is excluded, because a rolling
    /// upgrade always upgrades the leader last.
    pub(crate) fn too_old_for(&self, leader: &Leader, target: &NodeId) -> Vec<(NodeId, Series)> {
        let source = leader.peers.get(target).and_then(|peer| peer.report.series);
        let active = self.config().and_then(GroupConfig::active_site);
        source.map_or_else(Vec::new, |source| self.older_than(leader, source, active))
    }

    /// Returns the members that are too old to replicate from `source`. An unknown version counts as new enough.
    ///
    /// G7: so does the previous series, on a member that would not vote while `active` is the active site. It is the way
    /// back from an upgrade, and no commit waits for it.
    fn older_than(&self, leader: &Leader, source: Series, active: Option<&str>) -> Vec<(NodeId, Series)> {
        let Some(config) = self.config() else { return Vec::new() };
        let others = config.members.keys().filter(|id| **id != self.id && !config.is_witness(id));
        let of = |id: &NodeId| leader.peers.get(id).and_then(|peer| peer.report.series);
        let known = others.filter_map(|id| Some((id.clone(), of(id)?)));
        let has_no_vote = |id: &NodeId| {
            let is_remote = active.zip(config.site_of(id)).is_some_and(|(active, site)| active != site);
            is_remote || config.members.get(id).is_some_and(|member| !member.may_ever_vote())
        };
        let is_way_back = |id: &NodeId, series: &Series| has_no_vote(id) && series.is_way_back_from(source);
        known.filter(|(id, series)| series.is_too_old_for(source) && !is_way_back(id, series)).collect()
    }

    /// T1: refuses a handover if other members are too old to replicate from the target.
    pub(crate) fn refuse_too_old(&self, leader: &Leader, target: &NodeId) -> Option<Refused> {
        self.refuse_too_old_beside(leader, target, self.config()?.active_site())
    }

    /// Like [`Self::refuse_too_old`], with `active` as the active site.
    pub(crate) fn refuse_too_old_beside(
        &self,
        leader: &Leader,
        target: &NodeId,
        active: Option<&str>,
    ) -> Option<Refused> {
        let source = leader.peers.get(target).and_then(|peer| peer.report.series)?;
        let old = self.older_than(leader, source, active);
        let numbers = source.numbers();
        let each = old
            .iter()
            .map(|(id, series)| format!("{id} runs {series} and could not replicate from {numbers}"));
        let what = each.collect::<Vec<_>>().join("; ");
        let hint = if old.len() > 1 { "upgrade them first" } else { "upgrade it first" };
        (!old.is_empty()).then(|| Refused::new(what, hint))
    }

    /// Returns a warning for each member that is too old to replicate from this leader, as after a failover or before
    /// the old primary is upgraded.
    pub fn too_old_to_follow(&self) -> Vec<String> {
        let own = self.local.server.as_ref().and_then(|server| server.series);
        let (Some(own), Role::Leader(leader)) = (own, &self.role) else { return Vec::new() };
        let describe = |(id, series): (NodeId, Series)| {
            format!(
                "{id} runs {series}, which is too old to replicate from {} here: upgrade it. Install that series on its \
                 host, and run there: xenoncli mysql restart",
                own.numbers()
            )
        };
        let active = self.config().and_then(GroupConfig::active_site);
        self.older_than(leader, own, active).into_iter().map(describe).collect()
    }
}
