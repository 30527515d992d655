//! Finds the last XA statements that a MariaDB server logged before it crashed.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use xenon_binlog::{ClosedBy, LogKind, Transaction, TransactionKind, xa};
use xenon_plan::xa::xid_literal;

use super::ended::end_of;
use super::files::{listed, read};
use super::{Budget, DiskError, DiskLimits};

/// The newest files are read until they add up to this size, which reaches back over restarts and a recent rotation.
const RECENT_BYTES: u64 = 1 << 20;
/// A statement that was in progress at the crash is among this many last transactions.
const RECENT_TRANSACTIONS: usize = 10_000;
/// A GTID event or a format description fits in this size.
const HEAD_BYTES: u64 = 1024;
/// A larger branch is not read into memory.
const BRANCH_BYTES_MAX: u64 = 256 << 20;
const LIMITS: DiskLimits = DiskLimits { bytes_max: u64::MAX, deadline: Duration::from_secs(300) };

/// The last logged statement of each branch, by its XID as an SQL literal.
pub(crate) type LoggedBranches = BTreeMap<String, LoggedXa>;

/// An `XA PREPARE`, `XA COMMIT` or `XA ROLLBACK` in the binary log.
pub(crate) struct LoggedXa {
    file: PathBuf,
    pub(crate) transaction: Transaction,
}

impl LoggedXa {
    /// Returns the file's format description, followed by the row events of each statement. Blocking.
    pub(crate) fn events(&self) -> io::Result<Vec<Vec<u8>>> {
        let Transaction { start, end, .. } = self.transaction;
        if end - start > BRANCH_BYTES_MAX {
            return Err(io::Error::other("the transaction is too large"));
        }
        let head = read_at(&self.file, 0, HEAD_BYTES)?;
        let mut events = vec![xa::format_description(&head).ok_or(ErrorKind::InvalidData)?.to_vec()];
        let statements = xa::row_statements(&read_at(&self.file, start, end - start)?);
        events.extend(
            statements.ok_or_else(|| io::Error::other("the transaction is not logged in row format"))?,
        );
        Ok(events)
    }
}

/// Returns the recent branches of a running server, or none if it has not crashed recently. Blocking.
pub(crate) fn xa_before_crash(index: &Path, data_dir: &Path) -> Result<LoggedBranches, DiskError> {
    let (mut files, mut bytes, mut has_crashed) = (Vec::new(), 0, false);
    for path in listed(index, data_dir)?.into_iter().rev() {
        let io = |source| DiskError::Io { path: path.clone(), source };
        // The newest file is open, and so has no closing event either.
        has_crashed |= !files.is_empty() && matches!(end_of(&path).map_err(io)?, ClosedBy::Nothing);
        bytes += path.metadata().map_err(io)?.len();
        files.push(path);
        if bytes >= RECENT_BYTES {
            break;
        }
    }
    let mut branches = LoggedBranches::new();
    if !has_crashed {
        return Ok(branches);
    }
    let (mut recent, mut budget) = (VecDeque::new(), Budget::new(LIMITS));
    for file in files.iter().rev() {
        let scanned = read(LogKind::Binlog, file, &mut budget, |transaction| {
            if recent.len() == RECENT_TRANSACTIONS {
                recent.pop_front();
            }
            recent.push_back((file, *transaction));
        });
        match scanned {
            // MariaDB's recovery marks a file as closed and leaves its torn end in place.
            Ok(_) | Err(DiskError::ClosedAndTorn { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    for (file, transaction) in recent {
        if matches!(
            transaction.kind,
            TransactionKind::XaPrepare | TransactionKind::XaCommit | TransactionKind::XaRollback
        ) {
            let io = |source| DiskError::Io { path: file.clone(), source };
            let head = read_at(file, transaction.start, HEAD_BYTES).map_err(io)?;
            let xid = xa::xid(&head).ok_or_else(|| io(ErrorKind::InvalidData.into()))?;
            let literal = xid_literal(xid.gtrid, xid.bqual, xid.format_id.into());
            branches.insert(literal, LoggedXa { file: file.clone(), transaction });
        }
    }
    Ok(branches)
}

fn read_at(path: &Path, start: u64, bytes_max: u64) -> io::Result<Vec<u8>> {
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(start))?;
    file.take(bytes_max).read_to_end(&mut bytes)?;
    Ok(bytes)
}
