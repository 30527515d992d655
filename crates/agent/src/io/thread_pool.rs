//! Unblocks a MariaDB thread pool when a probe or an observation suggests that waiting commits have filled it.

use std::pin::pin;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use xenon_mysql::{MysqlClient, ThreadPool};
use xenon_mysqld::{Defaults, MysqldOptions};
use xenon_plan::observation::ServerState;

/// A probe that takes this long may be queued behind clients.
const SLOW_PROBE: Duration = Duration::from_millis(100);
const RESTORE_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Requests checks of the thread pool. The task that runs them ends with the last clone.
#[derive(Clone)]
pub(super) struct ThreadPoolWatch(mpsc::Sender<()>);

impl ThreadPoolWatch {
    pub(super) fn spawn(mysql_client: MysqlClient) -> Self {
        let (sender, requests) = mpsc::channel(1);
        tokio::spawn(serve(ThreadPool::new(mysql_client), requests));
        Self(sender)
    }

    /// Runs a probe, and requests a check if it is slow.
    pub(super) async fn time_probe(&self, probe: impl Future<Output = ()>) {
        let mut probe = pin!(probe);
        if timeout(SLOW_PROBE, &mut probe).await.is_err() {
            self.request_check();
            probe.await;
        }
    }

    /// Requests a check if commits wait without a replica. Its thread group may be full although the probe's is not.
    pub(super) fn on_observed(&self, state: &ServerState) {
        if state.semi_sync_source.is_some_and(|source| source.waiting_sessions > 0 && source.clients == 0) {
            self.request_check();
        }
    }

    fn request_check(&self) {
        // A full channel means that a check is already due.
        let _ = self.0.try_send(());
    }
}

async fn serve(mut pool: ThreadPool, mut requests: mpsc::Receiver<()>) {
    loop {
        if pool.needs_restoring() {
            sleep(RESTORE_RETRY_INTERVAL).await;
        } else if requests.recv().await.is_none() {
            return;
        }
        if let Err(error) = pool.unblock().await {
            // The probes report a server that is down or hangs.
            tracing::debug!(%error, "the thread pool was not unblocked");
        }
    }
}

/// Reads `extra_port` from the option files in the background. A server whose pool is already full cannot be asked for it.
pub(crate) fn find_configured_bypass(mysql_client: MysqlClient, options: MysqldOptions) {
    tokio::task::spawn_blocking(move || {
        if let Some(port) = configured_bypass(&options) {
            mysql_client.assume_pool_bypass(port);
        }
    });
}

fn configured_bypass(options: &MysqldOptions) -> Option<u16> {
    let defaults = Defaults::of(options).ok()?;
    let has_pool = defaults.value("thread_handling")?.eq_ignore_ascii_case("pool-of-threads");
    let port: u16 = defaults.value("extra_port")?.parse().ok()?;
    (has_pool && port > 0).then_some(port)
}
