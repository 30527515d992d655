//! Writes a table's triggers to a dump. The import creates them while the table has its temporary name, so that no
//! application's write can bypass them.

use xenon_dialect::lexer::{Lexer, Syntax, Token};
use xenon_mysql::link::named;
use xenon_mysql::literal::{identifier, quoted};

use super::connection::{Connection, bytes, strings};
use super::script::Script;
use crate::CopyError;

/// Ends the definition of a trigger, which can contain semicolons.
const DELIMITER: &str = ";;;";

struct Trigger {
    name: String,
    sql_mode: String,
    charset: String,
    collation: String,
    /// The `CREATE TRIGGER` statement, in `charset`.
    sql: Vec<u8>,
}

impl Trigger {
    fn write(&self, sql: &[u8], script: &mut Script<'_>) -> Result<(), CopyError> {
        let before = format!(
            "SET sql_mode = {}, collation_connection = {}, character_set_client = {};\nDELIMITER {DELIMITER}\n",
            quoted(&self.sql_mode),
            quoted(&self.collation),
            quoted(&self.charset)
        );
        let after = format!("\n{DELIMITER}\nDELIMITER ;\n");
        script.write(&[before.as_bytes(), sql, after.as_bytes()])?;
        script.reset_session()
    }
}

/// The triggers of one table, in the order in which they fire.
#[derive(Default)]
pub(super) struct Triggers(Vec<Trigger>);

impl Triggers {
    pub(super) async fn read(connection: &mut Connection, table: &str) -> Result<Self, CopyError> {
        let list = format!("SELECT TRIGGER_NAME FROM {} ORDER BY ACTION_ORDER", triggers_of(table));
        let mut triggers = Vec::new();
        for [name] in connection.rows(list).await?.iter().map(strings) {
            let row = connection.row(format!("SHOW CREATE TRIGGER {}", identifier(&name))).await?;
            let setting = |variable| named(&row, &[variable]).unwrap_or_default();
            triggers.push(Trigger {
                name,
                sql_mode: setting("sql_mode"),
                charset: setting("character_set_client"),
                collation: setting("collation_connection"),
                sql: bytes(&row, 2).unwrap_or_default().to_vec(),
            });
        }
        Ok(Self(triggers))
    }

    /// Makes the import create the triggers on `temporary`, and go no further if one is missing.
    pub(super) fn create_on(&self, temporary: &str, script: &mut Script<'_>) -> Result<(), CopyError> {
        if self.0.is_empty() {
            return Ok(());
        }
        for trigger in &self.0 {
            let moved = with_table(&trigger.sql, &trigger.sql_mode, temporary);
            if moved.is_none() {
                script
                    .differences
                    .push(format!("the trigger {} must be created on {temporary}", trigger.name));
            }
            trigger.write(moved.as_ref().unwrap_or(&trigger.sql), script)?;
        }
        script.require(&format!("(SELECT COUNT(*) FROM {}) = {}", triggers_of(temporary), self.0.len()))
    }

    /// Without a data dictionary, `RENAME TABLE` writes the new name into each definition in UTF-8, whatever the
    /// definition's character set. Such triggers work, but could not be dumped again.
    pub(super) fn repair_after_rename(&self, table: &str, script: &mut Script<'_>) -> Result<(), CopyError> {
        if table.is_ascii() || self.0.iter().all(|trigger| trigger.charset.starts_with("utf8")) {
            return Ok(());
        }
        script.write_statement(format!("LOCK TABLES {} WRITE", identifier(table)).as_bytes())?;
        for trigger in &self.0 {
            script.write_statement(format!("DROP TRIGGER {}", identifier(&trigger.name)).as_bytes())?;
            trigger.write(&trigger.sql, script)?;
        }
        script.write_statement(b"UNLOCK TABLES")
    }
}

fn triggers_of(table: &str) -> String {
    format!(
        "information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = DATABASE() AND EVENT_OBJECT_TABLE = {}",
        quoted(table)
    )
}

/// Replaces the table in `CREATE TRIGGER … ON table FOR EACH ROW …`.
fn with_table(sql: &[u8], sql_mode: &str, table: &str) -> Option<Vec<u8>> {
    let syntax = Syntax { ansi_quotes: sql_mode.contains("ANSI_QUOTES"), ..Syntax::default() };
    let mut lexer = Lexer::new(sql, syntax);
    skip_to(&mut lexer, "ON")?;
    let head = sql.strip_suffix(lexer.rest)?;
    skip_to(&mut lexer, "FOR")?;
    Some([head, format!(" ON {table} ").as_bytes(), lexer.rest.trim_ascii_start()].concat())
}

/// Stops before a reserved word. After a dot, such a word is a name.
fn skip_to(lexer: &mut Lexer<'_>, keyword: &str) -> Option<()> {
    while !lexer.peek().is(keyword) {
        match lexer.next_token() {
            Token::End => return None,
            Token::Symbol(b'.') => _ = lexer.next_token(),
            _ => {}
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_only_the_table() {
        let body = "for each row INSERT INTO log SELECT 'ON t FOR' FROM t JOIN u ON TRUE";
        for (name, table) in [
            ("a", " ON t "),
            ("app.on", "\non app.for\n"),
            ("`x ON y` /* ON */", " ON`my app` . `a`` FOR b`"),
            (r#""a\""#, r#" ON /* FOR */ "größe\" "#),
        ] {
            let head = format!("CREATE DEFINER=`on`@`%` TRIGGER {name} AFTER INSERT");
            let moved = with_table(format!("{head}{table}{body}").as_bytes(), "ANSI_QUOTES", "new");
            assert_eq!(moved, Some(format!("{head} ON new {body}").into_bytes()), "{name}");
        }
        assert_eq!(with_table(b"CREATE TRIGGER a AFTER INSERT ON `t", "", "new"), None);
    }
}
