//! Finds the commits that the cluster has lost: in the local binary log, and in kept directories.

use super::Context;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use xenon_api::KeptDirectory;
use xenon_backup::Layout;
use xenon_mysqld::{DiskLimits, count_lost_commits, quarantined_commits};
use xenon_node::{Input, LossAction, LossEvent};
use xenon_plan::HostError;

/// The deadline is shorter than the caller's.
const COUNT_LIMITS: DiskLimits = DiskLimits { bytes_max: 16 << 30, deadline: Duration::from_secs(16) };
/// The status lists this many directories of each kind, the newest first.
const KEPT_MAX: usize = 10;

pub(super) async fn run(context: Arc<Context>, action: LossAction) {
    let event = match action {
        LossAction::Count { paths, known, expected } => {
            let server = Some(context.mysql_client.event_lister());
            let counted = count_lost_commits(&paths, &known, &expected, COUNT_LIMITS, server).await;
            LossEvent::Counted(counted.map_err(HostError::of))
        }
        LossAction::FindKept { data_dir } => {
            let context = Arc::clone(&context);
            list_kept(move || find_kept(&context, data_dir)).await
        }
        LossAction::CheckKept(directories) => {
            let exists = |kept: &KeptDirectory| kept.path.try_exists().unwrap_or(true);
            list_kept(move || directories.into_iter().filter(exists).collect()).await
        }
    };
    context.report(Input::Loss(Box::new(event))).await;
}

/// The node waits for one list at a time, so a hung disk occupies one thread.
async fn list_kept(list: impl FnOnce() -> Vec<KeptDirectory> + Send + 'static) -> LossEvent {
    LossEvent::Kept(tokio::task::spawn_blocking(list).await.unwrap_or_default())
}

/// Blocking.
fn find_kept(context: &Context, data_dir: Option<PathBuf>) -> Vec<KeptDirectory> {
    if context.config.raft.witness {
        return Vec::new();
    }
    let quarantined = quarantined_commits(context.meta_dir()).take(KEPT_MAX);
    let mut all: Vec<_> =
        quarantined.map(|(path, commits)| KeptDirectory { path, commits: Some(commits) }).collect();
    // A data directory that cannot be found has findings of its own.
    if let Ok(layout) = Layout::of(&context.mysqld_options(data_dir)) {
        let old = layout.kept_directories().into_iter().take(KEPT_MAX);
        all.extend(old.map(|path| KeptDirectory { path, commits: None }));
    }
    all
}
