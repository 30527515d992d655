//! Collects the facts for cluster formation: this node's data, and any reason why it cannot lead or follow.

use super::doctor;
use crate::io::{Context, bootstrap};
use std::time::Duration;
use xenon_api::{DataSummary, FormationFacts, Reply, Response, ServerData};
use xenon_node::{Snapshot, wish};
use xenon_plan::health::Verdict;
use xenon_plan::observation::{ReceiverState, Replication, ServerState};
use xenon_plan::{Faults, Process, Seen, SqlError, logs_statements, never_follows, unfit};

/// Shorter than the requesting agent's timeout.
const QUERY_TIMEOUT: Duration = Duration::from_millis(1300);

/// Queries the server again, because the last observation may predate a recent write.
pub(super) async fn facts(context: &Context, known: Snapshot) -> Reply {
    let (wish, never_led) = (wish(&context.config), known.never_led);
    let denied = known.access_denied.map(|error| access_denied_reason(&error));
    let mut facts = FormationFacts { wish, never_led, founding: known.founding, ..FormationFacts::default() };
    if !facts.wish.witness {
        // If the server times out, only the error of the last observation is reported.
        let asked = tokio::time::timeout(QUERY_TIMEOUT, read(context, known.seen, &mut facts)).await;
        facts.never_follows = match asked {
            Ok(Err(SqlError::Unsupported { why, .. })) => Some(why),
            // The agent could not switch this server between read-only and writable, and would have to kill it (D3).
            Ok(Err(error @ (SqlError::AccessDenied { .. } | SqlError::Server { .. }))) => {
                Some(access_denied_reason(&error))
            }
            Ok(Ok(())) => facts.never_follows,
            _ => denied,
        };
        // The server is read first, so that no facts of an unfinished script are reported as complete.
        facts.incomplete = bootstrap::unfinished_application(context).await;
        let has_failed = facts.server.is_none() && !known.status.mysqld.running;
        facts.is_empty_on_disk = has_failed && bootstrap::is_empty_on_disk(context).await;
    }
    Reply::Ok(Response::Formation(Box::new(facts)))
}

fn access_denied_reason(error: &dyn std::fmt::Display) -> String {
    format!("it denies its own agent access: {error}")
}

async fn read(context: &Context, seen: Seen, facts: &mut FormationFacts) -> Result<(), SqlError> {
    let mysql_client = &context.mysql_client;
    let server = mysql_client.observe(QUERY_TIMEOUT).await?;
    let logging = ServerState { log_replica_updates: true, ..server.clone() };
    facts.may_lead_first = server.replication.is_none() && never_leads(seen.clone(), &logging).is_none();
    facts.never_leads = never_leads(seen, &server);
    let settings = mysql_client.settings(QUERY_TIMEOUT).await?;
    let left_out = xenon_mysql::replication_filters(&settings);
    if !left_out.is_empty() {
        facts.may_lead_first = false;
        facts.never_leads.get_or_insert(format!(
            "its replication filters would skip data ({left_out}): remove these filters from its option file, and \
             restart mysqld"
        ));
    }
    let writable_start =
        xenon_diagnosis::doctor::writable_start(&settings).filter(|_| context.config.mysql.monitor_disabled);
    facts.never_follows = never_follows(&server).or(writable_start.map(|danger| danger.to_string()));
    facts.facts = doctor::facts(Some(&settings), &context.config);
    // A receiver that an agent has stopped for an election has no error.
    let is_healthy =
        server.replication.as_ref().filter(|it| it.receiver_error.is_empty() && it.applier_error.is_empty());
    let is_on = |it: &Replication| it.receiver == ReceiverState::Running && it.applier_running;
    let data = facts.server.insert(ServerData {
        uuid: server.server_uuid,
        received: server.received(),
        writable: server.is_writable(),
        is_replica: server.replication.is_some(),
        source: is_healthy
            .filter(|it| facts.never_led || is_on(it))
            .and_then(|replication| replication.source_uuid),
        holds: None,
    });
    let found = mysql_client.databases(DataSummary::DATABASES_MAX, QUERY_TIMEOUT).await?;
    let holds =
        data.holds.insert(DataSummary { databases: found.names, more: found.more, ..DataSummary::default() });
    // If this query fails or times out, the facts collected so far remain.
    if let Ok(tables) = mysql_client.tables(DataSummary::TABLES_MAX, QUERY_TIMEOUT).await {
        holds.more_tables = tables.is_none();
        if let Some(tables) = tables {
            (holds.tables, holds.since) = (Some(tables.names), tables.since);
        }
    }
    Ok(())
}

/// Returns why this server could never lead, ignoring transient faults.
fn never_leads(seen: Seen, server: &ServerState) -> Option<String> {
    let danger = logs_statements(server).map(|danger| danger.to_string());
    let mut server = server.clone();
    if let Some(replication) = &mut server.replication {
        replication.applier_running = true;
    }
    unfit(&Seen {
        process: Process::Running,
        health: Verdict::Serving,
        server: Some(server.into()),
        faults: Faults::default(),
        ..seen
    })
    .or(danger)
}
