//! One way to get a primary: the chosen node, the members that it gives up, and the servers that vote beside it.

use super::{MemberReplies, Obstacle, SINGLE_ACK_VOTERS_MAX};
use crate::{LeftOrLost, MajorityPlan, SurvivorFacts};
use xenon_election::{Member, NodeId};
use xenon_gtid::GtidSet;

/// A forced primary that the agents accept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Choice {
    /// The new primary, the members that are removed, and the possible loss.
    pub plan: MajorityPlan,
    /// G4: the site that becomes active.
    pub site: Option<String>,
    /// The other servers that vote and acknowledge from the start.
    pub replicas: Vec<NodeId>,
    /// The delayed replicas whose delay is ended first.
    pub delayed: Vec<NodeId>,
    /// The transactions that a member which answers has, and that the new primary lacks.
    pub discards: GtidSet,
    /// A member that answers has better data, but no node with the best data can lead. Only `repair` offers this.
    pub is_last_resort: bool,
}

impl MemberReplies {
    /// Works out the consequences of choosing `keep`, which the caller has checked.
    pub(super) fn choice(&self, keep: &NodeId) -> Result<Choice, Obstacle> {
        let (kept, position) = self.data_of(keep).ok_or(Obstacle::NoData)?;
        let diverged: Vec<&NodeId> = self.survivors().diverged_from(position).collect();
        let silent = self.lost.iter().map(|(id, why)| LeftOrLost {
            node: id.clone(),
            is_lost: true,
            text: self.describe_lost(id, why),
        });
        let answering = self.facts.iter().map(|(id, facts)| LeftOrLost {
            node: id.clone(),
            is_lost: diverged.contains(&id),
            text: self.compared(id, facts, keep),
        });
        let mut nodes: Vec<LeftOrLost> = silent.chain(answering).collect();
        nodes.sort_by(|a, b| a.node.cmp(&b.node));

        let replicas = self.replicas(keep, kept, &diverged);
        let is_delayed = |id: &&NodeId| self.facts.get(*id).is_some_and(|facts| facts.delay_s.is_some());
        // A delayed replica stays one, unless the new primary is delayed too: the cluster then needs a successor.
        let delayed: Vec<NodeId> = match kept.delay_s {
            Some(_) => replicas.iter().chain([keep]).filter(is_delayed).cloned().collect(),
            None => Vec::new(),
        };
        let mut discards = GtidSet::new();
        self.discarded_by(keep).for_each(|(_, set)| discards.union_with(&set));
        Ok(Choice {
            plan: MajorityPlan { keep: keep.clone(), nodes, losses: self.losses(keep, &delayed) },
            site: self.config.site_activated_by(keep).map(str::to_owned),
            replicas,
            delayed,
            discards,
            is_last_resort: false,
        })
    }

    /// Orders choices by the data that they lose, then by the work that they need, then by the copies that remain.
    pub(super) fn cost(&self, choice: &Choice) -> impl Ord + use<> {
        let keep = &choice.plan.keep;
        let facts = self.facts.get(keep);
        let may_vote = self.config.members.get(keep).is_some_and(Member::may_ever_vote);
        (
            choice.discards.count(),
            facts.is_some_and(|facts| facts.incomplete.is_some()),
            facts.is_some_and(|facts| facts.repair.is_some()),
            !choice.delayed.is_empty(),
            !may_vote,
            choice.replicas.is_empty(),
            // During a switchover, the site that is getting the votes counts as the active one.
            self.config.is_remote(keep),
        )
    }

    /// G4: returns the other servers that vote beside the new primary. The first leader needs the vote of each.
    fn replicas(&self, keep: &NodeId, kept: &SurvivorFacts, removed: &[&NodeId]) -> Vec<NodeId> {
        let others = self.facts.iter().filter(|(id, _)| *id != keep && !removed.contains(id));
        let servers = others.filter(|(id, _)| !self.config.is_witness(id));
        let Some(site) = self.config.site_activated_by(keep) else {
            let voters = servers.filter(|(id, facts)| self.config.is_voter(id) && facts.cluster.is_some());
            return voters.map(|(id, _)| id.clone()).collect();
        };
        let may_vote = |(id, facts): &(&NodeId, &SurvivorFacts)| {
            let member = self.config.members.get(*id).filter(|member| member.may_ever_vote());
            let is_in_site = member.is_some_and(|it| it.site.as_deref().is_none_or(|own| own == site));
            let stays_delayed = facts.delay_s.is_some() && kept.delay_s.is_none();
            is_in_site && facts.is_sound() && !stays_delayed
        };
        let limit = if self.waits_for_one { SINGLE_ACK_VOTERS_MAX - 1 } else { usize::MAX };
        servers.filter(may_vote).take(limit).map(|(id, _)| id.clone()).collect()
    }
}
