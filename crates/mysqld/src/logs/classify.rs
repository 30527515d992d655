//! Classifies binlog transactions as harmless (such as FLUSH, which even a read-only replica logs) or as data changes.
//! The server may be running; only complete transactions are read.

use std::path::Path;

use xenon_binlog::{LogKind, Transaction, TransactionKind, add_received};
use xenon_gtid::{GtidSet, Uuid, mariadb};
use xenon_plan::xa::LoggedDecision;
use xenon_plan::{Classification, LogPaths, Search};

use super::encrypted::EventLister;
use super::files::read_index;
use super::position::require_same_server;
use super::{Budget, encrypted, files, read_with_deadline};
use crate::{DiskError, DiskLimits};

/// Classifies the transactions in `wanted`. Encrypted files are read through `server`.
pub async fn classify_transactions(
    log_paths: &LogPaths,
    wanted: &GtidSet,
    search: Search,
    limits: DiskLimits,
    server: Option<EventLister>,
) -> Result<Classification, DiskError> {
    let (log_paths, wanted) = (log_paths.clone(), wanted.clone());
    read_with_deadline(limits, move |mut budget| {
        budget.server = server;
        // Stop before the outer timeout, so that partial results are returned.
        budget.until = budget.until.checked_sub(limits.deadline / 8).unwrap_or(budget.until);
        let mut judged = Classification::default();
        match classify(&log_paths, &wanted, &search, &mut judged, &mut budget) {
            Ok(()) | Err(DiskError::TooBig { .. } | DiskError::TooSlow { .. }) => Ok(judged),
            Err(error) => Err(error),
        }
    })
    .await
}

fn classify(
    log_paths: &LogPaths,
    wanted: &GtidSet,
    search: &Search,
    judged: &mut Classification,
    budget: &mut Budget,
) -> Result<(), DiskError> {
    let Some(index) = &log_paths.binlog_index else {
        return Err(DiskError::NotInTheFiles { why: "it writes no binary log".to_owned() });
    };
    require_same_server(log_paths)?;
    let files = read_index(index, &log_paths.data_dir)?;
    let own = log_paths.server_uuid;
    let is_mariadb = own.is_some_and(|own| mariadb::server_of(&own).is_some());
    let mut read = |path: &Path, from: u64, mut is_before_replication: bool, budget: &mut Budget| {
        // On MariaDB, a GTID also covers the gap since its server's previous GTID.
        let mut before = match is_mariadb {
            true => previous(path, budget)?.unwrap_or_default(),
            false => GtidSet::new(),
        };
        read_from_offset(path, if is_mariadb { 0 } else { from }, budget, |transaction| {
            let Some(gtid) = transaction.gtid else { return };
            is_before_replication &= own == Some(gtid.uuid);
            let mut stands_for = GtidSet::from(gtid);
            if is_mariadb {
                add_received(&mut stands_for, gtid);
                stands_for = stands_for.subtract(&before);
                add_received(&mut before, gtid);
            }
            if wanted.contains(&gtid) {
                classify_one(judged, transaction, &stands_for, own, is_before_replication);
                let decides =
                    matches!(transaction.kind, TransactionKind::XaCommit | TransactionKind::XaRollback);
                if decides && own == Some(gtid.uuid) && !is_mariadb {
                    let file = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
                    judged.xa_decisions.push(LoggedDecision { gtid, file, offset: transaction.start });
                }
            }
        })
    };
    match search {
        Search::Since(place) => {
            let named = |path: &Path| path.file_name().is_some_and(|name| name == place.file.as_str());
            let Some(first) = files.iter().position(|path| named(path)) else { return Ok(()) };
            for (number, path) in files.iter().enumerate().skip(first) {
                read(path, if number == first { place.position } else { 0 }, false, budget)?;
            }
        }
        Search::Everywhere => {
            let mut left = wanted.clone();
            for path in files.iter().rev() {
                let Some(before) = previous(path, budget)? else { continue };
                if !before.contains_set(&left) {
                    let is_before_replication = own.is_some_and(|own| before.without_uuid(&own).is_empty());
                    read(path, 0, is_before_replication, budget)?;
                }
                left = left.intersect(&before);
                if left.is_empty() {
                    break;
                }
            }
        }
    }
    Ok(())
}

pub(super) fn previous(path: &Path, budget: &mut Budget) -> Result<Option<GtidSet>, DiskError> {
    match files::previous(LogKind::Binlog, path, budget) {
        Err(error) if error.is_encrypted() => encrypted::previous(path, budget),
        previous => previous,
    }
}

pub(super) fn read_from_offset(
    path: &Path,
    from: u64,
    budget: &mut Budget,
    mut each: impl FnMut(&Transaction),
) -> Result<(), DiskError> {
    match files::read_from_offset(path, from, budget, &mut each) {
        Err(error) if error.is_encrypted() => encrypted::read_binlog(path, from, budget, each),
        result => result,
    }
}

/// Classifies one transaction, which covers `gtids`. `is_before_replication` means that the server had not yet replicated anything.
fn classify_one(
    judged: &mut Classification,
    transaction: &Transaction,
    gtids: &GtidSet,
    own: Option<Uuid>,
    is_before_replication: bool,
) {
    let is_own = transaction.gtid.map(|gtid| gtid.uuid) == own;
    // Filters and skipped transactions leave empty foreign GTIDs, which may have changed rows at their origin.
    let stands_for_rows = transaction.kind == TransactionKind::Empty && !is_own;
    match transaction.changes_nothing && !stands_for_rows {
        true => judged.harmless.union_with(gtids),
        false => judged.others.union_with(gtids),
    }
    if is_own && (is_before_replication || transaction.is_account_statement) {
        judged.set_up.union_with(gtids);
    }
}
