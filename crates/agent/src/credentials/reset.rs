//! Restores the agent's account at the next start of a server that has refused all its passwords, or on which the account
//! lacks `READ_ONLY ADMIN`.

use crate::io::Context;
use crate::io::store::status_of;
use anyhow::{Context as _, Result};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use xenon_api::{EventKind, JobKind};
use xenon_config::Credential;
use xenon_mysqld::{Defaults, MysqldOptions, program_dialect};

const DIR: &str = "reset-account";
const FILE: &str = "init.sql";
const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// Returns the argument that makes mysqld repair the account, if that is due.
pub(crate) async fn argument(context: &Arc<Context>, options: &MysqldOptions) -> Result<Option<String>> {
    let regrant = context.credentials.regrant.send_replace(None);
    let Some(script) = reset_script(context, options).await?.or(regrant) else { return Ok(None) };
    let dir = std::path::absolute(context.meta_dir().join(DIR))?;
    let place = dir.clone();
    let options = options.clone();
    spawn_blocking(move || write(&place, script.into_bytes(), &options))
        .await?
        .context("cannot prepare the reset of the agent's account")?;
    let argument = format!("--init-file={}", dir.join(FILE).display());
    tokio::spawn(remove_after_start(Arc::clone(context), dir));
    Ok(Some(argument))
}

/// A mistyped `mysql.passwd` must not replace the password of an operator's account. The agent therefore resets only an
/// account that it has created, one whose new password all members have accepted, or one that comes from a backup.
async fn reset_script(context: &Context, options: &MysqldOptions) -> Result<Option<String>> {
    let account = xenon_restore::agent_account(&context.config_in_use());
    if !context.mysql_client.passwords().take_denial() || account.password.is_empty() {
        return Ok(None);
    }
    let keyring = context.credentials.keyring.borrow().clone();
    let has_switched = keyring.keys.get(&Credential::AgentPassword).is_some_and(|key| !key.former.is_empty());
    let job = status_of(context, &context.me).await?.job;
    let is_restoring = job.is_some_and(|job| job.kind == JobKind::Restore && job.is_active());
    if !context.config.bootstrap.initialize && !has_switched && !is_restoring {
        return Ok(None);
    }
    let script = xenon_mysql::reset_script(&account, &program_dialect(&options.mysqld).await?);
    let text = format!(
        "mysqld has refused the agent's passwords, so this start resets the account {}",
        account.user
    );
    context.events.push(EventKind::Mysqld, text);
    Ok(Some(script))
}

/// The argument replaces the operator's own `init_file`, so the script includes its statements. Blocking.
fn write(dir: &Path, mut script: Vec<u8>, options: &MysqldOptions) -> Result<()> {
    if let Some(own) = Defaults::of(options)?.path("init_file") {
        script.extend(std::fs::read(own).with_context(|| format!("cannot read {}", own.display()))?);
    }
    std::fs::create_dir_all(dir)?;
    xenon_host::replace_file(&dir.join(FILE), &script, None)?;
    Ok(xenon_backup::chown_to_server(options, dir, dir, false)?)
}

/// The server reads the file after its crash recovery, which has no time limit.
async fn remove_after_start(context: Arc<Context>, dir: PathBuf) {
    while context.mysql_client.probe(PROBE_INTERVAL).await.is_err_and(|error| error.code().is_none()) {
        tokio::time::sleep(PROBE_INTERVAL).await;
    }
    if let Ok(Err(error)) = spawn_blocking(move || std::fs::remove_dir_all(dir)).await {
        tracing::warn!(%error, "cannot remove {DIR} from raft.meta-datadir");
    }
}
