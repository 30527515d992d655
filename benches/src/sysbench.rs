//! Transactions through the client port and through HAProxy: throughput, and errors and pauses in planned switchovers.

pub(crate) mod load;

use crate::client_port::{Proxy, free_port, start_haproxy};
use crate::load::{ANSWER_TIMEOUT, applied, connect, server};
use crate::page::Page;
use crate::samples::Samples;
use crate::scaling::resident_kib;
use crate::system::{COMES_UP, Kind, System};
use anyhow::{Context, Result, ensure};
use load::{Load, Workload};
use mysql_async::prelude::Queryable;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};
use xenon_api::{Reply, Request};
use xenon_testkit::{LocalCluster, Options};

const WORKLOAD: Workload = Workload {
    name: "oltp_read_write",
    threads: 16,
    options: &["--tables=4", "--table-size=10000", "--rand-type=uniform"],
};
/// An even number, so that each route goes first equally often.
const ROUNDS: usize = 8;
const ROUND: Duration = Duration::from_secs(3);
const IDLE_CONNECTIONS: usize = 400;
const ER_LOCK_DEADLOCK: usize = 1213;

pub(crate) async fn measure(page: &mut Page, switchovers: u32, options: &Options) -> Result<()> {
    let mut options = Options { has_client_ports: true, ..options.clone() };
    // For HAProxy's health checks.
    options.agent_keys.push(("server".to_owned(), "enable-apis".to_owned(), true.into()));
    let system = System::of(Kind::Agents, &options);
    let cluster = &system.start().await?;
    let primary = system.primary(cluster).await?;
    let haproxy = sample_haproxy(cluster)?;
    // First, because later connections would reuse memory that the load has freed.
    let idle_kib = idle_connection_kib(cluster, primary).await?;
    load::prepare(WORKLOAD, cluster, server(cluster, primary)?).await?;

    // One agent against one HAProxy process.
    let routes = [cluster.node(primary)?.clients(), haproxy.address.clone()];
    let (mut rates, mut ratios) = ([Samples::default(), Samples::default()], Samples::default());
    for round in 0..ROUNDS {
        let mut pair = [0.0; 2];
        for route in [round % 2, (round + 1) % 2] {
            applied(cluster, primary).await?;
            pair[route] =
                Load::start(WORKLOAD, cluster, &routes[route..=route]).await?.throughput(ROUND).await?;
            rates[route].push(pair[route]);
        }
        ratios.push(pair[0] / pair[1]);
    }
    page.section(
        "Transactions through the client port",
        &format!(
            "`{WORKLOAD}`, without TLS.\n\
             HAProxy forwards straight to the primary's server. Throughput is measured in {ROUNDS} alternating rounds of {} s \
             for each route.",
            ROUND.as_secs(),
        ),
    );
    let ratio = format!("{:.2} ({:.2}–{:.2})", ratios.median(), ratios.min(), ratios.max());
    page.check_ratio_at_least("transactions through the client port against HAProxy", ratios.median(), 0.95);
    page.check_at_most("agent memory per idle connection", idle_kib, 16.0, "KiB");
    let rows = [
        ("transactions a second, client port", rates[0].counts()),
        ("transactions a second, HAProxy", rates[1].counts()),
        ("their ratio, round by round", ratio),
        ("agent memory per idle connection", format!("{idle_kib:.1} KiB")),
    ];
    page.table(&["", "measured"], &rows.map(|(name, cell)| vec![name.to_owned(), cell]));

    let ports: Vec<_> = cluster.nodes().iter().map(|node| node.clients()).collect();
    let mut rows = Vec::new();
    // HAProxy goes first, while its health checks are up to date.
    for (name, addresses, has_target) in [("HAProxy", &routes[1..], false), ("client port", &ports[..], true)]
    {
        let measured = Switchovers::measure(cluster, addresses, switchovers).await;
        let Some(measured) = page.keep(name, measured) else { continue };
        if has_target {
            let errors = measured.errors.values().sum::<u64>() as f64;
            page.check_at_most(&format!("switchovers through the {name}"), errors, 0.0, "errors");
        }
        rows.push(measured.row(name));
    }
    page.paragraph(
        "The same load then runs across planned switchovers, through HAProxy and then through the ports of all three nodes. Errors are\n\
         failed transactions, less the deadlocks that InnoDB counted. The pause is the longest time without any\n\
         commit in a switchover. The wait is the longest time between two commits of one thread.",
    );
    page.table(
        &[
            "",
            "switchovers",
            "refused or aborted",
            "commits",
            "errors",
            "error codes",
            "deadlocks",
            "pause",
            "wait",
        ],
        &rows,
    );
    Ok(())
}

fn sample_haproxy(cluster: &LocalCluster) -> Result<Proxy> {
    let sample = include_str!("../../docs/samples/haproxy.cfg");
    let mut config = sample.split_once("listen reads").context("the sample's read section")?.0.to_owned();
    let (port, http) = (free_port()?, cluster.node(0)?.http());
    let mut replace = |from: &str, to: &str| {
        ensure!(config.contains(from), "haproxy.cfg no longer contains {from}");
        config = config.replace(from, to);
        Ok(())
    };
    replace("bind :3307", &format!("bind 127.0.0.1:{port}"))?;
    replace("port 6060", &format!("port {}", http.rsplit_once(':').context("host and port")?.1))?;
    // The comparison is with HAProxy in place of the client port, not in front of it.
    replace("GET /ready", "GET /primary")?;
    for node in 0..3 {
        replace(&format!("192.168.0.{}:6446", 11 + node), &server(cluster, node)?)?;
    }
    start_haproxy(cluster.dir(), &config, port)?.context("HAProxy is not installed (scripts/setup bench)")
}

