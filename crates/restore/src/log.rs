//! Lists archived transactions with their tables.

use std::collections::BTreeSet;
use std::path::Path;

use jiff::Timestamp;
use xenon_archive::{Archive, Header};
use xenon_binlog::{Statement, Transaction, TransactionKind, has_checksums, row_changes};
use xenon_gtid::{Gtid, GtidSet};
use xenon_mysqld::{Table, tables_changed_by};

use crate::error::{Result, blocking, io_error};
use crate::piece_file::{CONCURRENT_DOWNLOADS, PieceFile};
use crate::target::{timestamp_of, timestamp_of_ms};
use crate::timeline::{HEADERS_PER_READ, Timeline};

/// The part of a transaction that is searched for a statement.
const STATEMENT_BYTES_MAX: u64 = 1 << 20;

/// An archived transaction.
#[derive(Debug, Clone)]
pub struct LogEntry {
    /// The transaction's GTID.
    pub gtid: Gtid,
    /// The commit time.
    pub time: Timestamp,
    /// The size in the binary log.
    pub bytes: u64,
    /// The kind of statement, unless the transaction only commits changed rows.
    pub statement: Option<String>,
    /// The kinds of row changes in the first MiB, such as `DELETE`.
    pub changes: Vec<&'static str>,
    /// The changed tables. The name `*` stands for a whole schema.
    pub tables: BTreeSet<Table>,
    /// The transaction may change further tables, in SQL text that is compressed or is not DDL.
    pub has_unknown_tables: bool,
}

/// Selects transactions.
#[derive(Debug, Clone, Default)]
pub struct LogFilter {
    /// The earliest commit time.
    pub since: Option<Timestamp>,
    /// The exclusive end of the commit times.
    pub until: Option<Timestamp>,
    /// A table that the transactions may change.
    pub table: Option<Table>,
    /// Omits transactions that only change rows.
    pub only_ddl: bool,
    /// The allowed GTIDs.
    pub within: Option<GtidSet>,
    /// The maximum number of transactions.
    pub limit: usize,
}

impl LogFilter {
    fn overlaps(&self, first: Timestamp, last: Timestamp) -> bool {
        self.since.is_none_or(|since| last >= since) && self.until.is_none_or(|until| first < until)
    }

    fn accepts_piece(&self, piece: &Header) -> bool {
        self.overlaps(timestamp_of(piece.commit_us.0), timestamp_of(piece.commit_us.1))
            && self
                .within
                .as_ref()
                .is_none_or(|within| piece.after.subtract(&piece.before).intersects(within))
    }

    fn accepts(&self, gtid: Gtid, transaction: &Transaction) -> bool {
        let time = timestamp_of(transaction.original_commit_us);
        transaction.kind != TransactionKind::Empty
            && (!self.only_ddl || transaction.kind == TransactionKind::Ddl)
            && self.overlaps(time, time)
            && self.within.as_ref().is_none_or(|within| within.contains(&gtid))
    }

    /// Ignores case, because DDL keeps the client's spelling under `lower_case_table_names`.
    fn accepts_tables(&self, entry: &LogEntry) -> bool {
        let Some((schema, name)) = &self.table else { return true };
        let is_match = |other: &Table| {
            schema.eq_ignore_ascii_case(&other.0)
                && (name.eq_ignore_ascii_case(&other.1)
                    || [name, &other.1].iter().any(|it| *it == Statement::ALL_TABLES))
        };
        entry.has_unknown_tables || entry.tables.iter().any(is_match)
    }
}

/// The end of the log from which matches are taken.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Take {
    Oldest,
    Newest,
}

