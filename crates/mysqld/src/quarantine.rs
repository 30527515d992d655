//! Saves the transactions that a rewind or rebuild drops, as binary log files with a summary (W3).
//!
//! Each drop gets a directory in `<raft.meta-datadir>/quarantine`, named after its time and reason. The name ends in
//! `.part` until all files are durable. The agent removes only such partial directories; operators delete the others.

use std::fmt::Write as _;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use xenon_binlog::{Transaction, TransactionKind};
use xenon_gtid::mariadb::{Position, server_of};
use xenon_gtid::{Gtid, GtidSet, SourceInterval};

use crate::changed_tables::touched_by;
use crate::{BinlogTail, Table};

const FOLDER: &str = "quarantine";
/// The extension of an incomplete directory.
const PART: &str = "part";
/// The summary for programs.
const SUMMARY_JSON: &str = "summary.json";
/// A summary of 10,000 transactions and 1,000 tables takes a quarter of this limit.
const SUMMARY_BYTES_MAX: u64 = 16 << 20;
/// The summary for operators.
const SUMMARY_TEXT: &str = "summary.txt";
/// The size limit of the format description event, which is copied so that the tail stays readable.
const DESCRIPTION_BYTES_MAX: u32 = 1024;
/// Magic, and the header of the first event.
const BEGINNING_BYTES: usize = 4 + 19;
const PIECE_BYTES: usize = 1024 * 1024;
const FOLDERS_MAX: usize = 10_000;

/// The dropped transactions could not be saved.
#[derive(Debug, thiserror::Error)]
#[error(
    "transactions that would be dropped cannot be kept: {path}: {source}; free space there, or correct its permissions"
)]
pub struct QuarantineError {
    /// The affected file or directory.
    pub path: PathBuf,
    /// The operating system's error.
    pub source: io::Error,
}

/// The origin of dropped transactions and the reason, for the summary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dropped {
    /// A word for the directory's name: `rewind`.
    pub reason: String,
    /// The reason for dropping the transactions, as a sentence.
    pub why: String,
    /// This node.
    pub node: String,
    /// `server_uuid` of the server that wrote them.
    pub server_uuid: String,
    /// Whether they were acknowledged to clients, in a sentence.
    pub told_ok: String,
}

/// One transaction of the summary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DroppedTransaction {
    /// The transaction's GTID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gtid: Option<Gtid>,
    /// The transaction's kind, as text for operators.
    pub kind: String,
    /// Whether the events are compressed.
    pub compressed: bool,
    /// Name of the kept file.
    pub file: String,
    /// The start offset in that file.
    pub start: u64,
    /// The end offset in that file.
    pub end: u64,
    /// The original commit time in Unix microseconds; 0 if unknown.
    pub written_us: u64,
}

/// `summary.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuarantineSummary {
    /// The format version.
    pub version: u32,
    /// The time of the quarantine, in UTC.
    pub kept_at: String,
    /// The origin of the transactions and the reason for dropping them.
    #[serde(flatten)]
    pub dropped: Dropped,
    /// The GTIDs of all dropped transactions.
    pub gtids: GtidSet,
    /// Whether the files also contain transactions that were not dropped.
    #[serde(default)]
    pub mixed: bool,
    /// The number of dropped transactions.
    pub count: u64,
    /// Bytes of their events, a torn end included.
    pub bytes: u64,
    /// The kept files, in order.
    pub files: Vec<String>,
    /// Schema and name of each table whose rows they change.
    #[serde(default)]
    pub tables: Vec<Table>,
    /// `tables` may be incomplete.
    #[serde(default = "not_known")]
    pub more_tables: bool,
    /// The individual transactions; a very long list is truncated.
    pub transactions: Vec<DroppedTransaction>,
}

fn not_known() -> bool {
    true
}

/// Reads the summary of a quarantine directory. Blocking.
pub fn read_summary(folder: &Path) -> io::Result<QuarantineSummary> {
    let file = File::open(folder.join(SUMMARY_JSON))?;
    serde_json::from_reader(io::BufReader::new(file.take(SUMMARY_BYTES_MAX))).map_err(io::Error::other)
}

/// Returns the quarantine's root directory.
pub fn quarantine_of(meta_dir: &Path) -> PathBuf {
    meta_dir.join(FOLDER)
}

