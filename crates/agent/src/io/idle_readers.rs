//! D2: keeps the idle readers that the node has asked for, and replaces those that end.

use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;
use xenon_mysql::MysqlClient;
use xenon_plan::{IdleReaders, SqlError};

/// An idle MySQL 5.7 takes a second to admit each reader.
const HOLD_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Starts the task. It follows the latest value of the returned channel.
pub(super) fn spawn(mysql_client: MysqlClient) -> watch::Sender<IdleReaders> {
    let (sender, orders) = watch::channel(IdleReaders::default());
    tokio::spawn(hold(mysql_client, orders));
    sender
}

async fn hold(mysql_client: MysqlClient, mut orders: watch::Receiver<IdleReaders>) {
    let mut is_done = true;
    let mut has_warned = false;
    loop {
        tokio::select! {
            changed = orders.changed() => if changed.is_err() { return },
            () = mysql_client.idle_reader_lost(), if is_done => {}
            () = sleep(RETRY_INTERVAL), if !is_done => {}
        }
        let wanted = orders.borrow_and_update().clone();
        match Box::pin(mysql_client.hold_idle_readers(&wanted, HOLD_TIMEOUT)).await {
            Ok(is_in_file) => {
                is_done = is_in_file;
                has_warned = false;
            }
            // The connections are closed, so the server ends their threads at its next commit.
            Err(_) if wanted.count == 0 => is_done = true,
            // The probes report a server that is down or hangs.
            Err(SqlError::Unreachable { .. } | SqlError::Lost { .. } | SqlError::Timeout { .. }) => {
                is_done = false;
            }
            Err(error) => {
                if !has_warned {
                    tracing::warn!(%error, "a shutdown of mysqld could acknowledge waiting commits; retrying");
                }
                is_done = false;
                has_warned = true;
            }
        }
    }
}
