//! Orders and describes the steps of a rolling operation. Does no IO.

use crate::{Failure, Outcome};
use std::fmt;
use xenon_api::{NodeStatus, Value};
use xenon_election::{NodeId, Standing};

/// Variables that make a server reject more statements. The primary must stop writing those statements first.
const STRICTNESS_VARIABLES: [&str; 2] = ["innodb_strict_mode", "sql_require_primary_key"];

/// One step of a rolling restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Step {
    /// Restarts this node's server.
    Restart(String),
    /// Switches over from this node to another.
    SwitchOver(String),
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Restart(node) => {
                write!(f, "{node} restarts as a replica; the next step waits until it has caught up")
            }
            Step::SwitchOver(from) => {
                write!(
                    f,
                    "a replica becomes the primary in place of {from}, whose clients have to connect again"
                )
            }
        }
    }
}

/// Orders replicas first, so that a restarted replica can take over from the primary. `only` selects the nodes; empty
/// means all.
pub(crate) fn restarts(leader: &NodeStatus, only: &[NodeId]) -> Outcome<Vec<Step>> {
    let has_data = |id: &NodeId| leader.members.iter().any(|member| member.id == *id && !member.witness);
    if let Some(unknown) = only.iter().find(|id| !has_data(id)) {
        let what = format!("{unknown} is not a member with a server");
        return Err(Failure::new(what).hint("list the members: xenoncli raft nodes").usage());
    }
    let is_meant = |id: &NodeId| has_data(id) && (only.is_empty() || only.contains(id));
    let replicas = leader.members.iter().map(|member| &member.id).filter(|id| **id != leader.id);
    let mut steps: Vec<Step> =
        replicas.filter(|id| is_meant(id)).map(|id| Step::Restart(id.to_string())).collect();
    if is_meant(&leader.id) {
        let votes = |standing| standing == Standing::Voter;
        let others = leader.members.iter().filter(|member| votes(member.standing) && !member.witness);
        if others.filter(|member| member.id != leader.id).count() == 0 {
            let what = format!("{} has no replica that could take over while its server restarts", leader.id);
            return Err(Failure::new(what).hint("add one: xenoncli cluster add NODE"));
        }
        steps.extend([Step::SwitchOver(leader.id.to_string()), Step::Restart(leader.id.to_string())]);
    }
    Ok(steps)
}

/// Returns advance notes for the operator. `target` is the node that would take over from the primary.
pub(crate) fn notes(leader: &NodeStatus, target: Option<&NodeId>) -> Vec<String> {
    let voters =
        || leader.members.iter().filter(|member| member.standing == Standing::Voter && !member.witness);
    let priority = |id: &NodeId| voters().find(|member| member.id == *id).map(|member| member.priority);
    let mut notes = Vec::new();
    if voters().count() == 2 {
        notes.push("while one of two servers restarts, commits wait for no replica (DEGRADED)".to_owned());
    }
    if target.is_some_and(|target| priority(&leader.id) > priority(target)) {
        let id = &leader.id;
        notes.push(format!("{id} has the higher priority, and becomes the primary again after its restart"));
    }
    notes
}

/// Whether the primary gets a value before its replicas. Replicas must accept everything that the primary writes, so
/// their limits are raised first and lowered last.
pub(crate) fn is_primary_first(name: &str, now: &str, to: &Value) -> bool {
    let number = |text: &str| text.parse::<f64>().ok();
    match to {
        Value::Number(to) if STRICTNESS_VARIABLES.contains(&name) => to != "0",
        Value::Text(to) if STRICTNESS_VARIABLES.contains(&name) => to.eq_ignore_ascii_case("on"),
        Value::Number(to) => number(to).zip(number(now)).is_some_and(|(to, now)| to < now),
        Value::Text(_) | Value::Default => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_nodes_by_direction_of_change() {
        let number = |text: &str| Value::Number(text.to_owned());
        let text = |text: &str| Value::Text(text.to_owned());
        for (name, now, to, expected) in [
            ("max_allowed_packet", "1024", number("4096"), false),
            ("max_allowed_packet", "4096", number("1024"), true),
            ("max_connections", "151", number("151"), false),
            ("long_query_time", "10.000000", number("0.5"), true),
            ("innodb_strict_mode", "0", text("ON"), true),
            ("innodb_strict_mode", "1", text("OFF"), false),
            ("sql_require_primary_key", "0", number("1"), true),
            ("binlog_row_value_options", "", text("PARTIAL_JSON"), false),
            ("max_connections", "500", Value::Default, false),
        ] {
            assert_eq!(is_primary_first(name, now, &to), expected, "{name} {now} {to:?}");
        }
    }
}
