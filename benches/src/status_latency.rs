//! The latency of `xenoncli cluster status` and of a load balancer's health check.

use crate::page::Page;
use crate::samples::Samples;
use crate::system::COMES_UP;
use anyhow::{Result, bail};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use xenon_testkit::{LocalCluster, Options, Signal};
use xenon_tests::http;

const RUNS: usize = 20;
/// Consecutive health checks of a node with a hung mysqld. They span the time before and after its agent detects the
/// hang.
const CHECKS: usize = 500;

pub(crate) async fn measure(page: &mut Page, options: &Options) -> Result<()> {
    let mut options = options.clone();
    options.agent_keys.push(("server".to_owned(), "enable-apis".to_owned(), true.into()));
    let cluster = LocalCluster::create(options)?;
    cluster.serve(COMES_UP).await?;
    let up = runs(&cluster)?;
    let agent = cluster.node(2)?.agent();
    if let Some(agent) = agent {
        agent.signal(Signal::STOP)?;
    }
    let one_hung = runs(&cluster)?;
    cluster.kill_agent(2)?;
    let one_down = runs(&cluster)?;
    let check = checks(&cluster).await?;
    cluster.end()?;
    let mut rows = Vec::new();
    for (what, numbers, target_ms) in [
        ("`xenoncli cluster status`", up, 100.0),
        ("the same, one agent killed", one_down, 1_000.0),
        ("the same, one agent hung", one_hung, 1_000.0),
        ("`GET /ready` while mysqld hangs", check, 10.0),
    ] {
        page.check_at_most(&format!("worst status latency, {what}"), numbers.max(), target_ms, "ms");
        rows.push(vec![what.to_owned(), numbers.times()]);
    }
    page.section("Status latency", "Each command runs 20 times, and the HTTP request 500 times.");
    page.table(&["", "takes"], &rows);
    Ok(())
}

fn runs(cluster: &LocalCluster) -> Result<Samples> {
    let config = cluster.node(0)?.config();
    let mut values = Vec::new();
    for _ in 0..RUNS {
        let begun = Instant::now();
        let mut command = Command::new(&cluster.bins().xenoncli);
        let output =
            command.arg("-c").arg(&config).args(["cluster", "status"]).stdin(Stdio::null()).output()?;
        values.push(begun.elapsed().as_secs_f64() * 1e3);
        if !output.status.success() {
            bail!("xenoncli cluster status: {}", String::from_utf8_lossy(&output.stderr));
        }
    }
    Ok(Samples::new(values))
}

async fn checks(cluster: &LocalCluster) -> Result<Samples> {
    let node = cluster.node(0)?;
    cluster.mysqld(0)?.signal(Signal::STOP)?;
    let mut values = Vec::new();
    for _ in 0..CHECKS {
        let got = http::ask(&node, None, "GET", "/ready", "", Duration::from_secs(5)).await?;
        values.push(got.took.as_secs_f64() * 1e3);
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(Samples::new(values))
}
