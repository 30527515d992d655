//! Lists scheduled events, external replication channels and binlog readers, and enables events.

use std::time::Duration;

use mysql_async::Row;
use xenon_dialect::Dialect;
use xenon_plan::SqlError;
use xenon_plan::primary_tasks::{Channel, EVENTS_MAX, EventState, ScheduledEvent, ServerActivity};
use xenon_plan::readers::{LogSession, Reader};

use crate::MysqlClient;
use crate::idle_readers::is_idle_reader;
use crate::link::{Purpose, named, text, until};
use crate::literal::{identifier, quoted};
use crate::mariadb::log_readers;
use crate::mariadb::log_readers::LogReader;

const WHAT: &str = "reading scheduled events and channels";

const EVENTS: &str = "SELECT EVENT_SCHEMA, EVENT_NAME, DEFINER, CHARACTER_SET_CLIENT, COLLATION_CONNECTION, STATUS, \
     FLOOR(UNIX_TIMESTAMP(LAST_ALTERED)), UNIX_TIMESTAMP() FROM information_schema.EVENTS";
/// Channels, and readers of the binary log.
const OTHERS: &str = "SELECT CHANNEL_NAME, HOST, PORT, r.SERVICE_STATE = 'ON' AND a.SERVICE_STATE = 'ON' \
     FROM performance_schema.replication_connection_configuration \
     LEFT JOIN performance_schema.replication_connection_status r USING (CHANNEL_NAME) \
     LEFT JOIN performance_schema.replication_applier_status a USING (CHANNEL_NAME) \
     WHERE CHANNEL_NAME NOT IN ('', 'xenon_rescue') AND CHANNEL_NAME NOT LIKE 'group\\\\_replication%'; \
     SELECT DISTINCT t.PROCESSLIST_USER, t.PROCESSLIST_HOST, CONVERT(u.VARIABLE_VALUE USING utf8mb4) \
     FROM performance_schema.threads t LEFT JOIN performance_schema.user_variables_by_thread u \
     ON u.THREAD_ID = t.THREAD_ID AND u.VARIABLE_NAME IN ('replica_uuid', 'slave_uuid') \
     WHERE t.PROCESSLIST_COMMAND LIKE 'Binlog Dump%'";

impl MysqlClient {
    /// Lists the server's scheduled events, external channels and binlog readers.
    ///
    /// # Errors
    /// [`SqlError::Server`] where the account may not see it.
    pub async fn server_activity(&self, deadline: Duration) -> Result<ServerActivity, SqlError> {
        let mut is_mariadb = false;
        let statements = |dialect: &Dialect| {
            is_mariadb = dialect.is_mariadb();
            let others = match is_mariadb {
                true => format!("SHOW ALL SLAVES STATUS; {}", log_readers::READERS),
                false => format!("{OTHERS} AND NOT {} LIMIT 1000", is_idle_reader("t.PROCESSLIST_ID")),
            };
            let scheduler = self.paused_scheduler().query(dialect);
            format!("{EVENTS} LIMIT {EVENTS_MAX}; {scheduler}; {others}")
        };
        let sets = self.query_once(WHAT, statements, deadline).await?;
        let rows = |index: usize| sets.get(index).into_iter().flatten();
        let (channels, log_sessions) = match is_mariadb {
            true => {
                let readers = log_readers::readers(sets.get(3..).unwrap_or_default());
                (rows(2).filter_map(connection_of).collect(), readers.into_iter().map(session_of).collect())
            }
            false => (rows(2).filter_map(channel_of).collect(), rows(3).filter_map(log_session_of).collect()),
        };
        let stopped_channels = if is_mariadb {
            let is_stopped = |row: &&Row| {
                ["Slave_IO_Running", "Slave_SQL_Running"]
                    .iter()
                    .any(|thread| named(row, &[thread]).as_deref() != Some("Yes"))
            };
            rows(2).filter(is_stopped).filter_map(connection_of).collect()
        } else {
            rows(2).filter(|row| text(row, 3).as_deref() != Some("1")).filter_map(channel_of).collect()
        };
        let scheduler = if rows(1).any(|row| self.paused_scheduler().is_paused(row)) {
            "ON".to_owned()
        } else {
            rows(1).next().and_then(|row| text(row, 0)).unwrap_or_default().to_ascii_uppercase()
        };
        Ok(ServerActivity {
            stopped_channels,
            is_scheduler_left_paused: rows(1).any(|row| self.paused_scheduler().is_left_paused(row)),
            events: rows(0).filter_map(event_of).collect(),
            now_s: rows(0).find_map(|row| text(row, 7)?.parse().ok()).unwrap_or(0),
            scheduler,
            channels,
            log_sessions,
        })
    }

