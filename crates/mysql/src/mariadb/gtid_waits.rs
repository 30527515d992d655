//! Keeps clients in `MASTER_GTID_WAIT()` from blocking a change of `gtid_slave_pos`.
//!
//! `SET GLOBAL gtid_slave_pos` waits for such a client, cannot be killed, and blocks `SHOW SLAVE STATUS` (seen on 10.11
//! and 11.8). The client in turn waits for replication, which is stopped until the position is set.

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use xenon_plan::SqlError;

use crate::MysqlClient;
use crate::link::{Link, Purpose, text};
use crate::process_list::kill;

const INTERRUPTING: &str = "disconnecting clients in MASTER_GTID_WAIT()";
const WAITING_SESSIONS: &str =
    "SELECT ID FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting in MASTER_GTID_WAIT%'";
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Runs statements that set `gtid_slave_pos`, and disconnects the waiting clients.
pub(crate) async fn run_interrupting_waits(
    link: &mut Link,
    what: &str,
    sql: String,
    until: Instant,
) -> Result<(), SqlError> {
    let client = link.client.upgrade().ok_or_else(|| SqlError::lost(what, "the client is closed"))?;
    interrupt_waits(link, until).await?;
    tokio::select! {
        result = link.run(what, sql, until) => result,
        never = Box::pin(keep_interrupting(&client, until)) => match never {},
    }
}

/// Interrupts the waits that begin after the first check, such as those of clients that retry at once.
async fn keep_interrupting(client: &MysqlClient, until: Instant) -> Infallible {
    loop {
        sleep(POLL_INTERVAL).await;
        let attempt = async {
            let mut link = client.open_unqueued(Purpose::Reading, until).await?;
            interrupt_waits(&mut link, until).await
        };
        if let Err(error) = attempt.await {
            tracing::debug!(%error, "cannot interrupt MASTER_GTID_WAIT()");
        }
    }
}

async fn interrupt_waits(link: &mut Link, until: Instant) -> Result<(), SqlError> {
    let sets = link.query(INTERRUPTING, WAITING_SESSIONS, until).await?;
    let ids: Vec<u32> = sets.iter().flatten().filter_map(|row| text(row, 0)?.parse().ok()).collect();
    if !ids.is_empty() {
        tracing::info!(
            sessions = ids.len(),
            "{INTERRUPTING}, which blocks a change of the replication position"
        );
    }
    for id in ids {
        // After KILL QUERY, `DO MASTER_GTID_WAIT()` would succeed, and its client would read stale rows.
        kill(link, id, INTERRUPTING, until).await?;
    }
    Ok(())
}
