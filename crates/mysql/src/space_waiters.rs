//! Wakes replication threads that still sleep after a full disk has free space again.

use std::time::Duration;

use xenon_plan::SqlError;

use crate::MysqlClient;
use crate::link::{Purpose, text, until};
use crate::process_list::kill;

const WHAT: &str = "waking replication threads that found no disk space";

/// Selects the sleeping receivers, appliers and workers. `SHOW REPLICA STATUS` would block behind such a receiver.
///
/// A worker that sleeps in a binlog write has another state, and resumes within a minute. It must not be killed,
/// because the write would fail and abort the server (`binlog_error_action`, seen on 9.7.4).
const SPACE_WAITERS: &str = "SELECT PROCESSLIST_ID FROM performance_schema.threads \
     WHERE PROCESSLIST_STATE = 'Waiting for disk space' AND NAME REGEXP '^thread/sql/(replica|slave)_(io|sql|worker)$' \
     LIMIT 1000";

/// On MariaDB, an applier in a binlog write has the same state, so only receivers are selected.
const SPACE_WAITERS_MARIADB: &str = "SELECT ID FROM information_schema.PROCESSLIST \
     WHERE COMMAND = 'Slave_IO' AND STATE = 'Waiting for someone to free space' LIMIT 1000";

impl MysqlClient {
    /// Kills the replication threads that wait for disk space, and returns their number. They would otherwise sleep for
    /// a minute and block `STOP REPLICA`. A killed thread completes its write and exits, and can be restarted.
    ///
    /// Call this only when space is free again, or the write fails.
    pub async fn wake_space_waiters(&self, deadline: Duration) -> Result<usize, SqlError> {
        let until = until(deadline);
        let mut link = self.open(Purpose::Changing, until).await?;
        let statement = if link.dialect().is_mariadb() { SPACE_WAITERS_MARIADB } else { SPACE_WAITERS };
        let sets = link.query(WHAT, statement, until).await?;
        let rows = sets.into_iter().next().unwrap_or_default();
        let mut woken = 0;
        for id in rows.iter().filter_map(|row| text(row, 0)?.parse().ok()) {
            woken += usize::from(kill(&mut link, id, WHAT, until).await?);
        }
        Ok(woken)
    }
}
