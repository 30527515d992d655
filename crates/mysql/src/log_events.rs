//! Lists binary log and relay log events through the server, which can decrypt them.

use std::time::Duration;

use mysql_async::Row;
use tokio::runtime::Handle;
use xenon_binlog::{ListedEvent, LogKind};
use xenon_mysqld::EventLister;
use xenon_plan::SqlError;

use crate::MysqlClient;
use crate::link::{Purpose, text, until};
use crate::literal::quoted;

const WHAT: &str = "listing the events of an encrypted log";
const PAGE_TIMEOUT: Duration = Duration::from_secs(30);

impl MysqlClient {
    /// Returns a lister that connects on first use. Call the lister on a blocking thread of the runtime.
    pub fn event_lister(&self) -> EventLister {
        let (client, mut link) = (self.clone(), None);
        Box::new(move |log, file, from, count| {
            let log = if log == LogKind::Binlog { "BINLOG" } else { "RELAYLOG" };
            let sql = format!("SHOW {log} EVENTS IN {} FROM {from} LIMIT {count}", quoted(file));
            Handle::current().block_on(async {
                let until = until(PAGE_TIMEOUT);
                let link = match &mut link {
                    Some(link) => link,
                    none => none.insert(client.open(Purpose::Reading, until).await?),
                };
                let events: Option<_> =
                    link.query(WHAT, sql, until).await?.iter().flatten().map(listed_event).collect();
                events.ok_or_else(|| SqlError::decode(WHAT, "a row has an unexpected format"))
            })
        })
    }
}

/// Decodes a row of `SHOW BINLOG EVENTS`.
pub(crate) fn listed_event(row: &Row) -> Option<ListedEvent> {
    Some(ListedEvent {
        start: text(row, 1)?.parse().ok()?,
        kind: text(row, 2)?,
        server_id: text(row, 3)?.parse().ok()?,
        end: text(row, 4)?.parse().ok()?,
        info: text(row, 5).unwrap_or_default(),
    })
}
