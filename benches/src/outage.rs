//! Measures the write outage that a client sees during a failover or switchover.

use crate::page::Page;
use crate::phases::Phases;
use crate::samples::{Samples, format_ms};
use crate::system::{COMES_UP, Kind, STATEMENT_TIMEOUT, System};
use crate::{Arguments, network_faults};
use anyhow::{Context, Result, bail};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use xenon_api::{Request, TimingStatus};
use xenon_testkit::{Check, History, Inserter, InserterOptions, LocalCluster, Signal, check, wait_until};

/// Idle time before a fault, in which the previous change of primary completes.
const SETTLE_TIME: Duration = Duration::from_millis(1_200);
/// The number of background clients in addition to the measured one.
const BACKGROUND_CLIENTS: usize = 64;
/// Time for a switchover target to catch up under the background load.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(20);
/// A longer outage fails the run.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(60);

/// The failure or operation that replaces the primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    Switchover,
    SwitchoverBusy,
    SwitchoverMany,
    Killed,
    KilledOfFive,
    ShutDown,
    Hung,
    HostLost,
    CutOff,
    PortClosed,
    AgentKilled,
}

impl Fault {
    pub(crate) const ALL: [Fault; 11] = [
        Fault::Switchover,
        Fault::SwitchoverBusy,
        Fault::SwitchoverMany,
        Fault::Killed,
        Fault::KilledOfFive,
        Fault::ShutDown,
        Fault::Hung,
        Fault::HostLost,
        Fault::CutOff,
        Fault::PortClosed,
        Fault::AgentKilled,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Fault::Switchover => "switchover",
            Fault::SwitchoverBusy => "switchover-2ms",
            Fault::SwitchoverMany => "switchover-64",
            Fault::Killed => "killed",
            Fault::KilledOfFive => "killed-of-five",
            Fault::ShutDown => "shutdown",
            Fault::Hung => "hung",
            Fault::HostLost => "host-lost",
            Fault::CutOff => "cut-off",
            Fault::PortClosed => "closed-port",
            Fault::AgentKilled => "agent-killed",
        }
    }

    pub(crate) fn title(self) -> &'static str {
        match self {
            Fault::Switchover => "planned switchover",
            Fault::SwitchoverBusy => "planned switchover, inserts every 2 ms",
            Fault::SwitchoverMany => "planned switchover, 64 clients beside it",
            Fault::Killed => "kill -9 of the primary's mysqld",
            Fault::KilledOfFive => "kill -9, five nodes and two acknowledgements",
            Fault::ShutDown => "clean shutdown of the primary's mysqld",
            Fault::Hung => "hung mysqld (SIGSTOP)",
            Fault::HostLost => "host lost (agent and mysqld killed together)",
            Fault::CutOff => "primary cut off from the others, not from clients",
            Fault::PortClosed => "a primary that accepts no new connections",
            Fault::AgentKilled => "agent killed, mysqld alive",
        }
    }

    /// Returns the target for the median. A switchover at light load has none.
    pub(crate) fn target_ms(self) -> Option<f64> {
        match self {
            Fault::Switchover | Fault::SwitchoverBusy | Fault::SwitchoverMany => None,
            Fault::ShutDown => Some(100.0),
            Fault::Killed | Fault::KilledOfFive => Some(120.0),
            Fault::Hung => Some(2_500.0),
            Fault::HostLost | Fault::CutOff | Fault::AgentKilled => Some(1_800.0),
            Fault::PortClosed => Some(15_000.0),
        }
    }

    /// Returns whether the previous release sets the target, if it is given.
    pub(crate) fn is_compared_with_previous(self) -> bool {
        matches!(self, Fault::Killed | Fault::Hung | Fault::HostLost)
    }

    fn needs_network(self) -> bool {
        matches!(self, Fault::CutOff | Fault::PortClosed)
    }

    pub(crate) fn runs(self, arguments: &Arguments) -> u32 {
        // Starting and stopping the background clients takes 15 s per run.
        arguments.runs * if self.is_planned() && self != Fault::SwitchoverMany { 4 } else { 1 }
    }

    /// Returns whether the fault is measured on this kind of system. Group Replication detects a hung server or a lost
    /// host in the same way as a crash, and each run takes 30 s.
    fn applies_to(self, kind: Kind) -> bool {
        kind == Kind::Agents || self.is_planned() || matches!(self, Fault::Killed | Fault::ShutDown)
    }

    pub(crate) fn every(self) -> Duration {
        Duration::from_millis(if self == Fault::SwitchoverBusy { 2 } else { 10 })
    }

    pub(crate) fn is_planned(self) -> bool {
        matches!(self, Fault::Switchover | Fault::SwitchoverBusy | Fault::SwitchoverMany)
    }
}

