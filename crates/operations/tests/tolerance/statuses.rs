//! The statuses from which a resize plans.

use crate::world::{Node, World};
use xenon_api::{MemberStatus, NodeState, NodeStatus, ReplicationStatus};
use xenon_election::{Standing, State};

const TEMPLATE: &str = r#"{"id":"n0","state":"FOLLOWER","view_id":0,"epoch_id":0,"cluster":null,"leader":null,"members":[],
    "mysqld":{"running":true,"pid":77,"monitor":true,"last_error":"","starts":1},
    "mysql":{"alive":true,"writable":false,"address":"","version":"8.4.2","server_uuid":null,"executed":"","marker":0,
    "binlog_file":"","binlog_position":0,"replication":null,"semi_sync_source":null,"semi_sync_replica":null,"last_error":""},
    "backup":{"state":"NONE","last_error":""},"counters":{"idle_count":0,"leader_promotes":0,"leader_degrades":0,
    "leader_gets_heartbeats":0,"leader_gets_votes":0,"candidate_promotes":0,"candidate_degrades":0},"unfit":null,"errant":"",
    "doing":[],"troubles":[],"last_promotion":null,"config_path":"","version":"","pid":1,"uptime_s":1,"state_uptime_s":1}"#;

impl World {
    /// Returns the statuses of the living nodes. A replica always looks connected, as it does in a status from just
    /// before a switchover, so the leader alone has to wait for a slow one.
    pub(crate) fn statuses(&self) -> Vec<NodeStatus> {
        let mut template: NodeStatus = serde_json::from_str(TEMPLATE).unwrap();
        if self.kind.is_mariadb {
            template.mysql.version = "10.11.19-MariaDB".to_owned();
        }
        self.nodes.iter().filter(|node| !node.is_dead).map(|node| status(node, template.clone())).collect()
    }
}

fn status(node: &Node, mut status: NodeStatus) -> NodeStatus {
    let core = &node.core;
    status.id = core.id().clone();
    status.leader = core.leader().cloned();
    status.view_id = core.record().term;
    status.cluster = core.cluster();
    status.mysql.alive = !node.wish.witness;
    status.mysql.writable = node.is_writable;
    let Some(config) = core.config() else { return status };
    status.epoch_id = config.id.version;
    status.members = config.members.iter().map(|(id, member)| MemberStatus::of(id, member)).collect();
    if core.state() == State::Leader {
        status.state = NodeState::Leader;
    } else if !node.wish.witness {
        let replication =
            ReplicationStatus { io_running: true, sql_running: true, ..ReplicationStatus::default() };
        status.mysql.replication = Some(replication);
        status.mysql.semi_sync_replica = Some(config.standing(core.id()) == Some(Standing::Voter));
    }
    status
}
