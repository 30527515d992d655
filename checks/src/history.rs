//! Records the past events that the invariants need.

use crate::mysqld::{Item, marker};
use crate::state::{State, index};
use std::collections::{BTreeMap, BTreeSet};
use xenon_election::{ConfigId, Effect, FinalHistory, Finality, GroupConfig, Message, NodeId, Term};
use xenon_gtid::GtidSet;

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct History {
    /// Each term's first leader, with its server's transactions at the election.
    pub(crate) leaders: BTreeMap<Term, (usize, BTreeSet<Item>)>,
    /// I1 is broken.
    pub(crate) two_leaders: bool,
    /// I10 is broken.
    pub(crate) founded_twice: bool,
    /// Transactions whose clients got their OK, and markers that were acknowledged, each with the term of the
    /// primary.
    pub(crate) acknowledged: BTreeSet<(Term, Item)>,
    /// Every client's transaction that was ever written, with the term of its primary.
    pub(crate) written: BTreeMap<Item, Term>,
    /// L9: the terms whose leaders have been able to tell the outcome of earlier commits.
    pub(crate) answering: BTreeSet<Term>,
    /// I4 is broken.
    pub(crate) gtid_used_twice: bool,
    /// The newest config that a majority of its voters had, in the term of the leader that made it (C1).
    pub(crate) settled: ConfigId,
    /// I7 is broken.
    pub(crate) superseded_config_won: bool,
    /// T1 is violated: a target campaigned without the old primary's final set.
    pub(crate) campaigned_too_soon: bool,
    /// W1 is violated: a rewind removed an acknowledged transaction.
    pub(crate) dropped_acknowledged: bool,
    /// C1 is broken: a config was changed before it had settled.
    pub(crate) changed_unsettled: bool,
    /// C1 is broken: voters were changed before a majority of them had all that was acknowledged.
    pub(crate) left_behind: bool,
    /// W2: the nodes that have completed a rescue.
    pub(crate) rescuers: BTreeSet<usize>,
    /// A handover's target has campaigned.
    pub(crate) target_campaigned: bool,
    /// T5 is broken: a leader yielded to a node that had not executed all of its transactions.
    pub(crate) yielded_to_unready: bool,
    /// G3 or G4 is broken: a client got its OK for a commit that no replica had acknowledged.
    pub(crate) committed_alone: bool,
    /// C10 is broken: a move from three voters to a site of three servers has left two voters.
    pub(crate) weakened: bool,
    /// The source of an import, and the progress of its agents.
    pub(crate) import: crate::import::Import,
    /// The setup has not reached the state in which the search should begin.
    pub(crate) missed_start: bool,
}

impl History {
    pub(crate) fn acknowledge(&mut self, term: Term, item: Item) {
        self.acknowledged.insert((term, item));
    }

    pub(crate) fn write(&mut self, item: Item, term: Term) {
        self.gtid_used_twice |= self.written.insert(item, term).is_some();
    }

    /// W1: checks the transactions that a rewind removes.
    pub(crate) fn drop_items(&mut self, items: &[Item]) {
        self.dropped_acknowledged |= self.acknowledged.iter().any(|(_, item)| items.contains(item));
    }

    /// S3: exempts transactions that the only server with data had not synced. The protocol does not protect them.
    pub(crate) fn forget(&mut self, items: &[Item]) {
        self.acknowledged.retain(|(_, item)| !items.contains(item));
    }

    pub(crate) fn check_target(&mut self, wanted: &GtidSet, has: &GtidSet) {
        self.target_campaigned = true;
        self.campaigned_too_soon |= !has.contains_set(wanted);
    }
}

impl State {
    /// T5: checks the successor, if these effects of a leader with a backlog name one.
    pub(crate) fn note_yield(&mut self, at: usize, effects: &[Effect]) {
        let target = effects.iter().find_map(|effect| match effect {
            Effect::Send { to, message: Message::TimeoutNow { .. } } => self.nodes.get(index(to)?),
            _ => None,
        });
        let (Some(leader), Some(target)) = (self.nodes.get(at), target) else { return };
        let is_lacked = |item: &Item| matches!(item, Item::Client { .. }) && !target.mysqld.has(*item);
        self.history.yielded_to_unready |=
            target.mysqld.has_backlog || leader.mysqld.log.iter().any(is_lacked);
    }

