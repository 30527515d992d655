//! C6, G4: decides which nodes an operator can make the primary when no leader can be elected, and at what cost.
//!
//! The agent checks a command with these functions, and the diagnosis derives its advice from them. Advice therefore
//! names only steps that the agent accepts.

mod choice;
mod losses;
mod obstacle;
#[cfg(test)]
mod tests;

pub use choice::Choice;
pub use losses::span;
pub use obstacle::Obstacle;

use crate::{SurvivorFacts, Survivors};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use xenon_election::{GroupConfig, Member, NodeId, Position, Term};
use xenon_gtid::mariadb;

/// The largest number of voters for which the primary and one acknowledgement make a quorum.
pub const SINGLE_ACK_VOTERS_MAX: usize = 3;

/// The result of querying a member after a loss of quorum.
#[derive(Debug, Clone)]
pub enum SurvivorAnswer {
    /// The member has survived, and reports these facts.
    Facts(Box<SurvivorFacts>),
    /// The agent is unreachable, with this error.
    Unreachable(String),
    /// An agent runs there, and has another cluster secret or a refused certificate.
    WrongSecret,
    /// The agent answers without its facts, so it must not count as lost.
    Unsupported,
}

/// The members' replies, split into survivors and lost members.
#[derive(Debug)]
pub struct MemberReplies {
    config: GroupConfig,
    /// The servers' commits cannot wait for more than one replica (L4).
    waits_for_one: bool,
    facts: BTreeMap<NodeId, SurvivorFacts>,
    /// The lost members, each with the reason why it counts as lost.
    lost: BTreeMap<NodeId, String>,
    with_other_secret: Vec<NodeId>,
    /// The voters that follow the leader of another cluster.
    moved: Vec<NodeId>,
    without_facts: Option<NodeId>,
}

/// Returns whether so many voters have moved to another cluster that the rest can never elect a leader.
pub fn is_replaced(voters: usize, moved: usize) -> bool {
    moved > 0 && 2 * moved >= voters
}

impl MemberReplies {
    /// Takes the answer of every member of `config`.
    pub fn new(config: GroupConfig, waits_for_one: bool, answers: BTreeMap<NodeId, SurvivorAnswer>) -> Self {
        let cluster = config.cluster;
        let mut replies = Self {
            config,
            waits_for_one,
            facts: BTreeMap::new(),
            lost: BTreeMap::new(),
            with_other_secret: Vec::new(),
            moved: Vec::new(),
            without_facts: None,
        };
        for (id, answer) in answers {
            match answer {
                SurvivorAnswer::Facts(facts) if facts.cluster.is_none_or(|its| its == cluster) => {
                    replies.facts.insert(id, *facts);
                }
                SurvivorAnswer::Facts(facts) => {
                    if facts.leader.is_some() && replies.config.is_voter(&id) {
                        replies.moved.push(id.clone());
                    }
                    replies.lost.insert(id, "belongs to another cluster".to_owned());
                }
                SurvivorAnswer::Unreachable(why) => {
                    replies.lost.insert(id, why);
                }
                SurvivorAnswer::WrongSecret => replies.with_other_secret.push(id),
                SurvivorAnswer::Unsupported => replies.without_facts = Some(id),
            }
        }
        replies
    }

    /// Returns the highest term among the survivors.
    pub fn last_term(&self) -> Term {
        self.facts.values().map(|facts| facts.term.max(facts.config.term)).max().unwrap_or(0)
    }

    /// Returns the last term that the survivors' GTIDs can express.
    pub fn term_limit(&self) -> Term {
        let mut positions = self.facts.values().filter_map(|facts| facts.position.as_ref());
        let numbers_hold_terms = positions.any(|position| mariadb::last_term(&position.data).is_some());
        if numbers_hold_terms { mariadb::TERM_MAX } else { Term::MAX }
    }

