//! M4: gives an import up before its cutover.

use super::follow::own_control;
use super::{
    CHANNEL_TIMEOUT, Import, TIMEOUT, ask_agent, ask_node, ask_others, local_failure, no_import, own_login,
    remove_logins, reverted,
};
use crate::io::Context;
use std::time::Duration;
use xenon_api::{EventKind, ImportRequest, Refusal, Request};
use xenon_election::ImportStage;
use xenon_gtid::Uuid;
use xenon_node::import::reopen_after_failed_cutover;

/// Removing an incomplete copy can take long.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(120);

/// Makes all nodes leave. The founder goes first, because it opens the source if it has closed it.
pub(super) async fn abort(cx: &Context, slot: &mut Option<Import>) -> Result<String, Refusal> {
    let Some(import) = slot.as_mut() else { return Err(no_import(cx)) };
    require_no_cluster(cx).await?;
    reopen_after_failed_cutover(&mut import.host(cx)).await?;
    let plan = import.record.plan.clone();
    let source = import.source.clone();
    let request = ImportRequest::Leave { id: plan.id };
    let is_founder_silent =
        plan.founder != cx.me && cx.ask(&plan.founder, Request::Ping, TIMEOUT).await.is_err();
    if plan.founder != cx.me && !is_founder_silent {
        ask_agent(cx, &plan.founder, Request::Import(request.clone()), LEAVE_TIMEOUT).await?;
    }
    // The events are stored just before the source is closed.
    let may_be_closed = is_founder_silent && plan.tasks.is_some();
    if may_be_closed && plan.voters.len() == 1 {
        let what = format!("{} does not answer, and may have founded the cluster by itself", plan.founder);
        return Err(Refusal::new(what, "start its agent, and repeat the command"));
    }
    let others: Vec<_> = plan.nodes.iter().filter(|node| **node != plan.founder).cloned().collect();
    let mut left_behind = Vec::from_iter(is_founder_silent.then(|| plan.founder.to_string()));
    for (node, answer) in ask_others(cx, &others, request, LEAVE_TIMEOUT).await {
        match answer {
            // The silent founder could still get a majority with this node.
            Err(refusal) if may_be_closed => return Err(refusal),
            Err(_) => left_behind.push(node.to_string()),
            Ok(_) => {}
        }
    }
    leave(cx, slot, plan.id).await?;
    if may_be_closed && plan.is_controllable {
        source.open(cx, plan.tasks.as_ref()).await.map_err(|refusal| Refusal {
            hint: "the import is given up; switch read_only off on the source by hand".to_owned(),
            ..refusal
        })?;
    }
    let mut message = format!("the import from {source} is given up; nodes with a whole copy keep it");
    if !left_behind.is_empty() {
        message += &format!(". Repeat the command on {}, which did not answer", left_behind.join(", "));
    }
    if cx.config.bootstrap.import_from.is_some() && own_login(cx).is_none() {
        message += ". Empty nodes begin it again while bootstrap.import-from names a login: remove that file";
    }
    Ok(message)
}

async fn require_no_cluster(cx: &Context) -> Result<(), Refusal> {
    let view = ask_node(cx, None).await?;
    if view.cluster.is_none() {
        return Ok(());
    }
    if view.stage == Some(ImportStage::Reverted) {
        return Err(reverted());
    }
    Err(Refusal::new("the cutover is over", "to go back to the source: xenoncli import revert"))
}

/// Stops this node's part. A whole copy stays, because it may be all that is left of a lost source.
pub(super) async fn leave(cx: &Context, slot: &mut Option<Import>, id: Uuid) -> Result<String, Refusal> {
    require_no_cluster(cx).await?;
    let Some(import) = slot.as_mut().filter(|import| import.record.plan.id == id) else {
        return Ok("this node takes no part".to_owned());
    };
    reopen_after_failed_cutover(&mut import.host(cx)).await?;
    import.follower.cancel().await;
    super::physical::end(cx).await?;
    let server = cx.mysql_client.observe(TIMEOUT).await.map_err(local_failure)?;
    if !import.record.is_copied && server.executed.without_uuid(&server.server_uuid).is_empty() {
        let removed =
            xenon_backup::remove_import(&cx.mysql_client, import.record.kept_accounts.clone()).await;
        removed.map_err(|error| Refusal::new(error.to_string(), "repeat the command"))?;
    }
    let mut control = own_control(cx).await?;
    control.set_read_only(TIMEOUT).await.map_err(local_failure)?;
    control.remove_channel(CHANNEL_TIMEOUT).await.map_err(local_failure)?;
    // From here on the node refuses the import's cluster. The caller publishes the status again after a failure.
    cx.importer.publish(None);
    require_no_cluster(cx).await?;
    remove_logins(cx).await?;
    cx.events.push(EventKind::Job, format!("import: this node no longer imports from {}", import.source));
    *slot = None;
    Ok("this node has left the import".to_owned())
}
