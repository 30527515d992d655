//! Counts the commits in a binary log that the cluster lacks. The server may be running.

use std::path::{Path, PathBuf};

use xenon_binlog::{Transaction, TransactionKind, add_received};
use xenon_gtid::GtidSet;
use xenon_plan::LogPaths;
use xenon_plan::lost_commits::LostCommits;

use super::classify::{previous, read_from_offset};
use super::encrypted::EventLister;
use super::files::read_index;
use super::position::require_same_server;
use super::{Budget, read_with_deadline};
use crate::changed_tables::tables_changed_in;
use crate::{DiskError, DiskLimits};

/// The tables come from this many transactions.
const LISTED_MAX: usize = 10_000;

/// Counts the commits outside `known`. `expected` has the GTIDs outside it that the server is known to have. A search
/// that does not find them all, or that exceeds its limits, returns a lower bound. Encrypted files are read through
/// `server`, which shows neither times nor tables.
pub async fn count_lost_commits(
    log_paths: &LogPaths,
    known: &GtidSet,
    expected: &GtidSet,
    limits: DiskLimits,
    server: Option<EventLister>,
) -> Result<LostCommits, DiskError> {
    let log_paths = log_paths.clone();
    let mut search = Search { known: known.clone(), commits: LostCommits::default(), listed: Vec::new() };
    let expected = expected.clone();
    read_with_deadline(limits, move |mut budget| {
        budget.server = server;
        // The rest of the time is for the tables, and for returning a partial result.
        budget.until = budget.until.checked_sub(limits.deadline / 4).unwrap_or(budget.until);
        match search.read_log(&log_paths, &mut budget) {
            Ok(()) => {}
            Err(DiskError::TooBig { .. } | DiskError::TooSlow { .. }) => search.commits.more = true,
            Err(error) => return Err(error),
        }
        Ok(search.finish(&expected))
    })
    .await
}

/// Counts a transaction if it is a user's commit.
pub(crate) fn count(commits: &mut LostCommits, transaction: &Transaction) {
    use TransactionKind::{Ddl, Dml, XaCommit};
    if matches!(transaction.kind, Ddl | Dml | XaCommit) && !transaction.changes_nothing {
        let is_time_known = transaction.original_commit_us > 0;
        commits.add_commit(is_time_known.then_some(transaction.original_commit_us / 1000));
    }
}

struct Search {
    known: GtidSet,
    commits: LostCommits,
    /// The first transactions outside the set, by file.
    listed: Vec<(PathBuf, Vec<Transaction>)>,
}

impl Search {
    fn read_log(&mut self, log_paths: &LogPaths, budget: &mut Budget) -> Result<(), DiskError> {
        let Some(index) = &log_paths.binlog_index else {
            return Err(DiskError::NotInTheFiles { why: "it writes no binary log".to_owned() });
        };
        require_same_server(log_paths)?;
        let files = read_index(index, &log_paths.data_dir)?;
        let first = self.first_file(&files, budget)?;
        // The purged files had the first of them.
        self.commits.more = first.is_none();
        files.iter().skip(first.unwrap_or(0)).try_for_each(|path| self.read_file(path, budget))
    }

    /// Returns the index of the last file that only known transactions precede.
    fn first_file(&self, files: &[PathBuf], budget: &mut Budget) -> Result<Option<usize>, DiskError> {
        for (index, path) in files.iter().enumerate().rev() {
            if previous(path, budget)?.is_some_and(|before| self.known.contains_set(&before)) {
                return Ok(Some(index));
            }
        }
        Ok(None)
    }

    fn read_file(&mut self, path: &Path, budget: &mut Budget) -> Result<(), DiskError> {
        let room = LISTED_MAX - self.listed.iter().map(|(_, listed)| listed.len()).sum::<usize>();
        let mut listed = Vec::new();
        let result = read_from_offset(path, 0, budget, |transaction| {
            let Some(gtid) = transaction.gtid else { return };
            // The listing of an encrypted file can repeat a transaction.
            if self.known.contains(&gtid) || self.commits.gtids.contains(&gtid) {
                return;
            }
            add_received(&mut self.commits.gtids, gtid);
            count(&mut self.commits, transaction);
            if listed.len() < room {
                listed.push(*transaction);
            } else {
                self.commits.more_tables = true;
            }
        });
        self.listed.push((path.to_owned(), listed));
        result
    }

    fn finish(self, expected: &GtidSet) -> LostCommits {
        let mut commits = self.commits;
        let (tables, is_complete) = tables_changed_in(&self.listed);
        tables.iter().for_each(|(schema, name)| commits.add_table(&format!("{schema}.{name}")));
        // A replica can have more in its relay log.
        commits.more |= !commits.gtids.contains_set(expected);
        commits.more_tables |= commits.more || !is_complete;
        commits.gtids = commits.gtids.subtract(&self.known).union(expected);
        commits
    }
}
