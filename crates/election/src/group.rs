//! The versioned member list (rules C1–C5, V6, L4).

use crate::ids::{NodeId, Term};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use xenon_gtid::Uuid;

/// What a member may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Standing {
    /// Votes, may be elected, acknowledges.
    Voter,
    /// Being built, repaired or let go: none of these. `Joining` learners are raised once caught up.
    Joining,
    /// A learner on its way out (rule C1 lets go of one voter at a time, this is the first half).
    Leaving,
    /// Follows for ever, none of these.
    Idle,
}

/// One member of the group.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Member {
    /// What the member may do.
    pub standing: Standing,
    /// Preference among equally recent nodes (V8); 0 = never leads.
    #[serde(default = "one")]
    pub priority: u32,
    /// An operator has set the priority: what the node's own config file says counts no more.
    #[serde(default, skip_serializing_if = "is_false")]
    pub pinned: bool,
    /// C5: an agent without mysqld. It votes, has no data, and never campaigns.
    #[serde(default, skip_serializing_if = "is_false")]
    pub witness: bool,
    /// A short name that operators type and read instead of the endpoint; no rule of elections depends on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<Box<str>>,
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
        Member { standing, priority: 1, pinned: false, witness: false, name: None }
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

/// What agents do by themselves with a node that cannot come back as it is: its data is gone, or it has transactions
/// that the leader lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Rejoin {
    /// It is rebuilt from another member, when that loses nothing.
    #[default]
    Auto,
    /// An operator is asked.
    Ask,
}

impl Rejoin {
    fn is_default(&self) -> bool {
        *self == Rejoin::default()
    }

    /// The word on the command line.
    pub fn word(self) -> &'static str {
        match self {
            Rejoin::Auto => "auto",
            Rejoin::Ask => "ask",
        }
    }
}

/// C6: an operator has given members up as lost for good, and those that were left went on without them.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Forced {
    /// The term of the config with which they went on.
    pub term: Term,
    /// Who was given up, then and earlier, and has not been taken in again. One that comes back all the same is told.
    pub lost: BTreeSet<NodeId>,
    /// The chosen node, if it must repair its data outside the binary log. All other members are rebuilt from it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repaired: Option<NodeId>,
}

/// The member list with its order and the cluster that it belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct GroupConfig {
    /// M of the protocol: names the cluster, and is the UUID of its term markers.
    pub cluster: Uuid,
    /// Its place in the order of configs.
    pub id: ConfigId,
    /// The members by name.
    pub members: BTreeMap<NodeId, Member>,
    /// T4: nobody campaigns, and nobody steps down for a lost lease.
    #[serde(default, skip_serializing_if = "is_false")]
    pub paused: bool,
    /// What becomes of a node that cannot come back as it is; no rule of elections depends on it.
    #[serde(default, skip_serializing_if = "Rejoin::is_default")]
    pub rejoin: Rejoin,
    /// C6: how it came to be without a majority of the one before, if it did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forced: Option<Forced>,
}

/// Why two configs may not follow each other (rule C1).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct NotOneVoterApart {
    /// How many voters differ.
    pub differing: usize,
}

/// The most members of a cluster. Their names stand in each node's record, which has 512 KiB, and in every status.
pub const MEMBERS_MAX: usize = 1000;

impl GroupConfig {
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
        self.voters().find(|id| self.is_witness(id)).filter(|_| self.data_voters().count() == 3)
    }

    /// C6: returns the node whose repaired data replaces that of the other members.
    pub(crate) fn repaired(&self) -> Option<&NodeId> {
        self.forced.as_ref()?.repaired.as_ref()
    }

    /// C5: no majority is without any one voter, so none is without the leader: whatever only the leader has is seen
    /// by every election. True of one and two voters.
    pub fn needs_every_voter(&self) -> bool {
        self.majority() == self.voters().count()
    }

    /// W of rule L4: acknowledgements a commit needs besides the primary itself, so that every majority of voters
    /// has somebody who holds it. A witness holds nothing, and cannot acknowledge.
    pub fn acknowledgements(&self) -> u32 {
        let replicas = self.data_voters().count().saturating_sub(1);
        u32::try_from((self.voters().count() / 2).min(replicas)).unwrap_or(u32::MAX)
    }

    /// The greatest W that can have been in force before the last change, if that took a vote away (one at a
    /// time, C1); `None` if nobody here can have lost one.
    pub(crate) fn acknowledgements_before_a_loss(&self) -> Option<u32> {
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

    /// What this member may do; `None` for a non-member.
    pub fn standing(&self, id: &NodeId) -> Option<Standing> {
        self.members.get(id).map(|member| member.standing)
    }

    /// C6: the term in which it was forced last.
    pub(crate) fn forced_in(&self) -> Option<Term> {
        self.forced.as_ref().map(|forced| forced.term)
    }

    /// C6: nodes that were given up as lost for good and are no members again.
    pub fn given_up(&self) -> impl Iterator<Item = &NodeId> {
        let lost = self.forced.iter().flat_map(|forced| &forced.lost);
        lost.filter(|id| !self.members.contains_key(id))
    }

    /// C6: it is a member again, or need not be told any more.
    pub(crate) fn forget_given_up(&mut self, id: &NodeId) {
        if let Some(forced) = &mut self.forced {
            forced.lost.remove(id);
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
