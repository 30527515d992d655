//! Lifts MySQL's rules for new tables, so that a table which predates them is created again as it was.
//!
//! Only a rule that is in force is lifted, because the variables come and go with the series, and some need a privilege.

use xenon_mysql::literal::quoted;
use xenon_plan::SqlError;

use super::connection::{Connection, strings};
use super::definition::Definition;
use super::script::Script;
use crate::CopyError;

/// These reject a table without a primary key, or add a column to it.
const FOR_PRIMARY_KEYS: [&str; 2] = ["sql_require_primary_key", "sql_generate_invisible_primary_key"];
/// This rejects a foreign key whose parent has no unique key on its columns.
const FOR_FOREIGN_KEYS: &str = "restrict_fk_on_non_standard_key";

/// Lifts all rules in a session that loads a copy.
pub(super) async fn lift_all(connection: &mut Connection) -> Result<(), SqlError> {
    let names: Vec<String> = FOR_PRIMARY_KEYS.into_iter().chain([FOR_FOREIGN_KEYS]).map(quoted).collect();
    let in_force =
        format!("SHOW SESSION VARIABLES WHERE Variable_name IN ({}) AND Value = 'ON'", names.join(", "));
    for row in connection.rows(in_force).await? {
        let [name] = strings(&row);
        connection.run(format!("SET SESSION {name} = OFF")).await?;
    }
    Ok(())
}

/// Makes a script for MySQL 8.0 or later lift the rules that could apply to this table.
pub(super) fn lift_in_script(script: &mut Script<'_>, definition: &Definition) -> Result<(), CopyError> {
    let mut names = Vec::new();
    if !definition.has_primary_key() {
        names.extend(FOR_PRIMARY_KEYS);
    }
    if definition.has_foreign_key() {
        names.push(FOR_FOREIGN_KEYS);
    }
    for name in names {
        let is_off = format!(
            "NOT EXISTS (SELECT 1 FROM performance_schema.session_variables \
             WHERE VARIABLE_NAME = '{name}' AND VARIABLE_VALUE = 'ON')"
        );
        script.unless(&is_off, &format!("SET SESSION {name} = OFF"))?;
    }
    Ok(())
}
