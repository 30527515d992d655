//! Closed-loop properties: the real meter and controller against a model of clients and appliers, for many seeds.

use super::*;
use std::ops::Range;
use std::time::Duration;

const TARGET_MS: u64 = 1_000;
const TICK_MS: u64 = 20;
const SEEDS: u64 = 200;

struct Random(u64);

impl Random {
    /// Draws from a range with a logarithmic distribution.
    fn within(&mut self, range: Range<f64>) -> f64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        range.start * (range.end / range.start).powf((self.0 >> 32) as f64 / f64::from(u32::MAX))
    }
}

#[derive(Default)]
struct Applier {
    /// Transactions per second.
    capacity: f64,
    applied: f64,
    meter: Meter,
    observe_at_ms: u64,
}

struct Cluster {
    random: Random,
    /// MariaDB: a failover needs both appliers.
    needs_both: bool,
    goal: Goal,
    /// Transactions per second without throttling.
    demand: f64,
    now_ms: u64,
    written: f64,
    appliers: [Applier; 2],
    controller: Controller,
    pacemaker: Pacemaker,
}

/// The values of each tick: the true backlog that a failover needs in seconds, the write rate, and the share of
/// time for which commits are held.
#[derive(Default)]
struct Trace {
    backlog: Vec<f64>,
    /// The backlog of the slower applier.
    slowest: Vec<f64>,
    rate: Vec<f64>,
    held: Vec<f64>,
}

fn max(values: &[f64]) -> f64 {
    values.iter().copied().fold(0.0, f64::max)
}

