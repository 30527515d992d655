//! `xenoncli playground`: a real cluster on this machine, to look at and to break.

mod detach;
mod events;
mod guard;
mod introduction;
mod outside;
mod progress;
mod start;
mod status;
mod stop;

use crate::failure::{Failure, Outcome};
use crate::output::Output;
use clap::{Args, Subcommand, ValueEnum};
use std::path::PathBuf;
use xenon_playground::{Flavor, Node, SITES, State};

#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:\n  \
        xenoncli playground                         three nodes, until Ctrl-C\n  \
        xenoncli playground --nodes 5 --detach      five nodes, in the background\n  \
        xenoncli playground --server mariadb        three nodes of MariaDB\n  \
        xenoncli playground --sites                 an active and a standby site, of three nodes each\n  \
        xenoncli playground --outside               empty nodes, and a server to import\n  \
        xenoncli playground status --output json    endpoints, directories, accounts and processes\n  \
        xenoncli playground stop\n\n\
        The playground needs MySQL 5.7 or later: --basedir, MYSQL_BASEDIR, or mysqld on PATH.\n\
        For MariaDB 10.6 or later: --basedir, MARIADB_BASEDIR, or mariadbd on PATH."
)]
pub(crate) struct PlaygroundArguments {
    #[command(subcommand)]
    command: Option<PlaygroundCommand>,
    #[command(flatten)]
    start: StartArguments,
}

#[derive(Debug, Args)]
struct StartArguments {
    /// Number of nodes.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=15))]
    nodes: u8,
    #[command(flatten)]
    place: LocationArguments,
    /// Run the playground in the background.
    #[arg(long)]
    detach: bool,
    /// Keep the data when the playground stops.
    #[arg(long)]
    keep: bool,
    /// Take a backup and archive all transactions, to try point-in-time recovery.
    #[arg(long)]
    backups: bool,
    /// Start two sites, east and west, each with that number of nodes, at most three.
    #[arg(long)]
    sites: bool,
    /// Form no cluster, and start a server without an agent, to try xenoncli import.
    #[arg(long, conflicts_with = "backups")]
    outside: bool,
    /// Server type.
    #[arg(long, value_enum, default_value_t)]
    server: Server,
    /// Installation directory of the server.
    #[arg(long, value_name = "DIR")]
    basedir: Option<PathBuf>,
    /// Internal: marks the background process.
    #[arg(long, hide = true)]
    background: bool,
}

impl StartArguments {
    fn all_nodes(&self) -> usize {
        usize::from(self.nodes) * if self.sites { SITES.len() } else { 1 }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
enum Server {
    #[default]
    Mysql,
    Mariadb,
}

impl Server {
    fn flavor(self) -> Flavor {
        match self {
            Self::Mysql => Flavor::MySql,
            Self::Mariadb => Flavor::MariaDb,
        }
    }

    /// Returns the value for `--server`.
    fn word(self) -> &'static str {
        match self {
            Self::Mysql => "mysql",
            Self::Mariadb => "mariadb",
        }
    }
}

#[derive(Debug, Args)]
struct LocationArguments {
    /// Location of the playground [default: xenon/playground below XDG_STATE_HOME, or below ~/.local/state].
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum PlaygroundCommand {
    /// Stop the playground, even if it was started in another terminal.
    #[command(after_help = "Example:\n  xenoncli playground stop --remove")]
    Stop {
        #[command(flatten)]
        place: LocationArguments,
        /// Remove the data even if the playground was started with --keep.
        #[arg(long)]
        remove: bool,
    },
    /// List the playground's endpoints, directories, accounts and processes.
    #[command(after_help = "Example:\n  xenoncli playground status --output json")]
    Status {
        #[command(flatten)]
        place: LocationArguments,
    },
    /// Internal: stop the playground when its owning process exits.
    #[command(hide = true)]
    Guard {
        #[command(flatten)]
        place: LocationArguments,
    },
}

impl LocationArguments {
    fn dir(&self) -> Outcome<PathBuf> {
        let given = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let dir = match &self.dir {
            Some(dir) => std::path::absolute(dir)?,
            None => given("XDG_STATE_HOME")
                // Services and cron may lack HOME, so fall back to the account's home directory.
                .or_else(|| given("HOME").or_else(std::env::home_dir).map(|home| home.join(".local/state")))
                .ok_or_else(|| Failure::new("neither XDG_STATE_HOME nor HOME is set").hint("give --dir DIR"))?
                .join("xenon/playground"),
        };
        // Processes have the real path in their arguments.
        Ok(dir.canonicalize().unwrap_or(dir))
    }
}

/// The configuration of the first node of a playground that runs in the default directory.
pub(crate) fn running() -> Option<PathBuf> {
    let state = State::read(&LocationArguments { dir: None }.dir().ok()?).ok()??;
    state.nodes.first().filter(|_| state.is_running()).map(Node::config)
}

pub(crate) async fn run(arguments: PlaygroundArguments, output: Output) -> Outcome {
    match arguments.command {
        Some(PlaygroundCommand::Stop { place, remove }) => stop::run(&place.dir()?, remove, output),
        Some(PlaygroundCommand::Status { place }) => status::run(&place.dir()?, output).await,
        Some(PlaygroundCommand::Guard { place }) => guard::run(&place.dir()?),
        None => {
            crate::access::refuse_overrides("it would apply to every node of the playground")?;
            let dir = arguments.start.place.dir()?;
            if arguments.start.detach {
                detach::run(&dir, &arguments.start, output).await
            } else {
                Box::pin(start::run(dir, arguments.start)).await
            }
        }
    }
}

/// Returns `--dir` for suggested commands, or nothing for the default directory.
fn dir_option(dir: &std::path::Path) -> String {
    let usual = LocationArguments { dir: None }.dir();
    if usual.is_ok_and(|usual| usual == dir) { String::new() } else { format!(" --dir {}", quoted(dir)) }
}

/// Quotes a path for the shell.
pub(crate) fn quoted(path: &std::path::Path) -> String {
    let text = path.display().to_string();
    let plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "/._-+:@%,".contains(c));
    if plain { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
