//! Lists committing sessions. If repeated checks find the same sessions, the server is stalled.

use std::time::Duration;

use xenon_dialect::Dialect;
use xenon_plan::{Committing, SqlError};

use crate::MysqlClient;
use crate::link::text;

const WHAT: &str = "looking for commits under way";

/// The table takes no lock that a wedged server could hold. A commit that waits for a replica has another state, and
/// so has an applier's that waits for the one before it. FLUSH TABLES WITH READ LOCK keeps statements and commits
/// waiting by locks of their own.
const COMMITTING: &str = "SELECT PROCESSLIST_ID, PROCESSLIST_STATE = 'waiting for handler commit' \
     FROM performance_schema.threads \
     WHERE PROCESSLIST_STATE IN ('waiting for handler commit', 'Waiting for global read lock', 'Waiting for commit lock')";

/// The same on MariaDB. A session that waits behind a commit that waits for a replica has the first state, too.
const COMMITTING_MARIADB: &str = "SELECT ID, STATE = 'Commit' FROM information_schema.PROCESSLIST \
     WHERE COMMAND <> 'Sleep' AND STATE IN ('Commit', 'Waiting for backup lock')";

impl MysqlClient {
    /// The sessions that are in the middle of a commit now, or wait before it.
    ///
    /// # Errors
    /// [`SqlError::Server`] on a server without performance schema: then nothing is known.
    pub async fn committing_sessions(&self, deadline: Duration) -> Result<Committing, SqlError> {
        let statement =
            |dialect: &Dialect| if dialect.is_mariadb() { COMMITTING_MARIADB } else { COMMITTING }.to_owned();
        let sets = self.ask_in_dialect(WHAT, statement, deadline).await?;
        let rows = sets.into_iter().next().unwrap_or_default();
        let commits = |row: &&mysql_async::Row| text(row, 1).as_deref() == Some("1");
        Ok(Committing {
            sessions: rows.iter().filter(commits).filter_map(|row| text(row, 0)?.parse().ok()).collect(),
            locked_out: !rows.iter().all(|row| commits(&row)),
        })
    }
}
