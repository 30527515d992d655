//! The credentials that a node uses, which differ from the configured ones until all members have those.

use crate::config::Config;
use crate::secret::{self, Secret};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

const FILE: &str = "credentials.json";
const FORMAT: u32 = 1;
/// Several former values exist only if a change begins before the previous one is complete.
const FORMER_MAX: usize = 3;

/// A secret that all members of a cluster share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Credential {
    /// The secret with which agents and `xenoncli` authenticate.
    ClusterSecret,
    /// The password of `mysql.admin`.
    AgentPassword,
    /// The password of `replication.user`.
    ReplicationPassword,
    /// The password of `bootstrap.admin-user`.
    AdminPassword,
}

impl Credential {
    /// All credentials.
    pub const ALL: [Credential; 4] =
        [Self::ClusterSecret, Self::AgentPassword, Self::ReplicationPassword, Self::AdminPassword];

    /// Returns the configuration key.
    pub fn key(self) -> &'static str {
        match self {
            Self::ClusterSecret => "server.secret",
            Self::AgentPassword => "mysql.passwd",
            Self::ReplicationPassword => "replication.passwd",
            Self::AdminPassword => "bootstrap.admin-passwd",
        }
    }

    /// Returns the file that holds the value, unless xenon.json itself does.
    pub fn file(self, config: &Config) -> Option<&PathBuf> {
        match self {
            Self::ClusterSecret => config.server.secret_file.as_ref(),
            Self::AgentPassword => config.mysql.passwd_file.as_ref(),
            Self::ReplicationPassword => config.replication.passwd_file.as_ref(),
            Self::AdminPassword => config.bootstrap.admin_passwd_file.as_ref(),
        }
    }

    /// Returns the account's name and the value, if the node uses this credential.
    fn configured(self, config: &Config) -> Option<(&str, Secret)> {
        match self {
            Self::ClusterSecret if config.server.tls_ca.is_some() => None,
            Self::ClusterSecret => {
                Some(("", String::from_utf8(config.cluster_secret().ok()?.bytes).ok()?.into()))
            }
            _ if config.raft.witness => None,
            Self::AgentPassword => Some((&config.mysql.admin, config.mysql.passwd.clone())),
            Self::ReplicationPassword => Some((&config.replication.user, config.replication.passwd.clone())),
            Self::AdminPassword => {
                Some((&config.bootstrap.admin_user, config.bootstrap.admin_passwd.clone()?))
            }
        }
    }
}

impl fmt::Display for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.key())
    }
}

/// The values of one credential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Key {
    /// The account's name; empty for the cluster secret.
    pub user: String,
    /// The configured value.
    pub wanted: Secret,
    /// The value that the node presents.
    pub in_use: Secret,
    /// The values that other members or a copy of their data may still have, the latest first.
    pub former: Vec<Secret>,
}

impl Key {
    /// Returns whether a change is under way.
    pub fn is_changing(&self) -> bool {
        self.wanted != self.in_use || !self.former.is_empty()
    }

    /// Returns every accepted value, beginning with the one in use.
    pub fn accepted(&self) -> Vec<&Secret> {
        let mut values = vec![&self.in_use];
        for value in self.former.iter().chain([&self.wanted]) {
            if !values.contains(&value) {
                values.push(value);
            }
        }
        values
    }

    /// Begins to use the configured value.
    pub fn switch(&mut self) {
        let replaced = std::mem::replace(&mut self.in_use, self.wanted.clone());
        self.former.insert(0, replaced);
        self.former.retain(|value| *value != self.in_use);
        self.former.truncate(FORMER_MAX);
    }
}

/// All credentials of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Keyring {
    /// The credentials that the node uses.
    pub keys: BTreeMap<Credential, Key>,
}

#[derive(Serialize, Deserialize)]
struct StoredKeyring {
    format: u32,
    keys: BTreeMap<Credential, StoredKey>,
}

#[derive(Serialize, Deserialize)]
struct StoredKey {
    user: String,
    in_use: String,
    former: Vec<String>,
}

impl Keyring {
    /// Returns a keyring that has only the configured values.
    pub fn new(config: &Config) -> Keyring {
        let key = |credential: Credential| {
            let (user, value) = credential.configured(config)?;
            let key = Key { user: user.to_owned(), wanted: value.clone(), in_use: value, former: Vec::new() };
            Some((credential, key))
        };
        Keyring { keys: Credential::ALL.into_iter().filter_map(key).collect() }
    }

    /// Returns the file in which the agent keeps its keyring.
    pub fn path(config: &Config) -> PathBuf {
        config.raft.meta_datadir.join(FILE)
    }

