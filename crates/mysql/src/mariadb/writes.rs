//! Writes term markers and no-op transactions on MariaDB, and reads the executed GTIDs.

use std::time::Duration;

use tokio::time::Instant;
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::{first_number, last_of_domains, term_of};
use xenon_plan::SqlError;

use super::observe::Applied as Position;
use crate::control::{Control, MarkerWritten};
use crate::link::{Link, Rows, until};
use crate::observe;

/// The prefix of the agent's statements that are logged but change nothing.
pub(crate) const NO_OP_PREFIX: &str = "DROP VIEW IF EXISTS mysql.`xenon ";

impl Control {
    /// Writes the first transaction of a term, whose number is the term's (L3), and returns when it is acknowledged.
    ///
    /// An empty transaction leaves nothing in MariaDB's binlog. This statement does, and changes nothing.
    pub(crate) async fn mariadb_write_marker(
        &mut self,
        what: &str,
        term: u64,
        deadline: Duration,
    ) -> Result<MarkerWritten, SqlError> {
        let until = until(deadline);
        self.finish_crash_recovery(what, until).await?;
        let link = self.link()?;
        let position = Position::of(what, link.query(what, Position::SQL, until).await?.first())?;
        if !position.logged.contains_set(&position.from_source) {
            // A primary without voting replicas has not enabled semi-sync, which logs them otherwise.
            self.mariadb_log_omitted(what, until).await?;
        }
        let link = self.link()?;
        let last = last_of_domains(&position.set).iter().map(|last| last.number).max().unwrap_or(0);
        let number = match term_of(last) {
            later if later > term => {
                return Err(SqlError::unsupported(
                    what,
                    format!("the binary log is in term {later} already"),
                ));
            }
            same if same == term => {
                let state = observe::observe(link, true, until).await?;
                if state.read_only && state.unacknowledged_marker.is_none() {
                    return Ok(MarkerWritten::AlreadyThere);
                }
                // The marker exists but may be unacknowledged. An acknowledgement of a later one covers it.
                String::new()
            }
            _ => format!("SET SESSION gtid_seq_no = {}; ", first_number(term)),
        };
        let sql = format!("SET SESSION gtid_domain_id = 0; {number}{NO_OP_PREFIX}term {term}`");
        match link.run(what, sql, until).await {
            Ok(()) => {
                link.mariadb_cache.acknowledged(term);
                Ok(MarkerWritten::Written)
            }
            Err(error) => {
                // The session may still have this GTID set, and would use it for the next statement.
                self.retire();
                Err(error)
            }
        }
    }
}

/// Logs a no-op with this sequence number and waits for its acknowledgement. That also releases earlier commits, which
/// a reconnected replica does not acknowledge again.
pub(crate) async fn write_no_op(
    link: &mut Link,
    what: &str,
    number: u64,
    until: Instant,
) -> Result<(), SqlError> {
    let sql =
        format!("SET SESSION gtid_domain_id = 0; SET SESSION gtid_seq_no = {number}; {NO_OP_PREFIX}release`");
    link.run(what, sql, until).await
}

/// The query for the executed GTIDs, run after writes are disabled.
pub(crate) const EXECUTED: &str = Position::SQL;

/// Decodes the result of [`EXECUTED`].
pub(crate) fn executed(what: &str, link: &Link, rows: Option<&Rows>) -> Result<GtidSet, SqlError> {
    Ok(link.mariadb_cache.with_terms(Position::of(what, rows)?.set))
}
