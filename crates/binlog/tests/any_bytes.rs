//! Arbitrary input causes no panic and yields no transaction that the file lacks.
#![allow(clippy::unwrap_used)]

use std::path::Path;

use proptest::prelude::*;
use xenon_binlog::{End, LogKind, add_received, scan};
use xenon_gtid::GtidSet;

fn fixture(index: usize) -> Vec<u8> {
    let names = [
        "binlog.000001",
        "binlog.000002",
        "binlog.000003",
        "relay.000002",
        "relay.000005",
        "mariadb-10.11/bin.000001",
        "mariadb-10.11/relay.000006",
        "mariadb-11.8/bin.000002",
        "mariadb-11.8/relay.000003",
    ];
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures");
    std::fs::read(dir.join(names[index % names.len()])).unwrap()
}

fn check_both_log_kinds(bytes: &[u8]) {
    for log in [LogKind::Binlog, LogKind::Relay] {
        let (mut last_end, mut gtids) = (0, GtidSet::new());
        let read = scan(log, bytes, |transaction| {
            assert!(transaction.start >= last_end && transaction.end > transaction.start);
            last_end = transaction.end;
            transaction.gtid.into_iter().for_each(|gtid| add_received(&mut gtids, gtid));
        });
        let Ok(summary) = read else { continue };
        assert_eq!(summary.complete, gtids);
        assert!(last_end <= summary.complete_until && summary.complete_until <= bytes.len() as u64);
        match summary.end {
            End::Torn(tear) => assert!(summary.complete_until <= tear.at && tear.at <= bytes.len() as u64),
            End::Whole | End::Closed => assert_eq!(summary.complete_until, bytes.len() as u64),
        }
        // Truncating at this offset gives a complete file with the same transactions.
        let cut = &bytes[..usize::try_from(summary.complete_until).unwrap()];
        if !cut.is_empty() {
            let again = scan(log, cut, |_| ()).unwrap();
            assert_eq!(again.complete, summary.complete);
            assert!(matches!(again.end, End::Whole | End::Closed), "{again:?}");
        }
    }
}

proptest! {
    #[test]
    fn any_bytes(mut bytes in proptest::collection::vec(any::<u8>(), 0..600), as_log: bool) {
        if as_log {
            bytes.splice(0..bytes.len().min(4), [0xfe, b'b', b'i', b'n']);
        }
        check_both_log_kinds(&bytes);
    }

    #[test]
    fn mutated_files(
        index in 0..9_usize,
        edits in proptest::collection::vec((any::<usize>(), any::<u8>(), 0..4_u8), 1..6),
    ) {
        let mut bytes = fixture(index);
        for (at, value, how) in edits {
            // An earlier mutation may have emptied the file.
            let at = at % bytes.len().max(1);
            match how {
                0 if !bytes.is_empty() => bytes[at] = value,
                1 if !bytes.is_empty() => drop(bytes.remove(at)),
                3 => bytes.truncate(at),
                _ => bytes.insert(at, value),
            }
        }
        check_both_log_kinds(&bytes);
    }

    #[test]
    fn arbitrary_bytes_after_valid_preamble(index in 0..9_usize, at: usize, tail in proptest::collection::vec(any::<u8>(), 0..200)) {
        let mut bytes = fixture(index);
        bytes.truncate(at % bytes.len());
        bytes.extend(tail);
        check_both_log_kinds(&bytes);
    }
}
