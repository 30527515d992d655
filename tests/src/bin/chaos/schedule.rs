//! Which faults come, in which order and for how long: all of it from one number.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::ops::Range;
use std::time::Duration;
use xenon_testkit::{Damage, Direction, Fault, FaultTarget, Reach, Resource, Volume};
use xenon_tests::workload::Job;

/// Whom a fault strikes, before it is known who leads then.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target {
    /// The node that leads at that moment.
    Primary,
    /// The so-manyth node after it, from 1.
    Replica(usize),
}

impl Target {
    /// Returns the index of the node.
    pub(crate) fn node(self, leader: usize, nodes: usize) -> usize {
        match self {
            Self::Primary => leader,
            Self::Replica(steps) => (leader + steps) % nodes,
        }
    }
}

/// What is awaited before the next round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Settle {
    /// Clients are served.
    Serving,
    /// All nodes follow.
    #[default]
    Whole,
}

/// A combination of faults that independent draws would not give.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scenario {
    /// No node reaches another, but clients reach all.
    Partition,
    /// The primary is cut off from the other nodes, and then its server crashes. Its agent must decide alone
    /// whether to start the server.
    CrashWhileCutOff,
    /// The primary is cut off, and then its agent and server are killed.
    HostCrashWhileCutOff,
    /// The primary is cut off, and the sessions whose commits wait are killed.
    KillsWhileCutOff,
    /// The primary is cut off, and its server gets SIGTERM while commits wait and no replica is connected.
    ShutdownWhileCutOff,
    /// All agents and servers are killed at once.
    CrashOfAll,
}

impl Scenario {
    const ALL: [Self; 6] = [
        Self::Partition,
        Self::CrashWhileCutOff,
        Self::HostCrashWhileCutOff,
        Self::KillsWhileCutOff,
        Self::ShutdownWhileCutOff,
        Self::CrashOfAll,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Partition => "partition of all nodes",
            Self::CrashWhileCutOff => "mysqld crash while cut off",
            Self::HostCrashWhileCutOff => "host crash while cut off",
            Self::KillsWhileCutOff => "kills of waiting commits",
            Self::ShutdownWhileCutOff => "shutdown with waiting commits",
            Self::CrashOfAll => "crash of all nodes",
        }
    }
}

/// Faults that are there at the same time.
#[derive(Debug, Clone, Default)]
pub(crate) struct Round {
    /// A planned switchover to this replica is requested first. Faults of the same round interrupt it.
    pub(crate) switchover: Option<Target>,
    /// This node gets a priority before the faults. It lasts until the next switchover or check.
    pub(crate) priority: Option<(Target, u32)>,
    pub(crate) scenario: Option<Scenario>,
    /// Each with the pause before it. Only a scenario strikes a node twice, and a crash of all nodes lists no faults.
    pub(crate) faults: Vec<(Target, Kind, Duration)>,
    /// How long all of them are there.
    pub(crate) hold: Duration,
    /// A long operation that starts with the round.
    pub(crate) job: Option<Job>,
    pub(crate) settle: Settle,
}

impl Round {
    /// Returns whether one of the round's faults matches.
    pub(crate) fn has(&self, matches: impl Fn(Fault) -> bool) -> bool {
        self.faults.iter().any(|(_, kind, _)| matches(kind(0)))
    }
}

/// Returns whether a fault destroys a node's copy of acknowledged transactions. The other copies must be complete.
pub(crate) fn destroys_data(fault: Fault) -> bool {
    fails_data_disk(fault) || shrinks_gtids(fault) || matches!(fault, Fault::DataDeleted(_))
}

/// S3.19: the rebuild after such a fault keeps the old data, which may hold rows with reused GTIDs.
pub(crate) fn shrinks_gtids(fault: Fault) -> bool {
    matches!(fault, Fault::RolledBack(_) | Fault::BinlogReset(_))
}

/// S3.24: the redo log may lose commits that the binary log keeps on its own disk.
pub(crate) fn fails_data_disk(fault: Fault) -> bool {
    matches!(fault, Fault::Disk(_, Volume::Data, Damage::ReadOnly))
}

