//! Clusters with two sites, whose votes move (G2) or whose active site is lost (G4, G5).

use super::generate::of_size;
use super::{Entry, Fault, Schedule, Traffic};
use crate::rng::Rng;

/// The time that a cluster usually needs to sort its members into the sites.
const FORMATION_MS: u64 = 12_000;
/// The share of runs in which the active site is lost.
const DISASTER_PERCENT: u64 = 30;
/// The share of disasters in which the secret changes while the active site is down.
const ROTATION_PERCENT: u64 = 40;
/// The earlier faults last for up to 12 s, and their repairs take some more.
const CALM_MS: u64 = 45_000;

/// Generates ordinary faults, and adds switchovers or a disaster.
pub(super) fn schedule(seed: u64, rng: &mut Rng) -> Schedule {
    let east = [3, 3, 3, 3, 2, 1][rng.index(6)];
    let west = [3, 3, 3, 2, 2, 1][rng.index(6)];
    let base = of_size(seed, east + west, rng);
    let mut schedule = Schedule { standby: west, spares: 0, witness: false, idle: false, ..base };
    schedule.entries.iter_mut().for_each(|entry| entry.at_ms += FORMATION_MS);
    schedule.length_ms += FORMATION_MS;
    if rng.percent(DISASTER_PERCENT) {
        add_disaster(&mut schedule, east, rng);
    } else {
        add_switchovers(&mut schedule, east, rng);
    }
    schedule.entries.sort_by_key(|entry| entry.at_ms);
    schedule
}

fn cut_link(east: usize, for_ms: u64) -> Fault {
    Fault::Split { group: (1 << east) - 1, traffic: Traffic::All, for_ms }
}

/// The first switchover goes to `west`. A cut link, a crash or the opposite request may meet it at any step.
fn add_switchovers(schedule: &mut Schedule, east: usize, rng: &mut Rng) {
    let mut at_ms = rng.between(FORMATION_MS, FORMATION_MS + 4_000);
    for turn in 0..rng.between(1, 3) {
        let node = if turn % 2 == 0 { east } else { 0 };
        schedule.entries.push(Entry { at_ms, fault: Fault::SwitchSite { node } });
        let fault = match rng.below(3) {
            0 => cut_link(east, rng.between(200, 8_000)),
            1 => Fault::PowerLoss { node: rng.index(schedule.nodes), for_ms: rng.between(200, 8_000) },
            _ => Fault::ServerKill { node: rng.index(schedule.nodes) },
        };
        schedule.entries.push(Entry { at_ms: at_ms + rng.below(10_000), fault });
        at_ms += rng.between(500, 15_000);
    }
    schedule.length_ms = schedule.length_ms.max(at_ms);
}

/// `east` loses power and the link, `west` is promoted, and `east` restarts behind the cut.
fn add_disaster(schedule: &mut Schedule, east: usize, rng: &mut Rng) {
    // G5 needs a standby site that is complete, and has learned of its promotion.
    schedule.entries.retain(|entry| !matches!(entry.fault, Fault::Remove { .. } | Fault::Disable { .. }));
    let at_ms = schedule.length_ms + CALM_MS;
    let length_ms = 45_000;
    schedule.entries.push(Entry { at_ms: at_ms - rng.below(1_500), fault: cut_link(east, length_ms) });
    for node in 0..east {
        schedule
            .entries
            .push(Entry { at_ms, fault: Fault::PowerLoss { node, for_ms: rng.between(15_000, 25_000) } });
    }
    schedule.entries.push(Entry { at_ms: at_ms + 4_000, fault: Fault::Promote { node: east } });
    let fault = Fault::ServerKill { node: east + rng.index(schedule.standby) };
    schedule.entries.push(Entry { at_ms: at_ms + rng.between(8_000, 12_000), fault });
    if rng.percent(ROTATION_PERCENT) {
        schedule.entries.push(Entry { at_ms: at_ms + 14_000, fault: Fault::ChangeSecret });
    }
    schedule.length_ms = at_ms + length_ms;
}
