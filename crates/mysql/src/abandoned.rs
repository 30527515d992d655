//! Tracks and kills the server threads of timed-out or cancelled calls, whose statements could still take effect.
//!
//! The failure this prevents: `START REPLICA` waits for a lock in the server, its caller gives up, a voter stops its
//! receiver and reads its position (V3), and only then the old statement starts the receiver again. The voter would
//! acknowledge for the old leader after its vote.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{BuildHasher, Hasher};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use xenon_plan::SqlError;

use crate::link::{Link, MYSQL_CLIENT_ATTRIBUTE, PROGRAM, PROGRAM_ATTRIBUTE, Purpose, Rows, named, text};
use crate::literal::quoted;
use crate::mariadb::NOTHING;

const OBSERVE_AGAIN_INTERVAL: Duration = Duration::from_millis(2);

const NO_SUCH_THREAD: u16 = 1094;

/// The open and the abandoned connections of one client.
pub(crate) struct Abandoned {
    token: String,
    lists: Mutex<Lists>,
}

#[derive(Default)]
struct Lists {
    /// The latest connection with each connection ID.
    open: HashMap<u32, Opened>,
    given_up: BTreeMap<u32, Purpose>,
    count: u64,
}

/// Identifies a connection. The ID alone is ambiguous: a restarted server reuses the IDs of stale pooled connections.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Opened {
    pub(crate) id: u32,
    serial: u64,
}

impl Lists {
    /// Returns whether the ID still belonged to this connection.
    fn close(&mut self, opened: Opened) -> bool {
        self.open.get(&opened.id) == Some(&opened) && self.open.remove(&opened.id).is_some()
    }
}

impl Abandoned {
    pub(crate) fn new() -> Self {
        // The standard library's random hash keys suffice to tell clients apart.
        let mut hasher = std::hash::RandomState::new().build_hasher();
        hasher.write_u32(std::process::id());
        Self { token: format!("{:016x}", hasher.finish()), lists: Mutex::default() }
    }

    /// Value of the agent's connection attribute: it identifies the agent's threads even after the server has
    /// restarted and given the same number to another client.
    pub(crate) fn token(&self) -> &str {
        &self.token
    }

    pub(crate) fn opened(&self, id: u32) -> Opened {
        let mut lists = self.lists();
        lists.count += 1;
        let opened = Opened { id, serial: lists.count };
        lists.open.insert(id, opened);
        // An abandoned thread with the same ID must predate a server restart.
        lists.given_up.remove(&id);
        opened
    }

    pub(crate) fn closed(&self, opened: Opened) {
        self.lists().close(opened);
    }