/// Returns whether two faults together leave every acknowledged transaction on a node that can prove it.
fn may_coincide(one: Fault, another: Fault) -> bool {
    let only_interrupts =
        |fault| matches!(fault, Fault::Kill(..) | Fault::Stop(..) | Fault::Cut(..) | Fault::PortClosed(_));
    match (one, another) {
        (Fault::RolledBack(_), other) | (other, Fault::RolledBack(_)) => only_interrupts(other),
        _ => !destroys_data(one) && !destroys_data(another),
    }
}

/// A fault, without its node.
pub(crate) type Kind = fn(usize) -> Fault;

/// Every fault, with how often it comes relative to the others.
const KINDS: [(u32, Kind); 29] = [
    (4, |node| Fault::Kill(node, FaultTarget::Mysqld)),
    (3, |node| Fault::Kill(node, FaultTarget::Agent)),
    (3, |node| Fault::Kill(node, FaultTarget::Both)),
    (3, |node| Fault::Stop(node, FaultTarget::Mysqld)),
    (3, |node| Fault::Stop(node, FaultTarget::Agent)),
    (3, |node| Fault::Stop(node, FaultTarget::Both)),
    (3, |node| Fault::Cut(node, Direction::Both, Reach::Nodes)),
    (2, |node| Fault::Cut(node, Direction::Both, Reach::Everybody)),
    (2, |node| Fault::Cut(node, Direction::Incoming, Reach::Nodes)),
    (2, |node| Fault::Cut(node, Direction::Outgoing, Reach::Nodes)),
    (1, |node| Fault::Cut(node, Direction::Incoming, Reach::Everybody)),
    (1, |node| Fault::Cut(node, Direction::Outgoing, Reach::Everybody)),
    (2, |node| Fault::Disk(node, Volume::Data, Damage::Full)),
    (2, |node| Fault::Disk(node, Volume::Binlog, Damage::Full)),
    (2, |node| Fault::Disk(node, Volume::Record, Damage::Full)),
    (1, |node| Fault::Disk(node, Volume::Data, Damage::Stalled)),
    (1, |node| Fault::Disk(node, Volume::Record, Damage::ReadOnly)),
    (1, |node| Fault::Disk(node, Volume::Data, Damage::ReadOnly)),
    (1, Fault::DataMoved),
    (1, Fault::DataDeleted),
    (2, Fault::Connections),
    (2, Fault::Behind),
    (3, Fault::PortClosed),
    (2, |node| Fault::Exhausted(node, Resource::Descriptors)),
    (1, Fault::TmpdirFull),
    (2, Fault::Overload),
    (3, Fault::Renamed),
    (2, Fault::RolledBack),
    (2, Fault::BinlogReset),
];

/// The weight of each scenario, on the scale of [`KINDS`].
const SCENARIO_WEIGHT: u32 = 3;
const HOLD_MS: Range<u64> = 100..7_000;
/// These faults outlast the timeouts of replication and of the client ports.
const LONG_HOLD_MS: Range<u64> = 10_000..20_000;
const LONG_HOLD_RATE: f64 = 0.2;
/// The default priority is 1. A node of priority 0 does not campaign by itself.
const PRIORITIES: [u32; 4] = [0, 5, 10, 10];
/// L7: the agents act on failing logins only after about ten seconds.
const LOGINS_FAIL: Duration = Duration::from_secs(9);
/// The repair of a disk kills the agent, which probes its disks every two seconds.
const DISK_IS_PROBED: Duration = Duration::from_secs(3);

/// Rounds without end.
pub(crate) struct Schedule {
    random: StdRng,
    nodes: usize,
    kinds: Vec<(u32, Kind)>,
    scenarios: Vec<Scenario>,
    has_switchovers: bool,
    has_priorities: bool,
}

impl Schedule {
    /// The one of a seed, with the faults whose names are wanted.
    pub(crate) fn new(seed: u64, nodes: usize, wanted: impl Fn(&str) -> bool) -> Self {
        let kinds = KINDS.into_iter().filter(|(_, kind)| wanted(&kind(0).name())).collect();
        Self {
            random: StdRng::seed_from_u64(seed),
            nodes,
            kinds,
            scenarios: Scenario::ALL.into_iter().filter(|scenario| wanted(scenario.name())).collect(),
            has_switchovers: wanted("switchover"),
            has_priorities: wanted("priority"),
        }
    }

