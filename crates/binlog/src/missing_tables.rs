//! W4: follows the tables that a rebuild's copy lacks through the history that the old data has not executed.
//!
//! A table stays missing unless a statement accounts for it, so an incomplete history only keeps more data.

use std::collections::{BTreeMap, BTreeSet};

use xenon_gtid::GtidSet;

use crate::table_change::Table;
use crate::{ListedEvent, TableChange, add_received};

/// The tables of the old data that are not accounted for.
#[derive(Debug, Clone)]
pub struct MissingTables {
    /// Each table's name in the old data, by its name at the current point of the history.
    followed: BTreeMap<Table, Table>,
    /// Tables whose name the history has given to another table.
    displaced: Vec<Table>,
    ignores_case: bool,
}

impl MissingTables {
    /// Starts at the end of the old data's log. `ignores_case` stands for `lower_case_table_names`.
    #[must_use]
    pub fn new(tables: Vec<Table>, ignores_case: bool) -> Self {
        let followed = tables.into_iter().map(|table| (table.clone(), table)).collect();
        Self { followed, displaced: Vec::new(), ignores_case }
    }

    /// Returns the names that the tables have in the old data.
    pub fn old_names(&self) -> impl Iterator<Item = &Table> {
        self.followed.values().chain(&self.displaced)
    }

    /// Returns the names that later statements can still account for.
    pub fn current_names(&self) -> impl Iterator<Item = &Table> {
        self.followed.keys()
    }

    /// Notes that the new data has the table with this current name.
    pub fn found(&mut self, table: &Table) {
        self.followed.remove(table);
    }

    /// Removes the tables that a clone of this value has accounted for.
    pub fn intersect(&mut self, other: &Self) {
        let missing: BTreeSet<_> = other.old_names().collect();
        self.followed.retain(|_, old_name| missing.contains(old_name));
    }

    /// Steps back over a quarantined change. The quarantine has the rows of the tables that it creates.
    pub fn undo(&mut self, change: TableChange) {
        match self.normalized(change) {
            TableChange::Create(table) | TableChange::Ensure(table) => self.found(&table),
            TableChange::Rename(from, to) => _ = self.rename(&to, from),
            TableChange::Drop(_) | TableChange::DropSchema(_) => {}
        }
    }

    /// Steps back over a replicated change that the old data has applied, and the new data has yet to apply.
    pub fn expect(&mut self, change: TableChange) {
        let dropped: Vec<_> = match self.normalized(change) {
            TableChange::Create(table) => return self.found(&table),
            TableChange::Rename(from, to) => {
                self.rename(&to, from);
                return;
            }
            TableChange::Ensure(_) => return,
            TableChange::Drop(table) => vec![table],
            TableChange::DropSchema(schema) => {
                self.current_names().filter(|it| it.0 == schema).cloned().collect()
            }
        };
        // The old data has got such a table without the binary log since.
        for table in dropped {
            self.displaced.extend(self.followed.remove(&table));
        }
    }

    /// Applies a replicated change. Returns the new name of a missing table, which the new data may have.
    pub fn apply(&mut self, change: TableChange) -> Option<Table> {
        match self.normalized(change) {
            TableChange::Create(table) => self.displaced.extend(self.followed.remove(&table)),
            TableChange::Ensure(_) => {}
            TableChange::Drop(table) => _ = self.followed.remove(&table),
            TableChange::DropSchema(dropped) => self.followed.retain(|(schema, _), _| *schema != dropped),
            TableChange::Rename(from, to) => return self.rename(&from, to),
        }
        None
    }

    fn rename(&mut self, from: &Table, to: Table) -> Option<Table> {
        let old_name = self.followed.remove(from);
        self.displaced.extend(self.followed.remove(&to));
        self.followed.insert(to.clone(), old_name?);
        Some(to)
    }

    fn normalized(&self, change: TableChange) -> TableChange {
        if self.ignores_case { change.to_lowercase() } else { change }
    }
}

/// Selects the changes in a member's binary log that follow all transactions which the old data has logged.
///
/// It is not enough that the old log lacks a transaction: that log also lacks what an earlier copy has brought.
#[derive(Debug)]
pub struct LaterChanges<'a> {
    shared: &'a GtidSet,
    seen: GtidSet,
    has_passed_shared: bool,
    /// The changes that follow these transactions do not count.
    end: Option<&'a GtidSet>,
    has_ended: bool,
}

impl<'a> LaterChanges<'a> {
    /// `shared` is the replicated part of the old log, and `before` is what precedes the first event.
    #[must_use]
    pub fn new(shared: &'a GtidSet, before: GtidSet) -> Self {
        Self { shared, seen: before, has_passed_shared: false, end: None, has_ended: false }
    }

    /// Leaves out the changes that follow `end`.
    #[must_use]
    pub fn until(self, end: &'a GtidSet) -> Self {
        Self { end: Some(end), ..self }
    }

    /// Returns whether the events so far have included the last transaction of `end`.
    #[must_use]
    pub fn has_reached_end(&self) -> bool {
        self.end.is_some_and(|end| self.seen.contains_set(end))
    }

    /// Returns whether no further change can count.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Takes the next event, and returns its changes if they count.
    pub fn step(&mut self, event: &ListedEvent) -> Vec<TableChange> {
        if let Some(gtid) = event.gtid() {
            self.has_passed_shared = self.has_passed_shared || self.seen.contains_set(self.shared);
            self.has_ended = self.has_reached_end();
            add_received(&mut self.seen, gtid);
        }
        if self.has_passed_shared && !self.has_ended { event.table_changes() } else { Vec::new() }
    }
}
