//! Finds out from a server which system variables its sessions have.

use crate::command::QUERY;
use crate::errors::code_of;
use crate::reply::Shape;
use crate::server::{Failure, Server};
use crate::sql::plain_name;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::Instant;

/// A server's list is read again after this time, because a plugin can add variables.
const LIST_EXPIRY: Duration = Duration::from_secs(60);
/// This many statements and their answers fit the socket buffers.
const PROBE_BATCH: usize = 100;
/// The errors for a variable that a session cannot read: its name is invalid or unknown, or it is protected or global.
const NOT_IN_SESSION: [u16; 5] = [1064, 1193, 1227, 1238, 1272];

/// Prefixes of the variables that a move leaves alone. They describe the server, the connection or the last statement,
/// follow from another variable, or are handled elsewhere.
const NOT_COPIED: &[&str] = &[
    "autocommit",
    "character_set_connection",
    "character_set_database",
    "character_set_server",
    "error_count",
    "external_user",
    "gtid_",
    "identity",
    "immediate_server_version",
    "in_transaction",
    "innodb_tmpdir",
    "last_gtid",
    "last_insert_id",
    "max_relay_log_size",
    "max_user_connections",
    "net_buffer_length",
    "original_",
    "proxy_user",
    "pseudo_",
    "rand_seed",
    "sql_slave_skip_counter",
    "statement_id",
    "timestamp",
    "warning_count",
    "wsrep_",
];

/// Variables whose effect cannot be recreated from their value, with the only value at which a session can move.
const REQUIRED: [(&str, &str); 9] = [
    ("gtid_domain_id", "@@global.gtid_domain_id"),
    ("gtid_next", "'AUTOMATIC'"),
    ("gtid_seq_no", "0"),
    ("insert_id", "0"),
    ("optimizer_trace", "@@global.optimizer_trace"),
    ("profiling", "@@global.profiling"),
    ("pseudo_slave_mode", "0"),
    ("server_id", "@@global.server_id"),
    ("sql_auto_is_null", "0"),
];

/// The session variables of one server.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct VariableList {
    /// The variables that must have the same value after a move, sorted by name.
    pub(super) names: Vec<String>,
    /// An SQL condition that holds if the other variables permit a move.
    pub(super) condition: String,
}

impl VariableList {
    fn new(mut names: Vec<String>) -> VariableList {
        names.sort_unstable();
        let mut condition = String::from("TRUE");
        for (name, value) in REQUIRED {
            if let Some(index) = names.iter().position(|known| known == name) {
                names.remove(index);
                condition = format!("{condition} AND @@session.{name} <=> {value}");
            }
        }
        names.retain(|name| !NOT_COPIED.iter().any(|prefix| name.starts_with(prefix)));
        VariableList { names, condition }
    }
}

/// A server's host, port and version.
type ServerKey = (String, u16, Vec<u8>);
type Listing = Arc<OnceCell<Arc<VariableList>>>;

#[derive(Default)]
struct Known {
    lists: HashMap<ServerKey, (Listing, Instant)>,
    /// Whether sessions have a variable, by the server's version and the variable's name.
    scopes: HashMap<Vec<u8>, HashMap<String, bool>>,
}

#[derive(Default)]
pub(crate) struct VariableCatalog(Mutex<Known>);

impl VariableCatalog {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the server's list. The session must be new, because a client's settings could distort the answers.
    pub(super) async fn list(&self, server: &mut Server) -> Result<Arc<VariableList>, Failure> {
        let key = (server.target.host.clone(), server.target.port, server.greeting.version.clone());
        let listing = {
            let lists = &mut self.known().lists;
            lists.retain(|_, (_, at)| at.elapsed() < LIST_EXPIRY);
            Arc::clone(&lists.entry(key).or_insert_with(|| (Arc::default(), Instant::now())).0)
        };
        listing.get_or_try_init(|| Box::pin(self.read(server))).await.cloned()
    }

    /// Drops the lists after a server has refused one, as it does when a plugin was removed.
    pub(super) fn forget_lists(&self) {
        self.known().lists.clear();
    }

    /// `SHOW SESSION VARIABLES` includes the global ones, and MySQL shows their scope to privileged accounts only. Each
    /// name is therefore tried, once for each server version.
    async fn read(&self, server: &mut Server) -> Result<Arc<VariableList>, Failure> {
        let shown = server.query("SHOW SESSION VARIABLES").await?.names()?;
        let mut names: Vec<String> = shown.iter().filter_map(|name| plain_name(name.as_bytes())).collect();
        let mut scopes = self.known().scopes.get(&server.greeting.version).cloned().unwrap_or_default();
        let untried: Vec<&String> = names.iter().filter(|name| !scopes.contains_key(*name)).collect();
        for batch in untried.chunks(PROBE_BATCH) {
            batch.iter().for_each(|name| server.queue(QUERY, format!("DO @@session.{name}").as_bytes()));
            for name in batch {
                let is_in_session = match server.answer(Shape::Results).await {
                    Ok(_) => true,
                    Err(Failure::Refused(error)) if NOT_IN_SESSION.contains(&code_of(&error)) => false,
                    // The remaining answers are unread, so the session cannot be used.
                    Err(refusal @ Failure::Refused(_)) if !refusal.is_temporary() => {
                        return Err(Failure::Unsupported("the server's variables cannot be read"));
                    }
                    Err(failure) => return Err(failure),
                };
                scopes.insert((*name).clone(), is_in_session);
            }
        }
        server.clear_warnings().await?;
        names.retain(|name| scopes.get(name) == Some(&true));
        self.known().scopes.insert(server.greeting.version.clone(), scopes);
        Ok(Arc::new(VariableList::new(names)))
    }
}
