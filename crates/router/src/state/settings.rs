//! A session's schema, role and system variables, as its server reports them.

use super::catalog::VariableList;
use crate::command::{INIT_DB, QUERY};
use crate::reply::Shape;
use crate::server::{Failure, MALFORMED, Server, Value, ValueKind, hex};
use crate::sql::Syntax;
use std::collections::HashMap;
use std::sync::Arc;

/// The variables that a prepared statement keeps from the moment of its preparation.
const PREPARE_CONTEXT: [&str; 5] =
    ["character_set_client", "collation_connection", "div_precision_increment", "sql_mode", "time_zone"];
const RESULTS: &str = "character_set_results";
/// Prefixes of variables that change how a statement runs, and not its result. A server of another series often refuses the
/// old defaults, and then keeps its own.
const TUNING: [&str; 2] = ["connection_memory_", "optimizer_"];
pub(super) const STATE_TRACKER: &str = "session_track_state_change";
const CLOCK: &[u8] = b"SELECT @@session.timestamp LIMIT 1";

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Settings {
    /// In UTF-8, like the role.
    pub(super) schema: Option<Vec<u8>>,
    role: Option<Vec<u8>>,
    pub(super) list: Arc<VariableList>,
    /// One SQL literal for each name in the list, a line each. One string keeps an idle session small.
    values: String,
    /// A variable has a value whose effect cannot be recreated.
    pub(super) prevent_move: bool,
}

/// The facts that a new session needs besides its settings. One query reads both.
pub(super) struct LoginFacts {
    /// The account, as `user@host`.
    pub(super) account: Vec<u8>,
    pub(super) init_connect: Vec<u8>,
}

impl Settings {
    pub(super) async fn read(
        server: &mut Server,
        list: Arc<VariableList>,
    ) -> Result<(Settings, LoginFacts), Failure> {
        // MySQL 5.7 has no roles.
        let mut sql = format!(
            "SELECT CAST(CURRENT_USER() AS BINARY) v,CAST(@@global.init_connect AS BINARY) v,CAST(DATABASE() AS BINARY) v,\
             CAST(COALESCE(/*!80000 CURRENT_ROLE(),*/ /*M! CURRENT_ROLE(),*/ NULL) AS BINARY) v,({}) v,@@session.timestamp v",
            list.condition
        );
        sql.extend(list.names.iter().flat_map(|name| [",@@session.", name, " v"]));
        sql.push_str(" LIMIT 1");
        server.queue(QUERY, sql.as_bytes());
        // Two statements see the same time only after SET timestamp. On MySQL this one also clears the warnings about
        // deprecated variables.
        server.queue(QUERY, CLOCK);
        let answer = match server.answer(Shape::Results).await {
            // The session remains usable, so the second answer must be read.
            Err(refusal @ Failure::Refused(_)) if !refusal.is_temporary() => Err(refusal),
            answer => Ok(answer?),
        };
        let later = server.answer(Shape::Results).await?;
        let answer = answer?;
        if answer.has_warnings && server.greeting.behaviour().keeps_old_warnings {
            server.clear_warnings().await?;
        }
        let [account, init_connect, schema, role, condition, time, values @ ..] = &answer.row(0)?[..] else {
            return Err(MALFORMED);
        };
        let literals = list.names.iter().zip(values).map(|(name, value)| {
            // This variable holds a collation but shows only its character set. The collation labels every text column.
            let is_label = name == RESULTS && value.bytes.is_some_and(|charset| charset != b"binary");
            if is_label { value.collation.to_string() } else { literal(value) }
        });
        let has_fixed_time = later.values::<1>()?[0].bytes == time.bytes;
        // The port cannot read answers in UTF-16 or a similar character set.
        let has_wide_results = values.iter().any(|value| value.bytes.is_some_and(|bytes| bytes.contains(&0)));
        let settings = Settings {
            schema: schema.bytes.map(Vec::from),
            role: role.bytes.map(Vec::from),
            values: literals.collect::<Vec<_>>().join("\n"),
            prevent_move: condition.bytes != Some(b"1") || has_fixed_time || has_wide_results,
            list,
        };
        let [account, init_connect] =
            [account, init_connect].map(|value| value.bytes.unwrap_or_default().to_vec());
        Ok((settings, LoginFacts { account, init_connect }))
    }

    fn variables(&self) -> impl Iterator<Item = (&str, &str)> {
        self.list.names.iter().map(String::as_str).zip(self.values.split('\n'))
    }

    pub(super) fn value(&self, name: &str) -> Option<&str> {
        self.variables().find(|(known, _)| *known == name).map(|(_, value)| value)
    }

    pub(super) fn record(&mut self, name: &str, value: &str) {
        let values = self.variables().map(|(known, old)| if known == name { value } else { old });
        self.values = values.collect::<Vec<_>>().join("\n");
    }

