//! The commands that keep working under an older name. Help, messages and the manual use only the current names.

/// Each older command, its current form, and any difference.
pub(crate) const OLDER: &[(&str, &str, &str)] = &[
    ("cluster events", "events", ""),
    (
        "cluster force-majority",
        "repair",
        "It always forces a primary, and takes `--dry-run` and `--confirm NODE`. Its JSON has `keep`, `lost`, `nodes` and `losses`.",
    ),
    ("cluster switchover", "switchover", "It asks no question."),
    ("mysql backup", "backup", ""),
    ("mysql cancelbackup", "backup --cancel", "It also cancels a restore."),
    ("mysql cancelrebuild", "rebuild --cancel", ""),
    ("mysql rebuildme", "rebuild", "It rebuilds this host's node, and asks no question."),
    ("mysql restore", "restore", "It asks no question."),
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

/// Returns the current form of an older command, if it has one.
pub(crate) fn current_form(command: &str) -> Option<&'static str> {
    let (_, current, _) = OLDER.iter().find(|(older, ..)| *older == command)?;
    (!current.is_empty()).then_some(current)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::Arguments;
    use clap::{Command, CommandFactory};

    #[test]
    fn the_hidden_subcommands_are_the_older_ones() {
        let root = Arguments::command();
        let mut hidden = Vec::new();
        // The playground has a hidden command for its own use.
        for group in root.get_subcommands().filter(|group| group.get_name() != "playground") {
            let names = group.get_subcommands().filter(|sub| sub.is_hide_set()).map(Command::get_name);
            hidden.extend(names.map(|name| format!("{} {name}", group.get_name())));
        }
        hidden.sort();
        assert_eq!(hidden, OLDER.iter().map(|(older, ..)| *older).collect::<Vec<_>>());
    }

    #[test]
    fn help_names_no_older_command() {
        fn visit(command: &mut Command) {
            let help = command.render_long_help().to_string();
            let help = help.split_whitespace().collect::<Vec<_>>().join(" ");
            for (older, ..) in OLDER {
                assert!(!help.contains(older), "the help of {} names {older}", command.get_name());
            }
            command.get_subcommands_mut().filter(|sub| !sub.is_hide_set()).for_each(visit);
        }
        visit(&mut Arguments::command());
    }
}
