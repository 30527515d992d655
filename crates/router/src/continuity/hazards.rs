//! Finds the tables and views that make it unsafe to send a statement again.
//!
//! The new server's agent is asked. That server has every object that the first execution can have changed for good.

use crate::login::AgentAccount;
use crate::peers::Peers;
use crate::routes::Target;
use crate::server::{Failure, MALFORMED, with_deadline};
use crate::sql::{Statement, Syntax};
use crate::stored_objects::{SYSTEM_SCHEMAS, show_view, text};
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::time::Instant;
use xenon_api::ReplayHazards;

/// Returns whether a rollback has undone all that the statement did. `sql` is `None` if the text was not kept.
pub(crate) fn permits(hazards: &ReplayHazards, statement: &Statement, sql: Option<&[u8]>) -> bool {
    if statement.changes_data && hazards.has_tables_without_rollback {
        return false;
    }
    if hazards.active_views.is_empty() {
        return true;
    }
    let Some(sql) = sql.map(|sql| String::from_utf8_lossy(sql).to_ascii_lowercase()) else { return false };
    !hazards.active_views.iter().any(|view| may_name(&sql, view))
}

/// A name that needs escapes, or that depends on the character set, may be in any text.
fn may_name(sql: &str, name: &str) -> bool {
    let is_literal = name.bytes().all(|byte| byte.is_ascii() && !b"`\"".contains(&byte));
    let is_word = |c: char| c.is_ascii_alphabetic() || c == '_';
    let is_whole = |(at, _): (usize, &str)| {
        let (before, rest) = sql.split_at(at);
        !before.ends_with(is_word) && !rest.strip_prefix(name).is_some_and(|after| after.starts_with(is_word))
    };
    !is_literal || sql.match_indices(name).any(is_whole)
}

/// Takes views as names and definitions in lower case. Returns those that do more than read, also through other views.
fn active_views(mut views: Vec<(String, String)>) -> Vec<String> {
    let is_active = |(_, definition): &mut (String, String)| {
        let statement = Statement::parse(definition.as_bytes(), Syntax::default());
        !statement.only_reads() || statement.locks_rows
    };
    let mut unvisited: Vec<_> = views.extract_if(.., is_active).collect();
    let mut names = Vec::new();
    while let Some((name, _)) = unvisited.pop() {
        unvisited.extend(views.extract_if(.., |(_, definition)| may_name(definition, &name)));
        names.push(name);
    }
    names
}

impl AgentAccount {
    /// Examines the agent's own server. Returns `None` if it cannot.
    pub async fn replay_hazards(&self) -> Option<ReplayHazards> {
        Box::pin(self.read_hazards())
            .await
            .inspect_err(|error| {
                tracing::warn!(?error, "cannot list the tables and views, so nothing is replayed")
            })
            .ok()
    }

    async fn read_hazards(&self) -> Result<ReplayHazards, Failure> {
        let mut server = with_deadline(Box::pin(self.log_in())).await?;
        let tables = format!(
            "SELECT 1 FROM information_schema.tables WHERE table_schema NOT IN ({SYSTEM_SCHEMAS}) \
             AND table_type NOT LIKE '%VIEW' AND NOT engine <=> 'InnoDB' LIMIT 1"
        );
        let has_tables_without_rollback = !server.query(&tables).await?.rows.is_empty();
        let views = format!(
            "SELECT CAST(table_schema AS BINARY), CAST(table_name AS BINARY), CAST(view_definition AS BINARY) \
             FROM information_schema.views WHERE table_schema NOT IN ({SYSTEM_SCHEMAS})"
        );
        let answer = server.query(&views).await?;
        let mut views = Vec::new();
        for index in 0..answer.rows.len() {
            let [schema, name, definition] = answer.row(index)?[..] else { return Err(MALFORMED) };
            let [schema, name, mut definition] = [schema, name, definition].map(text);
            if definition.is_empty() {
                // A definition that stays hidden is empty, and so counts as no read.
                let statement = show_view(&mut server, &schema, &name).await?;
                definition =
                    statement.split_once("` AS ").map(|(_, query)| query.to_owned()).unwrap_or_default();
            }
            views.push((name.to_ascii_lowercase(), definition.to_ascii_lowercase()));
        }
        server.quit().await;
        Ok(ReplayHazards { has_tables_without_rollback, active_views: active_views(views) })
    }
}

struct Scan {
    server: Target,
    began: Instant,
    ended: Instant,
    hazards: Option<Arc<ReplayHazards>>,
}

/// Lets the sessions of a port share one question.
#[derive(Default)]
pub(crate) struct HazardCache(Mutex<Option<Scan>>);

impl HazardCache {
    /// Returns the hazards for statements that were sent in `lost_term`, before this call.
    pub(crate) async fn of(
        &self,
        peers: &dyn Peers,
        server: &Target,
        lost_term: u64,
    ) -> Option<Arc<ReplayHazards>> {
        let asked = Instant::now();
        let mut last = self.0.lock().await;
        let is_usable = |scan: &&Scan| {
            let is_recent = match scan.hazards {
                Some(_) => server.term > lost_term || scan.began >= asked,
                None => scan.ended >= asked,
            };
            is_recent && scan.server.is_same_server(server) && scan.server.term == server.term
        };
        if let Some(scan) = last.as_ref().filter(is_usable) {
            return scan.hazards.clone();
        }
        let began = Instant::now();
        let hazards = peers.replay_hazards(server).await.map(Arc::new);
        *last = Some(Scan { server: server.clone(), began, ended: Instant::now(), hazards: hazards.clone() });
        hazards
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_permitted(hazards: &ReplayHazards, sql: &str) -> bool {
        permits(hazards, &Statement::parse(sql.as_bytes(), Syntax::default()), Some(sql.as_bytes()))
    }

    #[test]
    fn a_view_is_active_through_other_views() {
        let views = [
            ("outermost", "select `x` from `a`.`outer`"),
            ("outer", "select `x` from `a`.`calls`"),
            ("calls", "select `a`.`f`() as `x`"),
            ("locks", "select `x` from `a`.`t` for update"),
            ("hidden", ""),
            ("plain", "select sum(`x`) from (`a`.`recalls` join `a`.`t`)"),
        ];
        let mut active = active_views(views.map(|(name, text)| (name.to_owned(), text.to_owned())).into());
        active.sort();
        assert_eq!(active, ["calls", "hidden", "locks", "outer", "outermost"]);
    }

    #[test]
    fn statements_must_avoid_the_hazards() {
        let views = ReplayHazards { active_views: vec!["calls".to_owned()], ..ReplayHazards::default() };
        assert!(is_permitted(&views, "UPDATE recalls SET calls_made = 1"));
        for sql in ["SELECT * FROM a.CALLS", "SELECT * FROM `calls`", "SELECT * FROM /*!50000calls*/"] {
            assert!(!is_permitted(&views, sql), "{sql}");
        }
        assert!(!permits(&views, &Statement::default(), None));
        let foreign = ReplayHazards { active_views: vec!["größe".to_owned()], ..ReplayHazards::default() };
        assert!(!is_permitted(&foreign, "SELECT 1"));
        let tables = ReplayHazards { has_tables_without_rollback: true, ..ReplayHazards::default() };
        assert!(is_permitted(&tables, "SELECT * FROM t") && !is_permitted(&tables, "DELETE FROM t"));
    }
}
