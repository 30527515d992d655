//! Gives up the way back. This also works on a leader that has lost its record of the import.

use super::{CHANNEL_TIMEOUT, Import, TIMEOUT, ask_node, reverted};
use crate::io::Context;
use xenon_api::Refusal;
use xenon_election::{ImportStage, Request as Ask};
use xenon_node::import::{leader_is_changing, prepare_finish};

/// Ends the import. The source stays closed.
pub(super) async fn finish(cx: &Context, mut import: Option<&mut Import>) -> Result<String, Refusal> {
    let view = ask_node(cx, None).await?;
    if view.cluster.is_some() && view.stage.is_none() {
        return Ok("no import is open".to_owned());
    }
    let stage = match &mut import {
        Some(import) => prepare_finish(&mut import.host(cx)).await?,
        None if view.cluster.is_none() => return Err(super::no_import(cx)),
        None if view.is_settled => view.stage,
        None => return Err(leader_is_changing()),
    };
    if stage != Some(ImportStage::CutOver) {
        return Err(reverted());
    }
    if ask_node(cx, Some(Ask::Import(None))).await?.stage.is_some() {
        return Err(leader_is_changing());
    }
    let Some(import) = import else { return Ok("the import is finished".to_owned()) };
    let source = &import.source;
    let mut message =
        format!("the import is finished. Shut {source} down: it no longer gets the cluster's commits");
    if import.record.plan.has_way_back {
        let removed = async { source.client.control(TIMEOUT).await?.remove_channel(CHANNEL_TIMEOUT).await };
        if let Err(error) = removed.await {
            message = format!(
                "the import is finished, but the replication of {source} is not removed: {}",
                source.failure(error).what
            );
        }
    }
    if let Some(divergence) = &import.leader.divergence {
        message += &format!("\nWarning: {divergence}");
    }
    Ok(message)
}
