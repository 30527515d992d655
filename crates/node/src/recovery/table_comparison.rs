//! Compares table contents with the leader's, because equal GTID sets do not prove equal data. That follows a rewind
//! (W1) for the tables that the removed transactions touched, and an operator's request for any tables.
//!
//! Comparisons run in the background, and pending ones do not survive an agent restart. A difference does.

use crate::{Action, ComparedTables, Context, FollowUp, Out, StateFile, StateWrite, StreamRefusal};
use std::borrow::Borrow;
use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use xenon_api::{COMPARED_TABLES_MAX, Comparison, ComparisonState, EventKind, Reply, Response};
use xenon_election::{Election, NodeId, State, Term};
use xenon_plan::HostError;
use xenon_plan::brief_list;

/// The limit on queued comparisons.
const WAITING_MAX: usize = 8;
/// How long leadership must be stable before a comparison. Failures come in series, and pausing the applier delays a
/// vote: by 2 s on a disk where a sync takes 50 ms.
const STABLE_LEADER_DELAY: Duration = Duration::from_secs(10);
/// Pause after an attempt. After a rewind it doubles with each that fails.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const TABLES_SHOWN: usize = 32;
/// Stands for the tables of a damaged file. No server has this table, so a comparison of all tables ends the finding.
const UNKNOWN: &str = "some.tables";
/// The limit on failed attempts.
const TRIES_MAX: u32 = 8;
/// A difference must appear in this many comparisons, because concurrent DDL can distort one.
const COMPARISONS_MIN: u32 = 2;
/// How long a voter may take to reach the leader's position. A vote for a candidate waits meanwhile.
const VOTER_PATIENCE: Duration = Duration::from_secs(1);
/// The same for other members, which may be in a distant site.
const NON_VOTER_PATIENCE: Duration = Duration::from_secs(10);
/// A requested comparison is dropped when nobody has asked for its state for this long.
const ABANDONED_AFTER: Duration = Duration::from_secs(10);

/// The comparison that an operator waits for.
struct Requested {
    id: u64,
    asked_at: Instant,
    result: Option<ComparisonState>,
}

/// The comparisons that this node has to make, and those that it serves.
#[derive(Default)]
pub(crate) struct Comparisons {
    waiting: VecDeque<ComparedTables>,
    requested: Option<Requested>,
    tries: u32,
    rounds: u32,
    /// Tables that differed in each comparison so far.
    other: Vec<String>,
    /// The next attempt, unless the term changes before.
    at: Option<(Term, Instant)>,
    running: bool,
    /// Tables that differ, until they compare equal or the node is rebuilt.
    differing: BTreeSet<String>,
    /// The leader computes checksums for another node, one at a time.
    serves: bool,
}

impl Comparisons {
    /// Loads the saved differences. A damaged file keeps the finding, without its tables.
    pub(crate) fn new(saved: Option<Vec<u8>>) -> Comparisons {
        let parse =
            |text: Vec<u8>| serde_json::from_slice(&text).unwrap_or_else(|_| [UNKNOWN.to_owned()].into());
        Comparisons { differing: saved.map(parse).unwrap_or_default(), ..Comparisons::default() }
    }

    /// Returns the names of the tables that differ.
    pub(crate) fn differing(&self) -> &BTreeSet<String> {
        &self.differing
    }

    /// The warning about tables that differ.
    pub(crate) fn warning(&self, cx: &Context) -> Option<String> {
        let tables: Vec<_> = self.differing.iter().map(String::as_str).collect();
        if tables.is_empty() {
            return None;
        }
        if !cx.leads() {
            return Some(differ(cx.core.id(), &tables));
        }
        Some(format!(
            "this node leads, and had different rows than the former primary in {}. Run xenoncli cluster compare, and \
             rebuild the replicas that differ",
            brief_list(tables, TABLES_SHOWN)
        ))
    }

    /// Keeps a working primary from handing over to this node. Without a leader it may lead, because the primary may
    /// be the one whose rows are wrong, and then all replicas differ.
    pub(crate) fn unfit_reason(&self, hears_leader: bool) -> Option<String> {
        (hears_leader && !self.differing.is_empty()).then(|| "its rows differ from the primary's".to_owned())
    }

