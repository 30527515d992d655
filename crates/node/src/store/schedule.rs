//! Reads the members' statuses for [`xenon_plan::backup_schedule`].

use xenon_api::{Code, JobKind, JobState, NodeState, NodeStatus};
use xenon_plan::backup_schedule::{Fitness, Worker};

/// A replica with more lag is not caught up.
const LAG_MAX_S: u64 = 30;

/// Warnings about data that a backup would not notice, or about a disk that it would fill.
const UNFIT: &[Code] = &[
    Code::TablesDiffer,
    Code::UnloggedData,
    Code::ApplierHeld,
    Code::DiskFailing,
    Code::DataDirectoryLost,
    Code::RebuildNeeded,
    Code::RebuildBlocked,
];

/// Describes a member of the cluster that `leader` leads.
pub fn worker(status: &NodeStatus, leader: &NodeStatus) -> Worker {
    let job = status.job.as_ref();
    let is_fit = status.archive.is_some()
        && status.cluster == leader.cluster
        && status.mysql.alive
        && status.errant.is_empty()
        && status.possible_loss.is_none()
        && status.repair.is_none()
        && status.gives.is_none()
        && status.own_maintenance().is_none()
        && !status.warns_of(UNFIT);
    let is_caught_up = status.mysql.replication.as_ref().is_some_and(|it| {
        it.io_running
            && it.sql_running
            && it.left_out.is_empty()
            && it.seconds_behind.is_some_and(|s| s <= LAG_MAX_S)
    });
    let fitness = match status.state {
        NodeState::Idle if is_fit && is_caught_up => Fitness::IdleReplica,
        NodeState::Follower if is_fit && is_caught_up => Fitness::Replica,
        NodeState::Leader if is_fit && status.takes_writes() => Fitness::Primary,
        _ => Fitness::Unfit,
    };
    let backup = job.filter(|job| job.kind == JobKind::Backup);
    Worker {
        id: status.id.to_string(),
        fitness,
        backs_up: backup.is_some_and(|job| job.is_active()),
        clone_may_deadlock: status.mysql.clone_may_deadlock,
        runs_drill: status.runs_drill,
        backup_error: backup.filter(|job| job.state == JobState::Failed).map(|job| job.last_error.clone()),
        // A node that needs a rebuild cancels its own backup.
        backup_cancelled: fitness != Fitness::Unfit
            && backup.is_some_and(|job| job.state == JobState::Cancelled),
    }
}
