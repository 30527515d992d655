//! W3: copies the transactions that an operator may repeat into files of their own, because `mariadb-binlog` cannot
//! select transactions.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Read, Seek, SeekFrom};
use std::path::Path;

use xenon_binlog::{Transaction, TransactionKind};
use xenon_gtid::Gtid;
use xenon_plan::lost_commits::LostCommits;
use xenon_plan::repeat::{Evidence, LeftOut};

use super::{QuarantineError, copy_description, create};
use crate::BinlogTail;
use crate::changed_tables::is_tagged;
use crate::logs::lost_commits::count;
use crate::logs::tail::{LISTED_MAX, read_again};

/// The transactions of a tail, sorted by whether they may be repeated.
#[derive(Default)]
pub(super) struct Selection {
    /// The names of the files with the transactions to repeat, in order.
    pub(super) files: Vec<String>,
    /// The commits in those files.
    pub(super) commits: LostCommits,
    /// The number of transactions that are left out.
    pub(super) left_out_count: u64,
    /// The first of them.
    pub(super) left_out: BTreeMap<Gtid, LeftOut>,
}

/// Writes `repeat.000001` and so on into `dir`, one for each file of the tail that has something to repeat. Blocking.
pub(super) fn select(
    dir: &Path,
    tail: &BinlogTail,
    evidence: &Evidence,
) -> Result<Selection, QuarantineError> {
    let mut selection = Selection::default();
    for (number, path) in tail.files().enumerate() {
        let name = format!("repeat.{:06}", selection.files.len() + 1);
        let target = dir.join(&name);
        let start = if number == 0 { tail.start } else { 0 };
        match selection.copy_file(path, start, &target, tail, evidence) {
            Ok(true) => selection.files.push(name),
            Ok(false) => {}
            Err(source) => return Err(QuarantineError { path: target, source }),
        }
    }
    Ok(selection)
}

impl Selection {
    /// Returns whether the file has a change to repeat. Otherwise it leaves no `target`.
    fn copy_file(
        &mut self,
        path: &Path,
        start: u64,
        target: &Path,
        tail: &BinlogTail,
        evidence: &Evidence,
    ) -> io::Result<bool> {
        let mut source = File::open(path)?;
        let mut copy = BufWriter::new(create(target)?);
        let mut has_description = false;
        let mut has_change = false;
        read_again(path, start, |transaction| {
            // The cluster has the transactions in between.
            let is_dropped = transaction.gtid.is_none_or(|gtid| tail.gtids.contains(&gtid));
            if !is_dropped
                || transaction.kind == TransactionKind::Empty
                || self.leaves_out(&mut source, transaction, evidence)?
            {
                return Ok(());
            }
            if !has_description {
                copy_description(&mut source, &mut copy, transaction.start)?;
                has_description = true;
            }
            has_change |= !transaction.changes_nothing;
            count(&mut self.commits, transaction);
            source.seek(SeekFrom::Start(transaction.start))?;
            let bytes = transaction.end.saturating_sub(transaction.start);
            io::copy(&mut Read::by_ref(&mut source).take(bytes), &mut copy).map(drop)
        })?;
        if has_change {
            copy.into_inner()?.sync_all()?;
        } else {
            std::fs::remove_file(target)?;
        }
        Ok(has_change)
    }

    fn leaves_out(
        &mut self,
        source: &mut File,
        transaction: &Transaction,
        evidence: &Evidence,
    ) -> io::Result<bool> {
        let is_tagged = !evidence.is_given_up && is_tagged(source, transaction)?;
        let Some(why) = evidence.left_out(transaction.gtid.as_ref(), is_tagged) else { return Ok(false) };
        self.left_out_count += 1;
        if self.left_out.len() < LISTED_MAX {
            self.left_out.extend(transaction.gtid.map(|gtid| (gtid, why)));
        }
        Ok(true)
    }
}
