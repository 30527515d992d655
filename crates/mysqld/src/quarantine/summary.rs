//! Describes quarantined transactions, as JSON for programs and as text for operators.

use std::fmt::Write as _;

use serde::{Deserialize, Serialize};
use xenon_binlog::{Transaction, TransactionKind};
use xenon_gtid::mariadb::{Position, server_of};
use xenon_gtid::{Gtid, GtidSet, SourceInterval};
use xenon_plan::lost_commits::LostCommits;
use xenon_plan::repeat::{Evidence, LeftOut};

use crate::Table;

/// The origin of dropped transactions and the reason, for the summary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dropped {
    /// A word for the directory's name: `rewind`.
    pub reason: String,
    /// The reason for dropping the transactions, as a sentence.
    pub why: String,
    /// This node.
    pub node: String,
    /// `server_uuid` of the server that wrote them.
    pub server_uuid: String,
}

/// The transactions whose clients may have seen them succeed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeat {
    /// The files that have only these transactions, in order.
    pub files: Vec<String>,
    /// Their commits. The tables and GTIDs are those of all dropped transactions.
    pub commits: LostCommits,
    /// The number of dropped transactions that must not be repeated.
    pub left_out: u64,
}

/// One transaction of the summary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DroppedTransaction {
    /// The transaction's GTID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gtid: Option<Gtid>,
    /// The transaction's kind, as text for operators.
    pub kind: String,
    /// Whether the events are compressed.
    pub compressed: bool,
    /// Name of the kept file.
    pub file: String,
    /// The start offset in that file.
    pub start: u64,
    /// The end offset in that file.
    pub end: u64,
    /// The original commit time in Unix microseconds; 0 if unknown.
    pub written_us: u64,
    /// Why the transaction must not be repeated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_out: Option<LeftOut>,
}

/// `summary.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuarantineSummary {
    /// The format version.
    pub version: u32,
    /// The time of the quarantine, in UTC.
    pub kept_at: String,
    /// The origin of the transactions and the reason for dropping them.
    #[serde(flatten)]
    pub dropped: Dropped,
    /// Whether they were acknowledged to clients, in a sentence.
    pub told_ok: String,
    /// The transactions to repeat. Releases up to 0.4 did not select them.
    #[serde(default)]
    pub repeat: Option<Repeat>,
    /// The GTIDs of all dropped transactions.
    pub gtids: GtidSet,
    /// Whether the files also contain transactions that were not dropped.
    #[serde(default)]
    pub mixed: bool,
    /// The number of dropped transactions.
    pub count: u64,
    /// The commits of users among them. Releases up to 0.3 did not count them.
    #[serde(default)]
    pub commits: LostCommits,
    /// Bytes of their events, a torn end included.
    pub bytes: u64,
    /// The kept files, in order.
    pub files: Vec<String>,
    /// Schema and name of each table whose rows they change.
    #[serde(default)]
    pub tables: Vec<Table>,
    /// `tables` may be incomplete.
    #[serde(default = "not_known")]
    pub more_tables: bool,
    /// The individual transactions; a very long list is truncated.
    pub transactions: Vec<DroppedTransaction>,
}

fn not_known() -> bool {
    true
}

/// The kind of a transaction, for operators.
pub fn describe_kind(transaction: &Transaction) -> &'static str {
    match transaction.kind {
        TransactionKind::Empty => "empty, such as a term marker",
        TransactionKind::Ddl if transaction.is_two_phase => "a statement such as DDL",
        TransactionKind::Ddl => "a statement such as DDL, which crash recovery does not undo",
        TransactionKind::Dml if transaction.compressed => "changes of rows, compressed",
        TransactionKind::Dml if transaction.is_two_phase => "changes of rows",
        TransactionKind::Dml => "changes in tables without transactions",
        TransactionKind::XaPrepare => "XA PREPARE",
        TransactionKind::XaCommit => "XA COMMIT",
        TransactionKind::XaRollback => "XA ROLLBACK",
        TransactionKind::Incident => "an incident event: the binary log is missing changes",
    }
}

