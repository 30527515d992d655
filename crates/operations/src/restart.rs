//! Restarts one server. A member is in maintenance meanwhile, so that it is not chosen as the primary and raises no alert.

use crate::agents::request_change;
use crate::{Agents, Answer, Failure, Outcome, Wait, diagnose, status};
use std::time::Duration;
use tokio::time::Instant;
use xenon_api::{Code, NodeStatus, Request};
use xenon_diagnosis::StopHazard;
use xenon_host::unix_ms;

/// The length of a node's maintenance, which the operation renews. That of a killed command ends by itself.
pub(crate) const MAINTENANCE: Duration = Duration::from_secs(20);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(8);
const OBSERVE_INTERVAL: Duration = Duration::from_millis(300);
/// An agent that misses this many polls is down. A single miss may only mean that it is busy.
const POLL_ATTEMPTS_MAX: u32 = 4;
/// The number of failed starts after which the operation aborts.
const STARTS_MAX: u64 = 3;

/// Restarts servers, one at a time.
pub(crate) struct Restarter<'a, A> {
    agents: &'a A,
    /// The timeout of each wait.
    limit: Duration,
    /// The node that is in maintenance for its restart, and the time of the last renewal.
    maintained: Option<(String, Instant)>,
}

impl<'a, A: Agents> Restarter<'a, A> {
    pub(crate) fn new(agents: &'a A, limit: Duration) -> Self {
        Self { agents, limit, maintained: None }
    }

    /// Returns when the new process answers. A member stays in maintenance until `end_maintenance`.
    pub(crate) async fn restart(&mut self, node: &str) -> Outcome {
        let before = status(self.agents, node).await?;
        if before.cluster.is_some() {
            if let Some(why) = commits_would_stall(&self.poll_cluster().await, node) {
                return Err(Failure::new(why));
            }
            self.begin_maintenance(node).await?;
        }
        let before = before.mysqld;
        request_change(self.agents, node, Request::MysqlRestart).await?;
        self.wait_for_start(node, before.pid, before.starts).await
    }

    /// Waits until a process other than `old_pid` answers. The agent had started mysqld `old_starts` times before.
    pub(crate) async fn wait_for_start(
        &mut self,
        node: &str,
        old_pid: Option<u32>,
        old_starts: u64,
    ) -> Outcome {
        let wait = self.wait();
        let mut obstacle = String::new();
        loop {
            self.next(&wait, &obstacle).await?;
            // The agent normally keeps running. If it restarts now, wait for it too.
            let Ok(status) = status(self.agents, node).await else {
                obstacle = format!("{node} does not answer");
                continue;
            };
            if status.mysql.alive && status.mysqld.pid.is_some() && status.mysqld.pid != old_pid {
                return Ok(());
            }
            let error = &status.mysqld.last_error;
            if status.mysqld.starts >= old_starts + STARTS_MAX && !status.mysql.alive {
                return Err(Failure::new(format!("mysqld of {node} does not come up: {error}")));
            }
            obstacle = format!("mysqld of {node} does not answer yet: {error}");
        }
    }

    /// Begins a wait for `next`.
    pub(crate) fn wait(&self) -> Wait {
        Wait::new(self.limit).every(OBSERVE_INTERVAL)
    }

    /// Waits for the next observation, and renews the maintenance.
    pub(crate) async fn next(&mut self, wait: &Wait, obstacle: &str) -> Outcome {
        let seconds = wait.limit().as_secs();
        wait.next(|| Failure::new(format!("{obstacle}; timed out after {seconds} s (--wait)"))).await?;
        if let Some((node, renewed)) = self.maintained.clone()
            && renewed.elapsed() >= RENEWAL_INTERVAL
        {
            // The next observation shows an agent that does not answer.
            let _ = self.begin_maintenance(&node).await;
        }
        Ok(())
    }

    /// Fetches all statuses, and hides the maintenance that this operation has begun.
    pub(crate) async fn poll_cluster(&self) -> Vec<Answer> {
        let wait = self.wait();
        let mut answers = self.agents.cluster().await;
        for _ in 1..POLL_ATTEMPTS_MAX {
            if answers.iter().all(|answer| answer.status.is_ok()) {
                break;
            }
            wait.pause().await;
            answers = self.agents.cluster().await;
        }
        let node = self.maintained.as_ref().map(|(node, _)| node);
        let maintained = answers.iter_mut().filter(|answer| node == Some(&answer.id));
        for status in maintained.filter_map(|answer| answer.status.as_deref_mut().ok()) {
            if status.unfit_code == Some(Code::Maintenance) {
                status.unfit = None;
                status.unfit_code = None;
            }
            status.maintenance.clear();
        }
        answers
    }

    /// Keeps the node from being chosen as the primary, and silences its warnings.
    pub(crate) async fn begin_maintenance(&mut self, node: &str) -> Outcome {
        let until_unix_ms = Some(maintenance_end_ms());
        self.maintained = Some((node.to_owned(), Instant::now()));
        request_change(self.agents, node, Request::Maintenance { until_unix_ms }).await
    }

    /// Ends the maintenance of the restarted node. Also called after an abort.
    pub(crate) async fn end_maintenance(&mut self) -> Outcome {
        let Some((node, _)) = self.maintained.take() else { return Ok(()) };
        request_change(self.agents, &node, Request::Maintenance { until_unix_ms: None }).await
    }
}

/// Returns the end of a maintenance that begins now.
fn maintenance_end_ms() -> u64 {
    unix_ms() + MAINTENANCE.as_secs() * 1000
}

/// Returns whether a node is in the short maintenance of a restart.
pub(crate) fn is_in_restart_window(status: &NodeStatus) -> bool {
    let soon = unix_ms()..=maintenance_end_ms();
    status.own_maintenance().is_some_and(|window| soon.contains(&window.until_unix_ms))
}

/// Returns the reason if commits would stall while this replica is down.
pub(crate) fn commits_would_stall(answers: &[Answer], node: &str) -> Option<String> {
    let hazard = diagnose(node, answers).stop_hazard(node)?;
    matches!(hazard, StopHazard::Stalls { .. }).then(|| hazard.to_string())
}
