//! G1: one site is active, and only its members vote. The members of other sites are *standby members*: idle nodes
//! that get votes when their site becomes active.

mod confirmation;
mod moving;
mod relay;

pub use moving::SiteSwitch;

use crate::core::Election;
use crate::group::{GroupConfig, Member, Standing};
use crate::ids::NodeId;
use crate::leader::Leader;
use crate::reconfigure::Change;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The sites of a cluster. Each member's own site is in [`Member::site`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Sites {
    /// The site whose members vote, or are getting the votes.
    pub active: Box<str>,
    /// G2: the site that was active before, until the votes and the leadership have left it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Box<str>>,
    /// G4: the sites of the members that were declared lost, so that a site can rejoin by its name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lost: BTreeMap<NodeId, Box<str>>,
}

impl Sites {
    /// Returns sites that are at rest.
    pub fn with_active(site: &str) -> Sites {
        Sites { active: site.into(), from: None, lost: BTreeMap::new() }
    }
}

impl GroupConfig {
    /// Returns the active site, if the cluster has sites.
    pub fn active_site(&self) -> Option<&str> {
        self.sites.as_ref().map(|sites| &*sites.active)
    }

    /// Returns a member's site.
    pub fn site_of(&self, id: &NodeId) -> Option<&str> {
        self.members.get(id)?.site.as_deref()
    }

    /// Returns the names of all sites that have members.
    pub fn site_names(&self) -> BTreeSet<&str> {
        self.members.values().filter_map(|member| member.site.as_deref()).collect()
    }

    /// Returns whether a member is in a site other than the active one. A member without a site never is.
    pub fn is_remote(&self, id: &NodeId) -> bool {
        self.active_site().zip(self.site_of(id)).is_some_and(|(active, site)| active != site)
    }

    /// G2: returns whether the votes are moving to the active site.
    pub fn is_moving(&self) -> bool {
        self.sites.as_ref().is_some_and(|sites| sites.from.is_some())
    }

    /// G3: returns whether a move is under way, and the voters are not simply those of the old site.
    pub fn has_votes_in_transit(&self) -> bool {
        let Some(sites) = &self.sites else { return false };
        let Some(from) = &sites.from else { return false };
        let is_old = |member: &Member| member.site.as_ref() == Some(from) && member.may_ever_vote();
        let old_voters = self.members.iter().filter(|(_, member)| is_old(member)).map(|(id, _)| id);
        *from == sites.active || self.voters().ne(old_voters)
    }

    /// Returns the members of a site that have data, and vote whenever it is active.
    pub fn servers_of<'a>(&'a self, site: &'a str) -> impl Iterator<Item = &'a NodeId> {
        let counts = move |member: &Member| {
            member.site.as_deref() == Some(site) && !member.witness && member.may_ever_vote()
        };
        self.members.iter().filter(move |(_, member)| counts(member)).map(|(id, _)| id)
    }

    /// G4: returns the site that becomes active if an operator chooses this node in a forced election.
    pub fn site_activated_by(&self, chosen: &NodeId) -> Option<&str> {
        self.site_of(chosen).filter(|_| self.is_remote(chosen) || self.is_moving())
    }

    /// G4: makes `site` active in a forced config. `voters` are its members that vote from the start.
    pub(crate) fn activate_by_force(&mut self, site: &str, voters: &[NodeId]) {
        let Some(sites) = &mut self.sites else { return };
        let before = std::mem::replace(&mut sites.active, site.into());
        // G3 applies until the first leader is open, so that a replica acknowledges before clients write.
        sites.from = sites.from.take().filter(|_| *before == *site).or(Some(before));
        for (id, member) in self.members.iter_mut().filter(|(_, member)| member.may_ever_vote()) {
            if member.site.as_deref().is_some_and(|own| own != site) {
                member.stand_by();
            } else if voters.contains(id) {
                member.set_standing(Standing::Voter);
            } else if !member.witness {
                member.set_standing(Standing::Joining);
            }
        }
    }
}

impl Member {
    /// Returns whether the member votes, or would in an active site. An operator's idle node never does.
    pub fn may_ever_vote(&self) -> bool {
        self.standby || matches!(self.standing, Standing::Voter | Standing::Joining)
    }

