//! Selects the cluster for a command: this host's configuration or a saved context.

use crate::contexts::{Context, Contexts};
use crate::failure::{Failure, Outcome};
use crate::playground::{self, quoted};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use xenon_config::Name;

/// The environment variable that names a context.
pub(crate) const ENVIRONMENT: &str = "XENON_CONTEXT";

/// The global options that select a cluster and a node.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct Access {
    /// Path of the local agent's configuration file (xenon.json).
    #[arg(short, long, global = true, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Use a cluster that was saved with xenoncli context add.
    #[arg(long, global = true, value_name = "CONTEXT", value_hint = clap::ValueHint::Other)]
    pub(crate) context: Option<Name>,
    /// Run the command on this node instead of this host's.
    #[arg(long, global = true, value_name = "NODE", value_hint = clap::ValueHint::Other)]
    pub(crate) on: Option<String>,
}

/// The source of the agents' endpoints and credentials.
#[derive(Debug)]
pub(crate) enum Found {
    /// This host has a configuration.
    Config(PathBuf),
    /// A cluster elsewhere.
    Context(Name, Context),
}

/// Returns this process's overrides of the configuration, and the means to find this host in a member list.
pub(crate) fn environment() -> xenon_config::Environment {
    xenon_config::Environment {
        overrides: xenon_host::config_overrides(),
        local_hosts: xenon_host::local_hosts,
    }
}

/// Fails if the environment overrides a key, for commands that write their own configurations.
pub(crate) fn refuse_overrides(why: &str) -> Outcome {
    match xenon_host::config_overrides().first() {
        None => Ok(()),
        Some((name, _)) => {
            Err(Failure::new(format!("{} is set, and {why}", name.display())).hint("unset it").usage())
        }
    }
}

impl Access {
    /// Resolves the cluster. The order of precedence is the command line, the environment, a configuration in a default
    /// location, and the context selected by `context use`.
    pub(crate) fn find(&self) -> Outcome<Found> {
        let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
        match (&self.config, &self.context) {
            (Some(_), Some(_)) => {
                return Err(Failure::new("-c and --context name two clusters")
                    .hint("use only one of these options")
                    .usage());
            }
            (Some(path), None) => return Ok(Found::Config(path.clone())),
            (None, Some(name)) => return read(name.clone()),
            (None, None) => {}
        }
        let config = set(xenon_config::ENVIRONMENT);
        match (&config, set(ENVIRONMENT)) {
            // Refuse to guess, because the command could stop a server of the wrong cluster.
            (Some(_), Some(_)) => {
                let both = format!(
                    "{} and {ENVIRONMENT} are both set, and name two clusters",
                    xenon_config::ENVIRONMENT
                );
                Err(Failure::new(both)
                    .hint("unset one of them, or select the cluster with -c or --context")
                    .usage())
            }
            (None, Some(name)) => read(named(&name)?),
            _ => match usual(config) {
                Ok(path) => Ok(Found::Config(path)),
                Err(error) => match Contexts::open().and_then(|contexts| contexts.current()) {
                    Ok(Some(name)) => read(name),
                    _ => Err(Failure::new(error.to_string()).hint(match playground::running() {
                        Some(config) => {
                            format!(
                                "for the playground that runs here: export XENON_CONFIG={}",
                                quoted(&config)
                            )
                        }
                        None => "for a cluster on other hosts: xenoncli context add --help".to_owned(),
                    })),
                },
            },
        }
    }
}

fn read(name: Name) -> Outcome<Found> {
    let context = Contexts::open()?.read(&name)?;
    Ok(Found::Context(name, context))
}

fn named(value: &OsString) -> Outcome<Name> {
    let text = value.to_string_lossy();
    text.parse().map_err(|error: xenon_config::NameError| {
        Failure::new(format!("{ENVIRONMENT}: {text} {}", error.what)).hint(error.hint).usage()
    })
}

/// Locates the configuration to use when the command line names none.
pub(crate) fn usual(environment: Option<OsString>) -> Result<PathBuf, xenon_config::LocateError> {
    let cwd = std::env::current_dir().unwrap_or_else(|_| PathBuf::from("."));
    let exe = std::env::current_exe().ok().and_then(|exe| exe.canonicalize().ok());
    let beside = exe.as_deref().and_then(Path::parent).unwrap_or(&cwd);
    xenon_config::locate(None, environment.as_deref(), &cwd, beside)
}