    /// The stored values of an account apply only while the configuration names the same account.
    pub(crate) fn decode(text: &str, config: &Config) -> Option<Keyring> {
        let stored = serde_json::from_str::<StoredKeyring>(text).ok().filter(|it| it.format == FORMAT)?;
        let mut keyring = Keyring::new(config);
        for (credential, stored) in stored.keys {
            if let Some(key) = keyring.keys.get_mut(&credential).filter(|key| key.user == stored.user) {
                key.in_use = stored.in_use.into();
                key.former = stored.former.into_iter().map(Secret::from).collect();
            }
        }
        Some(keyring)
    }

    /// Returns the content of the file, which holds the secrets in clear text.
    pub fn encode(&self) -> Vec<u8> {
        let stored = |key: &Key| StoredKey {
            user: key.user.clone(),
            in_use: key.in_use.expose().to_owned(),
            former: key.former.iter().map(|value| value.expose().to_owned()).collect(),
        };
        let keys = self.keys.iter().map(|(credential, key)| (*credential, stored(key))).collect();
        serde_json::to_vec(&StoredKeyring { format: FORMAT, keys }).unwrap_or_default()
    }

    /// Takes the values of a reloaded configuration. Another account's name needs a restart of the agent.
    pub fn want(&mut self, config: &Config) {
        for (credential, key) in &mut self.keys {
            if let Some((_, value)) = credential.configured(config).filter(|(user, _)| *user == key.user) {
                key.wanted = value;
            }
        }
    }

    /// Returns the accepted values of a credential, beginning with the one in use.
    pub fn accepted(&self, credential: Credential) -> Vec<&Secret> {
        self.keys.get(&credential).map(Key::accepted).unwrap_or_default()
    }

    /// Returns the configuration with the values that are in use, except for a derived cluster secret.
    pub fn apply_to(&self, mut config: Config) -> Config {
        for (credential, key) in &self.keys {
            let value = key.in_use.clone();
            match credential {
                Credential::ClusterSecret if secret::is_derived(&value) => {}
                Credential::ClusterSecret => config.server.secret = Some(value),
                Credential::AgentPassword => config.mysql.passwd = value,
                Credential::ReplicationPassword => config.replication.passwd = value,
                Credential::AdminPassword => config.bootstrap.admin_passwd = Some(value),
            }
        }
        config
    }

    /// Returns the origin of the cluster secret in use, if anybody can guess it. A cluster on loopback addresses may keep
    /// the default.
    pub fn public_secret(&self, config: &Config) -> Option<&'static str> {
        let value = &self.keys.get(&Credential::ClusterSecret)?.in_use;
        if secret::is_derived_from_default(value) && !config.server.endpoint.is_loopback() {
            return Some("derived from the default replication password");
        }
        value.public_origin()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(user: &str, password: &str) -> Config {
        let mut config = Config::default();
        config.replication.user = user.to_owned();
        config.replication.passwd = password.into();
        config
    }

    fn passwords(keyring: &Keyring) -> Vec<&str> {
        keyring.accepted(Credential::ReplicationPassword).into_iter().map(Secret::expose).collect()
    }

    fn restarted(keyring: &Keyring, config: &Config) -> Keyring {
        Keyring::decode(str::from_utf8(&keyring.encode()).unwrap(), config).unwrap()
    }

    #[test]
    fn keeps_the_value_in_use_across_restarts() {
        let changed = config("repl", "new");
        let mut keyring = restarted(&Keyring::new(&config("repl", "old")), &changed);
        assert_eq!(passwords(&keyring), ["old", "new"]);
        keyring.keys.values_mut().for_each(Key::switch);
        assert_eq!(passwords(&restarted(&keyring, &changed)), ["new", "old"]);
        assert!(!keyring.keys[&Credential::AgentPassword].is_changing());
        assert_eq!(passwords(&restarted(&keyring, &config("other", "third"))), ["third"]);
    }

    #[test]
    fn reads_format_1() {
        let text =
            r#"{"format":1,"keys":{"replication-password":{"user":"repl","in_use":"b","former":["a"]}}}"#;
        assert_eq!(passwords(&Keyring::decode(text, &config("repl", "c")).unwrap()), ["b", "a", "c"]);
    }

    #[test]
    fn recognizes_public_secrets() {
        for (secret, password, endpoint, is_public) in [
            (Some("CHANGE ME: the same random text on every node"), "x", "127.0.0.1:1", true),
            (Some("# Xenon cluster secret, managed by the deployment tool"), "x", "db1:1", true),
            (Some("#5f0c9a1e7b3d48e2a6c4f8091d2b7e35"), "repl", "db1:1", false),
            (None, "CHANGE ME, TOO", "db1:1", true),
            (None, "repl", "db1:1", true),
            (None, "repl", "127.0.0.1:1", false),
            (None, "5f0c9a1e7b3d48e2", "db1:1", false),
        ] {
            let mut config = config("repl", password);
            config.server.secret = secret.map(Secret::from);
            config.server.endpoint = endpoint.parse().unwrap();
            assert_eq!(
                Keyring::new(&config).public_secret(&config).is_some(),
                is_public,
                "{secret:?} {password}"
            );
        }
    }
}
