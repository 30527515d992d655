//! Reads the settings of an import's servers that their variables do not show.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;
use xenon_mysqld::MARIADB_OFFLINE_PREFIX;
use xenon_plan::SqlError;
use xenon_plan::import::ImportFacts;
use xenon_plan::import::settings::zone_samples;

use crate::MysqlClient;
use crate::link::{Link, Purpose, Rows, text, until};

const WHAT: &str = "reading the server's settings";
/// `ER_NO_SUCH_TABLE`.
const NO_SUCH_TABLE: u16 = 1146;
const CHOSEN: &str =
    "SELECT LOWER(VARIABLE_NAME) FROM performance_schema.variables_info WHERE VARIABLE_SOURCE <> 'COMPILED'";
/// MariaDB reports no origin for some options of its file.
const CHOSEN_MARIADB: &str = "SELECT LOWER(VARIABLE_NAME) FROM information_schema.SYSTEM_VARIABLES \
     WHERE GLOBAL_VALUE_ORIGIN <> 'AUTO' AND (GLOBAL_VALUE_ORIGIN <> 'COMPILE-TIME' OR GLOBAL_VALUE <> DEFAULT_VALUE)";
const RDS_RETENTION: &str = "SELECT value FROM mysql.rds_configuration WHERE name = 'binlog retention hours'";

/// Gives the isolation level the name of its option, and removes the agent's part of `init_connect`.
pub(super) fn comparable(mut variables: BTreeMap<String, String>) -> BTreeMap<String, String> {
    if let Some(level) = variables.remove("tx_isolation") {
        variables.insert("transaction_isolation".to_owned(), level);
    }
    if let Some(statements) = variables.get_mut("init_connect") {
        *statements = statements.trim_start_matches(MARIADB_OFFLINE_PREFIX).to_owned();
    }
    variables
}

impl MysqlClient {
    pub(super) async fn add_settings(
        &self,
        facts: &mut ImportFacts,
        deadline: Duration,
    ) -> Result<(), SqlError> {
        let until = until(deadline);
        // A new session has the current global time zone.
        let mut link = self.open(Purpose::Reading, until).await?;
        let sql = if facts.dialect.has_variable_origins() { CHOSEN_MARIADB } else { CHOSEN };
        let chosen: BTreeSet<_> = rows_if_table_exists(&mut link, sql, until)
            .await?
            .iter()
            .filter_map(|row| text(row, 0))
            .collect();
        facts.chosen = (!chosen.is_empty()).then_some(chosen);
        let zones =
            rows_if_table_exists(&mut link, "SELECT 1 FROM mysql.time_zone_name LIMIT 1", until).await?;
        facts.has_zone_tables = !zones.is_empty();
        facts.zone_offsets = zone_offsets(&mut link, until).await?;
        facts.rds_retention_hours = rds_retention_hours(&mut link, until).await?;
        Ok(())
    }
}

/// Returns `None` unless the server is on Amazon RDS.
pub(super) async fn rds_retention_hours(link: &mut Link, until: Instant) -> Result<Option<u64>, SqlError> {
    let retention = rows_if_table_exists(link, RDS_RETENTION, until).await?;
    Ok(retention.first().map(|row| text(row, 0).and_then(|it| it.parse().ok()).unwrap_or(0)))
}

async fn zone_offsets(link: &mut Link, until: Instant) -> Result<Vec<i32>, SqlError> {
    let offset = |time| format!("TIMESTAMPDIFF(SECOND, '1970-01-01', FROM_UNIXTIME({time})) - {time}");
    let sql = format!(
        "SELECT CONCAT_WS(',', {}) AS offsets",
        Vec::from_iter(zone_samples().map(offset)).join(", ")
    );
    let sets = link.query(WHAT, sql, until).await?;
    let list = sets.iter().flatten().find_map(|row| text(row, 0)).unwrap_or_default();
    list.split(',').map(|it| it.parse().map_err(|_| SqlError::decode(WHAT, "not an offset"))).collect()
}

async fn rows_if_table_exists(link: &mut Link, sql: &str, until: Instant) -> Result<Rows, SqlError> {
    match link.query(WHAT, sql, until).await {
        Err(error) if error.is_code(NO_SUCH_TABLE) => Ok(Rows::new()),
        sets => Ok(sets?.concat()),
    }
}
