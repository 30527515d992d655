//! Finds stored objects that run as an account which `read_only` does not stop.

use std::time::Duration;

use xenon_plan::{PrivilegedObject, SqlError};

use crate::MysqlClient;
use crate::link::text;

/// `USER_PRIVILEGES` does not list roles, so a definer counts as privileged unless it is listed without the privilege.
const PRIVILEGED_OBJECTS: &str = "SELECT kind, CONCAT(db, '.', name), definer FROM ( \
       SELECT LOWER(ROUTINE_TYPE) AS kind, ROUTINE_SCHEMA AS db, ROUTINE_NAME AS name, DEFINER AS definer \
         FROM information_schema.ROUTINES WHERE SECURITY_TYPE = 'DEFINER' \
       UNION ALL SELECT 'trigger', TRIGGER_SCHEMA, TRIGGER_NAME, DEFINER FROM information_schema.TRIGGERS \
       UNION ALL SELECT 'event', EVENT_SCHEMA, EVENT_NAME, DEFINER FROM information_schema.EVENTS \
       UNION ALL SELECT 'view', TABLE_SCHEMA, TABLE_NAME, DEFINER FROM information_schema.VIEWS \
         WHERE TABLE_SCHEMA NOT IN ('mysql', 'sys') AND SECURITY_TYPE = 'DEFINER') objects \
     WHERE db NOT IN ('mysql', 'sys') AND BINARY definer NOT IN ( \
       SELECT BINARY REPLACE(GRANTEE, CHAR(39 USING utf8), '') FROM information_schema.USER_PRIVILEGES GROUP BY 1 \
       HAVING SUM(PRIVILEGE_TYPE IN ({privileges})) = 0) \
     ORDER BY kind IN ('trigger', 'view'), db, name LIMIT 10000";

impl MysqlClient {
    /// Lists the privileged objects of a MariaDB server, routines and events first.
    ///
    /// # Errors
    /// As [`MysqlClient::observe`]. The server reads every table definition, so very many tables cause a timeout.
    pub async fn privileged_objects(&self, deadline: Duration) -> Result<Vec<PrivilegedObject>, SqlError> {
        let query = |dialect: &xenon_dialect::Dialect| {
            let privileges =
                if dialect.lets_super_write() { "'READ_ONLY ADMIN', 'SUPER'" } else { "'READ_ONLY ADMIN'" };
            PRIVILEGED_OBJECTS.replace("{privileges}", privileges)
        };
        let sets = self.query_once("listing the definers of stored objects", query, deadline).await?;
        let object =
            |row| Some(PrivilegedObject { kind: text(row, 0)?, name: text(row, 1)?, definer: text(row, 2)? });
        Ok(sets.iter().flatten().filter_map(object).collect())
    }
}