/// Says which of the transactions a client may have seen succeed.
pub(crate) fn told_ok(repeat: &Repeat, evidence: &Evidence) -> &'static str {
    if repeat.files.is_empty() && repeat.left_out == 0 {
        "None of them changes data"
    } else if repeat.files.is_empty() {
        "Do not repeat them: their clients heard no OK, or a client port has replayed them on the next primary"
    } else if evidence.is_given_up {
        "A forced election, the promotion of another site or a restore has given them up, and no client port replays \
         across that. Their clients saw them succeed, except for the commits that were under way when the primary was lost"
    } else {
        "Clients may have seen those succeed that are not marked \"left out\" below. That is true of a write on a replica. \
         The last commits of a failed primary usually ended in an error, and the application may have sent them again"
    }
}

pub(crate) fn text(summary: &QuarantineSummary) -> String {
    let QuarantineSummary { dropped, .. } = summary;
    let mut text = format!(
        "{count} transaction(s) dropped by a {reason} on {node}, {at} UTC\n\n{why}.\n{told}.\n\nGTIDs:  {gtids}\nserver: {uuid}\n\
         bytes:  {bytes}\ntables: {tables}\n\n{commands}\n\nOne by one:\n\n",
        count = summary.count,
        reason = dropped.reason,
        node = dropped.node,
        at = summary.kept_at,
        why = dropped.why,
        told = summary.told_ok,
        gtids = format_gtid_set(&summary.gtids),
        uuid = dropped.server_uuid,
        bytes = summary.bytes,
        tables = format_tables(summary),
        commands = commands(summary),
    );
    for transaction in &summary.transactions {
        let gtid = transaction.gtid.map_or_else(|| "without GTID".to_owned(), format_gtid);
        // Writing to a string does not fail.
        let _ = writeln!(
            text,
            "{gtid}\n    {at} UTC, {kind}, {bytes} bytes at {start} of {file}",
            at = readable(transaction.written_us / 1_000_000),
            kind = transaction.kind,
            bytes = transaction.end.saturating_sub(transaction.start),
            start = transaction.start,
            file = transaction.file,
        );
        text.push_str(match transaction.left_out {
            Some(LeftOut::Tagged) => {
                "    left out: a client port has replayed it, or gave its client no OK\n"
            }
            Some(LeftOut::Unacknowledged) => {
                "    left out: it still waited for a replica, so its client heard no OK\n"
            }
            None => "",
        });
    }
    if (summary.transactions.len() as u64) < summary.count {
        let _ = writeln!(text, "… and {} more", summary.count - summary.transactions.len() as u64);
    }
    text
}

/// Without this option, mariadb-binlog 10.8 and later stops at the second file because earlier GTIDs are missing.
const LOOSE: &str = "--loose-skip-gtid-strict-mode";

/// Returns the shell commands for reading the transactions, and for repeating those that clients may have seen.
fn commands(summary: &QuarantineSummary) -> String {
    let is_mariadb = summary.gtids.is_of_mariadb();
    let program = if is_mariadb { format!("mariadb-binlog {LOOSE}") } else { "mysqlbinlog".to_owned() };
    // mariadb-binlog can neither omit nor select GTIDs.
    let only = if summary.mixed && !is_mariadb {
        format!("--include-gtids='{}' ", summary.gtids)
    } else {
        String::new()
    };
    let read = format!(
        "To read them, run this in this directory, or in a copy of it on a host that has the program:\n\n    \
         {program} --verbose --base64-output=decode-rows {only}{}",
        summary.files.join(" ")
    );
    let Some(repeat) = summary.repeat.as_ref().filter(|repeat| !repeat.files.is_empty()) else { return read };
    let files = repeat.files.join(" ");
    // MariaDB would keep the GTIDs. MySQL's two variables need the privilege that also switches the binary log off.
    let (options, omitted, client) = if is_mariadb {
        ("", "gtid_seq_no|server_id", "mariadb")
    } else {
        (" --skip-gtids", "pseudo_thread_id|sql_require_primary_key", "mysql")
    };
    let write = format!(
        "{program}{options} {files} |\n        grep -Eav '^(/[*]M?![0-9]+ )?SET @@session[.]({omitted})=' |\n        {client}"
    );
    format!(
        "{read}\n\nThis command writes the transactions that clients may have seen again, on the present primary and under \
         new GTIDs.\nIt leaves out {left_out}. Run it at most once, and in only one quarantine if other nodes list the same \
         GTIDs:\n\n    {write} --binary-mode --host=PRIMARY --user=admin --password",
        left_out = repeat.left_out,
    )
}

