//! Finds second writers: two servers must never acknowledge in overlapping terms (I3).

use crate::checker::{EXAMPLES_MAX, Violation};
use crate::history::{Attempt, History};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// An old primary's OK may follow the new primary's first by this much, because the client can reorder replies.
const REORDER_TOLERANCE: Duration = Duration::from_millis(20);
/// Minimum time for a switchover and a switch back.
const SWITCH_BACK_MIN: Duration = Duration::from_millis(60);

/// A period in which a partition or a suspended server delayed a node's replies.
///
/// An OK in flight arrives after healing, long after the new primary's first OK. It is no evidence of split brain if
/// its insert was sent before the fault. The checker still requires the row to exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delay {
    /// The node, counted from 0.
    pub node: usize,
    /// The time by which the fault was certainly in effect.
    pub from: Instant,
    /// The time at which the fault was healed.
    pub until: Instant,
}

impl Delay {
    fn explains(&self, attempt: &Attempt) -> bool {
        attempt.node == self.node && attempt.start <= self.from && attempt.end >= self.until
    }
}

/// Reports OKs from a replaced primary, and OKs that alternate between two nodes.
pub(crate) fn second_writers(
    history: &History,
    delays: &[Delay],
    name: impl Fn(usize) -> String,
) -> Vec<Violation> {
    let mut violations = Vec::new();
    let mut current: Option<&Attempt> = None;
    // For each former primary: the times of its last OK and of its successor's first.
    let mut former: BTreeMap<usize, (Instant, Instant)> = BTreeMap::new();
    for attempt in history.acknowledged() {
        let Some(last) = current.replace(attempt).filter(|last| last.node != attempt.node) else { continue };
        let row = format!("row {}/{}", history.client, attempt.seq);
        if let Some((own, others)) = former.get(&attempt.node).copied() {
            let late = attempt.end.saturating_duration_since(others);
            if attempt.start < others {
                // The insert predates the change of primary, so this node has not been elected again.
                current = Some(last);
                if late > REORDER_TOLERANCE && !delays.iter().any(|delay| delay.explains(attempt)) {
                    violations.push(Violation(format!(
                        "{} acknowledged {row} {} ms after {} had acknowledged its first",
                        name(attempt.node),
                        late.as_millis(),
                        name(last.node)
                    )));
                }
                continue;
            }
            if attempt.start.saturating_duration_since(own) < SWITCH_BACK_MIN {
                violations.push(Violation(format!(
                    "{} and {} acknowledged rows in turn, the last of them {row}",
                    name(last.node),
                    name(attempt.node)
                )));
            }
        }
        former.insert(last.node, (last.end, attempt.end));
    }
    violations.truncate(EXAMPLES_MAX);
    violations
}

/// Returns a lower bound on the number of successive primaries: the length of a chain of OKs in which each insert went
/// to another node and was sent after the previous OK.
pub(crate) fn turns(histories: &[&History]) -> u64 {
    let mut acknowledged: Vec<&Attempt> =
        histories.iter().flat_map(|history| history.acknowledged()).collect();
    acknowledged.sort_by_key(|attempt| attempt.end);
    let mut turns = 0;
    let mut last: Option<&Attempt> = None;
    // Taking the earliest OK each time leaves the most time for later links.
    for attempt in acknowledged {
        if last.is_none_or(|last| last.node != attempt.node && attempt.start > last.end) {
            turns += 1;
            last = Some(attempt);
        }
    }
    turns
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Outcome;

    fn name(index: usize) -> String {
        format!("node{}", index + 1)
    }

    fn history(attempts: &[(u64, usize, u64, u64, Outcome)]) -> History {
        let zero = Instant::now();
        let at = |ms: u64| zero + Duration::from_millis(ms);
        let attempts = attempts
            .iter()
            .map(|(seq, node, start, end, outcome)| Attempt {
                seq: *seq,
                node: *node,
                start: at(*start),
                end: at(*end),
                outcome: outcome.clone(),
            })
            .collect();
        History { client: 7, attempts }
    }

    #[test]
    fn a_late_ok_of_the_old_primary_is_a_second_writer() {
        let clean = history(&[
            (1, 0, 0, 1, Outcome::Ok),
            (2, 1, 50, 51, Outcome::Ok),
            (3, 1, 60, 61, Outcome::Ok),
            // Handed back.
            (4, 0, 90, 91, Outcome::Ok),
        ]);
        assert_eq!(second_writers(&clean, &[], name), []);
        let late = history(&[
            (1, 0, 0, 1, Outcome::Ok),
            (3, 1, 50, 51, Outcome::Ok),
            (2, 0, 10, 200, Outcome::Ok),
            (4, 1, 210, 211, Outcome::Ok),
        ]);
        let found = second_writers(&late, &[], name);
        assert_eq!(found.len(), 1);
        assert!(found[0].0.starts_with("node1 acknowledged row 7/2 149 ms after"), "{}", found[0]);
    }

    #[test]
    fn two_that_write_in_turn_are_second_writers() {
        // Each insert was sent after the other's OK: two primaries, and no hand-over is that fast.
        let turns: Vec<_> =
            (0..6_u64).map(|n| (n, usize::from(n % 2 == 1), n * 10, n * 10 + 1, Outcome::Ok)).collect();
        assert!(!second_writers(&history(&turns), &[], name).is_empty());
    }

    #[test]
    fn delayed_ok_is_not_a_second_writer() {
        let inserts = history(&[
            (1, 0, 0, 1, Outcome::Ok),
            (3, 1, 50, 51, Outcome::Ok),
            (2, 0, 10, 200, Outcome::Ok),
            (4, 1, 210, 211, Outcome::Ok),
        ]);
        let zero = inserts.attempts[0].start;
        let delay = |node: usize, from: u64, until: u64| Delay {
            node,
            from: zero + Duration::from_millis(from),
            until: zero + Duration::from_millis(until),
        };
        assert_eq!(second_writers(&inserts, &[delay(0, 11, 190)], name), []);
        // A fault does not explain an insert sent after it began, answered before it ended, or on another node.
        for other in [delay(0, 9, 190), delay(0, 11, 210), delay(1, 11, 190)] {
            assert_eq!(second_writers(&inserts, &[other], name).len(), 1);
        }
    }

    #[test]
    fn turns_are_counted_over_all_clients_and_not_where_answers_overlap() {
        let one =
            history(&[(1, 0, 0, 1, Outcome::Ok), (2, 1, 50, 51, Outcome::Ok), (3, 0, 90, 91, Outcome::Ok)]);
        assert_eq!(turns(&[&one]), 3);
        let overlapping = history(&[(1, 0, 0, 30, Outcome::Ok), (2, 1, 20, 40, Outcome::Ok)]);
        assert_eq!(turns(&[&overlapping]), 1);
        let slow =
            history(&[(1, 0, 0, 1, Outcome::Ok), (2, 1, 50, 51, Outcome::Ok), (3, 0, 10, 99, Outcome::Ok)]);
        assert_eq!(turns(&[&slow]), 2, "sent in the first turn, answered late");
        assert_eq!(turns(&[]), 0);
    }
}
