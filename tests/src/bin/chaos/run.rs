//! The rounds, one after the other, and what must be so after each.

use crate::excuse::Excuses;
use crate::priorities::Priorities;
use crate::report::Report;
use crate::schedule::{Round, Settle, destroys_data};
use crate::sites::{Sites, is_same_site};
use crate::tally::Tally;
use anyhow::{Context, Result, bail, ensure};
use jiff::Timestamp;
use std::time::{Duration, Instant};
use xenon_api::{NodeState, NodeStatus, Request};
use xenon_testkit::{
    Check, Delay, Fault, History, InjectedFault, Inserter, InserterOptions, LocalCluster, Resource,
    WritableOverlap, WriterWatch, check,
};
use xenon_tests::workload::{Job, Workload};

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
/// A switchover may wait this long for its target to catch up.
const SWITCHOVER_WAIT_MS: u64 = 5_000;
/// A switchover counts as aborted when its target does not lead after this.
const SWITCHES: Duration = Duration::from_secs(15);
/// A run fails when this many switchovers in a row are refused or aborted without a fault.
const FAILED_SWITCHOVERS_MAX: usize = 5;
/// A check of everything after so many rounds.
const CHECK_EVERY: usize = 10;

/// Breaks the cluster until the time is over, then checks everything. Returns the workload and its start time.
pub(crate) async fn run(
    cluster: &LocalCluster,
    seed: u64,
    rounds: impl Iterator<Item = (usize, Round)>,
    time: Duration,
    archives: bool,
    sites: Option<Sites>,
    report: &Report,
) -> Result<(Workload, Timestamp)> {
    let leader = cluster.serve(COMES_UP).await?;
    if archives {
        xenon_tests::archive::wait_for_first_backup(cluster).await?;
    }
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
        watch: Some(WriterWatch::start(cluster)?),
        delays: Vec::new(),
        excuses: Excuses::default(),
        gaps: Vec::new(),
        priorities: Priorities::default(),
        tally: Tally::default(),
        sites,
    };
    report.line(0, "begin", &format!("node{} leads {} nodes", leader + 1, cluster.nodes().len()));
    let (begun, until) = (Timestamp::now(), Instant::now() + time);
    for (number, round) in rounds {
        if Instant::now() >= until {
            break;
        }
        chaos.round = number;
        let doing = format!("round {}", chaos.round);
        chaos.play(&round).await.context(doing)?;
    }
    chaos.end().await?;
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
    watch: Option<WriterWatch>,
    delays: Vec<Delay>,
    excuses: Excuses,
    gaps: Vec<Duration>,
    priorities: Priorities,
    tally: Tally,
    sites: Option<Sites>,
}

