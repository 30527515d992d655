//! Compares scans of real MariaDB logs (`fixtures/make-mariadb`) with the server's own listings.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use xenon_binlog::{
    ClosedBy, End, LogKind, Scan, ScanError, Summary, TearKind, Transaction, TransactionKind, closed_by,
    preamble_end, scan, written_by,
};
use xenon_gtid::mariadb::{Position, set_of, uuid_of};
use xenon_gtid::{Gtid, GtidSet};

const VERSIONS: [&str; 2] = ["10.11", "11.8"];
const BINLOGS: [&str; 3] = ["bin.000001", "bin.000002", "bin.000003"];
const RELAY_LOGS: usize = 8;

fn dir(version: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/fixtures/mariadb-{version}"))
}

fn bytes(version: &str, name: &str) -> Vec<u8> {
    std::fs::read(dir(version).join(name)).unwrap()
}

fn relay_logs(version: &str) -> Vec<Vec<u8>> {
    (1..=RELAY_LOGS).map(|number| bytes(version, &format!("relay.00000{number}"))).collect()
}

fn read(log: LogKind, bytes: &[u8]) -> Result<(Summary, Vec<Transaction>), ScanError> {
    let mut all = Vec::new();
    let summary = scan(log, bytes, |transaction| all.push(*transaction))?;
    Ok((summary, all))
}

/// Transactions, each with the number of the file in which it ends.
type Numbered = Vec<(usize, Transaction)>;

/// Scans consecutive relay log files.
fn read_relay_logs(files: &[Vec<u8>]) -> Result<(Vec<Summary>, Numbered), ScanError> {
    let (mut summaries, mut all, mut unfinished) = (Vec::new(), Vec::new(), None);
    for (number, bytes) in files.iter().enumerate() {
        let mut scan = Scan::new(LogKind::Relay, bytes.len() as u64).resume_transaction(unfinished);
        scan.feed(bytes, |transaction| all.push((number, *transaction)))?;
        let summary = scan.finish()?;
        unfinished = summary.unfinished;
        summaries.push(summary);
    }
    Ok((summaries, all))
}

fn gtid(text: &str) -> Gtid {
    let Position { domain, server_id, number } = Position::parse(text).unwrap();
    Gtid::untagged(uuid_of(domain, server_id), number)
}

/// GTID, start and end of each transaction, and the list, as the server shows them.
fn listed(version: &str, name: &str, file_bytes: u64) -> (Option<GtidSet>, Vec<(Gtid, u64, u64)>) {
    let text = std::fs::read_to_string(dir(version).join(format!("{name}.events"))).unwrap();
    let (mut list, mut open, mut all) = (None, None, Vec::new());
    for line in text.lines().skip(1) {
        let columns: Vec<&str> = line.split('\t').collect();
        let at: u64 = columns[1].parse().unwrap();
        if matches!(columns[2], "Gtid" | "Rotate" | "Stop" | "Binlog_checkpoint") {
            all.extend(open.take().map(|(gtid, start)| (gtid, start, at)));
        }
        match columns[2] {
            "Gtid_list" => list = Some(set_of(columns[5].trim_matches(['[', ']'])).unwrap()),
            "Gtid" => open = Some((gtid(columns[5].rsplit(' ').next().unwrap()), at)),
            _ => {}
        }
    }
    all.extend(open.take().map(|(gtid, start)| (gtid, start, file_bytes)));
    (list, all)
}

/// A server's last sequence number implies all earlier ones.
fn all_until(gtids: impl Iterator<Item = Gtid>) -> GtidSet {
    let mut last = BTreeMap::new();
    gtids.for_each(|gtid| {
        let number = last.entry(gtid.uuid).or_insert(gtid.number);
        *number = gtid.number.max(*number);
    });
    let mut set = GtidSet::new();
    for (uuid, number) in last {
        set.insert_range(uuid, None, 1, number);
    }
    set
}