/// Saves a binlog tail and its summaries durably, and returns their directory. Blocking.
///
/// The first file holds the format description followed by the unchanged tail, which `mysqlbinlog` can read. Its events
/// keep their original positions.
pub fn keep_tail(meta_dir: &Path, tail: &BinlogTail, dropped: Dropped) -> Result<PathBuf, QuarantineError> {
    let root = quarantine_of(meta_dir);
    make_folder(&root)?;
    remove_parts(&root);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let (part, folder) = name_free(&root, &format!("{}-{}", compact(now), dropped.reason))?;
    make_folder(&part)?;
    let kept = fill(&part, tail, dropped, now);
    if let Err(error) = kept.and_then(|()| sync_folder(&part)) {
        let _ = std::fs::remove_dir_all(&part);
        return Err(error);
    }
    std::fs::rename(&part, &folder).map_err(|source| QuarantineError { path: folder.clone(), source })?;
    sync_folder(&root)?;
    sync_folder(meta_dir)?;
    Ok(folder)
}

/// Returns the quarantine's disk usage and its number of directories. Blocking.
pub fn kept_bytes(meta_dir: &Path) -> (u64, usize) {
    use std::os::unix::fs::MetadataExt;
    let mut sum = (0_u64, 0);
    let Ok(folders) = std::fs::read_dir(quarantine_of(meta_dir)) else { return sum };
    for folder in folders.flatten().take(FOLDERS_MAX) {
        let Ok(files) = std::fs::read_dir(folder.path()) else { continue };
        sum.1 += 1;
        for file in files.flatten().take(FOLDERS_MAX) {
            // Count allocated blocks, because files may be sparse.
            sum.0 += file.metadata().map_or(0, |meta| meta.blocks().saturating_mul(512));
        }
    }
    sum
}

fn fill(folder: &Path, tail: &BinlogTail, dropped: Dropped, now: u64) -> Result<(), QuarantineError> {
    let (mut names, mut bytes, mut moved) = (Vec::new(), 0, 0);
    for (number, path) in tail.files().enumerate() {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let to = folder.join(&name);
        let from = if number == 0 { tail.start } else { 0 };
        let copied = copy(path, &to, from).map_err(|source| QuarantineError { path: to.clone(), source })?;
        if number == 0 {
            moved = tail.start.saturating_sub(copied.begins);
        }
        bytes += copied.bytes;
        names.push(name);
    }
    let transactions = tail
        .transactions
        .iter()
        .map(|(file, transaction)| (file, transaction, if *file == 0 { moved } else { 0 }))
        .map(|(file, transaction, moved)| DroppedTransaction {
            gtid: transaction.gtid,
            kind: kind_in_words(transaction).to_owned(),
            compressed: transaction.compressed,
            file: names.get(*file).cloned().unwrap_or_default(),
            start: transaction.start.saturating_sub(moved),
            end: transaction.end.saturating_sub(moved),
            written_us: transaction.original_commit_us,
        })
        .collect();
    let (tables, complete) = touched_by(tail);
    let summary = QuarantineSummary {
        version: 1,
        kept_at: readable(now),
        dropped,
        gtids: tail.gtids.clone(),
        mixed: !tail.is_clean(),
        count: tail.count,
        bytes,
        files: names,
        tables: tables.into_iter().collect(),
        more_tables: !complete,
        transactions,
    };
    let json = serde_json::to_vec_pretty(&summary).map_err(|error| QuarantineError {
        path: folder.join(SUMMARY_JSON),
        source: io::Error::other(error),
    })?;
    write_new(&folder.join(SUMMARY_JSON), &json)?;
    write_new(&folder.join(SUMMARY_TEXT), text(&summary).as_bytes())
}

/// The kind of a transaction, for operators.
pub fn kind_in_words(transaction: &Transaction) -> &'static str {
    match transaction.kind {
        TransactionKind::Empty => "empty, such as a term marker",
        TransactionKind::Ddl if transaction.is_two_phase => "a statement such as DDL",
        TransactionKind::Ddl => "a statement such as DDL, which crash recovery does not undo",
        TransactionKind::Dml if transaction.compressed => "changes of rows, compressed",
        TransactionKind::Dml if transaction.is_two_phase => "changes of rows",
        TransactionKind::Dml => "changes in tables without transactions",
        TransactionKind::XaPrepare => "XA PREPARE",
        TransactionKind::XaCommit => "XA COMMIT",
        TransactionKind::XaRollback => "XA ROLLBACK",
        TransactionKind::Incident => "an incident event: the binary log is missing changes",
    }
}

