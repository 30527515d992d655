//! Cuts real binary logs of MySQL and MariaDB into pieces for the archive.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a panic here is a failed test"
)]

use std::fs;
use std::io::Read;
use tempfile::TempDir;
use xenon_binlog::{LogKind, add_received, scan};
use xenon_gtid::{Gtid, GtidSet};
use xenon_mysqld::{DiskError, LogCursor, Unarchived};
use xenon_plan::LogPaths;
use xenon_plan::archive::{Committed, Discontinuity};
use xenon_plan::store::Header;

const FIXTURES: [&str; 3] = ["binlog", "mariadb-10.11/bin", "mariadb-11.8/bin"];

struct Logs {
    dir: TempDir,
    cursor: LogCursor,
    /// All transactions in log order, with their bytes.
    transactions: Vec<(Gtid, Vec<u8>)>,
}

fn transactions(log: &[u8]) -> Vec<(Gtid, Vec<u8>)> {
    let mut found = Vec::new();
    let at = |offset| usize::try_from(offset).unwrap();
    scan(LogKind::Relay, log, |it| found.push((it.gtid.unwrap(), log[at(it.start)..at(it.end)].to_vec())))
        .unwrap();
    found
}

impl Logs {
    fn new(fixture: &str) -> Logs {
        let mut logs =
            Logs { dir: TempDir::new().unwrap(), cursor: LogCursor::default(), transactions: Vec::new() };
        for number in ["1", "2", "3"] {
            let path =
                format!("{}/../binlog/tests/fixtures/{fixture}.00000{number}", env!("CARGO_MANIFEST_DIR"));
            let bytes = fs::read(path).unwrap();
            logs.transactions.extend(transactions(&bytes));
            logs.write(number, &bytes);
        }
        logs.write("index", b"1\n2\n3\n");
        logs
    }

    fn write(&self, name: &str, bytes: &[u8]) {
        fs::write(self.dir.path().join(name), bytes).unwrap();
    }

    fn first(&self, count: usize) -> GtidSet {
        let mut set = GtidSet::new();
        self.transactions.iter().take(count).for_each(|(gtid, _)| add_received(&mut set, *gtid));
        set
    }

    /// Searches with the given numbers of archived and committed transactions.
    fn find(&mut self, archived: usize, committed: usize) -> Result<Unarchived, DiskError> {
        let paths = LogPaths {
            data_dir: self.dir.path().to_owned(),
            binlog_index: Some(self.dir.path().join("index")),
            relay_log_index: Default::default(),
            log_replica_updates: true,
            follows: false,
            purged: GtidSet::new(),
            server_uuid: None,
        };
        let committed = Committed { executed: self.first(committed), ..Committed::default() };
        let last = Header { after: self.first(archived), ..Header::default() };
        self.cursor.find(&paths, &last, &committed)
    }
}

#[test]
fn a2_pieces_hold_exactly_the_committed_transactions() {
    for (fixture, step) in FIXTURES.into_iter().flat_map(|fixture| [1, 2, 7, 100].map(|step| (fixture, step)))
    {
        let (mut logs, mut archive) = (Logs::new(fixture), Vec::new());
        while archive.len() < logs.transactions.len() {
            let committed = logs.transactions.len().min(archive.len() + step);
            // The first upload of each round fails.
            logs.find(archive.len(), committed).unwrap();
            while let Unarchived::Piece(piece) = logs.find(archive.len(), committed).unwrap() {
                let (after, mut bytes) = (piece.after.clone(), Vec::new());
                piece.into_reader().unwrap().read_to_end(&mut bytes).unwrap();
                archive.extend(transactions(&bytes));
                assert_eq!(after, logs.first(archive.len()));
            }
            assert!(archive == logs.transactions[..committed], "{fixture}: {} of {committed}", archive.len());
        }
    }
}

#[test]
fn a2_a_partly_written_transaction_is_pending() {
    for fixture in FIXTURES {
        let mut logs = Logs::new(fixture);
        let (file, third) = (fs::read(logs.dir.path().join("1")).unwrap(), logs.transactions[2].1.clone());
        let start = file.windows(third.len()).position(|bytes| bytes == third).unwrap();
        logs.write("index", b"1\n");
        for length in start..start + third.len() {
            logs.write("1", &file[..length]);
            assert!(matches!(logs.find(2, 3), Ok(Unarchived::Pending)), "{fixture}: {length}");
        }
        logs.write("1", &file);
        assert!(matches!(logs.find(2, 3), Ok(Unarchived::Piece(_))));
    }
}

#[test]
fn a3_purged_transactions_are_missing() {
    for fixture in FIXTURES {
        let mut logs = Logs::new(fixture);
        logs.write("index", b"2\n3\n");
        assert!(matches!(logs.find(2, 100), Ok(Unarchived::Broken(Discontinuity::Missing))));
    }
}

#[test]
fn a3_an_incident_at_the_end_of_a_file_causes_one_gap() {
    let mut logs = Logs::new("mariadb-10.11/bin");
    let mut file = fs::read(logs.dir.path().join("1")).unwrap();
    let count = transactions(&file).len();
    // Changes the type and the checksum of the closing Rotate event.
    file[5718] = 26;
    file[5751..].copy_from_slice(&0xfa21_d386_u32.to_le_bytes());
    logs.write("1", &file);
    assert!(matches!(logs.find(count, 100), Ok(Unarchived::Broken(Discontinuity::Missing))));
    assert!(matches!(logs.find(count + 1, 100), Ok(Unarchived::Piece(_))));
}

#[test]
fn encrypted_logs_are_an_error_until_encryption_is_switched_off() {
    let mut logs = Logs::new("binlog");
    logs.write("2", b"\xfdbin");
    assert!(matches!(logs.find(2, 100), Ok(Unarchived::Broken(Discontinuity::Missing))));
    logs.write("3", b"\xfdbin");
    assert!(logs.find(2, 2).unwrap_err().is_encrypted());
}