    /// Enables an event, preserving its definer and character set, which a plain `ALTER EVENT` would change. The server
    /// refuses an expired schedule or a forbidden definer.
    pub async fn enable_event(&self, event: &ScheduledEvent, deadline: Duration) -> Result<(), SqlError> {
        self.set_event_state(event, "ENABLE", deadline).await
    }

    /// Gives an event the state that replication gives it, in which a promotion can enable it.
    pub async fn disable_event_as_on_replica(
        &self,
        event: &ScheduledEvent,
        deadline: Duration,
    ) -> Result<(), SqlError> {
        self.set_event_state(event, "DISABLE ON SLAVE", deadline).await
    }

    /// Lists all scheduled events, however many there are.
    pub async fn all_events(&self, deadline: Duration) -> Result<Vec<ScheduledEvent>, SqlError> {
        let sets = self.query_once("listing scheduled events", |_| EVENTS.to_owned(), deadline).await?;
        Ok(sets.iter().flatten().filter_map(event_of).collect())
    }

    async fn set_event_state(
        &self,
        event: &ScheduledEvent,
        state: &str,
        deadline: Duration,
    ) -> Result<(), SqlError> {
        let what = "altering a scheduled event";
        let (user, host) = event.definer.rsplit_once('@').unwrap_or((&event.definer, "%"));
        let (charset, collation) = &event.charset;
        let session = format!(
            "SET character_set_client = {}, collation_connection = {}",
            quoted(charset),
            quoted(collation)
        );
        let alter = format!(
            "ALTER DEFINER = {}@{} EVENT {}.{} {state}",
            quoted(user),
            quoted(host),
            identifier(&event.schema),
            identifier(&event.name)
        );
        let until = until(deadline);
        // Use a separate connection, so that fencing never waits for this statement's acknowledgement.
        let mut link = self.open(Purpose::Reading, until).await?;
        link.run(what, session, until).await?;
        link.run(what, alter, until).await
    }

    /// Sets `event_scheduler`.
    pub async fn set_event_scheduler(&self, on: bool, deadline: Duration) -> Result<(), SqlError> {
        self.paused_scheduler().clear();
        let sql = format!("SET GLOBAL event_scheduler = {}", if on { "ON" } else { "OFF" });
        self.query_once("setting event_scheduler", |_| sql, deadline).await.map(drop)
    }
}

fn event_of(row: &Row) -> Option<ScheduledEvent> {
    let state = match text(row, 5)?.as_str() {
        "ENABLED" => EventState::Enabled,
        "DISABLED" => EventState::Disabled,
        // SLAVESIDE_DISABLED or REPLICA_SIDE_DISABLED.
        _ => EventState::ReplicaSide,
    };
    Some(ScheduledEvent {
        schema: text(row, 0)?,
        name: text(row, 1)?,
        definer: text(row, 2)?,
        charset: (text(row, 3)?, text(row, 4)?),
        state,
        altered_s: text(row, 6).and_then(|seconds| seconds.parse().ok()).unwrap_or(0),
    })
}

fn channel_of(row: &Row) -> Option<Channel> {
    Some(Channel { name: text(row, 0)?, source: format!("{}:{}", text(row, 1)?, text(row, 2)?) })
}

/// A row of `SHOW ALL SLAVES STATUS`.
fn connection_of(row: &Row) -> Option<Channel> {
    let name =
        named(row, &["Connection_name"]).filter(|name| !["", "xenon_rescue"].contains(&name.as_str()))?;
    let source = format!("{}:{}", named(row, &["Master_Host"])?, named(row, &["Master_Port"])?);
    Some(Channel { name, source })
}

fn session_of(reader: LogReader) -> LogSession {
    let LogReader { user, host, server_uuid, .. } = reader;
    LogSession { reader: Reader { user, host }, server_uuid }
}

fn log_session_of(row: &Row) -> Option<LogSession> {
    let reader = Reader { user: text(row, 0)?, host: text(row, 1).unwrap_or_default() };
    Some(LogSession { reader, server_uuid: text(row, 2).and_then(|uuid| uuid.parse().ok()) })
}
