//! Arguments of the commands for accounts, stacks, doctor and top.

use super::FormatArguments;
use clap::{Args, Subcommand, ValueEnum, ValueHint};
use std::path::PathBuf;
use xenon_api::StackTool;

/// A boolean argument, in upper case for compatibility with the Go tool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "UPPER")]
pub(crate) enum YesNo {
    Yes,
    No,
}

/// The sources of a password.
#[derive(Args)]
pub(crate) struct PasswordArguments {
    /// Password of the account. It is visible in the process list, so prefer --passwd-file or --passwd-stdin, or omit
    /// it to be prompted.
    #[arg(value_name = "PASSWORD", conflicts_with_all = ["passwd_file", "passwd_stdin"])]
    pub(crate) password: Option<String>,
    /// Read the password from the first line of this file.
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
    /// Host pattern of the account, such as '%', '10.0.0.%' or localhost.
    #[arg(value_name = "HOST")]
    pub(crate) host: String,
    #[command(flatten)]
    pub(crate) password: PasswordArguments,
    /// Whether the account requires TLS (positional form of --ssl).
    #[arg(value_name = "YES|NO", ignore_case = true, conflicts_with = "ssl")]
    pub(crate) require_ssl: Option<YesNo>,
    /// Whether the account requires TLS.
    #[arg(long, value_name = "YES|NO", ignore_case = true)]
    pub(crate) ssl: Option<YesNo>,
}

#[derive(Args)]
pub(crate) struct GrantArguments {
    /// Name of the account.
    #[arg(long)]
    pub(crate) user: String,
    /// Host pattern of the account.
    #[arg(long, default_value = "%")]
    pub(crate) host: String,
    /// Password of the account. It is visible in the process list, so prefer --passwd-file or --passwd-stdin.
    #[arg(long, value_name = "PASSWORD", conflicts_with_all = ["passwd_file", "passwd_stdin"])]
    pub(crate) passwd: Option<String>,
    /// Read the password from the first line of this file.
    #[arg(long, value_name = "FILE", conflicts_with = "passwd_stdin")]
    pub(crate) passwd_file: Option<PathBuf>,
    /// Read the password from standard input, one line.
    #[arg(long)]
    pub(crate) passwd_stdin: bool,
    /// Database to grant privileges on, or * for all.
    #[arg(long, default_value = "*")]
    pub(crate) database: String,
    /// Table to grant privileges on, or * for all tables of the database.
    #[arg(long, default_value = "*")]
    pub(crate) table: String,
    /// Comma-separated privileges, such as SELECT,INSERT.
    #[arg(long, value_name = "PRIVILEGE,…")]
    pub(crate) privs: String,
    /// Whether the account requires TLS.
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
    /// Additional nodes to check, such as those that are not members yet.
    #[arg(long, value_name = "NODE,…", value_hint = ValueHint::Other)]
    pub(crate) nodes: Vec<String>,
    /// Show the checks that passed, too.
    #[arg(long, short)]
    pub(crate) verbose: bool,
}

#[derive(Debug, Args)]
pub(crate) struct TopArguments {
    /// Seconds between two updates.
    #[arg(long, value_name = "SECONDS", default_value_t = 1, value_parser = crate::arguments::time::seconds(1..=3600))]
    pub(crate) interval: u64,
    /// Print one frame and exit.
    #[arg(long)]
    pub(crate) once: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum PerfCommand {
    /// Print the stack and session of every mysqld thread.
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
        #[arg(long, value_enum, default_value_t = StackToolArgument::Auto)]
        tool: StackToolArgument,
        /// Allow the tool to pause mysqld briefly, even if that delays clients.
        #[arg(long)]
        stop: bool,
    },
}

/// A tool that reads stacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum StackToolArgument {
    /// Use the best installed tool that does not delay clients.
    Auto,
    /// Read /proc only, which pauses nothing but shows no function names.
    Proc,
    EuStack,
    Quickstack,
    Gdb,
    Pstack,
}

impl From<StackToolArgument> for StackTool {
    fn from(word: StackToolArgument) -> Self {
        match word {
            StackToolArgument::Auto => StackTool::Auto,
            StackToolArgument::Proc => StackTool::Proc,
            StackToolArgument::EuStack => StackTool::EuStack,
            StackToolArgument::Quickstack => StackTool::Quickstack,
            StackToolArgument::Gdb => StackTool::Gdb,
            StackToolArgument::Pstack => StackTool::Pstack,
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
