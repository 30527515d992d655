//! A server's listing of a log yields the same transactions as the bytes of that log.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::path::Path;

use xenon_binlog::{ListedEvent, Listing, LogKind, Scan, Transaction};

fn event(start: u64, kind: &str, info: &str) -> ListedEvent {
    ListedEvent { start, end: 0, kind: kind.to_owned(), server_id: 1, info: info.to_owned() }
}

#[test]
fn listings_agree_with_the_bytes() {
    let essence =
        |it: &Transaction| (it.gtid, it.start, it.kind, it.changes_nothing, it.is_account_statement);
    for (log, name, files) in [
        (LogKind::Binlog, "binlog", 3),
        (LogKind::Binlog, "mariadb-10.11/bin", 3),
        (LogKind::Binlog, "mariadb-11.8/bin", 3),
        (LogKind::Relay, "mariadb-10.11/relay", 8),
        (LogKind::Relay, "mariadb-11.8/relay", 8),
    ] {
        let (mut scanned, mut listed, mut open_in_scan, mut open_in_listing) =
            (Vec::new(), Vec::new(), None, None);
        for number in 1..=files {
            let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures");
            let read = |suffix| std::fs::read(fixtures.join(format!("{name}.{number:06}{suffix}"))).unwrap();
            let bytes = read("");
            let mut scan = Scan::new(log, bytes.len() as u64).resume_transaction(open_in_scan);
            scan.feed(&bytes, |transaction| scanned.push(essence(transaction))).unwrap();
            open_in_scan = scan.finish().unwrap().unfinished;

            let mut listing = Listing::new(log, open_in_listing);
            for line in String::from_utf8_lossy(&read(".events")).lines().skip(1) {
                let columns: Vec<&str> = line.splitn(6, '\t').collect();
                let event = event(columns[1].parse().unwrap(), columns[2], columns[5]);
                listed.extend(listing.step(&event).unwrap().as_ref().map(essence));
            }
            open_in_listing = listing.unfinished();
        }
        assert!(scanned.len() > 10, "{name}");
        assert_eq!(listed, scanned, "{name}");
    }
}

#[test]
fn prefixes_are_not_taken_for_the_statement() {
    for (info, changes_nothing) in [
        ("use `app`; flush privileges", true),
        ("use `app`; set foreign_key_checks=1, unique_checks=0; FLUSH TABLES", true),
        ("use `a``; FLUSH `; DROP TABLE t", false),
        ("set password = 'a; FLUSH '", false),
    ] {
        let mut listing = Listing::new(LogKind::Binlog, None);
        listing.step(&event(4, "Gtid", "GTID 0-1-7 cid=3")).unwrap();
        let transaction = listing.step(&event(46, "Query", info)).unwrap().unwrap();
        assert_eq!(transaction.changes_nothing, changes_nothing, "{info}");
    }
}
