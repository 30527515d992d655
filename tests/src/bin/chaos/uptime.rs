//! Records when each server runs: from its first login until its process ends. A server that is merely slow still runs.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use xenon_testkit::{Account, LocalCluster, Node, Sql};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A period in which something holds for a node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Period {
    pub(crate) node: usize,
    pub(crate) from: Instant,
    pub(crate) until: Option<Instant>,
}

impl Period {
    pub(crate) fn covers(&self, node: usize, time: Instant) -> bool {
        self.node == node && self.from <= time && self.until.is_none_or(|until| time < until)
    }
}

pub(crate) struct Uptime {
    runs: Arc<Mutex<Vec<Period>>>,
    _watchers: JoinSet<()>,
}

impl Uptime {
    pub(crate) fn watch(cluster: &LocalCluster) -> Self {
        let runs = Arc::default();
        let watcher = |(index, node)| watch(index, node, cluster.accounts().admin, Arc::clone(&runs));
        let watchers = cluster.nodes().into_iter().enumerate().map(watcher).collect();
        Self { runs, _watchers: watchers }
    }

    /// Ends a server's run at once. Its watcher would notice the crash only after the fault's start.
    pub(crate) fn on_killed(&self, node: usize, at: Instant) {
        end_run(&self.runs, node, at);
    }

    pub(crate) fn runs(&self) -> Vec<Period> {
        self.runs.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

async fn watch(index: usize, node: Node, admin: Account, runs: Arc<Mutex<Vec<Period>>>) {
    loop {
        if Sql::connect(&node, &admin).await.is_ok()
            && let Some(process) = node.mysqld()
        {
            let run = Period { node: index, from: Instant::now(), until: None };
            runs.lock().unwrap_or_else(PoisonError::into_inner).push(run);
            while process.is_alive() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            end_run(&runs, index, Instant::now());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn end_run(runs: &Mutex<Vec<Period>>, node: usize, at: Instant) {
    let mut runs = runs.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(run) = runs.iter_mut().rfind(|run| run.node == node) {
        run.until.get_or_insert(at);
    }
}
