//! `xenon --stop-mysqld`: shuts down the server that a stopped agent has left running, as the host goes down.

use crate::boot::mysql_client;
use crate::io::process;
use crate::storage::record::{Store, StoreError};
use anyhow::{bail, ensure};
use std::time::Duration;
use xenon_config::Config;
use xenon_mysql::{MysqlClient, Mysqld, ReadOnlyOutcome, SqlError};

const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for running statements and commits to finish on a server that is still the primary.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Flushing a large buffer pool takes minutes. The unit's `TimeoutStopSec` is the limit that operators adjust.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(6 * 3600);

pub(crate) async fn run(config: &Config) -> anyhow::Result<()> {
    if config.raft.witness || config.mysql.monitor_disabled {
        tracing::info!("the agent does not start mysqld on this node, so it does not stop it");
        return Ok(());
    }
    // The lock also keeps a new agent from restarting mysqld meanwhile. A damaged record must not prevent the shutdown.
    let store = Store::open(&config.raft.meta_datadir);
    if matches!(store, Err(StoreError::Locked { .. })) {
        bail!(
            "the agent is running and would restart mysqld; stop the agent first, or run: xenoncli mysql shutdown"
        );
    }
    let client = mysql_client(config);
    let Some(mysqld) = Mysqld::find(&process::options(config), &client, QUERY_TIMEOUT).await else {
        tracing::info!("mysqld is not running");
        return Ok(());
    };
    let pid = mysqld.pid();
    match drain_commits(&client).await {
        Ok(()) => {
            tracing::info!("shutting down mysqld (process {pid})");
            mysqld.terminate(&client)?;
        }
        Err(why) => {
            tracing::warn!(
                "killing mysqld (process {pid}), because a shutdown could acknowledge unreplicated commits: {why}"
            );
            mysqld.kill()?;
        }
    }
    tokio::time::timeout(SHUTDOWN_TIMEOUT, mysqld.wait_exit()).await??;
    tracing::info!("mysqld has stopped");
    Ok(())
}

/// D2: a shutdown reports success for commits that wait for a replica, so there must be none, and no new ones.
async fn drain_commits(client: &MysqlClient) -> anyhow::Result<()> {
    let source = match client.observe(QUERY_TIMEOUT).await {
        // The server is still starting, or is shutting down already.
        Err(SqlError::Unreachable { .. }) => return Ok(()),
        observed => observed?.semi_sync_source,
    };
    if source.is_some_and(|source| source.enabled) {
        let closed = client.control(QUERY_TIMEOUT).await?.set_read_only(CLOSE_TIMEOUT).await?;
        ensure!(closed == ReadOnlyOutcome::Done, "writes did not finish within {CLOSE_TIMEOUT:?}");
        let source = client.observe(QUERY_TIMEOUT).await?.semi_sync_source;
        ensure!(source.is_none_or(|source| source.waiting_sessions == 0), "commits wait for a replica");
    }
    Ok(())
}