impl Chaos<'_> {
    fn say(&self, event: &str, what: &str) {
        self.report.line(self.round, event, what);
    }

    async fn play(&mut self, round: &Round) -> Result<()> {
        let resets = round.has(|fault| matches!(fault, Fault::BinlogReset(_)));
        if round.switchover.is_some() || resets {
            self.clear_priorities().await?;
        }
        if round.has(destroys_data) {
            // Only one copy may be lost at a time, and the last round may have left a node that needs a rebuild.
            self.whole().await?;
            self.cluster.wait_until_settled(WHOLE).await?;
        }
        let leader = self.cluster.wait_for_leader(SERVES).await?.value;
        let nodes = self.cluster.nodes().len();
        if let Some(job) = round.job {
            self.say("job", &format!("{job:?}"));
            self.workload.begin(job);
        }
        let begun = Instant::now();
        if let Some(target) = round.switchover.map(|target| target.node(leader, nodes)) {
            self.switch_over(leader, target, round.faults.is_empty()).await?;
        }
        // The clients stop for a reset until all nodes have caught up, and a rebuild may need the other site.
        let may_cut = !resets && !round.has(destroys_data);
        if let Some(sites) = self.sites.as_ref().filter(|sites| may_cut && sites.is_cut_in(self.round)) {
            sites.link.cut();
            self.say("strike", "the link between the sites is cut");
        }
        if let Some((target, priority)) = round.priority {
            let node = target.node(leader, nodes);
            self.priorities.set(self.cluster, node, priority, SERVES).await?;
            self.say("priority", &format!("node{}: {priority}", node + 1));
        }
        let mut struck = Vec::new();
        for (target, kind, pause) in &round.faults {
            // The schedule's own time, not a wait for anything.
            tokio::time::sleep(*pause).await;
            let fault = kind(target.node(leader, nodes));
            if fault == Fault::BinlogReset(leader) {
                self.reset_primary(leader).await?;
            } else {
                struck.extend(self.strike(fault, leader).await);
            }
        }
        tokio::time::sleep(round.hold).await;
        let faults: Vec<Fault> = struck.iter().map(|struck| struck.fault).collect();
        if let Some(sites) = &self.sites {
            sites.link.mend()?;
        }
        for struck in struck {
            self.heal(struck).await?;
        }
        self.excuses.on_healed();
        self.revive()?;
        self.serves(begun).await?;
        self.workload.wait_for_progress(self.cluster, WHOLE).await?;
        for fault in faults {
            if let Fault::Exhausted(node, Resource::Descriptors) = fault
                && crate::cluster::rebuild_if_applier_stays_stopped(self.cluster, node).await?
            {
                self.say("rebuild", &format!("node{}: its applier has stayed stopped", node + 1));
            }
        }
        let statuses = self.cluster.statuses().await;
        let is_damaged =
            statuses.iter().flatten().any(|status| is_invalid(status) || status.repair.is_some());
        if round.settle == Settle::Whole || is_damaged {
            self.whole().await?;
        }
        if self.round.is_multiple_of(CHECK_EVERY) {
            self.clear_priorities().await?;
            self.whole().await?;
            self.check(Vec::new()).await?;
            self.resume().await?;
        }
        Ok(())
    }

    async fn strike(&mut self, fault: Fault, leader: usize) -> Option<InjectedFault> {
        self.excuses.on_strike(self.cluster, fault);
        let result = self.cluster.strike(fault).await;
        self.tally.add(fault, result.is_ok());
        match &result {
            Ok(_) if fault.node() == leader => self.say("strike", &format!("{fault} (leads)")),
            Ok(_) => self.say("strike", &fault.to_string()),
            // The process does not run, or the server does not answer: an earlier fault has seen to that.
            Err(error) => self.say("skip", &format!("{fault}: {error}")),
        }
        if matches!(fault, Fault::TmpdirFull(_)) {
            // Small transactions need no temporary file.
            self.workload.begin(Job::LargeTransaction);
        }
        result.ok()
    }

    /// Resets the primary's binary log while no client writes. Until its agent notices, the server would reuse GTIDs,
    /// and the replicas would acknowledge and skip those transactions. The protocol does not cover that (S3.19).
    async fn reset_primary(&mut self, leader: usize) -> Result<()> {
        self.check(Vec::new()).await?;
        self.strike(Fault::BinlogReset(leader), leader).await.context("the reset has failed")?;
        let is_replaced = async || self.cluster.leader().await.filter(|new| *new != leader);
        self.cluster.wait_until(SERVES, "another node replaces the reset primary", is_replaced).await?;
        self.resume().await
    }

    /// Starts the clients again after a check.
    async fn resume(&mut self) -> Result<()> {
        self.workload.resume();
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

    /// Begins a switchover to a node, or to its site. Waits for the result if no fault follows.
    async fn switch_over(&mut self, leader: usize, target: usize, waits: bool) -> Result<()> {
        let cluster = self.cluster;
        let begun = self.sites.as_mut().map(|sites| sites.begin_switchover(cluster, leader, target));
        let site = begun.transpose()?.flatten();
        let is_accepted = match site {
            Some(site) => {
                self.say("request", &format!("switchover to site {site}"));
                true
            }
            None => self.request_switchover(leader, target).await?,
        };
        if !waits {
            return Ok(());
        }
        let is_wanted = |node: usize| node == target || (site.is_some() && is_same_site(node, target));
        self.await_switchover(target, is_wanted, is_accepted).await
    }

    /// Returns whether the leader accepts the request. It may refuse while the target recovers from the last round.
    async fn request_switchover(&self, leader: usize, target: usize) -> Result<bool> {
        let (leader, target) = (self.cluster.node(leader)?, self.cluster.node(target)?);
        let request =
            Request::Switchover { target: Some(target.id()), dry_run: false, wait_ms: SWITCHOVER_WAIT_MS };
        let answer = self.cluster.caller().demand(&leader.endpoint, request, SWITCHES).await;
        match &answer {
            Ok(_) => self.say("request", &format!("switchover from {} to {}", leader.name, target.name)),
            Err(error) => self.say("skip", &format!("switchover to {}: {error}", target.name)),
        }
        Ok(answer.is_ok())
    }

    /// Records the result of a switchover. A long transaction or a lagging target may abort some, but not all of them.
    async fn await_switchover(
        &mut self,
        target: usize,
        is_wanted: impl Fn(usize) -> bool,
        is_accepted: bool,
    ) -> Result<()> {
        let leads = async || self.cluster.leader().await.filter(|leader| is_wanted(*leader));
        let has_moved =
            is_accepted && xenon_testkit::wait_until(SWITCHES, "the target leads", leads).await.is_ok();
        self.say(if has_moved { "done" } else { "aborted" }, &format!("switchover to node{}", target + 1));
        self.switchovers.push(has_moved);
        let failed = self.switchovers.iter().rev().take_while(|has_moved| !**has_moved).count();
        ensure!(
            failed < FAILED_SWITCHOVERS_MAX,
            "{failed} switchovers in a row failed:{}",
            self.states().await
        );
        Ok(())
    }

    async fn heal(&mut self, struck: InjectedFault) -> Result<()> {
        let fault = struck.fault;
        if fault.delays_answers() {
            self.delays.push(Delay { node: fault.node(), from: struck.there, until: Instant::now() });
        }
        if matches!(fault, Fault::DataDeleted(_)) {
            // Its agent rebuilds it. An empty server in its place would replay all that the run has written.
            // The node looks healthy until its agent notices, and the next round must not take a second copy away.
            let tablespace = self.cluster.node(fault.node())?.data().join("ibdata1");
            let is_back = async || tablespace.exists().then_some(());
            return self.cluster.wait_until(WHOLE, "the agent restores the data", is_back).await.map(drop);
        }
        let lasted = struck.at.elapsed();
        self.cluster.heal(struck).await.with_context(|| format!("taking back: {fault}"))?;
        self.say("heal", &format!("{fault}, after {:.1} s", lasted.as_secs_f64()));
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

    async fn serves(&mut self, begun: Instant) -> Result<()> {
        let healed = Instant::now();
        let wanted = self.client.acknowledged() + SERVED;
        while self.client.acknowledged() < wanted {
            if healed.elapsed() > SERVES {
                bail!("clients are not served within {} s:{}", SERVES.as_secs(), self.states().await);
            }
            self.revive()?;
            tokio::time::sleep(OBSERVE_INTERVAL).await;
        }
        let waited = self.client.seen(|history| history.longest_gap(begun));
        let (gap, node) = waited.context("an OK")?;
        self.gaps.push(gap);
        let what = format!(
            "by node{}; clients waited {:.2} s, {:.2} s of it healed",
            node + 1,
            gap.as_secs_f64(),
            gap.as_secs_f64().min(healed.elapsed().as_secs_f64())
        );
        self.say("served", &what);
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

    /// Waits until all nodes follow, and deletes their old data.
    async fn whole(&self) -> Result<()> {
        let until = Instant::now() + WHOLE;
        let followers = self.cluster.nodes().len() - 1;
        while self.cluster.followed_by(followers).await.is_none() {
            if Instant::now() > until {
                bail!("not all nodes follow within {} s:{}", WHOLE.as_secs(), self.states().await);
            }
            self.revive()?;
            tokio::time::sleep(OBSERVE_INTERVAL).await;
        }
        self.applied(until).await?;
        crate::cluster::check_host_names(self.cluster).await?;
        self.say("whole", "all nodes follow");
        let deleted = crate::cluster::delete_old_data(self.cluster).await?;
        if deleted > 0 {
            self.say("delete", &format!("{deleted} directories that rebuilds have kept"));
        }
        Ok(())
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
    async fn check(&mut self, sightings: Vec<WritableOverlap>) -> Result<()> {
        let summary = self.workload.check(self.cluster, WHOLE).await?;
        self.say("check", &summary);
        self.told.push(self.client.stop()?);
        let what = Check {
            histories: self.told.iter().collect(),
            sightings,
            delays: self.delays.clone(),
            without: Vec::new(),
            bound: WHOLE,
        };
        let checked = check(self.cluster, what).await?;
        self.say("check", &checked.to_string());
        Ok(())
    }

    async fn end(&mut self) -> Result<()> {
        self.clear_priorities().await?;
        self.serves(Instant::now()).await?;
        self.whole().await?;
        let sightings = self.watch.take().map_or(Ok(Vec::new()), WriterWatch::finish)?;
        let sightings = self.excuses.unexcused(&sightings);
        self.check(sightings).await?;
        self.say("end", &self.tally.to_string());
        self.tally.check()?;
        let moved = self.switchovers.iter().filter(|has_moved| **has_moved).count();
        self.say(
            "end",
            &format!("{moved} of {} switchovers without a fault moved the primary", self.switchovers.len()),
        );
        self.gaps.sort_unstable();
        let seconds = |place: usize| self.gaps.get(place).copied().unwrap_or_default().as_secs_f64();
        let count = self.gaps.len();
        let (median, last) = (seconds(count / 2), seconds(count.saturating_sub(1)));
        self.say(
            "end",
            &format!("{} rounds; clients waited {median:.2} s (median), at most {last:.2} s", count - 1),
        );
        Ok(())
    }
}

/// It holds what nobody acknowledged; seen on its server, not remembered from before a restart.
fn is_invalid(status: &NodeStatus) -> bool {
    status.state == NodeState::Invalid && status.mysql.alive && !status.errant.is_empty()
}
