//! Predicts whether another node would take over if the primary's host failed now.

use crate::cluster::voters;
use crate::{Cluster, Finding, State};
use serde::Serialize;
use xenon_api::{Code, MemberStatus, NodeStatus};
use xenon_election::Standing;

/// The outcome if the primary failed now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Failover {
    /// A replica would take over, even if the primary's host were lost.
    Ready,
    /// The cluster has two voters: the replica takes over from a crashed mysqld, but not from a lost host.
    ServerOnly,
    /// No other member is meant to take over.
    NotConfigured,
    /// No replica would take over, or there is no primary.
    Blocked,
}

/// The part that a member could play in a failover. Each includes the ones before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Ability {
    Nothing,
    Vote,
    Acknowledge,
    Lead,
}

/// A member other than the primary.
#[derive(Clone, Copy)]
struct Standby<'a> {
    member: &'a MemberStatus,
    ability: Ability,
    /// The reason why the member cannot do more, as a predicate.
    limit: &'static str,
    /// S3: the member's vote does not count while the primary's is missing.
    in_doubt: bool,
    /// The member may lack rows. Its GTIDs need not show that, so it may still win an election.
    is_incomplete: bool,
}

impl Cluster<'_> {
    /// Returns the prediction, with the findings that explain it.
    pub(crate) fn failover(&self) -> (Failover, Vec<Finding>) {
        let Some(primary) = self.primary() else { return (Failover::Blocked, Vec::new()) };
        let note = |code: Code, text| vec![Finding::of_cluster(State::Healthy, code.warning(text))];
        let others = || primary.members.iter().filter(|member| member.id != primary.id);
        let standbys: Vec<_> =
            others().filter(|it| it.standing != Standing::Idle).map(|it| self.standby(it)).collect();
        if standbys.iter().all(|it| it.member.witness) {
            let text = match others().all(|it| it.witness) {
                true => {
                    "this is the only copy, and no node can take over; to add some: xenoncli cluster add NODE,NODE"
                }
                false if others().any(|it| it.standby) => {
                    "no other node takes over by itself, because a person promotes a standby site"
                }
                false => "no other node can take over, because idle nodes are never elected",
            };
            return (Failover::NotConfigured, note(Code::SingleNode, text));
        }
        let Some(why) = blocker(primary, &standbys) else {
            let pair = "two nodes survive a crash of mysqld, but writes stop if the primary's host is lost; a third \
                        node or a witness prevents that";
            return match () {
                // The pause has a finding of its own.
                () if primary.warns_of(&[Code::Paused]) => (Failover::Blocked, Vec::new()),
                () if voters(primary).count() == 2 => {
                    (Failover::ServerOnly, note(Code::ManualFailover, pair))
                }
                () => (Failover::Ready, Vec::new()),
            };
        };
        let after_maintenance: Vec<_> = standbys
            .iter()
            .map(|it| match self.maintenance(it.member.id.as_str()) {
                Some(_) if it.member.witness => Standby { ability: Ability::Vote, ..*it },
                Some(_) => Standby { ability: Ability::Lead, in_doubt: false, ..*it },
                None => *it,
            })
            .collect();
        let state = if blocker(primary, &after_maintenance).is_none() {
            State::Maintenance
        } else {
            State::NoFailover
        };
        let mut warnings = vec![Code::NoFailover.warning(format!("a failover would not work now: {why}"))];
        if !others().any(|member| self.has_current_copy(member)) {
            let text =
                format!("only {} is known to have a complete and current copy of the data", primary.id);
            warnings.push(Code::SingleCopy.warning(text));
        }
        (Failover::Blocked, warnings.into_iter().map(|it| Finding::of_cluster(state, it)).collect())
    }

    fn standby<'m>(&self, member: &'m MemberStatus) -> Standby<'m> {
        let status = self.status(member.id.as_str());
        let (ability, limit) =
            status.map_or((Ability::Nothing, "does not answer"), |it| self.ability(member, it));
        let in_doubt = status.is_some_and(|it| it.possible_loss.is_some());
        let is_incomplete = status.is_some_and(|it| lacks_rows(it) || self.lacks_unlogged(it) > 0);
        Standby { member, ability, limit, in_doubt, is_incomplete }
    }

    fn ability(&self, member: &MemberStatus, status: &NodeStatus) -> (Ability, &'static str) {
        use Ability::{Acknowledge, Lead, Nothing, Vote};
        let replication = status.mysql.replication.as_ref();
        let applier_stopped =
            replication.is_some_and(|it| !it.sql_running) || status.warns_of(&[Code::ApplierStopped]);
        match status.unfit_code {
            _ if status.cluster.is_none() || self.is_foreign(status) => (Nothing, "is not in this cluster"),
            _ if member.standing != Standing::Voter => (Nothing, "is not a voter"),
            Some(Code::Disabled) => (Nothing, "is disabled"),
            _ if member.witness => (Vote, "is a witness"),
            _ if status.repair.is_some() => (Vote, "is being repaired"),
            _ if !status.mysql.alive => (Vote, "has no working server"),
            _ if !status.errant.is_empty() => (Acknowledge, "has errant transactions"),
            _ if self.lacks_unlogged(status) > 0 => (Vote, "lacks data that is in no binary log"),
            _ if status.warns_of(&[Code::DiskFailing, Code::DataDirectoryLost]) => {
                (Vote, "cannot write to its disk")
            }
            _ if lacks_rows(status) => (Acknowledge, "may lack rows"),
            _ if applier_stopped => (Acknowledge, "has a stopped applier"),
            _ if status.warns_of(&[Code::ReplicationStalled]) => (Acknowledge, "makes no progress"),
            _ if !replication.is_some_and(|it| it.io_running) => (Acknowledge, "does not replicate"),
            _ if status.warns_of(&[Code::RebuildNeeded, Code::RebuildBlocked]) => {
                (Acknowledge, "needs a rebuild")
            }
            _ if self.fails_logins(member) => (Acknowledge, "accepts no new logins"),
            _ if member.priority == 0 => (Acknowledge, "has priority 0"),
            None | Some(Code::Paused) => (Lead, ""),
            Some(_) => (Acknowledge, "may not lead"),
        }
    }

    fn fails_logins(&self, member: &MemberStatus) -> bool {
        let mut findings = self.primary().into_iter().flat_map(|primary| &primary.findings);
        findings.any(|it| it.code == Code::LoginFailing && it.subject == member.id.as_str())
    }

    fn has_current_copy(&self, member: &MemberStatus) -> bool {
        let Some(status) = self.status(member.id.as_str()) else {
            return self.agent_down(member.id.as_str()).is_some_and(|down| down.replicating);
        };
        let receives = status.mysql.replication.as_ref().is_some_and(|it| it.io_running);
        status.mysql.alive && receives && !lacks_rows(status) && self.lacks_unlogged(status) == 0
    }
}