    /// Returns the prediction of an election among the survivors.
    pub fn survivors(&self) -> Survivors<'_> {
        let voters = self.config.voters().map(|id| (id, self.config.priority(id))).collect();
        Survivors { voters, facts: self.facts.iter().collect() }
    }

    /// Lists the distinct choices, the cheapest first: the best node of each site, and of each diverged history.
    ///
    /// # Errors
    /// There is no choice. The list is never empty.
    pub fn choices(&self) -> Result<Vec<Choice>, Obstacle> {
        self.ensure_deadlock()?;
        let mut choices: Vec<Choice> = Vec::new();
        for choice in self.ranked().into_iter().filter_map(|id| self.choice_of(id).ok()) {
            let is_distinct = |other: &Choice| {
                other.site != choice.site || choice.is_last_resort && other.discards != choice.discards
            };
            if choices.iter().all(is_distinct) {
                choices.push(choice);
            }
        }
        if choices.is_empty() {
            return self.best_choice().map(|choice| vec![choice]);
        }
        choices.sort_by_key(|choice| self.cost(choice));
        Ok(choices)
    }

    /// Plans the recovery with this node as the primary.
    ///
    /// # Errors
    /// An election can succeed, the node cannot lead, or another choice would keep more transactions.
    pub fn choice_of(&self, id: &NodeId) -> Result<Choice, Obstacle> {
        self.ensure_deadlock()?;
        match self.ensure_most_recent(id) {
            Ok(()) => self.choice(id),
            Err(_) if self.is_last_resort(id) => Ok(Choice { is_last_resort: true, ..self.choice(id)? }),
            Err(obstacle) => Err(obstacle),
        }
    }

    /// Plans the recovery with the best survivor, provided that it has every surviving transaction.
    ///
    /// # Errors
    /// An election can succeed, or no such node can lead.
    pub fn best_choice(&self) -> Result<Choice, Obstacle> {
        self.ensure_deadlock()?;
        self.first_complete(self.ranked()).unwrap_or(Err(Obstacle::NoData))
    }

    /// G4: does the same as [`Self::best_choice`] among the servers of one site.
    ///
    /// # Errors
    /// An election can succeed, or no server of the site both has every surviving transaction and can lead.
    pub fn choice_in_site(&self, site: &str) -> Result<Choice, Obstacle> {
        self.ensure_deadlock()?;
        let mut servers = self.ranked();
        servers.retain(|id| self.config.site_of(id) == Some(site));
        self.first_complete(servers).unwrap_or_else(|| Err(Obstacle::SiteSilent(site.to_owned())))
    }

    /// Fails if a member has another secret. It runs, may be a primary, and would never learn that it was given up.
    ///
    /// # Errors
    /// [`Obstacle::WrongSecret`].
    pub fn ensure_one_secret(&self) -> Result<(), Obstacle> {
        if self.with_other_secret.is_empty() {
            return Ok(());
        }
        Err(Obstacle::WrongSecret(self.with_other_secret.clone()))
    }

    /// Returns the choice of the first acceptable node, or else the obstacle of the first node.
    fn first_complete(&self, nodes: Vec<&NodeId>) -> Option<Result<Choice, Obstacle>> {
        let id = nodes.iter().find(|id| self.ensure_most_recent(id).is_ok()).or(nodes.first())?;
        Some(self.ensure_most_recent(id).and_then(|()| self.choice(id)))
    }

    /// Returns the survivors that have data, in the order of preference.
    fn ranked(&self) -> Vec<&NodeId> {
        let best = self.survivors().best(None);
        let mut nodes: Vec<(&NodeId, &SurvivorFacts)> = self.with_data().collect();
        nodes.sort_by_key(|(id, facts)| {
            let may_vote = self.config.members.get(id).is_some_and(Member::may_ever_vote);
            // G4: a site's servers are compared among themselves, and an operator's idle node comes last there.
            let is_best = Some(*id) == best && self.config.site_activated_by(id).is_none();
            let soundness = (facts.is_sound(), facts.delay_s.is_none(), facts.incomplete.is_none());
            Reverse((is_best, may_vote, soundness, self.config.priority(id)))
        });
        nodes.into_iter().map(|(id, _)| id).collect()
    }

    /// A reinstalled node has no data of this cluster.
    fn with_data(&self) -> impl Iterator<Item = (&NodeId, &SurvivorFacts)> {
        self.facts.iter().filter(|(_, facts)| !facts.is_witness && facts.cluster.is_some())
    }

    fn data_of(&self, id: &NodeId) -> Option<(&SurvivorFacts, &Position)> {
        let facts = self.facts.get(id).filter(|facts| !facts.is_witness)?;
        Some((facts, facts.position.as_ref()?))
    }

    /// Checks what every choice needs: no election can succeed, and all survivors can be compared.
    fn ensure_deadlock(&self) -> Result<(), Obstacle> {
        if let Some(id) = &self.without_facts {
            return Err(Obstacle::NoFacts(id.clone()));
        }
        if let Some((id, leader)) = self.facts.iter().find_map(|(id, it)| Some((id, it.leader.as_ref()?))) {
            return Err(Obstacle::Leader { leader: leader.clone(), heard_by: id.clone() });
        }
        let newest = self.facts.iter().max_by_key(|(_, facts)| facts.config);
        if let Some((id, _)) = newest.filter(|(_, facts)| facts.config > self.config.id) {
            return Err(Obstacle::NewerMembers(id.clone()));
        }
        self.ensure_one_secret()?;
        if is_replaced(self.config.voters().count(), self.moved.len()) {
            return Err(Obstacle::Replaced(self.moved.clone()));
        }
        if let Some((id, _)) = self.facts.iter().find(|(_, facts)| facts.is_disabled) {
            return Err(Obstacle::Disabled(id.clone()));
        }
        let survivors = self.survivors();
        if survivors.can_elect() {
            return Err(Obstacle::CanElect {
                answering: self.config.voters().filter(|id| self.facts.contains_key(id)).count(),
                voters: self.config.voters().count(),
            });
        }
        if let Some(id) = survivors.elected_without_delay() {
            return Err(Obstacle::OnlyDelayed(id.clone()));
        }
        match self.with_data().find(|(_, facts)| facts.position.is_none()) {
            Some((id, facts)) => {
                let why = facts.unfit.as_deref().unwrap_or("it is down").to_owned();
                Err(Obstacle::UnknownPosition { node: id.clone(), why })
            }
            None => Ok(()),
        }
    }

    /// Checks that a node can lead, and is at least as recent and as complete as every survivor.
    fn ensure_most_recent(&self, id: &NodeId) -> Result<(), Obstacle> {
        let survivors = self.survivors();
        let best = survivors.best(None).and_then(|best| Some((best, self.data_of(best)?)));
        let Some((best, (best_facts, best_position))) = best else {
            let nodes: Vec<NodeId> = self.with_data().map(|(id, _)| id.clone()).collect();
            return Err(if nodes.is_empty() { Obstacle::NoData } else { Obstacle::Diverged(nodes) });
        };
        // A refusal must not refer the operator to a node that would be refused too.
        let refer_to_best = |obstacle: Obstacle| match best_facts.fault() {
            Some(why) => Err(Obstacle::CannotLead { node: best.clone(), why: why.to_owned() }),
            None => Err(obstacle),
        };
        let node = id.clone();
        let Some((facts, position)) = self.data_of(id) else {
            return refer_to_best(Obstacle::Empty { node, best: best.clone() });
        };
        if !survivors.is_most_recent(facts, position) {
            let lacks = position.count_lacking(best_position);
            return refer_to_best(Obstacle::Behind { node, best: best.clone(), lacks });
        }
        if let Some(why) = facts.fault() {
            return Err(Obstacle::CannotLead { node, why: why.to_owned() });
        }
        match &facts.incomplete {
            Some(why) if best_facts.incomplete.is_none() => {
                refer_to_best(Obstacle::Incomplete { node, best: best.clone(), why: why.clone() })
            }
            _ => Ok(()),
        }
    }

    /// Returns whether a node may be chosen although a survivor has better data. That needs diverged data, or a lasting
    /// fault on the better nodes. Any other fault may end in a moment, and giving up their transactions would be needless.
    fn is_last_resort(&self, id: &NodeId) -> bool {
        let Some((facts, position)) = self.data_of(id) else { return false };
        if facts.fault().is_some() || self.with_data().any(|(id, _)| self.ensure_most_recent(id).is_ok()) {
            return false;
        }
        let survivors = self.survivors();
        survivors.positions().all(|(_, other, other_position)| {
            let has_all_of_it = survivors.covers((facts, position), (other, other_position));
            let is_covered = survivors.covers((other, other_position), (facts, position));
            let is_more_complete = facts.incomplete.is_some() && other.incomplete.is_none();
            let is_better = is_covered && (!has_all_of_it || is_more_complete);
            !is_better || other.fault().is_some() && other.has_lasting_fault
        })
    }
}
