//! Finds the conditions in the nodes' statuses that block a rolling operation. Does no IO.

use crate::{Answer, leader};
use std::collections::BTreeMap;
use xenon_api::{Code, NodeStatus};
use xenon_diagnosis::{NotReady, not_ready, text};
use xenon_election::NodeId;

/// The servers that are still recovering from the last step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Settling<'a> {
    /// No step is in progress.
    Nobody,
    /// This node's server was restarted or reconfigured.
    Node(&'a str),
    /// All servers, after a switchover.
    Everybody,
}

impl Settling<'_> {
    /// A standby member replicates from a voter, so a step on another node can change its source.
    fn includes(self, node: &NodeId, primary: &NodeStatus) -> bool {
        let is_standby = primary.members.iter().any(|member| member.id == *node && member.standby);
        match self {
            Settling::Nobody => false,
            Settling::Node(settling) => settling == node.as_str() || is_standby,
            Settling::Everybody => true,
        }
    }
}

/// A reason not to start the next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Blocker {
    pub(crate) text: String,
    /// The blocker may clear by itself, because a step is still taking effect.
    pub(crate) transient: bool,
}

/// The reasons not to lead that count as intended, and do not block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Unfit {
    /// The reason that each node had at the start.
    AtStart(BTreeMap<String, String>),
    /// Another process has seen the start. Every reason may be a lasting one, except the doubt that catching up ends.
    AllButDoubt,
}

impl Unfit {
    fn is_intended(&self, status: &NodeStatus) -> bool {
        match self {
            Unfit::AtStart(reasons) => reasons.get(status.id.as_str()) == status.unfit.as_ref(),
            Unfit::AllButDoubt => status.unfit_code != Some(Code::PossibleLoss),
        }
    }
}

/// Why each node may not lead.
pub(crate) fn unfit(answers: &[Answer]) -> Unfit {
    let known =
        answers.iter().filter_map(|answer| Some((answer.id.clone(), answer.status()?.unfit.clone()?)));
    Unfit::AtStart(known.collect())
}

/// Returns the first blocker. `wanted` is the expected leader.
pub(crate) fn first(answers: &[Answer], wanted: &str, settling: Settling, unfit: &Unfit) -> Option<Blocker> {
    let fatal = |text: String| Some(Blocker { text, transient: false });
    for answer in answers {
        if let Some(why) = answer.error() {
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
    if !primary.takes_writes() {
        let text = format!("{wanted} {}", NotReady::Closed);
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
    statuses().find_map(|status| node_blocker(status, primary, settling.includes(&status.id, primary), unfit))
}

fn node_blocker(status: &NodeStatus, primary: &NodeStatus, settles: bool, unfit: &Unfit) -> Option<Blocker> {
    let id = status.id.as_str();
    not_ready(status, primary).into_iter().find_map(|reason| {
        let may_pass = match reason {
            // A node that may have lost transactions is unfit too.
            NotReady::PossibleLoss => return None,
            NotReady::Unfit(_) if unfit.is_intended(status) => return None,
            NotReady::Removed
            | NotReady::Maintenance(_)
            | NotReady::Repairing(_)
            | NotReady::Busy(_)
            | NotReady::ServingCopy
            | NotReady::Errant
            | NotReady::Disabled => false,
            _ => true,
        };
        Some(Blocker { text: format!("{id} {reason}"), transient: may_pass && settles })
    })
}
