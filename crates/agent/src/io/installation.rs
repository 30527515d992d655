//! Notices when a package upgrade has replaced the running server's files, and upgrades MariaDB's system tables.
//! It also reads the variables that the server has persisted, and has it reopen rotated logs.
//!
//! The agent takes these duties over from the server's own service. Like that service, it upgrades tables only after it has
//! started the server itself.

use super::Context;
use super::log_rotation::LogFiles;
use anyhow::{Context as _, Result};
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use xenon_api::{Code, EventKind, Severity, SystemTables, UpgradeFacts, Warning};
use xenon_dialect::{Dialect, server_name};
use xenon_mysql::link::text;
use xenon_mysqld::{
    KeptVariables, accepts_native_passwords, has_old_system_tables, program_dialect, rejected_option,
};

const CHECK_INTERVAL: Duration = Duration::from_secs(10);
const STARTUP_INTERVAL: Duration = Duration::from_secs(1);
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// An election ends the session of the upgrade.
const UPGRADE_ATTEMPTS: u32 = 3;

/// The results of the checks.
#[derive(Default)]
pub(crate) struct Installation {
    warnings: watch::Sender<Vec<Warning>>,
    versions: watch::Sender<Option<UpgradeFacts>>,
    persisted_variables: watch::Sender<Option<BTreeMap<String, String>>>,
    /// The state of the running server's system tables, if they are old. `None` stands for [`SystemTables::Outdated`].
    upgrade: watch::Sender<Option<SystemTables>>,
    /// The identity and the version of the program that was last asked for its version.
    program: watch::Sender<Option<(FileIdentity, Dialect)>>,
}

/// A file's device, inode and time of change.
type FileIdentity = (u64, u64, i64);

/// The facts about a server that do not change while it runs.
struct Running {
    pid: Option<i32>,
    version: String,
    dialect: Dialect,
    data_dir: PathBuf,
    socket: PathBuf,
}

/// A running server, compared with the files on its host.
struct Comparison {
    installed: Dialect,
    replaced: Vec<PathBuf>,
    system_tables: SystemTables,
}

impl Comparison {
    /// Returns the facts that need no run of the installed program.
    fn facts(&self, server: &Running) -> UpgradeFacts {
        UpgradeFacts {
            installed: version_text(&self.installed),
            is_replaced: self.installed != server.dialect || !self.replaced.is_empty(),
            running: server.version.clone(),
            system_tables: self.system_tables.clone(),
            ..UpgradeFacts::default()
        }
    }
}

impl Installation {
    pub(crate) fn warnings(&self) -> Vec<Warning> {
        self.warnings.borrow().clone()
    }

    pub(crate) fn versions(&self) -> Option<UpgradeFacts> {
        self.versions.borrow().clone()
    }

    pub(crate) fn persisted_variables(&self) -> watch::Receiver<Option<BTreeMap<String, String>>> {
        self.persisted_variables.subscribe()
    }

    /// Forgets the previous process. `is_child` is set if this agent has started the new one.
    pub(super) fn on_process(&self, is_child: bool) {
        self.warnings.send_replace(Vec::new());
        self.versions.send_replace(None);
        self.upgrade.send_replace(is_child.then_some(SystemTables::Upgrading));
    }
}

/// Watches each server process in turn.
pub(crate) async fn watch_processes(context: Arc<Context>, mut pid: watch::Receiver<Option<i32>>) {
    loop {
        let current = *pid.borrow_and_update();
        tokio::select! {
            () = Box::pin(watch_process(&context, current)) => {}
            changed = pid.changed() => if changed.is_err() { return },
        }
    }
}

