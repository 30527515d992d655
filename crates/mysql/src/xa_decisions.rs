//! F2: reads a replica's `XA COMMIT` or `XA ROLLBACK`, and repeats it on the primary.

use std::time::Duration;

use xenon_binlog::LogKind;
use xenon_plan::SqlError;
use xenon_plan::xa::{Decision, LoggedDecision};

use crate::MysqlClient;
use crate::link::{Purpose, text, until};
use crate::literal::quoted;
use crate::log_events::{list_sql, listed_event};

impl MysqlClient {
    /// Returns the logged statement. The server also decrypts its log for that.
    pub async fn xa_statement(
        &self,
        logged: &LoggedDecision,
        deadline: Duration,
    ) -> Result<String, SqlError> {
        let what = "reading an XA decision";
        let sql = list_sql(LogKind::Binlog, &logged.file, logged.offset, 2);
        let rows = self.query_once(what, |_| sql, deadline).await?.concat();
        let events: Vec<_> = rows.iter().filter_map(listed_event).collect();
        match events.as_slice() {
            [gtid, query] if gtid.info.contains(&format!("'{}'", logged.gtid)) => Ok(query.info.clone()),
            _ => Err(SqlError::decode(what, "the binary log has another transaction there")),
        }
    }

    /// Commits the decision as `gtid`. Returns false, and writes nothing, unless the server is writable and has the branch.
    pub async fn decide_xa(
        &self,
        gtid: &str,
        decision: &Decision,
        deadline: Duration,
    ) -> Result<bool, SqlError> {
        let what = "repeating a replica's XA decision";
        let until = until(deadline);
        let mut link = self.open(Purpose::Changing, until).await?;
        let sets = link.query(what, "SELECT @@global.read_only; XA RECOVER", until).await?;
        let [read_only, prepared] = sets.as_slice() else {
            return Err(SqlError::decode(what, "a result is missing"));
        };
        let is_writable = read_only.first().and_then(|row| text(row, 0)).as_deref() == Some("0");
        let is_prepared =
            prepared.iter().filter_map(crate::client_activity::xid_of).any(|xid| xid == decision.xid);
        if !is_writable || !is_prepared {
            return Ok(false);
        }
        link.run(what, format!("SET SESSION gtid_next = {}; {decision}", quoted(gtid)), until).await?;
        link.quit(until).await;
        Ok(true)
    }
}
