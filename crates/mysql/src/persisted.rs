//! L5 for the starts that are not the agent's: persisted variables prevail, so they make the server start read-only.
//! MariaDB persists none, and its option file must say so.

use std::collections::BTreeMap;
use std::time::Duration;

use xenon_plan::{SqlError, ToPersist, startup_names, to_persist};

use crate::MysqlClient;
use crate::link::{Purpose, text, until};
use crate::literal::quoted;

const WHAT: &str = "persisting that the server starts read-only";

impl MysqlClient {
    /// `SET PERSIST_ONLY` for each variable without whose value a start by another program would open the server, make
    /// it replicate, or throw relay logs away. Changes nothing of the running server, writes nothing to the binlog,
    /// and works under `super_read_only`. Gives what was persisted by this.
    ///
    /// On a connection of its own, which a fence does not wait for: taking effect late does no harm.
    ///
    /// # Errors
    /// As [`MysqlClient::observe`]; error 3630 when the account may not persist variables.
    pub async fn persist_closed_start(&self, deadline: Duration) -> Result<Vec<ToPersist>, SqlError> {
        let until = until(deadline);
        let mut link = self.open(Purpose::Reading, until).await?;
        if !link.dialect().has_set_persist() {
            // Without SET PERSIST, the option file must have these settings. Doctor checks that.
            return Ok(Vec::new());
        }
        let names: Vec<String> = startup_names().map(quoted).collect();
        let sql = format!(
            "SELECT VARIABLE_NAME, p.VARIABLE_VALUE FROM performance_schema.global_variables \
             LEFT JOIN performance_schema.persisted_variables p USING (VARIABLE_NAME) WHERE VARIABLE_NAME IN ({})",
            names.join(", ")
        );
        let sets = link.ask(WHAT, sql, until).await?;
        let persisted: BTreeMap<String, Option<String>> = sets
            .first()
            .map(|rows| rows.iter().filter_map(|row| Some((text(row, 0)?, text(row, 1)))).collect())
            .unwrap_or_default();
        let missing = to_persist(&persisted);
        if !missing.is_empty() {
            let assignments: Vec<String> = missing
                .iter()
                .map(|found| format!("PERSIST_ONLY {} = {}", found.name, found.value))
                .collect();
            link.run(WHAT, format!("SET {}", assignments.join(", ")), until).await?;
        }
        Ok(missing)
    }
}
