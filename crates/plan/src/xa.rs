//! Prepared XA transactions that their transaction manager has not finished.

use crate::{Code, Warning};
use std::collections::BTreeSet;
use std::fmt;
use xenon_gtid::Gtid;

/// Further XIDs are counted and not listed.
const LISTED_MAX: usize = 5;

/// Formats an XID as `XA COMMIT` accepts it. Parts that are not plain text are written in hexadecimal.
pub fn xid_literal(gtrid: &[u8], bqual: &[u8], format_id: i64) -> String {
    let part = |bytes: &[u8]| match bytes
        .iter()
        .all(|byte| byte.is_ascii_alphanumeric() || b"-_.:".contains(byte))
    {
        true => format!("'{}'", String::from_utf8_lossy(bytes)),
        false => format!("X'{}'", bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>()),
    };
    match (bqual, format_id) {
        ([], 1) => part(gtrid),
        _ => format!("{},{},{format_id}", part(gtrid), part(bqual)),
    }
}

/// The place of a server's own `XA COMMIT` or `XA ROLLBACK` in its binary log.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LoggedDecision {
    /// The transaction.
    pub gtid: Gtid,
    /// The name of the file.
    pub file: String,
    /// The offset of the transaction's first event.
    pub offset: u64,
}

/// The end of a prepared branch. It displays as its statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// `COMMIT` or `ROLLBACK`.
    verb: &'static str,
    /// The branch, as [`xid_literal`] formats it.
    pub xid: String,
}

impl Decision {
    /// Reads a statement as MySQL logs it: `XA COMMIT X'61',X'',1`.
    pub fn parse(statement: &str) -> Option<Decision> {
        let (word, xid) = statement.strip_prefix("XA ")?.split_once(' ')?;
        let verb = ["COMMIT", "ROLLBACK"].into_iter().find(|verb| *verb == word)?;
        let [gtrid, bqual, format_id] = xid.split(',').collect::<Vec<_>>()[..] else { return None };
        Some(Decision {
            verb,
            xid: xid_literal(&hex_literal(gtrid)?, &hex_literal(bqual)?, format_id.parse().ok()?),
        })
    }
}

impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "XA {} {}", self.verb, self.xid)
    }
}

fn hex_literal(literal: &str) -> Option<Vec<u8>> {
    let digits = literal.strip_prefix("X'")?.strip_suffix('\'')?;
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok()).collect()
}

/// Lists the first XIDs for a message.
pub fn list_xids(xids: &BTreeSet<String>) -> String {
    let listed = xids.iter().take(LISTED_MAX).map(String::as_str).collect::<Vec<_>>().join(" and ");
    match xids.len().saturating_sub(LISTED_MAX) {
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}

/// Explains why a server with undecided branches must neither follow nor lead. Returns `None` if there are none.
///
/// The advice commits the branches, as a forced repair does (C6), because a rollback could lose an acknowledged commit.
pub fn undecided_reason(xids: &BTreeSet<String>) -> Option<String> {
    let commits: Vec<String> = xids.iter().take(LISTED_MAX).map(|xid| format!("XA COMMIT {xid};")).collect();
    (!xids.is_empty()).then(|| {
        format!(
            "a crash left XA branches prepared that may be logged one-phase commits: {}. If no other node can lead, run on \
             this server: SET sql_log_bin = 0; {} (this also commits an interrupted XA PREPARE, so every other node that \
             has kept its data is then rebuilt; see docs/repair/no-primary.md)",
            list_xids(xids),
            commits.join(" ")
        )
    })
}

/// Reports branches whose state after a crash is unknown.
pub(crate) fn unchecked_warning(xids: &BTreeSet<String>) -> Option<Warning> {
    (!xids.is_empty()).then(|| {
        let text = format!(
            "the binary log is encrypted or unreadable, so these prepared XA branches were not checked after mysqld started: {}. \
             If mysqld had crashed, rebuild this node",
            list_xids(xids)
        );
        Code::XaUnfinished.warning(text).about("unchecked")
    })
}

/// Tracks the XIDs that were prepared at two consecutive observations of the primary.
#[derive(Debug, Clone, Default)]
pub struct UnfinishedXa {
    last_seen: BTreeSet<String>,
    unfinished: BTreeSet<String>,
}

impl UnfinishedXa {
    /// Takes the result of `XA RECOVER`.
    pub fn observe(&mut self, prepared: BTreeSet<String>) {
        self.unfinished = &self.last_seen & &prepared;
        self.last_seen = prepared;
    }

    /// Returns the warning for the operator, if any XID is unfinished.
    pub fn warning(&self) -> Option<Warning> {
        (!self.unfinished.is_empty()).then(|| {
            Code::XaUnfinished.warning(format!(
                "{} XA transaction(s) stay prepared on the primary and hold their locks: {}. Run XA COMMIT or XA ROLLBACK \
                 for each on this node, never on a replica",
                self.unfinished.len(),
                list_xids(&self.unfinished)
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_logged_decision_is_repeated() {
        for (logged, repeated) in [
            ("XA COMMIT X'61',X'',1", Some("XA COMMIT 'a'")),
            ("XA ROLLBACK X'27ff',X'62',7", Some("XA ROLLBACK X'27ff','b',7")),
            ("XA COMMIT X'61',X'',1 ONE PHASE", None),
            ("XA COMMIT X'61',X'',1; DO 1", None),
            ("XA COMMIT X'6',X'',1", None),
            ("XA START X'61',X'',1", None),
        ] {
            assert_eq!(Decision::parse(logged).map(|it| it.to_string()).as_deref(), repeated, "{logged}");
        }
    }
}
