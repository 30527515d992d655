//! The part of a check that tries the copy instead of judging facts. It runs on the addressed node only.
//!
//! `xenoncli import start` requests a check first, so the start itself does not rehearse again.

use super::TIMEOUT;
use super::check::Checked;
use super::source::Source;
use crate::io::Context;
use std::time::Duration;
use tokio::sync::Semaphore;
use xenon_api::ImportCheck;
use xenon_backup::{CopyError, LockedTable, locked_tables, rehearse_definitions, rehearse_snapshot};
use xenon_plan::SqlError;
use xenon_plan::import::Assessment;

/// The command waits five minutes for the whole check.
const DEFINITIONS_LIMIT: Duration = Duration::from_secs(150);
const FAILURES_MAX: usize = 200;
const LOCKED_TABLES_MAX: usize = 10;
/// The speed of a load that the expected waits assume.
const ASSUMED_MIB_S: u64 = 10;

/// All rehearsals of a node use the same directory.
static TURN: Semaphore = Semaphore::const_new(1);

/// Adds the obstacles and notes of a rehearsal to a check.
pub(super) async fn rehearse(cx: &Context, checked: Checked) -> ImportCheck {
    let Checked { mut check, login, own_facts: node, .. } = checked;
    let source = Source::new(&login);
    // Without its privileges, the account sees no databases.
    let is_unreadable = check.databases.is_empty() && !check.obstacles.is_empty();
    let dialect = source.client.server_dialect(TIMEOUT).await;
    let is_other_family = dialect.is_ok_and(|dialect| dialect.flavor != node.dialect.flavor);
    if is_unreadable || is_other_family || !node.databases.is_empty() {
        return check;
    }
    let _turn = TURN.acquire().await;
    let mysqld = cx.mysqld_options(Some(node.variable("datadir").into()));
    let (locked, snapshot, definitions) = tokio::join!(
        Box::pin(locked_tables(&source.client)),
        Box::pin(rehearse_snapshot(&source.client)),
        Box::pin(rehearse_definitions(&source.client, &cx.mysql_client, mysqld, DEFINITIONS_LIMIT)),
    );
    let mut found = Assessment::default();
    found.notes.extend(locked.as_deref().ok().and_then(describe_locks));
    match locked.and(snapshot) {
        Ok(()) => {}
        Err(error) if error.is_permanent() => found.refuse(
            format!("no snapshot of the source can be opened: {}", cause_of(&error)),
            "remove the cause on the source",
        ),
        Err(error) => found.notes.push(format!(
            "no snapshot of the source could be opened just now, and the copy will wait for one: {}",
            cause_of(&error)
        )),
    }
    match definitions {
        Ok(rehearsal) => {
            let remedy = "change or drop that on the source, or set the option that allows it on the nodes";
            rehearsal.failures.iter().take(FAILURES_MAX).for_each(|failure| found.refuse(failure, remedy));
            if let Some(more @ 1..) = rehearsal.failures.len().checked_sub(FAILURES_MAX) {
                found.refuse(format!("{more} more definitions or accounts fail"), remedy);
            }
            found.notes.extend(rehearsal.notes);
            if !rehearsal.is_complete {
                let limit_s = DEFINITIONS_LIMIT.as_secs();
                found.notes.push(format!("not all definitions could be tried within {limit_s} s"));
            }
        }
        // The import itself needs no temporary server.
        Err(error) => {
            found.notes.push(format!("the definitions and accounts could not be tried: {}", cause_of(&error)))
        }
    }
    check.obstacles.extend(found.obstacles);
    check.notes.extend(found.notes);
    check
}

/// Describes an error without its advice, which is about the cluster's own servers.
pub(super) fn cause_of(error: &CopyError) -> String {
    match error {
        CopyError::DonorBusy { cause, .. } => cause.clone(),
        CopyError::Sql(SqlError::AccessDenied { what, code, message }) => {
            format!("{what}: error {code}: {message}")
        }
        error => error.to_string(),
    }
}

/// Names the tables with the longest waits.
fn describe_locks(tables: &[LockedTable]) -> Option<String> {
    if tables.is_empty() {
        return None;
    }
    let describe = |table: &LockedTable| {
        let wait_s = 1 + table.bytes_until_release / (ASSUMED_MIB_S << 20);
        format!("{} ({} MiB, about {wait_s} s)", table.name, table.bytes >> 20)
    };
    let mut listed: Vec<_> = tables.iter().rev().take(LOCKED_TABLES_MAX).map(describe).collect();
    if tables.len() > listed.len() {
        listed.push(format!("{} smaller ones", tables.len() - listed.len()));
    }
    Some(format!(
        "writes to tables without transactions wait during each copy and comparison, at {ASSUMED_MIB_S} MiB a second: \
         {}. InnoDB tables do not wait",
        listed.join(", ")
    ))
}
