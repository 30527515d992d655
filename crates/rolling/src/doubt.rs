//! What stops rolling work. Pure: from what all agents say to a sentence.

use super::{Answer, leader};
use std::collections::BTreeMap;
use xenon_api::{Code, MemberStatus, NodeStatus};
use xenon_diagnosis::text;
use xenon_election::Standing;

/// Whose servers are on their way to what they should be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Settling<'a> {
    /// Nobody's: nothing is under way.
    Nobody,
    /// That of this node, which was restarted or changed.
    Node(&'a str),
    /// All: there is another primary.
    Everybody,
}

impl Settling<'_> {
    fn is_about(self, node: &str) -> bool {
        match self {
            Settling::Nobody => false,
            Settling::Node(settling) => settling == node,
            Settling::Everybody => true,
        }
    }
}

/// Why nothing more may be begun.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Doubt {
    pub(super) text: String,
    /// It may pass by itself, since something is under way.
    pub(super) passes: bool,
}

/// Why nodes could not lead when the work began: those are as they are meant to be.
pub(super) type Unfit = BTreeMap<String, String>;

/// Why each node may not lead.
pub(super) fn unfit(answers: &[Answer]) -> Unfit {
    let known =
        answers.iter().filter_map(|answer| Some((answer.id.clone(), answer.status()?.unfit.clone()?)));
    known.collect()
}

/// The first thing that is not as it must be. `wanted`: who must lead.
pub(super) fn first(answers: &[Answer], wanted: &str, settling: Settling, unfit: &Unfit) -> Option<Doubt> {
    let firm = |text: String| Some(Doubt { text, passes: false });
    for answer in answers {
        if let Err(why) = &answer.status {
            return firm(format!("{} does not answer: {why}", answer.id));
        }
    }
    let there = || answers.iter().filter_map(Answer::status);
    let Some(primary) = there().find(|status| status.id.as_str() == wanted) else {
        return firm(format!("{wanted} is no member any more"));
    };
    if primary.state != "LEADER" {
        let now = leader(answers).map_or("nobody", |status| status.id.as_str());
        return firm(format!("{now} leads now, and not {wanted}: there was an election"));
    }
    let is_under_way = settling != Settling::Nobody;
    if !primary.mysql.alive || !primary.mysql.writable {
        let text = format!("{wanted} leads, and its server does not take writes");
        return Some(Doubt { text, passes: is_under_way });
    }
    if let Some(planned) = text::planned(primary) {
        return firm(planned);
    }
    if let Some(pause) = there().find_map(|status| status.warning(Code::Paused)) {
        return firm(pause.message);
    }
    if let Some(degraded) = there().find_map(|status| status.warning(Code::Degraded)) {
        return Some(Doubt { text: degraded.message, passes: is_under_way });
    }
    there().find_map(|status| {
        let member = primary.members.iter().find(|member| member.id == status.id);
        of_node(status, member, settling.is_about(status.id.as_str()), unfit)
    })
}

fn of_node(
    status: &NodeStatus,
    member: Option<&MemberStatus>,
    settles: bool,
    unfit: &Unfit,
) -> Option<Doubt> {
    let id = status.id.as_str();
    let firm = |text: &str| Some(Doubt { text: format!("{id} {text}"), passes: false });
    let passing = |text: &str| Some(Doubt { text: format!("{id} {text}"), passes: settles });
    let Some(member) = member else { return firm("is no longer a member") };
    if let Some(maintenance) = status.own_maintenance() {
        return firm(&format!("is {maintenance}; to end it: xenoncli maintenance {id} --end"));
    }
    if member.witness {
        return None;
    }
    if let Some(repair) = &status.repair {
        return firm(&format!("repairs its data: {repair}"));
    }
    if let Some(job) = status.job.as_ref().filter(|job| job.is_active()) {
        return firm(&format!("is busy with a {}", job.kind.word()));
    }
    if status.gives.is_some() {
        return firm("serves a copy of its data");
    }
    if !status.errant.is_empty() || status.state == "INVALID" {
        return firm("is INVALID: it has transactions that the primary lacks");
    }
    if status.state == "STOPPED" {
        return firm("takes no part in the cluster; run there: xenoncli raft enable");
    }
    let mysql = &status.mysql;
    if !status.mysqld.running {
        return passing(&because("has no running mysqld", &status.mysqld.last_error));
    }
    if !mysql.alive {
        return passing(&because("has a mysqld that does not answer", &mysql.last_error));
    }
    if status.state == "LEADER" {
        return None;
    }
    let Some(replication) = &mysql.replication else { return passing("replicates from nobody") };
    if !replication.io_running || !replication.sql_running {
        return passing(&format!("does not replicate: {}", replication.last_error));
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

/// Why commits would wait for an acknowledgement while this replica is down. Of two nodes with data the primary goes on
/// alone (DEGRADED).
pub(super) fn would_wait(answers: &[Answer], leader: &str, node: &str) -> Option<String> {
    let there = || answers.iter().filter_map(Answer::status);
    let primary = there().find(|status| status.id.as_str() == leader)?;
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
    let others = there().filter(acknowledges).count();
    (others < wanted as usize).then(|| {
        format!("commits would wait while {node} is down: {others} other replica(s) acknowledge them, {wanted} must")
    })
}

/// One that is just starting has no reason yet.
fn because(what: &str, why: &str) -> String {
    if why.is_empty() { what.to_owned() } else { format!("{what}: {why}") }
}