fn min(values: &[f64]) -> f64 {
    values.iter().copied().fold(f64::MAX, f64::min)
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

#[track_caller]
fn assert_below(value: f64, limit: f64) {
    assert!(value < limit, "{value} is not below {limit}");
}

impl Cluster {
    fn set_capacity(&mut self, capacity: f64) {
        self.appliers.iter_mut().for_each(|applier| applier.capacity = capacity);
    }

    fn held(&self) -> f64 {
        self.controller.hold().map_or(0.0, |hold| f64::from(hold.percent()) / 100.0)
    }

    fn run(&mut self, seconds: u64) -> Trace {
        let mut trace = Trace::default();
        let tick = TICK_MS as f64 / 1000.0;
        for _ in 0..seconds * 1000 / TICK_MS {
            self.now_ms += TICK_MS;
            // The heartbeat comes before the observations, so that the leader always sees old measurements.
            if self.now_ms.is_multiple_of(200) {
                let replicas = [0, 1].map(|id| Replica {
                    id,
                    backlog: self.appliers[id].meter.backlog(),
                    may_lead: true,
                });
                let needed = bottleneck(&replicas, self.needs_both).expect("both may lead");
                let is_throttling = self.controller.is_throttling();
                let needed = self.pacemaker.select(self.now_ms, needed, &replicas, is_throttling);
                self.controller.update(self.now_ms, needed.backlog, self.goal, 0);
            }
            let rate = self.demand * (1.0 - self.held());
            for applier in &mut self.appliers {
                let work = applier.capacity * tick * self.random.within(0.7..1.4);
                applier.applied = (applier.applied + work).min(self.written.floor());
            }
            self.written += rate * tick * self.random.within(0.7..1.4);
            for applier in self.appliers.iter_mut().filter(|it| it.observe_at_ms <= self.now_ms) {
                applier.meter.observe(self.now_ms, self.written as u64, applier.applied as u64, 0);
                applier.observe_at_ms = self.now_ms
                    + applier.meter.next_sample_in_ms(self.controller.is_throttling()).unwrap_or(1000);
            }
            let backlogs =
                self.appliers.each_ref().map(|it| (self.written.floor() - it.applied) / it.capacity);
            trace.backlog.push(if self.needs_both { max(&backlogs) } else { min(&backlogs) });
            trace.slowest.push(max(&backlogs));
            trace.rate.push(rate);
            trace.held.push(self.held());
        }
        trace
    }
}

/// Checks a property for clusters whose demand is `load` times the appliers' capacity, which the property receives.
fn for_all(load: Range<f64>, property: impl Fn(&mut Cluster, f64)) {
    for seed in 0..SEEDS {
        let mut random = Random(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let capacity = random.within(100.0..20_000.0);
        let demand = capacity * random.within(load.clone());
        let needs_both = seed % 2 == 1;
        eprintln!("seed {seed}: needs both: {needs_both}, demand {demand:.0}, capacity {capacity:.0}");
        let (now_ms, written, appliers, controller, pacemaker) = Default::default();
        let goal = Goal::Below(TARGET_MS);
        let mut cluster =
            Cluster { random, needs_both, goal, demand, now_ms, written, appliers, controller, pacemaker };
        cluster.set_capacity(capacity);
        property(&mut cluster, capacity);
    }
}

/// The loads for which holding commits is enough.
const OVERLOAD: Range<f64> = 1.05..1.5;

#[test]
fn backlog_stays_below_the_target_without_idle_appliers() {
    for_all(OVERLOAD, |cluster, capacity| {
        assert_below(max(&cluster.run(30).backlog), 10.0);
        let settled = cluster.run(300);
        assert_below(max(&settled.slowest), 2.0);
        assert_below(max(&settled.backlog), 1.0);
        assert_below(0.97, mean(&settled.rate) / capacity);
    });
}

#[test]
fn write_rate_does_not_oscillate() {
    for_all(OVERLOAD, |cluster, _| {
        // One replica sets the pace throughout, so that all variation comes from the loop itself.
        cluster.appliers[1].capacity *= if cluster.needs_both { 10.0 } else { 0.1 };
        cluster.run(40);
        let settled = cluster.run(120);
        assert_below(max(&settled.rate) / min(&settled.rate), 1.5);
        // At a few percent of overload, noise alone moves the backlog by half of the target.
        assert_below(max(&settled.backlog) - min(&settled.backlog), 0.75);
    });
}

#[test]
fn replicas_that_keep_up_cost_nothing() {
    for_all(0.001..0.95, |cluster, capacity| {
        assert_eq!(max(&cluster.run(60).held), 0.0);
        cluster.written += 0.3 * capacity;
        assert_eq!(max(&cluster.run(60).held), 0.0, "after a burst");
    });
}

#[test]
fn throttling_ends_with_the_overload() {
    for_all(OVERLOAD, |cluster, capacity| {
        assert_below(0.0, max(&cluster.run(40).held));
        cluster.demand = capacity / 10.0;
        cluster.run(4);
        assert_eq!(max(&cluster.run(10).held), 0.0);
    });
}

#[test]
fn clients_keep_the_floor_however_large_the_backlog_is() {
    for_all(OVERLOAD, |cluster, capacity| {
        cluster.written += 3600.0 * capacity;
        cluster.run(20);
        let draining = cluster.run(60);
        assert_below(0.45, mean(&draining.rate) / capacity);
        assert!(max(&draining.held) <= 0.4);
    });
}

#[test]
fn throttling_that_cannot_reach_its_target_ends() {
    for_all(2.5..100.0, |cluster, capacity| {
        let start = cluster.run(30);
        assert!(max(&start.held) <= 0.4 && cluster.controller.misses_target());
        assert_below(0.85, mean(&start.rate) / cluster.demand);
        assert_below(0.96, mean(&cluster.run(600).rate) / cluster.demand);

        cluster.set_capacity(1000.0 * capacity);
        cluster.run(120);
        assert!(!cluster.controller.misses_target() && !cluster.controller.is_throttling());
    });
}

#[test]
fn stopped_appliers_end_the_throttling() {
    for_all(OVERLOAD, |cluster, _| {
        cluster.run(40);
        cluster.set_capacity(0.0);
        cluster.run(4);
        assert_eq!(max(&cluster.run(60).held), 0.0);
        assert_below(60_000.0, cluster.appliers[0].meter.backlog().apply_ms as f64);
    });
}

#[test]
fn long_alter_delays_nobody_during_or_after_it() {
    for_all(0.01..0.35, |cluster, capacity| {
        cluster.run(5);
        cluster.set_capacity(0.0);
        let seconds = cluster.random.within(1.0..120.0) as u64;
        assert_eq!(max(&cluster.run(seconds).held), 0.0);
        cluster.set_capacity(capacity);
        assert_eq!(max(&cluster.run(120).held), 0.0);
    });
}

#[test]
fn few_large_transactions_are_limited_by_their_time() {
    for_all(OVERLOAD, |cluster, _| {
        let capacity = cluster.random.within(4.0..30.0);
        cluster.set_capacity(capacity);
        cluster.demand = 1.4 * capacity;
        cluster.run(90);
        let settled = cluster.run(120);
        assert_below(max(&settled.backlog), 1.5);
        assert_below(0.9, mean(&settled.rate) / capacity);
    });
}

#[test]
fn slow_replica_counts_only_where_a_failover_needs_it() {
    for_all(0.5..0.9, |cluster, _| {
        cluster.appliers[0].capacity = cluster.demand * 0.75;
        let (start, settled) = (cluster.run(40), cluster.run(60));
        if cluster.needs_both {
            assert_below(max(&settled.backlog), 1.0);
        } else {
            assert_eq!(max(&start.held) + max(&settled.held), 0.0);
        }
    });
}

#[test]
fn much_slower_replica_does_not_set_the_pace_of_an_overloaded_cluster() {
    for_all(OVERLOAD, |cluster, capacity| {
        cluster.needs_both = false;
        cluster.appliers[0].capacity = capacity / 2.0;
        cluster.run(40);
        assert_below(0.97, mean(&cluster.run(60).rate) / capacity);
    });
}

#[test]
fn replica_that_may_not_lead_is_no_successor() {
    let replica =
        |id, may_lead| Replica { id, backlog: Backlog { apply_ms: id, pace: Pace::Measuring }, may_lead };
    let replicas = [replica(1, false), replica(2, true), replica(3, true)];
    for acknowledger_applies in [false, true] {
        assert_eq!(bottleneck(&replicas, acknowledger_applies).map(|it| it.id), Some(2));
        assert!(bottleneck(&replicas[..1], acknowledger_applies).is_none());
    }
}

#[test]
fn switchover_drains_the_backlog() {
    for_all(OVERLOAD, |cluster, _| {
        cluster.run(40);
        cluster.goal = Goal::Drain;
        cluster.run(7);
        assert_below(max(&cluster.run(2).backlog), 0.1);
    });
}

#[test]
fn only_heavy_writers_wait_and_never_for_long() {
    let row_wait = Duration::from_secs_f64(pacing::ROW_WAIT_MAX);
    for (rows, every_ms, expected_ms) in
        [(1, 11, 0), (90, 1000, 0), (1, 1, 1), (500, 100, 490), (1_000_000, 100, 3000), (u64::MAX, 0, 3000)]
    {
        let mut pacer = Pacer::default();
        let mut longest = Duration::ZERO;
        for _ in 0..1000 {
            let wait = pacer.on_commit(rows, Duration::from_millis(every_ms), row_wait);
            pacer.on_waited(wait);
            longest = longest.max(wait);
        }
        assert!(longest.as_millis().abs_diff(expected_ms) <= expected_ms / 100, "{rows} rows: {longest:?}");
        assert_eq!(pacer.is_heavy(), expected_ms > 0, "{rows} rows");
        assert_eq!(pacer.on_commit(rows, Duration::ZERO, Duration::ZERO), Duration::ZERO);
    }
}

#[test]
fn large_transactions_among_small_ones_count_by_their_size() {
    let mut meter = Meter::default();
    // Each second, 100 transactions arrive and 100 are applied. From the fifth on, they are about a hundred times larger.
    let mut offset = 0;
    for second in 0..=5 {
        offset += if second < 5 { 0 } else { 100 * 99 * 4096 };
        meter.observe(second * 1000, second * 100 + 200, second * 100, offset);
    }
    let pace = Pace::Applying { window_ms: 1000, received: 10_000, applied: 100 };
    assert_eq!(meter.backlog(), Backlog { apply_ms: 101_000, pace });
}

#[test]
fn jump_of_mariadb_numbers_is_no_backlog() {
    let mut meter = Meter::default();
    for (second, received, applied) in
        [(0, 10, 5), (1, 1 << 40, 6), (2, 1 << 40, 7), (3, 1 << 40, 8), (4, 3, 3)]
    {
        meter.observe(second * 1000, received, applied, 0);
        assert_eq!(meter.backlog().apply_ms, 0);
    }
}

#[test]
fn operators_values_survive_concurrent_changes_and_lost_statements() {
    for seed in 0..SEEDS {
        let mut random = Random(seed);
        let mut own = GroupCommit { delay_us: seed % 3 * 100, count: seed % 2 * 8 };
        let (mut server, mut saved) = (own, None);
        for step in 1..50 {
            let delay_us = random.within(1_000.0..500_000.0) as u64;
            let change = Override::plan(saved, server, Duration::from_micros(delay_us));
            assert_eq!(change.to.delay_us, own.delay_us + delay_us, "seed {seed}");
            saved = Some(change);
            match random.within(1.0..8.0) as u8 {
                2 => (own.delay_us, server.delay_us) = (step, step),
                3 => (own.count, server.count) = (step + 8, step + 8),
                // The agent dies before it sends the statement.
                4 => continue,
                _ => {}
            }
            server = change.applied_to(server);
        }
        assert_eq!(Override::plan(saved, server, Duration::ZERO).applied_to(server), own, "seed {seed}");
    }
}
