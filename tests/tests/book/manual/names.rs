//! Checks that the manual and the programs' messages use only the current names of commands.

use super::quotes::product_source;
use anyhow::{Context, Result};
use xenon_tests::manual::markdown::documents;
use xenon_tests::manual::root;

/// These pages list the older names, or explain them to a user of the Go tool.
const EXCEPTIONS: [&str; 2] = ["docs/reference/xenoncli.md", "docs/migrate/go-tool.md"];

/// Returns the commands in the reference's table of the Go tool's commands.
fn go_tool_commands() -> Result<Vec<String>> {
    let reference = std::fs::read_to_string(root().join(EXCEPTIONS[0]))?;
    let (_, table) =
        reference.split_once("## Commands of the Go tool").context("the section of its commands")?;
    let names = table.lines().filter_map(|row| row.strip_prefix("| `")?.split('`').next());
    let commands: Vec<String> = names.map(|name| format!("xenoncli {name}")).collect();
    assert!(commands.len() >= 8, "{commands:?}");
    Ok(commands)
}

#[test]
fn nothing_recommends_an_older_command() {
    let mut texts = vec![("the source".to_owned(), product_source().unwrap())];
    for (path, text) in documents(root()).unwrap() {
        if !EXCEPTIONS.iter().any(|page| path.ends_with(page)) {
            texts.push((path.display().to_string(), text));
        }
    }
    let older = go_tool_commands().unwrap();
    let mut found = Vec::new();
    for (place, text) in texts {
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        found.extend(older.iter().filter(|name| text.contains(*name)).map(|name| format!("{place}: {name}")));
    }
    assert!(found.is_empty(), "{found:#?}");
}