    pub(crate) fn give_up(&self, opened: Opened, purpose: Purpose) {
        let mut lists = self.lists();
        if lists.close(opened) {
            lists.given_up.insert(opened.id, purpose);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lists().given_up.is_empty()
    }

    /// Counts the abandoned threads that may still exist.
    pub(crate) fn count(&self) -> usize {
        self.lists().given_up.len()
    }

    pub(crate) fn is_open(&self, id: u32) -> bool {
        self.lists().open.contains_key(&id)
    }

    fn forget(&self, id: u32) {
        self.lists().given_up.remove(&id);
    }

    fn given_up(&self) -> Vec<(u32, Purpose)> {
        self.lists().given_up.iter().map(|(id, purpose)| (*id, *purpose)).collect()
    }

    fn lists(&self) -> MutexGuard<'_, Lists> {
        self.lists.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Kills the abandoned threads and waits until none can change the server.
    ///
    /// KILL does not release a COMMIT that waits for a semi-sync acknowledgement or behind such a commit (D2). That
    /// thread is harmless, because the server runs no further statement of a killed session.
    pub(crate) async fn end_all(&self, link: &mut Link, until: Instant) -> Result<(), SqlError> {
        let what = "killing abandoned statements";
        let started = Instant::now();
        let mut owners: Option<Owners> = None;
        loop {
            let ids = self.given_up();
            if ids.is_empty() {
                return Ok(());
            }
            let sessions = sessions(link, what, until).await?;
            let owners = match &owners {
                Some(owners) => owners,
                None => owners.insert(Owners::read(link, what, until).await?),
            };
            let mut wait_for_any = false;
            for (id, purpose) in ids {
                let Some(session) = sessions.iter().find(|s| s.id == id) else {
                    self.forget(id);
                    continue;
                };
                if !owners.may_be_of(session, &self.token) || session.is_harmless() {
                    self.forget(id);
                    continue;
                }
                if !session.is_killed() {
                    session.end(link, what, until).await?;
                }
                wait_for_any |= purpose == Purpose::Changing;
            }
            if !wait_for_any {
                return Ok(());
            }
            if Instant::now() + OBSERVE_AGAIN_INTERVAL >= until {
                let after_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
                let what = format!("{what}: the sessions are still running after KILL");
                return Err(SqlError::Timeout { what, after_ms });
            }
            tokio::time::sleep(OBSERVE_AGAIN_INTERVAL).await;
        }
    }
}

/// Kills the sessions of a previous agent process, whose statements could take effect at any time. The lock on the
/// election record ensures that two live agents never share a server.
pub(crate) async fn end_predecessors(link: &mut Link, token: &str, until: Instant) -> Result<(), SqlError> {
    let what = "ending sessions of an earlier agent";
    let started = Instant::now();
    loop {
        let sessions = sessions(link, what, until).await?;
        let owners = Owners::read(link, what, until).await?;
        let theirs: Vec<_> = sessions
            .iter()
            .filter(|session| {
                let other = owners.doors.get(&session.id).is_some_and(|mysql_client| mysql_client != token);
                other && owners.is_agent(session.id) && !session.is_harmless()
            })
            .collect();
        if theirs.is_empty() {
            return Ok(());
        }
        for session in theirs.iter().filter(|session| !session.is_killed()) {
            session.end(link, what, until).await?;
        }
        if Instant::now() + OBSERVE_AGAIN_INTERVAL >= until {
            let after_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
            return Err(SqlError::Timeout { what: what.to_owned(), after_ms });
        }
        tokio::time::sleep(OBSERVE_AGAIN_INTERVAL).await;
    }
}

/// Kills one session. Returns false if it had already ended.
pub(crate) async fn kill(link: &mut Link, id: u32, what: &str, until: Instant) -> Result<bool, SqlError> {
    // On MariaDB, a hard KILL would commit a transaction that waits for an acknowledgement, or send its client OK (D2).
    let kill = if link.dialect().needs_soft_kill() { "KILL SOFT" } else { "KILL CONNECTION" };
    kill_by(link, kill, id, what, until).await
}

async fn kill_by(link: &mut Link, kill: &str, id: u32, what: &str, until: Instant) -> Result<bool, SqlError> {
    match link.run(what, format!("{kill} {id}"), until).await {
        Ok(()) => Ok(true),
        Err(error) if error.is_code(NO_SUCH_THREAD) => Ok(false),
        Err(error) => Err(error),
    }
}

/// One line of the process list.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) id: u32,
    user: String,
    command: String,
    state: String,
    statement: String,
}

impl Session {
    /// Kills an agent's session.
    async fn end(&self, link: &mut Link, what: &str, until: Instant) -> Result<bool, SqlError> {
        if !link.dialect().has_empty_transactions() && self.statement.contains(NOTHING) {
            // L3: this commits the unacknowledged marker locally. A waiting marker blocks backups, and thus the rebuild
            // of a replica that could acknowledge the next one.
            return kill_by(link, "KILL HARD", self.id, what, until).await;
        }
        kill(link, self.id, what, until).await
    }

    fn is_killed(&self) -> bool {
        self.command.eq_ignore_ascii_case("Killed")
    }

    /// MariaDB shows "Busy" in place of "Killed" when it cannot lock the session to read its state.
    pub(crate) fn may_be_killed(&self) -> bool {
        self.is_killed() || self.command.eq_ignore_ascii_case("Busy")
    }

    fn is_harmless(&self) -> bool {
        let state = self.state.to_ascii_lowercase();
        // MariaDB shows "Commit" for a commit that is queued behind another.
        let waits = state.starts_with("waiting for semi-sync ack") || state == "commit";
        let commits =
            self.statement.trim_start().get(..6).is_some_and(|word| word.eq_ignore_ascii_case("commit"));
        self.is_killed() && (waits || commits)
    }

    /// A client, not a thread of the server or of replication.
    pub(crate) fn is_client(&self) -> bool {
        !self.is_killed() && self.belongs_to_client()
    }

