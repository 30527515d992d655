//! Tracks the values that a statement leaves for later ones: warnings, row counts and generated ids.
//!
//! The client port cannot copy most of them when it moves a session to another server. Few clients read them, so they
//! do not prevent the move: only a statement that reads a lost value fails. If a view, trigger or routine uses a lost
//! value, any statement may read it, so the session is closed instead of moved.

use crate::login::Behaviour;
use crate::reply::{FollowedBy, Summary};
use crate::sql::Statement;
use crate::sql::leftover::{DIAGNOSTICS, FOUND_ROWS, ROW_COUNT, WARNINGS};

#[derive(Debug, Default)]
pub(crate) struct Leftovers {
    /// The values that the server no longer has, as a mask of [`crate::sql::leftover`] bits.
    pub(super) lost: u16,
    pub(crate) were_just_read: bool,
    has_warnings: bool,
    last_statement_warned: bool,
    pub(crate) has_calculated_rows: bool,
    client_reads_counts: bool,
    /// `ROW_COUNT()` should be 0, and is -1. A ping corrects that.
    pub(crate) has_wrong_row_count: bool,
}

impl Leftovers {
    pub(super) fn on_reply(&mut self, statement: &Statement, summary: &Summary, behaviour: Behaviour) {
        self.were_just_read = statement.reads & DIAGNOSTICS != 0;
        self.client_reads_counts |= statement.reads & (ROW_COUNT | FOUND_ROWS) != 0;
        self.last_statement_warned = summary.failed || summary.has_warnings;
        let mut renewed = if summary.failed { ROW_COUNT } else { statement.renews };
        if self.last_statement_warned || !behaviour.keeps_old_warnings && statement.reads & WARNINGS == 0 {
            renewed |= WARNINGS;
        }
        if renewed & WARNINGS != 0 {
            self.has_warnings = self.last_statement_warned;
        }
        if renewed & FOUND_ROWS != 0 {
            self.has_calculated_rows = statement.calculates_found_rows;
        }
        self.lost &= !renewed;
        self.has_wrong_row_count = summary.followed_by == FollowedBy::SetOption && !summary.failed;
        if summary.followed_by == FollowedBy::EndOfTransaction {
            self.lose(if behaviour.keeps_old_warnings { ROW_COUNT } else { ROW_COUNT | WARNINGS });
        }
    }

    /// Returns whether the client is likely to read the values next, so that the port should delay its own queries.
    pub(crate) fn are_expected(&self) -> bool {
        self.last_statement_warned || self.has_calculated_rows || self.client_reads_counts
    }

    pub(crate) fn are_missing_for(&self, statement: &Statement) -> bool {
        self.has_lost(statement.reads & DIAGNOSTICS)
    }

    pub(crate) fn has_lost(&self, values: u16) -> bool {
        self.lost & values != 0
    }

    /// Notes that the server has overwritten these values. An empty list of warnings cannot be lost.
    pub(super) fn lose(&mut self, values: u16) {
        self.lost |= if self.has_warnings { values } else { values & !WARNINGS };
    }
}
