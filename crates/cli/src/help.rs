//! `xenoncli --help`: the daily commands first, in groups.

use crate::arguments::Arguments;
use crate::page::wrap;
use clap::{Command, CommandFactory, FromArgMatches};

/// The commands of the first page, in the order in which it shows them.
const GROUPS: [(&str, &[&str]); 4] = [
    ("Look", &["status", "primary", "events", "failover", "explain", "top", "doctor"]),
    ("Act", &["repair", "switchover", "rolling", "maintenance", "rebuild", "backup", "restore", "site"]),
    (
        "Set up",
        &["playground", "setup", "init", "adopt", "import", "rotate", "cluster", "context", "uninstall"],
    ),
    ("More", &["mysql", "raft", "xenon", "perf", "completions", "man", "version"]),
];
/// Columns of the page.
const WIDTH: usize = 100;
/// Columns before a command's description.
const INDENT: usize = 15;

/// Reads the command line.
pub(crate) fn parse() -> Result<Arguments, clap::Error> {
    let mut command = Arguments::command();
    let page = page(&command);
    command = command.help_template(page);
    let matches = command.try_get_matches_from_mut(std::env::args_os())?;
    Arguments::from_arg_matches(&matches).map_err(|error| error.format(&mut command))
}

fn page(command: &Command) -> String {
    let styles = command.get_styles();
    let (header, name_style) = (styles.get_header(), styles.get_literal());
    let mut text = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (group, names) in GROUPS {
        text.push_str(&format!("\n{header}{group}:{header:#}\n"));
        for name in names {
            let about = command.find_subcommand(name).and_then(Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            let about = wrap(&about, WIDTH - INDENT).join(&format!("\n{:INDENT$}", ""));
            text.push_str(&format!(
                "  {name_style}{name}{name_style:#}{:1$}{about}\n",
                "",
                INDENT - 2 - name.len()
            ));
        }
    }
    text.push_str(&format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}"));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_one_group() {
        let command = Arguments::command();
        let shown = command.get_subcommands().filter(|sub| !sub.is_hide_set());
        let mut all: Vec<&str> = shown.map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| *names).copied().collect();
        all.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, all);
        assert!(page(&command).lines().all(|line| line.chars().count() <= WIDTH + 20), "but for its colours");
    }
}
