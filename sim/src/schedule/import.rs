//! Clusters that begin with the cutover of an import, and may revert it (M1 to M6).

use super::generate::of_size;
use super::{Entry, Fault, Schedule};
use crate::rng::Rng;

const REVERT_PERCENT: u64 = 70;

/// Generates crashes and network faults, and aims one more at each step of the import.
pub(super) fn schedule(seed: u64, rng: &mut Rng) -> Schedule {
    let nodes = [3, 3, 3, 2, 5][rng.index(5)];
    let mut schedule = Schedule { spares: 0, witness: false, idle: false, ..of_size(seed, nodes, rng) };
    schedule.entries.retain(|entry| applies(entry.fault, nodes));
    let cutover_ms = rng.between(2_000, 5_000);
    add_step(&mut schedule, cutover_ms, Fault::CutOver, rng);
    if rng.percent(REVERT_PERCENT) {
        add_step(&mut schedule, cutover_ms + rng.between(1_000, 12_000), Fault::Revert, rng);
    }
    schedule.entries.sort_by_key(|entry| entry.at_ms);
    schedule
}

/// Leaves out the faults that make a server differ from the source, for which an operator imports again.
fn applies(fault: Fault, nodes: usize) -> bool {
    use Fault as F;
    let is_crash = matches!(
        fault,
        F::AgentKill { .. }
            | F::AgentRestart { .. }
            | F::AgentKillAtSave { .. }
            | F::AgentHang { .. }
            | F::ServerKill { .. }
            | F::ServerHang { .. }
            | F::PowerLoss { .. }
    );
    let is_network = matches!(
        fault,
        F::Cut { .. } | F::Split { .. } | F::Loss { .. } | F::Delay { .. } | F::Repeat { .. }
    );
    let is_other = matches!(
        fault,
        F::SavesFail { .. } | F::SavesStall { .. } | F::HandOver { .. } | F::Switchover { .. }
    );
    let names_spare =
        fault.node().is_some_and(|node| node >= nodes) || matches!(fault, F::Cut { to, .. } if to >= nodes);
    (is_crash || is_network || is_other) && !names_spare
}

fn add_step(schedule: &mut Schedule, at_ms: u64, step: Fault, rng: &mut Rng) {
    let node = if rng.percent(50) { 0 } else { rng.index(schedule.nodes) };
    let for_ms = rng.between(200, 6_000);
    let fault = match rng.below(3) {
        0 => Fault::AgentKillAtSave { node, landed: rng.percent(50), for_ms },
        1 => Fault::AgentKill { node, for_ms },
        _ => Fault::PowerLoss { node, for_ms },
    };
    schedule.entries.push(Entry { at_ms, fault: step });
    schedule.entries.push(Entry { at_ms: at_ms + rng.below(800), fault });
    schedule.length_ms = schedule.length_ms.max(at_ms + 2_000);
}
