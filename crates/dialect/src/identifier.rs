//! Names as SQL identifiers.

/// Quotes the name of a schema, table, column or other object. Backticks work in every `sql_mode`.
pub fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}
