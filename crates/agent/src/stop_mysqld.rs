//! Shuts mysqld down without releasing a waiting commit, for `xenon --stop-mysqld` and `mysql.stop-with-agent`.

use crate::boot::mysql_client;
use crate::io::process;
use crate::storage::record::{Store, StoreError};
use anyhow::{bail, ensure};
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::Duration;
use xenon_config::Config;
use xenon_mysql::{MysqlClient, ReadOnlyOutcome};
use xenon_mysqld::{Mysqld, MysqldOptions};
use xenon_plan::SqlError;

const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
const CLOSE_IDLE_INTERVAL: Duration = Duration::from_millis(100);
const SOCKETS_INTERVAL: Duration = Duration::from_millis(100);
/// Time for running statements and commits to finish on a server that is still the primary.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Flushing a large buffer pool takes minutes. The unit's `TimeoutStopSec` is the limit that operators adjust.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(6 * 3600);

/// Shuts down the server that a stopped agent has left running, as the host goes down.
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
    shut_down(&process::options(config), &mysql_client(config, &crate::credentials::load(config))).await
}

/// Stops the server, and waits for it to exit. The caller must hold the lock on the agent's record.
pub(crate) async fn shut_down(options: &MysqldOptions, client: &MysqlClient) -> anyhow::Result<()> {
    let Some(mysqld) = Mysqld::find(options, client.observe(QUERY_TIMEOUT)).await else {
        tracing::info!("mysqld is not running");
        return Ok(());
    };
    let pid = mysqld.pid();
    let descriptors = PathBuf::from(format!("/proc/{pid}/fd"));
    tokio::time::timeout(SHUTDOWN_TIMEOUT, wait_for_sockets(&mysqld, &descriptors)).await?;
    if !mysqld.is_alive() {
        tracing::info!("mysqld has stopped");
        return Ok(());
    }
    match drain_commits(client, &descriptors).await {
        Ok(()) => {
            tracing::info!("shutting down mysqld (process {pid})");
            client.prepare_shutdown().await;
            client.terminate(&mysqld)?;
        }
        Err(why) => {
            tracing::warn!(
                "killing mysqld (process {pid}), because a shutdown could acknowledge unreplicated commits: {why}"
            );
            mysqld.kill()?;
        }
    }
    tokio::select! {
        exited = tokio::time::timeout(SHUTDOWN_TIMEOUT, mysqld.wait_exit()) => { exited??; }
        never = close_idle_connections(client) => match never {},
    }
    tracing::info!("mysqld has stopped");
    Ok(())
}

/// Waits while the server is starting or shutting down. MariaDB can hang for good if SIGTERM arrives during its start.
async fn wait_for_sockets(mysqld: &Mysqld, descriptors: &Path) {
    while mysqld.is_alive() && matches!(has_sockets(descriptors), Ok(false)) {
        tokio::time::sleep(SOCKETS_INTERVAL).await;
    }
}

/// MySQL waits up to ten seconds for idle connections to close. A query that still runs returns its connection later.
async fn close_idle_connections(client: &MysqlClient) -> Infallible {
    loop {
        client.close_idle();
        tokio::time::sleep(CLOSE_IDLE_INTERVAL).await;
    }
}

/// D2: a shutdown reports success for commits that wait for a replica, so there must be none, and no new ones.
async fn drain_commits(client: &MysqlClient, descriptors: &Path) -> anyhow::Result<()> {
    let source = match client.observe(QUERY_TIMEOUT).await {
        // A server without sockets is shutting down. Any other one may have clients that the agent cannot see.
        Err(SqlError::Unreachable { .. }) if matches!(has_sockets(descriptors), Ok(false)) => return Ok(()),
        observed => observed?.semi_sync_source,
    };
    if source.is_some_and(|source| source.enabled) {
        let mut control = client.control(QUERY_TIMEOUT).await?;
        let closed = control.set_read_only(CLOSE_TIMEOUT).await?;
        ensure!(closed == ReadOnlyOutcome::Done, "writes did not finish within {CLOSE_TIMEOUT:?}");
        // XA statements and some routines can still write under read_only.
        control.set_offline(true, QUERY_TIMEOUT).await?;
        if let Some(error) = control.kill_sessions(QUERY_TIMEOUT).await?.refused {
            bail!("a client session cannot be ended, and could still commit: {error}");
        }
        let source = client.observe(QUERY_TIMEOUT).await?.semi_sync_source;
        ensure!(source.is_none_or(|source| source.waiting_sessions == 0), "commits wait for a replica");
    }
    Ok(())
}

/// Searches a `/proc/PID/fd` directory. The standard streams do not count, because they can lead to the journal.
fn has_sockets(descriptors: &Path) -> std::io::Result<bool> {
    for entry in std::fs::read_dir(descriptors)? {
        let path = entry?.path();
        if ["0", "1", "2"].iter().any(|stream| path.ends_with(stream)) {
            continue;
        }
        match std::fs::read_link(path) {
            Ok(target) if target.to_string_lossy().starts_with("socket:") => return Ok(true),
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;
    use xenon_mysql::MysqlClientOptions;

    #[tokio::test]
    async fn an_unreachable_server_is_drained_only_if_it_has_no_sockets() {
        // A bound port without a listener refuses connections.
        let reserved = tokio::net::TcpSocket::new_v4().unwrap();
        reserved.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let descriptors = directory.path();
        let client = MysqlClient::new(MysqlClientOptions {
            host: "127.0.0.1".to_owned(),
            port: reserved.local_addr().unwrap().port(),
            socket: Some(descriptors.join("removed.sock")),
            user: "admin".to_owned(),
            password: "".into(),
            connect_deadline: QUERY_TIMEOUT,
        });
        symlink("socket:[10]", descriptors.join("2")).unwrap();
        symlink("ibdata1", descriptors.join("3")).unwrap();
        drain_commits(&client, descriptors).await.unwrap();
        assert!(drain_commits(&client, &descriptors.join("unreadable")).await.is_err());
        symlink("socket:[11]", descriptors.join("12")).unwrap();
        assert!(drain_commits(&client, descriptors).await.is_err());
    }
}
