//! The reason why no server takes writes, and the command that ends the outage.

use crate::cluster::{received, voters};
use crate::{Cluster, Remedy};
use xenon_api::{Code, Command, NodeStatus};
use xenon_election::NodeId;

/// The reason why no server takes writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NoPrimary {
    /// The message. It begins with "no primary" and includes the command.
    pub text: String,
    /// The command that an operator has to run.
    pub remedy: Option<Remedy>,
}

impl NoPrimary {
    fn because(text: impl Into<String>) -> Self {
        Self { text: text.into(), remedy: None }
    }
}

impl Cluster<'_> {
    /// Returns why no server takes writes; `None` if one does, or if that is unknown.
    pub fn no_primary(&self) -> Option<NoPrimary> {
        let own = self.own()?;
        if own.cluster.is_none() || self.statuses().any(NodeStatus::takes_writes) {
            return None;
        }
        // A leader that others hear and that does not answer here may take writes.
        let is_silent = |leader: &NodeId| self.status(leader.as_str()).is_none();
        if self.leader().is_none()
            && self.statuses().filter_map(|status| status.leader.as_ref()).any(is_silent)
        {
            return None;
        }
        let all = voters(own).count();
        let heard = voters(own).filter(|voter| !is_silent(&voter.id)).count();
        let needed = all / 2 + 1;
        if heard < needed {
            let advice = match own.warns_of(&[Code::EndpointChanged]) {
                true => "this node's endpoint has changed, see below",
                false => "start the missing agents, or repair the network",
            };
            return Some(NoPrimary::because(format!(
                "no primary is seen from here: {heard} of {all} voters answer, {needed} are needed; {advice}"
            )));
        }
        if let Some(leader) = self.leader() {
            let missing = self.servers_missing(own).unwrap_or_default();
            return Some(NoPrimary::because(format!(
                "no primary: {} leads, and its server does not take writes{missing}",
                leader.id
            )));
        }
        let there: Vec<&NodeStatus> = self.statuses().collect();
        let undecided = "no primary: no leader is elected; if it stays so, xenoncli explain says why";
        Some(nobody_may_lead(&there).unwrap_or_else(|| NoPrimary::because(undecided)))
    }

    /// Says how many servers must run before a commit can end (L4); `None` if enough do. One of two goes on alone (C5).
    fn servers_missing(&self, own: &NodeStatus) -> Option<String> {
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

/// Returns the advice for when no node that answers may lead; `None` while one may.
fn nobody_may_lead(there: &[&NodeStatus]) -> Option<NoPrimary> {
    let have_data = || there.iter().filter(|status| status.mysql.alive);
    if let Some(paused) = there.iter().find(|status| status.unfit_cause() == Some(Code::Paused))
        && there.iter().all(|status| status.unfit.is_some())
    {
        let text = format!(
            "no primary: the cluster is paused, so nobody is elected; end the pause: {}",
            Command::Resume
        );
        return Some(NoPrimary { text, remedy: Some(Remedy::new(&paused.id, Command::Resume)) });
    }
    if have_data().next().is_none() || there.iter().any(|status| status.unfit.is_none()) {
        return None;
    }
    let invalid: Vec<&NodeStatus> = have_data().copied().filter(|status| !status.errant.is_empty()).collect();
    let has_all = |one: &&&NodeStatus| {
        let has = received(one);
        invalid.iter().all(|other| has.contains_set(&received(other).subtract(&other.errant)))
    };
    let Some(best) = invalid.iter().find(has_all).or(invalid.first()) else {
        return Some(NoPrimary::because("no primary: no node may lead; see below why, and what to do"));
    };
    let text = format!(
        "no primary: no node that answers may lead. Bring the missing nodes back. If they are lost for good, run on \
         {}: xenoncli raft trytoleader --with-errant (its {} errant transaction(s) become the cluster's). Then \
         remove the lost nodes (xenoncli cluster remove); the others are rebuilt from it",
        best.id,
        best.errant.count()
    );
    Some(NoPrimary { text, remedy: Some(Remedy::new(&best.id, Command::LeadWithErrant)) })
}
