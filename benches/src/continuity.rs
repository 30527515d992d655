//! Measures the errors of applications in a crash with `client.continuity`, and the cost of the feature.

use crate::load::{ANSWER_TIMEOUT, applied, connect, server};
use crate::page::Page;
use crate::samples::Samples;
use crate::scaling::resident_kib;
use crate::sysbench::load::{self, Ledger, Load, Workload};
use crate::system::{COMES_UP, on_mariadb};
use anyhow::{Context, Result, bail};
use mysql_async::prelude::Queryable;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::time::timeout;
use xenon_api::{Reply, Request, Response, SessionQuestion, TransactionCounts};
use xenon_testkit::{Fault, FaultTarget, LocalCluster, Options};
use xenon_tests::configure;

const READ_WRITE: Workload = Workload {
    name: "oltp_read_write",
    threads: 16,
    options: &["--tables=16", "--table-size=2500", "--rand-type=uniform"],
};
const ONE_ROW: Workload = Workload {
    options: &[
        "--tables=16",
        "--table-size=2500",
        "--rand-type=uniform",
        "--point-selects=0",
        "--range-selects=off",
        "--index-updates=0",
        "--delete-inserts=0",
    ],
    ..READ_WRITE
};
const AUTOCOMMIT: Workload = Workload { name: "oltp_update_non_index", ..READ_WRITE };
/// An even number, so that each port goes first equally often.
const ROUNDS: usize = 16;
const ROUND: Duration = Duration::from_secs(1);
const LOAD_BEFORE_CRASH: Duration = Duration::from_secs(1);
/// An agent waits longer before each restart of a server that keeps crashing.
const CRASHES_PER_CLUSTER: u32 = 7;
const CONNECTIONS: usize = 300;
/// Together, the connections then send more than twice of what a port records.
const STATEMENT_BYTES: usize = 512 << 10;
const ER_LOCK_DEADLOCK: usize = 1213;
/// This node has priority 0, and is never crashed.
const SURVIVOR: usize = 2;

pub(crate) async fn measure(
    page: &mut Page,
    crashes: u32,
    wants: impl Fn(&str) -> bool,
    options: &Options,
) -> Result<()> {
    let mut families = Vec::new();
    for options in [options.clone(), on_mariadb(options)?] {
        let name = format!("{} {}", options.base.flavor, options.base.version);
        families.push((name, Options { has_client_ports: true, ..options }));
    }
    if wants("continuity-crashes") {
        page.section(
            "What applications see in a crash",
            &format!(
                "`{READ_WRITE}` runs through the client ports, with\n\
                 `client.continuity` at `transactions`. With rows of their own, the clients have one table each. Every transaction also\n\
                 increments and reads a counter of its client, so that a lost or repeated one shows. The errors with shared rows include the\n\
                 servers' own deadlocks. The wait is the longest time between two commits of one client. The load pauses\n\
                 until the old primary has caught up, and runs for a second before each crash.\n\
                 When hosts are lost, the clients use the port of a node with priority 0, which survives."
            ),
        );
        for (name, options) in &families {
            crash_table(page, name, options, crashes).await?;
        }
    }
    if wants("continuity-cost") {
        page.section(
            "What continuity costs",
            &format!(
                "The ports of the two replicas of one cluster alternate in {ROUNDS} rounds of {} s. One has `client.continuity` at `off`, and the\n\
                 other at `all`. Each load is sysbench with 16 threads. An idle connection has committed one transaction. For the last row,\n\
                 {CONNECTIONS} open transactions send {} KiB each.",
                ROUND.as_secs(),
                STATEMENT_BYTES >> 10
            ),
        );
        for (name, options) in &families {
            cost_table(page, name, options).await?;
        }
    }
    Ok(())
}

async fn start(options: &Options, priorities: [u8; 3], levels: [&str; 3]) -> Result<(LocalCluster, usize)> {
    let cluster = LocalCluster::create(options.clone())?;
    configure(&cluster, "raft.priority", |node, _| priorities.get(node).copied().into())?;
    configure(&cluster, "client.continuity", |node, _| levels.get(node).copied().into())?;
    cluster.serve(COMES_UP).await?;
    let is_preferred = |node: &usize| priorities.get(*node) == priorities.iter().max();
    let leads = async || cluster.followed_by(2).await.filter(is_preferred);
    let primary = cluster.wait_until(COMES_UP, "a preferred node leads", leads).await?.value;
    load::prepare(READ_WRITE, &cluster, server(&cluster, primary)?).await?;
    Ok((cluster, primary))
}

#[derive(Default)]
struct Crashes {
    ports: TransactionCounts,
    errors: BTreeMap<usize, u64>,
    miscounts: u64,
    waits_ms: Samples,
}

