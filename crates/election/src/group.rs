//! The versioned member list (rules C1–C5, V6, L4).

use crate::ids::{NodeId, Term};
use crate::import::ImportStage;
use crate::sites::Sites;
use crate::term_start::TermStart;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use xenon_gtid::Uuid;

/// A member's voting status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Standing {
    /// Votes, may be elected, acknowledges.
    Voter,
    /// A learner that is being built or repaired. It becomes a voter when it has caught up.
    Joining,
    /// A learner that is being removed. Losing the vote is the first of two steps (C1).
    Leaving,
    /// Replicates, but never votes, leads or acknowledges.
    Idle,
}

/// One member of the group.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Member {
    /// The voting status.
    pub standing: Standing,
    /// Preference among equally recent nodes (V8); 0 leads only as a last resort.
    #[serde(default = "one")]
    pub priority: u32,
    /// An operator has set the priority, which overrides the node's config file.
    #[serde(default, skip_serializing_if = "is_false")]
    pub pinned: bool,
    /// C5: an agent without mysqld. It votes, has no data, and never campaigns.
    #[serde(default, skip_serializing_if = "is_false")]
    pub witness: bool,
    /// A short name that operators type and read instead of the endpoint; no rule of elections depends on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<Box<str>>,
    /// G1: the member's site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<Box<str>>,
    /// G1: the member is idle or leaving only because its site is not active.
    #[serde(default, skip_serializing_if = "is_false")]
    pub standby: bool,
    /// The member's zone, on which no rule of elections depends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<Box<str>>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the signature that serde asks for")]
fn is_false(value: &bool) -> bool {
    !*value
}

fn one() -> u32 {
    1
}

impl Member {
    /// A voter of ordinary priority.
    pub fn voter() -> Member {
        Member::new(Standing::Voter)
    }

    /// A member of ordinary priority with data.
    pub fn new(standing: Standing) -> Member {
        Member {
            standing,
            priority: 1,
            pinned: false,
            witness: false,
            name: None,
            site: None,
            standby: false,
            zone: None,
        }
    }
}

/// Orders configs: (config term, version), rule C2. Shown as EpochID (the version).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct ConfigId {
    /// Term of the leader that made or took over the config.
    pub term: Term,
    /// Counts the changes.
    pub version: u64,
}

impl fmt::Display for ConfigId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.term, self.version)
    }
}

/// The policy for a node that cannot rejoin, because its data is lost or it has errant transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Rejoin {
    /// The agent rebuilds the node from another member, if that loses nothing.
    #[default]
    Auto,
    /// An operator is asked.
    Ask,
}

impl Rejoin {
    fn is_default(&self) -> bool {
        *self == Rejoin::default()
    }

    /// Returns the command-line value.
    pub fn word(self) -> &'static str {
        match self {
            Rejoin::Auto => "auto",
            Rejoin::Ask => "ask",
        }
    }
}

/// C6: the record of a forced election, in which an operator may have declared members permanently lost.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Forced {
    /// The term of the forced config.
    pub term: Term,
    /// All members declared lost and not added again. They are notified if they return.
    pub lost: BTreeSet<NodeId>,
    /// The chosen node, if it must repair its data outside the binary log. All other members are rebuilt from it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repaired: Option<NodeId>,
    /// The term of the last forced config with a repair, if this one has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_repair: Option<Term>,
    /// W3: the terms whose acknowledged commits may be lost, for each of the last forced configs. A range begins with the
    /// chosen node's marker, and ends before the forced term.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub given_up: Vec<Range<Term>>,
}

/// The member list with its order and the cluster that it belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct GroupConfig {
    /// M of the protocol: names the cluster, and is the UUID of its term markers.
    pub cluster: Uuid,
    /// The config's position in the order of configs.
    pub id: ConfigId,
    /// The members by name.
    pub members: BTreeMap<NodeId, Member>,
    /// T4: no node campaigns, and no leader steps down for a lost lease.
    #[serde(default, skip_serializing_if = "is_false")]
    pub paused: bool,
    /// The policy for nodes that cannot rejoin with their own data. Elections do not depend on it.
    #[serde(default, skip_serializing_if = "Rejoin::is_default")]
    pub rejoin: Rejoin,
    /// C6: the last forced election, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forced: Option<Forced>,
    /// G1: the sites, once every member's agent knows their rules and the leader has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sites: Option<Box<Sites>>,
    /// M4: the stage of the import that has founded this cluster, until it is finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub import: Option<ImportStage>,
    /// S3: the last decision of XA branches by hand that has become the cluster's data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub xa_decision: Option<Box<crate::XaDecision>>,
    /// C10: the one of four voters that does not acknowledge, while one voter takes the place of another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extra_voter: Option<NodeId>,
    /// V9: what the last leader began its term with, once the cluster has had five voters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term_start: Option<Box<TermStart>>,
}

/// Why two configs may not follow each other (rule C1).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct NotOneVoterApart {
    /// How many voters differ.
    pub differing: usize,
}

/// The member limit. All names must fit in each node's 512 KiB record and in every status.
pub const MEMBERS_MAX: usize = 1000;

impl GroupConfig {
    /// Returns the config of a new cluster.
    pub fn first(cluster: Uuid, members: BTreeMap<NodeId, Member>) -> GroupConfig {
        GroupConfig {
            cluster,
            id: ConfigId { term: 0, version: 1 },
            members,
            paused: false,
            rejoin: Rejoin::default(),
            forced: None,
            sites: None,
            import: None,
            xa_decision: None,
            extra_voter: None,
            term_start: None,
        }
    }

