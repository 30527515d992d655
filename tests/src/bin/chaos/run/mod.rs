//! The rounds, one after the other, and what must be so after each.

mod faults;
mod operation;
mod switchover;
mod waiting_commits;

use crate::excuse::Excuses;
use crate::operations::{Operation, Operations};
use crate::priorities::Priorities;
use crate::recovery::{self, Recovery, Timeline};
use crate::repairs::Repairs;
use crate::report::Report;
use crate::schedule::{Round, Settle, destroys_data};
use crate::search_table::SearchTable;
use crate::sites::Sites;
use crate::tally::Tally;
use crate::uptime::{Period, Uptime};
use anyhow::{Context, Result, bail, ensure};
use jiff::Timestamp;
use std::time::{Duration, Instant};
use xenon_api::{JobKind, NodeState, NodeStatus};
use xenon_testkit::{
    Check, Delay, Fault, History, Inserter, InserterOptions, LocalCluster, WritableOverlap, WriterWatch,
    check,
};
use xenon_tests::list_append::{ListAppend, Verdict};
use xenon_tests::workload::Workload;

/// The cluster comes up within this.
const COMES_UP: Duration = Duration::from_secs(90);
/// The limit for serving clients after all faults have ended. A mysqld that started on a full disk first sleeps for 60 s.
const SERVES: Duration = Duration::from_secs(120);
/// All nodes follow within this after all faults are taken back, a rebuild included.
const WHOLE: Duration = Duration::from_secs(180);
/// Pause between two checks of the cluster.
const OBSERVE_INTERVAL: Duration = Duration::from_millis(100);
/// Clients count as served after so many inserts.
const SERVED: u64 = 20;
/// Idle sessions read this long before the heal, so that a stopped agent finds their statements when it continues.
const READ_BEFORE_HEAL: Duration = Duration::from_millis(100);
/// A check of everything after so many rounds.
const CHECK_EVERY: usize = 10;

/// What a run has besides its faults.
pub(crate) struct Features {
    pub(crate) archives: bool,
    pub(crate) has_operations: bool,
    pub(crate) sites: Option<Sites>,
}

/// Breaks the cluster until the time is over, then checks everything. Returns the workload and its start time.
pub(crate) async fn run(
    cluster: &LocalCluster,
    seed: u64,
    rounds: impl Iterator<Item = (usize, Round)>,
    time: Duration,
    Features { archives, has_operations, sites }: Features,
    report: &Report,
) -> Result<(Workload, Timestamp)> {
    let leader = cluster.serve(COMES_UP).await?;
    if archives {
        xenon_tests::archive::wait_for_first_backup(cluster).await?;
    }
    let operations = match has_operations {
        true => Some(Operations::prepare(cluster, leader, seed, sites.is_some()).await?),
        false => None,
    };
    let options = InserterOptions {
        every: Duration::from_millis(25),
        search_every: Duration::from_millis(25),
        ..InserterOptions::default()
    };
    let mut chaos = Chaos {
        cluster,
        report,
        round: 0,
        client: Inserter::start(cluster, options.clone()).await?,
        options,
        told: Vec::new(),
        workload: Workload::start(cluster, seed).await?,
        switchovers: Vec::new(),
        lists: ListAppend::start(cluster, seed).await?,
        search_table: None,
        checks: 0,
        resumed: Instant::now(),
        watch: WriterWatch::start(cluster)?,
        sightings: Vec::new(),
        delays: Vec::new(),
        excuses: Excuses::default(),
        uptime: Uptime::watch(cluster),
        recoveries: Vec::new(),
        repairs: Repairs::default(),
        priorities: Priorities::default(),
        tally: Tally::default(),
        sites,
        operations,
    };
    report.line(0, "begin", &format!("node{} leads {} nodes", leader + 1, cluster.nodes().len()));
    let begun = Timestamp::now();
    let outcome = Box::pin(chaos.play_all(rounds, time)).await;
    chaos.summarize();
    let saved = report.save("history.txt", &chaos.lists.history().listing());
    outcome.and(saved)?;
    Ok((chaos.workload, begun))
}

