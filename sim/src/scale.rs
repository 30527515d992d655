//! Measures the cost of elections by cluster size. The only fault is the loss of the leader.

use crate::log::Log;
use crate::schedule::{Entry, Fault, Schedule};
use crate::world::queue::{MS, SECOND};
use crate::world::{Setup, World};
use std::fmt;

/// The cluster sizes to measure.
pub const SIZES: [usize; 6] = [3, 7, 31, 101, 255, 511];
/// Returns the number of runs. Large clusters get one, because the leader's work grows faster than the message count.
fn seeds(nodes: usize) -> u64 {
    if nodes > 101 { 1 } else { 5 }
}

/// The time at which the leader's host loses power, well after the cluster has formed.
const LOSS_MS: u64 = 12_000;
/// The deadline for a new primary.
const END_MS: u64 = 60_000;

/// The median cost of elections at one cluster size.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scale {
    /// Voters.
    pub nodes: usize,
    /// From the request to form the cluster until its first leader is open, milliseconds.
    pub forming_ms: u64,
    /// Messages between agents meanwhile.
    pub forming_messages: u64,
    /// From the leader's loss of power until the next one is open, milliseconds.
    pub failover_ms: u64,
    /// Messages between agents meanwhile.
    pub failover_messages: u64,
    /// Messages a second while nothing happens.
    pub idle_messages_a_second: u64,
}

/// Measures clusters of this size.
pub fn scale(nodes: usize) -> Scale {
    let mut runs: Vec<Scale> = (1..=seeds(nodes)).map(|seed| one(seed, nodes, 0).0).collect();
    let mut median = |value: fn(&Scale) -> u64| {
        runs.sort_by_key(value);
        runs.get(runs.len() / 2).map_or(0, value)
    };
    Scale {
        nodes,
        forming_ms: median(|scale| scale.forming_ms),
        forming_messages: median(|scale| scale.forming_messages),
        failover_ms: median(|scale| scale.failover_ms),
        failover_messages: median(|scale| scale.failover_messages),
        idle_messages_a_second: median(|scale| scale.idle_messages_a_second),
    }
}

/// Many clusters of three with clients, whose leaders' hosts all lose power at one moment.
#[derive(Debug, Default)]
pub struct Fleet {
    /// The failover time of each cluster that got a new primary, in milliseconds.
    pub failovers_ms: Vec<u64>,
    /// The total messages per second before the failure.
    pub idle_messages_a_second: u64,
    /// Clusters that broke an invariant.
    pub broken: u64,
}

/// Runs `groups` clusters. They share nothing, so they can run sequentially.
pub fn fleet(groups: u64) -> Fleet {
    let mut fleet = Fleet::default();
    for seed in 1..=groups {
        let (scale, world) = one(seed, 3, 3);
        fleet.failovers_ms.extend((world.opened >= 2).then_some(scale.failover_ms));
        fleet.idle_messages_a_second += scale.idle_messages_a_second;
        fleet.broken += u64::from(world.history.violation.is_some());
    }
    fleet
}

fn one(seed: u64, nodes: usize, clients: usize) -> (Scale, World) {
    let entries = vec![Entry { at_ms: LOSS_MS, fault: Fault::LeaderLost }];
    let schedule = Schedule {
        seed,
        nodes,
        spares: 0,
        standby: 0,
        witness: false,
        idle: false,
        mariadb: false,
        containers: false,
        myisam: false,
        listed: false,
        disaster: false,
        length_ms: END_MS,
        entries,
    };
    // Every server is up by then.
    let setup = Setup { clients, forms_at_us: 4 * SECOND, ..Setup::new(seed) };
    let mut world = World::new(&schedule, setup, Log::new(false));
    world.run_until(|world| world.now >= 4 * SECOND);
    let (began, sent) = (world.now, world.messages);
    world.run_until(|world| world.opened >= 1 || world.now >= END_MS * MS);
    let (forming_ms, forming_messages) = ((world.now - began) / MS, world.messages - sent);
    world.run_until(|world| world.now >= LOSS_MS * MS - 2 * SECOND);
    let before = world.messages;
    world.run_until(|world| world.now >= LOSS_MS * MS);
    let idle_messages_a_second = (world.messages - before) / 2;
    let (began, sent) = (world.now, world.messages);
    world.run_until(|world| world.opened >= 2 || world.now >= END_MS * MS);
    let scale = Scale {
        nodes,
        forming_ms,
        forming_messages,
        failover_ms: (world.now - began) / MS,
        failover_messages: world.messages - sent,
        idle_messages_a_second,
    };
    (scale, world)
}

impl fmt::Display for Scale {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "| {:>5} | {:>10} | {:>8} | {:>11} | {:>8} | {:>17} |",
            self.nodes,
            self.forming_ms,
            self.forming_messages,
            self.failover_ms,
            self.failover_messages,
            self.idle_messages_a_second
        )
    }
}
