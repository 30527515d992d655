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
        && shares_site(status.site.as_deref(), leader.site.as_deref())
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

/// Another site may have a store of its own, even under the same path. A backup there would lack the leader's archive.
fn shares_site(site: Option<&str>, of_leader: Option<&str>) -> bool {
    site.zip(of_leader).is_none_or(|(site, of_leader)| site == of_leader)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use xenon_api::{BackupStatus, Counters, MysqlStatus, MysqldStatus, ReplicationStatus};

    fn idle_node(site: Option<&str>) -> NodeStatus {
        let replication = ReplicationStatus {
            io_running: true,
            sql_running: true,
            seconds_behind: Some(0),
            ..Default::default()
        };
        let status = json!({
            "id": "n:1", "site": site, "state": "IDLE", "view_id": 1, "epoch_id": 1, "members": [], "archive": {},
            "mysqld": MysqldStatus::default(),
            "mysql": MysqlStatus { alive: true, replication: Some(replication), ..Default::default() },
            "backup": BackupStatus::default(), "counters": Counters::default(), "errant": "", "doing": [],
            "troubles": [], "config_path": "", "version": "", "pid": 1, "uptime_s": 1, "state_uptime_s": 1,
        });
        serde_json::from_value(status).unwrap()
    }

    #[test]
    fn scheduled_work_stays_in_the_site_of_the_leader() {
        let table = [
            (Some("west"), Some("east"), Fitness::Unfit),
            (Some("east"), Some("east"), Fitness::IdleReplica),
            (None, Some("east"), Fitness::IdleReplica),
            (None, None, Fitness::IdleReplica),
        ];
        for (site, of_leader, expected) in table {
            assert_eq!(worker(&idle_node(site), &idle_node(of_leader)).fitness, expected, "{site:?}");
        }
    }
}
