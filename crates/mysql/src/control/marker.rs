//! Writes the term marker (L3), which records the term in the GTID set that elections compare.

use std::time::Duration;

use xenon_gtid::Uuid;
use xenon_plan::SqlError;

use super::Control;
use super::release::write_empty;
use crate::link::{text, until};
use crate::literal::quoted;

const WHAT: &str = "writing the term's marker";

/// The outcome of writing a marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MarkerWritten {
    /// The marker is committed and, with semi-sync on, acknowledged by the required voters.
    Written,
    /// The marker was already executed.
    AlreadyThere,
}

impl Control {
    /// Writes the empty transaction `cluster:term`, and returns when it is committed: with semi-sync on, when it is
    /// acknowledged.
    ///
    /// Can be repeated. If an earlier attempt still waits for its acknowledgement, this one waits for that one.
    ///
    /// # Errors
    /// [`SqlError::Timeout`] when nobody acknowledged in time: the marker is in the binlog then and may be
    /// acknowledged later.
    ///
    /// `super_read_only` does not refuse it (seen on 5.7, 8.0, 8.4 and 9.7): an empty transaction changes no table. So
    /// who may write a marker is for the caller's term to say, not for the server.
    pub async fn write_marker(
        &mut self,
        cluster: &Uuid,
        term: u64,
        deadline: Duration,
    ) -> Result<MarkerWritten, SqlError> {
        if !self.dialect()?.has_empty_transactions() {
            return self.mariadb_write_marker(WHAT, term, deadline).await;
        }
        let until = until(deadline);
        let name = format!("{cluster}:{term}");
        let gtid = quoted(&name);
        // Use one round trip, because clients are waiting. The server skips an already executed GTID.
        let before = format!("SELECT GTID_SUBSET({gtid}, @@global.gtid_executed); ");
        match write_empty(self.link()?, WHAT, &before, &name, until).await {
            Ok(sets) => {
                let there = sets.first().and_then(|rows| rows.first()).and_then(|row| text(row, 0));
                Ok(if there.as_deref() == Some("1") {
                    MarkerWritten::AlreadyThere
                } else {
                    MarkerWritten::Written
                })
            }
            Err(error) => {
                // gtid_next may still name the marker: the next statement would be written under it.
                self.retire();
                Err(error)
            }
        }
    }
}