    /// Returns the variables of `wanted` that have another value here. Those that this server lacks have no effect on it.
    fn differences<'a>(&self, wanted: &'a Settings) -> Vec<(&'a str, &'a str)> {
        let own: HashMap<_, _> = self.variables().collect();
        wanted.variables().filter(|(name, value)| own.get(name).is_some_and(|own| own != value)).collect()
    }

    /// Returns whether a session with these settings behaves like one with the `wanted` ones.
    pub(super) fn fulfil(&self, wanted: &Settings) -> bool {
        self.schema == wanted.schema
            && self.role == wanted.role
            && !self.prevent_move
            && self.differences(wanted).iter().all(|(name, _)| is_tuning(name))
    }

    pub(super) fn syntax(&self) -> Syntax {
        let mode = self.value("sql_mode").unwrap_or_default();
        let charset = self.value("character_set_client").unwrap_or_default().trim_matches('\'');
        Syntax {
            no_backslash_escapes: mode.contains("NO_BACKSLASH_ESCAPES"),
            ansi_quotes: mode.contains("ANSI_QUOTES"),
            double_byte: ["big5", "cp932", "gb18030", "gbk", "sjis"].contains(&charset),
        }
    }

    pub(super) fn parses_like(&self, other: &Settings) -> bool {
        PREPARE_CONTEXT.iter().all(|name| *name == "time_zone" || self.value(name) == other.value(name))
    }

    /// Returns the part of the settings that a prepared statement depends on.
    pub(super) fn prepare_context(&self) -> Arc<Settings> {
        let (names, values): (Vec<_>, Vec<_>) =
            self.variables().filter(|(name, _)| PREPARE_CONTEXT.contains(name)).unzip();
        let list =
            VariableList { names: names.into_iter().map(String::from).collect(), condition: String::new() };
        Arc::new(Settings {
            schema: self.schema.clone(),
            role: self.role.clone(),
            list: Arc::new(list),
            values: values.join("\n"),
            prevent_move: false,
        })
    }

    /// Changes the server's session, whose settings are `self`, to have the `wanted` ones.
    pub(super) async fn change_to(&mut self, wanted: &Settings, server: &mut Server) -> Result<(), Failure> {
        if wanted.role.iter().chain(&wanted.schema).any(|name| !name.is_ascii()) {
            server.query("SET character_set_client = 'utf8mb4'").await?;
            self.record("character_set_client", "'utf8mb4'");
        }
        // The role comes first, because it may grant access to the schema.
        if self.role != wanted.role {
            let role = match wanted.role.as_deref().map(String::from_utf8_lossy) {
                None => "NONE".into(),
                Some(name) if server.greeting.behaviour().has_single_role => {
                    xenon_dialect::identifier(&name).into()
                }
                Some(quoted_list) => quoted_list,
            };
            server.query(&format!("SET ROLE {role}")).await?;
            self.role.clone_from(&wanted.role);
        }
        if self.schema != wanted.schema {
            let schema =
                wanted.schema.as_ref().ok_or(Failure::Unsupported("the session's schema was dropped"))?;
            server.call(INIT_DB, schema).await?;
            self.schema.clone_from(&wanted.schema);
        }
        // On MariaDB only SET NAMES gives results a collation other than the default one.
        if wanted.value(RESULTS).is_some_and(|results| self.value(RESULTS) != Some(results))
            && let Some(collation) = wanted.value("collation_connection")
            && let Some((charset, _)) = collation.trim_matches('\'').split_once('_')
            && wanted.value("character_set_client").is_some_and(|client| client.trim_matches('\'') == charset)
        {
            server.query(&format!("SET NAMES {charset} COLLATE {collation}")).await?;
            (*self, _) = Settings::read(server, Arc::clone(&self.list)).await?;
        }
        let mut changes = self.differences(wanted);
        // The schema has brought its own collation.
        changes.retain(|(name, _)| *name != "collation_database" || wanted.schema.is_none());
        for (name, value) in changes.extract_if(.., |(name, _)| is_tuning(name)).collect::<Vec<_>>() {
            match server.query(&format!("SET @@session.{name} = {value}")).await {
                Ok(_) => {}
                Err(refusal @ Failure::Refused(_)) if !refusal.is_temporary() => {}
                Err(failure) => return Err(failure),
            }
        }
        // An assignment to max_join_size resets sql_big_selects.
        if changes.iter().any(|(name, _)| *name == "max_join_size") {
            changes.extend(wanted.variables().filter(|(name, _)| *name == "sql_big_selects"));
        }
        let mut assignments = Vec::new();
        for (name, value) in changes {
            assignments.push(format!("@@session.{name} = {value}"));
            self.record(name, value);
        }
        if !assignments.is_empty() {
            server.query(&format!("SET {}", assignments.join(", "))).await?;
        }
        Ok(())
    }
}

fn is_tuning(name: &str) -> bool {
    TUNING.iter().any(|prefix| name.starts_with(prefix))
}

/// Returns a literal that means the same in every SQL mode. Text that is not ASCII keeps its bytes, and the comparison after
/// a move finds out whether the server has read them as intended.
fn literal(value: &Value<'_>) -> String {
    let Some(bytes) = value.bytes else { return "NULL".into() };
    let is_plain = |byte: &u8| matches!(byte, b' '..=b'~') && !b"'\\".contains(byte);
    if !bytes.iter().all(is_plain) {
        return format!("CONVERT(X'{}' USING utf8mb4)", hex(bytes));
    }
    let text = String::from_utf8_lossy(bytes);
    if value.kind == ValueKind::Text { format!("'{text}'") } else { text.into_owned() }
}
