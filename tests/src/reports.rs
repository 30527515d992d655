//! Reads failover reports.

use anyhow::{Context, Result, bail};
use std::time::Duration;
use xenon_api::{Reply, Report, Request, Response};
use xenon_testkit::LocalCluster;

const CALL: Duration = Duration::from_secs(10);

/// Waits until a node's newest report satisfies `holds`, and returns that report.
///
/// # Errors
/// The wait times out; with the logs.
pub async fn wait_for_report(
    cluster: &LocalCluster,
    node: usize,
    holds: impl Fn(&Report) -> bool,
) -> Result<Report> {
    let found = async || last_report(cluster, node).await.ok().filter(&holds);
    Ok(cluster.wait_until(crate::HEALS, "the node has the expected report", found).await?.value)
}

/// Returns a node's newest report.
///
/// # Errors
/// The node has no report, or does not respond.
pub async fn last_report(cluster: &LocalCluster, node: usize) -> Result<Report> {
    let endpoint = &cluster.node(node)?.endpoint;
    let Reply::Ok(Response::Reports { reports }) =
        cluster.caller().call(endpoint, Request::Reports, CALL).await?
    else {
        bail!("no reports")
    };
    let newest = reports.iter().max_by_key(|head| head.began_unix_ms).context("a report")?;
    let request = Request::Report { id: newest.id.clone() };
    let Reply::Ok(Response::Report(report)) = cluster.caller().call(endpoint, request, CALL).await? else {
        bail!("no report")
    };
    Ok(*report)
}