async fn watch_process(context: &Context, pid: Option<i32>) {
    if pid.is_none() {
        return std::future::pending().await;
    }
    let server = loop {
        tokio::time::sleep(STARTUP_INTERVAL).await;
        if let Ok(server) = running(context, pid).await {
            break server;
        }
    };
    let accounts = async {
        if let Err(error) = Box::pin(super::bootstrap::trust_function_creators(context)).await {
            tracing::warn!("log_bin_trust_function_creators is set at the next start of mysqld: {error:#}");
        }
        if !server.dialect.has_super_read_only() {
            Box::pin(super::read_only_admin::watch(context)).await;
        }
    };
    tokio::join!(Box::pin(watch_files(context, &server)), accounts);
}

async fn watch_files(context: &Context, server: &Running) {
    let mut logs = LogFiles::default();
    loop {
        if let Err(error) = Box::pin(logs.reopen_moved(context, &server.data_dir)).await {
            tracing::debug!(%error, "the server's logs are reopened at the next check");
        }
        match compare(context, server).await {
            Ok(comparison) if comparison.system_tables == SystemTables::Upgrading => {
                Box::pin(upgrade_tables(context, server)).await;
                continue;
            }
            Ok(comparison) => {
                let is_managed = !context.config.mysql.monitor_disabled;
                context.installation.versions.send_replace(is_managed.then(|| comparison.facts(server)));
                context.installation.warnings.send_replace(warnings(context, server, &comparison));
            }
            // A package manager removes the program for a moment, and doctor reports a lasting problem.
            Err(error) => tracing::debug!("cannot compare mysqld with its installation: {error:#}"),
        }
        read_persisted_variables(context, &server.dialect).await;
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// The status compares nothing for a server that does not answer.
pub(crate) async fn read_persisted_variables(context: &Context, dialect: &Dialect) {
    let mut variables = if dialect.has_set_persist() {
        context.mysql_client.persisted_variables(QUERY_TIMEOUT).await.ok()
    } else {
        let meta_dir = context.meta_dir().to_owned();
        let kept = spawn_blocking(move || KeptVariables::read(&meta_dir)).await;
        kept.ok().and_then(Result::ok).map(|kept| kept.0)
    };
    // A value that is no number or switch may hold a secret.
    for value in variables.iter_mut().flat_map(BTreeMap::values_mut) {
        if value.parse::<f64>().is_err() && !matches!(value.as_str(), "ON" | "OFF") {
            "set".clone_into(value);
        }
    }
    context.installation.persisted_variables.send_replace(variables);
}

async fn running(context: &Context, pid: Option<i32>) -> Result<Running> {
    let query = "SELECT @@version, @@datadir, @@socket";
    let rows = context.mysql_client.query("asking for the server's version", query, QUERY_TIMEOUT).await?;
    let column = |index| rows.first().and_then(|row| text(row, index)).unwrap_or_default();
    let version = column(0);
    let data_dir = PathBuf::from(column(1));
    let socket = data_dir.join(column(2));
    Ok(Running { pid, dialect: Dialect::of(&version)?, version, data_dir, socket })
}

async fn compare(context: &Context, server: &Running) -> Result<Comparison> {
    let config = Arc::clone(&context.config);
    let Running { pid, dialect, .. } = *server;
    let data_dir = server.data_dir.clone();
    let read = move || {
        let options = super::process::options(&config);
        let file = options.mysqld.metadata().map(|file| (file.dev(), file.ino(), file.ctime()));
        let replaced = pid.map(xenon_mysqld::replaced_files).unwrap_or_default();
        (file, replaced, has_old_system_tables(&options, &data_dir, &dialect), options.mysqld)
    };
    let (file, replaced, has_old_tables, program) = spawn_blocking(read).await?;
    let file = file.with_context(|| format!("cannot find {}", program.display()))?;
    let known = *context.installation.program.borrow();
    let installed = match known {
        Some((identity, dialect)) if identity == file => dialect,
        _ => program_dialect(&program).await?,
    };
    context.installation.program.send_replace(Some((file, installed)));
    let system_tables = if has_old_tables {
        context.installation.upgrade.borrow().clone().unwrap_or(SystemTables::Outdated)
    } else {
        SystemTables::Current
    };
    Ok(Comparison { installed, replaced, system_tables })
}

async fn upgrade_tables(context: &Context, server: &Running) {
    let name = server_name(&server.version);
    context.events.push(EventKind::Mysqld, format!("upgrading the system tables to {name}"));
    let note = Code::SystemTablesOld.warning(format!("its system tables are being upgraded to {name}"));
    context.installation.warnings.send_replace(vec![note]);
    let options = context.mysqld_options(None);
    let mut outcome = Ok(());
    for _ in 0..UPGRADE_ATTEMPTS {
        let account = context.config_in_use().mysql;
        outcome = xenon_mysqld::upgrade_system_tables(
            &options,
            &server.socket,
            &account.admin,
            account.passwd.expose(),
        )
        .await;
        if outcome.is_ok() {
            break;
        }
    }
    match &outcome {
        Ok(()) => context.events.push(EventKind::Mysqld, "the system tables are upgraded"),
        Err(error) => context.events.push(EventKind::Warning, format!("mariadb-upgrade has failed: {error}")),
    }
    context
        .installation
        .upgrade
        .send_replace(outcome.err().map(|error| SystemTables::Failed(error.to_string())));
}

fn warnings(context: &Context, server: &Running, comparison: &Comparison) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let is_external = context.config.mysql.monitor_disabled;
    // The diagnosis advises a rolling upgrade, because that depends on the other servers.
    let remedy = if is_external { "; restart it through its service manager" } else { "" };
    let running = server_name(&server.version);
    let is_library =
        |file: &PathBuf| file.file_name().is_some_and(|name| name.to_string_lossy().contains(".so"));
    if comparison.installed != server.dialect && !is_external {
        let installed = server_name(&version_text(&comparison.installed));
        warnings.push(
            Code::RestartPending.warning(format!("mysqld runs {running}, but {installed} is installed")),
        );
    } else if let Some(file) = comparison.replaced.iter().min_by_key(|file| is_library(file)) {
        let text = format!("mysqld runs from {}, which has been replaced{remedy}", file.display());
        let warning = Code::RestartPending.warning(text);
        // Unattended updates replace some library every few weeks, which must not page anybody.
        warnings.push(if is_library(file) {
            Warning { severity: Severity::Note, ..warning }
        } else {
            warning
        });
    }
    let failure = match &comparison.system_tables {
        SystemTables::Current | SystemTables::Upgrading => return warnings,
        SystemTables::Outdated => String::new(),
        SystemTables::Failed(error) => format!(", and mariadb-upgrade has failed ({error})"),
    };
    let remedy = if is_external { "; run mariadb-upgrade --force as the agent's account" } else { "" };
    warnings.push(
        Code::SystemTablesOld.warning(format!("its system tables are older than {running}{failure}{remedy}")),
    );
    warnings
}

fn version_text(dialect: &Dialect) -> String {
    format!("{}{}", dialect.version, if dialect.is_mariadb() { "-MariaDB" } else { "" })
}

/// Answers [`xenon_api::Request::UpgradeFacts`] about the process `pid`.
pub(crate) async fn facts(context: &Context, pid: Option<i32>) -> Result<UpgradeFacts> {
    let server = running(context, pid).await?;
    let comparison = compare(context, &server).await?;
    let installed = comparison.installed;
    let mut facts = comparison.facts(&server);
    if !facts.is_replaced {
        return Ok(facts);
    }
    let options = context.mysqld_options(None);
    let plugins = context.mysql_client.loaded_plugins(QUERY_TIMEOUT).await?;
    facts.rejected_option =
        rejected_option(&options, &installed, plugins).await.context("cannot check the options")?;
    let is_new_series = installed.version.series() != server.dialect.version.series();
    if is_new_series && !spawn_blocking(move || accepts_native_passwords(&options, &installed)).await?? {
        facts.locked_out = context.mysql_client.native_password_accounts(QUERY_TIMEOUT).await?;
    }
    Ok(facts)
}
