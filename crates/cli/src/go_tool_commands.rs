//! The Go tool's names of commands, which keep working. Help, messages and the manual use only the current names.

/// Each such command, its current form, and any difference.
pub(crate) const GO_TOOL_COMMANDS: &[(&str, &str, &str)] = &[
    ("mysql backup", "backup", ""),
    ("mysql cancelbackup", "backup --cancel", "It also cancels a restore."),
    ("mysql rebuildme", "rebuild", "It rebuilds this host's node, and asks no question."),
    ("raft add", "cluster add", ""),
    ("raft disablechecksemisync", "", "It does nothing: commits still wait for their acknowledgement."),
    ("raft enablechecksemisync", "", "It does nothing: the agent always manages semi-sync."),
    ("raft remove", "cluster remove", ""),
    (
        "raft trytoleader",
        "switchover NODE --force",
        "It promotes this host's node; `--no-wait` returns at once. `--with-errant` promotes an INVALID node and keeps its errant transactions, which `repair` proposes when it is needed.",
    ),
];

/// Returns the current form of a command of the Go tool, if it has one.
pub(crate) fn current_form(command: &str) -> Option<&'static str> {
    let (_, current, _) = GO_TOOL_COMMANDS.iter().find(|(name, ..)| *name == command)?;
    (!current.is_empty()).then_some(current)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::Arguments;
    use clap::{Command, CommandFactory};

    #[test]
    fn the_hidden_subcommands_are_those_of_the_go_tool() {
        let root = Arguments::command();
        let mut hidden = Vec::new();
        // The playground has a hidden command for its own use.
        for group in root.get_subcommands().filter(|group| group.get_name() != "playground") {
            let names = group.get_subcommands().filter(|sub| sub.is_hide_set()).map(Command::get_name);
            hidden.extend(names.map(|name| format!("{} {name}", group.get_name())));
        }
        hidden.sort();
        assert_eq!(hidden, GO_TOOL_COMMANDS.iter().map(|(name, ..)| *name).collect::<Vec<_>>());
    }

    #[test]
    fn help_names_no_command_of_the_go_tool() {
        fn visit(command: &mut Command) {
            let help = command.render_long_help().to_string();
            let help = help.split_whitespace().collect::<Vec<_>>().join(" ");
            for (name, ..) in GO_TOOL_COMMANDS {
                assert!(!help.contains(name), "the help of {} names {name}", command.get_name());
            }
            command.get_subcommands_mut().filter(|sub| !sub.is_hide_set()).for_each(visit);
        }
        visit(&mut Arguments::command());
    }
}
