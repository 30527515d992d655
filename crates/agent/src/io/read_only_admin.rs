//! F3, MariaDB: keeps `READ_ONLY ADMIN` from all accounts but the agent's, for as long as a member's server runs.

use super::Context;
use super::store::status_of;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_api::EventKind;
use xenon_plan::read_only_admin::{AGENT_ROLE, Change};
use xenon_plan::{SqlError, brief_list};

const INTERVAL_MIN: Duration = Duration::from_secs(1);
const INTERVAL_MAX: Duration = Duration::from_secs(5);
/// The pause is this many times as long as the scan, so that very many accounts cost half a percent of a core.
const PAUSE_PER_SCAN: u32 = 200;
/// A change that the server has refused or ignored waits this long.
const RETRY_INTERVAL: Duration = Duration::from_secs(600);
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(2);
/// `ER_LOCK_WAIT_TIMEOUT`.
const LOCKED: u16 = 1205;
const LISTED_MAX: usize = 10;

/// Watches one server process, and never returns.
pub(super) async fn watch(context: &Context) {
    while prepare_regrant(context).await.is_err() {
        tokio::time::sleep(INTERVAL_MAX).await;
    }
    // The accounts of a server outside a cluster are not the agent's business.
    while !status_of(context, &context.me).await.is_ok_and(|status| !status.members.is_empty()) {
        tokio::time::sleep(INTERVAL_MIN).await;
    }
    let mut postponed = BTreeMap::new();
    loop {
        let began = Instant::now();
        let changes = context.mysql_client.read_only_admin_changes(STATEMENT_TIMEOUT).await;
        let pause = (began.elapsed() * PAUSE_PER_SCAN).clamp(INTERVAL_MIN, INTERVAL_MAX);
        let outcome = match changes {
            Ok(changes) => Box::pin(correct(context, changes, &mut postponed)).await,
            Err(error) => Err(error),
        };
        // The observations report a server that does not answer, and doctor a missing privilege.
        if let Err(error) = outcome {
            tracing::debug!(%error, "READ_ONLY ADMIN is revoked at the next check");
        }
        tokio::time::sleep(pause).await;
    }
}

/// Only a start can give the privilege to an account on a read-only server.
async fn prepare_regrant(context: &Context) -> Result<(), SqlError> {
    let script = context.mysql_client.read_only_admin_script(STATEMENT_TIMEOUT).await?;
    if script.is_some() {
        let text = "the agent's account lacks READ_ONLY ADMIN, and gets it at the next start of mysqld; run here: \
                    xenoncli mysql restart";
        context.events.push(EventKind::Warning, text);
    }
    context.credentials.regrant.send_replace(script);
    Ok(())
}

async fn correct(
    context: &Context,
    mut changes: Vec<Change>,
    postponed: &mut BTreeMap<Change, Instant>,
) -> Result<(), SqlError> {
    postponed.retain(|_, since| since.elapsed() < RETRY_INTERVAL);
    changes.retain(|change| !postponed.contains_key(change));
    let mut revoked = Vec::new();
    for change in changes {
        match (context.mysql_client.change_read_only_admin(&change, STATEMENT_TIMEOUT).await, &change) {
            (Ok(true), Change::Revoke(name)) => revoked.push(name.to_string()),
            (Ok(true), Change::MoveToRole(name)) => context.events.push(
                EventKind::Mysqld,
                format!("{name} has READ_ONLY ADMIN through the role {AGENT_ROLE} now, so its stored programs lack it"),
            ),
            (Ok(false), _) => _ = postponed.insert(change, Instant::now()),
            // The next check repeats it.
            (Err(error), _) if error.code().is_none_or(|code| code == LOCKED) => break,
            (Err(error), Change::Revoke(name) | Change::MoveToRole(name)) => {
                context.events.push(EventKind::Warning, format!("{name} can write on a replica: {error}"));
                postponed.insert(change, Instant::now());
            }
        }
    }
    if !revoked.is_empty() {
        let names = brief_list(revoked, LISTED_MAX);
        let text = format!("revoked READ_ONLY ADMIN, which allows writes on a replica, from {names}");
        context.events.push(EventKind::Mysqld, text);
    }
    context.mysql_client.end_exempt_sessions(STATEMENT_TIMEOUT).await
}
