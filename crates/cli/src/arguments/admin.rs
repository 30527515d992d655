//! Arguments of the commands for accounts, stacks, doctor and top.

use super::FormatArguments;
use clap::{Args, Subcommand, ValueEnum, ValueHint};
use std::path::PathBuf;
use xenon_api::StackTool;

/// In capitals, as the Go tool writes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "UPPER")]
pub(crate) enum YesNo {
    Yes,
    No,
}

/// The ways to give a password.
#[derive(Args)]
pub(crate) struct PasswordArguments {
    /// The password, as in scripts of the Go tool. Every user of this host can read it in the process list: use one
    /// of the options, or leave it out to be asked.
    #[arg(value_name = "PASSWORD", conflicts_with_all = ["passwd_file", "passwd_stdin"])]
    pub(crate) password: Option<String>,
    /// A file that holds the password on its first line.
    #[arg(long, value_name = "FILE", conflicts_with = "passwd_stdin")]
    pub(crate) passwd_file: Option<PathBuf>,
    /// Read the password from standard input, one line.
    #[arg(long)]
    pub(crate) passwd_stdin: bool,
}

impl std::fmt::Debug for PasswordArguments {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PasswordArguments").field("passwd_file", &self.passwd_file).finish_non_exhaustive()
    }
}

#[derive(Debug, Args)]
pub(crate) struct NewAccountArguments {
    /// Name of the account.
    #[arg(value_name = "USER")]
    pub(crate) user: String,
    /// Hosts that it may connect from: '%' for all, '10.0.0.%', localhost.
    #[arg(value_name = "HOST")]
    pub(crate) host: String,
    #[command(flatten)]
    pub(crate) password: PasswordArguments,
    /// Require TLS; the same as --ssl.
    #[arg(value_name = "YES|NO", ignore_case = true, conflicts_with = "ssl")]
    pub(crate) require_ssl: Option<YesNo>,
    /// Require TLS.
    #[arg(long, value_name = "YES|NO", ignore_case = true)]
    pub(crate) ssl: Option<YesNo>,
}

#[derive(Args)]
pub(crate) struct GrantArguments {
    /// Name of the account.
    #[arg(long)]
    pub(crate) user: String,
    /// Hosts that it may connect from.
    #[arg(long, default_value = "%")]
    pub(crate) host: String,
    /// Its password. Every user of this host can read it in the process list: use one of the next two.
    #[arg(long, value_name = "PASSWORD", conflicts_with_all = ["passwd_file", "passwd_stdin"])]
    pub(crate) passwd: Option<String>,
    /// A file that holds the password on its first line.
    #[arg(long, value_name = "FILE", conflicts_with = "passwd_stdin")]
    pub(crate) passwd_file: Option<PathBuf>,
    /// Read the password from standard input, one line.
    #[arg(long)]
    pub(crate) passwd_stdin: bool,
    /// The database; * = all.
    #[arg(long, default_value = "*")]
    pub(crate) database: String,
    /// The table; * = all of the database.
    #[arg(long, default_value = "*")]
    pub(crate) table: String,
    /// Privileges in MySQL's words, separated by commas.
    #[arg(long, value_name = "PRIVILEGE,…")]
    pub(crate) privs: String,
    /// Require TLS.
    #[arg(long, value_name = "YES|NO", ignore_case = true, default_value = "NO")]
    pub(crate) ssl: YesNo,
}

impl std::fmt::Debug for GrantArguments {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("GrantArguments").field("user", &self.user).finish_non_exhaustive()
    }
}

#[derive(Debug, Args)]
pub(crate) struct DoctorArguments {
    /// More nodes to check, beside the members of this host's cluster.
    #[arg(long, value_name = "NODE,…", value_hint = ValueHint::Other)]
    pub(crate) nodes: Vec<String>,
    /// Show the checks that passed, too.
    #[arg(long, short)]
    pub(crate) verbose: bool,
}

#[derive(Debug, Args)]
pub(crate) struct TopArguments {
    /// Seconds between two updates.
    #[arg(long, value_name = "SECONDS", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub(crate) interval: u64,
    /// Print one frame and exit.
    #[arg(long)]
    pub(crate) once: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum PerfCommand {
    /// Stack and session of every thread of mysqld.
    #[command(after_help = "Examples:\n  xenoncli perf quickstack\n  xenoncli perf quickstack json\n  \
        xenoncli perf quickstack --tool eu-stack --stop\n\n\
        eu-stack (package elfutils) stops one thread at a time, for milliseconds; every other tool stops the whole \
        server while it reads. A server that clients wait for (the primary, or the only replica that acknowledges) \
        is stopped with --stop only, and for at most 0.8 s; any other for at most 15 s. Texts of statements are \
        never shown.\n\n\
        JSON: {status (the text), pid, tool, note, took_ms, cut, threads:[{tid, name, state, wait, session, \
        frames}]}")]
    Quickstack {
        #[command(flatten)]
        format: FormatArguments,
        /// The tool that reads the stacks.
        #[arg(long, value_enum, default_value_t = ToolWord::Auto)]
        tool: ToolWord,
        /// Stop the server for a moment even if clients wait for it.
        #[arg(long)]
        stop: bool,
    },
}

/// A tool that reads stacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ToolWord {
    /// The best one that is installed and does not stop a server that clients wait for.
    Auto,
    /// Only /proc: stops nothing, and shows no functions.
    Proc,
    EuStack,
    Quickstack,
    Gdb,
    Pstack,
}

impl From<ToolWord> for StackTool {
    fn from(word: ToolWord) -> Self {
        match word {
            ToolWord::Auto => StackTool::Auto,
            ToolWord::Proc => StackTool::Proc,
            ToolWord::EuStack => StackTool::EuStack,
            ToolWord::Quickstack => StackTool::Quickstack,
            ToolWord::Gdb => StackTool::Gdb,
            ToolWord::Pstack => StackTool::Pstack,
        }
    }
}

/// A shell with a completion script.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Shell {
    Bash,
    Zsh,
    Fish,
}
