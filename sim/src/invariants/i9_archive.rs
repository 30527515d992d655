//! I9: the archive of a history holds no transaction that a later leader lacks.
//!
//! The simulated archive takes each position at the moment that a leader declares it committed. A real archive is slower,
//! so it holds a subset.

use crate::mutants::Mutant;
use crate::world::World;
use std::collections::BTreeMap;
use xenon_election::Term;
use xenon_gtid::{GtidSet, Uuid};

/// The archived transactions that change rows.
#[derive(Debug, Default)]
pub(super) struct Archive {
    /// The transactions by the term of the leader that archived them.
    transactions: BTreeMap<Term, GtidSet>,
    /// Each term's history: its cluster and the last forced election (A4).
    histories: BTreeMap<Term, (Uuid, Option<Term>)>,
    /// The position that each node has archived last.
    positions: BTreeMap<usize, GtidSet>,
}

impl World {
    /// Archives the node's committed position. Runs after every turn of an agent.
    pub(crate) fn archive_commits(&mut self, at: usize) {
        let Some(agent) = &self.nodes[at].agent else { return };
        let Some(committed) = agent.node.committed() else { return };
        let is_current = agent.core().is_open_leader() && agent.core().record().term == committed.term;
        let position = match (self.setup.mutant, agent.node.server()) {
            (Some(Mutant::ArchiveWaitingCommits), Some(server)) if is_current => &server.executed,
            _ => &committed.executed,
        };
        let archive = &mut self.history.archive;
        if archive.positions.get(&at) == Some(position) {
            return;
        }
        let before = archive.positions.insert(at, position.clone()).unwrap_or_default();
        let archived = archive.transactions.entry(committed.term).or_default();
        for tx in self.nodes[at].mysqld.binlog.iter().rev().take_while(|tx| !before.contains(&tx.gtid)) {
            if !tx.is_empty() && position.contains(&tx.gtid) {
                archived.insert(tx.gtid);
            }
        }
        self.check_archive(committed.term + 1);
    }

    pub(super) fn check_winner_has_archive(&mut self, at: usize, term: Term) {
        let Some(config) = self.nodes[at].agent.as_ref().and_then(|agent| agent.core().config()) else {
            return;
        };
        self.history.archive.histories.insert(term, (config.cluster, config.forced_in()));
        self.check_archive(term);
    }

    /// Compares the leaders of the terms from `first` on with the archives of their predecessors.
    fn check_archive(&mut self, first: Term) {
        let Archive { transactions, histories, .. } = &self.history.archive;
        let violation = self.history.leaders.range(first..).find_map(|(term, (leader, received))| {
            let (earlier, archived) = transactions.range(..term).find(|(earlier, archived)| {
                histories.get(earlier) == histories.get(term) && !received.contains_set(archived)
            })?;
            let (id, lost) = (&self.nodes[*leader].id, archived.subtract(received));
            Some(format!("{id} leads in term {term} without {lost}, archived in term {earlier}"))
        });
        if let Some(message) = violation {
            self.history.violate("I9", message);
        }
    }
}