/// Returns the growth of the agent's resident memory per connection that has run one query.
async fn idle_connection_kib(cluster: &LocalCluster, node: usize) -> Result<f64> {
    let node = cluster.node(node)?;
    let agent = node.agent().context("the agent")?;
    let open = async || {
        let mut conn = connect(cluster, &node.clients()).await?;
        timeout(ANSWER_TIMEOUT, conn.query_drop("SELECT 1")).await??;
        anyhow::Ok(conn)
    };
    // The first connections allocate what all of them share.
    let mut connections = vec![open().await?, open().await?];
    let before = resident_kib(&agent)?;
    for _ in 0..IDLE_CONNECTIONS {
        connections.push(open().await?);
    }
    Ok((resident_kib(&agent)? - before) / IDLE_CONNECTIONS as f64)
}

/// The results of a series of switchovers under one load.
#[derive(Debug, Default)]
struct Switchovers {
    refused: u32,
    commits: usize,
    /// Errors by code, without ordinary deadlocks.
    errors: BTreeMap<usize, u64>,
    deadlocks: u64,
    pauses_ms: Samples,
    waits_ms: Samples,
}

impl Switchovers {
    async fn measure(cluster: &LocalCluster, addresses: &[String], count: u32) -> Result<Self> {
        let mut primary = cluster.wait_all_following(2, COMES_UP).await?.value;
        applied(cluster, primary).await?;
        let (mut result, deadlocks_before) = (Self::default(), innodb_deadlocks(cluster).await?);
        let mut load = Load::start(WORKLOAD, cluster, addresses).await?;
        for number in 1..=count {
            let begun = Instant::now();
            primary = result.switch_over(cluster, primary).await?;
            load.wait_for_all_threads().await?;
            let record = load.record.borrow();
            let pause = record.longest_gap(begun, |_| true);
            let wait = (0..WORKLOAD.threads).map(|thread| record.longest_gap(begun, |by| by == thread)).max();
            result.pauses_ms.push(pause.as_secs_f64() * 1e3);
            result.waits_ms.push(wait.unwrap_or_default().as_secs_f64() * 1e3);
            eprintln!("switchover {number} of {count}: pause {pause:.0?}, errors so far {:?}", record.errors);
        }
        let record = load.record.clone();
        drop(load);
        let deadlocks = innodb_deadlocks(cluster).await?.saturating_sub(deadlocks_before);
        let record = record.borrow();
        (result.commits, result.errors) = (record.commits.len(), record.errors.clone());
        // The port reports a lost transaction with the code of a deadlock, so only the servers can tell the two apart.
        if let Some(errors) = result.errors.get_mut(&ER_LOCK_DEADLOCK) {
            result.deadlocks = deadlocks.min(*errors);
            *errors -= result.deadlocks;
        }
        result.errors.retain(|_, count| *count > 0);
        Ok(result)
    }

    /// Makes the next node the primary, and returns it. A refused or aborted attempt is counted and repeated.
    async fn switch_over(&mut self, cluster: &LocalCluster, primary: usize) -> Result<usize> {
        let (target, begun) = ((primary + 1) % 3, Instant::now());
        loop {
            let request = Request::Switchover {
                target: Some(cluster.node(target)?.id()),
                dry_run: false,
                wait_ms: 20_000,
            };
            let reply =
                cluster.caller().call(&cluster.node(primary)?.endpoint, request, ANSWER_TIMEOUT).await?;
            let Reply::Refused(refusal) = reply else { break };
            ensure!(begun.elapsed() < ANSWER_TIMEOUT, "{refusal}");
            eprintln!("repeating a switchover: {refusal}");
            self.refused += 1;
            sleep(Duration::from_millis(500)).await;
        }
        let leads = async || cluster.followed_by(2).await.filter(|leader| *leader == target);
        Ok(cluster.wait_until(ANSWER_TIMEOUT, "both replicas follow the target", leads).await?.value)
    }

    fn row(&self, name: &str) -> Vec<String> {
        let codes: Vec<_> = self.errors.keys().map(ToString::to_string).collect();
        vec![
            name.to_owned(),
            self.pauses_ms.values().len().to_string(),
            self.refused.to_string(),
            self.commits.to_string(),
            self.errors.values().sum::<u64>().to_string(),
            if codes.is_empty() { "–".to_owned() } else { codes.join(", ") },
            self.deadlocks.to_string(),
            self.pauses_ms.times(),
            self.waits_ms.times(),
        ]
    }
}

async fn innodb_deadlocks(cluster: &LocalCluster) -> Result<u64> {
    let sql = "SELECT `count` FROM information_schema.innodb_metrics WHERE name = 'lock_deadlocks'";
    let mut sum = 0;
    for node in 0..cluster.nodes().len() {
        sum += cluster.admin(node).await?.row::<u64>(sql, ANSWER_TIMEOUT).await?;
    }
    Ok(sum)
}
