//! Every server's binary log ends a primary's history with the same GTID (12.50).
//!
//! MariaDB does not log a replicated transaction that changed nothing, such as a logged `ROLLBACK`. If that is a primary's
//! last one, only `gtid_slave_pos` has it, until the next primary's first transaction replaces it there. The members' sets
//! would then differ for good. The agent therefore logs a no-op with that GTID.

use tokio::time::Instant;
use xenon_gtid::mariadb::{Position, last_of_domains, last_term};
use xenon_plan::SqlError;

use super::NO_OP_PREFIX;
use super::observe::Applied;
use super::reset_binlog::disconnect_log_readers;
use crate::control::Control;
use crate::link::{Purpose, text};

const IS_WAITING: &str = "SELECT @@global.rpl_semi_sync_master_enabled";

impl Control {
    /// Logs the omitted GTIDs of a server that has applied everything, before it follows another source or leads.
    pub(crate) async fn mariadb_log_omitted(&mut self, what: &str, until: Instant) -> Result<(), SqlError> {
        let sets = self.link()?.query(what, format!("{}; {IS_WAITING}", Applied::SQL), until).await?;
        let applied = Applied::of(what, sets.first())?;
        let commits_wait = sets.get(1).and_then(|rows| text(rows.first()?, 0)).as_deref() != Some("0");
        // Before its first marker, a server may have applied real changes without `log_slave_updates`.
        let has_marker = last_term(&applied.logged).is_some_and(|term| term > 0);
        if commits_wait || !has_marker {
            return Ok(());
        }
        self.log_no_ops(what, &omitted(&applied), until).await
    }

    /// Logs the GTIDs that end a repair (C6), if the applier has skipped all their rows.
    pub(crate) async fn mariadb_log_skipped(&mut self, what: &str, until: Instant) -> Result<(), SqlError> {
        let applied = Applied::of(what, self.link()?.query(what, Applied::SQL, until).await?.first())?;
        self.log_no_ops(what, &omitted(&applied), until).await
    }

    async fn log_no_ops(&mut self, what: &str, gtids: &[Position], until: Instant) -> Result<(), SqlError> {
        if gtids.is_empty() {
            return Ok(());
        }
        // The session keeps the other server's id, so it is not used again.
        let mut link = self.mysql_client.open(Purpose::Changing, until).await?;
        // A connected replica would get the no-op although it has logged its own, and its applier would stop with error
        // 1950. After a reconnect, the server finds the replica's position in the log and sends only what follows.
        disconnect_log_readers(&mut link, None, what, until).await?;
        for Position { domain, server_id, number } in gtids {
            let gtid = format!("gtid_domain_id = {domain}, server_id = {server_id}, gtid_seq_no = {number}");
            link.run(what, format!("SET SESSION {gtid}; {NO_OP_PREFIX}omitted`"), until).await?;
        }
        Ok(())
    }
}

/// Returns the applied GTIDs that lie behind the end of their domains in the binary log.
fn omitted(applied: &Applied) -> Vec<Position> {
    let ends = last_of_domains(&applied.logged);
    let is_logged =
        |gtid: &Position| ends.iter().any(|end| end.domain == gtid.domain && end.number >= gtid.number);
    last_of_domains(&applied.from_source).into_iter().filter(|gtid| !is_logged(gtid)).collect()
}
