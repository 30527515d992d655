//! Waits for a host that has just been set up to join its cluster, and removes the member that it replaces.

use crate::agents::{status_of, statuses};
use crate::members::has_member;
use crate::resize::{Resize, resize};
use crate::{Agents, Answer, Failure, Outcome, REQUEST_TIMEOUT, Wait, ask_each, diagnose};
use std::collections::BTreeSet;
use std::time::Duration;
use xenon_api::{Code, NodeStatus};
use xenon_diagnosis::{NotReady, Silence, State, not_ready};
use xenon_election::{NodeId, Standing};

/// The local node's way into its cluster.
#[derive(Debug)]
pub struct Joining {
    /// The members that the operator has listed.
    pub members: Vec<String>,
    /// The member whose place this node takes.
    pub replaced: Option<NodeId>,
    /// The members import a database before they form the cluster.
    pub imports: bool,
}

/// The end of the wait.
#[derive(Debug)]
pub enum Joined {
    /// All members import their source.
    Importing,
    /// The cluster is ready, or waits only for members that are not set up yet.
    Ready(Vec<Answer>),
    /// The time is up.
    Late(Vec<Answer>, Failure),
}

impl Joining {
    /// Does not wait for absent members, so that a loop can set up one host after the other.
    ///
    /// # Errors
    /// Waiting cannot help, or the replaced member cannot be removed.
    pub async fn wait(&self, agents: &impl Agents, limit: Duration) -> Outcome<Joined> {
        let mut wait = Wait::new(limit);
        let mut reasons = BTreeSet::new();
        let mut has_removed = false;
        loop {
            let answers = ask_each(agents, &self.members, REQUEST_TIMEOUT).await;
            require_same_secret(&answers)?;
            let unlisted = ask_each(agents, &unlisted_leaders(&answers), REQUEST_TIMEOUT).await;
            let leader = xenon_diagnosis::leader(statuses(&answers).chain(statuses(&unlisted)));
            if let Some(leader) = leader {
                self.require_no_lost_voter(agents, leader).await?;
            }
            let mut awaited = awaited(agents.local(), &answers);
            if self.imports && statuses(&answers).all(|status| status.cluster.is_none()) {
                if answers.iter().all(|answer| answer.status().is_some_and(|status| status.import.is_some()))
                {
                    return Ok(Joined::Importing);
                }
                awaited = awaited.map(|_| "this host's server to start, and for the import to begin");
            }
            match (leader, &self.replaced) {
                (None, Some(_)) => awaited = Some("the primary of the existing cluster"),
                (Some(leader), Some(old)) if has_member(leader, old) => {
                    if has_member(leader, &NodeId::new(agents.local())) {
                        remove_replaced(agents, leader, old, wait.left()).await?;
                        has_removed = true;
                        continue;
                    }
                    awaited = Some("this host to join the cluster");
                }
                _ => {}
            }
            let Some(awaited) = awaited else {
                if let Some(old) = &self.replaced
                    && !has_removed
                {
                    agents.note(&format!("{old} is not a member, so this command has removed nothing"));
                }
                return Ok(Joined::Ready(answers));
            };
            if wait.is_news(awaited, Duration::ZERO) {
                agents.note(&format!("waiting for {awaited}"));
            }
            if self.imports {
                for reason in statuses(&answers).flat_map(formation_reasons) {
                    if reasons.insert(reason.clone()) {
                        agents.note(&reason);
                    }
                }
            }
            let hint = match (leader, &self.replaced) {
                (None, Some(_)) => {
                    "the agent continues; if the cluster has no primary, run on a member: xenoncli repair"
                }
                _ => "the agent continues; see xenoncli status, xenoncli doctor and journalctl -u xenon",
            };
            let late = || {
                Failure::new(format!("still waiting for {awaited} after {} s", limit.as_secs())).hint(hint)
            };
            if let Err(failure) = wait.next(late).await {
                return Ok(Joined::Late(answers, failure));
            }
        }
    }

