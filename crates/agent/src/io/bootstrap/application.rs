//! Creates the application's database and account, and runs its SQL, on the server that is about to found a cluster.
//!
//! The statements go into the binary log, so they run once and reach every node. A state file exists from before the first
//! statement until after the last, and no cluster forms while it does.

use crate::io::Context;
use anyhow::{Context as _, Result, anyhow, ensure};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::task::spawn_blocking;
use xenon_api::EventKind;
use xenon_config::{Bootstrap, Config};
use xenon_dialect::script::statements;
use xenon_mysql::link::{Purpose, until};
use xenon_mysql::literal::{identifier, quoted};
use xenon_mysql::{MysqlClient, MysqlClientOptions};
use xenon_mysqld::Defaults;

/// This file in the state directory holds the reason why the work is unfinished.
const STATE_FILE: &str = "init-sql.unfinished";
const CONTROL_TIMEOUT: Duration = Duration::from_secs(10);
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(3600);

/// A script with the name that its errors show.
struct Script {
    name: String,
    text: String,
}

/// Returns why this node has only a part of the application's data.
pub(crate) async fn unfinished_application(context: &Context) -> Option<String> {
    if !context.config.bootstrap.initialize {
        return None;
    }
    let reason = tokio::fs::read_to_string(context.meta_dir().join(STATE_FILE)).await.ok()?;
    if *context.bootstrap.runs_scripts.borrow() {
        return Some("it runs the SQL of a new cluster".to_owned());
    }
    Some(format!(
        "the SQL of a new cluster did not finish there ({reason}). Correct it, then delete that node's data directory or \
         volume, and restart its agent"
    ))
}

/// Forgets an unfinished run whose data is gone. Blocking.
pub(super) fn reset(meta_dir: &Path) -> std::io::Result<()> {
    xenon_host::remove_if_exists(&meta_dir.join(STATE_FILE))
}

/// Does nothing on a server that has transactions.
pub(super) async fn create(context: &Context) -> Result<()> {
    let config = context.config_in_use();
    let Bootstrap { database, init_sql, .. } = &config.bootstrap;
    if database.is_none() && init_sql.is_none() {
        return Ok(());
    }
    if !context.mysql_client.observe(CONTROL_TIMEOUT).await?.executed.is_empty() {
        return Ok(());
    }
    let bootstrap = config.bootstrap.clone();
    let options = context.mysqld_options(None);
    let scripts = spawn_blocking(move || scripts(&bootstrap, &Defaults::of(&options)?)).await??;
    context.bootstrap.runs_scripts.send_replace(true);
    let outcome = run_once(context, &config, &scripts).await;
    context.bootstrap.runs_scripts.send_replace(false);
    outcome
}

async fn run_once(context: &Context, config: &Config, scripts: &[Script]) -> Result<()> {
    let state = context.meta_dir().join(STATE_FILE);
    save(state.clone(), "it was interrupted".to_owned()).await?;
    context.events.push(EventKind::Mysqld, "running the SQL of a new cluster");
    let outcome = Box::pin(run_while_writable(context, config, scripts)).await;
    if let Err(error) = &outcome {
        context.events.push(EventKind::Warning, format!("the SQL of a new cluster has failed: {error}"));
        save(state, error.to_string()).await?;
        return outcome;
    }
    let meta_dir = context.meta_dir().to_owned();
    Ok(spawn_blocking(move || reset(&meta_dir).and_then(|()| xenon_host::sync_dir(&meta_dir))).await??)
}

async fn save(path: PathBuf, reason: String) -> Result<()> {
    let saved = spawn_blocking(move || xenon_host::replace_file(&path, reason.as_bytes(), None)).await?;
    saved.with_context(|| format!("cannot write {STATE_FILE}"))
}

