//! Reads the commands of the manual, runs them, and compares their output with the documented one.

pub mod comparison;
pub mod example;
pub mod markdown;
pub mod shell;

use anyhow::Result;
use markdown::{CommandLine, Document};
use std::path::Path;
use std::time::Duration;

/// The path of the quick start in the repository.
pub const QUICK_START: &str = "docs/learn/quick-start.md";
/// The longest wait for a healthy cluster or for the documented output.
const WAIT_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the root of the repository.
pub fn root() -> &'static Path {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.parent().unwrap_or(tests)
}

/// Returns the commands in the console blocks of the quick start.
///
/// # Errors
/// The page cannot be read.
pub fn quick_start_commands() -> Result<Vec<CommandLine>> {
    let mut page = Document::parse(&std::fs::read_to_string(root().join(QUICK_START))?);
    page.blocks.retain(|block| block.info == ["console"]);
    Ok(page.command_lines())
}
