//! L6: finds out from the error log whether a server sleeps because a write found its disk full.
//!
//! The thread sleeps for a minute even if space is freed at once. With a thread pool, the server then answers no query (seen
//! on MariaDB 10.11), and a disk probe can miss such a short fault.

use std::path::Path;

use jiff::SignedDuration;
use jiff::civil::DateTime;

use super::exit::end_of;

/// The message has no ID in MariaDB and MySQL 5.7.
const MESSAGE: &str = "Disk is full writing";
const SLEEP: SignedDuration = SignedDuration::from_secs(60);
/// Each connection that times out meanwhile adds a line.
const SEARCH_BYTES: u64 = 256 << 10;

/// Returns whether a thread of this server has begun to wait for disk space within the last minute. Returns false if its
/// error log is no readable file. Blocking.
pub fn sleeps_for_disk_space(pid: i32) -> bool {
    // The server redirects its standard error to its error log.
    let path = format!("/proc/{pid}/fd/2");
    let log = Path::new(&path);
    // Reading a pipe would take the lines away from its reader.
    let Some(metadata) = log.metadata().ok().filter(|metadata| metadata.is_file()) else { return false };
    let unchanged_for = metadata.modified().ok().and_then(|at| at.elapsed().ok()).unwrap_or_default();
    let unchanged_for = SignedDuration::try_from(unchanged_for).unwrap_or(SLEEP);
    age_at_last_line(&end_of(log, 0, SEARCH_BYTES))
        .is_some_and(|age| age.saturating_add(unchanged_for) < SLEEP)
}

/// Returns the time between the last such message and the last line. The difference does not depend on the log's time zone.
fn age_at_last_line(log: &str) -> Option<SignedDuration> {
    let written = time_of(log.lines().rfind(|line| line.contains(MESSAGE))?)?;
    let last = log.lines().rev().find_map(time_of)?;
    Some(last.duration_since(written))
}

/// Reads the beginning of a line. MariaDB pads the hour with a space.
fn time_of(line: &str) -> Option<DateTime> {
    let date = line.get(..10)?;
    let time = line.get(11..19)?.replace(' ', "0");
    format!("{date}T{time}").parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measures_the_age_of_the_last_message() {
        let mariadb = "2027-01-03  9:59:58 321 [Warning] mariadbd: Disk is full writing 'binlog.000002' (Errcode: 28)\n";
        let mysql = "2027-01-03T09:59:58.123456Z 9 [ERROR] [MY-000035] [Server] Disk is full writing 'binlog.000002'\n";
        let later = "2027-01-03 10:01:00 5 [Warning] Aborted connection 5\na line without a time\n";
        for (log, age_s) in [
            (mariadb.to_owned(), Some(0)),
            (format!("{mariadb}{later}"), Some(62)),
            (format!("{mysql}{later}"), Some(62)),
            (later.to_owned(), None),
        ] {
            assert_eq!(age_at_last_line(&log), age_s.map(SignedDuration::from_secs), "{log}");
        }
    }
}
