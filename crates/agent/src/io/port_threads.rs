//! Ends the threads on this node's server whose client port is lost. `xenon_plan::port_leases` decides when.

use super::Context;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use xenon_api::{EventKind, ThreadReport};
use xenon_plan::port_leases::{PortLeases, TICK_MS};

const KILL_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct PortThreads {
    leases: watch::Sender<PortLeases>,
    began: Instant,
}

impl PortThreads {
    pub(super) fn new() -> PortThreads {
        PortThreads { leases: watch::Sender::default(), began: Instant::now() }
    }

    pub(super) fn on_report(&self, agent: String, report: ThreadReport) {
        let now_ms = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.leases.send_modify(|leases| {
            leases.on_report(report.port, agent, report.threads, report.is_complete, now_ms)
        });
    }
}

/// Runs for the agent's life.
pub(super) async fn end_expired(context: Arc<Context>) {
    let PortThreads { leases, began } = &context.port_threads;
    while leases.subscribe().wait_for(|leases| !leases.is_empty()).await.is_ok() {
        sleep(Duration::from_millis(TICK_MS)).await;
        let mut expired = Vec::new();
        leases.send_modify(|leases| expired = leases.on_tick());
        for (port, lease) in expired {
            let age = began.elapsed().saturating_sub(Duration::from_millis(lease.since_ms));
            match context.mysql_client.end_port_threads(&lease.threads, age, KILL_TIMEOUT).await {
                Ok(0) => {}
                Ok(count) => {
                    let text = format!(
                        "ended {count} session(s) that the client port of the {} has left behind: it is lost or was restarted",
                        lease.agent
                    );
                    context.events.push(EventKind::Mysqld, text);
                }
                // The server has refused, and would refuse again.
                Err(error) if error.code().is_some() => {
                    let text = format!("sessions of a lost client port may still hold locks: {error}");
                    context.events.push(EventKind::Warning, text);
                }
                Err(error) => {
                    tracing::debug!(%error, "the sessions of a lost client port are not ended yet");
                    continue;
                }
            }
            leases.send_modify(|leases| leases.end(port));
        }
    }
}