/// The results of all runs of one fault on one system.
#[derive(Debug, Default)]
pub(crate) struct Outages {
    /// The outages in milliseconds.
    pub(crate) numbers: Samples,
    /// Rows that were acknowledged to clients, and that the survivors have.
    pub(crate) acknowledged: usize,
    /// The promotion phases that the agents reported.
    pub(crate) phases: Phases,
    /// How many terms each change of the primary took.
    pub(crate) terms: Vec<u64>,
    has_failed: bool,
}

impl Outages {
    pub(crate) fn cell(&self) -> String {
        if self.has_failed { "failed".to_owned() } else { self.numbers.times() }
    }
}

/// Repeats a fault, alternating between the systems so that other load on the machine affects them equally.
pub(crate) async fn measure_alternately(
    page: &mut Page,
    fault: Fault,
    runs: u32,
    arguments: &Arguments,
    systems: &[System],
) -> Vec<Outages> {
    let mut all: Vec<(Outages, Option<LocalCluster>)> = systems.iter().map(|_| Default::default()).collect();
    let obstacle = if fault.needs_network() { xenon_testkit::Network::obstacle() } else { None };
    obstacle.iter().for_each(|why| eprintln!("{}: not measured: {why}", fault.title()));
    for _ in (0..runs).filter(|_| obstacle.is_none()) {
        for (system, (gaps, kept)) in systems.iter().zip(&mut all) {
            if fault.applies_to(system.kind) && !gaps.has_failed {
                let done = turn(fault, system.clone(), kept, arguments, gaps).await;
                gaps.has_failed = page.keep(&format!("{}, {}", system.name, fault.title()), done).is_none();
            }
        }
    }
    all.into_iter().map(|(gaps, _)| gaps).collect()
}

/// Performs one run on one system. Switchovers reuse their cluster, and every other fault gets a new one.
async fn turn(
    fault: Fault,
    mut system: System,
    kept: &mut Option<LocalCluster>,
    arguments: &Arguments,
    gaps: &mut Outages,
) -> Result<()> {
    if fault.needs_network() {
        return tokio::task::block_in_place(|| network_faults::once(fault, system.options, gaps));
    }
    if fault == Fault::KilledOfFive {
        system.options.nodes = 5;
    }
    let cluster = match kept.take() {
        Some(cluster) => cluster,
        None => system.start().await?,
    };
    once(fault, &system, &cluster, arguments, gaps).await?;
    *kept = fault.is_planned().then_some(cluster);
    Ok(())
}

/// Injects the fault once and records the outage. Fails if an acknowledged row is lost.
pub(crate) async fn once(
    fault: Fault,
    system: &System,
    cluster: &LocalCluster,
    arguments: &Arguments,
    gaps: &mut Outages,
) -> Result<()> {
    let leader = system.primary(cluster).await?;
    let term = if system.kind == Kind::Agents { cluster.status(leader).await?.view_id } else { 0 };
    let options = InserterOptions { every: fault.every(), ..InserterOptions::default() };
    let client = Inserter::start_at(cluster, leader, options).await?;
    let mut crowd = Vec::new();
    for _ in (0..BACKGROUND_CLIENTS).filter(|_| fault == Fault::SwitchoverMany) {
        let every = Duration::from_millis(arguments.crowd_pause);
        crowd.push(
            Inserter::start_at(cluster, leader, InserterOptions { every, ..InserterOptions::one_of_many() })
                .await?,
        );
    }
    // Vary the fault's timing relative to inserts, heartbeats and probes.
    tokio::time::sleep(SETTLE_TIME + Duration::from_micros(rand::random_range(0..250_000))).await;

    if matches!(fault, Fault::Hung | Fault::HostLost) {
        // Timers detect these faults. At a fixed time after the start, each agent would meet the same phase in every run.
        tokio::time::sleep(Duration::from_secs(1).mul_f64(rand::random())).await;
    }
    let begun = match system.kind {
        Kind::Group if fault.is_planned() => set_as_primary(cluster, leader, None).await?,
        _ => strike(fault, cluster, leader).await?,
    };
    let taken_over = async || client.seen(|history| history.takeover(begun));
    let gap_ms =
        wait_until(OUTAGE_TIMEOUT, "another node serves the client", taken_over).await?.value.as_secs_f64()
            * 1e3;
    eprintln!("{}, {}: {}", system.name, fault.title(), format_ms(gap_ms));
    gaps.numbers.push(gap_ms);
    client.wait_acknowledged(5, OUTAGE_TIMEOUT).await?;
    if system.kind != Kind::Agents {
        return Ok(());
    }
    let status = cluster.status(cluster.wait_for_leader(COMES_UP).await?.value).await?;
    gaps.terms.push(status.view_id.saturating_sub(term));
    if let Some(TimingStatus { phases, .. }) = status.last_promotion {
        let told: Vec<_> = phases.iter().map(|(name, ms)| format!("{name} {ms:.1}")).collect();
        eprintln!("  {}", told.join(", "));
        gaps.phases.add(&phases);
    }
    let without = if fault.is_planned() { Vec::new() } else { vec![leader] };
    if without.is_empty() {
        system.primary(cluster).await?;
    }
    crowd.push(client);
    // A client stops only after its next pause, so stop them concurrently.
    let ending: Vec<_> =
        crowd.into_iter().map(|client| tokio::task::spawn_blocking(|| client.finish())).collect();
    let mut histories: Vec<History> = Vec::new();
    for client in ending {
        histories.push(client.await??);
    }
    let what = Check { histories: histories.iter().collect(), without, bound: COMES_UP, ..Check::default() };
    gaps.acknowledged += check(cluster, what).await?.acknowledged;
    Ok(())
}

