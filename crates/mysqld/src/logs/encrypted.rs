//! Reads encrypted log files through their running server, which has the key.
//!
//! Every function here blocks, like the rest of the log reading, and must run on a blocking thread of the runtime.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use xenon_binlog::{
    Damage, End, FIRST_EVENT, ListedEvent, Listing, LogKind, PREAMBLE_EVENTS, ScanError, Summary, Tear,
    TearKind, Transaction, Unfinished,
};
use xenon_gtid::GtidSet;
use xenon_plan::SqlError;

use super::Budget;
use super::files::check_deadline;
use crate::DiskError;

/// MariaDB locks the log during a listing, so each statement reads only this many events.
const PAGE_EVENTS: usize = 2_000;
const HEADER_BYTES: u32 = 19;
/// The offset of the event length in a header. MariaDB leaves this field unencrypted.
const LENGTH_OFFSET: u64 = 9;
/// A replica receives no longer event (`slave_max_allowed_packet`).
const EVENT_BYTES_MAX: u32 = 1 << 30;

/// Runs `SHOW BINLOG EVENTS` or `SHOW RELAYLOG EVENTS`, given a file name, an offset and an event count.
pub type EventLister = Box<dyn FnMut(LogKind, &str, u64, usize) -> Result<Vec<ListedEvent>, SqlError> + Send>;

/// Returns the GTIDs of the binary log files before this one.
pub(super) fn previous(path: &Path, budget: &mut Budget) -> Result<Option<GtidSet>, DiskError> {
    let events = page(LogKind::Binlog, path, FIRST_EVENT, PREAMBLE_EVENTS, budget)?;
    Ok(events.iter().find_map(ListedEvent::previous_gtids))
}

/// Passes the complete transactions of a binary log file to `each`, starting at the offset `from`.
pub(super) fn read_binlog(
    path: &Path,
    mut from: u64,
    budget: &mut Budget,
    mut each: impl FnMut(&Transaction),
) -> Result<(), DiskError> {
    let mut listing = Listing::new(LogKind::Binlog, None);
    loop {
        let events = page(LogKind::Binlog, path, from.max(FIRST_EVENT), PAGE_EVENTS, budget)?;
        for event in &events {
            listing.step(event).map_err(|source| unreadable(path, source))?.iter().for_each(&mut each);
            // MariaDB 11.4 and later list no end inside a transaction. The next page then repeats this event,
            // which does not change the result.
            from = from.max(event.start).max(event.end);
        }
        if events.len() < PAGE_EVENTS {
            return Ok(());
        }
    }
}

/// Passes the complete transactions of a MariaDB relay log file to `each`.
///
/// The listing has the end offsets of the source's file, and fails at a partly written event. So the event boundaries
/// come from the file, and the server is asked for complete events only.
pub(super) fn read_relay_log(
    unfinished: Option<Unfinished>,
    path: &Path,
    budget: &mut Budget,
    mut each: impl FnMut(&Transaction),
) -> Result<Summary, DiskError> {
    let io = |source| DiskError::Io { path: path.to_owned(), source };
    let file = File::open(path).map_err(io)?;
    let file_bytes = file.metadata().map_err(io)?.len();
    let mut listing = Listing::new(LogKind::Relay, unfinished);
    let mut previous = None;
    let (mut at, mut complete_until, mut complete, mut transactions) =
        (FIRST_EVENT, FIRST_EVENT, GtidSet::new(), 0);
    loop {
        let ends = event_ends(&file, path, at, file_bytes)?;
        if ends.is_empty() {
            break;
        }
        let mut events = page(LogKind::Relay, path, at, ends.len(), budget)?.into_iter();
        for end in ends {
            let missing = ScanError::Shrank { expected_bytes: file_bytes, seen_bytes: at };
            let event = events.next().filter(|event| event.start == at).ok_or(missing);
            previous = previous.or_else(|| event.as_ref().ok()?.previous_gtids());
            let step = event.and_then(|event| listing.step(&ListedEvent { end, ..event }));
            if let Some(transaction) = step.map_err(|source| unreadable(path, source))? {
                transaction.gtid.into_iter().for_each(|gtid| xenon_binlog::add_received(&mut complete, gtid));
                (complete_until, transactions) = (end, transactions + 1);
                each(&transaction);
            }
            at = end;
        }
    }
    let unfinished = listing.unfinished();
    let tear =
        if at < file_bytes { Some(TearKind::Event) } else { unfinished.map(|_| TearKind::Transaction) };
    let end = tear.map_or(End::Whole, |kind| End::Torn(Tear { at, kind, incomplete: None }));
    Ok(Summary {
        mariadb: true,
        unfinished,
        previous,
        head: listing.head(),
        complete,
        transactions,
        in_use: false,
        server_version: None,
        end,
        complete_until,
    })
}

/// Returns the end offsets of the next page of complete events.
fn event_ends(file: &File, path: &Path, mut at: u64, file_bytes: u64) -> Result<Vec<u64>, DiskError> {
    let mut ends = Vec::new();
    while ends.len() < PAGE_EVENTS && at + u64::from(HEADER_BYTES) <= file_bytes {
        let mut length = [0; 4];
        file.read_exact_at(&mut length, at + LENGTH_OFFSET)
            .map_err(|source| DiskError::Io { path: path.to_owned(), source })?;
        let event_bytes = u32::from_le_bytes(length);
        if !(HEADER_BYTES..=EVENT_BYTES_MAX).contains(&event_bytes) {
            return Err(unreadable(
                path,
                ScanError::Corrupt { offset: at, damage: Damage::Length { event_bytes } },
            ));
        }
        at += u64::from(event_bytes);
        if at <= file_bytes {
            ends.push(at);
        }
    }
    Ok(ends)
}

fn page(
    log: LogKind,
    path: &Path,
    from: u64,
    count: usize,
    budget: &mut Budget,
) -> Result<Vec<ListedEvent>, DiskError> {
    check_deadline(budget)?;
    let Some(server) = &mut budget.server else { return Err(unreadable(path, ScanError::Encrypted)) };
    server(log, &path.file_name().unwrap_or_default().to_string_lossy(), from, count)
        .map_err(|source| DiskError::NotListed { path: path.to_owned(), source: Box::new(source) })
}

fn unreadable(path: &Path, source: ScanError) -> DiskError {
    DiskError::Unreadable { path: path.to_owned(), source }
}
