//! Carries out a change of credentials together with the other agents. [`xenon_plan::rotation`] orders the steps.

use super::obstacles::Obstacles;
use super::server::{self, Channel};
use super::{identity, members, warnings};
use crate::io::Context;
use crate::io::store::status_of;
use crate::reload::{Identities, Reloader};
use anyhow::{anyhow, bail};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use xenon_api::{EventKind, JobKind};
use xenon_config::{Config, Credential, Key, Keyring};
use xenon_plan::SqlError;
use xenon_plan::observation::ChannelPassword;
use xenon_plan::rotation::{Next, Stage, next};

const ROUND_INTERVAL: Duration = Duration::from_millis(200);
/// The interval while the change waits for an operator.
const BLOCKED_INTERVAL: Duration = Duration::from_secs(1);
const SAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Starts the tasks, and reloads the credentials when their files change and on SIGUSR1.
pub(crate) fn start(context: &Arc<Context>, identities: Identities, reloader: &Reloader) {
    let (publisher, configs) = watch::channel(Arc::clone(&context.config));
    let path = context.config_path.clone();
    let watched = files_of(&context.config);
    reloader.watch("the configured credentials", watched.clone(), move || {
        let loaded = xenon_config::load_in(&path, &crate::environment());
        let config = loaded.map_err(|findings| anyhow!("{findings}"))?.config;
        if let Some(new) = files_of(&config).iter().find(|file| !watched.contains(file)) {
            bail!("restart the agent, so that it reads the new file {}", new.display());
        }
        publisher.send_replace(Arc::new(config));
        Ok(())
    });
    let rotation = Rotation { context: Arc::clone(context), identities, channel: Channel::default() };
    tokio::spawn(rotation.run(configs));
    tokio::spawn(warnings::watch(Arc::clone(context)));
}

fn files_of(config: &Config) -> Vec<PathBuf> {
    Credential::ALL.into_iter().filter_map(|credential| credential.file(config).cloned()).collect()
}

struct Rotation {
    context: Arc<Context>,
    identities: Identities,
    channel: Channel,
}

impl Rotation {
    async fn run(mut self, mut configs: watch::Receiver<Arc<Config>>) {
        self.save().await;
        loop {
            let config = Arc::clone(&configs.borrow_and_update());
            self.change(|keyring| keyring.want(&config));
            let obstacles = Box::pin(self.round()).await;
            let changing: Vec<Credential> =
                self.changing().into_iter().map(|(credential, _)| credential).collect();
            let pending = (!changing.is_empty()).then(|| obstacles.describe(&changing));
            self.context.credentials.pending.send_replace(pending);
            let pause = match (changing.is_empty(), obstacles.is_blocked) {
                (true, _) => Duration::MAX,
                (false, true) => BLOCKED_INTERVAL,
                (false, false) => ROUND_INTERVAL,
            };
            if let Ok(Err(_)) = timeout(pause, configs.changed()).await {
                return;
            }
        }
    }

    fn changing(&self) -> Vec<(Credential, Key)> {
        let keys = self.context.credentials.keyring.borrow().keys.clone();
        keys.into_iter().filter(|(_, key)| key.is_changing()).collect()
    }

    /// Takes one step for each credential that is changing.
    async fn round(&mut self) -> Obstacles {
        let context = Arc::clone(&self.context);
        let changing = self.changing();
        let mut obstacles = Obstacles::default();
        if changing.is_empty() {
            return obstacles;
        }
        let Ok(status) = status_of(&context, &context.me).await else { return obstacles };
        if status.cluster.is_none() && !context.config.bootstrap.initialize {
            // The server is not Xenon's yet, so the configuration describes its accounts and does not change them.
            for (credential, _) in changing {
                self.change_key(credential, Key::switch);
                self.change_key(credential, |key| key.former.clear());
            }
            self.save().await;
            return obstacles;
        }
        let copies_data =
            status.job.as_ref().is_some_and(|job| job.is_active() && job.kind != JobKind::Backup);
        let members = members::survey(&context, &status, &changing).await;
        for (index, (credential, key)) in changing.iter().enumerate() {
            let stage = |answer: &Option<Vec<Stage>>| answer.as_ref()?.get(index).copied();
            let stages: Vec<_> =
                members.others.iter().map(|(id, answer)| (id.clone(), stage(answer))).collect();
            let own = self.own_stage(*credential, key, copies_data, &mut obstacles).await;
            match next(&context.me, own, &stages, members.leader.as_ref()) {
                Next::Wait(awaited) => {
                    for (member, stage) in stages.into_iter().filter(|(member, _)| awaited.contains(member)) {
                        obstacles.add_member(member, stage);
                    }
                }
                Next::Switch => self.switch(*credential, key).await.unwrap_or_else(|error| {
                    obstacles.add_own(error.to_string());
                }),
                Next::RenewChannel => self.channel.renew(&context, &mut obstacles).await,
                Next::Forget => self.forget(*credential).await,
            }
        }
        obstacles
    }

