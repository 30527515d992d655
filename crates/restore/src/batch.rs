//! Joins pieces into relay logs that hold exactly the transactions to apply.
//!
//! Cutting the bytes works alike on all servers. MariaDB has no `UNTIL` for a GTID in a relay log, and would apply the
//! backup's own transactions again.
//!
//! A relay log holds pieces of one binary log only. Internal XIDs repeat after a restart or a failover, and MySQL (seen on
//! 9.7) silently truncates a relay log at a repeated XID when it creates the channel.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

use xenon_archive::{Entry, Position};
use xenon_binlog::{add_received, relay_preamble};
use xenon_gtid::GtidSet;

use crate::Plan;
use crate::error::{Result, blocking, io_error};
use crate::piece_file::{CONCURRENT_DOWNLOADS, PieceFile};

/// A batch ends with the piece that reaches this size.
const BATCH_BYTES: u64 = 64 << 20;
/// The first batch is small, so that the server can start while the rest is downloaded.
const FIRST_BATCH_PIECES: usize = 2;

pub(crate) fn split(pieces: &[Entry]) -> Vec<&[Entry]> {
    let (mut count, mut bytes) = (0, 0);
    let ends_batch = |piece: &Entry| {
        count += 1;
        bytes += piece.bytes();
        let is_last = count == FIRST_BATCH_PIECES || bytes >= BATCH_BYTES;
        if is_last {
            bytes = 0;
        }
        is_last
    };
    pieces.split_inclusive(ends_batch).collect()
}

pub(crate) fn bytes_of(pieces: &[Entry]) -> u64 {
    pieces.iter().map(|piece| piece.bytes()).sum()
}

/// A relay log file. Dropping it removes the file, unless the server has taken it over.
pub(crate) struct Batch {
    pub(crate) path: PathBuf,
    pub(crate) transactions: u64,
    pub(crate) piece_bytes: u64,
    /// The servers on which the transactions originated.
    pub(crate) server_ids: BTreeSet<u32>,
    /// The server's GTID set after this batch.
    pub(crate) executed: GtidSet,
    /// The preamble of the binary log that the pieces come from.
    preamble: Vec<u8>,
}

impl Batch {
    /// Builds one batch for each binary log in `pieces`, for a server that has the transactions `executed`.
    pub(crate) async fn build(
        plan: &Plan<'_>,
        pieces: &[Entry],
        executed: GtidSet,
        dir: &Path,
        number: usize,
    ) -> Result<Vec<Self>> {
        let mut batches: Vec<Self> = Vec::new();
        for pieces in pieces.chunks(CONCURRENT_DOWNLOADS) {
            let files = PieceFile::download(&plan.timeline, pieces, dir).await?;
            let sizes: Vec<u64> = pieces.iter().map(Entry::bytes).collect();
            let (target, executed, dir) = (plan.executed.clone(), executed.clone(), dir.to_owned());
            batches = blocking(move || {
                for (file, bytes) in files.iter().zip(sizes) {
                    let preamble = file.preamble()?;
                    let mut batch = match batches.pop_if(|last| last.preamble == preamble) {
                        Some(batch) => batch,
                        None => {
                            let path = dir.join(format!("batch-{number}-{}", batches.len()));
                            let executed = batches.last().map_or(&executed, |last| &last.executed);
                            Self::begin(path, file, preamble, executed.clone())?
                        }
                    };
                    batch.append(file, &target)?;
                    batch.piece_bytes += bytes;
                    batches.push(batch);
                }
                Ok(batches)
            })
            .await?;
        }
        Ok(batches)
    }

    fn begin(path: PathBuf, piece: &PieceFile, preamble: Vec<u8>, executed: GtidSet) -> Result<Self> {
        let head = relay_preamble(&preamble).ok_or_else(|| piece.damaged("its format is unknown"))?;
        std::fs::write(&path, head).map_err(io_error(&path))?;
        Ok(Self { path, transactions: 0, piece_bytes: 0, server_ids: BTreeSet::new(), executed, preamble })
    }

    fn append(&mut self, piece: &PieceFile, target: &GtidSet) -> Result {
        let present = Position::of(&self.executed);
        let mut ranges: Vec<Range<u64>> = Vec::new();
        piece.scan(|gtid, transaction| {
            if present.contains(gtid) || !target.contains(&gtid) {
                return;
            }
            add_received(&mut self.executed, gtid);
            self.transactions += 1;
            self.server_ids.insert(transaction.server_id);
            match ranges.last_mut() {
                Some(last) if last.end == transaction.start => last.end = transaction.end,
                _ => ranges.push(transaction.start..transaction.end),
            }
        })?;
        self.write(&piece.open()?, &ranges).map_err(io_error(&self.path))
    }

    fn write(&self, mut piece: &File, ranges: &[Range<u64>]) -> io::Result<()> {
        let mut relay_log = File::options().append(true).open(&self.path)?;
        for range in ranges {
            piece.seek(SeekFrom::Start(range.start))?;
            io::copy(&mut piece.take(range.end - range.start), &mut relay_log)?;
        }
        Ok(())
    }
}

impl Drop for Batch {
    fn drop(&mut self) {
        // A file that stays is removed with the work directory.
        let _ = std::fs::remove_file(&self.path);
    }
}
