//! W5: checks for a dump that was, or is being, imported into the primary without the binary log.

use crate::io::Context;
use std::time::Duration;
use xenon_api::{NodeStatus, Refusal, Reply, Request, Response};
use xenon_election::NodeId;
use xenon_gtid::GtidSet;

const TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the part of the leader's `gtid_purged` that this server has not executed; `None` if either does not answer.
pub(crate) async fn lacked_purged(context: &Context, leader: &NodeId) -> Option<GtidSet> {
    let purged = status_of(context, leader).await?.mysql.purged;
    Some(purged.subtract(&status_of(context, &context.me).await?.mysql.executed))
}

async fn status_of(context: &Context, node: &NodeId) -> Option<Box<NodeStatus>> {
    match context.ask(node, Request::Status, TIMEOUT).await {
        Ok(Reply::Ok(Response::Status(status))) if status.mysql.alive => Some(status),
        _ => None,
    }
}

/// Refuses to be a donor during an import. A dump sets its GTIDs first, so the copy would have all of them and only
/// some of the rows.
pub(super) async fn refuse_while_importing(context: &Context) -> Option<Reply> {
    let what = match context.mysql_client.unlogged_session(TIMEOUT).await.transpose()? {
        Ok(id) => format!(
            "session {id} has sql_log_bin=0 and may still be importing, so a copy could be incomplete; wait for \
             that session, or end it (KILL {id})"
        ),
        Err(error) => error.to_string(),
    };
    Some(Reply::refused(what, Refusal::LATER))
}
