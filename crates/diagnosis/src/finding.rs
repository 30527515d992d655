//! Findings about a cluster, and the commands that resolve them.

use crate::State;
use serde::Serialize;
use std::fmt;
use xenon_api::{Choice, Code, Command, Level, Severity, Warning};
use xenon_election::NodeId;

/// One command that an operator has to run, and where.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Remedy {
    /// The node on whose host the command runs.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub node: NodeId,
    /// The command.
    pub command: Command,
    /// The command line.
    run: String,
}

impl Remedy {
    /// Creates the remedy of running `command` on `node`.
    pub fn new(node: &NodeId, command: Command) -> Self {
        Self { node: node.clone(), run: command.to_string(), command }
    }

    /// Creates the remedy that takes a choice. Its command line has every option that the choice needs.
    pub fn of_choice(choice: &Choice) -> Self {
        let keep = &choice.plan.keep;
        let Some(site) = &choice.site else {
            return Self::new(keep, Command::ForceMajority { node: keep.to_string() });
        };
        let mut remedy = Self::new(keep, Command::PromoteSite { site: site.clone() });
        if choice.is_last_resort {
            // `site promote` never gives up surviving transactions, and a site may have several histories.
            remedy.run = Command::ForceMajority { node: keep.to_string() }.to_string();
        } else if choice.replicas.is_empty() {
            remedy.run += " --without-replica";
        }
        remedy
    }
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.command.is_local() {
            true => write!(f, "run on {}: {}", self.node, self.run),
            false => write!(f, "run: {}", self.run),
        }
    }
}

/// A problem or a note.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "HealthFinding"))]
pub struct Finding {
    /// The state of a cluster whose worst finding this is; HEALTHY for a note.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub state: State,
    /// The nodes concerned; empty for the cluster as a whole.
    pub nodes: Vec<String>,
    /// The message, including the command. Its wording may change.
    pub text: String,
    /// The stable code; the manual lists them under Findings.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub code: Code,
    /// The urgency.
    pub severity: Severity,
    /// The level that selects the colour.
    pub level: Level,
    /// The member, account, directory or setting concerned; may be empty.
    pub subject: String,
    /// One command for each node; empty if no single command resolves the finding.
    pub remedies: Vec<Remedy>,
}

impl Finding {
    /// Creates a finding about the whole cluster.
    pub(crate) fn of_cluster(state: State, warning: Warning) -> Self {
        let severity = match state {
            State::Healthy | State::Maintenance => Severity::Note,
            State::Attention => Severity::Warning,
            _ => Severity::Critical,
        };
        let Warning { code, subject, message: text, .. } = warning;
        Self {
            state,
            nodes: Vec::new(),
            text,
            code,
            severity,
            level: state.level(),
            subject,
            remedies: Vec::new(),
        }
    }

    /// Creates a finding about a node, on which the warning's command is to run.
    pub(crate) fn of_node(state: State, node: &NodeId, mut warning: Warning) -> Self {
        let command = warning.command.take().filter(|command| *command != Command::Unknown);
        let remedies = command.map(|command| Remedy::new(node, command)).into_iter().collect();
        Self { nodes: vec![node.to_string()], remedies, ..Self::of_cluster(state, warning) }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.state.is_ok() {
            f.write_str("Note: ")?;
        }
        if !self.nodes.is_empty() {
            write!(f, "{}: ", self.nodes.join(", "))?;
        }
        f.write_str(&self.text)
    }
}

/// Sorts findings from worst to best, and joins those that would print the same line for several nodes.
pub(crate) fn merged(findings: Vec<Finding>) -> Vec<Finding> {
    let mut merged: Vec<Finding> = Vec::new();
    for new in findings {
        match merged.iter_mut().find(|it| (it.state, it.code, &it.text) == (new.state, new.code, &new.text)) {
            Some(same) => {
                same.nodes.extend(new.nodes);
                same.remedies.extend(new.remedies);
            }
            None => merged.push(new),
        }
    }
    merged.sort_by_key(|finding| finding.state);
    merged
}
