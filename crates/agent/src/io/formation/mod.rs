//! Nodes that are to join a cluster are asked for their names, whether their servers can replicate at all, and what
//! data they have.

mod inspection;
mod seen;
mod words;

use super::Context;
use inspection::{Inspection, ask};
use std::sync::Arc;
use std::time::Duration;
use xenon_api::{DataSummary, Reply, Request, Response};
use xenon_election::NodeId;
use xenon_node::{Input, Lacked, Newcomers};
use xenon_plan::formation::{DataNames, lacked};

/// How long a server may take to name its databases and tables.
const DATA_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn inspect(context: Arc<Context>, newcomers: Newcomers, known: xenon_node::KnownCluster) {
    let Newcomers { nodes, idle, keep, reply } = newcomers;
    let inspection = Inspection { context: &context, known };
    match inspection.entry(nodes, idle, keep.as_ref()).await {
        Ok((nodes, entry)) => {
            context.report(Input::Enter(Newcomers { nodes, idle, keep, reply }, entry)).await;
        }
        Err(answer) => context.answer(reply, answer).await,
    }
}

/// W5. The leader is asked first: what clients create between the two answers has arrived here by the second.
pub(super) async fn compare_data(context: Arc<Context>, leader: NodeId) {
    let purged = super::rebuild::lacked_purged(&context, &leader).await.unwrap_or_default();
    if !purged.is_empty() {
        context.report(Input::Lacked(Some(Lacked { purged, ..Lacked::default() }))).await;
        return;
    }
    let theirs = data_of(&context, &leader).await;
    let own = data_of(&context, &context.me).await;
    let found = own.zip(theirs).map(|((own, own_limit), (theirs, their_limit))| Lacked {
        names: lacked(&own, &theirs),
        not_compared: their_limit.or(own_limit),
        purged,
    });
    context.report(Input::Lacked(found)).await;
}

/// What its server holds, and why its tables are not among that.
async fn data_of(context: &Context, node: &NodeId) -> Option<(DataNames, Option<String>)> {
    let answer = ask(context, node, Request::FormationFacts, DATA_TIMEOUT).await;
    let Ok(Reply::Ok(Response::Formation(facts))) = answer else { return None };
    let holds = facts.server?.holds.filter(|holds| !holds.more)?;
    let not_compared = match (&holds.tables, holds.more_tables) {
        (Some(_), _) => None,
        (None, true) => Some(format!("{node} has more than {} tables", DataSummary::TABLES_MAX)),
        (None, false) => {
            Some(format!("{node} did not name its tables: it took too long, or its agent is older"))
        }
    };
    let tables = holds.tables.map(|names| names.into_iter().collect());
    Some((DataNames { databases: holds.databases.into_iter().collect(), tables }, not_compared))
}
