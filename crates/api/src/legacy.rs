//! Typed access to the warnings of any agent. Agents of version 0.1 send only text, which is decoded here and nowhere
//! else. The tables quote those releases, so they do not change when a message is reworded.

use crate::{Code, NodeStatus, Warning};
use std::borrow::Cow;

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