    /// Returns whether a client may still be connected. MariaDB also shows "Killed" after `KILL QUERY`, which leaves the
    /// connection open.
    pub(crate) fn may_have_client(&self, is_mariadb: bool) -> bool {
        if is_mariadb { self.belongs_to_client() } else { self.is_client() }
    }

    fn belongs_to_client(&self) -> bool {
        const SERVER_USERS: [&str; 6] = [
            "system user",
            "event_scheduler",
            "unauthenticated user",
            "mysql.session",
            "mysql.sys",
            "mysql.infoschema",
        ];
        const SERVER_COMMANDS: [&str; 5] =
            ["daemon", "binlog dump", "binlog dump gtid", "connect", "group replication data"];
        !SERVER_USERS.contains(&self.user.as_str())
            && !SERVER_COMMANDS.contains(&self.command.to_ascii_lowercase().as_str())
    }
}

/// Reads the process list with SHOW, which works in every version and without performance_schema.
pub(crate) async fn sessions(link: &mut Link, what: &str, until: Instant) -> Result<Vec<Session>, SqlError> {
    let sets = link.ask(what, "SHOW PROCESSLIST", until).await?;
    let rows: Rows = sets.into_iter().next().unwrap_or_default();
    Ok(rows
        .iter()
        .filter_map(|row| {
            Some(Session {
                id: named(row, &["Id"])?.parse().ok()?,
                user: named(row, &["User"]).unwrap_or_default(),
                command: named(row, &["Command"]).unwrap_or_default(),
                state: named(row, &["State"]).unwrap_or_default(),
                statement: named(row, &["Info"]).unwrap_or_default(),
            })
        })
        .collect())
}

/// Extracts the client token from the comment that [`Link::ask`] puts before a statement.
fn token_in(statement: &str) -> Option<&str> {
    statement.strip_prefix("/*")?.strip_prefix(PROGRAM)?.trim_start().split_once("*/").map(|(token, _)| token)
}

/// Identifies the sessions of agents by their connection attributes, or on MariaDB by a statement comment.
pub(crate) struct Owners {
    programs: HashSet<u32>,
    doors: HashMap<u32, String>,
    /// Whether connection attributes are visible, judged by our own. False without performance_schema.
    usable: bool,
}

impl Owners {
    pub(crate) async fn read(link: &mut Link, what: &str, until: Instant) -> Result<Self, SqlError> {
        let sql = format!(
            "SELECT PROCESSLIST_ID, ATTR_NAME, ATTR_VALUE FROM performance_schema.session_connect_attrs \
             WHERE ATTR_NAME IN ({}, {})",
            quoted(PROGRAM_ATTRIBUTE),
            quoted(MYSQL_CLIENT_ATTRIBUTE)
        );
        let mut owners = Self { programs: HashSet::new(), doors: HashMap::new(), usable: false };
        if link.dialect().is_mariadb() {
            for session in sessions(link, what, until).await? {
                if let Some(token) = token_in(&session.statement) {
                    owners.programs.insert(session.id);
                    owners.doors.insert(session.id, token.to_owned());
                }
            }
            return Ok(owners);
        }
        let rows = match link.ask(what, sql, until).await {
            Ok(sets) => sets.into_iter().next().unwrap_or_default(),
            // The privilege or the performance_schema table is missing.
            Err(error) if error.code().is_some() => return Ok(owners),
            Err(error) => return Err(error),
        };
        for row in &rows {
            let (Some(id), Some(name), value) =
                (text(row, 0), text(row, 1), text(row, 2).unwrap_or_default())
            else {
                continue;
            };
            let Ok(id) = id.parse::<u32>() else { continue };
            if name == MYSQL_CLIENT_ATTRIBUTE {
                owners.doors.insert(id, value);
            } else if value == PROGRAM {
                owners.programs.insert(id);
            }
        }
        owners.usable = owners.doors.contains_key(&link.id());
        Ok(owners)
    }

    /// The session is a Xenon agent's.
    pub(crate) fn is_agent(&self, id: u32) -> bool {
        self.programs.contains(&id)
    }

    /// Returns whether the session may belong to the client with this token.
    fn may_be_of(&self, session: &Session, token: &str) -> bool {
        !self.usable || self.doors.get(&session.id).is_some_and(|mysql_client| mysql_client == token)
    }
}
