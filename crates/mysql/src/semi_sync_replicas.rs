//! Lists and disconnects semi-sync replicas. MySQL's status only counts them, so their binlog dump threads identify them.

use std::time::Duration;

use xenon_dialect::Dialect;
use xenon_gtid::GtidSet;
use xenon_plan::{AcknowledgingList, AcknowledgingReplica, SqlError};

use crate::MysqlClient;
use crate::link::{Rows, text};
use crate::mariadb::log_readers;
use crate::mariadb::log_readers::LogReader;

const WHAT: &str = "listing the semi-sync replicas";

/// Always returns a row with `gtid_owned`. A connecting replica sets both user variables, also under their old names.
const LIST: &str = "SELECT DISTINCT o.owned, r.id, r.uuid, r.host FROM (SELECT @@global.gtid_owned AS owned) o LEFT JOIN (\
     SELECT t.PROCESSLIST_ID AS id, CONVERT(u.VARIABLE_VALUE USING utf8mb4) AS uuid, t.PROCESSLIST_HOST AS host \
     FROM performance_schema.threads t \
     JOIN performance_schema.user_variables_by_thread v ON v.THREAD_ID = t.THREAD_ID \
     JOIN performance_schema.user_variables_by_thread u ON u.THREAD_ID = t.THREAD_ID \
     WHERE t.PROCESSLIST_COMMAND LIKE 'Binlog Dump%' AND v.VARIABLE_VALUE = '1' \
     AND v.VARIABLE_NAME IN ('rpl_semi_sync_replica', 'rpl_semi_sync_slave') \
     AND u.VARIABLE_NAME IN ('replica_uuid', 'slave_uuid') LIMIT 1000) r ON TRUE";

impl MysqlClient {
    /// Lists the semi-sync replicas and the GTIDs of the commits in progress. MySQL needs performance_schema for this.
    pub async fn acknowledging_replicas(&self, deadline: Duration) -> Result<AcknowledgingList, SqlError> {
        let mut is_mariadb = false;
        let statements = |dialect: &Dialect| {
            is_mariadb = dialect.is_mariadb();
            if is_mariadb { log_readers::READERS } else { LIST }.to_owned()
        };
        let sets = self.query_in_dialect(WHAT, statements, deadline).await?;
        if is_mariadb {
            return Ok(registered(&sets));
        }
        let rows = sets.into_iter().next().unwrap_or_default();
        let owned = rows.first().and_then(|row| text(row, 0)).unwrap_or_default();
        let replica = |row: &mysql_async::Row| {
            Some(AcknowledgingReplica {
                session: text(row, 1)?.parse().ok()?,
                server_uuid: text(row, 2)?.parse().ok()?,
                host: text(row, 3).unwrap_or_default(),
            })
        };
        Ok(AcknowledgingList {
            now_ms: 0,
            replicas: rows.iter().filter_map(replica).collect(),
            under_way: under_way(&owned)?,
        })
    }

    /// MariaDB: kills the binlog dump threads that serve `user` at a host and port for which `is_lost` holds.
    ///
    /// The server would otherwise end such a thread when the replica reconnects. It then blocks all new connections until
    /// one of its semi-sync sockets has an event, which on an idle primary can take many minutes (seen on 10.11.19).
    /// `KILL` shuts the socket down, which is such an event.
    pub async fn disconnect_lost_replicas(
        &self,
        user: &str,
        is_lost: impl Fn(&str, u16) -> bool,
        deadline: Duration,
    ) -> Result<(), SqlError> {
        let what = "closing the connection to a lost replica";
        let list =
            |dialect: &Dialect| if dialect.is_mariadb() { log_readers::READERS } else { "DO 0" }.to_owned();
        for reader in log_readers::readers(&self.query_in_dialect(what, list, deadline).await?) {
            if reader.user == user && reader.port.is_some_and(|port| is_lost(&reader.host, port)) {
                tracing::info!(host = reader.host, "{what}");
                self.query(what, &format!("KILL CONNECTION {}", reader.session), deadline).await?;
            }
        }
        Ok(())
    }
}

/// Lists all registered replicas, because MariaDB shows neither which ones use semi-sync nor the commits in progress.
fn registered(sets: &[Rows]) -> AcknowledgingList {
    let replica = |reader: LogReader| {
        let server_uuid = reader.server_uuid?;
        Some(AcknowledgingReplica { session: reader.session, server_uuid, host: reader.host })
    };
    let replicas = log_readers::readers(sets).into_iter().filter_map(replica).collect();
    AcknowledgingList { now_ms: 0, replicas, under_way: GtidSet::new() }
}

/// Parses `gtid_owned`, which has a thread ID after each number: `UUID:69#16:70#17`.
pub(crate) fn under_way(owned: &str) -> Result<GtidSet, SqlError> {
    let mut parts = owned.split('#');
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        plain.push_str(part.trim_start_matches(|c: char| c.is_ascii_digit()));
    }
    plain.parse().map_err(|_| SqlError::decode(WHAT, format!("gtid_owned is '{owned}'")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_under_way_are_read_without_their_threads() {
        let one = "ac343947-fcbd-11f1-a827-02fc00000001";
        let other = "bc343947-fcbd-11f1-a827-02fc00000001";
        for (owned, expected) in [
            (String::new(), String::new()),
            (format!("{one}:69#16"), format!("{one}:69")),
            (format!("{one}:69#16:70#17,\n{other}:1#4"), format!("{one}:69-70,{other}:1")),
        ] {
            assert_eq!(under_way(&owned).expect(&owned), expected.parse().expect("a set"));
        }
        assert!(under_way("nonsense#1").is_err());
    }
}
