//! Summarizes the DDL statement of a transaction. A summary omits the text, which can contain passwords.

use xenon_dialect::lexer::{Lexer, Syntax, Token};

use crate::bytes::Bytes;
use crate::frame::CHECKSUM_BYTES;
use crate::header::EventKind;
use crate::query;
use crate::xa::take_event;

const OBJECT_VERBS: [&str; 7] = ["CREATE", "ALTER", "DROP", "RENAME", "ANALYZE", "OPTIMIZE", "REPAIR"];
const TRANSACTION_CONTROL: [&str; 6] = ["BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE", "XA"];
pub(crate) const TABLES: [&str; 4] = ["TABLE", "TABLES", "VIEW", "SEQUENCE"];
pub(crate) const SCHEMAS: [&str; 2] = ["DATABASE", "SCHEMA"];
const TABLE_PARTS: [&str; 2] = ["INDEX", "TRIGGER"];
const OTHER_OBJECTS: [&str; 9] =
    ["USER", "ROLE", "EVENT", "FUNCTION", "PROCEDURE", "PACKAGE", "TABLESPACE", "SERVER", "INSTANCE"];

/// The kind of a statement, and the tables that it defines or removes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement {
    /// The leading keywords, such as `DROP TABLE`.
    pub kind: String,
    /// The schema and name of each table. The name is [`Statement::ALL_TABLES`] for a statement on a whole schema.
    pub tables: Vec<(String, String)>,
}

impl Statement {
    /// Stands for every table of a schema.
    pub const ALL_TABLES: &str = "*";

    /// Summarizes the first statement in `events` that is not transaction control. Ignores a truncated last event.
    #[must_use]
    pub fn first_in(events: &[u8], checksummed: bool) -> Option<Self> {
        queries(events, checksummed).find_map(|(schema, text)| Self::parse(text, &schema))
    }

    fn parse(text: &[u8], schema: &str) -> Option<Self> {
        let mut lexer = Lexer::new(text, Syntax::default());
        let verb = verb(&mut lexer);
        if verb.is_any(&TRANSACTION_CONTROL) {
            return None;
        }
        let object = object(&mut lexer, verb);
        let words: Vec<_> = std::iter::once(verb).chain(object).filter_map(name).collect();
        let tables = object.map(|object| tables(lexer, verb, object, schema)).unwrap_or_default();
        Some(Self { kind: words.join(" ").to_ascii_uppercase(), tables })
    }
}

/// Returns the default schema and the text of each statement in `events`.
pub(crate) fn queries(events: &[u8], checksummed: bool) -> impl Iterator<Item = (String, &[u8])> {
    let mut events = Bytes(events);
    let checksum_bytes = if checksummed { CHECKSUM_BYTES as usize } else { 0 };
    let events = std::iter::from_fn(move || take_event(&mut events));
    events.filter(|(kind, ..)| *kind == EventKind::QUERY).filter_map(move |(_, _, Bytes(body))| {
        let (_, schema, text) = query::parts(body.get(..body.len().checked_sub(checksum_bytes)?)?)?;
        Some((String::from_utf8_lossy(schema).into_owned(), text))
    })
}

/// Consumes the first keyword, and any `SET STATEMENT … FOR` before it.
pub(crate) fn verb<'a>(lexer: &mut Lexer<'a>) -> Token<'a> {
    let first = lexer.next_token();
    if first.is("SET") && lexer.accept(&["STATEMENT"]) && lexer.skip_past(|token| token.is("FOR")) {
        return lexer.next_token();
    }
    first
}

/// Consumes the text up to the keyword for the kind of object that `verb` acts on.
pub(crate) fn object<'a>(lexer: &mut Lexer<'a>, verb: Token<'_>) -> Option<Token<'a>> {
    if verb.is("TRUNCATE") {
        lexer.accept(&["TABLE"]);
        return Some(Token::Word(b"TABLE"));
    }
    if !verb.is_any(&OBJECT_VERBS) {
        return None;
    }
    let objects = [&TABLES[..], &SCHEMAS, &TABLE_PARTS, &OTHER_OBJECTS].concat();
    let tokens = std::iter::repeat_with(|| lexer.next_token());
    tokens.take_while(|token| *token != Token::End).find(|token| token.is_any(&objects))
}

