//! Detects a shutdown early through an idle session.

use xenon_plan::SqlError;

use crate::MysqlClient;
use crate::link::{Purpose, until};
use std::time::Duration;

/// Tools such as mydumper and pt-kill react to statements that run for seconds. The client library cannot watch a connection
/// without a statement, so the session repeats a short one.
const SLEEP: &str = "DO SLEEP(0.9)";
/// A hung server is for the probes to detect, and needs no new session every few seconds.
const SLEEP_TIMEOUT: Duration = Duration::from_secs(3600);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

impl MysqlClient {
    /// Sleeps in a session until the server closes it, which a shutdown does long before the process exits. Returns
    /// whether the session was opened, and the error. Only probes detect a silent network.
    pub async fn hold_session(&self) -> (bool, SqlError) {
        let mut link = match self.open(Purpose::Reading, until(CONNECT_TIMEOUT)).await {
            Ok(link) => link,
            Err(error) => return (false, error),
        };
        // The sleeps must stay out of the slow query log.
        let mut statement = "SET SESSION long_query_time = 86400";
        loop {
            if let Err(error) = link.run("holding a session", statement, until(SLEEP_TIMEOUT)).await {
                return (true, error);
            }
            statement = SLEEP;
        }
    }
}
