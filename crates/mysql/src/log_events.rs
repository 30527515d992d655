//! Lists binary log and relay log events through the server, which can decrypt them.

use std::time::Duration;

use mysql_async::Row;
use tokio::runtime::Handle;
use tokio::time::Instant;
use xenon_binlog::{ListedEvent, LogKind};
use xenon_mysqld::EventLister;
use xenon_plan::SqlError;

use crate::MysqlClient;
use crate::link::{Link, Purpose, text, until};
use crate::literal::quoted;

const WHAT: &str = "listing the events of an encrypted log";
const PAGE_TIMEOUT: Duration = Duration::from_secs(30);

impl MysqlClient {
    /// Returns a lister that connects on first use. Call the lister on a blocking thread of the runtime.
    pub fn event_lister(&self) -> EventLister {
        let (client, mut link) = (self.clone(), None);
        Box::new(move |log, file, from, count| {
            Handle::current().block_on(async {
                let until = until(PAGE_TIMEOUT);
                let link = match &mut link {
                    Some(link) => link,
                    none => none.insert(client.open(Purpose::Reading, until).await?),
                };
                link.events(WHAT, list_sql(log, file, from, count), until).await
            })
        })
    }
}

impl Link {
    /// Runs a statement from [`list_sql`].
    pub(crate) async fn events(
        &mut self,
        what: &str,
        sql: String,
        until: Instant,
    ) -> Result<Vec<ListedEvent>, SqlError> {
        let events: Option<_> =
            self.query(what, sql, until).await?.iter().flatten().map(listed_event).collect();
        events.ok_or_else(|| SqlError::decode(what, "a row has an unexpected format"))
    }
}

/// Returns the statement that lists at most `count` events, beginning at the offset `from`.
pub fn list_sql(log: LogKind, file: &str, from: u64, count: usize) -> String {
    let log = if log == LogKind::Binlog { "BINLOG" } else { "RELAYLOG" };
    format!("SHOW {log} EVENTS IN {} FROM {from} LIMIT {count}", quoted(file))
}

/// Decodes a row of a listing.
pub fn listed_event(row: &Row) -> Option<ListedEvent> {
    Some(ListedEvent {
        start: text(row, 1)?.parse().ok()?,
        kind: text(row, 2)?,
        server_id: text(row, 3)?.parse().ok()?,
        end: text(row, 4)?.parse().ok()?,
        info: text(row, 5).unwrap_or_default(),
    })
}
