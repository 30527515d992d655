//! Reads the row images of one transaction, and builds events from them for `BINLOG` statements.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::bytes::Bytes;
use crate::columns::{Width, has_bit, take_image};
use crate::header::{EventKind, HEADER_BYTES};
use crate::xa::take_event;

const CHECKSUM_BYTES: usize = 4;
const TABLE_ID_BYTES: usize = 6;
/// The flags of a built event: it ends its statement, and foreign keys are neither checked nor cascaded.
const FLAGS: [u8; 2] = [3, 0];
/// A built event takes no further row beyond this size.
const EVENT_BYTES: usize = 64 << 10;

/// The database and the name of a table.
pub type TableName<'a> = (&'a [u8], &'a [u8]);

#[derive(Debug)]
struct Table<'a> {
    map_event: &'a [u8],
    id: &'a [u8],
    name: TableName<'a>,
    columns: Vec<Width>,
}

#[derive(Debug)]
struct Row<'a> {
    table: Rc<Table<'a>>,
    /// The column count and the column bitmap of the row's event.
    layout: &'a [u8],
    image: &'a [u8],
    is_after_image: bool,
}

#[derive(Clone, Copy)]
enum Change {
    Write,
    Delete,
}

/// The row images of one transaction, in order.
#[derive(Debug, Default)]
pub struct Rows<'a> {
    /// The format description, which a session needs before any other event.
    pub format: &'a [u8],
    is_checksummed: bool,
    is_mariadb: bool,
    rows: Vec<Row<'a>>,
}

impl<'a> Rows<'a> {
    /// Reads a format description that is followed by the events of a transaction.
    ///
    /// Returns `None` unless the transaction has rows, and all its changes are uncompressed, full row images.
    #[must_use]
    pub fn read(events: &'a [u8]) -> Option<Self> {
        let (mut bytes, mut read, mut tables) = (Bytes(events), Self::default(), BTreeMap::new());
        while !bytes.is_empty() {
            let (kind, event, mut body) = take_event(&mut bytes)?;
            if read.is_checksummed || kind == EventKind::FORMAT {
                body = Bytes(body.0.split_last_chunk::<CHECKSUM_BYTES>()?.0);
            }
            match kind {
                EventKind::FORMAT => {
                    let format = crate::format::read(body.0)?;
                    (read.format, read.is_checksummed, read.is_mariadb) =
                        (event, format.checksummed, format.mariadb);
                }
                EventKind::TABLE_MAP => {
                    let table = Table::read(event, body)?;
                    tables.insert(table.id, Rc::new(table));
                }
                // Write, update and delete rows, in both versions.
                EventKind(code @ (23..=25 | 30..=32)) => {
                    let table = tables.get(body.take(TABLE_ID_BYTES)?)?;
                    read.read_images(code, table, body)?;
                }
                EventKind::QUERY if crate::query::changes_rows(body.0) => return None,
                EventKind::PARTIAL_UPDATE_ROWS | EventKind::EXECUTE_LOAD => return None,
                // MariaDB's compressed events.
                EventKind(165..=171) => return None,
                _ => {}
            }
        }
        (!read.rows.is_empty()).then_some(read)
    }

    fn read_images(&mut self, code: u8, table: &Rc<Table<'a>>, mut body: Bytes<'a>) -> Option<()> {
        let _flags = body.u16()?;
        if code >= EventKind::WRITE_ROWS.0 {
            let extra = body.u16()?.checked_sub(2)?;
            body.take(extra.into())?;
        }
        let images: &[bool] = match code {
            23 | 30 => &[true],
            24 | 31 => &[false, true],
            _ => &[false],
        };
        let (start, count) = (body.0, table.columns.len());
        body.packed().filter(|columns| *columns == count as u64)?;
        let layout = start.get(..start.len() - body.0.len() + count.div_ceil(8))?;
        for _ in images {
            body.take(count.div_ceil(8)).filter(|bitmap| (0..count).all(|column| has_bit(bitmap, column)))?;
        }
        while !body.is_empty() {
            for &is_after_image in images {
                let image = take_image(&mut body, &table.columns)?;
                self.rows.push(Row { table: Rc::clone(table), layout, image, is_after_image });
            }
        }
        Some(())
    }

