//! Saves the transactions that a rewind or rebuild drops, as binary log files with a summary (W3).
//!
//! Each drop gets a directory in `<raft.meta-datadir>/quarantine`, named after its time and reason. The name ends in
//! `.part` until all files are durable. The agent removes only such partial directories; operators delete the others.

mod repeat;
pub(crate) mod summary;

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use xenon_gtid::GtidSet;
use xenon_plan::lost_commits::LostCommits;
use xenon_plan::repeat::Evidence;

use crate::BinlogTail;
use crate::changed_tables::changed_tables;
use crate::quarantine::summary::{
    Dropped, DroppedTransaction, QuarantineSummary, Repeat, compact_time, describe_kind, readable, text,
    told_ok,
};

const DIR: &str = "quarantine";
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
const DIRS_MAX: usize = 10_000;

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

/// Reads the summary of a quarantine directory. Blocking.
pub fn read_summary(dir: &Path) -> io::Result<QuarantineSummary> {
    let file = File::open(dir.join(SUMMARY_JSON))?;
    serde_json::from_reader(io::BufReader::new(file.take(SUMMARY_BYTES_MAX))).map_err(io::Error::other)
}

/// Returns the quarantine's root directory.
pub fn quarantine_root(meta_dir: &Path) -> PathBuf {
    meta_dir.join(DIR)
}

/// Saves a binlog tail and its summaries durably, and returns their directory. Blocking.
///
/// The first file holds the format description followed by the unchanged tail, which `mysqlbinlog` can read. Its events
/// keep their original positions.
pub fn quarantine_tail(
    meta_dir: &Path,
    tail: &BinlogTail,
    dropped: Dropped,
    evidence: &Evidence,
) -> Result<PathBuf, QuarantineError> {
    let root = quarantine_root(meta_dir);
    make_dir(&root)?;
    remove_parts(&root);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let (part, dir) = unused_name(&root, &format!("{}-{}", compact_time(now), dropped.reason))?;
    make_dir(&part)?;
    let kept = fill(&part, tail, dropped, evidence, now);
    if let Err(error) = kept.and_then(|()| sync_dir(&part)) {
        let _ = std::fs::remove_dir_all(&part);
        return Err(error);
    }
    std::fs::rename(&part, &dir).map_err(|source| QuarantineError { path: dir.clone(), source })?;
    sync_dir(&root)?;
    sync_dir(meta_dir)?;
    Ok(dir)
}

/// Returns the quarantine's disk usage and its number of directories. Blocking.
pub fn quarantine_usage(meta_dir: &Path) -> (u64, usize) {
    use std::os::unix::fs::MetadataExt;
    let mut sum = (0_u64, 0);
    let Ok(dirs) = std::fs::read_dir(quarantine_root(meta_dir)) else { return sum };
    for dir in dirs.flatten().take(DIRS_MAX) {
        let Ok(files) = std::fs::read_dir(dir.path()) else { continue };
        sum.1 += 1;
        for file in files.flatten().take(DIRS_MAX) {
            // Count allocated blocks, because files may be sparse.
            sum.0 += file.metadata().map_or(0, |meta| meta.blocks().saturating_mul(512));
        }
    }
    sum
}

/// The [`Dropped::reason`] of a rewind.
pub const REWIND_REASON: &str = "rewind";

/// Returns the transactions that rewinds have quarantined. A rewound server never uses these GTIDs again. Blocking.
pub fn rewound_gtids(meta_dir: &Path) -> GtidSet {
    let dirs = std::fs::read_dir(quarantine_root(meta_dir)).into_iter().flatten().flatten();
    let summaries = dirs.take(DIRS_MAX).filter_map(|dir| read_summary(&dir.path()).ok());
    let rewinds = summaries.filter(|summary| summary.dropped.reason == REWIND_REASON);
    rewinds.fold(GtidSet::new(), |all, summary| all.union(&summary.gtids))
}

/// Returns the directories with commits that clients may have seen, the newest first. Blocking.
pub fn quarantined_commits(meta_dir: &Path) -> impl Iterator<Item = (PathBuf, LostCommits)> + use<> {
    let entries = std::fs::read_dir(quarantine_root(meta_dir)).into_iter().flatten().flatten();
    let mut dirs: Vec<PathBuf> = entries.take(DIRS_MAX).map(|entry| entry.path()).collect();
    dirs.retain(|dir| dir.extension().is_none_or(|extension| extension != PART));
    dirs.sort();
    dirs.into_iter().rev().filter_map(|dir| {
        let summary = read_summary(&dir).ok()?;
        let commits = match summary.repeat {
            Some(repeat) => repeat.commits,
            None if summary.dropped.reason == REWIND_REASON => return None,
            None => summary.commits,
        };
        (!commits.is_none()).then_some((dir, commits))
    })
}

