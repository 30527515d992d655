//! Begins an import on all nodes. Repeating the request continues an interrupted start.

use super::check::{self, CHECK_TIMEOUT, Checked, require_none};
use super::record::Record;
use super::rehearsal::rehearse;
use super::source::Source;
use super::{Import, answer, ask_node, ask_others, no_import};
use crate::io::Context;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use xenon_api::{EventKind, ImportPlan, ImportRequest, Refusal, Reply, SourceLogin};
use xenon_dialect::Dialect;
use xenon_election::NodeId;
use xenon_gtid::Uuid;
use xenon_mysql::settle_tls;
use xenon_node::SINGLE_ACK_VOTERS_MAX;

/// The survey repeats twice a second, which would flood the source with checks.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// A rehearsal starts a temporary server, so one that has failed is repeated less often.
const REHEARSAL_PAUSE: Duration = Duration::from_secs(120);

/// Starts the import of `bootstrap.import-from`, and returns what a self-forming node is waiting for.
pub(crate) async fn start_from_file(cx: &Arc<Context>, path: &Path) -> String {
    let login = match tokio::fs::read(path).await {
        Ok(file) => SourceLogin::parse(&file).map_err(|error| error.to_string()),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return format!(
                "bootstrap.import-from, {}, does not exist. To import: xenoncli import start. To start empty, remove the \
                 key and restart the agents",
                path.display()
            );
        }
        Err(error) => Err(error.to_string()),
    };
    let source = match login {
        Ok(source) => source,
        Err(error) => return format!("bootstrap.import-from, {}, is not usable: {error}", path.display()),
    };
    match Box::pin(rehearse_and_start(cx, source)).await {
        Ok(()) => "the import has begun".to_owned(),
        Err(refusal) => {
            tokio::time::sleep(RETRY_PAUSE).await;
            format!("the import of bootstrap.import-from cannot begin: {refusal}")
        }
    }
}

async fn rehearse_and_start(cx: &Arc<Context>, source: SourceLogin) -> Result<(), Refusal> {
    let checked = check::all(cx, source.clone(), Vec::new(), &[]).await?;
    require_none(&checked.check.obstacles)?;
    let last = cx.importer.rehearsed.borrow().clone();
    if let Some((_, refusal)) = last.filter(|(at, _)| at.elapsed() < REHEARSAL_PAUSE) {
        return Err(refusal);
    }
    if let Err(refusal) = require_none(&Box::pin(rehearse(cx, checked)).await.obstacles) {
        cx.importer.rehearsed.send_replace(Some((Instant::now(), refusal.clone())));
        return Err(refusal);
    }
    let request = ImportRequest::Start { source, nodes: Vec::new(), throttle_mib_s: 0, accept: Vec::new() };
    match Box::pin(answer(Arc::clone(cx), request, String::new())).await {
        Reply::Ok(_) => Ok(()),
        Reply::Refused(refusal) => Err(refusal),
    }
}

pub(super) async fn start(
    cx: &Arc<Context>,
    slot: &mut Option<Import>,
    login: SourceLogin,
    named: Vec<NodeId>,
    throttle_mib_s: u32,
    accepted: &[String],
) -> Result<String, Refusal> {
    let has_cluster = ask_node(cx, None).await?.cluster.is_some();
    let repeated = slot.as_ref().filter(|it| !has_cluster && it.source.address == login.address());
    let plan = match repeated.map(|import| import.record.plan.clone()) {
        Some(plan) => {
            require_same_nodes(cx, &plan, named)?;
            // A changed password must not replace one that works.
            let source = settle_tls(login).await;
            Source::new(&source).state().await?;
            let accepted = plan
                .accepted
                .as_ref()
                .map(|earlier| Vec::from_iter(BTreeSet::from_iter(earlier.iter().chain(accepted).cloned())));
            ImportPlan { source, throttle_mib_s, accepted, ..plan }
        }
        None => {
            let checked = check::all(cx, login, named, accepted).await?;
            require_none(&checked.check.obstacles)?;
            plan_of(cx, checked, throttle_mib_s, accepted)
        }
    };
    join(cx, slot, plan, true).await?;
    // The founder has added its accounts.
    let plan = &slot.as_ref().ok_or_else(|| no_import(cx))?.record.plan;
    let request = ImportRequest::Join { plan: Box::new(plan.clone()), may_begin: true };
    for (_, answer) in ask_others(cx, &plan.nodes, request, CHECK_TIMEOUT).await {
        answer?;
    }
    Ok(format!("{} node(s) import from {}", plan.nodes.len(), plan.source.address()))
}