    /// Clears all state after a rebuild has replaced the data.
    pub(crate) fn forget(&mut self, out: &mut Out) {
        self.waiting.clear();
        self.set_differing(out, BTreeSet::new());
        self.requested = None;
        self.next_one();
    }

    /// Ends the leader's finding after a comparison of all tables. The leader never compares its own.
    pub(crate) fn on_replicas_equal(&mut self, cx: &Context, out: &mut Out) {
        if cx.leads() {
            self.set_differing(out, BTreeSet::new());
        }
    }

    fn record(&mut self, out: &mut Out, comparison: &Comparison) {
        let unchanged = self.differing.iter().filter(|table| !comparison.same.contains(table));
        self.set_differing(out, unchanged.chain(&comparison.other).cloned().collect());
    }

    fn set_differing(&mut self, out: &mut Out, tables: BTreeSet<String>) {
        if tables == self.differing {
            return;
        }
        let write = match serde_json::to_vec(&tables) {
            Ok(text) if !tables.is_empty() => StateWrite::new(StateFile::DifferingTables, text).awaited(),
            _ => StateWrite::removed(StateFile::DifferingTables),
        };
        out.act(Action::WriteState(write));
        self.differing = tables;
    }

    /// Asks for a comparison, after a successful rewind.
    pub(crate) fn want(&mut self, quarantine: PathBuf) {
        self.waiting.truncate(WAITING_MAX - 1);
        self.waiting.push_back(ComparedTables::Rewound(quarantine));
    }

    /// Begins an operator's comparison, or reports its state.
    pub(crate) fn on_request(
        &mut self,
        cx: &Context,
        id: u64,
        tables: Vec<(String, String)>,
        locked: bool,
    ) -> Reply {
        if tables.len() > COMPARED_TABLES_MAX {
            let what = format!("a comparison covers at most {COMPARED_TABLES_MAX} tables");
            return Reply::refused(what, "name fewer tables");
        }
        let state = match &mut self.requested {
            Some(requested) if requested.id == id => {
                requested.asked_at = cx.now;
                let progress = if self.running { ComparisonState::Running } else { ComparisonState::Waiting };
                requested.result.clone().unwrap_or(progress)
            }
            _ if self.waiting.is_empty() && !self.running => {
                let tables =
                    if locked { ComparedTables::Locked(tables) } else { ComparedTables::Requested(tables) };
                self.waiting.push_back(tables);
                self.requested = Some(Requested { id, asked_at: cx.now, result: None });
                ComparisonState::Waiting
            }
            _ => ComparisonState::Waiting,
        };
        Reply::Ok(Response::Comparison { state })
    }

    fn is_requested(&self) -> bool {
        matches!(self.waiting.front(), Some(ComparedTables::Requested(_) | ComparedTables::Locked(_)))
    }

    pub(crate) fn is_running(&self) -> bool {
        self.running
    }

    pub(crate) fn on_served(&mut self) {
        self.serves = false;
    }

    fn next_one(&mut self) {
        self.waiting.pop_front();
        (self.tries, self.rounds, self.at) = (0, 0, None);
        self.other.clear();
    }

    /// Returns whether to compare again. Otherwise `result` is final.
    fn needs_retry(&mut self, result: &mut Result<Comparison, HostError>) -> bool {
        let Ok(it) = result else {
            self.tries += 1;
            return self.tries < TRIES_MAX;
        };
        if it.inexact && !it.other.is_empty() {
            self.tries += 1;
            let why = "it differed, but the primary was committing during every attempt";
            it.left_out.extend(it.other.drain(..).map(|table| format!("{table} ({why})")));
            return self.tries < TRIES_MAX;
        }
        if self.rounds > 0 {
            let (both, one): (Vec<_>, Vec<_>) =
                it.other.drain(..).partition(|table| self.other.contains(table));
            it.other = both;
            it.left_out
                .extend(one.iter().map(|table| format!("{table} (it differed in one comparison of two)")));
        }
        self.rounds += 1;
        self.other.clone_from(&it.other);
        !it.other.is_empty() && self.rounds < COMPARISONS_MIN
    }

