//! I17: any number of hosts is lost for good. The survivors may lag, be delayed, restart, or differ in their secrets.

use super::generate::of_size;
use super::{Entry, Fault, Schedule, Traffic};
use crate::rng::Rng;

/// The cluster has usually formed, and has sorted its members into the sites, by this time.
const FORMED_MS: u64 = 14_000;
/// The hosts are lost between these times.
const LOSS_MS: (u64, u64) = (20_000, 24_000);
/// The faults end this long after the loss.
const AFTERMATH_MS: u64 = 8_000;

/// Generates a disaster. Half of the clusters have two sites, and all of them if `needs_sites` is set.
pub(super) fn schedule(seed: u64, needs_sites: bool, rng: &mut Rng) -> Schedule {
    let has_sites = rng.percent(50) || needs_sites;
    let east = if has_sites { [3, 3, 3, 2, 1][rng.index(5)] } else { [3, 3, 3, 5, 5, 4, 2][rng.index(7)] };
    let standby = if has_sites { [3, 3, 2, 1][rng.index(4)] } else { 0 };
    let base = of_size(seed, east + standby, rng);
    let loss_ms = rng.between(LOSS_MS.0, LOSS_MS.1);
    let mut schedule = Schedule {
        standby,
        spares: if has_sites { 0 } else { base.spares },
        witness: base.witness && !has_sites,
        disaster: true,
        length_ms: loss_ms + AFTERMATH_MS,
        entries: Vec::new(),
        ..base
    };
    if schedule.spares > 0 {
        schedule.entries.push(Entry { at_ms: FORMED_MS / 2, fault: Fault::Add { node: schedule.nodes } });
    }
    add_delays(&mut schedule, east, rng);
    for _ in 0..rng.below(4) {
        let fault = prelude(&schedule, east, rng);
        schedule.entries.push(Entry { at_ms: loss_ms - rng.below(5_000), fault });
    }
    add_losses(&mut schedule, east, loss_ms, rng);
    schedule.entries.sort_by_key(|entry| entry.at_ms);
    schedule
}

/// Delays no replica, some of them, or all of the standby site or cluster.
fn add_delays(schedule: &mut Schedule, east: usize, rng: &mut Rng) {
    let percent = [0, 0, 40, 100][rng.index(4)];
    let first = if schedule.standby > 0 { east } else { 0 };
    for node in first..schedule.nodes + schedule.spares {
        if rng.percent(percent) {
            schedule.entries.push(Entry { at_ms: FORMED_MS, fault: Fault::DelayReplica { node } });
        }
    }
}

/// Returns an event that leaves the nodes in different states at the time of the loss.
fn prelude(schedule: &Schedule, east: usize, rng: &mut Rng) -> Fault {
    let count = schedule.nodes + schedule.spares;
    let node = rng.index(count);
    let for_ms = rng.between(2_000, 8_000);
    match rng.below(10) {
        0 | 1 if schedule.standby > 0 => {
            Fault::Split { group: (1 << east) - 1, traffic: Traffic::Servers, for_ms }
        }
        2 if schedule.standby > 0 => Fault::SwitchSite { node: east },
        0..=3 => Fault::Split { group: 1 << node, traffic: Traffic::Servers, for_ms },
        4 => Fault::ErrantWrite { node },
        5 => Fault::ApplierBroken { node, for_ms: for_ms * 1_000 },
        6 => Fault::ServerKill { node },
        7 => Fault::Maintenance { node, for_ms: 600_000 },
        8 => Fault::Prefer { node, priority: 0 },
        _ => Fault::Flush { node },
    }
}

/// Loses hosts, restarts some of the others, and may change the secret while those are down.
fn add_losses(schedule: &mut Schedule, east: usize, loss_ms: u64, rng: &mut Rng) {
    let east_percent = [40, 70, 100][rng.index(3)];
    let restart_percent = [0, 40, 100][rng.index(3)];
    let count = schedule.nodes + schedule.spares;
    let spared = if east_percent == 100 && schedule.standby > 0 { east } else { rng.index(count) };
    for node in 0..count {
        let percent = if node < east { east_percent } else { 25 };
        let fault = if rng.percent(percent) && node != spared {
            Fault::HostLost { node }
        } else if rng.percent(restart_percent) {
            Fault::PowerLoss { node, for_ms: rng.between(2_000, 6_000) }
        } else {
            continue;
        };
        schedule.entries.push(Entry { at_ms: loss_ms + rng.below(50), fault });
    }
    if rng.percent(30) {
        schedule.entries.push(Entry { at_ms: loss_ms + 1_000, fault: Fault::ChangeSecret });
    }
}