fn text(summary: &QuarantineSummary) -> String {
    let QuarantineSummary { dropped, .. } = summary;
    let mut text = format!(
        "{count} transaction(s) dropped by a {reason} on {node}, {at} UTC\n\n{why}.\n{told}.\n\nGTIDs:  {gtids}\nserver: {uuid}\n\
         bytes:  {bytes}\ntables: {tables}\n\n{commands}\n\nOne by one:\n\n",
        count = summary.count,
        reason = dropped.reason,
        node = dropped.node,
        at = summary.kept_at,
        why = dropped.why,
        told = dropped.told_ok,
        gtids = set_in_words(&summary.gtids),
        uuid = dropped.server_uuid,
        bytes = summary.bytes,
        tables = tables_in_words(summary),
        commands = commands(summary),
    );
    for transaction in &summary.transactions {
        let gtid = transaction.gtid.map_or_else(|| "without GTID".to_owned(), in_words);
        // Writing to a string does not fail.
        let _ = writeln!(
            text,
            "{gtid}\n    {at} UTC, {kind}, {bytes} bytes at {start} of {file}",
            at = readable(transaction.written_us / 1_000_000),
            kind = transaction.kind,
            bytes = transaction.end.saturating_sub(transaction.start),
            start = transaction.start,
            file = transaction.file,
        );
    }
    if (summary.transactions.len() as u64) < summary.count {
        let _ = writeln!(text, "… and {} more", summary.count - summary.transactions.len() as u64);
    }
    text
}

/// Without this option, mariadb-binlog 10.8 and later stops at the second file because earlier GTIDs are missing.
const LOOSE: &str = "--loose-skip-gtid-strict-mode";

/// Returns the shell commands for reading and for reapplying the transactions.
fn commands(summary: &QuarantineSummary) -> String {
    let files = summary.files.join(" ");
    let (read, write) = match is_of_mariadb(&summary.gtids) {
        // mariadb-binlog can neither omit nor select GTIDs.
        true => (
            format!("mariadb-binlog {LOOSE} --verbose --base64-output=decode-rows {files}"),
            match summary.mixed {
                true => "(these files also contain other transactions: replay only the listed ones, by hand)"
                    .to_owned(),
                false => format!(
                    "mariadb-binlog {LOOSE} {files} |\n        grep -av 'SET @@session.\\(gtid_seq_no\\|server_id\\)=' |\n        \
                     mariadb --host=PRIMARY --user=…"
                ),
            },
        ),
        false => {
            let only =
                if summary.mixed { format!("--include-gtids='{}' ", summary.gtids) } else { String::new() };
            (
                format!("mysqlbinlog --verbose --base64-output=decode-rows {only}{files}"),
                format!("mysqlbinlog --skip-gtids {only}{files} | mysql --host=PRIMARY --user=…"),
            )
        }
    };
    format!(
        "To read them, in this folder (nothing is changed by that):\n\n    {read}\n\n\
         To write all of them again, on the present primary and under new GTIDs, if that is what you want:\n\n    {write}"
    )
}

fn is_of_mariadb(gtids: &GtidSet) -> bool {
    gtids.uuids().any(|uuid| server_of(&uuid).is_some())
}

/// Formats a GTID in the notation of its server.
fn in_words(gtid: Gtid) -> String {
    match server_of(&gtid.uuid) {
        Some((domain, server_id)) => Position { domain, server_id, number: gtid.number }.to_string(),
        None => gtid.to_string(),
    }
}

fn set_in_words(gtids: &GtidSet) -> String {
    if !is_of_mariadb(gtids) {
        return gtids.to_string();
    }
    let ranges = gtids.intervals().map(|SourceInterval { uuid, first, last, .. }| {
        let [first, last] = [first, last].map(|number| in_words(Gtid::untagged(uuid, number)));
        if first == last { first } else { format!("{first} to {last}") }
    });
    ranges.collect::<Vec<_>>().join(", ")
}

fn tables_in_words(summary: &QuarantineSummary) -> String {
    let names: Vec<String> = summary.tables.iter().map(|(schema, name)| format!("{schema}.{name}")).collect();
    match (names.is_empty(), summary.more_tables) {
        (true, true) => "not known".to_owned(),
        (true, false) => "no rows of any".to_owned(),
        (false, more) => format!("{}{}", names.join(", "), if more { " and perhaps others" } else { "" }),
    }
}

/// The extent of a file's copied part.
struct Copied {
    /// The length of the copied tail.
    bytes: u64,
    /// The tail's offset in the copy.
    begins: u64,
}

/// Copies a log file from `start` on, preceded by its format description.
fn copy(from: &Path, to: &Path, start: u64) -> io::Result<Copied> {
    let mut source = File::open(from)?;
    let mut target = OpenOptions::new().write(true).create_new(true).mode(0o600).open(to)?;
    let mut begins = 0;
    if start > 0 {
        let mut beginning = [0; BEGINNING_BYTES];
        source.read_exact(&mut beginning)?;
        let [.., a, b, c, d, _, _, _, _, _, _] = beginning;
        let event_bytes = u32::from_le_bytes([a, b, c, d]).min(DESCRIPTION_BYTES_MAX);
        source.seek(SeekFrom::Start(0))?;
        let description = (4 + u64::from(event_bytes)).min(start);
        begins = io::copy(&mut Read::by_ref(&mut source).take(description), &mut target)?;
        source.seek(SeekFrom::Start(start))?;
    }
    let mut piece = vec![0; PIECE_BYTES];
    let mut bytes_copied = 0;
    loop {
        let count = source.read(&mut piece)?;
        let Some(bytes) = piece.get(..count).filter(|bytes| !bytes.is_empty()) else { break };
        target.write_all(bytes)?;
        bytes_copied += bytes.len() as u64;
    }
    target.sync_all()?;
    Ok(Copied { bytes: bytes_copied, begins })
}

