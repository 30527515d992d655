//! The error type of commands: a message, a hint and an exit code.

use crate::exit::Exit;
use crate::views::Object;
use serde_json::json;
use std::fmt;
use xenon_api::Refusal;
use xenon_channel::ChannelError;
use xenon_diagnosis::Silence;

/// The result of a command.
pub(crate) type Outcome<T = ()> = Result<T, Failure>;

/// A command was refused, or failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    what: String,
    hint: Option<String>,
    /// A result, possibly partial, is already on standard output.
    shown: bool,
    exit: Exit,
    /// The agent did not answer: it is down, hung or unreachable.
    silence: bool,
    /// The transport error, if the agent was unreachable or the call timed out.
    cause: Option<Silence>,
}

impl Failure {
    /// A failure without a hint: what failed, and why.
    pub(crate) fn new(what: impl Into<String>) -> Self {
        Self { what: what.into(), hint: None, shown: false, exit: Exit::Failed, silence: false, cause: None }
    }

    /// Adds a hint that suggests the next step.
    pub(crate) fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Records that a result is already on standard output.
    pub(crate) fn shown(mut self) -> Self {
        self.shown = true;
        self
    }

    /// Marks that the command line itself is wrong: exit code 2.
    pub(crate) fn usage(self) -> Self {
        self.with_exit(Exit::Usage)
    }

    pub(crate) fn with_exit(mut self, exit: Exit) -> Self {
        self.exit = exit;
        self
    }

    pub(crate) fn exit(&self) -> Exit {
        self.exit
    }

    /// Returns whether no agent answered. An invalid reply, or one from the wrong peer, counts as an answer.
    pub(crate) fn is_unreachable(&self) -> bool {
        self.silence
    }

    pub(crate) fn caused_by(self, cause: Silence) -> Self {
        Self { cause: Some(cause), ..self }
    }

    pub(crate) fn cause(&self) -> Option<&Silence> {
        self.cause.as_ref()
    }

    /// Records that no agent answered.
    pub(crate) fn silence(mut self) -> Self {
        self.silence = true;
        self
    }

    /// Returns the message without the hint.
    pub(crate) fn what(&self) -> &str {
        &self.what
    }

    pub(crate) fn hint_text(&self) -> Option<&str> {
        self.hint.as_deref()
    }

    /// Returns `{"ok": false, "what": …, "cure": …}`, unless a result was already printed.
    pub(crate) fn json(&self) -> Option<Object> {
        let hint = self.hint.as_deref().unwrap_or_default();
        let parts = vec![("ok", json!(false)), ("what", json!(self.what)), ("cure", json!(hint))];
        (!self.shown).then(|| Object::new(parts))
    }

    /// Converts an agent's refusal.
    pub(crate) fn refused(node: &str, refusal: &Refusal) -> Self {
        Self::new(format!("{} (refused by {node})", refusal.what)).hint(refusal.hint.clone())
    }

    /// Converts a transport error.
    pub(crate) fn call(error: &ChannelError) -> Self {
        let cause = match error {
            ChannelError::Unreachable { reason, host_silent: true, .. } => {
                Some(Silence::HostUnreachable(reason.clone()))
            }
            ChannelError::Unreachable { reason, .. } => Some(Silence::Unreachable(reason.clone())),
            ChannelError::Timeout { after, .. } => Some(Silence::Timeout(*after)),
            _ => None,
        };
        let failure = match error {
            ChannelError::Refused { peer, status: 400, body, .. } => Self::new(format!("{peer}: {body}"))
                .hint("install the same version of xenon and xenoncli on all hosts"),
            // In these errors, the hint follows the first semicolon.
            other => match other.to_string().split_once("; ") {
                Some((what, hint)) => Self::new(what).hint(hint),
                None => Self::new(other.to_string()),
            },
        };
        Self { silence: cause.is_some(), cause, ..failure }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "xenoncli: {}", self.what)?;
        match &self.hint {
            Some(hint) => write!(f, "\n  try: {hint}"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for Failure {}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        Self::new(format!("{error:#}"))
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self::new(error.to_string())
    }
}

impl From<serde_json::Error> for Failure {
    fn from(error: serde_json::Error) -> Self {
        Self::new(format!("JSON: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_of_another_version() {
        let error = ChannelError::Refused {
            peer: "10.0.0.1:8801".to_owned(),
            path: "/peer/v1/call".to_owned(),
            status: 400,
            body: "this agent speaks protocol version 2, the caller 1".to_owned(),
        };
        assert_eq!(
            Failure::call(&error).to_string(),
            "xenoncli: 10.0.0.1:8801: this agent speaks protocol version 2, the caller 1\n  \
             try: install the same version of xenon and xenoncli on all hosts"
        );
    }

    #[test]
    fn a_failure_as_json() {
        let failure = Failure::new("it is so").hint("do this");
        let json = failure.json().map(|json| serde_json::to_string(&json).unwrap());
        assert_eq!(json.as_deref(), Some(r#"{"ok":false,"what":"it is so","cure":"do this"}"#));
        assert!(failure.shown().json().is_none(), "standard output holds one object");
    }
}