fn require_same_nodes(cx: &Context, plan: &ImportPlan, named: Vec<NodeId>) -> Result<(), Refusal> {
    if named.is_empty()
        || check::all_nodes(cx, named) == plan.nodes.iter().chain(&plan.witnesses).cloned().collect()
    {
        return Ok(());
    }
    Err(Refusal::new(
        "this source is being imported into other nodes",
        "add nodes after the cutover, or give the import up first: xenoncli import abort",
    ))
}

fn plan_of(
    cx: &Context,
    Checked { check, login, nodes, .. }: Checked,
    throttle_mib_s: u32,
    accepted: &[String],
) -> ImportPlan {
    let (witnesses, mut nodes): (Vec<_>, Vec<_>) =
        nodes.into_iter().partition(|node| node.facts.wish.witness);
    nodes.sort_by_key(|node| node.status.id != cx.me);
    let waits_for_many =
        |version: &str| Dialect::parse(version).is_some_and(|it| it.has_semi_sync_wait_count());
    let is_unlimited = nodes.iter().all(|node| waits_for_many(&node.status.mysql.version));
    // G1, L4: the leader gives the others their standing.
    let voters = nodes
        .iter()
        .filter(|node| !node.facts.wish.idle && node.status.site == cx.config.server.site)
        .take(if is_unlimited { usize::MAX } else { SINGLE_ACK_VOTERS_MAX });
    ImportPlan {
        id: Uuid::from_bytes(uuid::Builder::from_random_bytes(rand::random()).into_uuid().into_bytes()),
        source: login,
        founder: cx.me.clone(),
        founder_accounts: None,
        voters: voters.map(|node| node.status.id.clone()).collect(),
        nodes: nodes.into_iter().map(|node| node.status.id).collect(),
        witnesses: witnesses.into_iter().map(|node| node.status.id).collect(),
        throttle_mib_s,
        accepted: Some(accepted.to_vec()),
        row_bytes: check.row_bytes,
        is_controllable: check.is_controllable,
        has_way_back: check.has_way_back,
        tasks: None,
    }
}

/// Stores a plan. Any member may become the leader, so later members get it too.
pub(super) async fn join(
    cx: &Context,
    slot: &mut Option<Import>,
    plan: ImportPlan,
    may_begin: bool,
) -> Result<String, Refusal> {
    let view = ask_node(cx, None).await?;
    match slot {
        Some(import) if import.record.plan.id == plan.id => {
            if import.record.plan.source != plan.source {
                import.source = Source::new(&plan.source);
                import.follower.reconnect();
            }
            if may_begin {
                import.retry(cx).await?;
            }
            import.update(cx, |record| record.plan = plan).await?;
        }
        None if view.cluster == Some(plan.id) && view.stage.is_some() => {
            let record = Record::new(plan, Default::default(), true);
            record.save(cx.meta_dir()).await?;
            *slot = Some(Import { stage: view.stage, ..Import::new(record) });
        }
        None if view.cluster.is_none() && may_begin => *slot = Some(begin(cx, plan).await?),
        _ => return Err(no_import(cx)),
    }
    Ok("the plan is stored".to_owned())
}

async fn begin(cx: &Context, plan: ImportPlan) -> Result<Import, Refusal> {
    let (check, own) = check::this_node(cx, &plan.source).await?;
    require_none(&check.obstacles)?;
    let kept_accounts = own.accounts.into_iter().map(|account| (account.user, account.host)).collect();
    let mut record = Record::new(plan, kept_accounts, !own.databases.is_empty());
    if record.plan.founder != cx.me {
        // Otherwise one of the founder's own accounts would be taken for the source's.
        record.copies_from_founder = record.plan.founder_accounts.as_ref() == Some(&record.kept_accounts);
    } else if !record.is_copied {
        record.plan.founder_accounts = Some(record.kept_accounts.clone());
    }
    let import = Import::new(record);
    // M1: from here on the node refuses other clusters.
    cx.importer.publish(Some(&import));
    if ask_node(cx, None).await?.cluster.is_some() {
        return Err(no_import(cx));
    }
    import.record.save(cx.meta_dir()).await?;
    cx.events.push(EventKind::Job, format!("import: this node imports from {}", import.source));
    Ok(import)
}