    pub(crate) fn check(&mut self, cx: &Context, out: &mut Out) {
        let is_abandoned = self.requested.as_ref().is_none_or(|it| cx.now - it.asked_at > ABANDONED_AFTER);
        if self.is_requested() && is_abandoned && !self.running {
            self.requested = None;
            self.next_one();
        }
        let Some(tables) = self.waiting.front().filter(|_| !cx.server.until.is_applier_held()) else {
            return;
        };
        let is_voter = cx.core.config().is_some_and(|config| config.is_voter(cx.core.id()));
        let lag_us = cx.server.replication().and_then(|replication| replication.lag_us);
        let Some(patience) = patience(is_voter, lag_us) else { return };
        let open = cx.core.followed().filter(|(_, leader)| leader.open);
        let (Some((leader, _)), Some(config)) = (open, cx.core.config()) else { return };
        let is_replica = matches!(cx.core.state(), State::Follower | State::Idle | State::Learner);
        let follows = is_replica && cx.server.is_running();
        let now = cx.now;
        if !follows || self.running {
            return;
        }
        let term = cx.core.record().term;
        self.at.take_if(|(of, _)| *of != term);
        let delay = if self.is_requested() { Duration::ZERO } else { STABLE_LEADER_DELAY };
        let (_, at) = *self.at.get_or_insert((term, now + delay));
        if now < at {
            return;
        }
        out.act(Action::CompareTables {
            leader: leader.clone(),
            cluster: config.cluster,
            tables: tables.clone(),
            patience,
        });
        self.running = true;
    }

    pub(crate) fn on_compared(
        &mut self,
        cx: &Context,
        out: &mut Out,
        mut result: Result<Comparison, HostError>,
    ) {
        self.running = false;
        if self.waiting.is_empty() {
            return;
        }
        if self.needs_retry(&mut result) {
            let doublings = if self.is_requested() { 0 } else { self.tries };
            let again = cx.now + RETRY_INTERVAL * 2_u32.saturating_pow(doublings);
            self.at = self.at.map(|(term, _)| (term, again));
            return;
        }
        let is_requested = self.is_requested();
        self.next_one();
        if let Ok(comparison) = &result {
            self.record(out, comparison);
        }
        if let Some(requested) = self.requested.as_mut().filter(|_| is_requested) {
            requested.result = Some(
                result.map_or_else(|error| ComparisonState::Failed(error.into()), ComparisonState::Done),
            );
            return;
        }
        match result {
            Ok(comparison) => Self::report_after_rewind(cx.core.id(), out, &comparison),
            Err(why) => {
                let text = format!("tables not compared with the leader's after the rewind: {why}");
                out.log(EventKind::Mysqld, text);
            }
        }
    }

    fn report_after_rewind(me: &NodeId, out: &mut Out, comparison: &Comparison) {
        let Comparison { same, other, left_out, inexact: _ } = comparison;
        if !left_out.is_empty() {
            let text =
                format!("tables not compared with the leader's after the rewind: {}", left_out.join(", "));
            out.log(EventKind::Mysqld, text);
        }
        if !same.is_empty() {
            let what = format!(
                "tables that the dropped transactions had touched are the same on {} and on the leader: {}",
                me,
                same.join(", ")
            );
            out.log(EventKind::Mysqld, what.clone());
            out.queue_follow_up(FollowUp { what, ..FollowUp::default() });
        }
        if !other.is_empty() {
            let what = differ(me, other);
            out.log_warning(what.clone());
            out.queue_follow_up(FollowUp { what, decide: true, ..FollowUp::default() });
        }
    }

    /// Whether checksums may be computed for another node, as the leader.
    pub(crate) fn serve(&mut self, core: &Election) -> Result<(), StreamRefusal> {
        if !core.is_open_leader() {
            return Err(StreamRefusal::NotPrimary);
        }
        if std::mem::replace(&mut self.serves, true) {
            return Err(StreamRefusal::Comparing);
        }
        Ok(())
    }
}

