//! F2: carries a replica's `XA COMMIT` or `XA ROLLBACK` to the primary.

use super::Context;
use super::store::demand;
use std::sync::Arc;
use std::time::Duration;
use xenon_api::{Reply, Request};
use xenon_election::NodeId;
use xenon_plan::xa::{Decision, LoggedDecision};

/// The commit waits for an acknowledgement.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(4);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// The node sees the result in the leader's GTID set, and repeats the action until then.
pub(super) async fn forward(context: Arc<Context>, leader: NodeId, decisions: Vec<LoggedDecision>) {
    for decision in decisions {
        let sent = async {
            let statement = context.mysql_client.xa_statement(&decision, STATEMENT_TIMEOUT).await?;
            let request = Request::DecideXa { gtid: decision.gtid.to_string(), statement };
            demand(&context, &leader, request, ANSWER_TIMEOUT).await
        };
        if let Err(error) = Box::pin(sent).await {
            return tracing::warn!(gtid = %decision.gtid, "the primary has not taken this XA decision: {error:#}");
        }
    }
}

/// Answers [`Request::DecideXa`].
pub(crate) async fn decide(context: &Context, gtid: &str, statement: &str) -> Reply {
    let hint = "the replica is rebuilt; XA RECOVER on the primary lists the branches that remain";
    let Some(decision) = Decision::parse(statement) else {
        return Reply::refused("the statement is no logged XA COMMIT or XA ROLLBACK", hint);
    };
    match context.mysql_client.decide_xa(gtid, &decision, STATEMENT_TIMEOUT).await {
        Ok(true) => Reply::done(format!("ran {decision} as {gtid}, as a client did on a replica")),
        Ok(false) => Reply::refused("the branch is not prepared on a writable primary", hint),
        Err(error) => Reply::refused(error.to_string(), hint),
    }
}
