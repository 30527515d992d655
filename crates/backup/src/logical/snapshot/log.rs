//! Reads the donor's binary log around a snapshot, to find the changes that a snapshot does not isolate.

use std::collections::BTreeSet;

use mysql_async::Row;
use xenon_binlog::{FIRST_EVENT, ListedEvent};
use xenon_dialect::lexer::{Lexer, Syntax, Token};
use xenon_gtid::GtidSet;
use xenon_mysql::literal::quoted;
use xenon_mysql::log_events::listed_event;
use xenon_plan::SqlError;

use super::Obstacle;
use super::position::{BEGIN, unparsable};
use crate::logical::connection::{Connection, strings};

/// Shows the place of a MariaDB session's snapshot.
pub(super) const PLACE: &str = "SHOW STATUS LIKE 'Binlog\\_snapshot\\_%'";
/// Older servers and MariaDB can hold the log's lock while they send events, so they send only a few at a time, and do not
/// wait for a broken link.
const PAGE_EVENTS: usize = 1_000;
const SHORT_WRITE_TIMEOUT: &str = "SET net_write_timeout = 1";
/// `ER_ERROR_WHEN_EXECUTING_COMMAND`: the file was purged, or an event exceeds `max_allowed_packet`.
const UNREADABLE: u16 = 1220;
/// The first words of logged statements that change no definition.
const HARMLESS: [&str; 11] = [
    "BEGIN",
    "COMMIT",
    "ROLLBACK",
    "SAVEPOINT",
    "INSERT",
    "UPDATE",
    "DELETE",
    "REPLACE",
    "SELECT",
    "ANALYZE",
    "FLUSH",
];

/// A place in the binary log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) file: String,
    pub(super) offset: u64,
}

impl Place {
    /// Returns the end of the log.
    pub(super) async fn end(control: &mut Connection) -> Result<Self, Obstacle> {
        if !control.dialect.has_snapshot_position() {
            return Ok(Self::of_status(&control.rows(control.dialect.keywords().binlog_status).await?)?);
        }
        // SHOW MASTER STATUS would wait behind commits that wait for an acknowledgement.
        let [_, readings @ .., _] = control.several([BEGIN, PLACE, PLACE, PLACE, "COMMIT"]).await?;
        Self::agreed(readings)
    }

    /// Several results of [`PLACE`] must agree, so that another session's `SHOW STATUS` cannot mix its own values in.
    pub(super) fn agreed(readings: [Vec<Row>; 3]) -> Result<Self, Obstacle> {
        let [first, second, third] = readings.map(|rows| {
            let [_, file] = strings(rows.first()?);
            let [_, offset] = strings(rows.get(1)?);
            Some(Self { file, offset: offset.parse().ok()? })
        });
        if first != second || first != third {
            return Err(Obstacle::Commits);
        }
        Ok(first.ok_or_else(unparsable)?)
    }

    pub(super) fn of_status(rows: &[Row]) -> Result<Self, SqlError> {
        let [file, offset] = rows.first().map(strings).unwrap_or_default();
        Ok(Self { file, offset: offset.parse().map_err(|_| unparsable())? })
    }

    pub(super) fn start_of_file(self) -> Self {
        Self { offset: FIRST_EVENT, ..self }
    }

    fn is_before(&self, other: &Self) -> bool {
        (self.file.len(), &self.file, self.offset) < (other.file.len(), &other.file, other.offset)
    }

    /// Passes the events from here up to `end` to `visit`.
    pub(super) async fn scan(
        &self,
        end: &Self,
        control: &mut Connection,
        mut visit: impl FnMut(&ListedEvent) -> Result<(), Obstacle> + Send,
    ) -> Result<(), Obstacle> {
        let mut next = Some(self.clone());
        while let Some(start) = next.filter(|start| start.is_before(end)) {
            next = start.scan_page(end, control, &mut visit).await?;
        }
        Ok(())
    }

    /// Returns the start of the next page, unless the log has ended.
    async fn scan_page(
        mut self,
        end: &Self,
        control: &mut Connection,
        visit: &mut (impl FnMut(&ListedEvent) -> Result<(), Obstacle> + Send),
    ) -> Result<Option<Self>, Obstacle> {
        let mut sql = format!("SHOW BINLOG EVENTS IN {} FROM {}", quoted(&self.file), self.offset);
        // The events of a compressed transaction share one offset, so MySQL 8.0 is not read in pages.
        let is_paged = !control.dialect.has_data_dictionary();
        if is_paged {
            control.run(SHORT_WRITE_TIMEOUT).await?;
            sql.push_str(&format!(" LIMIT {PAGE_EVENTS}"));
        }
        let mut count = 0;
        let mut next = None;
        let mut verdict = Ok(());
        let on_row = |row: Row| {
            let event = listed_event(&row).ok_or_else(unparsable)?;
            self.offset = event.start;
            count += 1;
            if event.kind == "Rotate" {
                let (file, _) = event.info.rsplit_once(";pos=").ok_or_else(unparsable)?;
                next = Some(Self { file: file.to_owned(), offset: FIRST_EVENT });
            } else if is_paged && count == PAGE_EVENTS {
                next = Some(self.clone());
            } else if verdict.is_ok() && self.is_before(end) {
                verdict = visit(&event);
            }
            Ok(())
        };
        match control.scan(sql, on_row).await {
            Err(error) if error.is_code(UNREADABLE) => Err(Obstacle::Conflict(error.to_string())),
            Err(error) => Err(error.into()),
            Ok(()) if next.is_none() && self.file != end.file => Err(Obstacle::Commits),
            Ok(()) => verdict.map(|()| next),
        }
    }
}

