//! Bytes of binary logs and relay logs.

use xenon_binlog::rows::Rows;
use xenon_binlog::{
    End, LogKind, Outside, Scan, Summary, Transaction, add_received, scan, xa::format_description,
};
use xenon_gtid::GtidSet;

/// The first byte says how the rest is cut into pieces. Read whole and in pieces, as either kind of log: the same facts,
/// in order, within the file; and a file cut off where it says is whole and says the same.
pub fn binlog(data: &[u8]) {
    let Some((piece, bytes)) = data.split_first() else { return };
    check_rows(bytes);
    for log in [LogKind::Binlog, LogKind::Relay] {
        let whole = read(log, bytes, bytes.len().max(1));
        let in_pieces = read(log, bytes, usize::from(*piece).max(1));
        // An error may be told before the last transaction of the piece it is in is, so only facts are compared.
        assert_eq!(whole.is_some(), in_pieces.is_some());
        let Some((summary, transactions)) = whole else { continue };
        assert_eq!(Some((&summary, &transactions)), in_pieces.as_ref().map(|(s, t)| (s, t)));
        check(log, bytes, &summary, &transactions);
    }
}

/// Reads row images from each table map and the event after it. This ignores checksums, so damaged events reach the parser.
/// Every statement that is built from the rows must be readable, and name one of their tables.
fn check_rows(bytes: &[u8]) {
    const TABLE_MAP: u8 = 19;
    let Some(format) = format_description(bytes) else { return };
    let mut rest = &bytes[4..];
    let next_event = || {
        let length = u32::from_le_bytes(*rest.get(9..)?.first_chunk()?).max(19);
        rest.split_off(..length as usize)
    };
    let events: Vec<&[u8]> = std::iter::from_fn(next_event).collect();
    for pair in events.windows(2).filter(|pair| pair[0][4] == TABLE_MAP) {
        let original = [format, pair[0], pair[1]].concat();
        let Some(rows) = Rows::read(&original) else { continue };
        let (table, probe) = rows.lock_probes().unwrap().remove(0);
        for statement in rows.restore_preconditions().unwrap().into_iter().chain([probe]) {
            let built = [format, &statement].concat();
            assert_eq!(Rows::read(&built).unwrap().lock_probes().unwrap()[0].0, table);
        }
    }
}

fn read(log: LogKind, bytes: &[u8], piece: usize) -> Option<(Summary, Vec<Transaction>)> {
    let (mut scan, mut all) = (Scan::new(log, bytes.len() as u64), Vec::new());
    for piece in bytes.chunks(piece) {
        if let Err(error) = scan.feed(piece, |transaction| all.push(*transaction)) {
            assert!(!error.to_string().is_empty());
            return None;
        }
    }
    Some((scan.finish().unwrap(), all))
}

fn check(log: LogKind, bytes: &[u8], summary: &Summary, transactions: &[Transaction]) {
    let mut last_end = 0;
    for transaction in transactions {
        assert!(transaction.start >= last_end && transaction.end > transaction.start);
        last_end = transaction.end;
    }
    assert!(last_end <= summary.complete_until && summary.complete_until <= bytes.len() as u64);
    let mut gtids = GtidSet::new();
    transactions.iter().filter_map(|t| t.gtid).for_each(|gtid| add_received(&mut gtids, gtid));
    assert_eq!(summary.complete, gtids);
    assert!(summary.all().contains_set(&gtids));
    match &summary.end {
        End::Torn(tear) => assert!(summary.complete_until <= tear.at && tear.at <= bytes.len() as u64),
        End::Whole | End::Closed => assert_eq!(summary.complete_until, bytes.len() as u64),
    }
    let cut = &bytes[..usize::try_from(summary.complete_until).unwrap()];
    let again = scan(log, cut, |_| ()).unwrap();
    assert_eq!((&again.complete, &again.previous), (&summary.complete, &summary.previous));

    // The next file may have the end of its last transaction, and may be anything.
    let mut next = Scan::new(log, bytes.len() as u64).resume_transaction(summary.unfinished);
    if next.feed(bytes, |_| ()).is_ok() {
        assert!(next.finish().unwrap().transactions <= summary.transactions + 1);
    }

    // Cut before the first that is outside of a set, nothing outside is left.
    let half: GtidSet = transactions.iter().take(transactions.len() / 2).filter_map(|t| t.gtid).collect();
    let mut outside = Outside::of(half.clone());
    transactions.iter().for_each(|t| outside.see(t));
    let kept = transactions.iter().take_while(|t| outside.start().is_none_or(|start| t.end <= start));
    assert!(kept.filter_map(|t| t.gtid).all(|gtid| half.contains(&gtid)));
}
