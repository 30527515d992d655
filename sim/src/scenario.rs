//! A simulated cluster that a test controls step by step, to assert order or timing. All invariants are checked too.

#![expect(clippy::panic, reason = "what fails here fails the test that asked for it")]

use crate::log::Log;
use crate::mysqld::Process;
use crate::schedule::text::fault;
use crate::schedule::{Entry, Schedule};
use crate::world::queue::{Event, MS, Us};
use crate::world::{Setup, World};
use crate::{FenceDevice, Subject, Violation, Writer};
use std::time::Duration;
use xenon_api::{NodeStatus, Reply, Request};

/// Virtual time after which all faults would end, milliseconds: longer than any test.
const LENGTH_MS: u64 = 3_600_000;
/// Bound for forming a cluster, and for the answer to an operator.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
/// Lines of the log that a failed test shows.
const LAST_LINES: usize = 80;

/// A run whose faults a test injects. Nodes are numbered as in schedules: 1 is `n1`.
pub struct Scenario {
    world: World,
}

impl Scenario {
    /// Forms the cluster of a schedule's first line, such as `seed 1 nodes 3`, and waits until it serves clients and
    /// all members follow.
    ///
    /// # Panics
    /// The line is not understood, or the cluster does not come to that.
    pub fn formed(line: &str) -> Scenario {
        Self::formed_with(line, None)
    }

    /// Starts the nodes of a schedule without waiting for a cluster.
    pub fn started(schedule: Schedule) -> Scenario {
        let setup = Setup::new(schedule.seed);
        Scenario { world: World::new(&Schedule { length_ms: LENGTH_MS, ..schedule }, setup, Log::new(true)) }
    }

    /// Runs a whole schedule in a cluster that has a fencing command.
    ///
    /// # Panics
    /// An invariant is broken.
    pub fn replayed_with(schedule: &Schedule, device: FenceDevice) -> Scenario {
        let setup = Setup { fence_device: Some(device), ..Setup::new(schedule.seed) };
        let mut scenario = Scenario { world: World::new(schedule, setup, Log::new(true)) };
        scenario.world.run();
        scenario.assert_sound();
        scenario
    }

    /// Returns the nodes that a fencing command has powered off, in order.
    pub fn fenced(&self) -> Vec<usize> {
        self.world.history.fenced.iter().map(|at| at + 1).collect()
    }

    /// Like [`Scenario::formed`], with an optional fencing command.
    ///
    /// # Panics
    /// See [`Scenario::formed`].
    pub fn formed_with(line: &str, fence_device: Option<FenceDevice>) -> Scenario {
        Self::formed_from(line, Setup { fence_device, ..Setup::new(0) })
    }

    /// Like [`Scenario::formed`], with `mysql.stop-hold`.
    ///
    /// # Panics
    /// See [`Scenario::formed`].
    pub fn formed_with_stop_hold(line: &str, hold: Duration) -> Scenario {
        Self::formed_from(line, Setup { stop_hold_ms: us(hold) / MS, ..Setup::new(0) })
    }

    /// Like [`Scenario::formed`], with the real code or a mutant.
    ///
    /// # Panics
    /// See [`Scenario::formed`].
    pub fn formed_as(line: &str, subject: Subject) -> Scenario {
        Self::formed_from(line, Setup { rules: subject.rules, mutant: subject.mutant, ..Setup::new(0) })
    }

    fn formed_from(line: &str, setup: Setup) -> Scenario {
        let schedule: Schedule = line.parse().unwrap_or_else(|why| panic!("{line:?}: {why}"));
        let schedule = Schedule { length_ms: LENGTH_MS, ..schedule };
        let setup = Setup { seed: schedule.seed, clients: 6, eager_clients: true, ..setup };
        let world = World::new(&schedule, setup, Log::new(true));
        let mut scenario = Scenario { world };
        scenario.run_until("all members follow, and clients are served", ANSWER_TIMEOUT, |it| {
            let leader = it.world.leader().map(|leader| leader + 1);
            let all_follow = |leader| {
                (1..=schedule.nodes)
                    .all(|node| it.is_witness(node) || node == leader || it.follows(node, leader))
            };
            leader.is_some_and(|leader| it.is_open(leader) && all_follow(leader)) && it.acknowledged() > 20
        });
        scenario
    }

    /// The node that leads.
    ///
    /// # Panics
    /// No node leads.
    pub fn leader(&self) -> usize {
        self.world.leader().unwrap_or_else(|| panic!("nobody leads")) + 1
    }

