//! Reads a table's definition, and corrects what `SHOW CREATE TABLE` prints inexactly.

use mysql_async::Row;
use xenon_mysql::literal::identifier;
use xenon_plan::SqlError;

use super::connection::{Connection, bytes, strings};

const CONSTRAINT: &[u8] = b"  CONSTRAINT `";

/// One line of `SHOW FULL COLUMNS`.
pub(super) struct ColumnInfo {
    /// The quoted name.
    pub(super) name: String,
    /// The type without its length and attributes.
    pub(super) data_type: String,
    pub(super) full_type: String,
    /// Empty unless the column holds text.
    pub(super) collation: String,
    pub(super) default: String,
    pub(super) extra: String,
}

impl ColumnInfo {
    pub(super) fn is_virtual(&self) -> bool {
        self.extra.contains("VIRTUAL GENERATED")
    }

    pub(super) fn is_stored_generated(&self) -> bool {
        self.extra.contains("STORED GENERATED")
    }

    /// The server prints six digits of a FLOAT, and may print `?` for a four-byte character.
    fn may_misprint_default(&self) -> bool {
        match self.data_type.as_str() {
            _ if self.extra.contains("DEFAULT_GENERATED") => false,
            "float" => self.default.parse::<f32>().is_ok(),
            "char" | "varchar" => self.default.contains('?') && !self.default.contains('('),
            _ => false,
        }
    }
}

/// The place of a table's rows.
pub(super) enum RowSource {
    Own,
    /// The members of a MERGE table, which are all in its schema.
    SameSchema,
    /// Tables of another schema or server.
    Elsewhere,
}

pub(super) struct Definition {
    /// The `CREATE TABLE` statement.
    pub(super) sql: Vec<u8>,
    pub(super) columns: Vec<ColumnInfo>,
}

impl Definition {
    pub(super) async fn read(connection: &mut Connection, table: &str) -> Result<Self, SqlError> {
        let mut all = Self::read_all(connection, &[table]).await?;
        all.pop().ok_or_else(|| SqlError::decode(&connection.what, "a result is missing"))
    }

    /// Reads several definitions in few round trips.
    pub(super) async fn read_all(
        connection: &mut Connection,
        tables: &[&str],
    ) -> Result<Vec<Self>, SqlError> {
        let show = |table| [format!("SHOW CREATE TABLE {table}"), format!("SHOW FULL COLUMNS FROM {table}")];
        let statements: Vec<_> = tables.iter().flat_map(show).collect();
        let results = connection.all(&statements).await?;
        Ok(results.as_chunks().0.iter().map(|[created, columns]| Self::of(created, columns)).collect())
    }

    fn of(created: &[Row], columns: &[Row]) -> Self {
        let column = |row| {
            let [name, full_type, collation, _, _, default, extra] = strings(row);
            let data_type = full_type.split(['(', ' ']).next().unwrap_or_default().to_owned();
            ColumnInfo { name: identifier(&name), data_type, full_type, collation, default, extra }
        };
        Self { sql: Self::statement(created), columns: columns.iter().map(column).collect() }
    }

    /// Returns the statement in the result of `SHOW CREATE TABLE`.
    pub(super) fn statement(shown: &[Row]) -> Vec<u8> {
        without_archive_counter(shown.first().and_then(|row| bytes(row, 1)).unwrap_or_default())
    }

    /// Returns the `ALTER TABLE` clauses that set the defaults which the statement misprints.
    pub(super) async fn exact_defaults(
        &self,
        connection: &mut Connection,
        table: &str,
    ) -> Result<Vec<String>, SqlError> {
        let mut clauses = Vec::new();
        for ColumnInfo { name, data_type, default, .. } in
            self.columns.iter().filter(|it| it.may_misprint_default())
        {
            let is_float = data_type == "float";
            let value =
                if is_float { format!("DEFAULT({name}) * 1e0") } else { format!("HEX(DEFAULT({name}))") };
            // The derived table has one row even if the table has none, and its column keeps the default.
            let sql =
                format!("SELECT {value} FROM (SELECT {name}, COUNT(*) FROM {table} WHERE FALSE) AS one");
            let [exact] = strings(&connection.row(sql).await?);
            let as_float = |text: &str| text.parse::<f64>().ok().map(|number| (number as f32).to_bits());
            if !is_float && !exact.is_empty() {
                clauses.push(format!("ALTER COLUMN {name} SET DEFAULT X'{exact}'"));
            } else if as_float(&exact).is_some_and(|bits| Some(bits) != as_float(default)) {
                clauses.push(format!("ALTER COLUMN {name} SET DEFAULT '{exact}'"));
            }
        }
        Ok(clauses)
    }

