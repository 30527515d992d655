//! Derives the inputs for rebuild admission and donor selection from the other members' statuses.

use crate::CheckRequest;
use xenon_api::{Code, JobKind, JobPhase, JobStatus, NodeState, NodeStatus};
use xenon_diagnosis::{NotReady, server_reason};
use xenon_election::NodeId;
use xenon_gtid::GtidSet;
use xenon_plan::HostError;
use xenon_plan::rebuild::{Candidate, ClusterHealth};

/// A member, and its status, or why there is none.
pub(super) type Polled = (NodeId, Result<Box<NodeStatus>, HostError>);

/// Returns the member that claims leadership in the highest term.
pub(super) fn leader_of(polled: &[Polled]) -> Option<NodeId> {
    let statuses = polled.iter().filter_map(|(_, status)| status.as_deref().ok());
    xenon_diagnosis::leader(statuses).map(|leader| leader.id.clone())
}

fn active(status: &NodeStatus) -> Option<&JobStatus> {
    status.job.as_ref().filter(|job| job.is_active())
}

/// Returns the donor of a member whose rebuild makes others wait. A rebuild that itself waits for other nodes does not.
/// For a member that only catches up, the leader's lock decides if it has no vote or no primary is open.
fn donor_of<'a>(status: &'a NodeStatus, statuses: &[Polled]) -> Option<&'a NodeId> {
    let job = active(status).filter(|_| status.repair_blocked.is_none())?;
    let has_primary = statuses.iter().any(|(_, status)| status.as_ref().is_ok_and(|it| it.mysql.writable));
    let only_catches_up = job.phase == JobPhase::Follow
        && (!has_primary || matches!(status.state, NodeState::Idle | NodeState::Learner));
    let copies = job.kind == JobKind::Rebuild && job.phase != JobPhase::Check && !only_catches_up;
    job.donor.as_ref().filter(|_| copies)
}

/// Returns another member that is being rebuilt.
pub(super) fn being_rebuilt(statuses: &[Polled]) -> Option<&NodeId> {
    statuses.iter().find_map(|(id, status)| donor_of(status.as_ref().ok()?, statuses).map(|_| id))
}

fn is_far(request: &CheckRequest, member: &NodeStatus) -> bool {
    request.site.is_some() && member.site.is_some() && member.site != request.site
}

/// G6: returns a member of this node's site that has its new copy, and can soon be the donor.
pub(super) fn next_donor_in_site<'a>(request: &CheckRequest, statuses: &'a [Polled]) -> Option<&'a NodeId> {
    let catches_up = |status: &NodeStatus| {
        let job = active(status).filter(|_| status.repair_blocked.is_none());
        status.site == request.site
            && job.is_some_and(|job| job.kind == JobKind::Rebuild && job.phase == JobPhase::Follow)
    };
    statuses.iter().find(|(_, status)| status.as_deref().is_ok_and(catches_up)).map(|(id, _)| id)
}

/// Returns whether a member still receives, and has received all of `gtids`. It may be unable to apply them.
fn has_received(status: &NodeStatus, gtids: &GtidSet) -> bool {
    let receiving = status.mysql.replication.as_ref().filter(|it| status.mysql.alive && it.io_running);
    // The set is empty if the position of this node is unknown, which proves nothing.
    !gtids.is_empty()
        && receiving.is_some_and(|it| it.retrieved.union(&status.mysql.executed).contains_set(gtids))
}

/// Returns the part of the leader's `gtid_purged` that `member` has not executed.
fn missing_purged(request: &CheckRequest, statuses: &[Polled], member: &NodeStatus) -> GtidSet {
    let leader = statuses.iter().find(|(id, _)| request.leader.as_ref() == Some(id));
    let leader = leader.and_then(|(_, status)| status.as_ref().ok());
    leader.map(|leader| leader.mysql.purged.subtract(&member.mysql.executed)).unwrap_or_default()
}

