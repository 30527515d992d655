//! Lists the tables whose rows a binlog tail changes.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use xenon_binlog::{ChangedTables, CompressedPayload, Transaction, TransactionKind};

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
    let mut all = TableCollector { left: BYTES_MAX, tables: BTreeSet::new(), complete: true };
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
    let mut all = TableCollector { left: u64::MAX, tables: BTreeSet::new(), complete: true };
    all.scan_file(path, std::iter::once(transaction))?;
    Ok((all.tables, all.complete))
}

struct TableCollector {
    left: u64,
    tables: BTreeSet<Table>,
    complete: bool,
}

impl TableCollector {
    fn scan_file<'a>(
        &mut self,
        path: &Path,
        transactions: impl Iterator<Item = &'a Transaction>,
    ) -> io::Result<()> {
        let mut file = File::open(path)?;
        let of_rows = |kind| matches!(kind, TransactionKind::Dml | TransactionKind::XaPrepare);
        for transaction in transactions.filter(|it| of_rows(it.kind) || it.compressed) {
            file.seek(SeekFrom::Start(transaction.start))?;
            let events = Read::by_ref(&mut file).take(transaction.end.saturating_sub(transaction.start));
            for packed in self.see(events)? {
                file.seek(SeekFrom::Start(transaction.start + packed.start))?;
                let bytes = Read::by_ref(&mut file).take(packed.end - packed.start);
                let inside = match packed.zstd {
                    true => self.see(zstd::Decoder::new(bytes)?.single_frame())?,
                    false => self.see(bytes)?,
                };
                self.complete &= inside.is_empty();
            }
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
        self.tables.extend(touched.tables().iter().cloned());
        Ok(touched.packed().to_vec())
    }
}
