//! Finds the tables that a statement creates, drops or renames. Views and sequences count as tables.

use xenon_dialect::lexer::{Lexer, Syntax, Token};

use crate::statement::{SCHEMAS, TABLES, name, object, queries, table, verb};

/// The schema and name of a table.
pub(crate) type Table = (String, String);

/// One change to the set of tables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TableChange {
    /// The table did not exist before.
    Create(Table),
    /// The table may have existed before: the statement has `IF NOT EXISTS` or `OR REPLACE`.
    Ensure(Table),
    /// The table is dropped.
    Drop(Table),
    /// All tables of the schema are dropped.
    DropSchema(String),
    /// The rows of the first table are now in the second.
    Rename(Table, Table),
}

impl TableChange {
    /// Returns the changes of the statements in `events`, in order. Ignores a truncated last event.
    #[must_use]
    pub fn all_in(events: &[u8], checksummed: bool) -> Vec<Self> {
        queries(events, checksummed).flat_map(|(schema, text)| Self::parse(text, &schema)).collect()
    }

    /// Returns the change as a server with `lower_case_table_names` applies it.
    pub(crate) fn to_lowercase(&self) -> Self {
        let lower = |(schema, name): &Table| (schema.to_lowercase(), name.to_lowercase());
        match self {
            Self::Create(table) => Self::Create(lower(table)),
            Self::Ensure(table) => Self::Ensure(lower(table)),
            Self::Drop(table) => Self::Drop(lower(table)),
            Self::DropSchema(schema) => Self::DropSchema(schema.to_lowercase()),
            Self::Rename(from, to) => Self::Rename(lower(from), lower(to)),
        }
    }

    pub(crate) fn parse(text: &[u8], schema: &str) -> Vec<Self> {
        let mut lexer = Lexer::new(text, Syntax::default());
        let verb = verb(&mut lexer);
        let replaces = lexer.accept(&["OR"]) && lexer.accept(&["REPLACE"]);
        if lexer.accept(&["TEMPORARY"]) {
            return Vec::new();
        }
        let Some(object) = object(&mut lexer, verb) else { return Vec::new() };
        let may_exist = replaces || lexer.peek().is("IF");
        while lexer.accept(&["IF", "NOT", "EXISTS"]) {}
        if object.is_any(&SCHEMAS) && (verb.is("DROP") || replaces) {
            return Vec::from_iter(name(lexer.next_token()).map(Self::DropSchema));
        }
        if !object.is_any(&TABLES) {
            return Vec::new();
        }
        if verb.is("CREATE") {
            let change = if may_exist { Self::Ensure } else { Self::Create };
            return Vec::from_iter(table(&mut lexer, schema).map(change));
        }
        if verb.is("ALTER") {
            return Vec::from_iter(alteration(lexer, schema));
        }
        let mut changes = Vec::new();
        while let Some(first) = table(&mut lexer, schema) {
            if verb.is("DROP") {
                changes.push(Self::Drop(first));
            } else if verb.is("RENAME") && lexer.skip_past(|token| token.is("TO")) {
                changes.extend(table(&mut lexer, schema).map(|to| Self::Rename(first, to)));
            }
            if lexer.next_token() != Token::Symbol(b',') {
                break;
            }
        }
        changes
    }
}

fn alteration(mut lexer: Lexer<'_>, schema: &str) -> Option<TableChange> {
    let altered = table(&mut lexer, schema)?;
    // MariaDB converts tables to partitions and back.
    let mut conversion = lexer;
    if conversion.skip_past(|token| token.is("CONVERT")) {
        if conversion.accept(&["TABLE"]) {
            return Some(TableChange::Rename(table(&mut conversion, schema)?, altered));
        }
        if conversion.accept(&["PARTITION"]) && conversion.skip_past(|token| token.is("TABLE")) {
            return table(&mut conversion, schema).map(TableChange::Create);
        }
    }
    let mut new_name = None;
    while lexer.skip_past(|token| token.is("RENAME")) {
        if !lexer.accept(&["COLUMN", "INDEX", "KEY"]) {
            lexer.accept(&["TO", "AS"]);
            new_name = table(&mut lexer, schema);
        }
    }
    Some(TableChange::Rename(altered, new_name?))
}
