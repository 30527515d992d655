//! Lists committing sessions. If repeated checks find the same sessions, the server is stalled.

use std::time::Duration;

use xenon_dialect::Dialect;
use xenon_plan::{Committing, SqlError};

use crate::MysqlClient;
use crate::link::text;

const WHAT: &str = "looking for commits under way";

/// Selects sessions that commit or wait for a global read lock. Reading this table takes no lock that a stalled server
/// could hold. Commits that wait for a replica or for commit order have other states.
const COMMITTING: &str = "SELECT PROCESSLIST_ID, PROCESSLIST_STATE = 'waiting for handler commit' \
     FROM performance_schema.threads \
     WHERE PROCESSLIST_STATE IN ('waiting for handler commit', 'Waiting for global read lock', 'Waiting for commit lock')";

/// On MariaDB, a session queued behind a semi-sync wait also has the state `Commit`.
const COMMITTING_MARIADB: &str = "SELECT ID, STATE = 'Commit' FROM information_schema.PROCESSLIST \
     WHERE COMMAND <> 'Sleep' AND STATE IN ('Commit', 'Waiting for backup lock')";

impl MysqlClient {
    /// Lists the committing sessions. MySQL needs performance_schema for this.
    pub async fn committing_sessions(&self, deadline: Duration) -> Result<Committing, SqlError> {
        let statement =
            |dialect: &Dialect| if dialect.is_mariadb() { COMMITTING_MARIADB } else { COMMITTING }.to_owned();
        let sets = self.query_in_dialect(WHAT, statement, deadline).await?;
        let rows = sets.into_iter().next().unwrap_or_default();
        let commits = |row: &&mysql_async::Row| text(row, 1).as_deref() == Some("1");
        Ok(Committing {
            sessions: rows.iter().filter(commits).filter_map(|row| text(row, 0)?.parse().ok()).collect(),
            locked_out: !rows.iter().all(|row| commits(&row)),
        })
    }
}
