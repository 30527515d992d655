//! Reads and validates the configuration file xenon.json.
//!
//! [`load`] reads a file, and [`parse`] reads a text without IO. Both return the complete [`Config`] with its warnings,
//! or all problems at once, each with a position and a hint ([`Findings`]). The two programs call [`load_in`], which
//! also applies their [`Environment`].
//!
//! Files for the Go version of Xenon load unchanged, with their comments, key spellings and defaults. An unknown key
//! causes a warning, because the Go tool ignored it. A likely typo of a key that the Go tool never had is an error.
//!
//! Secrets never appear in `Debug`, `Display`, [`explain`] or a finding.

mod address;
mod check;
mod cluster_wide;
mod config;
mod edit;
mod environment;
mod explain;
mod field;
mod file;
mod finding;
mod go_tool;
mod go_tool_peers;
mod keyring;
mod keywords;
mod local_member;
mod locate;
mod name;
mod parse;
mod period;
mod positions;
mod read;
mod secret;
mod section;
mod suggest;
mod syntax;
mod sysvars;
mod template;
mod timers;
mod tokens;
mod tree;
mod vip;
mod webhook;

pub use address::{AddressError, Endpoint, ListenAddress};
pub use cluster_wide::{Agreement, CLUSTER_WIDE_KEYS, ClusterWideKey};
pub use config::{
    Address, Backup, Bootstrap, Client, Config, Failover, FlowControl, Log, Mha, Mysql, Raft, Replication,
    Rpc, Server, Webhook,
};
pub use edit::{MissingSection, with_secret};
pub use environment::{Environment, variable_name};
pub use explain::{Origin, Setting, explain, schema};
pub use file::{
    Exposure, NamedFileError, UnreadableText, exposure, load, load_in, load_keyring, load_secret,
    load_tokens, read_text,
};
pub use finding::{Finding, Findings, Place, Severity};
pub use go_tool_peers::{GoToolPeers, GoToolPeersError, go_tool_peers};
pub use keyring::{Credential, Key, Keyring};
pub use keywords::{Continuity, FencePolicy, Hook, LogFormat, LogLevel, WebhookService};
pub use local_member::LocalMemberError;
pub use locate::{DEFAULT_PATH, ENVIRONMENT, LocateError, PACKAGE_HOLD, POINTER, locate};
pub use name::{Name, NameError};
pub use parse::{Loaded, Source, TEXT_LIMIT_BYTES, parse};
pub use period::{Period, TimeOfDay};
pub use secret::{ClusterSecret, ClusterSecretSource, Secret, SecretNotRead};
pub use sysvars::{SysVar, SysVars};
pub use template::{InitOptions, template};
pub use timers::Timers;
pub use tokens::{ApiRole, ApiToken};
pub use vip::{Vip, VipError};
pub use webhook::{WebhookBody, WebhookEvent, WebhookUrl, WebhookUrlError};
