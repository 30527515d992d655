//! Gives the temporary server the plugins, components and settings that the source got after the backup.
//!
//! None of them is in the binary log, so each piece of the archive records them. The libraries of all pieces are loaded at
//! the start, because an early one changes no result. A setting changes before the first piece that has the new value.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use xenon_backup::{Scratch, ScratchOptions, ServerRecord, is_full_text_setting};
use xenon_mysql::MysqlClient;
use xenon_mysql::link::text;
use xenon_mysql::literal::quoted;
use xenon_plan::SqlError;
use xenon_plan::store::ServerSetup;

use crate::error::Result;
use crate::replay::STATEMENT_TIMEOUT;
use crate::{Plan, RestoreError};

const WHAT: &str = "giving the temporary server the source's plugins and settings";
const START_TIMEOUT: Duration = Duration::from_secs(1800);
/// The temporary server keeps these rules off, because the source has accepted the statements already.
const LIFTED_RULES: [&str; 2] = ["innodb_strict_mode", "restrict_fk_on_non_standard_key"];
/// Without its settings, which are not recorded, this component would reject passwords that the source has accepted.
const PASSWORD_RULES: &str = "file://component_validate_password";
const LIBRARIES: &str = "SELECT PLUGIN_LIBRARY FROM information_schema.PLUGINS";

/// The way in which the server has taken on a setup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Adopted {
    WhileRunning,
    ByRestart,
}

/// The setup of a temporary server.
pub(crate) struct Setup {
    options: ScratchOptions,
    /// The record with which the server would start now.
    record: ServerRecord,
    pub(crate) server_id: u32,
    /// The global variables at the start.
    initial: BTreeMap<String, String>,
    /// The variables that a setup has changed since, with their current values.
    changed: BTreeMap<String, String>,
    /// The libraries of the backup.
    backup_plugins: Vec<String>,
    /// The libraries that this host's options load.
    host_plugins: Vec<String>,
    /// The components that the backup lacked.
    installed: Vec<String>,
    /// The source's libraries and components that the server could not load.
    missing: Vec<String>,
}

impl Setup {
    /// Starts a server on `data` with the backup's `record`, and with every library that the plan may need.
    pub(crate) async fn start(
        mut options: ScratchOptions,
        mut record: ServerRecord,
        of_host: &ServerRecord,
        plan: &Plan<'_>,
        data: &Path,
    ) -> Result<(Scratch, Self)> {
        let backup_plugins = record.plugins.clone();
        let needed = distinct(backup_plugins.iter().chain(setups(plan).flat_map(|setup| &setup.plugins)));
        // A piece may have no setup. The operator can then name a library in the option file.
        record.plugins = distinct(needed.iter().chain(&of_host.plugins));
        options.record = Some(record.clone());
        let server_id = rand::random_range(1 << 31..u32::MAX);
        let server =
            Box::pin(Scratch::start_for_replay(&options, data, server_id, rand::random(), START_TIMEOUT))
                .await?;
        let client = server.mysql_client();
        let variables = client
            .query_once(WHAT, |_| "SHOW GLOBAL VARIABLES".to_owned(), STATEMENT_TIMEOUT)
            .await?
            .concat();
        // A library that is absent does not stop the server, and the replay may never use it.
        let loaded = column(client, LIBRARIES).await?;
        let is_missing = |plugin: &String| !loaded.iter().any(|library| loads(plugin, library));
        let mut setup = Self {
            options,
            record,
            server_id,
            initial: variables.iter().filter_map(|row| text(row, 0).zip(text(row, 1))).collect(),
            changed: BTreeMap::new(),
            backup_plugins,
            host_plugins: of_host.plugins.clone(),
            installed: Vec::new(),
            missing: needed.into_iter().filter(is_missing).collect(),
        };
        let components = distinct(setups(plan).flat_map(|setup| &setup.components));
        setup.install(components, client).await?;
        Ok((server, setup))
    }

    async fn install(&mut self, components: Vec<String>, client: &MysqlClient) -> Result {
        if components.is_empty() {
            return Ok(());
        }
        let present = column(client, "SELECT component_urn FROM mysql.component").await?;
        for urn in components.into_iter().filter(|urn| !present.contains(urn) && urn != PASSWORD_RULES) {
            if is_accepted(client, format!("INSTALL COMPONENT {}", quoted(&urn))).await? {
                self.installed.push(urn);
            } else {
                self.missing.push(urn);
            }
        }
        Ok(())
    }

    /// Returns whether [`Setup::adopt`] may restart the server during this plan.
    pub(crate) fn may_restart(&self, plan: &Plan<'_>) -> bool {
        let mut settings = setups(plan).flat_map(|setup| &setup.settings);
        settings.any(|(name, value)| {
            is_full_text_setting(name) && self.initial.get(name).is_some_and(|initial| initial != value)
        })
    }