/// Formats a GTID in the notation of its server.
fn format_gtid(gtid: Gtid) -> String {
    match server_of(&gtid.uuid) {
        Some((domain, server_id)) => Position { domain, server_id, number: gtid.number }.to_string(),
        None => gtid.to_string(),
    }
}

fn format_gtid_set(gtids: &GtidSet) -> String {
    if !gtids.is_of_mariadb() {
        return gtids.to_string();
    }
    let ranges = gtids.intervals().map(|SourceInterval { uuid, first, last, .. }| {
        let [first, last] = [first, last].map(|number| format_gtid(Gtid::untagged(uuid, number)));
        if first == last { first } else { format!("{first} to {last}") }
    });
    ranges.collect::<Vec<_>>().join(", ")
}

fn format_tables(summary: &QuarantineSummary) -> String {
    let names: Vec<String> = summary.tables.iter().map(|(schema, name)| format!("{schema}.{name}")).collect();
    match (names.is_empty(), summary.more_tables) {
        (true, true) => "not known".to_owned(),
        (true, false) => "no rows of any".to_owned(),
        (false, more) => format!("{}{}", names.join(", "), if more { " and perhaps others" } else { "" }),
    }
}

fn timestamp(unix_s: u64) -> jiff::Timestamp {
    jiff::Timestamp::from_second(unix_s.cast_signed()).unwrap_or_default()
}

pub(crate) fn compact_time(unix_s: u64) -> String {
    timestamp(unix_s).strftime("%Y%m%dT%H%M%SZ").to_string()
}

pub(crate) fn readable(unix_s: u64) -> String {
    timestamp(unix_s).strftime("%F %T").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_those_of_the_server() {
        let summary = |gtids: GtidSet, mixed, repeated: &[&str]| QuarantineSummary {
            version: 1,
            kept_at: String::new(),
            dropped: Dropped {
                reason: "rebuild".to_owned(),
                why: "W".to_owned(),
                node: "n".to_owned(),
                server_uuid: "unknown".to_owned(),
            },
            told_ok: "T".to_owned(),
            repeat: Some(Repeat {
                files: repeated.iter().map(ToString::to_string).collect(),
                ..Repeat::default()
            }),
            gtids,
            mixed,
            count: 2,
            commits: LostCommits::default(),
            bytes: 9,
            files: vec!["bin.000007".to_owned()],
            tables: vec![],
            more_tables: false,
            transactions: vec![],
        };
        let mut gtids = GtidSet::new();
        gtids.insert_range(xenon_gtid::mariadb::uuid_of(0, 3), None, 8, 9);
        let said = text(&summary(gtids.clone(), true, &["repeat.000001"]));
        assert!(said.contains("GTIDs:  0-3-8 to 0-3-9\n"), "{said}");
        assert!(said.contains("SET @@session[.](gtid_seq_no|server_id)='"), "{said}");
        assert!(said.contains("mariadb-binlog --loose-skip-gtid-strict-mode repeat.000001 |"), "{said}");
        assert!(!text(&summary(gtids, false, &[])).contains("--host"));
        let gtids: GtidSet = "3e11fa47-71ca-11e1-9e33-c80aa9429562:1-2".parse().expect("a set");
        let said = text(&summary(gtids.clone(), true, &["repeat.000001"]));
        assert!(said.contains(&format!("--include-gtids='{gtids}' bin.000007\n")), "{said}");
        assert!(said.contains("mysqlbinlog --skip-gtids repeat.000001 |"), "{said}");
    }

    #[test]
    fn dates() {
        assert_eq!(readable(0), "1970-01-01 00:00:00");
        assert_eq!(readable(951_827_696), "2000-02-29 12:34:56");
        assert_eq!(compact_time(1_798_761_599), "20261231T235959Z");
    }
}
