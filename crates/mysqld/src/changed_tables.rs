//! Lists the tables whose rows a binlog tail changes, and finds the tags of client ports.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use xenon_binlog::{ChangedTables, CompressedPayload, Transaction, TransactionKind};
use xenon_plan::commit_search::CommitTag;

use crate::BinlogTail;

/// Schema and name of a table.
pub type Table = (String, String);

/// Limits the scan, including decompressed bytes, to about a second.
const BYTES_MAX: u64 = 512 << 20;
const CHUNK_BYTES: usize = 64 << 10;

/// Returns the tables whose rows the tail changes, and whether the list is complete. DDL is ignored. Blocking.
pub(crate) fn changed_tables(tail: &BinlogTail) -> (BTreeSet<Table>, bool) {
    let of_file = |number| tail.transactions.iter().filter(move |(of, _)| *of == number).map(|(_, it)| *it);
    let files = tail.files().enumerate().map(|(number, path)| (path.clone(), of_file(number).collect()));
    let (tables, complete) = tables_changed_in(&files.collect::<Vec<_>>());
    (tables, complete && tail.transactions.len() as u64 == tail.count)
}

/// Returns the tables whose rows these transactions of each file change, and whether the list is complete. Blocking.
pub(crate) fn tables_changed_in(files: &[(PathBuf, Vec<Transaction>)]) -> (BTreeSet<Table>, bool) {
    let mut all = TableCollector::new(BYTES_MAX);
    for (path, transactions) in files {
        if let Err(error) = all.scan_file(path, transactions.iter()) {
            tracing::warn!(%error, path = %path.display(), "the list of changed tables may be incomplete");
            all.complete = false;
        }
    }
    (all.tables, all.complete)
}

/// Returns the tables whose rows one transaction of a log file changes, and whether the list is complete. Blocking.
pub fn tables_changed_by(path: &Path, transaction: &Transaction) -> io::Result<(BTreeSet<Table>, bool)> {
    let mut all = TableCollector::new(u64::MAX);
    all.scan_file(path, std::iter::once(transaction))?;
    Ok((all.tables, all.complete))
}

/// L9: returns whether a client port has tagged the commit of a transaction in this file. Blocking.
pub(crate) fn is_tagged(file: &mut File, transaction: &Transaction) -> io::Result<bool> {
    let mut all = TableCollector::new(u64::MAX);
    all.scan_transaction(file, transaction)?;
    Ok(all.has_tag)
}

struct TableCollector {
    left: u64,
    tables: BTreeSet<Table>,
    complete: bool,
    has_tag: bool,
}

impl TableCollector {
    fn new(bytes_max: u64) -> Self {
        Self { left: bytes_max, tables: BTreeSet::new(), complete: true, has_tag: false }
    }

    fn scan_file<'a>(
        &mut self,
        path: &Path,
        mut transactions: impl Iterator<Item = &'a Transaction>,
    ) -> io::Result<()> {
        let mut file = File::open(path)?;
        transactions.try_for_each(|transaction| self.scan_transaction(&mut file, transaction))
    }

    fn scan_transaction(&mut self, file: &mut File, transaction: &Transaction) -> io::Result<()> {
        let has_rows = matches!(transaction.kind, TransactionKind::Dml | TransactionKind::XaPrepare);
        if !has_rows && !transaction.compressed {
            return Ok(());
        }
        file.seek(SeekFrom::Start(transaction.start))?;
        let events = Read::by_ref(file).take(transaction.end.saturating_sub(transaction.start));
        for packed in self.see(events)? {
            file.seek(SeekFrom::Start(transaction.start + packed.start))?;
            let bytes = Read::by_ref(file).take(packed.end - packed.start);
            let inside = match packed.zstd {
                true => self.see(zstd::Decoder::new(bytes)?.single_frame())?,
                false => self.see(bytes)?,
            };
            self.complete &= inside.is_empty();
        }
        Ok(())
    }

    /// Collects the tables of these events, and returns the compressed payloads for the caller to unpack.
    fn see(&mut self, mut events: impl Read) -> io::Result<Vec<CompressedPayload>> {
        let mut touched = ChangedTables::default();
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            let count = match events.read(&mut chunk) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                read => read?,
            };
            let Some(bytes) = chunk.get(..count).filter(|bytes| !bytes.is_empty()) else { break };
            touched.feed(bytes);
            self.left = self.left.saturating_sub(count as u64);
            if self.left == 0 {
                break;
            }
        }
        self.complete &= !touched.is_incomplete();
        self.has_tag |= CommitTag::begins(touched.last_savepoint());
        self.tables.extend(touched.tables().iter().cloned());
        Ok(touched.packed().to_vec())
    }
}
