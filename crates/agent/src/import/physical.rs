//! Copies files instead of rows where the donor allows it: by CLONE, or from the founder by a backup tool.
//!
//! The node runs the copy as a rebuild, so it survives a crash at any step. This module chooses it and watches it.

use super::SEE_STATUS;
use super::check::{FACTS_TIMEOUT, call, status_of};
use super::copy::{CopyState, Order};
use super::donor::Donor;
use super::source::Source;
use crate::io::Context;
use crate::io::host::RealHost;
use anyhow::{Result, anyhow};
use std::time::{Duration, Instant};
use tokio::time::sleep;
use xenon_api::{
    CopyMethod, ImportPhase, JobKind, JobPhase, JobState, JobStatus, Refusal, Request, Response,
};
use xenon_backup::{has_memory_tables, physical_copy_obstacle};
use xenon_election::NodeId;
use xenon_mysql::{MysqlClient, PeerTls};
use xenon_node::{Host, ImportCopyRequest};
use xenon_plan::SqlError;
use xenon_plan::import::{ImportFacts, ImportProgress, clone_obstacle, favours_physical_copy};
use xenon_plan::rebuild::{self, BackupToolInfo, CopyEndpoint, choose_copy_method, space_needed};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The founder measures its data for the answer.
const DONOR_FACTS_TIMEOUT: Duration = Duration::from_secs(600);
/// A copy that is being swapped in cannot be cancelled, and ends within this time unless its recovery is long.
const END_TIMEOUT: Duration = Duration::from_secs(60);

/// The failure of a physical copy. A logical copy may still succeed.
#[derive(Debug, thiserror::Error)]
#[error("{why}")]
pub(super) struct PhysicalFailure {
    why: String,
    /// Data was arriving, so the servers are compatible.
    pub(super) may_pass: bool,
}

/// Returns the reason why this node cannot CLONE the source, whose facts are `old`.
pub(super) async fn source_obstacle(
    source: &Source,
    old: &ImportFacts,
    new: &ImportFacts,
) -> Result<Option<String>, SqlError> {
    if matches!(source.tls, PeerTls::Verified(_)) {
        return Ok(Some("CLONE cannot verify the host name in its certificate".to_owned()));
    }
    obstacle_to_clone(&source.client, old, new).await
}

async fn obstacle_to_clone(
    donor: &MysqlClient,
    facts: &ImportFacts,
    own: &ImportFacts,
) -> Result<Option<String>, SqlError> {
    if let Some(why) = clone_obstacle(facts, own) {
        return Ok(Some(why));
    }
    if has_memory_tables(donor, FACTS_TIMEOUT).await? {
        return Ok(Some("it has MEMORY tables, whose rows CLONE does not copy".to_owned()));
    }
    physical_copy_obstacle(donor, CopyMethod::Clone, FACTS_TIMEOUT).await
}

/// Returns the request for a physical copy, or `None` if the copy has to be logical.
pub(super) async fn choose(cx: &Context, order: &Order) -> Result<Option<ImportCopyRequest>> {
    let client = match &order.donor {
        Some(founder) => founder.client(cx).await?,
        None => order.source.client.clone(),
    };
    let facts = client.import_facts(FACTS_TIMEOUT).await?;
    if !favours_physical_copy(&facts, order.plan.throttle_mib_s) {
        return Ok(None);
    }
    let own = cx.mysql_client.import_facts(FACTS_TIMEOUT).await?;
    let host = RealHost::new(cx, Some(own.variable("datadir").into()));
    let chosen = match &order.donor {
        Some(founder) => of_founder(cx, &host, founder, &client, &facts, &own).await?,
        None => of_source(&order.source, &facts, &own).await?,
    };
    let Some((method, donor)) = chosen else { return Ok(None) };
    if !host.disk_space().await.is_ok_and(|space| space.free_bytes >= space_needed(donor.data_bytes)) {
        return Ok(None);
    }
    Ok(Some(ImportCopyRequest {
        import: order.plan.id,
        donor,
        method,
        throttle_mib_s: order.plan.throttle_mib_s,
    }))
}

/// A backup tool would have to run on the source's host, which has no agent.
async fn of_source(
    source: &Source,
    facts: &ImportFacts,
    own: &ImportFacts,
) -> Result<Option<(CopyMethod, rebuild::Donor)>> {
    if source_obstacle(source, facts, own).await?.is_some() {
        return Ok(None);
    }
    let donor = rebuild::Donor {
        id: source.to_string(),
        host: source.address.host.clone(),
        port: source.address.port,
        data_bytes: facts.row_bytes + facts.index_bytes,
        executed: facts.executed.clone(),
    };
    Ok(Some((CopyMethod::Clone, donor)))
}