    /// Brings the server up to date after the switch, and publishes how far that has come.
    async fn own_stage(
        &mut self,
        credential: Credential,
        key: &Key,
        copies_data: bool,
        obstacles: &mut Obstacles,
    ) -> Stage {
        if key.wanted != key.in_use {
            return Stage::Known;
        }
        let context = &self.context;
        let was_applied = context.credentials.stages.borrow().get(&credential) >= Some(&Stage::Applied);
        let applied = if copies_data {
            Err("this node's data is being replaced, and the copy may have the old value".to_owned())
        } else if was_applied {
            Ok(())
        } else {
            server::apply(context, credential, key).await.map_err(String::from)
        };
        let stage = match applied {
            Err(problem) => {
                obstacles.add_own(problem);
                Stage::Switched
            }
            Ok(()) if credential == Credential::ReplicationPassword && self.channel.is_due(context).await => {
                Stage::Applied
            }
            Ok(()) => Stage::Settled,
        };
        context.credentials.stages.send_modify(|stages| {
            stages.insert(credential, stage);
        });
        stage
    }

    /// Fails if the server rejects the password, for example by its policy. A server that is down gets it later.
    async fn switch(&mut self, credential: Credential, key: &Key) -> Result<(), SqlError> {
        let context = Arc::clone(&self.context);
        // The control connection keeps the periodic repair of the replication account from undoing the change.
        let mut control = server::control(&context, credential).await;
        server::check_length(control.as_ref(), credential, key)?;
        if let Some(control) = &mut control
            && let Err(error) = server::set_password(&context, control, credential, key).await
            && !matches!(error, SqlError::Lost { .. } | SqlError::Timeout { .. })
        {
            return Err(error);
        }
        context.credentials.stages.send_modify(|stages| {
            stages.remove(&credential);
        });
        self.change_key(credential, Key::switch);
        if credential == Credential::ReplicationPassword {
            self.channel = Channel::default();
            context.mysql_client.passwords().set_channel(ChannelPassword::Unverified);
        }
        drop(control);
        self.save().await;
        context.events.push(EventKind::Config, format!("the new value of {credential} is in use"));
        Ok(())
    }

    async fn forget(&self, credential: Credential) {
        self.change_key(credential, |key| key.former.clear());
        self.save().await;
        self.context.events.push(EventKind::Config, format!("the change of {credential} is complete"));
    }

    fn change_key(&self, credential: Credential, change: impl FnOnce(&mut Key)) {
        self.change(|keyring| keyring.keys.get_mut(&credential).map_or((), change));
    }

    /// Changes the keyring and its users in one step, so that no answer promises more than the agent accepts.
    fn change(&self, change: impl FnOnce(&mut Keyring)) {
        let context = &self.context;
        let before = context.credentials.keyring.borrow().clone();
        let mut keyring = before.clone();
        change(&mut keyring);
        let changed = |credential| {
            keyring.keys.get(&credential).filter(|key| before.keys.get(&credential) != Some(key))
        };
        if let Some(key) = changed(Credential::ClusterSecret) {
            match identity(key, &key.in_use, context.me.as_str()) {
                Ok(identity) => self.identities.renew(identity),
                Err(error) => return tracing::warn!(%error, "the new cluster secret cannot be used"),
            }
        }
        if let Some(key) = changed(Credential::AgentPassword) {
            context
                .mysql_client
                .passwords()
                .set_candidates(super::passwords(&keyring, Credential::AgentPassword));
            context.port_account.set_password(key.in_use.expose());
        }
        if keyring != before {
            context.credentials.keyring.send_replace(keyring);
        }
    }

    /// An outdated file is removed, because `xenoncli` would use its secret. The agent then uses the configured values
    /// after a restart.
    async fn save(&self) {
        let path = Keyring::path(&self.context.config);
        let content = self.context.credentials.keyring.borrow().encode();
        let write = spawn_blocking(move || {
            if std::fs::read(&path).is_ok_and(|stored| stored == content) {
                return;
            }
            if let Err(error) = xenon_host::replace_file(&path, &content, None) {
                tracing::warn!(%error, "cannot write {}", path.display());
                let _ = xenon_host::remove_if_exists(&path);
            }
        });
        if timeout(SAVE_TIMEOUT, write).await.is_err() {
            tracing::warn!(
                "the credentials are not saved yet, because the disk of raft.meta-datadir is stalled"
            );
        }
    }
}