async fn run_while_writable(context: &Context, config: &Config, scripts: &[Script]) -> Result<()> {
    let agent = &context.mysql_client;
    agent.control(CONTROL_TIMEOUT).await?.open_for_writes(CONTROL_TIMEOUT).await?;
    // As the agent, a script could write outside the binary log, and its stored objects would run as the agent.
    let client = match &config.bootstrap.admin_passwd {
        Some(password) => MysqlClient::new(MysqlClientOptions {
            user: config.bootstrap.admin_user.clone(),
            password: password.expose().into(),
            ..agent.options().clone()
        }),
        None => agent.clone(),
    };
    let outcome = run(&client, scripts).await;
    agent.control(CONTROL_TIMEOUT).await?.set_read_only(CONTROL_TIMEOUT).await?;
    outcome
}

async fn run(client: &MysqlClient, scripts: &[Script]) -> Result<()> {
    for Script { name, text } in scripts {
        let mut link = client.open(Purpose::Changing, until(CONTROL_TIMEOUT)).await?;
        link.run(name, "SET SESSION sql_mode = DEFAULT", until(CONTROL_TIMEOUT)).await?;
        for statement in statements(text) {
            let place = format!("{name}, line {}", statement.line);
            link.run(&place, statement.text, until(STATEMENT_TIMEOUT)).await?;
        }
        link.run(name, "COMMIT", until(STATEMENT_TIMEOUT)).await?;
        link.quit(until(CONTROL_TIMEOUT)).await;
    }
    Ok(())
}

/// Reads all files before any statement runs. Blocking.
fn scripts(bootstrap: &Bootstrap, defaults: &Defaults) -> Result<Vec<Script>> {
    let mut scripts = Vec::new();
    let mut selection = String::new();
    if let Some(database) = &bootstrap.database {
        // MySQL 5.7 and MariaDB 10.11 default to latin1.
        let is_chosen = defaults.has("character_set_server") || defaults.has("collation_server");
        let character_set = if is_chosen { "" } else { " CHARACTER SET utf8mb4" };
        let text = format!("CREATE DATABASE {}{character_set}", identifier(database));
        scripts.push(Script { name: "bootstrap.database".to_owned(), text });
        selection = format!("USE {};", identifier(database));
        if let Some((user, file)) = bootstrap.user.as_ref().zip(bootstrap.passwd_file.as_ref()) {
            let password = quoted(xenon_config::load_secret(file)?.expose());
            let account = format!("{}@'%'", quoted(user));
            // A grant takes the name as a pattern.
            let pattern = identifier(&database.replace('\\', "\\\\").replace('_', "\\_").replace('%', "\\%"));
            let text = format!(
                "SET SESSION sql_mode = ''; CREATE USER {account} IDENTIFIED BY {password}; GRANT ALL ON {pattern}.* TO {account}"
            );
            scripts.push(Script { name: "bootstrap.user".to_owned(), text });
        }
    }
    for path in bootstrap.init_sql.as_deref().map(files).transpose()?.unwrap_or_default() {
        let text = xenon_config::read_text(&path)
            .map_err(|error| anyhow!("cannot read {}: {error}", path.display()))?;
        ensure!(!text.contains(char::REPLACEMENT_CHARACTER), "{} is not valid UTF-8", path.display());
        scripts.push(Script { name: path.display().to_string(), text: format!("{selection}{text}") });
    }
    Ok(scripts)
}

/// Returns the file, or those of the directory by name. Kubernetes adds hidden entries to a mounted directory.
fn files(path: &Path) -> Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in
        std::fs::read_dir(path).map_err(|error| anyhow!("cannot list {}: {error}", path.display()))?
    {
        let entry = entry?;
        if entry.file_name().as_encoded_bytes().starts_with(b".") {
            continue;
        }
        let file = entry.path();
        let is_sql = file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("sql"));
        ensure!(is_sql, "{} is not an .sql file; remove it from bootstrap.init-sql", file.display());
        files.push(file);
    }
    files.sort();
    Ok(files)
}