    /// Fails if a voter that the command does not name is silent. Its vote would leave the cluster without a failover.
    async fn require_no_lost_voter(&self, agents: &impl Agents, leader: &NodeStatus) -> Outcome {
        let voters = leader.members.iter().filter(|member| member.standing == Standing::Voter);
        let others = voters.filter(|member| Some(&member.id) != self.replaced.as_ref());
        let unlisted: Vec<String> =
            others.map(|member| member.id.to_string()).filter(|id| !self.members.contains(id)).collect();
        let answers = ask_each(agents, &unlisted, REQUEST_TIMEOUT).await;
        let Some(Answer { id, .. }) = answers.iter().find(|answer| answer.status.is_err()) else {
            return Ok(());
        };
        Err(Failure::new(format!(
            "{id} is missing from --members and does not answer, but it still has a vote"
        ))
        .hint(format!(
            "if this host takes its place, repeat the command with --replace {id}; otherwise start it"
        )))
    }
}

async fn remove_replaced(
    agents: &impl Agents,
    leader: &NodeStatus,
    old: &NodeId,
    limit: Duration,
) -> Outcome {
    agents.note(&format!("{old} is removed when this host has the cluster's data"));
    let members = leader.members.iter().map(|member| member.id.clone()).filter(|id| id != old).collect();
    resize(agents, &Resize { members, remove_only: true }, limit).await.map(drop)
}

/// Returns a member's reasons for not forming the cluster, which include the obstacles to an import.
pub(crate) fn formation_reasons(status: &NodeStatus) -> impl Iterator<Item = String> {
    let warnings = status.findings.clone();
    warnings
        .into_iter()
        .filter(|it| [Code::FormationWaiting, Code::FormationRefused].contains(&it.code))
        .map(|it| it.message)
}

/// Returns the leaders that the listed members follow, and that the list lacks, such as the host that is being replaced.
fn unlisted_leaders(answers: &[Answer]) -> Vec<String> {
    let leaders = statuses(answers).filter_map(|status| status.leader.as_ref());
    let unlisted = leaders.filter(|leader| answers.iter().all(|answer| answer.id != leader.as_str()));
    Vec::from_iter(unlisted.map(ToString::to_string).collect::<BTreeSet<_>>())
}

/// Checks the secrets of the members that have answered.
///
/// # Errors
/// A member runs with another secret, so waiting cannot form that cluster.
pub fn require_same_secret(answers: &[Answer]) -> Outcome {
    let has_another = |failure: &Failure| failure.silence() == Some(&Silence::WrongSecret);
    let Some(answer) = answers.iter().find(|answer| answer.status.as_ref().is_err_and(has_another)) else {
        return Ok(());
    };
    Err(Failure::new(format!("{} has another cluster secret than this host, or a certificate is refused", answer.id)).hint(
        "compare the secret files; install/install.md in the manual explains how to start over on the host with the \
         wrong one",
    ))
}

fn awaited(local: &str, answers: &[Answer]) -> Option<&'static str> {
    let Some(own) = status_of(answers, local).filter(|own| own.mysql.alive) else {
        return Some("this host's server to start");
    };
    let all_answer = answers.iter().all(|answer| answer.status.is_ok());
    let is_unfinished = |reason: &NotReady| {
        matches!(
            reason,
            NotReady::Removed
                | NotReady::Joining
                | NotReady::ServerDown(_)
                | NotReady::ServerSilent(_)
                | NotReady::NoSource
                | NotReady::NotReplicating(_)
        )
    };
    let has_joined = |status| !not_ready(status, own).iter().any(is_unfinished);
    let is_ready =
        statuses(answers).all(has_joined) && diagnose(local, answers).health().state >= State::Attention;
    (all_answer && !is_ready).then_some("a primary, and for all members to replicate from it")
}