    /// Returns one round for each scenario, after a switchover and a pause of the primary's agent. A shutdown is left out,
    /// because it ends in a rebuild, which can take minutes under this workload.
    pub(crate) fn short_run(mut self) -> Vec<Round> {
        let pause: Kind = |node| Fault::Stop(node, FaultTarget::Agent);
        vec![
            Round { switchover: Some(self.replica()), ..Round::default() },
            // Another node must lead before the agent continues.
            Round {
                faults: vec![(Target::Primary, pause, Duration::ZERO)],
                hold: Duration::from_secs(6),
                ..Round::default()
            },
            // The partition ends at about the time at which the primary gives up its replicas' connections.
            self.round_of(Scenario::Partition, Duration::from_millis(12_500)),
            self.round_of(Scenario::CrashWhileCutOff, Duration::from_secs(3)),
            self.round_of(Scenario::HostCrashWhileCutOff, Duration::from_secs(3)),
            self.round_of(Scenario::KillsWhileCutOff, Duration::from_secs(2)),
            self.round_of(Scenario::CrashOfAll, Duration::from_secs(1)),
        ]
    }

    fn round_of(&mut self, scenario: Scenario, hold: Duration) -> Round {
        let cut: Kind = |node| Fault::Cut(node, Direction::Both, Reach::Nodes);
        let faults = match scenario {
            Scenario::Partition => {
                let all = [Target::Primary].into_iter().chain((1..self.nodes).map(Target::Replica));
                all.map(|target| (target, cut, Duration::ZERO)).collect()
            }
            Scenario::CrashWhileCutOff | Scenario::HostCrashWhileCutOff => {
                let crash: Kind = match scenario == Scenario::CrashWhileCutOff {
                    true => |node| Fault::Kill(node, FaultTarget::Mysqld),
                    false => |node| Fault::Kill(node, FaultTarget::Both),
                };
                // The crash comes before or after the end of the lease.
                let pause = Duration::from_millis(self.random.random_range(50..2_000));
                vec![(Target::Primary, cut, Duration::ZERO), (Target::Primary, crash, pause)]
            }
            Scenario::KillsWhileCutOff | Scenario::ShutdownWhileCutOff => {
                vec![(Target::Primary, cut, Duration::ZERO)]
            }
            Scenario::CrashOfAll => Vec::new(),
        };
        Round { scenario: Some(scenario), faults, hold, ..Round::default() }
    }

    fn has_no_faults(&self) -> bool {
        self.kinds.is_empty() && self.scenarios.is_empty()
    }

    /// Returns `None` if the round gets independent faults instead.
    fn scenario(&mut self) -> Option<Scenario> {
        let mut choices = vec![(self.kinds.iter().map(|(weight, _)| weight).sum(), None)];
        choices.extend(self.scenarios.iter().map(|scenario| (SCENARIO_WEIGHT, Some(*scenario))));
        choices.choose_weighted(&mut self.random, |(weight, _)| *weight).ok()?.1
    }

    fn kind(&mut self) -> Option<Kind> {
        self.kinds.choose_weighted(&mut self.random, |(weight, _)| *weight).ok().map(|(_, kind)| *kind)
    }

    fn priority(&mut self) -> Option<(Target, u32)> {
        if !self.has_priorities || !(self.has_no_faults() || self.random.random_bool(0.25)) {
            return None;
        }
        let target = self.target();
        Some((target, *PRIORITIES.choose(&mut self.random)?))
    }

    fn target(&mut self) -> Target {
        if self.random.random_bool(0.6) {
            return Target::Primary;
        }
        self.replica()
    }

    fn replica(&mut self) -> Target {
        Target::Replica(self.random.random_range(1..self.nodes))
    }
}

impl Iterator for Schedule {
    type Item = Round;

