//! Adds suggestions to usage errors: a subcommand without its group (`xenoncli gtid`), or a node passed as an option.

use crate::arguments::Arguments;
use crate::go_tool_commands::current_form;
use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, CommandFactory};

/// Options that people expect to take a node.
const NODE_OPTIONS: [&str; 5] = ["--to", "--node", "--target", "--host", "--primary"];

/// Suggests the full command for a subcommand without its group, or the positional form for a node option.
pub(crate) fn add_suggestion(error: &mut clap::Error) {
    if error.kind() == ErrorKind::UnknownArgument {
        return suggest_positional_node(error);
    }
    if error.kind() != ErrorKind::InvalidSubcommand {
        return;
    }
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand) else { return };
    let found = full_commands(word, &Arguments::command());
    if !found.is_empty() {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(found));
    }
}

fn suggest_positional_node(error: &mut clap::Error) {
    let (Some(ContextValue::String(option)), Some(ContextValue::StyledStr(usage))) =
        (error.get(ContextKind::InvalidArg), error.get(ContextKind::Usage))
    else {
        return;
    };
    if NODE_OPTIONS.contains(&option.as_str()) && usage.to_string().contains("NODE") {
        let tip = StyledStr::from("pass the node as a positional argument, without an option");
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip]));
    }
}

/// Returns the full commands that end in `word`, such as `cluster gtid` for `gtid`.
fn full_commands(word: &str, root: &Command) -> Vec<String> {
    let families = root.get_subcommands().filter(|family| !family.is_hide_set());
    let within = families.filter(|family| family.get_subcommands().any(|sub| sub.get_name() == word));
    let full = within.map(|family| format!("{} {word}", family.get_name()));
    let mut found: Vec<String> = full.map(|name| current_form(&name).map_or(name, str::to_owned)).collect();
    if root.get_subcommands().any(|sub| sub.get_name() == word) {
        found.push(word.to_owned());
    }
    found.sort();
    found.dedup();
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[test]
    fn usage_errors_suggest_the_right_command() {
        for (line, tip) in [
            (&["xenoncli", "gtid"][..], "'cluster gtid'"),
            (&["xenoncli", "rebuildme"], "'rebuild'"),
            (&["xenoncli", "maintenance", "db2"], "--for <TIME>|--until <TIME>|--end"),
            (&["xenoncli", "nodes"], "'raft nodes'"),
            (&["xenoncli", "mysql", "explain"], "'explain'"),
            (&["xenoncli", "cluster", "stauts"], "'status'"),
            (
                &["xenoncli", "switchover", "--to", "db2"],
                "pass the node as a positional argument, without an option",
            ),
            (
                &["xenoncli", "switchover", "--target=db2"],
                "pass the node as a positional argument, without an option",
            ),
        ] {
            let mut error = Arguments::try_parse_from(line).expect_err("no such command");
            add_suggestion(&mut error);
            assert!(error.to_string().contains(tip), "{error}");
        }
    }
}
