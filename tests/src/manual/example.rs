//! Runs a documented command and checks its output.

use super::comparison::missing_line;
use super::{POLL_INTERVAL, WAIT_TIMEOUT};
use anyhow::{Result, anyhow};
use std::time::Instant;

/// Subcommands of `xenoncli` that change nothing, and can therefore be repeated.
const READ_ONLY: [&str; 5] = ["status", "explain", "failover", "doctor", "backup log"];

/// The output that a page shows below a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Example {
    /// The page's path in the repository.
    pub page: String,
    /// The line of the command, counted from 1.
    pub line: usize,
    /// The documented output.
    pub output: String,
}

impl Example {
    /// Calls `run`, and fails unless its output matches. A read-only command is repeated until it does, because
    /// statuses and reports lag behind the action that changes them.
    pub fn check(&self, command: &str, run: impl Fn() -> Result<String>) -> Result<String> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let result = run().and_then(|actual| match missing_line(&self.output, &actual) {
                None => Ok(actual),
                Some(line) => {
                    Err(anyhow!("{}:{} shows\n{line}\nbut the output is\n{actual}", self.page, self.line))
                }
            });
            if result.is_ok() || !is_read_only(command) || Instant::now() > deadline {
                return result;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

/// Returns whether a command changes nothing, and can therefore be repeated.
pub fn is_read_only(command: &str) -> bool {
    let (_, arguments) = command.split_once(' ').unwrap_or_default();
    command.contains("--dry-run") || READ_ONLY.iter().any(|name| arguments.starts_with(name))
}

#[test]
fn only_read_only_commands_are_repeated() {
    let example = Example { page: "a.md".to_owned(), line: 1, output: "done".to_owned() };
    for (command, is_repeated) in [("xenoncli status", true), ("xenoncli switchover", false)] {
        let next = std::cell::Cell::new("waiting");
        assert_eq!(example.check(command, || Ok(next.replace("done").to_owned())).is_ok(), is_repeated);
    }
}
