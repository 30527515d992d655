//! Finds the conditions in the nodes' statuses that block a rolling operation. Does no IO.

use super::{Answer, leader};
use std::collections::BTreeMap;
use xenon_api::{Code, MemberStatus, NodeState, NodeStatus};
use xenon_diagnosis::text;
use xenon_election::Standing;

/// The servers that are still recovering from the last step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Settling<'a> {
    /// No step is in progress.
    Nobody,
    /// This node's server was restarted or reconfigured.
    Node(&'a str),
    /// All servers, after a switchover.
    Everybody,
}

impl Settling<'_> {
    fn includes(self, node: &str) -> bool {
        match self {
            Settling::Nobody => false,
            Settling::Node(settling) => settling == node,
            Settling::Everybody => true,
        }
    }
}

/// A reason not to start the next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Blocker {
    pub(super) text: String,
    /// The blocker may clear by itself, because a step is still taking effect.
    pub(super) transient: bool,
}

/// The reason why each node could not lead at the start. These reasons count as intended and do not block.
pub(super) type Unfit = BTreeMap<String, String>;

/// Why each node may not lead.
pub(super) fn unfit(answers: &[Answer]) -> Unfit {
    let known =
        answers.iter().filter_map(|answer| Some((answer.id.clone(), answer.status()?.unfit.clone()?)));
    known.collect()
}

/// Returns the first blocker. `wanted` is the expected leader.
pub(super) fn first(answers: &[Answer], wanted: &str, settling: Settling, unfit: &Unfit) -> Option<Blocker> {
    let fatal = |text: String| Some(Blocker { text, transient: false });
    for answer in answers {
        if let Err(why) = &answer.status {
            return fatal(format!("{} does not answer: {why}", answer.id));
        }
    }
    let statuses = || answers.iter().filter_map(Answer::status);
    let Some(primary) = statuses().find(|status| status.id.as_str() == wanted) else {
        return fatal(format!("{wanted} is no longer a member"));
    };
    if !primary.leads() {
        let now = leader(answers).map_or("nobody", |status| status.id.as_str());
        return fatal(format!("{now} leads now, and not {wanted}: there was an election"));
    }
    let is_under_way = settling != Settling::Nobody;
    if !primary.mysql.alive || !primary.mysql.writable {
        let text = format!("{wanted} leads, and its server does not take writes");
        return Some(Blocker { text, transient: is_under_way });
    }
    if let Some(planned) = text::planned(primary) {
        return fatal(planned);
    }
    if let Some(pause) = statuses().find_map(|status| status.warning(Code::Paused)) {
        return fatal(pause.message);
    }
    if let Some(degraded) = statuses().find_map(|status| status.warning(Code::Degraded)) {
        return Some(Blocker { text: degraded.message, transient: is_under_way });
    }
    statuses().find_map(|status| {
        let member = primary.members.iter().find(|member| member.id == status.id);
        node_blocker(status, member, settling.includes(status.id.as_str()), unfit)
    })
}

fn node_blocker(
    status: &NodeStatus,
    member: Option<&MemberStatus>,
    settles: bool,
    unfit: &Unfit,
) -> Option<Blocker> {
    let id = status.id.as_str();
    let fatal = |text: &str| Some(Blocker { text: format!("{id} {text}"), transient: false });
    let passing = |text: &str| Some(Blocker { text: format!("{id} {text}"), transient: settles });
    let Some(member) = member else { return fatal("is no longer a member") };
    if let Some(maintenance) = status.own_maintenance() {
        return fatal(&format!("is {maintenance}; to end it: xenoncli maintenance {id} --end"));
    }
    if member.witness {
        return None;
    }
    if let Some(repair) = &status.repair {
        return fatal(&format!("repairs its data: {repair}"));
    }
    if let Some(job) = status.job.as_ref().filter(|job| job.is_active()) {
        return fatal(&format!("is busy with a {}", job.kind.word()));
    }
    if status.gives.is_some() {
        return fatal("serves a copy of its data");
    }
    if !status.errant.is_empty() || status.state == NodeState::Invalid {
        return fatal("is INVALID: it has transactions that the primary lacks");
    }
    if status.state == NodeState::Stopped {
        return fatal("takes no part in the cluster; run there: xenoncli raft enable");
    }
    let mysql = &status.mysql;
    if !status.mysqld.running {
        return passing(&with_error("has no running mysqld", &status.mysqld.last_error));
    }
    if !mysql.alive {
        return passing(&with_error("has a mysqld that does not answer", &mysql.last_error));
    }
    if status.leads() {
        return None;
    }
    let Some(replication) = &mysql.replication else { return passing("has no replication source") };
    if !replication.io_running || !replication.sql_running {
        return match replication.last_error.as_str() {
            "" => passing("does not replicate"),
            error => passing(&format!("does not replicate: {error}")),
        };
    }
    if let Some(lag) = text::lag(status) {
        return passing(&lag);
    }
    let is_voter = member.standing == Standing::Voter;
    if !is_voter && member.standing != Standing::Idle {
        return passing("has yet to catch up before it votes");
    }
    if is_voter && mysql.semi_sync_replica == Some(false) {
        return passing("does not acknowledge commits");
    }
    let why = status.unfit.as_ref().filter(|why| unfit.get(id) != Some(why));
    why.and_then(|why| passing(&format!("may not lead: {why}")))
}

/// Returns the reason if commits would stall while this replica is down. With only two data nodes, the primary
/// continues alone (DEGRADED).
pub(super) fn commits_would_stall(answers: &[Answer], leader: &str, node: &str) -> Option<String> {
    let statuses = || answers.iter().filter_map(Answer::status);
    let primary = statuses().find(|status| status.id.as_str() == leader)?;
    let votes = |id: &str| {
        let member = primary.members.iter().find(|member| member.id.as_str() == id);
        member.is_some_and(|member| member.standing == Standing::Voter && !member.witness)
    };
    let (_, wanted, _) = primary.mysql.semi_sync_source.filter(|(on, ..)| *on)?;
    if !votes(node) || primary.members.iter().filter(|member| votes(member.id.as_str())).count() <= 2 {
        return None;
    }
    let acknowledges = |status: &&NodeStatus| {
        let id = status.id.as_str();
        let follows = status.mysql.replication.as_ref().is_some_and(|replication| replication.io_running);
        id != leader && id != node && votes(id) && follows && status.mysql.semi_sync_replica != Some(false)
    };
    let others = statuses().filter(acknowledges).count();
    (others < wanted as usize).then(|| {
        format!("commits would wait while {node} is down: {others} other replica(s) acknowledge them, {wanted} must")
    })
}

/// Appends the error, if any. A server that is just starting has none.
fn with_error(what: &str, why: &str) -> String {
    if why.is_empty() { what.to_owned() } else { format!("{what}: {why}") }
}
