//! Wakes a server that has missed its shutdown signal.

use std::time::Duration;

use tokio::time::sleep;
use xenon_plan::SqlError;

use crate::MysqlClient;
use crate::link::{Purpose, until};

/// Pauses before the connections; the first one is enough unless the server is very slow to hear the signal.
const WAKE_INTERVALS: [Duration; 4] =
    [Duration::from_millis(10), Duration::from_millis(100), Duration::from_secs(1), Duration::from_secs(5)];
const WAKE_TIMEOUT: Duration = Duration::from_secs(1);

impl MysqlClient {
    /// Sends SIGTERM to this server's process, and wakes the server so that it shuts down.
    pub fn terminate(&self, mysqld: &xenon_mysqld::Mysqld) -> std::io::Result<()> {
        mysqld.terminate().map(|()| self.wake_to_stop())
    }

    /// Connects repeatedly until the server stops listening. mysqld checks its shutdown flag and then waits for a
    /// connection, so a signal in between takes effect only with the next connection.
    pub(crate) fn wake_to_stop(&self) {
        let mysql_client = self.clone();
        tokio::spawn(async move {
            for pause in WAKE_INTERVALS {
                sleep(pause).await;
                let outcome = mysql_client.open(Purpose::Reading, until(WAKE_TIMEOUT)).await;
                if matches!(outcome, Err(SqlError::Unreachable { .. })) {
                    return;
                }
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MysqlClientOptions;

    #[tokio::test]
    async fn connects_until_server_stops_listening() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let options = MysqlClientOptions {
            host: "127.0.0.1".to_owned(),
            port: listener.local_addr().unwrap().port(),
            socket: None,
            user: "root".to_owned(),
            password: "".into(),
            connect_deadline: WAKE_TIMEOUT,
        };
        MysqlClient::new(options).wake_to_stop();
        let mut held = Vec::new();
        for _ in 0..2 {
            let accepted = tokio::time::timeout(Duration::from_secs(30), listener.accept()).await;
            // The listener sends no greeting, like a server that is still asleep.
            held.push(accepted.expect("somebody connects").unwrap());
        }
    }
}
