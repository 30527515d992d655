//! `xenoncli uninstall`: undoes `setup`. The node leaves its cluster, and the distribution's service runs the server again.
//!
//! No data is deleted. xenon.json is moved only when that service runs, and a repeated command starts over until then.

use super::files::{LOGIN_FILE, OPTION_FILE};
use super::local_login::{self, LOCAL_LOGIN};
use super::standalone::{self, Mode, STANDALONE_FILE};
use super::system::{self, Unit};
use super::{STATE_DIR, data_dir, require_root, require_this_host};
use crate::access::Access;
use crate::arguments::Confirmed;
use crate::failure::{Failure, Outcome};
use crate::output::{self, Output, note};
use crate::prompt;
use crate::session::{self, Session};
use anyhow::Context;
use std::path::Path;
use std::time::Duration;
use xenon_config::{Config, Credential, DEFAULT_PATH, Keyring};
use xenon_mysql::{MysqlClient, MysqlClientOptions};
use xenon_mysqld::{MysqldOptions, find_mysqld, program_dialect};
use xenon_operations::leaving::{self, Left};

const FORMER_CONFIG: &str = "/etc/xenon/xenon.json.uninstalled";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const FORCE_HINT: &str =
    "see xenoncli status, and repeat the command. If the cluster cannot be repaired, add --force";

/// Arguments of `xenoncli uninstall`.
#[derive(Debug, clap::Args)]
pub(crate) struct UninstallArguments {
    /// Do not ask the cluster to remove this node, and do not wait for its server. Remove the member on another host.
    #[arg(long)]
    force: bool,
    /// How long to wait for the server, and for the remaining members to be healthy.
    #[arg(long, value_name = "SECONDS", default_value_t = 120, value_parser = crate::arguments::time::seconds(1..=3600))]
    wait: u64,
}

pub(crate) async fn run(
    arguments: Confirmed<UninstallArguments>,
    access: &Access,
    output: Output,
) -> Outcome {
    require_this_host(access)?;
    require_root()?;
    if Path::new(DEFAULT_PATH).exists() {
        let config = session::configuration(Path::new(DEFAULT_PATH))?;
        if config.mysql.defaults_file != Path::new(OPTION_FILE)
            || config.raft.meta_datadir != Path::new(STATE_DIR)
        {
            return Err(Failure::new("xenoncli setup did not configure this host")
                .hint("follow install/install.md in the manual"));
        }
        if arguments.asks() {
            prompt::confirm("Take this host out of its cluster, and restart mysqld without Xenon?")?;
        }
        Box::pin(hand_back(&config, &arguments.command)).await?;
        std::fs::rename(DEFAULT_PATH, FORMER_CONFIG)
            .with_context(|| format!("cannot create {FORMER_CONFIG}"))?;
    } else if !Path::new(FORMER_CONFIG).exists() {
        return Err(Failure::new(format!("this host is not set up: {DEFAULT_PATH} does not exist")));
    }
    xenon_host::remove_if_exists(Path::new(LOGIN_FILE))?;
    if let Some(kept) = data_dir::move_to_subdirectory(Path::new(STATE_DIR), "uninstalled")? {
        note(&format!("moved the agent's state, with any quarantined transactions, to {}", kept.display()));
    }
    let state = match standalone::installed_mode() {
        Some(Mode::ReadOnly) => {
            format!("does not replicate, and is read-only until you edit {STANDALONE_FILE}")
        }
        _ => "is writable".to_owned(),
    };
    let message =
        format!("Xenon no longer manages this host. Its server {state}. The login is in {LOCAL_LOGIN}");
    output::done(output, "", &message)
}

/// Takes the server from the agent, and gives it to the distribution's service.
async fn hand_back(config: &Config, arguments: &UninstallArguments) -> Outcome {
    let units = Unit::of_server().await?;
    if let Some(unit) = units.iter().find(|unit| unit.runs_server) {
        if standalone::installed_mode().is_some() {
            return Ok(());
        }
        return Err(Failure::new(format!("{} is running beside the agent", unit.name)).hint("stop it first"));
    }
    for unit in &units {
        unit.retire().await?;
    }
    let program = find_mysqld(&config.mysql.basedir).context("mysql.basedir has no server")?;
    let dialect = program_dialect(&program).await.context("the server cannot be used")?;
    let wait = Duration::from_secs(arguments.wait);
    let mode = if arguments.force { Mode::ReadOnly } else { leave(wait).await? };
    system::stop_agent().await?;
    let server_id = match client(config).make_standalone(wait).await {
        Ok(id) => Some(id),
        Err(error) if arguments.force => {
            note(&format!("xenoncli: warning: the server keeps its replication source: {error}"));
            None
        }
        Err(error) => return Err(Failure::new(error.to_string()).hint("repeat the command")),
    };
    if server_id.is_some() && config.bootstrap.admin_passwd.is_some() {
        let freed = client(config).free_administrator(&config.bootstrap.admin_user, wait).await;
        freed.map_err(|error| Failure::new(error.to_string()).hint("repeat the command"))?;
    }
    if server_id.is_some() && dialect.has_set_persist() && local_login::had_package_account() {
        let added = client(config).add_package_account(wait).await;
        added.map_err(|error| Failure::new(error.to_string()).hint("repeat the command"))?;
    }
    let server = MysqldOptions {
        mysqld: program,
        defaults_file: config.mysql.defaults_file.clone(),
        extra_args: Vec::new(),
        data_dir: None,
        user: None,
        meta_dir: config.raft.meta_datadir.clone(),
    };
    standalone::install(&server, &dialect, server_id, mode)?;
    // Only MariaDB's account can be restored: MySQL's packages choose a random password.
    if dialect.is_mariadb() && server_id.is_some() {
        local_login::restore_package_login()?;
    }
    note("shutting mysqld down");
    system::retire_agent().await?;
    let service = system::reinstate_server().await.map_err(|error| {
        Failure::from(error)
            .hint(format!("find the cause with journalctl, correct {OPTION_FILE}, and repeat the command"))
    })?;
    match service {
        Some(name) => note(&format!("{name} is enabled and running")),
        None => note("xenoncli: warning: the server has no systemd unit, so start mysqld yourself"),
    }
    Ok(())
}

/// Takes this node out of its cluster, and returns the mode in which its server goes on.
async fn leave(wait: Duration) -> Outcome<Mode> {
    system::start_agent().await?;
    let session = Session::from_config(DEFAULT_PATH.into())?;
    match leaving::leave(&session, wait).await.map_err(|failure| failure.hint(FORCE_HINT))? {
        Left::WithCurrentData => Ok(Mode::Writable),
        Left::WithOutdatedData => Ok(Mode::ReadOnly),
    }
}

/// Returns a client with the agent's account. During a rotation, the server may have an earlier password.
pub(super) fn client(config: &Config) -> MysqlClient {
    let client = MysqlClient::new(MysqlClientOptions {
        host: config.mysql.host.clone(),
        port: config.mysql.port,
        socket: config.mysql.socket.clone(),
        user: config.mysql.admin.clone(),
        password: config.mysql.passwd.expose().into(),
        connect_deadline: CONNECT_TIMEOUT,
    });
    let keyring = xenon_config::load_keyring(config).unwrap_or_else(|_| Keyring::new(config));
    let passwords = keyring.accepted(Credential::AgentPassword).into_iter();
    client.passwords().set_candidates(passwords.map(|password| password.expose().into()).collect());
    client
}
