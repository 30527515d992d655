//! An agent that misses a whole failover while its server keeps replicating, and returns during the next one (V9).

use super::{Entry, Fault, Schedule, Traffic};
use crate::rng::Rng;

/// The random stream of these faults.
const STREAM: u64 = 82;
/// The share of clusters with five voters that get them.
const PERCENT: u64 = 25;
/// The share of smaller clusters, which must be safe without V9.
const SMALL_PERCENT: u64 = 5;
/// The node that usually leads the first term.
const PRIMARY: usize = 0;
/// The cluster usually serves by this time.
const EARLIEST_MS: u64 = 6_000;

/// Adds these faults to some schedules.
pub(super) fn add(schedule: &mut Schedule) {
    let mut rng = Rng::of(schedule.seed, STREAM);
    let has_five_voters = schedule.nodes >= 5 && !schedule.mariadb;
    if schedule.nodes < 3 || !rng.percent(if has_five_voters { PERCENT } else { SMALL_PERCENT }) {
        return;
    }
    let at_ms = EARLIEST_MS + rng.below(2_000);
    let node = 1 + rng.index(schedule.nodes - 1);
    let for_ms = rng.between(4_000, 9_000);
    let mut add = |at_ms: u64, fault: Fault| schedule.entries.push(Entry { at_ms, fault });
    let absence = match rng.percent(50) {
        true => Fault::AgentKill { node, for_ms },
        false => Fault::Split { group: 1 << node, traffic: Traffic::Agents, for_ms },
    };
    add(at_ms, absence);
    // Only that node receives the primary's last transactions.
    for to in (1..schedule.nodes).filter(|to| *to != node) {
        add(at_ms, Fault::Cut { from: PRIMARY, to, traffic: Traffic::Servers, for_ms: 1_000 });
    }
    add(at_ms + rng.between(50, 400), Fault::ServerKill { node: PRIMARY });
    if rng.percent(25) {
        // A transaction of the next term conflicts with that tail.
        add(at_ms + 3_000, Fault::ApplierBroken { node, for_ms: 60_000 });
    }
    let return_ms = at_ms + for_ms;
    add(return_ms - rng.below(1_000), Fault::LeaderLost);
    if has_five_voters && rng.percent(50) {
        // The next election then needs the vote of that node.
        add(return_ms, Fault::HostLost { node: PRIMARY });
    }
    schedule.entries.sort_by_key(|entry| entry.at_ms);
    schedule.length_ms = schedule.length_ms.max(return_ms + 3_000);
}