enum Change<'a> {
    Definition,
    /// A change to the rows of `schema.table`.
    Rows(&'a str),
    XaPrepare(&'a [u8]),
    XaEnd(&'a [u8]),
}

/// MySQL: returns the GTID of the transaction that begins here, or the GTIDs of all earlier files.
pub(super) fn gtids(event: &ListedEvent) -> Result<Option<GtidSet>, SqlError> {
    let set = match event.kind.as_str() {
        "Previous_gtids" => event.info.as_str(),
        kind if kind.starts_with("Gtid") => event.info.split('\'').nth(1).ok_or_else(unparsable)?,
        _ => return Ok(None),
    };
    set.parse().map(Some).map_err(|_| unparsable())
}

fn change(event: &ListedEvent) -> Option<Change<'_>> {
    if event.kind == "Table_map" {
        return Some(Change::Rows(event.info.split_once('(')?.1.strip_suffix(')')?));
    }
    if !event.kind.starts_with("Query") && event.kind != "XA_prepare" {
        return None;
    }
    let mut lexer = Lexer::new(event.info.as_bytes(), Syntax::default());
    if lexer.accept(&["USE"]) {
        while lexer.next_token() != Token::End {}
    }
    let first = lexer.next_token();
    let second = lexer.next_token();
    if !first.is("XA") {
        let is_harmless = first.is_any(&HARMLESS) || second.is("TEMPORARY");
        return (!is_harmless).then_some(Change::Definition);
    }
    let xid = lexer.rest.trim_ascii();
    if second.is("PREPARE") {
        return Some(Change::XaPrepare(xid));
    }
    // A one-phase commit is logged as an `XA_prepare` event.
    let is_end = second.is_any(&["COMMIT", "ROLLBACK"]) && event.kind != "XA_prepare";
    is_end.then_some(Change::XaEnd(xid))
}

/// Judges the events around a snapshot.
pub(super) struct Audit {
    locked: BTreeSet<String>,
    /// The XA branches that were prepared after the snapshot.
    prepared: BTreeSet<Vec<u8>>,
}

impl Audit {
    pub(super) fn new<'a>(locked: impl Iterator<Item = &'a (String, String)>) -> Self {
        Self {
            locked: locked.map(|(schema, name)| format!("{schema}.{name}")).collect(),
            prepared: BTreeSet::new(),
        }
    }

    /// MariaDB logs an `XA COMMIT` before its rows become visible.
    pub(super) fn just_before_snapshot(event: &ListedEvent) -> Result<(), Obstacle> {
        match change(event) {
            Some(Change::XaEnd(_)) => Err(Obstacle::PreparedXa),
            _ => Ok(()),
        }
    }

    pub(super) fn after_snapshot(&mut self, event: &ListedEvent) -> Result<(), Obstacle> {
        match change(event) {
            Some(Change::Definition) => return Err(Obstacle::Ddl),
            // The table had this change when it was locked.
            Some(Change::Rows(table)) if self.locked.contains(table) => return Err(Obstacle::Commits),
            Some(Change::XaPrepare(xid)) => _ = self.prepared.insert(xid.to_vec()),
            Some(Change::XaEnd(xid)) if !self.prepared.contains(xid) => return Err(Obstacle::PreparedXa),
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_that_the_snapshot_isolates_may_follow_it() {
        let mut audit = Audit::new([("d".to_owned(), "plain".to_owned())].iter());
        for (kind, info, is_accepted) in [
            ("Query", "BEGIN", true),
            ("Query", "use `a;b`; /* job */ replace INTO beat VALUES (1)", true),
            ("Query", "use `d`; DROP /*!40005 TEMPORARY */ TABLE IF EXISTS `t`", true),
            ("Query", "use `d`; /* INSERT */ RENAME TABLE a TO b", false),
            ("Query_compressed", "GRANT SELECT ON *.* TO a", false),
            ("Annotate_rows", "CALL anything()", true),
            ("Table_map", "table_id: 5 (d.other)", true),
            ("Table_map", "table_id: 6 (d.plain)", false),
            ("Query", "XA COMMIT X'61',X'',1", false),
            ("XA_prepare", "XA PREPARE X'61',X'',1", true),
            ("Query", "XA COMMIT X'61',X'',1", true),
            ("XA_prepare", "XA COMMIT X'62',X'',1 ONE PHASE", true),
        ] {
            let event = ListedEvent { start: 0, end: 0, kind: kind.into(), server_id: 1, info: info.into() };
            assert_eq!(audit.after_snapshot(&event).is_ok(), is_accepted, "{info}");
        }
    }
}