async fn of_founder(
    cx: &Context,
    host: &RealHost<'_>,
    founder: &Donor,
    client: &MysqlClient,
    facts: &ImportFacts,
    own: &ImportFacts,
) -> Result<Option<(CopyMethod, rebuild::Donor)>> {
    // W4: the XA transactions of its applier would spoil a physical copy.
    if founder.server.clone_may_deadlock || has_memory_tables(client, FACTS_TIMEOUT).await? {
        return Ok(None);
    }
    let answer = super::ask_agent(
        cx,
        &founder.id,
        Request::DonorFacts { streams: true, tables_accepted: 0 },
        DONOR_FACTS_TIMEOUT,
    )
    .await;
    let Ok(Response::Donor(offer)) = answer else { return Ok(None) };
    let tools = offer.tools.iter().map(|tool| BackupToolInfo {
        method: tool.method,
        found: tool.version.clone().ok_or_else(|| tool.lacks.as_str().into()),
    });
    let there = CopyEndpoint {
        id: founder.id.to_string(),
        version: offer.version.clone(),
        no_clone: obstacle_to_clone(client, facts, own).await?,
        no_logical: None,
        tools: tools.collect(),
    };
    let (tools, no_clone) = host.copy_tools().await;
    let version = own.variable("version").to_owned();
    let here = CopyEndpoint { id: cx.me.to_string(), version, no_clone, no_logical: None, tools };
    let method = choose_copy_method(None, &there, &here).unwrap_or(CopyMethod::Logical);
    let donor = rebuild::Donor {
        id: founder.id.to_string(),
        host: offer.host,
        port: offer.port,
        data_bytes: offer.data_bytes,
        executed: founder.server.executed.clone(),
    };
    Ok((method != CopyMethod::Logical).then_some((method, donor)))
}

/// Waits for the nodes before this one in the plan, because the founder serves one physical copy at a time.
pub(super) async fn wait_for_turn(cx: &Context, order: &Order) {
    for node in order.plan.nodes.iter().take_while(|node| **node != cx.me) {
        while copies_from_founder(cx, node).await {
            sleep(POLL_INTERVAL).await;
        }
    }
}

async fn copies_from_founder(cx: &Context, node: &NodeId) -> bool {
    let import = status_of(cx, node).await.ok().and_then(|status| status.import);
    import.is_some_and(|it| it.phase == ImportPhase::Copying && it.donor.is_some() && it.problem.is_none())
}

/// Has the node make the copy, and publishes its progress.
pub(super) async fn run(cx: &Context, order: &Order, request: ImportCopyRequest) -> Result<()> {
    let method = request.method;
    let earlier = own_job(cx).await?.map(|job| job.started_unix_ms);
    cx.report(xenon_node::Input::ImportCopy(Box::new(request))).await;
    let mut has_data = false;
    loop {
        let job = own_job(cx).await?.filter(|job| Some(job.started_unix_ms) != earlier);
        let job = job.ok_or_else(|| anyhow!("another job runs on this node"))?;
        if job.state == JobState::Done {
            return Ok(());
        }
        if !job.is_active() {
            let may_pass = has_data && job.state == JobState::Failed && job.phase == JobPhase::Copy;
            let why =
                if job.state == JobState::Failed { job.last_error } else { "it was cancelled".to_owned() };
            return Err(PhysicalFailure { why, may_pass }.into());
        }
        has_data |= job.bytes_done > 0;
        order.progress.send_replace(ImportProgress {
            done: job.bytes_done,
            total: Some(job.bytes_total),
            checked: 0,
        });
        order.state.send_replace(CopyState { method: Some(method), eta_s: job.eta_s, warning: None });
        sleep(POLL_INTERVAL).await;
    }
}

async fn own_job(cx: &Context) -> Result<Option<JobStatus>> {
    let status = status_of(cx, &cx.me).await.map_err(|refusal| anyhow!(refusal.what))?;
    Ok(status.job.filter(|job| job.kind != JobKind::Backup))
}

/// Waits for a copy that an earlier agent has begun.
pub(super) async fn wait_for_job(cx: &Context) -> Result<()> {
    while own_job(cx).await?.is_some_and(|job| job.is_active()) {
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Cancels this node's physical copy, or waits until it has replaced the empty data directory.
pub(super) async fn end(cx: &Context) -> Result<(), Refusal> {
    let deadline = Instant::now() + END_TIMEOUT;
    loop {
        let status = status_of(cx, &cx.me).await?;
        if !status.job.is_some_and(|job| job.kind == JobKind::Rebuild && job.is_active()) {
            return Ok(());
        }
        match call(cx, &cx.me, Request::CancelJob { kind: JobKind::Rebuild }).await {
            Err(refusal) if Instant::now() >= deadline => return Err(Refusal::new(refusal.what, SEE_STATUS)),
            Err(_) => sleep(POLL_INTERVAL).await,
            Ok(_) => {}
        }
    }
}
