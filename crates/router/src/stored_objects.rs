//! Tracks which session state the views, triggers, routines and column defaults on the agent's own server use.
//!
//! A statement's text does not show what these objects do. A session that has lost such state is closed at its move.

use crate::login::AgentAccount;
use crate::routes::Routes;
use crate::server::{Failure, MALFORMED, Server, Value, with_deadline};
use crate::sql::leftover::{
    FOUND_ROWS, HIDDEN_LOCKS, HIDDEN_VARIABLES, INSERT_ID, ROW_COUNT, SEQUENCE, TRIGGER_CHANGES, VIEW_CHANGES,
};
use crate::sql::{Binlog, Statement, Syntax, changes_session, state_used_by};
use std::future::pending;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// MariaDB needs about 5 s for 100,000 tables whose files are cached.
const SCAN_TIMEOUT: Duration = Duration::from_secs(60);
const SCAN_INTERVAL: Duration = Duration::from_secs(60);
/// The shortest pause after a scan, and the multiple of its duration that is added to limit the load on large schemas.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_FACTOR: u32 = 20;
/// How long after the start of a scan moves wait for it: with an earlier result to fall back on, and without one.
const RESCAN_WAIT: Duration = Duration::from_millis(100);
const FIRST_SCAN_WAIT: Duration = Duration::from_secs(2);

pub(crate) const SYSTEM_SCHEMAS: &str = "'information_schema', 'mysql', 'performance_schema', 'sys'";

/// Tables of `information_schema`, with the prefix of their schema and name columns, and the column with the definition.
const SOURCES: [(&str, &str, &str); 4] = [
    ("views", "table", "view_definition"),
    ("triggers", "trigger", "action_statement"),
    ("routines", "routine", "routine_definition"),
    ("columns", "table", "column_default"),
];

#[derive(Clone, Copy, Default)]
struct Scan {
    /// The result of the last successful scan.
    used: Option<u16>,
    /// Present while a scan runs.
    wait_until: Option<Instant>,
}

#[derive(Default)]
pub(crate) struct StoredObjects {
    scan: watch::Sender<Scan>,
    /// An object calls `GET_LOCK()`.
    takes_locks: AtomicBool,
    /// A view calls a routine that may change rows.
    has_writing_view: AtomicBool,
    /// The last scan has found a MariaDB server whose user tables are all in InnoDB.
    has_only_innodb: AtomicBool,
    unlogged_procedures: watch::Sender<Vec<(String, String)>>,
}

impl StoredObjects {
    /// Returns the `leftover` values that objects use. Without a scan, every session that was not captured may hold a lock.
    pub(crate) fn used_state(&self) -> u16 {
        self.scan.borrow().used.unwrap_or(HIDDEN_LOCKS)
    }

    pub(crate) fn takes_locks(&self) -> bool {
        self.takes_locks.load(Ordering::Relaxed)
    }

    pub(crate) fn have_writing_view(&self) -> bool {
        self.has_writing_view.load(Ordering::Relaxed)
    }

    pub(crate) fn have_only_innodb(&self) -> bool {
        self.has_only_innodb.load(Ordering::Relaxed)
    }

    /// Returns whether the statement calls a procedure that switches the binary log off. `schema` is the session's.
    pub(crate) fn switch_binlog_off_in(&self, statement: &Statement, schema: Option<&[u8]>) -> bool {
        if statement.called.is_empty() {
            return false;
        }
        let schema = schema.map(|schema| String::from_utf8_lossy(schema).to_lowercase());
        calls_any(statement, schema.as_deref(), &self.unlogged_procedures.borrow())
    }

    /// Waits a bounded time for a running scan.
    pub(crate) async fn wait_for_scan(&self) {
        let Some(deadline) = self.scan.borrow().wait_until else { return };
        let _ = timeout_at(deadline, self.scan.subscribe().wait_for(|scan| scan.wait_until.is_none())).await;
    }

