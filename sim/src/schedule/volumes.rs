//! Clusters that form themselves (C7), and then lose volumes (S4).

use super::{Entry, Fault, Schedule};
use crate::rng::Rng;

/// The random stream of these choices.
const STREAM: u64 = 12;
/// The share of clusters that form themselves.
const LISTED_PERCENT: u64 = 15;
/// The time that such a cluster usually needs to give all nodes their vote.
const FORMATION_MS: u64 = 8_000;

/// Turns some schedules into such a run.
pub(super) fn add(schedule: &mut Schedule) {
    let mut rng = Rng::of(schedule.seed, STREAM);
    schedule.listed = rng.percent(LISTED_PERCENT);
    if !schedule.listed {
        return;
    }
    // In the other runs, the early faults hit the formation.
    if rng.percent(50) {
        schedule.entries.iter_mut().for_each(|entry| entry.at_ms += FORMATION_MS);
    }
    schedule.length_ms += FORMATION_MS;
    let mut at_ms = rng.between(FORMATION_MS / 2, schedule.length_ms);
    for _ in 0..rng.below(4) {
        let (node, for_ms) = (rng.index(schedule.nodes), rng.skewed(1, 6_000));
        schedule.entries.push(Entry { at_ms, fault: Fault::VolumeLoss { node, for_ms } });
        schedule.length_ms = schedule.length_ms.max(at_ms + for_ms);
        let within_ms = if rng.percent(50) { 100 } else { 8_000 };
        at_ms += rng.below(within_ms);
    }
    schedule.entries.sort_by_key(|entry| entry.at_ms);
}
