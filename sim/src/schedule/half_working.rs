//! Servers that run and that others cannot use (L6, L7), and logs that do not continue (S3).

use super::{Entry, Fault, Schedule, Traffic};
use crate::rng::Rng;

/// The random stream of these choices.
const STREAM: u64 = 43;
const UNUSABLE_PERCENT: u64 = 15;
const LOST_LOGS_PERCENT: u64 = 15;
/// The share of schedules that are replaced by a long one with lasting faults.
const LASTING_PERCENT: u64 = 6;
/// The cluster usually serves by this time.
const SERVING_MS: u64 = 8_000;

/// Adds such faults to some schedules.
pub(super) fn add(schedule: &mut Schedule) {
    let mut rng = Rng::of(schedule.seed, STREAM);
    if rng.percent(UNUSABLE_PERCENT) {
        add_unusable_server(schedule, &mut rng);
    }
    if rng.percent(LOST_LOGS_PERCENT) {
        add_lost_logs(schedule, &mut rng);
    }
    if rng.percent(LASTING_PERCENT) {
        replace_by_lasting_faults(schedule, &mut rng);
    }
    schedule.entries.sort_by_key(|entry| entry.at_ms);
}

fn unusable(node: usize, for_ms: u64, rng: &mut Rng) -> Fault {
    match rng.below(10) {
        0..4 => Fault::PortClosed { node, for_ms },
        4..6 => Fault::ThreadsExhausted { node, for_ms },
        6 => Fault::ConnectionsFull { node, for_ms },
        _ => Fault::Overload { node, for_ms },
    }
}

/// The node is often given the highest priority afterwards.
fn add_unusable_server(schedule: &mut Schedule, rng: &mut Rng) {
    let node = rng.index(schedule.nodes);
    let at_ms = rng.between(3_000, schedule.length_ms / 2);
    let for_ms = rng.between(2_000, 20_000);
    schedule.entries.push(Entry { at_ms, fault: unusable(node, for_ms, rng) });
    if rng.percent(50) {
        let at_ms = rng.between(at_ms, schedule.length_ms);
        schedule.entries.push(Entry { at_ms, fault: Fault::Prefer { node, priority: 10 } });
    }
}

/// The primary often fails at the same moment, so that the election depends on this node.
fn add_lost_logs(schedule: &mut Schedule, rng: &mut Rng) {
    let node = rng.index(schedule.nodes);
    let at_ms = rng.between(4_000, schedule.length_ms);
    let for_ms = rng.between(100, 4_000);
    let age_ms = if rng.percent(70) { for_ms } else { 25_000 };
    let (fault, hits_ms) = match rng.below(3) {
        0 => (Fault::RenameHost { node, for_ms }, at_ms),
        1 => (Fault::RollBack { node, for_ms: age_ms }, at_ms + age_ms),
        _ => (Fault::ResetBinlog { node }, at_ms),
    };
    schedule.entries.push(Entry { at_ms, fault });
    let then_ms = hits_ms + rng.below(1_500);
    if rng.percent(50) {
        let fault = Fault::PowerLoss { node: rng.index(schedule.nodes), for_ms: rng.between(500, 8_000) };
        schedule.entries.push(Entry { at_ms: then_ms, fault });
    }
    schedule.length_ms = schedule.length_ms.max(then_ms + 1);
}

/// Short schedules end before the agents have judged a fault, or have repeated their response to it (I11, I12).
fn replace_by_lasting_faults(schedule: &mut Schedule, rng: &mut Rng) {
    let nodes = schedule.nodes;
    let for_ms = rng.between(45_000, 90_000);
    schedule.length_ms = for_ms;
    schedule.entries.clear();
    for _ in 0..rng.between(1, 2) {
        let node = rng.index(nodes);
        let other = rng.index(nodes);
        let fault = match rng.below(14) {
            0 => Fault::Cut { from: node, to: other, traffic: Traffic::Agents, for_ms },
            1 => Fault::Cut { from: node, to: other, traffic: Traffic::Servers, for_ms },
            2 => Fault::AgentDenied { node, for_ms },
            3 => Fault::DiskFull { node, for_ms },
            4 => Fault::SavesFail { node, for_ms },
            _ => unusable(node, for_ms, rng),
        };
        schedule.entries.push(Entry { at_ms: SERVING_MS + rng.below(4_000), fault });
    }
    for _ in 0..rng.below(4) {
        let node = rng.index(nodes);
        let fault = match rng.below(4) {
            0 => Fault::AgentRestart { node, for_ms: 100 },
            1 => Fault::Maintenance { node, for_ms: rng.between(2_000, 20_000) },
            _ => Fault::Prefer { node, priority: [0, 2, 5, 10][rng.index(4)] },
        };
        schedule.entries.push(Entry { at_ms: rng.between(SERVING_MS, for_ms - 20_000), fault });
    }
}
