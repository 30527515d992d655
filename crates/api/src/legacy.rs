//! The only code that matches Xenon's own messages. Agents of version 0.1, and the events and reports that they stored,
//! have text without codes. The phrases here quote those releases, so they do not change when a message is reworded.

use crate::{
    CauseCode, Code, Event, EventCode, EventKind, NodeExplanation, NodeStatus, Refusal, Report, ReportHead,
    Response, TaskCode, Warning,
};
use std::borrow::Cow;
use xenon_election::NodeId;

const WARNING_PREFIXES: &[(&str, Code)] = &[
    ("DEGRADED: ", Code::Degraded),
    ("the cluster is paused", Code::Paused),
    ("INVALID", Code::ErrantTransactions),
    ("this node must be rebuilt", Code::RebuildNeeded),
    ("this node needs a rebuild", Code::ReceiverStopped),
    ("this node should not be the primary", Code::UnsafeSetting),
    ("this server has all transactions, and lacks", Code::UnloggedData),
    ("all writes wait for session", Code::WritesLocked),
    ("the applier has stopped", Code::ApplierStopped),
    ("the receiver has stopped", Code::ReceiverStopped),
    ("the receiver cannot connect", Code::SourceUnreachable),
    ("the data folder", Code::DataDirectoryLost),
    ("mysqld has ended", Code::CrashLoop),
    ("mysqld hangs", Code::ServerUnresponsive),
    ("mysqld has not answered", Code::SlowStart),
    ("mysqld does not let this agent in", Code::AgentLockedOut),
    ("mysqld runs, but this agent cannot connect", Code::AgentLockedOut),
    ("nobody can be elected", Code::NoQuorum),
];

const UNFIT_PREFIXES: &[(&str, Code)] = &[
    ("it is in maintenance", Code::Maintenance),
    ("it is disabled", Code::Disabled),
    ("the cluster is paused", Code::Paused),
    ("it belongs to no cluster", Code::NeverLeads),
    ("it is no voter", Code::NeverLeads),
    ("it is a witness", Code::NeverLeads),
    ("its priority is 0", Code::NeverLeads),
    ("it has errant transactions", Code::ErrantTransactions),
    ("its tables may lack rows", Code::PossibleLoss),
    ("it may lack transactions", Code::PossibleLoss),
];

const CAUSE_PHRASES: &[(&str, CauseCode)] = &[
    ("no leader is known", CauseCode::Start),
    ("not heard any more", CauseCode::LeaderLost),
    ("nothing heard of leader", CauseCode::LeaderLost),
    ("handover", CauseCode::Handover),
    ("handing over", CauseCode::Handover),
    ("hands over", CauseCode::Handover),
    ("requested by", CauseCode::Requested),
    ("found this node ahead", CauseCode::Requested),
    ("mysqld", CauseCode::Mysqld),
    ("cannot serve any more", CauseCode::Requested),
];

const TASK_PHRASES: &[(&str, TaskCode)] = &[
    ("nothing urgent: ", TaskCode::ReviewQuarantine),
    (" is away or its server is down: ", TaskCode::OldPrimaryAway),
];

const HANDOVER_PHRASES: &[(&str, EventCode)] =
    &[("handing over to", EventCode::HandoverProgress), ("given up", EventCode::HandoverAborted)];

fn search<T: Copy>(phrases: &[(&str, T)], text: &str) -> Option<T> {
    phrases.iter().find(|(phrase, _)| text.contains(phrase)).map(|(_, code)| *code)
}

fn decode(prefixes: &[(&str, Code)], text: &str) -> Option<Code> {
    prefixes.iter().find(|(prefix, _)| text.starts_with(prefix)).map(|(_, code)| *code)
}

impl NodeStatus {
    /// Returns the node's warnings with their codes, whatever the version of its agent.
    pub fn typed_warnings(&self) -> Cow<'_, [Warning]> {
        if !self.findings.is_empty() {
            return Cow::Borrowed(&self.findings);
        }
        self.warnings
            .iter()
            .map(|text| decode(WARNING_PREFIXES, text).unwrap_or(Code::Other).warning(text))
            .collect()
    }

    /// Returns the first warning with this code.
    pub fn warning(&self, code: Code) -> Option<Warning> {
        self.typed_warnings().iter().find(|warning| warning.code == code).cloned()
    }

    /// Returns whether the node has a warning with one of these codes.
    pub fn warns_of(&self, codes: &[Code]) -> bool {
        self.typed_warnings().iter().any(|warning| codes.contains(&warning.code))
    }

    /// Returns the kind of reason why the node may not lead, whatever the version of its agent.
    pub fn unfit_cause(&self) -> Option<Code> {
        let text = self.unfit.as_ref()?;
        Some(self.unfit_code.or_else(|| decode(UNFIT_PREFIXES, text)).unwrap_or(Code::CannotLead))
    }
}

impl Refusal {
    /// Returns whether the same request may succeed in a moment.
    pub fn is_transient(&self) -> bool {
        self.transient
            || ["try again in a moment", "wait until it has"].iter().any(|it| self.hint.starts_with(it))
    }
}

impl Response {
    /// Returns the node that an accepted switchover promotes. Older agents name it in the last word of their message.
    pub fn switchover_target(&self) -> Option<NodeId> {
        let Response::Done { message, target } = self else { return None };
        target
            .clone()
            .or_else(|| message.rsplit(' ').next().filter(|word| word.contains(':')).map(NodeId::from))
    }
}

impl Event {
    /// Returns the code of a handover event, and `None` for other kinds.
    pub fn handover_code(&self) -> Option<EventCode> {
        self.code
            .or_else(|| search(HANDOVER_PHRASES, &self.text))
            .filter(|_| self.kind == EventKind::Handover)
    }
}

impl CauseCode {
    /// Classifies a cause that came without a code.
    pub fn from_legacy(text: &str) -> Self {
        search(CAUSE_PHRASES, text).unwrap_or_default()
    }
}

impl ReportHead {
    /// Returns the code of the cause.
    pub fn cause_code(&self) -> CauseCode {
        self.trigger.as_ref().map_or_else(|| CauseCode::from_legacy(&self.cause), |it| it.code)
    }

    pub(crate) fn is_caused_by(&self, leader: &NodeId) -> bool {
        match &self.trigger {
            Some(trigger) => trigger.leader.as_ref() == Some(leader),
            None => self.cause.contains(leader.as_str()),
        }
    }
}

impl Report {
    /// Fills in `todo_codes` if the report came without them.
    pub fn decode_tasks(&mut self) {
        if self.todo_codes.len() != self.todo.len() {
            self.todo_codes =
                self.todo.iter().map(|it| search(TASK_PHRASES, it).unwrap_or_default()).collect();
        }
    }
}

impl NodeExplanation {
    /// Returns the line that restricts the node's vote after a possible data loss.
    pub fn restriction(&self) -> Option<&String> {
        self.vote_restriction
            .as_ref()
            .or_else(|| self.why.iter().find(|it| it.starts_with("its vote counts only")))
    }
}
