//! The reason why no server takes writes, and the command that ends the outage.

use crate::cluster::voters;
use crate::{Cluster, Remedy, State, text};
use xenon_api::{Code, Command, NodeStatus, Obstacle, Outage};
use xenon_election::NodeId;

/// A leader's warnings that explain why it is closed, and name the way out.
const WAITS: [Code; 2] = [Code::ReplicationStalled, Code::AwaitingReplica];
pub(crate) const STALLED_MOVE: &str = "the site switchover has lost one of its two voters; see below";

/// The reason why no server takes writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NoPrimary {
    /// The cause, and what to do.
    reason: String,
    /// Too few voters answer to rule out a primary behind a partition.
    is_local_view: bool,
    /// The command that an operator has to run.
    pub remedy: Option<Remedy>,
}

impl NoPrimary {
    pub(crate) fn because(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), is_local_view: false, remedy: None }
    }

    pub(crate) fn with(self, remedy: Remedy) -> Self {
        Self { remedy: Some(remedy), ..self }
    }

    /// Returns the message, which includes the command.
    pub fn text(&self) -> String {
        self.sentence("no primary", "")
    }

    /// Returns the message as the headline of `xenoncli status`.
    pub(crate) fn headline(&self, outage: Option<&Outage>) -> String {
        let duration = outage.map(|outage| {
            let least = if outage.at_least { "at least " } else { "" };
            format!(" for {least}{}", text::span(outage.for_ms / 1000))
        });
        self.sentence(State::NoPrimary.word(), &duration.unwrap_or_default())
    }

    fn sentence(&self, subject: &str, duration: &str) -> String {
        let view = if self.is_local_view { " is seen from here" } else { "" };
        format!("{subject}{view}{duration}: {}", self.reason)
    }
}

impl Cluster<'_> {
    /// Returns why no server takes writes; `None` if one does, or if that is unknown.
    pub fn no_primary(&self) -> Option<NoPrimary> {
        let own = self.own()?;
        if own.cluster.is_none() || self.statuses().any(NodeStatus::takes_writes) {
            return None;
        }
        // A leader that is unreachable only from this host may still accept writes.
        let is_silent = |leader: &NodeId| self.status(leader.as_str()).is_none();
        if self.leader().is_none()
            && self.statuses().filter_map(|status| status.leader.as_ref()).any(is_silent)
        {
            return None;
        }
        if let Some(remedy) = self.stalled_move() {
            return Some(NoPrimary::because(STALLED_MOVE).with(remedy));
        }
        if !self.has_quorum(own) {
            let all = voters(own).count();
            let heard = self.answering_voters(own);
            let needed = all / 2 + 1;
            let advice = if own.warns_of(&[Code::EndpointChanged]) {
                "this node's endpoint has changed, see below".to_owned()
            } else if let Err(obstacle) = self.ensure_one_secret() {
                advice_on(&obstacle)
            } else {
                format!(
                    "start the missing agents, or repair the network{}",
                    self.promotion_advice().unwrap_or_default()
                )
            };
            let reason = format!("{heard} of {all} voters answer, {needed} are needed; {advice}");
            return Some(NoPrimary { is_local_view: true, ..NoPrimary::because(reason) });
        }
        if let Some(leader) = self.leader() {
            if let Some(reverted) = leader.warning(Code::ImportReverted) {
                return Some(NoPrimary::because(reverted.message));
            }
            if leader.warns_of(&[Code::FencingBlocked]) {
                let command = Command::SkipFencing;
                let text = format!(
                    "{} cannot fence the old primary. If that host is off or isolated, run: {command}",
                    leader.id
                );
                return Some(NoPrimary::because(text).with(Remedy::new(&leader.id, command)));
            }
            if let Some(wait) = WAITS.iter().find_map(|code| leader.warning(*code)) {
                let text = format!("{} leads, and waits; see below", leader.id);
                let command = wait.command.filter(|command| *command != Command::Unknown);
                let remedy = command.map(|command| Remedy::new(&leader.id, command));
                return Some(NoPrimary { remedy, ..NoPrimary::because(text) });
            }
            let missing = self.servers_missing(own).unwrap_or_default();
            return Some(NoPrimary::because(format!(
                "{} leads, and its server does not take writes{missing}",
                leader.id
            )));
        }

        if self.statuses().any(|status| status.warns_of(&[Code::SiteUnconfirmed])) {
            let cause = "the voters have restarted, and another site may have been promoted";
            if let Err(obstacle) = self.ensure_one_secret() {
                return Some(NoPrimary::because(format!("{cause}; {}", advice_on(&obstacle))));
            }
            if let Some(remedy) = self.statuses().find_map(|status| self.site_confirmation(status)) {
                return Some(NoPrimary::because(format!("{cause}; see below")).with(remedy));
            }
        }
        let undecided = "no leader is elected; if it stays so, xenoncli explain says why";
        Some(self.deadlock().unwrap_or_else(|| NoPrimary::because(undecided)))
    }

    /// Returns whether a majority of the voters answers.
    pub(crate) fn has_quorum(&self, own: &NodeStatus) -> bool {
        self.answering_voters(own) > voters(own).count() / 2
    }

    fn answering_voters(&self, own: &NodeStatus) -> usize {
        voters(own).filter(|voter| self.status(voter.id.as_str()).is_some()).count()
    }

    /// Describes how many servers must run for commits to be acknowledged (L4), or returns `None` if enough do. In a
    /// two-node cluster one is enough (C5).
    pub(crate) fn servers_missing(&self, own: &NodeStatus) -> Option<String> {
        let servers: Vec<&str> = voters(own).filter(|it| !it.witness).map(|it| it.id.as_str()).collect();
        let runs = |id: &&&str| match self.status(id) {
            Some(status) => status.mysql.alive,
            None => self.agent_down(id).is_some_and(|down| down.replicating),
        };
        let run = servers.iter().filter(runs).count();
        let needed = (voters(own).count() / 2 + 1).min(servers.len());
        (servers.len() > 2 && run < needed).then(|| {
            format!(" before another one runs: {run} of {} do, {needed} are needed; see below", servers.len())
        })
    }
}

pub(crate) fn advice_on(obstacle: &Obstacle) -> String {
    format!("{obstacle}; {}", obstacle.hint())
}