/// Returns the newest matching transactions of a history, in commit order, and notes on the periods that the history
/// lacks. `dir` holds temporary files.
pub async fn read_log(
    archive: &Archive,
    history: Option<&str>,
    filter: &LogFilter,
    dir: &Path,
) -> Result<(Vec<LogEntry>, Vec<String>)> {
    let timeline = Timeline::read(archive, history, crate::Target::Latest).await?;
    let first = match filter.since {
        Some(since) => timeline.count_before(since).await?,
        None => 0,
    };
    let (catalog, mut notes) = (&timeline.catalog, Vec::new());
    let begun = timestamp_of_ms(catalog.history.unix_ms);
    if let Some(parent) = catalog.history.parent.as_ref().filter(|_| filter.overlaps(Timestamp::MIN, begun)) {
        notes.push(format!("for the transactions before {begun}, add --history {parent}"));
    }
    for gap in &catalog.gaps {
        let [from, until] = [gap.from_unix_ms, gap.until_unix_ms].map(timestamp_of_ms);
        notes.extend(
            filter.overlaps(from, until).then(|| format!("the archive has a gap from {from} to {until}")),
        );
    }
    let end = timestamp_of_ms(catalog.complete_until_ms);
    if filter.overlaps(end, Timestamp::MAX) {
        notes.push(format!("the archive ends at {end}; later commits are not listed yet"));
    }
    Ok((search(&timeline, &catalog.numbers[first..], filter, Take::Newest, dir).await?, notes))
}

pub(crate) async fn search(
    timeline: &Timeline<'_>,
    numbers: &[u64],
    filter: &LogFilter,
    take: Take,
    dir: &Path,
) -> Result<Vec<LogEntry>> {
    let (mut numbers, mut found) = (numbers.to_vec(), Vec::new());
    take.arrange(&mut numbers);
    'search: for numbers in numbers.chunks(HEADERS_PER_READ) {
        let mut pieces = timeline.pieces(numbers).await?;
        pieces.retain(|piece| filter.accepts_piece(&piece.header));
        for pieces in pieces.chunks(CONCURRENT_DOWNLOADS) {
            let (files, owned) = (PieceFile::download(timeline, pieces, dir).await?, filter.clone());
            found = blocking(move || {
                files.iter().try_for_each(|file| collect(file, &owned, take, &mut found)).map(|()| found)
            })
            .await?;
            if found.len() == filter.limit {
                break 'search;
            }
        }
    }
    take.arrange(&mut found);
    Ok(found)
}

impl Take {
    /// Converts between commit order and search order.
    fn arrange<T>(self, items: &mut [T]) {
        if self == Self::Newest {
            items.reverse();
        }
    }
}

fn collect(file: &PieceFile, filter: &LogFilter, take: Take, found: &mut Vec<LogEntry>) -> Result {
    let mut candidates = Vec::new();
    file.scan(|gtid, transaction| {
        candidates.extend(filter.accepts(gtid, transaction).then_some((gtid, *transaction)))
    })?;
    take.arrange(&mut candidates);
    let checksummed = has_checksums(&file.preamble()?).unwrap_or_default();
    for (gtid, transaction) in candidates {
        if found.len() == filter.limit {
            break;
        }
        found.extend(
            Some(describe(file, gtid, &transaction, checksummed)?)
                .filter(|entry| filter.accepts_tables(entry)),
        );
    }
    Ok(())
}

fn describe(file: &PieceFile, gtid: Gtid, transaction: &Transaction, checksummed: bool) -> Result<LogEntry> {
    let bytes = transaction.end - transaction.start;
    let (mut tables, is_complete) =
        tables_changed_by(&file.path, transaction).map_err(io_error(&file.path))?;
    let events = file.read(transaction.start, bytes.min(STATEMENT_BYTES_MAX))?;
    let parsed = Statement::first_in(&events, checksummed);
    let has_unknown_tables = !is_complete || transaction.kind == TransactionKind::Ddl && parsed.is_none();
    tables.extend(parsed.iter().flat_map(|statement| statement.tables.clone()));
    let statement = match transaction.kind {
        TransactionKind::XaPrepare => Some("XA PREPARE"),
        TransactionKind::XaCommit => Some("XA COMMIT"),
        TransactionKind::XaRollback => Some("XA ROLLBACK"),
        TransactionKind::Incident => Some("INCIDENT"),
        TransactionKind::Ddl if parsed.is_none() => Some("DDL"),
        _ => parsed.as_ref().map(|statement| statement.kind.as_str()),
    };
    let time = timestamp_of(transaction.original_commit_us);
    Ok(LogEntry {
        gtid,
        time,
        bytes,
        statement: statement.map(str::to_owned),
        changes: row_changes(&events),
        tables,
        has_unknown_tables,
    })
}
