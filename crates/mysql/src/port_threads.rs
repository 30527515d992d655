//! Ends the threads that a lost client port has left on the server.

use std::collections::BTreeSet;
use std::time::Duration;

use xenon_plan::SqlError;

use crate::MysqlClient;
use crate::link::{Purpose, text, until};
use crate::process_list::{kill, sessions};

impl MysqlClient {
    /// Kills those of the threads that still exist, and returns their number. A commit that waits for an acknowledgement
    /// keeps waiting (D2).
    ///
    /// Nothing is killed if the server has started within `age`, the time since the oldest of the IDs was known to be
    /// valid. A restarted server gives the same IDs to other sessions.
    pub async fn end_port_threads(
        &self,
        threads: &BTreeSet<u32>,
        age: Duration,
        deadline: Duration,
    ) -> Result<usize, SqlError> {
        let what = "ending the sessions of a lost client port";
        let until = until(deadline);
        let mut link = self.open(Purpose::Reading, until).await?;
        let sets = link.query(what, "SHOW GLOBAL STATUS LIKE 'Uptime'", until).await?;
        let uptime_s: Option<u64> = sets.iter().flatten().find_map(|row| text(row, 1)?.parse().ok());
        let mut killed = 0;
        if uptime_s.is_some_and(|uptime_s| uptime_s >= age.as_secs()) {
            let is_mariadb = link.dialect().is_mariadb();
            for session in sessions(&mut link, what, until).await? {
                if threads.contains(&session.id) && session.may_have_client(is_mariadb) {
                    killed += usize::from(kill(&mut link, session.id, what, until).await?);
                }
            }
        }
        link.quit(until).await;
        Ok(killed)
    }
}
