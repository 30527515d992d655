//! A session's schema, role and system variables, as its server reports them.

use crate::command::INIT_DB;
use crate::server::{Failure, MALFORMED, Server, Value, ValueKind};
use crate::sql::Syntax;
use std::sync::Arc;

/// The variables that a prepared statement keeps from the moment of its preparation.
const PREPARE_CONTEXT: [&str; 5] =
    ["character_set_client", "collation_connection", "div_precision_increment", "sql_mode", "time_zone"];
const RESULTS: &str = "character_set_results";
/// Makes `IS NULL` depend on earlier inserts in a way that cannot be copied.
pub(super) const AUTO_IS_NULL: &str = "sql_auto_is_null";
pub(super) const STATE_TRACKER: &str = "session_track_state_change";

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Settings {
    /// In UTF-8, like the role.
    pub(super) schema: Option<Vec<u8>>,
    role: Option<Vec<u8>>,
    /// Names and SQL literals, sorted by name. A character set therefore precedes the collation that it would reset.
    variables: Vec<(String, String)>,
}

impl Settings {
    /// Returns the variables that are read for every session: statements change them without naming them, or their
    /// defaults must not change in a move.
    pub(super) fn standard_names(server: &Server) -> Vec<String> {
        let prefix = server.greeting.transaction_prefix();
        let fixed = PREPARE_CONTEXT.into_iter().chain([RESULTS, "wait_timeout", AUTO_IS_NULL, STATE_TRACKER]);
        fixed
            .map(String::from)
            .chain([format!("{prefix}_isolation"), format!("{prefix}_read_only")])
            .collect()
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.variables.iter().map(|(name, _)| name.clone()).collect()
    }

    /// Reads the settings. Also returns the account, as `user@host`.
    pub(super) async fn read(
        server: &mut Server,
        mut names: Vec<String>,
    ) -> Result<(Settings, Vec<u8>), Failure> {
        names.sort_unstable();
        names.dedup();
        // MySQL 5.7 has no roles.
        let mut expressions = String::from(
            "CAST(CURRENT_USER() AS BINARY),CAST(DATABASE() AS BINARY),\
             CAST(COALESCE(/*!80000 CURRENT_ROLE(),*/ /*M! CURRENT_ROLE(),*/ NULL) AS BINARY)",
        );
        expressions.extend(names.iter().flat_map(|name| [",@@session.", name]));
        let answer = server.select(&expressions).await?;
        let [account, schema, role, values @ ..] = &answer.row(0)?[..] else { return Err(MALFORMED) };
        let variables = names.into_iter().zip(values).map(|(name, value)| {
            // This variable holds a collation but shows only its character set. The collation labels every text column.
            let is_label = name == RESULTS && value.bytes.is_some_and(|charset| charset != b"binary");
            Some((name, if is_label { value.collation.to_string() } else { literal(value)? }))
        });
        let settings = Settings {
            schema: schema.bytes.map(Vec::from),
            role: role.bytes.map(Vec::from),
            variables: variables
                .collect::<Option<_>>()
                .ok_or(Failure::Unsupported("a variable cannot be copied"))?,
        };
        Ok((settings, account.bytes.unwrap_or_default().to_vec()))
    }

    pub(super) fn value(&self, name: &str) -> Option<&str> {
        self.variables.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn record(&mut self, name: &str, value: &str) {
        if let Some((_, known)) = self.variables.iter_mut().find(|(known, _)| known == name) {
            value.clone_into(known);
        }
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
        let mut context = self.clone();
        context.variables.retain(|(name, _)| PREPARE_CONTEXT.contains(&name.as_str()));
        Arc::new(context)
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
                Some(name) if server.greeting.is_mariadb() => format!("`{}`", name.replace('`', "``")).into(),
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
            (*self, _) = Settings::read(server, self.names()).await?;
        }
        let mut assignments = Vec::new();
        for (name, value) in &wanted.variables {
            // An assignment to max_join_size, which comes earlier, resets sql_big_selects.
            if self.value(name) != Some(value) || name == "sql_big_selects" {
                assignments.push(format!("@@session.{name} = {value}"));
                self.record(name, value);
            }
        }
        if !assignments.is_empty() {
            server.query(&format!("SET {}", assignments.join(", "))).await?;
        }
        Ok(())
    }
}

/// Returns a literal that means the same in every character set and SQL mode.
fn literal(value: &Value<'_>) -> Option<String> {
    let Some(bytes) = value.bytes else { return Some("NULL".into()) };
    let is_plain = |byte: &u8| matches!(byte, b' '..=b'~') && !b"'\\".contains(byte);
    let text = str::from_utf8(bytes).ok().filter(|_| bytes.iter().all(is_plain))?;
    Some(if value.kind == ValueKind::Text { format!("'{text}'") } else { text.to_owned() })
}