/// Returns how long the replica may take to reach the leader's position, or `None` while it lags too much for that.
pub(crate) fn patience(is_voter: bool, lag_us: Option<u64>) -> Option<Duration> {
    let patience = if is_voter { VOTER_PATIENCE } else { NON_VOTER_PATIENCE };
    // The other half is for the round trips to the leader, and for its snapshot.
    (Duration::from_micros(lag_us?) < patience / 2).then_some(patience)
}

fn differ(node: &NodeId, tables: &[impl Borrow<str>]) -> String {
    format!(
        "{node} has different rows than the leader in {}, though both have the same transactions: rebuild it \
         (xenoncli rebuild {node})",
        brief_list(tables.iter().map(Borrow::borrow), TABLES_SHOWN)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compared(same: &[&str], other: &[&str], inexact: bool) -> Result<Comparison, HostError> {
        let names = |list: &[&str]| list.iter().map(|name| (*name).to_owned()).collect();
        Ok(Comparison { same: names(same), other: names(other), left_out: Vec::new(), inexact })
    }

    /// Records a result, and returns the state of the next agent.
    fn restart_after(it: &mut Comparisons, same: &[&str], other: &[&str]) -> Comparisons {
        let mut out = Out::new(Instant::now(), 0);
        it.record(&mut out, &compared(same, other, false).unwrap());
        let Some(Action::WriteState(write)) = out.next_action() else { panic!("nothing was saved") };
        Comparisons::new(write.text)
    }

    #[test]
    fn a_difference_survives_restarts_until_its_table_compares_equal() {
        let mut it = restart_after(&mut Comparisons::default(), &["d.c"], &["d.a", "d.b"]);
        assert!(it.unfit_reason(true).is_some());
        let mut it = restart_after(&mut it, &["d.a"], &[]);
        assert_eq!(Vec::from_iter(it.differing()), ["d.b"]);
        assert_eq!(restart_after(&mut it, &["d.b"], &[]).unfit_reason(true), None);
        assert!(Comparisons::new(Some(b"[\"d.".to_vec())).unfit_reason(true).is_some(), "a damaged file");
    }

    #[test]
    fn a_distant_standby_is_compared_and_a_lagging_voter_is_not() {
        let table = [
            (true, Some(0), Some(VOTER_PATIENCE)),
            (true, Some(300_000), Some(VOTER_PATIENCE)),
            (true, Some(2_000_000), None),
            (false, Some(2_000_000), Some(NON_VOTER_PATIENCE)),
            (false, Some(60_000_000), None),
            (false, None, None),
        ];
        for (is_voter, lag_us, expected) in table {
            assert_eq!(patience(is_voter, lag_us), expected, "{is_voter}, {lag_us:?}");
        }
    }

    #[test]
    fn reports_only_repeated_differences() {
        let mut it = Comparisons::default();
        assert!(it.needs_retry(&mut compared(&["c"], &["a", "b"], false)));
        let mut second = compared(&["a"], &["b", "c"], false);
        assert!(!it.needs_retry(&mut second));
        let mut expected = compared(&["a"], &["b"], false).unwrap();
        expected.left_out.push("c (it differed in one comparison of two)".to_owned());
        assert_eq!(second, Ok(expected));

        it.next_one();
        assert!(it.needs_retry(&mut compared(&[], &["a"], false)));
        let mut second = compared(&["a"], &[], false);
        assert!(!it.needs_retry(&mut second));
        assert_eq!(second, compared(&["a"], &[], false), "it began again");
    }

    #[test]
    fn ignores_difference_during_commit() {
        let mut it = Comparisons::default();
        for _ in 1..TRIES_MAX {
            assert!(it.needs_retry(&mut compared(&[], &["a"], true)));
        }
        let mut last = compared(&[], &["a"], true);
        assert!(!it.needs_retry(&mut last));
        assert!(
            last.is_ok_and(|it| it.other.is_empty() && it.left_out[0].starts_with("a (it differed, but"))
        );
        it.next_one();
        assert!(!it.needs_retry(&mut compared(&["a"], &[], true)), "but the same rows are the same");
    }
}
