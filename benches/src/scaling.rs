//! The resource use of idle agents, and scaling with the number of nodes and clusters.

use crate::Arguments;
use crate::load::{ANSWER_TIMEOUT, LoadResults, TABLE, connect};
use crate::outage::{Fault, Outages, kill_and_heal, once};
use crate::page::Page;
use crate::samples::Samples;
use crate::system::{Kind, System};
use anyhow::{Context, Result};
use rustix::param::clock_ticks_per_second;
use std::time::Duration;
use xenon_testkit::{LocalCluster, Options, Process};

const SAMPLE_TIME: Duration = Duration::from_secs(20);
/// Time for startup work to finish before sampling begins.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// The targets for an idle agent of a three-node cluster.
const TARGET_CORE_PERCENT: f64 = 1.0;
const TARGET_MB: f64 = 30.0;
const ROUNDS: usize = 3;
const GROUPS: u64 = 1_000;

pub(crate) async fn measure(page: &mut Page, arguments: &Arguments, options: &Options) -> Result<()> {
    let mut idle_rows = Vec::new();
    let mut load_rows = Vec::new();
    for nodes in [3, 5, 7, 9] {
        let system = System::of(Kind::Agents, &Options { nodes, has_client_ports: true, ..options.clone() });
        let rows = rows(page, &system, arguments).await;
        if let Some([idle_row, load_row]) = page.keep(&format!("{nodes} nodes"), rows) {
            idle_rows.push(idle_row);
            load_rows.push(load_row);
        }
    }
    page.section(
        "From three nodes to nine, and a fleet",
        "The first table shows an idle agent's share of a core and its memory over 20 s, with the client ports on.\n\
         The second comes from three rounds, with all servers on the same cores.",
    );
    let head =
        ["nodes", "idle leader, CPU", "idle leader, memory", "idle follower, CPU", "idle follower, memory"];
    page.table(&head, &idle_rows);
    let head = ["nodes", "commit latency", "commits a second, 16 clients", "switchover", "`kill -9`"];
    page.table(&head, &load_rows);
    let rarer = with_longer_intervals(page, options).await;
    if let Some([leader_cpu, leader_memory, follower_cpu, follower_memory]) =
        page.keep("idle with rarer timers", rarer).as_deref()
    {
        page.paragraph(&format!(
            "With `raft.heartbeat-timeout` and `mysql.ping-timeout` of 1000, as the Go tool has them, the leader of three takes {leader_cpu} of a core\n\
             and {leader_memory}, and a follower {follower_cpu} and {follower_memory}. A lost host is then noticed after 3 s at the earliest."
        ));
    }
    let fleet = xenon_sim::fleet(GROUPS);
    let waits = Samples::new(fleet.failovers_ms.iter().map(|ms| *ms as f64).collect());
    page.paragraph(&format!(
        "Clusters share nothing. In the simulator {GROUPS} clusters of three send {} messages a second in all. When each loses its\n\
         primary's host at the same moment, {} of them accept writes again after {}, and {} lose a row or violate another invariant.",
        fleet.idle_messages_a_second,
        waits.values().len(),
        waits.times(),
        fleet.broken
    ));
    Ok(())
}

/// Returns the rows of one cluster in both tables.
async fn rows(page: &mut Page, system: &System, arguments: &Arguments) -> Result<[Vec<String>; 2]> {
    let cluster = system.start().await?;
    let leader = system.primary(&cluster).await?;
    let nodes = system.options.nodes.to_string();
    let mut idle_row = vec![nodes.clone()];
    idle_row.extend(idle(page, "default timers", &cluster, leader).await?);
    cluster.admin(leader).await?.run(TABLE, ANSWER_TIMEOUT).await?;
    let (mut one, mut many) = (LoadResults::default(), LoadResults::default());
    let (mut planned, mut killed) = (Outages::default(), Outages::default());
    for _ in 0..ROUNDS {
        let leader = system.primary(&cluster).await?;
        one.commits(&cluster, leader, 1).await?;
        many.commits(&cluster, leader, 16).await?;
        once(Fault::Switchover, system, &cluster, arguments, &mut planned).await?;
        kill_and_heal(system, &cluster, arguments, &mut killed, ()).await?;
    }
    Ok([idle_row, vec![nodes, one.usual_ms.times(), many.rate.counts(), planned.cell(), killed.cell()]])
}

async fn with_longer_intervals(page: &mut Page, options: &Options) -> Result<Vec<String>> {
    let mut options = Options { has_client_ports: true, ..options.clone() };
    for (section, key) in [("raft", "heartbeat-timeout"), ("mysql", "ping-timeout")] {
        options.agent_keys.push((section.to_owned(), key.to_owned(), 1_000.into()));
    }
    let system = System::of(Kind::Agents, &options);
    let cluster = system.start().await?;
    let leader = system.primary(&cluster).await?;
    idle(page, "rarer timers", &cluster, leader).await
}

/// Returns the CPU and memory cells for the leader's agent and for a follower's, each with one idle client.
async fn idle(page: &mut Page, timers: &str, cluster: &LocalCluster, leader: usize) -> Result<Vec<String>> {
    let nodes = cluster.nodes();
    let (mut agents, mut clients) = (Vec::new(), Vec::new());
    for node in nodes.iter().cycle().skip(leader).take(2) {
        agents.push(node.agent().context("an agent")?);
        clients.push(connect(cluster, &node.clients()).await?);
    }
    tokio::time::sleep(SETTLE_TIME).await;
    let before = agents.iter().map(ticks).collect::<Result<Vec<_>>>()?;
    tokio::time::sleep(SAMPLE_TIME).await;
    let mut cells = Vec::new();
    for ((agent, before), role) in agents.iter().zip(before).zip(["leader", "follower"]) {
        let percent =
            (ticks(agent)? - before) * 100.0 / clock_ticks_per_second() as f64 / SAMPLE_TIME.as_secs_f64();
        let mb = resident_kib(agent)? * 1024.0 / 1e6;
        if nodes.len() == 3 {
            let name = format!("idle {role} of three nodes, {timers}");
            page.check_at_most(&name, percent, TARGET_CORE_PERCENT, "% of a core");
            page.check_at_most(&name, mb, TARGET_MB, "MB");
        }
        cells.extend([format!("{percent:.2} %"), format!("{mb:.1} MB")]);
    }
    Ok(cells)
}

/// Returns a process's CPU time in clock ticks.
fn ticks(process: &Process) -> Result<f64> {
    let text = std::fs::read_to_string(format!("/proc/{}/stat", process.pid))?;
    let (_, rest) = text.rsplit_once(')').context("a name in parentheses")?;
    let mut fields = rest.split_ascii_whitespace().skip(11);
    let mut next = || fields.next().and_then(|field| field.parse::<f64>().ok()).context("a number of ticks");
    Ok(next()? + next()?)
}

pub(crate) fn resident_kib(process: &Process) -> Result<f64> {
    memory_kib(process, "VmRSS:")
}

/// Reads a size from the process's status file.
pub(crate) fn memory_kib(process: &Process, label: &'static str) -> Result<f64> {
    let text = std::fs::read_to_string(format!("/proc/{}/status", process.pid))?;
    let line = text.lines().find_map(|line| line.strip_prefix(label)).context(label)?;
    line.trim().trim_end_matches(" kB").parse().context("a number of KiB")
}