#[test]
fn scans_match_server_listings() {
    for version in VERSIONS {
        for name in BINLOGS {
            let bytes = bytes(version, name);
            let (summary, transactions) =
                read(LogKind::Binlog, &bytes).unwrap_or_else(|e| panic!("{version} {name}: {e}"));
            let (previous, expected) = listed(version, name, bytes.len() as u64);
            let found: Vec<_> = transactions.iter().map(|t| (t.gtid.unwrap(), t.start, t.end)).collect();
            assert_eq!(found, expected, "{version} {name}");
            assert_eq!(summary.previous, previous, "{version} {name}");
            assert_eq!(summary.complete, all_until(expected.iter().map(|(gtid, ..)| *gtid)));
            assert_eq!(summary.complete_until, bytes.len() as u64);
            let is_last = name == "bin.000003";
            assert_eq!(summary.end, if is_last { End::Whole } else { End::Closed }, "{version} {name}");
            assert_eq!((summary.in_use, summary.mariadb), (is_last, true), "{version} {name}");
            assert!(summary.server_version.unwrap().starts_with(version));
            assert!(
                transactions.iter().all(|t| t.server_id == 1 && t.original_commit_us > 1_600_000_000_000_000)
            );
            let closed = if is_last { ClosedBy::Nothing } else { ClosedBy::NextFile };
            assert_eq!(closed_by(&bytes, bytes.len() as u64), closed);
            assert_eq!(
                (written_by(&bytes), written_by(&bytes[..22]), written_by(&bytes[1..])),
                (Some(1), None, None)
            );
            let header = |at: u64| bytes.get(at as usize..)?.first_chunk::<19>().copied();
            assert_eq!(
                preamble_end(header),
                Some(285 + if name == "bin.000001" { 0 } else { 30 - 4 * u64::from(is_last) })
            );
        }
    }
}

#[test]
fn transactions_span_relay_log_files() {
    for version in VERSIONS {
        let files = relay_logs(version);
        let (summaries, found) = read_relay_logs(&files).unwrap_or_else(|e| panic!("{version}: {e}"));
        let received: Vec<_> = found.iter().map(|(_, t)| t.gtid.unwrap()).collect();
        let sent: Vec<_> =
            BINLOGS.iter().flat_map(|name| listed(version, name, 0).1).map(|(gtid, ..)| gtid).collect();
        assert_eq!(received, sent, "{version}");
        let in_two: Vec<_> = found.iter().filter(|(_, t)| t.start == 0).map(|(file, _)| *file).collect();
        assert!(in_two.contains(&5), "{version}: {in_two:?}");
        for file in in_two {
            let before = &summaries[file - 1];
            assert!(before.unfinished.is_some_and(|it| it.start() == before.complete_until), "{before:?}");
            assert!(matches!(before.end, End::Torn(tear) if tear.kind == TearKind::Transaction));
        }
        // A scan of one file omits a transaction that began in an earlier file.
        for (number, bytes) in files.iter().enumerate() {
            let (_, alone) =
                read(LogKind::Relay, bytes).unwrap_or_else(|e| panic!("{version} {number}: {e}"));
            let expected = found.iter().filter(|(file, t)| *file == number && t.start > 0).map(|(_, t)| *t);
            assert_eq!(alone, expected.collect::<Vec<_>>(), "{version} {number}");
        }
    }
}

#[test]
fn classifies_transactions() {
    use TransactionKind::*;
    for version in VERSIONS {
        let (_, transactions) = read(LogKind::Binlog, &bytes(version, "bin.000001")).unwrap();
        let kinds: Vec<_> = transactions.iter().map(|t| t.kind).collect();
        #[rustfmt::skip]
        assert_eq!(kinds, [
            // Schema, table, two changes of rows, a table without transactions, one for it, two for one statement of both.
            Ddl, Ddl, Dml, Dml, Ddl, Dml, Dml, Dml,
            // The marker of term 1, and the XA transactions.
            Empty, XaPrepare, XaCommit, Dml, XaPrepare, XaRollback,
            // Compressed; a table with rows; in words; another domain; maintenance and accounts.
            Dml, Ddl, Dml, Dml, Dml, Dml, Ddl, Ddl, Ddl, Ddl,
        ], "{version}");
        let numbers = |is: fn(&Transaction) -> bool| -> Vec<usize> {
            (0..transactions.len()).filter(|index| is(&transactions[*index])).collect()
        };
        assert_eq!(numbers(|t| t.compressed), [14, 15], "{version}");
        assert_eq!(numbers(|t| t.changes_nothing), [8, 20, 21], "{version}");
        assert_eq!(numbers(|t| t.is_account_statement), [22, 23], "{version}");
        assert_eq!(numbers(|t| t.is_two_phase), [2, 3, 8, 11, 14, 17, 18, 19, 20, 21], "{version}");
    }
}

