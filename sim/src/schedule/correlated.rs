//! Faults that hit several or all nodes at once, and hosts that stay down afterwards. Each node gets an entry of its
//! own, so shrinking shows which nodes matter.

use super::{Entry, Fault, Schedule};
use crate::rng::Rng;

/// The random stream of these faults.
const STREAM: u64 = 7;
/// The share of schedules with a correlated fault.
const CORRELATED_PERCENT: u64 = 25;
/// The share of the other schedules in which hosts stay down.
const LOSS_PERCENT: u64 = 15;
/// The cluster usually serves by this time.
const EARLIEST_MS: u64 = 6_000;

/// Adds such faults to some schedules.
pub(super) fn add(schedule: &mut Schedule) {
    let mut rng = Rng::of(schedule.seed, STREAM);
    let at_ms = rng.between(EARLIEST_MS, schedule.length_ms);
    let is_correlated = rng.percent(CORRELATED_PERCENT);
    if is_correlated {
        hit_many(schedule, at_ms, &mut rng);
    }
    if rng.percent(if is_correlated { 60 } else { LOSS_PERCENT }) {
        let within_ms = if rng.percent(50) { 500 } else { 8_000 };
        lose_minority(schedule, at_ms + rng.below(within_ms), &mut rng);
    }
    schedule.entries.sort_by_key(|entry| entry.at_ms);
    let last_ms = schedule.entries.last().map_or(0, |entry| entry.at_ms);
    schedule.length_ms = schedule.length_ms.max(last_ms);
}

fn hit_many(schedule: &mut Schedule, at_ms: u64, rng: &mut Rng) {
    let kind = rng.below(7);
    let spared = rng.percent(30).then(|| rng.index(schedule.nodes));
    for node in (0..schedule.nodes).filter(|node| Some(*node) != spared) {
        let for_ms = rng.between(500, 6_000);
        let fault = match kind {
            0 => Fault::PowerLoss { node, for_ms },
            1 => {
                schedule.entries.push(Entry { at_ms: 0, fault: Fault::RelaxSync { node } });
                Fault::PowerLoss { node, for_ms }
            }
            2 => Fault::ServerKill { node },
            3 => Fault::Flush { node },
            4 => Fault::SkipErrors { node, for_ms },
            // Such a row outlasts the other faults.
            5 => Fault::ApplierBroken { node, for_ms: for_ms * 1_000 },
            _ => Fault::ErrantWrite { node },
        };
        schedule.entries.push(Entry { at_ms: at_ms + rng.below(50), fault });
    }
}

fn lose_minority(schedule: &mut Schedule, at_ms: u64, rng: &mut Rng) {
    for number in 0..schedule.nodes.saturating_sub(1) / 2 {
        let fault = match number == 0 && rng.percent(70) {
            true => Fault::LeaderLost,
            false => Fault::HostLost { node: rng.index(schedule.nodes) },
        };
        schedule.entries.push(Entry { at_ms, fault });
    }
}