    pub(crate) fn note_leader(&mut self, at: usize, config: ConfigId) {
        let Some(node) = self.nodes.get(at) else { return };
        let term = node.term();
        match self.history.leaders.get(&term) {
            Some((other, _)) if *other != at => self.history.two_leaders = true,
            // T3: the same leader has resumed its term.
            Some(_) => {}
            None => {
                // Exclude the marker, which is written in the same step as the election.
                let own = marker(term);
                let has = |item: &Item| own != Some(*item) && !node.mysqld.rowless.contains(item);
                let log = node.mysqld.log.iter().copied().filter(has);
                self.history.leaders.insert(term, (at, log.collect()));
                // A leader elected late in an older term has no one left to follow it.
                let settled = self.history.settled;
                self.history.superseded_config_won |= config < settled && term > settled.term;
            }
        }
    }

    pub(crate) fn note_answering(&mut self, at: usize) {
        let history = self.nodes.get(at).and_then(|node| node.core.final_history());
        let answers =
            |it: &FinalHistory| it.decides(it.cluster, it.term.saturating_sub(1)) == Finality::Final;
        self.history.answering.extend(history.filter(answers).map(|history| history.term));
    }

    /// C1: checks a leader's change of the config `old`.
    pub(crate) fn note_change(&mut self, at: usize, old: &GroupConfig) {
        let Some(new) = self.nodes.get(at).and_then(|node| node.core.record().config.as_ref()) else {
            return;
        };
        let voters_differ = new.voters().ne(old.voters());
        let has = |id: &NodeId, item: Item| {
            index(id).and_then(|at| self.nodes.get(at)).is_some_and(|node| node.mysqld.has(item))
        };
        let is_carried_over = self.history.acknowledged.iter().all(|(_, item)| {
            old.regular_voters().filter(|id| has(id, *item)).count() >= old.regular_majority()
        });
        let servers = new.active_site().map_or(0, |site| new.servers_of(site).count());
        self.history.weakened |= servers >= 3 && old.voters().count() == 3 && new.voters().count() == 2;
        // A voter may have moved to a later term since it confirmed the config, and still refuses older ones.
        let has_saved = |id: &&NodeId| {
            let config = index(id).and_then(|at| self.nodes.get(at)?.record.config.as_ref());
            index(id) == Some(at) || config.is_some_and(|config| config.id == old.id)
        };
        let is_confirmed =
            old.id.term == new.id.term && old.voters().filter(has_saved).count() >= old.majority();
        // C1.6: no saved config has a majority without this leader.
        let mut configs = self.nodes.iter().filter_map(|node| node.record.config.as_ref());
        let decides_alone = old.needs_every_voter()
            && configs.all(|config| config.id < self.history.settled || config.needs_every_voter());
        self.history.changed_unsettled |= self.history.settled < old.id && !is_confirmed && !decides_alone;
        self.history.left_behind |= voters_differ && !is_carried_over && !old.needs_every_voter();
    }

    /// C1: records the newest config that a majority has in its leader's term.
    pub(crate) fn note_settled(&mut self) {
        let newest = self.nodes.iter().filter(|node| node.leads()).filter_map(|node| {
            let config = node.core.record().config.as_ref()?;
            let has = |id: &NodeId| {
                index(id).and_then(|at| self.nodes.get(at)).is_some_and(|voter| {
                    voter.record.term == node.record.term
                        && voter.record.config.as_ref().map(|config| config.id) == Some(config.id)
                })
            };
            (config.voters().filter(|id| has(id)).count() >= config.majority()).then_some(config.id)
        });
        if let Some(newest) = newest.max() {
            self.history.settled = self.history.settled.max(newest);
        }
    }
}
