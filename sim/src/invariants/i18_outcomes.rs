//! I18: every answer about a commit agrees with the final history. Each write stands for a tagged commit of a client port,
//! which asks about it until it is acknowledged or answered.

use crate::mysqld::{Mysqld, Tx};
use crate::world::World;
use std::collections::BTreeMap;
use xenon_election::{CommitStamp, FinalHistory, Finality, Term};
use xenon_plan::commit_search::{CommitSearch, CommitTag, Found};

#[derive(Debug)]
struct Answer {
    tx: Tx,
    is_committed: bool,
    by: usize,
    history: FinalHistory,
}

#[derive(Debug, Default)]
pub(crate) struct Outcomes {
    /// The last stamp of each node's port.
    stamps: BTreeMap<usize, CommitStamp>,
    /// The commits without a reply, by their content.
    in_doubt: BTreeMap<u64, (Tx, CommitStamp)>,
    answers: Vec<Answer>,
}

impl Outcomes {
    pub(crate) fn on_acknowledged(&mut self, tx: &Tx) {
        self.in_doubt.remove(&tx.content);
    }

    /// Returns how many commits were called committed, and how many lost.
    pub(crate) fn counts(&self) -> [u64; 2] {
        [true, false].map(|wanted| self.answers.iter().filter(|it| it.is_committed == wanted).count() as u64)
    }
}

fn tag_of(tx: &Tx) -> CommitTag {
    CommitTag { port: 0, number: tx.content }
}

/// Reads the binary log backwards with the agent's search. Returns `None` if it does not reach back far enough.
fn search(server: &Mysqld, tx: &Tx, stamp: &CommitStamp) -> Option<bool> {
    let mut search = CommitSearch::new(server.executed.clone());
    let mut unread = server.binlog[server.purged_until.min(server.binlog.len())..].iter().rev();
    loop {
        match search.find(tag_of(tx), &stamp.preceding) {
            Found::Yes => return Some(true),
            Found::No => return Some(false),
            Found::Unknown => return None,
            Found::ReadEarlier => {}
        }
        let logged = unread.next()?;
        search.on_transaction(logged.gtid);
        search.on_savepoint(&tag_of(logged).to_string());
    }
}

impl World {
    /// Stamps a client's commit at the port of some node.
    pub(crate) fn stamp_commit(&mut self, client: usize, tx: Tx) {
        let outcomes = &mut self.history.outcomes;
        if let Some(stamp) = outcomes.stamps.get(&(client % self.nodes.len())) {
            outcomes.in_doubt.insert(tx.content, (tx, stamp.clone()));
        }
    }

    /// Renews the node's stamp, and lets it answer what it may. Runs after every turn of an agent.
    pub(crate) fn answer_commits(&mut self, at: usize) {
        let node = &self.nodes[at];
        let Some(core) = node.agent.as_ref().map(|agent| agent.core()) else { return };
        let Outcomes { stamps, in_doubt, answers } = &mut self.history.outcomes;
        // Only the ports of clients need a stamp.
        if at < self.clients.len() {
            stamps.extend(core.commit_stamp().map(|stamp| (at, stamp)));
        }
        let Some(history) = core.final_history().filter(|_| node.mysqld.answers()) else { return };
        in_doubt.retain(|_, (tx, stamp)| {
            let finality = history.decides(stamp.cluster, tx.term);
            if finality == Finality::Final {
                let answer = |is_committed| Answer { tx: *tx, is_committed, by: at, history };
                answers.extend(search(&node.mysqld, tx, stamp).map(answer));
            }
            finality == Finality::NotYet
        });
    }

    /// Compares the answers with the data of the primary on which the cluster has settled.
    pub(super) fn check_outcomes(&mut self) {
        let Some(leader) = self.leader().map(|at| &self.nodes[at]) else { return };
        let Some(last) = leader.agent.as_ref().and_then(|agent| agent.core().final_history()) else { return };
        // F2.15, C6: an operator's choice can revive or drop transactions.
        let is_binding = |history: FinalHistory, term: Term| {
            self.decisions == 0 && last.decides(history.cluster, term) != Finality::Never
        };
        let wrong = self.history.outcomes.answers.iter().find(|answer| {
            let is_in_history = leader.mysqld.binlog.iter().any(|tx| tx.content == answer.tx.content);
            is_binding(answer.history, answer.history.term) && answer.is_committed != is_in_history
        });
        if let Some(Answer { tx, is_committed, by, history }) = wrong {
            let (said, but) = if *is_committed { ("committed", "lacks") } else { ("lost", "has") };
            let message = format!(
                "{} has called {} {said} in term {}, and {} {but} it",
                self.nodes[*by].id, tx.gtid, history.term, leader.id
            );
            self.history.violate("I18", message);
        }
    }
}