    /// Scans when a drain begins or the primary changes, and periodically in case the agent's own server crashes. Never returns.
    pub(crate) async fn keep_current(
        &self,
        account: Option<&AgentAccount>,
        mut routes: watch::Receiver<Routes>,
    ) {
        let Some(account) = account else { return pending().await };
        let phase = |routes: &Routes| (routes.draining, routes.primary.as_ref().map(|primary| primary.term));
        let _ = routes.wait_for(|routes| routes.primary.is_some()).await;
        loop {
            let (started, scanned_phase, known) =
                (Instant::now(), phase(&routes.borrow()), self.scan.borrow().used);
            let wait = if known.is_some() { RESCAN_WAIT } else { FIRST_SCAN_WAIT };
            self.scan.send_replace(Scan { used: known, wait_until: Some(started + wait) });
            let used = timeout(SCAN_TIMEOUT, Box::pin(read_objects(account)))
                .await
                .unwrap_or_else(|elapsed| Err(std::io::Error::from(elapsed).into()))
                .inspect_err(|error| tracing::debug!(?error, "cannot read the definitions of stored objects"))
                .inspect(|(objects, has_only_innodb)| {
                    self.has_only_innodb.store(*has_only_innodb, Ordering::Relaxed);
                    let takes_locks = objects.iter().any(|object| object.definition.contains("get_lock"));
                    self.takes_locks.store(takes_locks, Ordering::Relaxed);
                    self.unlogged_procedures.send_replace(unlogged_procedures(objects));
                    self.has_writing_view.store(has_writing_view(objects), Ordering::Relaxed);
                })
                .map(|(objects, _)| combined_use(&objects, known.unwrap_or_default()))
                .ok();
            self.scan.send_replace(Scan { used: used.or(known), wait_until: None });
            sleep(PAUSE_MIN + started.elapsed() * PAUSE_FACTOR).await;
            if used.is_some() {
                let _ =
                    timeout(SCAN_INTERVAL, routes.wait_for(|routes| phase(routes) != scanned_phase)).await;
            }
        }
    }
}

/// All texts are in lower case.
struct Object {
    /// The table of `information_schema` that lists the object.
    source: String,
    changes_session: bool,
    schema: String,
    name: String,
    definition: String,
}

/// Also returns whether the server is MariaDB with only InnoDB tables.
async fn read_objects(account: &AgentAccount) -> Result<(Vec<Object>, bool), Failure> {
    let selects = SOURCES.map(|(table, prefix, definition)| {
        format!(
            "SELECT '{table}', CAST({prefix}_schema AS BINARY), CAST({prefix}_name AS BINARY), CAST({definition} AS BINARY) \
             FROM information_schema.{table} WHERE {definition} <> 'NULL' \
             AND {prefix}_schema NOT IN ({SYSTEM_SCHEMAS})"
        )
    });
    let mut server = with_deadline(Box::pin(account.log_in())).await?;
    let answer = server.query(&selects.join(" UNION ALL ")).await?;
    let settings = server.query("SHOW SESSION VARIABLES").await?.names()?;
    let settings: Vec<_> = settings.iter().map(String::as_str).collect();
    let mut objects = Vec::new();
    for index in 0..answer.rows.len() {
        let [table, schema, name, definition] = answer.row(index)?[..] else { return Err(MALFORMED) };
        let [table, schema, name, mut definition] = [table, schema, name, definition].map(text);
        if table == "views" && definition.is_empty() {
            definition = show_view(&mut server, &schema, &name).await?;
        }
        let [schema, name, definition] = [schema, name, definition].map(|text| text.to_lowercase());
        let changes_session = changes_session(&definition, &settings);
        objects.push(Object { source: table, changes_session, schema, name, definition });
    }
    let other_table = format!(
        "SELECT 1 FROM information_schema.tables WHERE table_schema NOT IN ({SYSTEM_SCHEMAS}) AND engine <> 'InnoDB' LIMIT 1"
    );
    let has_only_innodb = server.greeting.behaviour().kill_releases_commits
        && server.query(&other_table).await?.rows.is_empty();
    server.quit().await;
    Ok((objects, has_only_innodb))
}

/// Reads a definition that `information_schema` hides. MySQL 8.0.20 shows it there only to the view's definer.
pub(crate) async fn show_view(server: &mut Server, schema: &str, name: &str) -> Result<String, Failure> {
    let [schema, name] = [schema, name].map(xenon_dialect::identifier);
    match server.query(&format!("SHOW CREATE VIEW {schema}.{name}")).await {
        Ok(answer) => answer.values().map(|[_, statement, _, _]| text(statement)),
        // The view has been dropped, or the agent lacks SHOW VIEW.
        Err(Failure::Refused(_)) => Ok(String::new()),
        Err(failure) => Err(failure),
    }
}