    /// The voters' names, in order.
    pub fn voters(&self) -> impl Iterator<Item = &NodeId> {
        self.members.iter().filter(|(_, member)| member.standing == Standing::Voter).map(|(id, _)| id)
    }

    /// How many votes decide (V6).
    pub fn majority(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    /// The voters that have data: all but a witness.
    pub fn data_voters(&self) -> impl Iterator<Item = &NodeId> {
        self.voters().filter(|id| !self.is_witness(id))
    }

    /// An agent without mysqld (C5).
    pub fn is_witness(&self, id: &NodeId) -> bool {
        self.members.get(id).is_some_and(|member| member.witness)
    }

    /// One of the voters is a witness.
    pub(crate) fn has_witness(&self) -> bool {
        self.voters().any(|id| self.is_witness(id))
    }

    /// C5: beside three or more servers, a witness's vote would raise W although the witness cannot acknowledge.
    pub(crate) fn needs_witness(&self) -> bool {
        self.data_voters().count() < 3
    }

    /// C5: returns the witness that still votes beside exactly three servers.
    pub(crate) fn surplus_witness(&self) -> Option<&NodeId> {
        if self.data_voters().count() != 3 || self.extra_voter.is_some() {
            return None;
        }
        self.voters().find(|id| self.is_witness(id))
    }

    /// C6: returns the node whose repaired data replaces that of the other members.
    pub fn repaired(&self) -> Option<&NodeId> {
        self.forced.as_ref()?.repaired.as_ref()
    }

    /// C6: returns the term of the last forced config with a repair.
    pub fn repaired_in(&self) -> Option<Term> {
        let forced = self.forced.as_ref()?;
        if forced.repaired.is_some() { Some(forced.term) } else { forced.earlier_repair }
    }

    /// C5: returns whether a majority needs every voter, as with one or two. Every election then sees transactions that
    /// only the leader has.
    pub fn needs_every_voter(&self) -> bool {
        self.majority() == self.voters().count()
    }

    /// L4: returns W, the number of replica acknowledgements that puts a commit on a member of every majority. A
    /// witness has no data and cannot acknowledge.
    pub fn acknowledgements(&self) -> u32 {
        let replicas = self.data_voters().count().saturating_sub(1);
        u32::try_from((self.regular_voters().count() / 2).min(replicas)).unwrap_or(u32::MAX)
    }

    /// Returns the largest possible W before the last change, assuming that it removed one vote (C1). Returns `None` if
    /// no member can have lost a vote, or stopped acknowledging (C10).
    pub(crate) fn acknowledgements_before_demotion(&self) -> Option<u32> {
        if self.extra_voter.is_some() {
            return Some(self.acknowledgements());
        }
        let witness = self.has_witness();
        let lost = |member: &Member| match member.standing {
            Standing::Leaving | Standing::Idle => true,
            // C5: beside a witness, a voter that is not reached becomes a learner.
            Standing::Joining => witness,
            Standing::Voter => false,
        };
        let voters = self.voters().count() + 1;
        self.members.values().any(lost).then(|| u32::try_from(voters / 2).unwrap_or(u32::MAX))
    }

    /// Returns a member's voting status, or `None` for a non-member.
    pub fn standing(&self, id: &NodeId) -> Option<Standing> {
        self.members.get(id).map(|member| member.standing)
    }

    /// C6: returns the term of the last forced election.
    pub fn forced_in(&self) -> Option<Term> {
        self.forced.as_ref().map(|forced| forced.term)
    }

    /// W3: returns the terms whose acknowledged commits an operator may have given up. A config that 0.4.0 has forced
    /// names none, so all earlier terms count.
    pub fn given_up_terms(&self) -> Vec<Range<Term>> {
        match &self.forced {
            Some(forced) if forced.given_up.is_empty() => Vec::from_iter(Some(0..forced.term)),
            Some(forced) => forced.given_up.clone(),
            None => Vec::new(),
        }
    }

    /// C6: returns the nodes that were declared lost and have not been added again.
    pub fn lost_members(&self) -> impl Iterator<Item = &NodeId> {
        let lost = self.forced.iter().flat_map(|forced| &forced.lost);
        lost.filter(|id| !self.members.contains_key(id))
    }

    /// C6: stops notifying a lost node, because it was added again or removed.
    pub(crate) fn forget_lost_member(&mut self, id: &NodeId) {
        if let Some(forced) = &mut self.forced {
            forced.lost.remove(id);
        }
        if let Some(sites) = &mut self.sites {
            sites.lost.remove(id);
        }
    }

    /// The member votes.
    pub fn is_voter(&self, id: &NodeId) -> bool {
        self.standing(id) == Some(Standing::Voter)
    }

    /// V8's preference; 0 for non-members.
    pub fn priority(&self, id: &NodeId) -> u32 {
        self.members.get(id).map_or(0, |member| member.priority)
    }

    /// C1: majorities of two configs overlap when at most one voter differs.
    pub fn check_follows(&self, old: &GroupConfig) -> Result<(), NotOneVoterApart> {
        let gone = old.voters().filter(|id| !self.is_voter(id)).count();
        let new = self.voters().filter(|id| !old.is_voter(id)).count();
        match gone + new {
            0 | 1 => Ok(()),
            differing => Err(NotOneVoterApart { differing }),
        }
    }
}