/// Kills the primary of a cluster that is used again, and waits until that server follows.
pub(crate) async fn kill_and_heal(
    system: &System,
    cluster: &LocalCluster,
    arguments: &Arguments,
    gaps: &mut Outages,
    meanwhile: impl Sized,
) -> Result<()> {
    let killed = system.primary(cluster).await?;
    once(Fault::Killed, system, cluster, arguments, gaps).await?;
    drop(meanwhile);
    heal(cluster, killed).await
}

/// Waits until a killed server follows again, and its vote counts.
pub(crate) async fn heal(cluster: &LocalCluster, killed: usize) -> Result<()> {
    // The agent backs off after repeated crashes, so request the restart explicitly.
    cluster.caller().call(&cluster.node(killed)?.endpoint, Request::MysqlStart, STATEMENT_TIMEOUT).await?;
    cluster.wait_all_following(cluster.nodes().len() - 1, COMES_UP).await?;
    let is_trusted = async || cluster.status(killed).await.ok()?.possible_loss.is_none().then_some(());
    cluster.wait_until(COMES_UP, "its vote counts", is_trusted).await.map(drop)
}

/// Performs a Group Replication switchover and returns its start time.
pub(crate) async fn set_as_primary(
    cluster: &LocalCluster,
    primary: usize,
    timeout_s: Option<u32>,
) -> Result<Instant> {
    let timeout = timeout_s.map(|seconds| format!(", {seconds}")).unwrap_or_default();
    let next = (primary + 1) % cluster.nodes().len();
    let uuid: String = cluster.admin(next).await?.row("SELECT @@server_uuid", STATEMENT_TIMEOUT).await?;
    let mut sql = cluster.admin(primary).await?;
    let begun = Instant::now();
    sql.run(&format!("SELECT group_replication_set_as_primary('{uuid}'{timeout})"), COMES_UP).await?;
    Ok(begun)
}

/// Injects the fault and returns its start time.
pub(crate) async fn strike(fault: Fault, cluster: &LocalCluster, leader: usize) -> Result<Instant> {
    let signalled = |signal: Signal| -> Result<Instant> {
        let mysqld = cluster.mysqld(leader)?;
        let begun = Instant::now();
        mysqld.signal(signal)?;
        Ok(begun)
    };
    match fault {
        Fault::Switchover | Fault::SwitchoverBusy | Fault::SwitchoverMany => {
            let target = cluster.node((leader + 1) % cluster.nodes().len())?.id();
            let endpoint = cluster.node(leader)?.endpoint;
            let begun = Instant::now();
            // The target may lag under load. Wait for it while writes continue, as `--wait` does.
            let request = match fault {
                Fault::SwitchoverMany => {
                    let wait_ms = CATCH_UP_TIMEOUT.as_millis() as u64;
                    Request::Switchover { target: Some(target), dry_run: false, wait_ms }
                }
                _ => Request::HandOver { target: Some(target) },
            };
            cluster.caller().demand(&endpoint, request, CATCH_UP_TIMEOUT + Duration::from_secs(10)).await?;
            Ok(begun)
        }
        Fault::Killed | Fault::KilledOfFive => signalled(Signal::KILL),
        Fault::Hung => signalled(Signal::STOP),
        Fault::ShutDown => {
            let login = format!("--defaults-file={}", cluster.node(leader)?.admin_login().display());
            let begun = Instant::now();
            let mut command = Command::new(cluster.base().client("mysqladmin"));
            let mut child = command.arg(login).arg("shutdown").stdout(Stdio::null()).spawn()?;
            child.wait().context("mysqladmin")?;
            Ok(begun)
        }
        Fault::HostLost => {
            let (agent, mysqld) =
                (cluster.node(leader)?.agent().context("the agent")?, cluster.mysqld(leader)?);
            let begun = Instant::now();
            agent.signal(Signal::KILL)?;
            mysqld.signal(Signal::KILL)?;
            Ok(begun)
        }
        Fault::CutOff | Fault::PortClosed => bail!("it is struck where its hosts are"),
        Fault::AgentKilled => {
            let agent = cluster.node(leader)?.agent().context("the agent")?;
            let begun = Instant::now();
            agent.signal(Signal::KILL)?;
            Ok(begun)
        }
    }
}
