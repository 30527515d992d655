//! Adds to a failover report what has become of the transactions at the members' client ports.

use super::Context;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use xenon_api::{Reply, ReportHead, Request, Response, SessionQuestion, TransactionCounts};
use xenon_election::{NodeId, Term};

/// The pauses before each count, in seconds. A transaction is replayed only at its client's next command.
const PAUSES_S: [u64; 5] = [1, 2, 7, 20, 30];
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) async fn add_to_report(context: Arc<Context>, head: ReportHead, members: Vec<NodeId>) {
    // The last answer of an agent stays, also if that agent restarts or is lost.
    let mut by_member = BTreeMap::new();
    let mut reported = TransactionCounts::default();
    for pause in PAUSES_S {
        tokio::time::sleep(Duration::from_secs(pause)).await;
        let answers = join_all(members.iter().map(|member| ask(&context, member, head.term))).await;
        by_member.extend(members.iter().zip(answers).filter_map(|(member, counts)| Some((member, counts?))));
        let total = by_member.values().fold(TransactionCounts::default(), |sum, counts| sum.plus(*counts));
        if total != reported {
            reported = total;
            context.events.set_client_transactions(&head.id, total);
        }
    }
}

async fn ask(context: &Context, member: &NodeId, term: Term) -> Option<TransactionCounts> {
    let request = Request::Session { question: SessionQuestion::Transactions(term) };
    match context.ask(member, request, ANSWER_TIMEOUT).await {
        Ok(Reply::Ok(Response::Transactions { counts })) => Some(counts),
        _ => None,
    }
}
