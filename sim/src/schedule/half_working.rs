//! Servers that run, and that others cannot use (L6, L7).

use super::{Entry, Fault, Schedule};
use crate::rng::Rng;

/// The random stream of these choices.
const STREAM: u64 = 43;
const SCHEDULES_PERCENT: u64 = 15;

/// Adds such a fault to some schedules, often on a node that is then given the highest priority.
pub(super) fn add(schedule: &mut Schedule) {
    let mut rng = Rng::of(schedule.seed, STREAM);
    if !rng.percent(SCHEDULES_PERCENT) {
        return;
    }
    let node = rng.index(schedule.nodes);
    let at_ms = rng.between(3_000, schedule.length_ms / 2);
    let for_ms = rng.between(2_000, 20_000);
    let fault =
        if rng.percent(60) { Fault::PortClosed { node, for_ms } } else { Fault::Overload { node, for_ms } };
    schedule.entries.push(Entry { at_ms, fault });
    if rng.percent(50) {
        let at_ms = rng.between(at_ms, schedule.length_ms);
        schedule.entries.push(Entry { at_ms, fault: Fault::Prefer { node, priority: 10 } });
    }
    schedule.entries.sort_by_key(|entry| entry.at_ms);
}
