//! Generates a schedule from a seed. Each seed uses only a few kinds of fault, which explores more than injecting all
//! kinds in every run.

use super::{Constraints, Entry, Fault, Schedule, Traffic};
use crate::rng::Rng;
use std::sync::LazyLock;

/// The random stream of the schedule.
const STREAM: u64 = 1;
/// The stream of the choice between MySQL and MariaDB.
const SERVER_STREAM: u64 = 6;
/// The share of clusters that run MariaDB.
const MARIADB_PERCENT: u64 = 40;
/// The stream of the choice between hosts and containers.
const CONTAINER_STREAM: u64 = 35;
const CONTAINER_PERCENT: u64 = 25;
/// The stream of the choice whether the servers have a table that is not crash-safe.
const MYISAM_STREAM: u64 = 105;
const MYISAM_PERCENT: u64 = 15;

/// Generates one fault for a cluster of the given size.
type Generator = fn(&mut Rng, usize) -> Fault;

/// The kinds of fault, each with a weight.
const KINDS: &[(u64, Generator)] = &[
    (6, |rng, nodes| Fault::AgentKill { node: rng.index(nodes), for_ms: short(rng) }),
    (3, |rng, nodes| Fault::AgentRestart { node: rng.index(nodes), for_ms: short(rng) }),
    (3, |rng, nodes| Fault::AgentKillAtSave {
        node: rng.index(nodes),
        landed: rng.percent(50),
        for_ms: short(rng),
    }),
    (6, |rng, nodes| Fault::AgentHang { node: rng.index(nodes), for_ms: short(rng) }),
    (10, |rng, nodes| Fault::ServerKill { node: rng.index(nodes) }),
    (6, |rng, nodes| Fault::ServerHang { node: rng.index(nodes), for_ms: long(rng) }),
    (4, |rng, nodes| Fault::ServerStop { node: rng.index(nodes) }),
    (6, |rng, nodes| Fault::Flush { node: rng.index(nodes) }),
    (3, |rng, nodes| Fault::ServerSlow { node: rng.index(nodes), for_ms: long(rng) }),
    (4, |rng, nodes| Fault::ApplierSlow { node: rng.index(nodes), for_ms: long(rng) }),
    (6, |rng, nodes| Fault::PowerLoss { node: rng.index(nodes), for_ms: long(rng) }),
    (10, cut),
    (10, split),
    (3, |rng, _| Fault::Loss { percent: rng.between(5, 60), for_ms: long(rng) }),
    (3, |rng, _| Fault::Delay { up_to_ms: rng.between(20, 900), for_ms: long(rng) }),
    (3, |rng, _| Fault::Lag { up_to_ms: rng.between(20, 900), for_ms: long(rng) }),
    (2, |rng, _| Fault::Repeat { percent: rng.between(5, 60), for_ms: long(rng) }),
    (4, |rng, _| Fault::LostAcks { percent: rng.between(10, 100), for_ms: long(rng) }),
    (2, |rng, nodes| Fault::SavesFail { node: rng.index(nodes), for_ms: long(rng) }),
    (2, |rng, nodes| Fault::SavesStall { node: rng.index(nodes), for_ms: long(rng) }),
    (3, |rng, nodes| Fault::DiskFull { node: rng.index(nodes), for_ms: long(rng) }),
    (3, |rng, nodes| Fault::AgentDenied { node: rng.index(nodes), for_ms: long(rng) }),
    (2, |rng, nodes| Fault::ConnectionsFull { node: rng.index(nodes), for_ms: long(rng) }),
    (4, |rng, nodes| Fault::LongStatement { node: rng.index(nodes), for_ms: long(rng) }),
    (2, |rng, nodes| Fault::HugeStatement { node: rng.index(nodes), for_ms: long(rng) }),
    (2, |rng, nodes| Fault::DropRelayLogs { node: rng.index(nodes) }),
    (2, |rng, _| Fault::Pause { for_ms: long(rng) }),
    (3, |rng, nodes| Fault::Maintenance { node: rng.index(nodes), for_ms: long(rng) }),
    (2, |rng, nodes| Fault::Prefer { node: rng.index(nodes), priority: [0, 1, 2, 5][rng.index(4)] }),
    (6, |rng, nodes| Fault::HandOver { target: rng.percent(50).then(|| rng.index(nodes)) }),
    (4, |rng, nodes| Fault::Switchover {
        target: rng.percent(50).then(|| rng.index(nodes)),
        in_ms: if rng.percent(50) { 0 } else { long(rng) },
    }),
    (3, |rng, nodes| Fault::Rebuild { node: rng.index(nodes) }),
    (4, |rng, nodes| Fault::Add { node: rng.index(nodes) }),
    (4, |rng, nodes| Fault::Remove { node: rng.index(nodes) }),
    (2, |rng, nodes| Fault::Disable { node: rng.index(nodes), for_ms: long(rng) }),
];

/// The kinds of fault for runs that focus on membership changes.
const CHANGES: &[(u64, Generator)] = &[
    (6, |rng, nodes| Fault::Add { node: rng.index(nodes) }),
    (6, |rng, nodes| Fault::Remove { node: rng.index(nodes) }),
    (3, |rng, nodes| Fault::HandOver { target: rng.percent(50).then(|| rng.index(nodes)) }),
    (2, |rng, nodes| Fault::ServerKill { node: rng.index(nodes) }),
    (2, |rng, nodes| Fault::AgentKill { node: rng.index(nodes), for_ms: short(rng) }),
    (2, |rng, nodes| Fault::AgentHang { node: rng.index(nodes), for_ms: short(rng) }),
    (3, cut),
    (3, split),
];