fn lacks_rows(status: &NodeStatus) -> bool {
    status.warns_of(&[Code::UnloggedData, Code::TablesDiffer])
        || status.unfit_code == Some(Code::PossibleLoss)
        || status.mysql.replication.as_ref().is_some_and(|it| !it.left_out.is_empty())
}

/// Returns the first requirement that is not met: a candidate, a majority of votes, enough acknowledgements.
fn blocker(primary: &NodeStatus, standbys: &[Standby]) -> Option<String> {
    let able = |ability| standbys.iter().filter(move |it| it.ability >= ability);
    let unable = |ability| {
        let reasons = standbys.iter().filter_map(|it| match ability {
            Ability::Vote if it.in_doubt => Some(format!("{} may have lost transactions", it.member.id)),
            _ => (it.ability < ability).then(|| format!("{} {}", it.member.id, it.limit)),
        });
        reasons.collect::<Vec<_>>().join(", ")
    };
    if able(Ability::Lead).next().is_none() {
        let how = if standbys.iter().any(|it| it.is_incomplete) { " with all rows" } else { "" };
        return Some(format!("no replica could take over{how} ({})", unable(Ability::Lead)));
    }
    let all = voters(primary).count();
    let majority = all / 2 + 1;
    // C5: two voters always elect together, and one of two servers goes on alone.
    if all > 2 && able(Ability::Vote).filter(|it| !it.in_doubt).count() < majority {
        return Some(format!(
            "an election needs {majority} votes without the primary's ({})",
            unable(Ability::Vote)
        ));
    }
    let needed = servers_needed(primary);
    (able(Ability::Acknowledge).count() < needed).then(|| {
        format!("commits need {needed} servers without the primary ({})", unable(Ability::Acknowledge))
    })
}

/// Returns the number of voting servers that a commit needs, its primary included. One of two servers continues alone (C5).
pub(crate) fn servers_needed(status: &NodeStatus) -> usize {
    let majority = voters(status).count() / 2 + 1;
    let servers = voters(status).filter(|it| !it.witness).count();
    if servers > 2 { majority.min(servers - 1) } else { 1 }
}