    /// Returns the statement's text after `GENERATED ALWAYS AS` in the line of a generated column.
    pub(super) fn generation(&self, column: &ColumnInfo) -> Option<&[u8]> {
        const KEYWORDS: &[u8] = b" GENERATED ALWAYS AS ";
        let start = format!("  {} ", column.name);
        let line = self.lines().find_map(|line| line.strip_prefix(start.as_bytes()))?;
        line.get(find(line, KEYWORDS)? + KEYWORDS.len()..)
    }

    /// Returns whether the server stamps the column when it writes a row of a system-versioned table.
    pub(super) fn is_period(&self, column: &ColumnInfo) -> bool {
        self.generation(column).is_some_and(|rest| rest.starts_with(b"ROW "))
    }

    pub(super) fn lines(&self) -> impl Iterator<Item = &[u8]> {
        self.sql.split(|byte| *byte == b'\n')
    }

    pub(super) fn row_source(&self) -> RowSource {
        let options = self.lines().find_map(|line| line.strip_prefix(b") ENGINE=")).unwrap_or_default();
        let engine = options.split(|byte| *byte == b' ').next().unwrap_or_default().to_ascii_uppercase();
        match engine.as_slice() {
            b"MRG_MYISAM" if find(options, b"`.`").is_none() => RowSource::SameSchema,
            b"MRG_MYISAM" | b"FEDERATED" | b"SPIDER" | b"CONNECT" => RowSource::Elsewhere,
            _ => RowSource::Own,
        }
    }

    /// Returns the parenthesized conditions of the checks that a loaded row must pass.
    pub(super) fn enforced_checks(&self) -> impl Iterator<Item = &[u8]> {
        self.lines().filter_map(|line| {
            let rest = constraint(line)?.strip_prefix(b" CHECK ")?;
            let condition = parenthesized(rest)?;
            find(&rest[condition.len()..], b"NOT ENFORCED").is_none().then_some(condition)
        })
    }

    pub(super) fn has_primary_key(&self) -> bool {
        self.lines().any(|line| line.starts_with(b"  PRIMARY KEY "))
    }

    pub(super) fn has_full_text_index(&self) -> bool {
        self.lines().any(|line| line.starts_with(b"  FULLTEXT KEY "))
    }

    pub(super) fn has_foreign_key(&self) -> bool {
        self.lines().any(|line| foreign_key(line).is_some())
    }

    /// Returns the statement for another quoted name.
    pub(super) fn renamed(&self, name: &str) -> Vec<u8> {
        let start = self.sql.iter().position(|byte| *byte == b'`').unwrap_or(0);
        let (head, rest) = self.sql.split_at(start);
        [head, name.as_bytes(), after_identifier(rest)].concat()
    }

    /// Removes the foreign keys and the names of the checks. The names are unique within a database, and a foreign key
    /// of a second table would restrict the parent's rows.
    pub(super) fn detach_constraints(&mut self) {
        self.remove_foreign_keys(|_| true);
        let without_name = |line| match constraint(line) {
            Some(rest) => [b" ", rest].concat(),
            None => line.to_vec(),
        };
        self.sql = self.lines().map(without_name).collect::<Vec<_>>().join(&b'\n');
    }

    /// Removes the foreign keys whose parent is in another database, and returns their number. In a copy of the table,
    /// they would restrict the live parent's rows, and cascade its changes into the copy.
    pub(super) fn detach_from_other_schemas(&mut self) -> usize {
        self.remove_foreign_keys(has_qualified_parent)
    }

    /// `is_removed` gets the text after `FOREIGN KEY`.
    fn remove_foreign_keys(&mut self, is_removed: impl Fn(&[u8]) -> bool) -> usize {
        let mut lines: Vec<Vec<u8>> = Vec::new();
        let mut removed = 0;
        for line in self.lines() {
            if !foreign_key(line).is_some_and(&is_removed) {
                lines.push(line.to_vec());
                continue;
            }
            removed += 1;
            if !line.ends_with(b",")
                && let Some(previous) = lines.last_mut()
            {
                previous.pop_if(|byte| *byte == b',');
            }
        }
        self.sql = lines.join(&b'\n');
        removed
    }
}

/// Returns the text after the name, if the line defines a named constraint.
fn constraint(line: &[u8]) -> Option<&[u8]> {
    line.starts_with(CONSTRAINT).then(|| after_identifier(&line[CONSTRAINT.len() - 1..]))
}