/// The schedule of this seed: of three or five nodes, sometimes another number, and perhaps a spare.
pub(crate) fn schedule(seed: u64, wanted: Constraints) -> Schedule {
    let mut rng = Rng::of(seed, STREAM);
    let nodes = wanted.nodes.unwrap_or_else(|| [3, 3, 3, 3, 5, 5, 5, 4, 2, 2, 1][rng.index(11)]);
    let mariadb = wanted.mariadb.unwrap_or_else(|| Rng::of(seed, SERVER_STREAM).percent(MARIADB_PERCENT));
    if wanted.import {
        return Schedule { mariadb, ..super::import::schedule(seed, &mut rng) };
    }
    if wanted.disaster {
        return Schedule { mariadb, ..super::disaster::schedule(seed, wanted.sites, &mut rng) };
    }
    if wanted.sites {
        return Schedule { mariadb, ..super::sites::schedule(seed, &mut rng) };
    }
    let mut schedule = Schedule { mariadb, ..of_size(seed, nodes, &mut rng) };
    schedule.containers = Rng::of(seed, CONTAINER_STREAM).percent(CONTAINER_PERCENT);
    schedule.myisam = Rng::of(seed, MYISAM_STREAM).percent(MYISAM_PERCENT);
    super::half_working::add(&mut schedule);
    super::volumes::add(&mut schedule);
    if !schedule.listed {
        super::correlated::add(&mut schedule);
        super::absent_agent::add(&mut schedule);
    }
    schedule
}

pub(super) fn of_size(seed: u64, nodes: usize, rng: &mut Rng) -> Schedule {
    let spares = rng.index(2);
    let witness = nodes == 3 && rng.percent(20);
    let idle = spares > 0 && rng.percent(20);
    let length_ms = rng.between(8_000, 25_000);
    // Use at least two kinds, so that they can interact.
    let wanted = rng.between(2, 8);
    // Some runs change members constantly, because the risks show only when changes overlap.
    let of = if rng.percent(12) { CHANGES } else { KINDS };
    let kinds: Vec<Generator> = (0..wanted).map(|_| kind(rng, of)).collect();
    let count = rng.between(1, length_ms / 1_200);
    let mut entries: Vec<Entry> = (0..count)
        .map(|_| {
            let generator = kinds.get(rng.index(kinds.len())).copied().unwrap_or(split);
            // A few faults hit while the cluster forms.
            let from_ms = if rng.percent(5) { 0 } else { 3_000 };
            Entry { at_ms: rng.between(from_ms, length_ms), fault: generator(rng, nodes + spares) }
        })
        .collect();
    // Faults that are close together find more bugs.
    for index in 1..entries.len() {
        if rng.percent(30) {
            let near_ms = entries[index - 1].at_ms;
            entries[index].at_ms = (near_ms + rng.below(1_500)).min(length_ms);
        }
    }
    entries.sort_by_key(|entry| entry.at_ms);
    Schedule {
        seed,
        nodes,
        spares,
        standby: 0,
        witness,
        idle,
        mariadb: false,
        containers: false,
        myisam: false,
        listed: false,
        disaster: false,
        length_ms,
        entries,
    }
}

/// The names of all kinds of fault.
pub(crate) fn kinds() -> &'static [String] {
    static NAMES: LazyLock<Vec<String>> = LazyLock::new(|| {
        let mut rng = Rng::new(0);
        KINDS.iter().map(|(_, generator)| generator(&mut rng, 2).kind()).collect()
    });
    &NAMES
}

/// Generates a fault of this kind. A single-node fault targets `node`.
pub(crate) fn aimed(kind: &str, node: usize, nodes: usize, rng: &mut Rng) -> Option<Fault> {
    let at = kinds().iter().position(|known| known == kind)?;
    let (_, generator) = KINDS.get(at)?;
    let faults = (0..nodes * 16).map(|_| generator(rng, nodes));
    faults.into_iter().find(|fault| fault.node().is_none_or(|about| about == node))
}

fn kind(rng: &mut Rng, of: &[(u64, Generator)]) -> Generator {
    let sum = of.iter().map(|(weight, _)| weight).sum();
    let mut at = rng.below(sum);
    for (weight, generator) in of {
        if at < *weight {
            return *generator;
        }
        at -= weight;
    }
    split
}

/// Returns a duration on the scale of a lease or an election timeout.
fn short(rng: &mut Rng) -> u64 {
    if rng.percent(50) { rng.between(1, 400) } else { rng.between(400, 4_000) }
}

fn long(rng: &mut Rng) -> u64 {
    if rng.percent(50) { rng.between(200, 2_000) } else { rng.between(2_000, 12_000) }
}

fn traffic(rng: &mut Rng) -> Traffic {
    match rng.below(4) {
        0 => Traffic::Agents,
        1 => Traffic::Servers,
        _ => Traffic::All,
    }
}

fn cut(rng: &mut Rng, nodes: usize) -> Fault {
    let from = rng.index(nodes);
    let to = (from + 1 + rng.index(nodes.saturating_sub(1))) % nodes;
    Fault::Cut { from, to, traffic: traffic(rng), for_ms: long(rng) }
}

fn split(rng: &mut Rng, nodes: usize) -> Fault {
    let all = (1_u64 << nodes) - 1;
    let group = u32::try_from(rng.between(1, all)).unwrap_or(1);
    Fault::Split { group, traffic: traffic(rng), for_ms: long(rng) }
}