pub(crate) fn text(value: Value<'_>) -> String {
    String::from_utf8_lossy(value.bytes.unwrap_or_default()).into_owned()
}

/// Returns the state that any object uses, and warns of uses that affect switchovers and are not `known` yet.
fn combined_use(objects: &[Object], known: u16) -> u16 {
    let use_of = |Object { schema, name, definition, .. }: &Object| {
        let used = state_used_by(definition);
        if used & !known & (ROW_COUNT | FOUND_ROWS | SEQUENCE) != 0 {
            tracing::warn!(%schema, %name, "a stored object reads ROW_COUNT(), FOUND_ROWS() or LASTVAL(), so the client port closes sessions instead of moving them");
        }
        used
    };
    let mut used = 0;
    // Column defaults cannot call routines.
    for (source, changes) in [("views", VIEW_CHANGES), ("triggers", TRIGGER_CHANGES), ("columns", 0)] {
        for object in with_called_routines(objects, source) {
            used |= use_of(object);
            if object.changes_session {
                used |= changes;
            }
        }
    }
    // A view can set the id in a statement that only reads, so no session is safe without a capture.
    if used & INSERT_ID != 0 {
        used |= HIDDEN_LOCKS;
    }
    // If a statement calls a routine, its session already expects locks and variables.
    listed_in(objects, "routines")
        .fold(used, |used, routine| used | use_of(routine) & !(HIDDEN_LOCKS | HIDDEN_VARIABLES))
}

/// Returns the schema and name of each routine that switches the binary log off, itself or through another one.
fn unlogged_procedures(objects: &[Object]) -> Vec<(String, String)> {
    let parse = |routine: &Object| Statement::parse(routine.definition.as_bytes(), Syntax::default());
    let mut others: Vec<_> =
        listed_in(objects, "routines").map(|routine| (routine, parse(routine))).collect();
    let mut unlogged = Vec::new();
    loop {
        let is_unlogged = |(routine, body): &mut (&Object, Statement)| {
            body.binlog != Binlog::Kept || calls_any(body, Some(&routine.schema), &unlogged)
        };
        let found: Vec<_> = others.extract_if(.., is_unlogged).collect();
        if found.is_empty() {
            return unlogged;
        }
        unlogged.extend(found.into_iter().map(|(routine, _)| (routine.schema.clone(), routine.name.clone())));
    }
}

/// Without a current schema, a name matches in every schema. A MariaDB package is one routine.
fn calls_any(statement: &Statement, current: Option<&str>, routines: &[(String, String)]) -> bool {
    routines.iter().any(|(schema, name)| {
        let is_current = current.is_none_or(|current| current == schema);
        statement.called.iter().any(|parts| match parts.as_slice() {
            [first, second, ..] if first == schema && second == name => true,
            [first, ..] => is_current && first == name,
            [] => false,
        })
    })
}

fn has_writing_view(objects: &[Object]) -> bool {
    let may_write = |object: &Object| {
        ["insert", "update", "delete", "replace"].iter().any(|verb| object.definition.contains(verb))
    };
    with_called_routines(objects, "views")
        .into_iter()
        .any(|object| object.source == "routines" && may_write(object))
}

/// Returns the objects of one source, and the routines that they may call.
fn with_called_routines<'a>(objects: &'a [Object], source: &'a str) -> Vec<&'a Object> {
    let mut routines: Vec<_> = listed_in(objects, "routines").collect();
    let mut unvisited: Vec<_> = listed_in(objects, source).collect();
    let mut reached = Vec::new();
    while let Some(object) = unvisited.pop() {
        unvisited.extend(routines.extract_if(.., |routine| object.definition.contains(&routine.name)));
        reached.push(object);
    }
    reached
}

fn listed_in<'a>(objects: &'a [Object], source: &'a str) -> impl Iterator<Item = &'a Object> {
    objects.iter().filter(move |object| object.source == source)
}