fn write_new(path: &Path, bytes: &[u8]) -> Result<(), QuarantineError> {
    let written = || {
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        file.write_all(bytes)?;
        file.sync_all()
    };
    written().map_err(|source| QuarantineError { path: path.to_owned(), source })
}

fn make_folder(path: &Path) -> Result<(), QuarantineError> {
    match DirBuilder::new().mode(0o700).create(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        outcome => outcome.map_err(|source| QuarantineError { path: path.to_owned(), source }),
    }
}

fn sync_folder(path: &Path) -> Result<(), QuarantineError> {
    let synced = xenon_host::sync_dir(path);
    synced.map_err(|source| QuarantineError { path: path.to_owned(), source })
}

/// Removes partial directories left by a crash. Their transactions had not been dropped yet.
fn remove_parts(root: &Path) {
    let Ok(entries) = std::fs::read_dir(root) else { return };
    for entry in entries.flatten().take(FOLDERS_MAX) {
        if entry.path().extension().is_some_and(|extension| extension == PART) {
            let _ = std::fs::remove_dir_all(entry.path());
        }
    }
}

/// Returns an unused directory name, with and without `.part`.
fn name_free(root: &Path, name: &str) -> Result<(PathBuf, PathBuf), QuarantineError> {
    for number in 1..100 {
        let name = if number == 1 { name.to_owned() } else { format!("{name}-{number}") };
        let folder = root.join(&name);
        if !folder.exists() {
            return Ok((root.join(format!("{name}.{PART}")), folder));
        }
    }
    let source = io::ErrorKind::AlreadyExists.into();
    Err(QuarantineError { path: root.join(name), source })
}

/// Year, month, day, hour, minute, second, UTC.
fn date(unix_s: u64) -> (u64, u64, u64, u64, u64, u64) {
    let (days, second) = (unix_s / 86_400, unix_s % 86_400);
    // Days since 0000-03-01, in eras of 400 years (Hinnant's civil_from_days).
    let z = days + 719_468;
    let (era, day_of_era) = (z / 146_097, z % 146_097);
    let year = (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year + year / 4 - year / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 };
    let year = year + era * 400 + u64::from(month <= 2);
    (year, month, day, second / 3600, second / 60 % 60, second % 60)
}

fn compact(unix_s: u64) -> String {
    let (year, month, day, hour, minute, second) = date(unix_s);
    format!("{year:04}{month:02}{day:02}T{hour:02}{minute:02}{second:02}Z")
}

fn readable(unix_s: u64) -> String {
    let (year, month, day, hour, minute, second) = date(unix_s);
    format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_those_of_the_server() {
        let summary = |gtids: GtidSet, mixed| QuarantineSummary {
            version: 1,
            kept_at: String::new(),
            dropped: Dropped {
                reason: "rebuild".to_owned(),
                why: "W".to_owned(),
                node: "n".to_owned(),
                server_uuid: "unknown".to_owned(),
                told_ok: "T".to_owned(),
            },
            gtids,
            mixed,
            count: 2,
            bytes: 9,
            files: vec!["bin.000007".to_owned()],
            tables: vec![],
            more_tables: false,
            transactions: vec![],
        };
        let mut gtids = GtidSet::new();
        gtids.insert_range(xenon_gtid::mariadb::uuid_of(0, 3), None, 8, 9);
        let said = text(&summary(gtids.clone(), false));
        assert!(said.contains("GTIDs:  0-3-8 to 0-3-9\n"), "{said}");
        assert!(said.contains(r"grep -av 'SET @@session.\(gtid_seq_no\|server_id\)='"), "{said}");
        assert!(said.contains("mariadb-binlog --loose-skip-gtid-strict-mode bin.000007 |"), "{said}");
        assert!(text(&summary(gtids, true)).contains("by hand"));
        let gtids: GtidSet = "3e11fa47-71ca-11e1-9e33-c80aa9429562:1-2".parse().expect("a set");
        let said = text(&summary(gtids.clone(), true));
        assert!(
            said.contains(&format!("mysqlbinlog --skip-gtids --include-gtids='{gtids}' bin.000007 |")),
            "{said}"
        );
    }

    #[test]
    fn dates() {
        assert_eq!(readable(0), "1970-01-01 00:00:00");
        assert_eq!(readable(951_827_696), "2000-02-29 12:34:56");
        assert_eq!(compact(1_798_761_599), "20261231T235959Z");
    }
}
