//! Checks that a logical copy of a server would be complete.

use std::time::Duration;

use xenon_mysql::MysqlClient;
use xenon_mysql::link::{Purpose, text, until};
use xenon_plan::SqlError;

use super::catalog::VIRTUAL_SCHEMAS;

/// Without some of these, the server hides objects instead of reporting an error.
const PRIVILEGES: [&str; 7] = ["SELECT", "RELOAD", "PROCESS", "LOCK TABLES", "SHOW VIEW", "EVENT", "TRIGGER"];

/// Returns the reason why this server cannot be copied logically, if there is one.
pub async fn logical_copy_obstacle(
    client: &MysqlClient,
    deadline: Duration,
) -> Result<Option<String>, SqlError> {
    let until = until(deadline);
    let mut link = client.open(Purpose::Reading, until).await?;
    // The scratch server has only the built-in engines.
    let engines = if link.dialect().has_aria() { "'Aria'" } else { "'ARCHIVE', 'BLACKHOLE'" };
    let sql = format!(
        "SHOW GRANTS; SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME) FROM information_schema.TABLES \
         WHERE TABLE_SCHEMA NOT IN {VIRTUAL_SCHEMAS} AND (TABLE_TYPE = 'SYSTEM VERSIONED' \
         OR ENGINE NOT IN ('InnoDB', 'MyISAM', 'MRG_MYISAM', 'MEMORY', 'CSV', {engines})) LIMIT 20"
    );
    let sets = link.query("checking whether a logical copy is possible", sql, until).await?;
    let [grants, tables]: [Vec<String>; 2] =
        [0, 1].map(|index| sets.get(index).into_iter().flatten().filter_map(|row| text(row, 0)).collect());
    if !can_read_everything(&grants) {
        return Ok(Some(format!("mysql.admin needs {} on all schemas", PRIVILEGES.join(", "))));
    }
    Ok((!tables.is_empty()).then(|| {
        format!("these tables are system-versioned or use a plugin's engine: {}", tables.join(", "))
    }))
}

fn can_read_everything(grants: &[String]) -> bool {
    let global = grants.iter().filter_map(|grant| grant.strip_prefix("GRANT ")?.split_once(" ON *.* TO "));
    let held: Vec<_> = global.flat_map(|(list, _)| list.split(',').map(str::trim)).collect();
    let has_all = held.contains(&"ALL PRIVILEGES") || PRIVILEGES.iter().all(|needed| held.contains(needed));
    has_all && !grants.iter().any(|grant| grant.starts_with("REVOKE "))
}