/// Returns the text after `FOREIGN KEY`, if the line defines one.
fn foreign_key(line: &[u8]) -> Option<&[u8]> {
    constraint(line)?.strip_prefix(b" FOREIGN KEY ")
}

/// The server names the parent's database only if it is not the table's own.
fn has_qualified_parent(key: &[u8]) -> bool {
    let Some(columns) = parenthesized(key) else { return false };
    let parent = key[columns.len()..].strip_prefix(b" REFERENCES ");
    parent.is_some_and(|parent| after_identifier(parent).starts_with(b"."))
}

pub(super) fn find(text: &[u8], part: &[u8]) -> Option<usize> {
    text.windows(part.len()).position(|window| window == part)
}

/// Skips the quoted identifier at the start of `text`.
fn after_identifier(mut text: &[u8]) -> &[u8] {
    // A doubled backtick reads like two adjacent identifiers.
    while let [b'`', rest @ ..] = text {
        text = rest.iter().position(|byte| *byte == b'`').map_or(&[], |end| &rest[end + 1..]);
    }
    text
}

/// Returns the parenthesized expression at the start of `text`.
pub(super) fn parenthesized(text: &[u8]) -> Option<&[u8]> {
    let mut depth = 0_u32;
    let mut quote = None;
    let mut bytes = text.iter().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match (quote, *byte) {
            (Some(b'\''), b'\\') => _ = bytes.next(),
            (Some(open), byte) if byte == open => quote = None,
            (None, b'\'' | b'`') => quote = Some(*byte),
            (None, b'(') => depth += 1,
            (None, b')') if depth == 1 => return text.get(..=at),
            (None, b')') => depth = depth.checked_sub(1)?,
            _ => {}
        }
    }
    None
}

/// Removes the AUTO_INCREMENT counter from the definition of an ARCHIVE table, which rejects rows below its counter.
fn without_archive_counter(definition: &[u8]) -> Vec<u8> {
    const ENGINE: &[u8] = b"\n) ENGINE=ARCHIVE";
    let stripped = find(definition, ENGINE).and_then(|at| {
        let (head, options) = definition.split_at(at + ENGINE.len());
        let rest = options.strip_prefix(b" AUTO_INCREMENT=")?.iter().skip_while(|byte| byte.is_ascii_digit());
        Some(head.iter().chain(rest).copied().collect())
    });
    stripped.unwrap_or_else(|| definition.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_table_gets_no_foreign_keys_and_no_constraint_names() {
        let sql = "CREATE TABLE `a``b` (\n  `p` int,\n  CONSTRAINT `c``` CHECK (`p` > 0),\n  \
                   CONSTRAINT `f` FOREIGN KEY (`p`) REFERENCES `q` (`id`)\n) ENGINE=InnoDB";
        let mut definition = Definition { sql: sql.into(), columns: Vec::new() };
        definition.detach_constraints();
        let renamed = String::from_utf8(definition.renamed("`new`")).unwrap();
        assert_eq!(renamed, "CREATE TABLE `new` (\n  `p` int,\n  CHECK (`p` > 0)\n) ENGINE=InnoDB");
    }

    #[test]
    fn a_copy_keeps_only_the_foreign_keys_within_its_database() {
        let kept = "CREATE TABLE `t` (\n  `p` int,\n  CONSTRAINT `own` FOREIGN KEY (`p`) REFERENCES `q``.``r` (`id`)";
        let sql = format!(
            "{kept},\n  CONSTRAINT `a` FOREIGN KEY (`) REFERENCES `) REFERENCES `s`.`q` (`id`),\n  \
             CONSTRAINT `b` FOREIGN KEY (`p`, `r`) REFERENCES `s```.`q` (`id`, `r`) ON DELETE CASCADE\n) ENGINE=InnoDB"
        );
        let mut definition = Definition { sql: sql.into(), columns: Vec::new() };
        assert_eq!(definition.detach_from_other_schemas(), 2);
        assert_eq!(String::from_utf8(definition.sql).unwrap(), format!("{kept}\n) ENGINE=InnoDB"));
    }

    #[test]
    fn an_expression_ends_at_its_own_parenthesis() {
        let expression = r"(f(`a)`,')\'',''')'))";
        let line = format!("{expression} STORED COMMENT ')'");
        assert_eq!(parenthesized(line.as_bytes()), Some(expression.as_bytes()));
    }
}