async fn crash_table(page: &mut Page, family: &str, options: &Options, crashes: u32) -> Result<()> {
    let mut rows = Vec::new();
    for (case, ledger, target) in [
        ("`kill -9`, rows of their own", Ledger::OwnRows, FaultTarget::Mysqld),
        ("`kill -9`, shared rows", Ledger::SharedRows, FaultTarget::Mysqld),
        ("host lost, rows of their own", Ledger::OwnRows, FaultTarget::Both),
    ] {
        let name = format!("{family}, {case}");
        let Some(seen) = page.keep(&name, crash(options, ledger, target, crashes).await) else { continue };
        let deadlocks = seen.errors.get(&ER_LOCK_DEADLOCK).copied().unwrap_or(0);
        let others = seen.errors.values().sum::<u64>() - deadlocks;
        let unwanted = others + seen.miscounts + if ledger == Ledger::OwnRows { deadlocks } else { 0 };
        page.check_at_most(&name, unwanted as f64, 0.0, "errors");
        let TransactionCounts { answered, replayed, given_up, unknown } = seen.ports;
        let share = 100.0 * given_up as f64 / (answered + replayed + given_up + unknown) as f64;
        let mut row = vec![case.to_owned(), crashes.to_string(), answered.to_string(), replayed.to_string()];
        row.extend([format!("{share:.0} %"), deadlocks.to_string(), others.to_string()]);
        row.extend([seen.miscounts.to_string(), seen.waits_ms.times()]);
        rows.push(row);
    }
    let head = [
        family,
        "crashes",
        "answered",
        "replayed",
        "given up",
        "errors 1213",
        "other errors",
        "lost or doubled",
        "wait",
    ];
    page.table(&head, &rows);
    Ok(())
}

async fn crash(options: &Options, ledger: Ledger, target: FaultTarget, count: u32) -> Result<Crashes> {
    let mut seen = Crashes::default();
    for done in (0..count).step_by(CRASHES_PER_CLUSTER as usize) {
        let (cluster, primary) = start(options, [1, 1, 0], ["transactions"; 3]).await?;
        cluster.admin(primary).await?.run(load::LEDGER_TABLE, ANSWER_TIMEOUT).await?;
        let crashes = CRASHES_PER_CLUSTER.min(count - done);
        if let Err(error) = crash_cluster(&cluster, ledger, target, crashes, &mut seen).await {
            eprintln!("{}", cluster.diagnostics().await);
            return Err(error);
        }
    }
    Ok(seen)
}

async fn crash_cluster(
    cluster: &LocalCluster,
    ledger: Ledger,
    target: FaultTarget,
    count: u32,
    seen: &mut Crashes,
) -> Result<()> {
    let nodes = if target == FaultTarget::Both { SURVIVOR..3 } else { 0..3 };
    let ports = nodes.clone().map(|node| Ok(cluster.node(node)?.clients())).collect::<Result<Vec<_>>>()?;
    let mut load = Load::start_with_ledger(READ_WRITE, cluster, &ports, Some(ledger)).await?;
    for number in 1..=count {
        let primary = primary_to_crash(cluster).await?;
        applied(cluster, primary).await?;
        load.signal(Signal::CONT)?;
        load.wait_for_all_threads().await?;
        tokio::time::sleep(LOAD_BEFORE_CRASH).await;
        let term = cluster.status(primary).await?.view_id;
        let begun = Instant::now();
        let fault = cluster.strike(Fault::Kill(primary, target)).await?;
        // The first wait can end with commits that were under way.
        load.wait_for_all_threads().await?;
        load.wait_for_all_threads().await?;
        // On saturated cores, the old primary would need a minute to catch up.
        load.signal(Signal::STOP)?;
        cluster.heal(fault).await?;
        for node in nodes.clone() {
            seen.ports = seen.ports.plus(transactions_of(cluster, node, term).await?);
        }
        let record = load.record.borrow();
        let wait = (0..READ_WRITE.threads).map(|thread| record.longest_gap(begun, |by| by == thread)).max();
        seen.waits_ms.push(wait.unwrap_or_default().as_secs_f64() * 1e3);
        eprintln!("crash {number} of {count}: {:?}, errors {:?}", seen.ports, record.errors);
    }
    // Each thread checks its counter once more.
    load.signal(Signal::CONT)?;
    load.wait_for_all_threads().await?;
    let record = load.record.borrow();
    for (code, errors) in &record.errors {
        *seen.errors.entry(*code).or_default() += errors;
    }
    seen.miscounts += record.miscounts;
    Ok(())
}