fn fill(
    dir: &Path,
    tail: &BinlogTail,
    dropped: Dropped,
    evidence: &Evidence,
    now: u64,
) -> Result<(), QuarantineError> {
    let (mut names, mut bytes, mut moved) = (Vec::new(), 0, 0);
    for (number, path) in tail.files().enumerate() {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let to = dir.join(&name);
        let from = if number == 0 { tail.start } else { 0 };
        let copied = copy(path, &to, from).map_err(|source| QuarantineError { path: to.clone(), source })?;
        if number == 0 {
            moved = tail.start.saturating_sub(copied.begins);
        }
        bytes += copied.bytes;
        names.push(name);
    }
    let selection = repeat::select(dir, tail, evidence)?;
    let transactions = tail
        .transactions
        .iter()
        .map(|(file, transaction)| (file, transaction, if *file == 0 { moved } else { 0 }))
        .map(|(file, transaction, moved)| DroppedTransaction {
            gtid: transaction.gtid,
            kind: describe_kind(transaction).to_owned(),
            compressed: transaction.compressed,
            file: names.get(*file).cloned().unwrap_or_default(),
            start: transaction.start.saturating_sub(moved),
            end: transaction.end.saturating_sub(moved),
            written_us: transaction.original_commit_us,
            left_out: transaction.gtid.and_then(|gtid| selection.left_out.get(&gtid).copied()),
        })
        .collect();
    let (tables, complete) = changed_tables(tail);
    let mut commits =
        LostCommits { more_tables: !complete, gtids: tail.gtids.clone(), ..tail.commits.clone() };
    tables.iter().for_each(|(schema, name)| commits.add_table(&format!("{schema}.{name}")));
    let repeat = Repeat {
        files: selection.files,
        commits: LostCommits {
            count: selection.commits.count,
            first_unix_ms: selection.commits.first_unix_ms,
            last_unix_ms: selection.commits.last_unix_ms,
            ..commits.clone()
        },
        left_out: selection.left_out_count,
    };
    let summary = QuarantineSummary {
        version: 1,
        kept_at: readable(now),
        dropped,
        told_ok: told_ok(&repeat, evidence).to_owned(),
        repeat: Some(repeat),
        gtids: tail.gtids.clone(),
        mixed: !tail.is_clean(),
        count: tail.count,
        commits,
        bytes,
        files: names,
        tables: tables.into_iter().collect(),
        more_tables: !complete,
        transactions,
    };
    let json = serde_json::to_vec_pretty(&summary)
        .map_err(|error| QuarantineError { path: dir.join(SUMMARY_JSON), source: io::Error::other(error) })?;
    write_new(&dir.join(SUMMARY_JSON), &json)?;
    write_new(&dir.join(SUMMARY_TEXT), text(&summary).as_bytes())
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
    let mut target = create(to)?;
    let mut begins = 0;
    if start > 0 {
        begins = copy_description(&mut source, &mut target, start)?;
        source.seek(SeekFrom::Start(start))?;
    }
    let bytes_copied = io::copy(&mut source, &mut target)?;
    target.sync_all()?;
    Ok(Copied { bytes: bytes_copied, begins })
}

/// Copies the magic and the format description, which end before `start`. Returns their length.
fn copy_description(source: &mut File, target: &mut impl Write, start: u64) -> io::Result<u64> {
    let mut beginning = [0; BEGINNING_BYTES];
    source.seek(SeekFrom::Start(0))?;
    source.read_exact(&mut beginning)?;
    let [.., a, b, c, d, _, _, _, _, _, _] = beginning;
    let event_bytes = u32::from_le_bytes([a, b, c, d]).min(DESCRIPTION_BYTES_MAX);
    source.seek(SeekFrom::Start(0))?;
    let description = (4 + u64::from(event_bytes)).min(start);
    io::copy(&mut Read::by_ref(source).take(description), target)
}

fn create(path: &Path) -> io::Result<File> {
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)
}

fn write_new(path: &Path, bytes: &[u8]) -> Result<(), QuarantineError> {
    let written = || {
        let mut file = create(path)?;
        file.write_all(bytes)?;
        file.sync_all()
    };
    written().map_err(|source| QuarantineError { path: path.to_owned(), source })
}

fn make_dir(path: &Path) -> Result<(), QuarantineError> {
    match DirBuilder::new().mode(0o700).create(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        outcome => outcome.map_err(|source| QuarantineError { path: path.to_owned(), source }),
    }
}

fn sync_dir(path: &Path) -> Result<(), QuarantineError> {
    let synced = xenon_host::sync_dir(path);
    synced.map_err(|source| QuarantineError { path: path.to_owned(), source })
}

/// Removes partial directories left by a crash. Their transactions had not been dropped yet.
fn remove_parts(root: &Path) {
    let Ok(entries) = std::fs::read_dir(root) else { return };
    for entry in entries.flatten().take(DIRS_MAX) {
        if entry.path().extension().is_some_and(|extension| extension == PART) {
            let _ = std::fs::remove_dir_all(entry.path());
        }
    }
}

/// Returns an unused directory name, with and without `.part`.
fn unused_name(root: &Path, name: &str) -> Result<(PathBuf, PathBuf), QuarantineError> {
    for number in 1..100 {
        let name = if number == 1 { name.to_owned() } else { format!("{name}-{number}") };
        let dir = root.join(&name);
        if !dir.exists() {
            return Ok((root.join(format!("{name}.{PART}")), dir));
        }
    }
    let source = io::ErrorKind::AlreadyExists.into();
    Err(QuarantineError { path: root.join(name), source })
}