    /// Runs for `time`.
    ///
    /// # Panics
    /// An invariant is broken.
    pub fn run_for(&mut self, time: Duration) {
        self.world.run_to(self.world.now + us(time));
        self.assert_sound();
    }

    /// Runs until `condition` holds.
    ///
    /// # Panics
    /// It does not hold within the bound, or an invariant is broken.
    pub fn run_until(&mut self, what: &str, within: Duration, condition: impl Fn(&Scenario) -> bool) {
        let until = self.world.now + us(within);
        while !condition(self) {
            assert!(self.world.now < until, "not within {within:?}: {what}");
            self.run_for(Duration::from_millis(1));
        }
    }

    /// Begins a fault now. It is written as in a schedule: `server-hang n2 3000`.
    ///
    /// # Panics
    /// The fault is not understood.
    pub fn fault(&mut self, text: &str) {
        let fault = fault(text).unwrap_or_else(|why| panic!("{why}"));
        let index = self.world.schedule.entries.len();
        self.world.schedule.entries.push(Entry { at_ms: self.world.now / MS, fault });
        self.world.begin_fault(index);
        if let Some(for_ms) = fault.for_ms() {
            self.world.enqueue(for_ms * MS, Event::FaultEnds(index));
        }
    }

    /// Runs for `time`, or until an invariant is broken.
    pub fn violation_within(&mut self, time: Duration) -> Option<Violation> {
        self.world.run_to(self.world.now + us(time));
        self.world.history.violation.clone()
    }

    /// C6.23: checks only I19 from now on.
    pub fn allow_second_cluster(&mut self) {
        self.world.history.allows_second_cluster = true;
    }

    /// Gives these nodes credentials that no other node trusts.
    pub fn change_credentials(&mut self, nodes: &[usize]) {
        self.world.network.old_secret = (0..self.world.nodes.len()).collect();
        for node in nodes {
            self.world.network.old_secret.remove(&(node - 1));
            self.world.nodes[node - 1].notices.renew();
        }
    }

    /// Restarts a node's agent without its record. Its other files stay.
    pub fn lose_record(&mut self, node: usize) {
        self.world.kill_agent(node - 1, 100);
        self.world.nodes[node - 1].record = None;
    }

    /// Starts `count` clients of one kind.
    pub fn add_writers(&mut self, count: usize, writer: Writer) {
        for _ in 0..count {
            self.world.add_writer(writer);
        }
    }

    /// Lets the writers of an account stop after their next commit.
    pub fn stop_writers(&mut self, user: &str) {
        self.world.writers.stop(user);
    }

    /// Returns the number of commits of an account's writers.
    pub fn commits_of(&self, user: &str) -> u64 {
        self.world.writers.commits_of(user)
    }

    /// Returns the time that a replica needs for the rows in its relay log.
    pub fn backlog(&self, node: usize) -> Duration {
        let relay = self.world.nodes[node - 1].mysqld.relay.iter();
        Duration::from_micros(relay.map(|tx| self.world.writers.apply_time(tx)).sum())
    }

    /// Ends every fault, and waits until one node leads, and all others follow it and have what was acknowledged (I6).
    ///
    /// # Panics
    /// The cluster does not come to that.
    pub fn heal(&mut self) {
        self.world.heal();
        self.world.run();
        self.assert_sound();
        assert!(
            self.world.settled.is_some() && self.world.decisions == 0,
            "an operator had to choose the primary"
        );
    }

    fn assert_sound(&self) {
        if let Some(violation) = &self.world.history.violation {
            panic!("{} is broken: {}", violation.invariant, violation.message);
        }
    }

    /// Sends a request of xenoncli to this node's agent, and returns the answer.
    ///
    /// # Panics
    /// The agent does not answer.
    pub fn command(&mut self, node: usize, request: Request) -> Reply {
        self.world.answer = None;
        self.world.command(node - 1, request);
        self.run_until("an answer to an operator", ANSWER_TIMEOUT, |it| it.world.answer.is_some());
        self.world.answer.take().unwrap_or_else(|| panic!("it was there a line above"))
    }

    /// Injects an input that the simulated host never produces.
    pub fn inject(&mut self, node: usize, input: xenon_node::Input) {
        self.world.send_input(node - 1, MS, input);
    }

    /// Lets the table that is not crash-safe lose rows, which the node's last crash may have spared.
    pub fn damage_table(&mut self, node: usize) {
        self.world.damage_table(node - 1);
    }

