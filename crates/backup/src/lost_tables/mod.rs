//! W4: finds the tables whose only copy may be in the data that a rebuild has replaced.
//!
//! A table counts as lost unless the new server opens it, the quarantine has its creation, or a member's binary log shows
//! that it was dropped or renamed after the old data's last transaction, or that the new server will yet create it. Whatever
//! cannot be read accounts for nothing.

mod member_log;
mod old_log;

use std::path::PathBuf;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use xenon_binlog::{LaterChanges, MissingTables};
use xenon_gtid::GtidSet;
use xenon_mysql::MysqlClient;
use xenon_mysql::link::{Link, Purpose, text, until};
use xenon_mysql::literal::identifier;
use xenon_mysqld::Table;
use xenon_plan::SqlError;

use crate::data_dir::tables::tables_only_in;
use crate::{CopyError, Donor, OldData, blocking};
use member_log::MemberLog;

const WHAT: &str = "looking for the tables of the old data";
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit for one member's log. Other rebuilds wait meanwhile.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(120);
/// No further member's log is searched after this time.
const SEARCHES_TIMEOUT: Duration = Duration::from_secs(240);
/// A primary that hands over turns clients away for up to two seconds (T1).
const HANDOVER_PAUSE: Duration = Duration::from_secs(2);
const ATTEMPTS: usize = 3;
/// `ER_NEW_ABORTING_CONNECTION`, `ER_QUERY_INTERRUPTED`, `ER_CONNECTION_KILLED` and `ER_SERVER_OFFLINE_MODE`.
const TURNED_AWAY: [u16; 4] = [1184, 1317, 1927, 3032];

/// Returns the lost tables. `own` runs on the new data, and the logs of `members` are read in order, as far as needed.
///
/// # Errors
/// A data directory cannot be listed, or the new server does not answer. The caller must then keep the old data.
pub async fn lost_tables(
    old: &OldData,
    quarantine: Option<PathBuf>,
    own: &MysqlClient,
    members: impl Future<Output = Vec<Donor>>,
) -> Result<Vec<Table>, CopyError> {
    // The applier continues, so its position is read before the files are listed.
    let applied = own.executed(QUERY_TIMEOUT).await?;
    let swap = old.swap.clone();
    let tables = blocking(move || tables_only_in(swap.old(), swap.data())).await?;
    if tables.is_empty() {
        return Ok(tables);
    }
    let mut own = own.open(Purpose::Reading, until(QUERY_TIMEOUT)).await?;
    let sets = own.query(WHAT, "SELECT @@lower_case_table_names", until(QUERY_TIMEOUT)).await?;
    let ignores_case = sets.iter().flatten().any(|row| text(row, 0).as_deref() == Some("1"));
    let mut missing = MissingTables::new(tables, ignores_case);
    if let Some(quarantine) = quarantine {
        let changes = blocking(move || old_log::quarantined_changes(&quarantine)).await?;
        changes.into_iter().rev().for_each(|change| missing.undo(change));
    }
    look_up_all(&mut own, &mut missing).await?;
    let of = old.clone();
    let shared = blocking(move || Ok(old_log::logged(&of).unwrap_or_default())).await?.intersect(&old.known);
    let began = Instant::now();
    for member in &members.await {
        if began.elapsed() > SEARCHES_TIMEOUT {
            break;
        }
        // Without a shared transaction, nothing shows which statements came after the old data.
        if shared.is_empty() || missing.current_names().next().is_none() {
            break;
        }
        let mut unexplained = missing.clone();
        // The next member's log may have what this one does not yield.
        let searching = search_across_handover(member, &shared, &applied, &mut own, &mut unexplained);
        match timeout(SEARCH_TIMEOUT, Box::pin(searching)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::warn!(member.host, %error, "cannot search a binary log for dropped tables")
            }
            Err(_) => {
                tracing::warn!(member.host, "the search of a binary log for dropped tables took too long")
            }
        }
        missing.intersect(&unexplained);
    }
    Ok(missing.old_names().cloned().collect())
}

/// Begins again if the member ends the session. A primary does so when it hands over to the rebuilt node for its priority.
async fn search_across_handover(
    member: &Donor,
    shared: &GtidSet,
    applied: &GtidSet,
    own: &mut Link,
    missing: &mut MissingTables,
) -> Result<(), CopyError> {
    let before = missing.clone();
    for _ in 1..ATTEMPTS {
        match search(member, shared, applied, own, missing).await {
            Err(CopyError::Sql(error)) if is_turned_away(&error) => sleep(HANDOVER_PAUSE).await,
            outcome => return outcome,
        }
        missing.clone_from(&before);
    }
    search(member, shared, applied, own, missing).await
}

fn is_turned_away(error: &SqlError) -> bool {
    matches!(error, SqlError::Lost { .. }) || TURNED_AWAY.iter().any(|code| error.is_code(*code))
}

async fn search(
    member: &Donor,
    shared: &GtidSet,
    applied: &GtidSet,
    own: &mut Link,
    missing: &mut MissingTables,
) -> Result<(), CopyError> {
    if !applied.contains_set(shared) {
        Box::pin(expect_unapplied(member, shared, applied, own, missing)).await?;
    }
    let mut log = MemberLog::open(member).await?;
    let mut later = LaterChanges::new(shared, log.seek_last_of(shared).await?);
    let mut has_looked_up = false;
    while missing.current_names().next().is_some() {
        let Some(changes) = log.next_page(&mut later).await? else {
            if !std::mem::take(&mut has_looked_up) {
                break;
            }
            // The new server replicates meanwhile, so it may have renamed or dropped the table again before the look-up.
            log.extend().await?;
            continue;
        };
        for change in changes {
            if let Some(renamed) = missing.apply(change) {
                look_up(own, &renamed, missing).await?;
                has_looked_up = true;
            }
        }
    }
    Ok(())
}

/// Accounts for the tables that the old data got by replication while the copy was made.
async fn expect_unapplied(
    member: &Donor,
    shared: &GtidSet,
    applied: &GtidSet,
    own: &mut Link,
    missing: &mut MissingTables,
) -> Result<(), CopyError> {
    let applied = applied.intersect(shared);
    let mut log = MemberLog::open(member).await?;
    let mut unapplied = LaterChanges::new(&applied, log.seek_last_of(&applied).await?).until(shared);
    let mut changes = Vec::new();
    while !unapplied.has_ended()
        && let Some(page) = log.next_page(&mut unapplied).await?
    {
        changes.extend(page);
    }
    if !unapplied.has_reached_end() {
        return Ok(());
    }
    let mut earlier = missing.clone();
    changes.into_iter().rev().for_each(|change| earlier.expect(change));
    look_up_all(own, &mut earlier).await?;
    missing.intersect(&earlier);
    // The new server may have applied a rename meanwhile.
    look_up_all(own, missing).await
}

async fn look_up_all(own: &mut Link, missing: &mut MissingTables) -> Result<(), CopyError> {
    for table in missing.current_names().cloned().collect::<Vec<_>>() {
        look_up(own, &table, missing).await?;
    }
    Ok(())
}

/// Asks the new server for a table, which has no file after a change to some engines or to a shared tablespace. A listing
/// would also show a table whose file is lost.
async fn look_up(own: &mut Link, table: &Table, missing: &mut MissingTables) -> Result<(), CopyError> {
    let sql = format!("SELECT 1 FROM {}.{} LIMIT 1", identifier(&table.0), identifier(&table.1));
    match own.run(WHAT, sql, until(QUERY_TIMEOUT)).await {
        Ok(()) => missing.found(table),
        Err(_) if own.is_usable() => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}