/// Returns the kinds of row changes in `events`, as SQL keywords. Ignores compressed transactions.
#[must_use]
pub fn row_changes(events: &[u8]) -> Vec<&'static str> {
    // Each kind has two formats, and MariaDB compresses both. MySQL also has partial updates.
    const KINDS: [(&str, &[u8]); 3] = [
        ("INSERT", &[23, 30, 166, 169]),
        ("UPDATE", &[24, 31, 39, 167, 170]),
        ("DELETE", &[25, 32, 168, 171]),
    ];
    let mut events = Bytes(events);
    let codes: Vec<_> = std::iter::from_fn(|| take_event(&mut events)).map(|(kind, ..)| kind.0).collect();
    let present = KINDS.iter().filter(|(_, wanted)| codes.iter().any(|code| wanted.contains(code)));
    present.map(|(keyword, _)| *keyword).collect()
}

/// Reads the names that follow the keywords `verb` and `object`.
fn tables(mut lexer: Lexer<'_>, verb: Token<'_>, object: Token<'_>, schema: &str) -> Vec<(String, String)> {
    while lexer.accept(&["IF", "NOT", "EXISTS"]) {}
    let mut tables = Vec::new();
    if object.is_any(&SCHEMAS) {
        let is_unnamed = lexer.peek().is_any(&["DEFAULT", "CHARACTER", "CHARSET", "COLLATE", "READ"]);
        let schema = if is_unnamed { Some(schema.to_owned()) } else { name(lexer.next_token()) };
        tables.extend(schema.map(|schema| (schema, Statement::ALL_TABLES.to_owned())));
    } else if object.is_any(&TABLE_PARTS) && lexer.skip_past(|token| token.is("ON")) {
        tables.extend(table(&mut lexer, schema));
    } else if object.is_any(&TABLES) {
        tables.extend(table(&mut lexer, schema));
        while lexer.peek() == Token::Symbol(b',') || lexer.peek().is("TO") {
            lexer.next_token();
            tables.extend(table(&mut lexer, schema));
        }
        // `RENAME TO other` and `EXCHANGE PARTITION p WITH TABLE other` change a second table.
        while verb.is("ALTER") && lexer.skip_past(|token| token.is_any(&["RENAME", "TABLE"])) {
            if !lexer.accept(&["COLUMN", "INDEX", "KEY"]) {
                lexer.accept(&["TO", "AS"]);
                tables.extend(table(&mut lexer, schema));
            }
        }
    }
    tables
}

pub(crate) fn table(lexer: &mut Lexer<'_>, schema: &str) -> Option<(String, String)> {
    let first = name(lexer.next_token())?;
    if lexer.peek() != Token::Symbol(b'.') {
        return Some((schema.to_owned(), first));
    }
    lexer.next_token();
    Some((first, name(lexer.next_token())?))
}

pub(crate) fn name(token: Token<'_>) -> Option<String> {
    match token {
        Token::Word(name) | Token::Quoted(name) => Some(String::from_utf8_lossy(name).replace("``", "`")),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_the_kind_and_the_tables() {
        for (text, expected) in [
            ("DROP TABLE IF EXISTS `a`,`x`.`b c` /* generated by server */", "DROP TABLE: d.a x.b c"),
            ("/* app */ truncate orders", "TRUNCATE TABLE: d.orders"),
            ("RENAME TABLE a TO x.b, c TO a", "RENAME TABLE: d.a x.b d.c d.a"),
            ("alter table a rename column i to j, rename to b", "ALTER TABLE: d.a d.b"),
            ("ALTER TABLE a EXCHANGE PARTITION p WITH TABLE b", "ALTER TABLE: d.a d.b"),
            ("CREATE OR REPLACE TABLE a (i INT, j INT)", "CREATE TABLE: d.a"),
            ("SET STATEMENT lock_wait_timeout = 1 FOR DROP INDEX i ON x.a", "DROP INDEX: x.a"),
            (
                "CREATE DEFINER=`user`@`%` TRIGGER t BEFORE INSERT ON a FOR EACH ROW DO 1",
                "CREATE TRIGGER: d.a",
            ),
            ("CREATE PROCEDURE p() DROP TABLE a", "CREATE PROCEDURE: "),
            ("drop database shop", "DROP DATABASE: shop.*"),
            ("CREATE USER u IDENTIFIED BY 'secret'", "CREATE USER: "),
            ("GRANT ALL ON TABLE a TO u", "GRANT: "),
            ("DROP", "DROP: "),
        ] {
            let Statement { kind, tables } = Statement::parse(text.as_bytes(), "d").unwrap();
            let tables: Vec<_> = tables.iter().map(|(schema, name)| format!("{schema}.{name}")).collect();
            assert_eq!(format!("{kind}: {}", tables.join(" ")), expected);
        }
        assert_eq!(Statement::parse(b"BEGIN", "d"), None);
    }
}