    /// Returns whether the node's table that is not crash-safe has every row.
    pub fn has_intact_table(&self, node: usize) -> bool {
        self.world.nodes[node - 1].mysqld.table_loss == 0
    }

    /// Keeps a node's applier inside one long statement, or lets it finish.
    pub fn set_applier_busy(&mut self, node: usize, busy: bool) {
        self.world.nodes[node - 1].mysqld.applier_busy = busy;
    }

    /// Ends an XA branch on a replica, and returns the GTID of that decision.
    pub fn decide_xa_on(&mut self, node: usize, is_prepared_elsewhere: bool) -> xenon_gtid::Gtid {
        self.world.decide_xa_on_replica(node - 1, is_prepared_elsewhere)
    }

    /// Returns whether the node's server has executed the transaction.
    pub fn has_executed(&self, node: usize, gtid: &xenon_gtid::Gtid) -> bool {
        self.world.nodes[node - 1].mysqld.executed.contains(gtid)
    }

    /// A time from now, milliseconds since 1970.
    pub fn unix_ms_in(&self, time: Duration) -> u64 {
        self.world.unix_ms() + us(time) / MS
    }

    /// The status that this node's agent reports; `None` while the agent does not run.
    pub fn status(&self, node: usize) -> Option<NodeStatus> {
        self.world.nodes[node - 1].agent.as_ref().map(|agent| agent.node.status())
    }

    /// Returns the summary of the cluster's latest report of a promotion.
    pub fn last_promotion(&self) -> Option<&xenon_api::ReportHead> {
        self.world.reports.iter().rfind(|head| head.outcome == xenon_api::ReportOutcome::Promoted)
    }

    /// Returns whether this node's agent runs and would answer `/ready` with 200.
    pub fn is_ready(&self, node: usize) -> bool {
        self.world.nodes[node - 1].agent.as_ref().is_some_and(|agent| agent.node.checks().ready.is_ok())
    }

    /// Returns whether this node's mysqld is down after a clean shutdown.
    pub fn has_shut_down(&self, node: usize) -> bool {
        let server = &self.world.nodes[node - 1].mysqld;
        server.process == Process::Down && server.ended_cleanly
    }

    /// Counts the lines of this node's log that contain the text.
    pub fn logged(&self, node: usize, text: &str) -> usize {
        let its = format!("{} log ", self.world.nodes[node - 1].id);
        let lines = self.world.log.lines().iter();
        lines.filter(|line| line.contains(text) && line.contains(&its)).count()
    }

    fn is_witness(&self, node: usize) -> bool {
        self.world.nodes[node - 1].witness
    }

    /// The mysqld of this node runs, and is past its crash recovery.
    pub fn runs(&self, node: usize) -> bool {
        self.world.nodes[node - 1].mysqld.process == Process::Running
    }

    /// Returns whether the node's server turns applications away.
    pub fn is_offline(&self, node: usize) -> bool {
        self.world.nodes[node - 1].mysqld.offline
    }

    /// The mysqld of this node lets clients write.
    pub fn is_open(&self, node: usize) -> bool {
        self.world.nodes[node - 1].mysqld.takes_writes()
    }

    /// Returns whether flow control delays commits on this node's server.
    pub fn is_throttled(&self, node: usize) -> bool {
        self.world.is_throttled(node - 1)
    }

    /// A pool's client that took this server for the primary is still connected.
    pub fn has_client(&self, node: usize) -> bool {
        self.world.nodes[node - 1].mysqld.pooled.is_some()
    }

    /// The mysqld of `node` is read-only, replicates from `leader`, and has all that the leader has.
    pub fn follows(&self, node: usize, leader: usize) -> bool {
        let (server, source) = (&self.world.nodes[node - 1].mysqld, &self.world.nodes[leader - 1].mysqld);
        server.super_read_only
            && self.world.replicates_from(node - 1, leader - 1)
            && server.executed.contains_set(&source.executed)
    }

    /// Number of transactions that were acknowledged to clients.
    pub fn acknowledged(&self) -> u64 {
        self.world.history.acknowledged_count()
    }
}

/// A failed test shows the end of the log, and its faults as a schedule.
impl Drop for Scenario {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let lines = self.world.log.lines();
            lines.iter().skip(lines.len().saturating_sub(LAST_LINES)).for_each(|line| eprintln!("{line}"));
            eprintln!("\n{}", self.world.schedule);
        }
    }
}

fn us(time: Duration) -> Us {
    Us::try_from(time.as_micros()).unwrap_or(Us::MAX)
}
