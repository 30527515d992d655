//! Ends the CLONE of an outside server whose schema change waits for it.
//!
//! A statement that renames or drops a file waits for the block of that file which is being sent, and holds its table's
//! exclusive lock meanwhile (seen on 9.7.4). That takes milliseconds, unless the link is slow. A statement that builds an
//! index waits for the whole stage that sends the changed pages, at any speed.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use xenon_mysql::MysqlClient;
use xenon_mysql::link::text;

use crate::CopyProgress;

const INTERVAL: Duration = Duration::from_millis(200);
const WAIT_MAX: Duration = Duration::from_secs(1);
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// At this speed a block takes far less than `WAIT_MAX`, so a slow statement has another cause.
const FAST_BYTES_PER_S: u64 = 16 << 20;
/// Lists the sessions that may be waiting, and whether that is certain. The server has no state for the wait for a block, so
/// the others are in the states in which it changes files.
const WAITING: &str = "SELECT ID, STATE LIKE 'Waiting for clone%' FROM information_schema.PROCESSLIST \
     WHERE STATE LIKE 'Waiting for clone%' \
     OR STATE IN ('checking permissions', 'committing alter table to storage engine', 'rename result table') \
     AND LEFT(INFO, 200) REGEXP '(TRUNCATE|DROP|RENAME|ALTER|OPTIMIZE)'";

/// Returns when a schema change on `donor` has waited a second for CLONE.
pub async fn schema_change_waits(donor: &MysqlClient, progress: watch::Receiver<CopyProgress>) {
    // For each session, the time and the copied bytes at its first sighting.
    let mut waiting: BTreeMap<String, (Instant, u64)> = BTreeMap::new();
    loop {
        sleep(INTERVAL).await;
        // CLONE reconnects after a broken link, and so does the next query.
        let rows = donor.query("looking for waiting schema changes", WAITING, QUERY_TIMEOUT).await;
        let session = |row| Some((text(row, 0)?, text(row, 1)? == "1"));
        let sessions: BTreeMap<String, bool> = rows.iter().flatten().filter_map(session).collect();
        let copied_bytes = progress.borrow().copied_bytes;
        waiting.retain(|id, _| sessions.contains_key(id));
        for (id, is_certain) in sessions {
            let (since, bytes_before) = *waiting.entry(id).or_insert((Instant::now(), copied_bytes));
            let is_slow =
                copied_bytes.saturating_sub(bytes_before) < FAST_BYTES_PER_S * since.elapsed().as_secs();
            if since.elapsed() >= WAIT_MAX && (is_certain || is_slow) {
                return;
            }
        }
    }
}
