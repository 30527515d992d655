//! W5: checks for data that was, or is being, imported into the primary without the binary log.

use crate::MissingData;
use crate::host::{Host, status_of};
use std::time::Duration;
use xenon_api::{DataSummary, Reply, Request, Response};
use xenon_election::NodeId;
use xenon_gtid::GtidSet;
use xenon_plan::SqlError;
use xenon_plan::formation::{DataNames, lacked};

/// How long a server may take to list its databases and tables.
const DATA_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the leader's data that this node lacks and cannot replicate; `None` if either does not answer.
pub async fn compare_data(host: &impl Host, me: &NodeId, leader: &NodeId) -> Option<MissingData> {
    let purged = missing_purged(host, me, leader).await.unwrap_or_default();
    if !purged.is_empty() {
        return Some(MissingData { purged, ..MissingData::default() });
    }
    missing_names(host, me, leader).await
}

/// Returns the leader's databases and tables that `node` lacks; `None` if either does not answer.
pub(super) async fn missing_names(host: &impl Host, node: &NodeId, leader: &NodeId) -> Option<MissingData> {
    // The leader is asked first, so that its newest tables have time to replicate.
    let (theirs, their_limit) = data_of(host, leader).await?;
    let (own, own_limit) = data_of(host, node).await?;
    let not_compared = their_limit.or(own_limit);
    Some(MissingData { names: lacked(&own, &theirs), not_compared, purged: GtidSet::new() })
}

async fn missing_purged(host: &impl Host, me: &NodeId, leader: &NodeId) -> Option<GtidSet> {
    let theirs = status_of(host, leader).await.ok()?.mysql;
    let own = status_of(host, me).await.ok()?.mysql;
    (theirs.alive && own.alive).then(|| theirs.purged.subtract(&own.executed))
}

/// Returns a node's databases and tables, and the reason if its tables are not listed.
async fn data_of(host: &impl Host, node: &NodeId) -> Option<(DataNames, Option<String>)> {
    let answer = host.call(node, Request::FormationFacts, DATA_TIMEOUT).await;
    let Ok(Reply::Ok(Response::Formation(facts))) = answer else { return None };
    let holds = facts.server?.holds.filter(|holds| !holds.more)?;
    let not_compared = match (&holds.tables, holds.more_tables) {
        (Some(_), _) => None,
        (None, true) => Some(format!("{node} has more than {} tables", DataSummary::TABLES_MAX)),
        (None, false) => Some(format!("{node} did not list its tables in time")),
    };
    let tables = holds.tables.map(|names| names.into_iter().collect());
    Some((DataNames { databases: holds.databases.into_iter().collect(), tables }, not_compared))
}

/// Refuses to be a donor while a session has `sql_log_bin=0`. A dump sets its GTIDs first, so the copy would have all of
/// them and only some of the rows.
pub fn refuse_while_importing(unlogged_session: Result<Option<u64>, SqlError>) -> Option<Reply> {
    let what = match unlogged_session.transpose()? {
        Ok(id) => format!(
            "session {id} has sql_log_bin=0 and may still be importing, so a copy could be incomplete; wait for \
             that session, or end it (KILL {id})"
        ),
        Err(error) => error.to_string(),
    };
    Some(Reply::retry_later(what))
}