    /// Returns statements that put the affected rows into the state in which the transaction found them on its source.
    /// They must run in idempotent mode, where a write replaces conflicting rows and a delete may find nothing.
    #[must_use]
    pub fn restore_preconditions(&self) -> Option<Vec<Vec<u8>>> {
        let (mut written, mut expected, mut own) = (Vec::new(), Vec::new(), BTreeMap::new());
        for row in &self.rows {
            let count = own.entry((row.table.name, row.image)).or_insert(0_usize);
            if row.is_after_image {
                *count += 1;
                written.push(row);
            } else if *count > 0 {
                *count -= 1;
            } else {
                expected.push(row);
            }
        }
        // The earliest image of a key is written last.
        expected.reverse();
        let phases = [
            // This pair frees every unique key that the transaction needs.
            self.statements(Change::Write, &written)?,
            self.statements(Change::Delete, &written)?,
            // Without the delete, a table that has no key would get a duplicate.
            self.statements(Change::Delete, &expected)?,
            self.statements(Change::Write, &expected)?,
        ];
        Some(phases.into_iter().flatten().collect())
    }

    /// Returns for each table a statement that deletes one affected row, and therefore needs the lock on it.
    #[must_use]
    pub fn lock_probes(&self) -> Option<Vec<(TableName<'a>, Vec<u8>)>> {
        let mut seen = BTreeSet::new();
        let first_rows = self.rows.iter().filter(|row| seen.insert(row.table.name));
        first_rows
            .map(|row| Some((row.table.name, self.statement(Change::Delete, row, row.image)?)))
            .collect()
    }

    fn statements(&self, change: Change, rows: &[&Row]) -> Option<Vec<Vec<u8>>> {
        let (mut statements, mut images, mut rows) = (Vec::new(), Vec::new(), rows.iter().peekable());
        while let Some(row) = rows.next() {
            images.extend_from_slice(row.image);
            if images.len() >= EVENT_BYTES || rows.peek().is_none_or(|next| next.table.name != row.table.name)
            {
                statements.push(self.statement(change, row, &std::mem::take(&mut images))?);
            }
        }
        Some(statements)
    }

    /// Returns the table map of `row`, followed by a row event with these images.
    fn statement(&self, change: Change, row: &Row, images: &[u8]) -> Option<Vec<u8>> {
        let (code, extra): (u8, &[u8]) = match (change, self.is_mariadb) {
            (Change::Write, true) => (23, &[]),
            (Change::Delete, true) => (EventKind::DELETE_ROWS_OLD.0, &[]),
            (Change::Write, false) => (EventKind::WRITE_ROWS.0, &[2, 0]),
            (Change::Delete, false) => (EventKind::DELETE_ROWS.0, &[2, 0]),
        };
        let map = row.table.map_event;
        let body = [row.table.id, &FLAGS, extra, row.layout, images].concat();
        let length = HEADER_BYTES + body.len() + if self.is_checksummed { CHECKSUM_BYTES } else { 0 };
        let length = u32::try_from(length).ok()?.to_le_bytes();
        // The header is that of the table map, except for the type and the length.
        let mut event =
            [map.get(..4)?, &[code], map.get(5..9)?, &length, map.get(13..HEADER_BYTES)?, &body].concat();
        if self.is_checksummed {
            event.extend(crc32fast::hash(&event).to_le_bytes());
        }
        Some([map, &event].concat())
    }
}

impl<'a> Table<'a> {
    fn read(map_event: &'a [u8], mut body: Bytes<'a>) -> Option<Self> {
        let (id, _flags) = (body.take(TABLE_ID_BYTES)?, body.u16()?);
        let mut field = |terminator: usize| {
            let length = usize::try_from(body.packed()?).ok()?;
            body.take(length.checked_add(terminator)?)?.get(..length)
        };
        let (name, types, mut metadata) = ((field(1)?, field(1)?), field(0)?, Bytes(field(0)?));
        let columns = types.iter().map(|it| Width::read(*it, &mut metadata)).collect::<Option<_>>()?;
        Some(Self { map_event, id, name, columns })
    }
}
