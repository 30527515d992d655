//! Gives this node's server the new passwords. Each agent changes its own server, outside the binary log.

use super::obstacles::Obstacles;
use crate::io::Context;
use std::time::{Duration, Instant};
use xenon_api::{EventKind, ServerPasswords};
use xenon_config::{Credential, Key};
use xenon_dialect::Dialect;
use xenon_mysql::{Control, PasswordChange, Secret};
use xenon_plan::observation::{ChannelPassword, ReceiverState};
use xenon_plan::{HostError, SqlError};

const STATEMENT_TIMEOUT: Duration = Duration::from_secs(2);
/// A receiver that has not reconnected by then gets the password when its source refuses the old one.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// MariaDB receives nothing until it has applied its backlog, so it reconnects only with a short one.
const LAG_MAX_S: u64 = 2;

/// Returns the control connection, if the credential is a password and the server answers.
pub(super) async fn control(context: &Context, credential: Credential) -> Option<Control> {
    if credential == Credential::ClusterSecret {
        return None;
    }
    context.mysql_client.control(STATEMENT_TIMEOUT).await.ok()
}

/// Fails if a replica could not store this password. The accounts would accept it, and all receivers would be refused.
pub(super) fn check_length(
    control: Option<&Control>,
    credential: Credential,
    key: &Key,
) -> Result<(), SqlError> {
    let dialect = control.and_then(|control| control.dialect().ok());
    let most = dialect.unwrap_or(Dialect::OLDEST).source_password_bytes_max();
    if credential == Credential::ReplicationPassword && key.wanted.expose().len() > most {
        let why = format!("it is longer than the {most} bytes that a replica can use; choose another");
        return Err(SqlError::unsupported(credential.key(), why));
    }
    Ok(())
}

/// Gives the credential's accounts the wanted password. An account is never left without a password.
pub(super) async fn set_password(
    context: &Context,
    control: &mut Control,
    credential: Credential,
    key: &Key,
) -> Result<(), SqlError> {
    if key.wanted.is_empty() {
        return Ok(());
    }
    let only_if = managed_passwords(context, credential);
    let password = Secret::from(key.wanted.expose());
    control.set_password(&key.user, &password, only_if.as_deref(), STATEMENT_TIMEOUT).await.map(drop)
}

/// Returns the passwords by which the agent recognises its accounts, unless all accounts of the user are its own. The
/// user may be one that the operator has made, such as root, with other passwords for other hosts.
fn managed_passwords(context: &Context, credential: Credential) -> Option<Vec<Secret>> {
    (!context.config.bootstrap.initialize).then(|| context.credentials.passwords(credential))
}

/// Gives the accounts the passwords in use. The keyring does not show a change by SQL, or data from before a rotation.
pub(super) async fn enforce(context: &Context) -> ServerPasswords {
    match set_passwords_in_use(context).await {
        Ok(change) => ServerPasswords::Current { except: change.left_alone },
        Err(error) => ServerPasswords::Failed(describe_login(error)),
    }
}

/// Replaces the passwords that a backup has brought back, and returns lines for the restore's output. A failure does
/// not undo the restore, because the data is good.
pub(crate) async fn replace_restored_passwords(context: &Context) -> Vec<String> {
    let change = match set_passwords_in_use(context).await {
        Ok(change) => change,
        Err(error) => {
            let text = format!(
                "the restored accounts may have the backup's passwords ({error}); once the cluster runs, repeat xenoncli \
                 rotate with the current secret"
            );
            context.events.push(EventKind::Warning, text.clone());
            return vec![text];
        }
    };
    [
        (change.changed, "have got their configured password"),
        (change.left_alone, "keep the backup's password"),
    ]
    .into_iter()
    .filter(|(accounts, _)| !accounts.is_empty())
    .map(|(accounts, what)| format!("these accounts {what}: {}", accounts.join(", ")))
    .collect()
}

async fn set_passwords_in_use(context: &Context) -> Result<PasswordChange, SqlError> {
    let mut all = PasswordChange::default();
    if context.config.raft.witness {
        return Ok(all);
    }
    // A switch holds the control connection too, so the keys are read only now.
    let mut control = context.mysql_client.control(STATEMENT_TIMEOUT).await?;
    for credential in [Credential::AdminPassword, Credential::ReplicationPassword, Credential::AgentPassword]
    {
        let Some(key) = context.credentials.key(credential).filter(|key| !key.in_use.is_empty()) else {
            continue;
        };
        let password = Secret::from(key.in_use.expose());
        let only_if = managed_passwords(context, credential);
        let change =
            control.set_password(&key.user, &password, only_if.as_deref(), STATEMENT_TIMEOUT).await?;
        all.changed.extend(change.changed);
        all.left_alone.extend(change.left_alone);
    }
    if !all.changed.is_empty() {
        let text = format!("set the configured password of {}, which had another", all.changed.join(", "));
        context.events.push(EventKind::Config, text);
    }
    Ok(all)
}

fn describe_login(error: SqlError) -> String {
    match error {
        SqlError::AccessDenied { .. } => {
            "mysqld refuses the agent's passwords; to reset its account, run here: xenoncli mysql restart"
                .to_owned()
        }
        other => other.to_string(),
    }
}

/// Makes sure that the server has the value in use, and describes the obstacle otherwise.
pub(super) async fn apply(context: &Context, credential: Credential, key: &Key) -> Result<(), HostError> {
    if credential == Credential::ClusterSecret {
        return Ok(());
    }
    let client = &context.mysql_client;
    let mut control = client.control(STATEMENT_TIMEOUT).await.map_err(describe_login)?;
    set_password(context, &mut control, credential, key).await.map_err(|error| error.to_string())?;
    drop(control);
    if credential == Credential::AgentPassword {
        let password = Secret::from(key.wanted.expose());
        client.check_password(&password, STATEMENT_TIMEOUT).await.map_err(describe_login)?;
    }
    Ok(())
}

/// The replacement of the password that the replication channel has stored. The node's plan reconnects the receiver.
#[derive(Debug, Default)]
pub(super) struct Channel {
    requested: Option<Instant>,
}

impl Channel {
    /// Returns whether the receiver has yet to reconnect.
    pub(super) async fn is_due(&self, context: &Context) -> bool {
        let state = context.mysql_client.observe(STATEMENT_TIMEOUT).await;
        let Some(replication) = state.ok().and_then(|state| state.replication) else { return false };
        let is_current = replication.password == ChannelPassword::Current;
        let is_running = replication.receiver == ReceiverState::Running;
        match self.requested {
            Some(at) => !(is_current && is_running) && at.elapsed() < RECONNECT_TIMEOUT,
            None => !is_current && is_running && replication.can_renew_password(),
        }
    }

    pub(super) async fn renew(&mut self, context: &Context, obstacles: &mut Obstacles) {
        if self.requested.is_some() {
            return;
        }
        let Ok(state) = context.mysql_client.observe(STATEMENT_TIMEOUT).await else { return };
        let lag_s = state.replication.as_ref().and_then(|replication| replication.seconds_behind);
        if state.repoint_drops_relay_logs && lag_s > Some(LAG_MAX_S) {
            return obstacles
                .add_own("this replica reconnects with the new password when it has caught up".to_owned());
        }
        self.requested = Some(Instant::now());
        context.mysql_client.passwords().set_channel(ChannelPassword::Outdated);
    }
}