/// Summarizes the cluster's health. With `waited`, a read-only leader counts as healthy, because it may be waiting for
/// this node's acknowledgement.
pub(super) fn cluster_seen(request: &CheckRequest, statuses: &[Polled], waited: bool) -> ClusterHealth {
    let is_healthy = |status: &NodeStatus| {
        let serves = match (status.state, server_reason(status)) {
            (NodeState::Leader, Some(NotReady::Closed)) => waited,
            (NodeState::Leader | NodeState::Follower | NodeState::Invalid, None) => true,
            // F2: a node with errant transactions still has everything that it acknowledged.
            (NodeState::Invalid, Some(NotReady::NoSource | NotReady::NotReplicating(_))) => true,
            _ => false,
        };
        serves && status.possible_loss.is_none()
    };
    let is_voter = |id: &NodeId| request.others.iter().any(|(other, votes)| other == id && *votes);
    // Damaged replicas must not wait for each other. A healthy one lets them go first.
    let counts = |status: &NodeStatus| {
        is_healthy(status) || !request.is_healthy && has_received(status, &request.recipient.received)
    };
    let healthy =
        statuses.iter().filter(|(id, status)| is_voter(id) && status.as_ref().is_ok_and(|s| counts(s)));
    let leader = statuses.iter().find(|(id, _)| request.leader.as_ref() == Some(id));
    ClusterHealth {
        leader_serves: leader
            .is_some_and(|(_, status)| status.as_ref().is_ok_and(|s| s.leads() && is_healthy(s))),
        paused: request.paused,
        data_voters: request.others.iter().filter(|(_, votes)| *votes).count()
            + usize::from(request.is_voter),
        is_voter: request.is_voter,
        acknowledges: request.is_voter && request.is_healthy,
        cannot_receive: request.cannot_receive,
        healthy_others: healthy.count(),
    }
}

/// The members that could be the donor.
pub(super) fn candidates(request: &CheckRequest, statuses: &[Polled]) -> Vec<Candidate> {
    let donors_of_others = |id: &NodeId| {
        let is_it = |(_, status): &&Polled| {
            status.as_ref().is_ok_and(|status| donor_of(status, statuses) == Some(id))
        };
        statuses.iter().find(is_it).map(|(other, _)| format!("it is the donor of {other}"))
    };
    statuses
        .iter()
        .map(|(id, status)| {
            let name = id.to_string();
            let status = match status {
                Ok(status) => status,
                Err(why) => {
                    return Candidate { id: name, silent: Some(why.to_string()), ..Candidate::default() };
                }
            };
            // A leader's own rebuild waits until it no longer leads.
            let job = active(status).filter(|job| !(status.leads() && job.kind == JobKind::Rebuild));
            let busy = job.map(|job| format!("a {} is running there", job.kind.word()));
            let busy =
                busy.or_else(|| status.own_maintenance().map(|maintenance| format!("it is {maintenance}")));
            let replication = status.mysql.replication.as_ref();
            let filters = replication.map(|r| &r.left_out).filter(|left_out| !left_out.is_empty());
            Candidate {
                id: name,
                unfit_state: match status.state {
                    // F2: the state of an idle member does not reveal errant transactions.
                    NodeState::Idle if !status.errant.is_empty() => Some(NodeState::Invalid.word()),
                    NodeState::Leader | NodeState::Follower | NodeState::Idle => None,
                    state => Some(state.word()),
                },
                alive: status.mysql.alive,
                leads: request.leader.as_ref() == Some(id) || status.leads(),
                clone_may_deadlock: status.mysql.clone_may_deadlock,
                idle: status.state == NodeState::Idle,
                is_far: is_far(request, status),
                executed: status.mysql.executed.clone(),
                missing_purged: missing_purged(request, statuses, status),
                missing_tables: Default::default(),
                follows: replication.is_some_and(|r| r.io_running && r.sql_running),
                lag_s: replication.and_then(|r| r.seconds_behind),
                unapplied: replication
                    .map_or_else(GtidSet::new, |r| r.retrieved.subtract(&status.mysql.executed))
                    .count(),
                possible_loss: filters
                    .map(|left_out| format!("it has replication filters ({left_out})"))
                    .or_else(|| status.possible_loss.clone())
                    .or_else(|| {
                        // The primary's rows are the cluster's, whatever it had as a replica.
                        let differs = status.warns_of(&[Code::TablesDiffer]) && !status.leads();
                        differs.then(|| "its tables differ from the primary's".to_owned())
                    }),
                busy: busy.or_else(|| donors_of_others(id)),
                version: status.mysql.version.clone(),
                silent: None,
            }
        })
        .collect()
}