/// The survivor leads if it was the most recent node, and does not hand over to nodes that have just crashed.
async fn primary_to_crash(cluster: &LocalCluster) -> Result<usize> {
    let survivor = cluster.node(SURVIVOR)?.endpoint;
    let other_primary = async || {
        let primary = cluster.followed_by(2).await?;
        if primary == SURVIVOR {
            let request = Request::HandOver { target: Some(cluster.node(0).ok()?.id()) };
            cluster.caller().call(&survivor, request, ANSWER_TIMEOUT).await.ok()?;
        }
        // A rewound node cannot help to replace a lost host until it has caught up, and reports that as a warning.
        for node in 0..3 {
            cluster.status(node).await.ok().filter(|status| status.warnings.is_empty())?;
        }
        (primary != SURVIVOR).then_some(primary)
    };
    Ok(cluster.wait_until(COMES_UP, "both replicas follow without a warning", other_primary).await?.value)
}

async fn transactions_of(cluster: &LocalCluster, node: usize, term: u64) -> Result<TransactionCounts> {
    let request = Request::Session { question: SessionQuestion::Transactions(term + 1) };
    match cluster.caller().call(&cluster.node(node)?.endpoint, request, ANSWER_TIMEOUT).await? {
        Reply::Ok(Response::Transactions { counts }) => Ok(counts),
        reply => bail!("node{} has no counts: {reply:?}", node + 1),
    }
}

async fn cost_table(page: &mut Page, family: &str, options: &Options) -> Result<()> {
    let (cluster, primary) = start(options, [2, 1, 1], ["off", "off", "all"]).await?;
    let cluster = &cluster;
    // First, because later connections would reuse memory that the load has freed.
    let [off, on] = [memory(cluster, 1).await?, memory(cluster, 2).await?];
    let ports = [cluster.node(1)?.clients(), cluster.node(2)?.clients()];
    let mut rows = Vec::new();
    for (name, workload) in [
        ("`oltp_read_write`, transactions/s", READ_WRITE),
        ("one `UPDATE` in a transaction, transactions/s", ONE_ROW),
        ("one `UPDATE` with autocommit, statements/s", AUTOCOMMIT),
    ] {
        let mut rates = [Samples::default(), Samples::default()];
        for round in 0..ROUNDS {
            for port in [round % 2, (round + 1) % 2] {
                applied(cluster, primary).await?;
                rates[port].push(
                    Load::start(workload, cluster, &ports[port..=port]).await?.throughput(ROUND).await?,
                );
            }
        }
        let [without, with] = rates.each_ref().map(|rate| rate.values().iter().sum::<f64>());
        if rows.is_empty() {
            page.check_ratio_at_least(&format!("{family}, continuity"), with / without, 0.95);
        }
        rows.push(vec![
            name.to_owned(),
            rates[0].counts(),
            rates[1].counts(),
            format!("{:.2}", with / without),
        ]);
    }
    page.check_at_most(&format!("{family}, an idle connection with continuity"), on.0, 16.0, "KiB");
    let row =
        |name: &str, cells: [String; 2]| [vec![name.to_owned()], cells.into(), vec!["–".to_owned()]].concat();
    rows.push(row("agent memory per idle connection", [off.0, on.0].map(|kib| format!("{kib:.1} KiB"))));
    rows.push(row(
        "agent memory for the open transactions",
        [off.1, on.1].map(|kib| format!("{:.0} MiB", kib / 1024.0)),
    ));
    page.table(&[family, "off", "on", "ratio of the sums"], &rows);
    Ok(())
}

/// Returns the growth of an agent's resident memory in KiB: per idle connection, and for all their large transactions.
async fn memory(cluster: &LocalCluster, node: usize) -> Result<(f64, f64)> {
    let node = cluster.node(node)?;
    let agent = node.agent().context("the agent")?;
    let open = async || {
        let mut conn = connect(cluster, &node.clients()).await?;
        for sql in ["BEGIN", "UPDATE sbtest1 SET k = k + 1 WHERE id = 1", "COMMIT"] {
            timeout(ANSWER_TIMEOUT, conn.query_drop(sql)).await??;
        }
        anyhow::Ok(conn)
    };
    // The first connections allocate what all of them share.
    let mut connections = vec![open().await?, open().await?];
    let before = resident_kib(&agent)?;
    for _ in 0..CONNECTIONS {
        connections.push(open().await?);
    }
    let idle = resident_kib(&agent)?;
    let large = format!("SELECT LENGTH('{}')", "x".repeat(STATEMENT_BYTES));
    for conn in connections.iter_mut().take(CONNECTIONS) {
        for sql in ["BEGIN", &large] {
            timeout(ANSWER_TIMEOUT, conn.query_drop(sql)).await??;
        }
    }
    Ok(((idle - before) / CONNECTIONS as f64, resident_kib(&agent)? - idle))
}