    /// Gives the server the settings of `next`. No applier may be running.
    pub(crate) async fn adopt(&mut self, next: &ServerSetup, server: &mut Scratch) -> Result<Adopted> {
        let mut needs_restart = false;
        for (name, value) in self.changes(next) {
            if !is_accepted(server.mysql_client(), assignment(&name, &value)).await? {
                // The other read-only variables describe the backup's files or the host's resources.
                if !is_full_text_setting(&name) {
                    continue;
                }
                // An option can also name a stop word table that the next transactions have yet to create.
                needs_restart = true;
            }
            self.record.change(&name, &value);
            self.changed.insert(name, value);
        }
        if !needs_restart {
            return Ok(Adopted::WhileRunning);
        }
        self.options.record = Some(self.record.clone());
        server.restart_for_replay(&self.options, self.server_id, rand::random(), START_TIMEOUT).await?;
        Ok(Adopted::ByRestart)
    }

    /// Lists the variables that differ from `next`. One that `next` omits returns to its initial value.
    fn changes(&self, next: &ServerSetup) -> Vec<(String, String)> {
        let mut changes = Vec::new();
        for (name, initial) in &self.initial {
            let wanted = next.settings.get(name).unwrap_or(initial);
            let current = self.changed.get(name).unwrap_or(initial);
            if wanted != current && !LIFTED_RULES.contains(&name.as_str()) {
                changes.push((name.clone(), wanted.clone()));
            }
        }
        changes
    }

    /// Describes the libraries that this host lacks, and the remedy.
    pub(crate) fn missing_libraries(&self) -> Option<String> {
        if self.missing.is_empty() {
            return None;
        }
        let names = self.missing.join(", ");
        let dir = self.initial.get("plugin_dir").map_or("plugin_dir", String::as_str);
        Some(format!(
            "the source had {names}, which this host's server cannot load from {dir}; to restore the accounts and \
             tables that need it, install the package with that library, and repeat the command"
        ))
    }

    /// Adds the probable cause to the failure of a replay.
    pub(crate) fn explain(&self, error: RestoreError) -> RestoreError {
        match (error, self.missing_libraries()) {
            (RestoreError::Replay(why), Some(missing)) => RestoreError::Replay(format!("{why}; {missing}")),
            (error, _) => error,
        }
    }

    /// Makes every server that starts on the data load the libraries of the restored point. Returns the data's record.
    pub(crate) async fn finish(self, plan: &Plan<'_>, client: &MysqlClient) -> Result<ServerRecord> {
        let last = setups(plan).last();
        let components = last.map_or(&[][..], |last| &last.components);
        for urn in self.installed.iter().rev().filter(|urn| !components.contains(urn)) {
            // A component that stays installed does no harm to the data.
            is_accepted(client, format!("UNINSTALL COMPONENT {}", quoted(urn))).await?;
        }
        let plugins = last.map_or(&self.backup_plugins, |last| &last.plugins);
        let loads_any = |plugins: &[String], library: &str| plugins.iter().any(|it| loads(it, library));
        for library in distinct(column(client, LIBRARIES).await?.iter()) {
            // A server logs an error at each start for a plugin that is both in its options and in the table.
            if loads_any(plugins, &library) && !loads_any(&self.host_plugins, &library) {
                let sql = format!(
                    "INSERT IGNORE INTO mysql.plugin (name, dl) SELECT PLUGIN_NAME, PLUGIN_LIBRARY \
                     FROM information_schema.PLUGINS WHERE PLUGIN_LIBRARY = {}",
                    quoted(&library)
                );
                client.query_once(WHAT, |_| sql, STATEMENT_TIMEOUT).await?;
            }
        }
        Ok(self.record)
    }
}

fn setups<'a>(plan: &'a Plan<'_>) -> impl Iterator<Item = &'a ServerSetup> {
    plan.pieces.iter().filter_map(|piece| piece.header.setup.as_deref())
}

/// Keeps the first of equal names.
fn distinct<'a>(names: impl Iterator<Item = &'a String>) -> Vec<String> {
    let mut distinct = Vec::new();
    for name in names {
        if !distinct.contains(name) {
            distinct.push(name.clone());
        }
    }
    distinct
}

/// Returns whether an item of `plugin_load_add` names a library. It may begin with `NAME=`, and may omit the extension.
fn loads(item: &str, library: &str) -> bool {
    let file = item.rsplit_once('=').map_or(item, |(_, file)| file);
    file.trim_end_matches(".so") == library.trim_end_matches(".so")
}

fn assignment(name: &str, value: &str) -> String {
    if value.is_empty() {
        // The server shows NULL as an empty text, and does not accept that in its place.
        format!("SET GLOBAL {name} = DEFAULT")
    } else if value.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        format!("SET GLOBAL {name} = {value}")
    } else {
        format!("SET GLOBAL {name} = {}", quoted(value))
    }
}

async fn column(client: &MysqlClient, sql: &str) -> Result<Vec<String>> {
    let rows = client.query_once(WHAT, |_| sql.to_owned(), STATEMENT_TIMEOUT).await?.concat();
    Ok(rows.iter().filter_map(|row| text(row, 0)).collect())
}

/// Runs a statement that the server may refuse.
async fn is_accepted(client: &MysqlClient, sql: String) -> Result<bool> {
    match client.query_once(WHAT, |_| sql, STATEMENT_TIMEOUT).await {
        Ok(_) => Ok(true),
        Err(SqlError::Server { .. } | SqlError::AccessDenied { .. }) => Ok(false),
        Err(error) => Err(error.into()),
    }
}
