//! Arguments of `status`, and the `--yes` option of commands that interrupt clients.

use clap::Args;
use std::io::IsTerminal;

#[derive(Debug, Args)]
pub(crate) struct StatusArguments {
    /// Refresh every second until you press q or Ctrl-C.
    #[arg(long, short)]
    pub(crate) watch: bool,
    /// Print one line, and report the cluster's health in the exit code.
    #[arg(long, conflicts_with = "watch")]
    pub(crate) check: bool,
}

#[derive(Debug, Args)]
pub(crate) struct NoArguments {}

/// A command that interrupts clients.
#[derive(Debug, Args)]
pub(crate) struct Confirmed<T: Args> {
    #[command(flatten)]
    pub(crate) command: T,
    /// Skip the confirmation prompt, which appears only on a terminal.
    #[arg(long, short)]
    yes: bool,
}

impl<T: Args> Confirmed<T> {
    /// Returns whether to prompt: the command runs on a terminal, without `--yes`.
    pub(crate) fn asks(&self) -> bool {
        !self.yes && std::io::stdin().is_terminal() && std::io::stderr().is_terminal()
    }
}