    fn stand_by(&mut self) {
        self.standing = Standing::Idle;
        self.standby = true;
    }

    pub(crate) fn set_standing(&mut self, standing: Standing) {
        self.standing = standing;
        self.standby = false;
    }
}

impl Election {
    /// Returns a config with the sites and zones from the members' own files, if any has changed.
    pub(crate) fn record_places(&self, leader: &Leader, config: &GroupConfig) -> Option<Change> {
        let is_heard = |id: &NodeId| self.wish_of(leader, id).is_some();
        let own_site = self.local.wish.as_ref().and_then(|wish| wish.site.as_deref());
        // A member whose site is not known yet would count as one of the active site.
        let has_sites = config.sites.is_some() || own_site.is_some() && config.members.keys().all(is_heard);
        let mut next = config.clone();
        let mut changes = Vec::new();
        for (id, member) in &mut next.members {
            let Some(wish) = self.wish_of(leader, id) else { continue };
            if wish.zone != member.zone {
                member.zone.clone_from(&wish.zone);
                changes.push(placed(id, "zone", member.zone.as_deref()));
            }
            if has_sites && wish.site != member.site {
                member.site.clone_from(&wish.site);
                changes.push(placed(id, "site", member.site.as_deref()));
            }
        }
        let names = next.site_names();
        let has_members = next.active_site().is_some_and(|active| names.contains(active));
        let is_unused = names.is_empty();
        match own_site {
            Some(site) if has_sites && !has_members => {
                let lost = next.sites.take().map(|sites| sites.lost).unwrap_or_default();
                next.sites = Some(Box::new(Sites { lost, ..Sites::with_active(site) }));
                changes.push(format!("site {site} is active"));
            }
            None if is_unused => next.sites = None,
            _ => {}
        }
        (next != *config).then(|| Change::new(next, changes.join(", ")))
    }

    /// Returns a config in which every non-voter has the standing of its site, if one has not.
    pub(crate) fn sort_non_voters(&self, leader: &Leader, config: &GroupConfig) -> Option<Change> {
        let mut next = config.clone();
        let mut changes = Vec::new();
        for (id, member) in &mut next.members {
            let is_remote = config.is_remote(id);
            match member.standing {
                Standing::Idle if member.standby && self.wishes_to_be_idle(leader, id) => {
                    member.set_standing(Standing::Idle);
                    changes.push(format!("{id} becomes idle, as configured"));
                }
                Standing::Idle if member.standby && !is_remote => {
                    member.set_standing(Standing::Joining);
                    changes.push(format!("{id} becomes a learner, because its site is active"));
                }
                // A witness is recorded as one first, or it would count as a server of its site.
                Standing::Joining if is_remote && self.witness_wish(leader, id) == member.witness => {
                    member.stand_by();
                    changes.push(format!("{id} becomes a standby member"));
                }
                Standing::Leaving if member.standby => {
                    member.stand_by();
                    changes.push(format!("{id} becomes a standby member"));
                }
                _ => {}
            }
        }
        (!changes.is_empty()).then(|| Change::new(next, changes.join(", ")))
    }

    /// Returns whether a learner's site lets it vote. Before the config has sites, the members' own files decide.
    pub(crate) fn may_vote_in_its_site(&self, leader: &Leader, config: &GroupConfig, id: &NodeId) -> bool {
        // G2.3: the site's first vote goes to a server that the leader can hand over to.
        if config.priority(id) == 0 && self.awaits_successor(config) {
            return false;
        }
        let Some(wish) = self.wish_of(leader, id) else { return !config.is_remote(id) };
        if config.sites.is_some() {
            return !config.is_remote(id);
        }
        let own_site = self.local.wish.as_ref().and_then(|wish| wish.site.as_ref());
        wish.site.is_none() || own_site.is_none() || wish.site.as_ref() == own_site
    }
}

fn placed(id: &NodeId, kind: &str, place: Option<&str>) -> String {
    match place {
        Some(place) => format!("{id} is in {kind} {place}"),
        None => format!("{id} no longer has a {kind}"),
    }
}