    fn next(&mut self) -> Option<Round> {
        let job = match self.random.random_range(0..10) {
            0 => Some(Job::LargeTransaction),
            1 => Some(Job::CopyingAlter),
            _ => None,
        };
        let switches = self.has_switchovers && (self.has_no_faults() || self.random.random_bool(0.3));
        let switchover = switches.then(|| self.replica());
        if switches && (self.has_no_faults() || self.random.random_bool(0.7)) {
            return Some(Round { switchover, job, ..Round::default() });
        }
        let priority = if switches { None } else { self.priority() };
        let hold_ms = if self.random.random_bool(LONG_HOLD_RATE) { LONG_HOLD_MS } else { HOLD_MS };
        let hold = Duration::from_millis(self.random.random_range(hold_ms));
        let settle = if self.random.random_bool(0.6) { Settle::Whole } else { Settle::Serving };
        if let Some(scenario) = self.scenario() {
            return Some(Round { switchover, priority, job, settle, ..self.round_of(scenario, hold) });
        }
        let mut round = Round { switchover, priority, hold, job, settle, ..Round::default() };
        if self.has_no_faults() {
            return priority.map(|_| round);
        }
        let first = self.target();
        // The pause spreads the first fault over the phases of the job or the switchover.
        let pause = Duration::from_millis(self.random.random_range(0..500));
        let first_kind = self.kind()?;
        round.faults.push((first, first_kind, pause));
        // Two at once, sometimes at the same moment, sometimes while the first one is being dealt with.
        if self.random.random_bool(0.35) {
            let second = match first {
                Target::Primary => self.replica(),
                Target::Replica(_) => Target::Primary,
            };
            let pause = if self.random.random_bool(0.5) { 0 } else { self.random.random_range(50..2500) };
            let kind = self.kind()?;
            if may_coincide(first_kind(0), kind(0)) {
                round.faults.push((second, kind, Duration::from_millis(pause)));
            }
        }
        if round.has(destroys_data) {
            round.settle = Settle::Whole;
        }
        if round.has(|fault| matches!(fault, Fault::PortClosed(_) | Fault::Exhausted(..))) {
            round.hold += LOGINS_FAIL;
        }
        if round.has(fails_data_disk) {
            round.hold += DISK_IS_PROBED;
        }
        round.hold = round.hold.min(Duration::from_millis(LONG_HOLD_MS.end));
        if round.has(|fault| matches!(fault, Fault::BinlogReset(_))) {
            // A handover could turn the reset replica into a primary that has clients.
            round.switchover = None;
            round.priority = None;
        }
        Some(round)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(seed: u64, wanted: &str) -> String {
        Schedule::new(seed, 3, |name| name.contains(wanted))
            .take(50)
            .map(|round| {
                let faults: Vec<String> =
                    round.faults.iter().map(|(_, kind, _)| kind(0).to_string()).collect();
                format!("{} for {:?}\n", faults.join(" + "), round.hold)
            })
            .collect()
    }

    #[test]
    fn a_seed_gives_the_same_faults_again() {
        assert_eq!(text(7, ""), text(7, ""));
        assert_ne!(text(7, ""), text(8, ""));
        assert_eq!(text(7, "nothing that has this name"), "");
        assert!(!text(7, "killed").contains("stopped"));
    }

    #[test]
    fn a_round_destroys_at_most_one_copy() {
        let loses_writes = |fault| destroys_data(fault) || matches!(fault, Fault::Disk(..));
        let rounds: Vec<Round> =
            Schedule::new(1, 3, |_| true).take(3_000).filter(|round| round.has(destroys_data)).collect();
        assert!(rounds.iter().any(|round| round.faults.len() == 2));
        for round in rounds {
            assert_eq!(round.faults.iter().filter(|(_, kind, _)| loses_writes(kind(0))).count(), 1);
            assert_eq!(round.settle, Settle::Whole);
        }
    }

    #[test]
    fn each_scenario_occurs_short_and_long_and_can_be_selected() {
        for scenario in Scenario::ALL {
            let is_it = |round: &Round| round.scenario == Some(scenario);
            let rounds: Vec<Round> = Schedule::new(1, 3, |_| true).take(1_000).filter(is_it).collect();
            assert!(rounds.iter().any(|round| round.hold.as_secs() >= 10));
            assert!(rounds.iter().any(|round| round.hold.as_secs() < 10));
            assert_eq!(
                Schedule::new(1, 3, |name| name == scenario.name()).take(20).filter(is_it).count(),
                20
            );
            let is_short = Schedule::new(1, 3, |_| true).short_run().iter().any(is_it);
            assert_eq!(is_short, scenario != Scenario::ShutdownWhileCutOff);
        }
    }

    #[test]
    fn only_a_scenario_strikes_a_node_twice() {
        for round in Schedule::new(1, 3, |_| true).take(300).filter(|round| round.scenario.is_none()) {
            if let [(one, ..), (another, ..)] = round.faults.as_slice() {
                assert_ne!(one, another);
            }
        }
    }
}