struct Chaos<'a> {
    cluster: &'a LocalCluster,
    report: &'a Report,
    round: usize,
    client: Inserter,
    options: InserterOptions,
    /// What clients before the present one were told.
    told: Vec<History>,
    workload: Workload,
    /// For each switchover without a fault, whether it moved the primary.
    switchovers: Vec<bool>,
    lists: ListAppend,
    search_table: Option<SearchTable>,
    checks: usize,
    /// The time since which the clients have been writing.
    resumed: Instant,
    watch: WriterWatch,
    /// The observations of two writable servers that nothing excuses.
    sightings: Vec<WritableOverlap>,
    delays: Vec<Delay>,
    excuses: Excuses,
    uptime: Uptime,
    recoveries: Vec<Recovery>,
    repairs: Repairs,
    priorities: Priorities,
    tally: Tally,
    sites: Option<Sites>,
    operations: Option<Operations>,
}

impl Chaos<'_> {
    fn say(&self, event: &str, what: &str) {
        self.report.line(self.round, event, what);
    }

    async fn play_all(&mut self, rounds: impl Iterator<Item = (usize, Round)>, time: Duration) -> Result<()> {
        let begun = Instant::now();
        for (number, round) in rounds.take_while(|_| begun.elapsed() < time) {
            self.round = number;
            self.play(&round).await.with_context(|| format!("round {number}"))?;
        }
        self.end().await
    }

    async fn play(&mut self, round: &Round) -> Result<()> {
        self.prepare(round).await?;
        let idle_until_heal = self.lists.open_idle_sessions().await;
        let idle_until_served = self.lists.open_idle_sessions().await;
        let leader = self.cluster.wait_for_leader(SERVES).await?.value;
        let voters = crate::cluster::voters(self.cluster, leader).await?;
        let begun = Instant::now();

        self.begin_actions(round, leader).await?;
        let operation = self.begin_operation(round, leader).await?;
        let struck = self.strike_all(round, leader).await?;
        let faults: Vec<Fault> = struck.iter().map(|struck| struck.fault).collect();
        tokio::time::sleep(round.hold.saturating_sub(READ_BEFORE_HEAL)).await;
        self.lists.read_on(idle_until_heal);
        tokio::time::sleep(READ_BEFORE_HEAL).await;
        operation.iter().for_each(Operation::interrupt);
        let periods = self.heal_all(struck).await?;
        let healed = Instant::now();

        self.revive()?;
        self.serves(begun).await?;
        self.lists.read_on(idle_until_served);
        self.complete_operation(operation).await?;
        let settled = self.settle(round.settle).await;
        // Writes can pause again while a node returns.
        let timeline = self.timeline(begun, voters, periods);
        self.measure(&timeline, healed, describe(round, &faults)).await;
        settled?;
        if self.round.is_multiple_of(CHECK_EVERY) {
            self.check_and_resume().await?;
        }
        Ok(())
    }

    /// Begins what precedes the faults: a switchover, a cut of the sites' link, or a new priority.
    async fn begin_actions(&mut self, round: &Round, leader: usize) -> Result<()> {
        let nodes = self.cluster.nodes().len();
        if let Some(target) = round.switchover.map(|target| target.node(leader, nodes)) {
            self.switch_over(leader, target, round.faults.is_empty() && round.scenario.is_none()).await?;
        }
        // The link bypasses the partitions of single nodes, so a scenario cuts it too. A rebuild may need the other site.
        if let Some(sites) = &self.sites
            && (round.scenario.is_some() || sites.is_cut_in(self.round))
            && !round.has(destroys_data)
        {
            sites.link.cut();
            self.say("strike", "the link between the sites is cut");
        }
        if let Some((target, priority)) = round.priority {
            let node = target.node(leader, nodes);
            self.priorities.set(self.cluster, node, priority, SERVES).await?;
            self.say("priority", &format!("node{}: {priority}", node + 1));
        }
        Ok(())
    }

    async fn settle(&mut self, wanted: Settle) -> Result<()> {
        self.workload.wait_for_progress(self.cluster, WHOLE).await?;
        let statuses = self.cluster.statuses().await;
        let is_damaged =
            statuses.iter().flatten().any(|status| is_invalid(status) || status.repair.is_some());
        if wanted == Settle::Whole || is_damaged {
            self.whole().await?;
        }
        self.observe()
    }

    /// Records the new repairs, and the new sightings of two writable servers.
    fn observe(&mut self) -> Result<()> {
        self.sightings.extend(self.excuses.unexcused(&self.watch.take()));
        for line in self.repairs.observe(self.cluster)? {
            self.say("repair", &line);
        }
        Ok(())
    }

    fn timeline(&self, begun: Instant, voters: Vec<usize>, faults: Vec<Period>) -> Timeline {
        let round = begun.max(self.resumed)..Instant::now();
        let mut writes: Vec<Instant> =
            self.client.seen(|history| history.acknowledged().map(|attempt| attempt.end).collect());
        writes.extend(self.lists.writes_since(begun).into_iter().map(|(_, time)| time));
        Timeline { round, voters, faults, runs: self.uptime.runs(), writes }
    }

    async fn measure(&mut self, timeline: &Timeline, healed: Instant, cause: String) {
        let first_write = self.lists.writes_since(healed).into_iter().map(|(_, time)| time).min();
        let mut recovery = Recovery {
            round: self.round,
            cause,
            period: timeline.longest_recovery(),
            port_wait: healed..first_write.unwrap_or(timeline.round.end),
            phases: Vec::new(),
        };
        self.say("recovery", &recovery.times());
        if let Some(period) = recovery.slow_period() {
            recovery.phases = crate::phases::describe(self.cluster, period, &timeline.runs).await;
        }
        self.recoveries.push(recovery);
    }

    async fn check_and_resume(&mut self) -> Result<()> {
        self.clear_priorities().await?;
        self.whole().await?;
        self.check().await?;
        self.repairs.check_kept_data(self.cluster)?;
        self.resume().await
    }

    /// Starts the clients again after a check.
    async fn resume(&mut self) -> Result<()> {
        self.resumed = Instant::now();
        self.workload.resume();
        self.lists.resume();
        if self.checks % 2 == 1 {
            self.search_table = Some(SearchTable::create(self.cluster, SERVES).await?);
        }
        self.client = Inserter::start(self.cluster, self.options.clone()).await?;
        Ok(())
    }

    /// Restores the default priorities, which would undo a switchover or move the primary during a check.
    async fn clear_priorities(&mut self) -> Result<()> {
        if self.priorities.clear(self.cluster, SERVES).await? {
            self.say("priority", "all nodes have the default");
        }
        Ok(())
    }

    /// Starts agents that have ended by themselves, as systemd does. A panic fails the run.
    fn revive(&self) -> Result<()> {
        for index in 0..self.cluster.nodes().len() {
            if let Some(how) = self.cluster.agent_exit(index) {
                let log = std::fs::read(self.cluster.node(index)?.agent_log())?;
                ensure!(
                    !String::from_utf8_lossy(&log).contains("panicked at"),
                    "the agent of node{} panicked",
                    index + 1
                );
                self.say("revive", &format!("node{}: its agent has ended by itself: {how}", index + 1));
                self.cluster.start_agent(index)?;
            }
        }
        Ok(())
    }

    /// Waits for new writes, both directly and through a port.
    async fn serves(&self, begun: Instant) -> Result<()> {
        let healed = Instant::now();
        let wanted = self.client.acknowledged() + SERVED;
        while self.client.acknowledged() < wanted || self.lists.writes_since(healed).is_empty() {
            if healed.elapsed() > SERVES {
                bail!("clients are not served within {} s:{}", SERVES.as_secs(), self.states().await);
            }
            self.revive()?;
            tokio::time::sleep(OBSERVE_INTERVAL).await;
        }
        let waited = self.client.seen(|history| history.longest_gap(begun));
        let (gap, node) = waited.context("an OK")?;
        self.say("served", &format!("by node{}; clients waited {:.2} s", node + 1, gap.as_secs_f64()));
        Ok(())
    }

    /// A line for each node: what it is, and what it warns of.
    async fn states(&self) -> String {
        let line = |(status, number): (Option<NodeStatus>, usize)| match status {
            Some(status) => format!("\nnode{number}: {}; {}", status.state, status.warnings.join("; ")),
            None => format!("\nnode{number}: its agent does not answer"),
        };
        self.cluster.statuses().await.into_iter().zip(1..).map(line).collect()
    }

    /// Waits until all nodes follow, their rebuilds have ended, and their write ports serve.
    async fn whole(&mut self) -> Result<()> {
        let until = Instant::now() + WHOLE;
        let followers = self.cluster.nodes().len() - 1;
        while self.cluster.followed_by(followers).await.is_none() || self.is_repairing().await {
            if Instant::now() > until {
                bail!("not all nodes follow within {} s:{}", WHOLE.as_secs(), self.states().await);
            }
            self.revive()?;
            tokio::time::sleep(OBSERVE_INTERVAL).await;
        }
        self.applied(until).await?;
        crate::cluster::check_host_names(self.cluster).await?;
        self.lists.wait_for_progress(self.cluster, SERVES).await?;
        self.say("whole", "all nodes follow");
        self.observe()
    }

    async fn is_repairing(&self) -> bool {
        self.cluster.statuses().await.into_iter().flatten().any(|status| {
            status.repair.is_some()
                || status.job.is_some_and(|job| job.kind == JobKind::Rebuild && job.is_active())
        })
    }

    /// Waits until all have applied what the primary has now: a node that has received it could lead, after a long wait.
    async fn applied(&self, until: Instant) -> Result<()> {
        let leader = self.cluster.wait_for_leader(SERVES).await?.value;
        let executed = async || Some(self.cluster.status(leader).await.ok()?.mysql.executed);
        let there = self.cluster.wait_until(SERVES, "the leader says what it has", executed).await?.value;
        let left = until.saturating_duration_since(Instant::now());
        let what = "all nodes have applied what the primary had";
        self.cluster
            .wait_until(left, what, async || {
                let statuses = self.cluster.statuses().await;
                let has = |status: &NodeStatus| status.mysql.executed.contains_set(&there);
                statuses.iter().all(|status| status.as_ref().is_some_and(has)).then_some(())
            })
            .await
            .map(drop)
    }

    /// Compares what clients were told with what the servers hold, while nobody writes.
    async fn check(&mut self) -> Result<Verdict> {
        self.checks += 1;
        if let Some(table) = self.search_table.take() {
            let summary = table.check_and_drop(self.cluster, WHOLE).await?;
            self.say("check", &summary);
        }
        let summary = self.workload.check(self.cluster, WHOLE).await?;
        self.say("check", &summary);
        let verdict = self.lists.check(self.cluster, WHOLE).await?;
        self.say("check", &format!("{}; {verdict}", self.lists.summary()));
        self.told.push(self.client.stop()?);
        let what = Check {
            histories: self.told.iter().collect(),
            sightings: std::mem::take(&mut self.sightings),
            delays: self.delays.clone(),
            without: Vec::new(),
            bound: WHOLE,
        };
        let checked = check(self.cluster, what).await?;
        self.say("check", &checked.to_string());
        Ok(verdict)
    }

    async fn end(&mut self) -> Result<()> {
        self.clear_priorities().await?;
        self.serves(Instant::now()).await?;
        self.whole().await?;
        let verdict = self.check().await?;
        let missing = verdict.missing_evidence(&self.lists.history(), self.cluster.nodes().len());
        ensure!(missing.is_empty(), "the list-append workload did too little: {}", missing.join("; "));
        self.repairs.check_kept_data(self.cluster)?;
        self.operations.iter().try_for_each(Operations::check)?;
        self.tally.check()
    }

    fn summarize(&self) {
        self.say("end", &self.tally.to_string());
        self.operations.iter().for_each(|operations| self.say("end", &operations.summary()));
        let moved = self.switchovers.iter().filter(|has_moved| **has_moved).count();
        self.say(
            "end",
            &format!("{moved} of {} switchovers without a fault moved the primary", self.switchovers.len()),
        );
        for line in self.repairs.summary().into_iter().chain(recovery::summary(&self.recoveries)) {
            self.say("end", &line);
        }
    }
}

/// Names what happened in a round.
fn describe(round: &Round, faults: &[Fault]) -> String {
    let mut names: Vec<String> = match round.scenario {
        Some(scenario) => vec![scenario.name().to_owned()],
        None => faults.iter().map(Fault::to_string).collect(),
    };
    names.extend(round.switchover.map(|_| "switchover".to_owned()));
    names.extend(round.priority.map(|_| "priority".to_owned()));
    names.join(", ")
}

/// It holds what nobody acknowledged; seen on its server, not remembered from before a restart.
fn is_invalid(status: &NodeStatus) -> bool {
    status.state == NodeState::Invalid && status.mysql.alive && !status.errant.is_empty()
}