#[test]
fn detects_encrypted_log() {
    let error = read(LogKind::Binlog, &bytes("11.8", "encrypted.000001")).unwrap_err();
    assert_eq!(error, ScanError::Encrypted);
    assert!(error.to_string().contains("encrypt_binlog=ON"), "{error}");
}

fn all_files() -> impl Iterator<Item = (LogKind, String, Vec<u8>)> {
    VERSIONS.into_iter().flat_map(|version| {
        let binlogs = BINLOGS.iter().map(|name| (LogKind::Binlog, (*name).to_owned()));
        let relay_logs = (1..=RELAY_LOGS).map(|number| (LogKind::Relay, format!("relay.00000{number}")));
        binlogs.chain(relay_logs).map(move |(log, name)| {
            let bytes = bytes(version, &name);
            (log, format!("{version} {name}"), bytes)
        })
    })
}

#[test]
fn handles_truncation_at_every_offset() {
    for (log, name, bytes) in all_files() {
        let (_, whole) = read(log, &bytes).unwrap();
        for length in (0..bytes.len()).step_by(3) {
            let (summary, got) =
                read(log, &bytes[..length]).unwrap_or_else(|e| panic!("{name} at {length}: {e}"));
            let expected: Vec<_> = whole.iter().filter(|t| t.end <= length as u64).copied().collect();
            assert_eq!(got, expected, "{name} at {length}");
            let last_end = expected.last().map_or(0, |t| t.end);
            assert!(
                (last_end..=length as u64).contains(&summary.complete_until),
                "{name} at {length}: {summary:?}"
            );
        }
    }
}

#[test]
fn chunk_size_does_not_change_result() {
    for (log, name, bytes) in all_files() {
        // Cut in the middle of an event, too.
        for bytes in [&bytes[..], &bytes[..bytes.len() - 20]] {
            let whole = read(log, bytes).unwrap();
            for size in [1, 7, 18, 19, 20, 511] {
                let (mut scan, mut all) = (Scan::new(log, bytes.len() as u64), Vec::new());
                for piece in bytes.chunks(size) {
                    scan.feed(piece, |transaction| all.push(*transaction)).unwrap();
                }
                assert_eq!((scan.finish().unwrap(), all), whole, "{name} by {size}");
            }
        }
    }
}

#[test]
fn detects_bit_flips() {
    for (log, name, bytes) in all_files() {
        // Without checksums only the frames are checked.
        if name.contains("000003") && log == LogKind::Binlog || name.contains("000008") {
            continue;
        }
        let (whole, all) = read(log, &bytes).unwrap();
        let mut torn = 0;
        for bit in (0..bytes.len() * 8).step_by(19) {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let Ok((mut summary, got)) = read(log, &flipped) else { continue };
            assert!(summary.in_use == whole.in_use || bit == 21 * 8, "{name} at bit {bit}");
            summary.in_use = whole.in_use;
            if (&summary, &got) != (&whole, &all) {
                // A receiver unpacks what was compressed, and positions are left out: there a longer event looks like one
                // that was being written. Nothing is invented.
                let is_torn = log == LogKind::Relay && matches!(summary.end, End::Torn(_));
                assert!(is_torn && all.starts_with(&got), "{name} at bit {bit}: {summary:?}");
                torn += 1;
            }
        }
        println!("{name}: {torn} of {} bits look like a torn tail", bytes.len() * 8 / 19);
    }
}
