//! Detects a shutdown early through an idle session.

use xenon_plan::SqlError;

use crate::MysqlClient;
use crate::link::{Purpose, until};
use std::time::Duration;

const SLEEP_S: u64 = 3600;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

impl MysqlClient {
    /// Sleeps in a session until the server closes it, which a shutdown does long before the process exits. Returns
    /// whether the session was opened, and the error. Only probes detect a silent network.
    pub async fn hold_session(&self) -> (bool, SqlError) {
        let mut link = match self.open(Purpose::Reading, until(CONNECT_TIMEOUT)).await {
            Ok(link) => link,
            Err(error) => return (false, error),
        };
        loop {
            let deadline = Duration::from_secs(SLEEP_S + 60);
            let slept = link.run("holding a session", format!("DO SLEEP({SLEEP_S})"), until(deadline)).await;
            if let Err(error) = slept {
                return (true, error);
            }
            // A killed SLEEP returns without an error, so check with another statement.
            if let Err(error) = link.run("holding a session", "DO 1", until(CONNECT_TIMEOUT)).await {
                return (true, error);
            }
        }
    }
}
