//! `xenoncli cluster compare`: has each replica compare its tables with the primary's. The command succeeds only if
//! every table was compared on every replica.

use crate::access::Access;
use crate::failure::{Failure, Outcome};
use crate::names::Names;
use crate::output::{self, Output, printable};
use crate::session::{ANSWER_TIMEOUT, Answer, Session};
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};
use tokio::time::Instant;
use xenon_api::{COMPARED_TABLES_MAX, Code, Comparison, ComparisonState, Request, Response, TableEntry};
use xenon_plan::is_crash_unsafe;

const LIST_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a replica may take to catch up, or to finish another comparison.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// One snapshot serves this many bytes, or one larger table. An open snapshot delays InnoDB's purge.
const BATCH_BYTES: u64 = 1 << 30;

/// The tables that the operator has named.
pub(crate) struct Selection {
    pub(crate) database: Option<String>,
    pub(crate) tables: Vec<String>,
}

/// Tables by database and name.
type Tables = BTreeMap<(String, String), TableEntry>;

#[derive(Default, Serialize)]
struct Replica {
    node: String,
    same: usize,
    different: Vec<String>,
    not_compared: Vec<String>,
    /// The number of entries in `not_compared` that no later comparison could cover either.
    #[serde(skip)]
    without_snapshots: usize,
}

pub(crate) async fn run(selection: Selection, access: &Access, output: Output) -> Outcome {
    let session = Session::open(access).await?;
    let answers = session.cluster().await;
    let names = Names::of(answers.iter().filter_map(Answer::status));
    let Some(primary) = answers.iter().filter_map(Answer::status).find(|status| status.takes_writes()) else {
        return Err(Failure::new("there is no primary to compare with").hint("see xenoncli status"));
    };
    let began = Instant::now();
    let (tables, _) = list(&session, primary.id.as_str(), &selection).await?;
    selection.require_in(&tables)?;
    let mut replicas = Vec::new();
    for member in primary.members.iter().filter(|member| !member.witness && member.id != primary.id) {
        let node = member.id.as_str();
        output::note(&format!(
            "comparing {} with {}",
            names.substitute(node),
            names.substitute(primary.id.as_str())
        ));
        let mut replica = Replica { node: node.to_owned(), ..Replica::default() };
        if let Err(failure) = compare(&session, &selection, tables.clone(), &mut replica).await {
            replica.not_compared.push(format!("the remaining tables ({})", failure.what()));
        }
        replicas.push(replica);
    }
    if replicas.is_empty() {
        return Err(Failure::new("the cluster has no replica").hint("add one: xenoncli cluster add NODE"));
    }
    let mut verdict = verdict(&replicas, &names);
    if selection.database.is_none() && replicas.iter().all(Replica::has_no_known_difference) {
        // A replica ends its own finding about tables, but the primary compares nothing itself.
        let statuses = answers.iter().filter_map(Answer::status);
        for status in statuses.filter(|status| status.warns_of(&[Code::TablesDiffer])) {
            let began_ms_ago = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
            let ended = session
                .ask(status.id.as_str(), Request::ReplicasEqual { began_ms_ago }, ANSWER_TIMEOUT)
                .await;
            verdict = verdict.and(ended.map(drop));
        }
    }
    match output {
        Output::Table => replicas.iter().try_for_each(|replica| output::print(&replica.shown(&names)))?,
        Output::Json => {
            let report =
                serde_json::json!({"ok": verdict.is_ok(), "primary": primary.id, "replicas": replicas});
            output::print(&report.to_string())?;
            return verdict.map_err(Failure::shown);
        }
    }
    verdict
}

impl Selection {
    /// Refuses a mistyped name, which would otherwise pass as equal.
    fn require_in(&self, tables: &Tables) -> Outcome {
        let Some(database) = &self.database else { return Ok(()) };
        let missing = self.tables.iter().find(|name| !tables.keys().any(|(_, found)| found == *name));
        let what = match missing {
            Some(name) => format!("the primary has no table {database}.{name}"),
            None if tables.is_empty() => format!("the primary has no user tables in a database {database}"),
            None => return Ok(()),
        };
        Err(Failure::new(printable(&what))
            .hint("name a database, and then its tables: xenoncli cluster compare shop orders"))
    }
}

/// Returns a node's tables, and whether its agent can compare tables under locks.
async fn list(session: &Session, node: &str, selection: &Selection) -> Outcome<(Tables, bool)> {
    let request = Request::Tables { database: selection.database.clone() };
    let Response::Tables { mut tables, compares_locked } = session.ask(node, request, LIST_TIMEOUT).await?
    else {
        return Err(Failure::unexpected_response(node));
    };
    tables.retain(|table| selection.tables.is_empty() || selection.tables.contains(&table.name));
    let tables = tables.into_iter().map(|table| ((table.database.clone(), table.name.clone()), table));
    Ok((tables.collect(), compares_locked))
}

/// Compares the primary's tables, and those that only the replica has.
async fn compare(
    session: &Session,
    selection: &Selection,
    mut tables: Tables,
    replica: &mut Replica,
) -> Outcome {
    let (own, compares_locked) = list(session, &replica.node, selection).await?;
    for (key, table) in own {
        tables.entry(key).or_insert(table);
    }
    let (innodb, others): (Vec<_>, Vec<_>) = tables.into_values().partition(|table| table.engine == "InnoDB");
    let (locked, others): (Vec<_>, Vec<_>) =
        others.into_iter().partition(|table| compares_locked && is_crash_unsafe(&table.engine));
    replica.without_snapshots = others.len();
    for TableEntry { database, name, engine, .. } in others {
        replica.not_compared.push(format!("{database}.{name} (the engine {engine} has no snapshots)"));
    }
    // MySQL 5.7 fails at the first InnoDB table, so those come last.
    for (tables, locked) in [(locked, true), (innodb, false)] {
        for batch in batches(tables) {
            let comparison = compare_batch(session, &replica.node, batch, locked).await?;
            replica.same += comparison.same.len();
            replica.different.extend(comparison.other);
            replica.not_compared.extend(comparison.left_out);
        }
    }
    Ok(())
}

fn batches(tables: Vec<TableEntry>) -> Vec<Vec<(String, String)>> {
    let mut batches: Vec<Vec<_>> = Vec::new();
    let mut bytes = 0_u64;
    for table in tables {
        bytes = bytes.saturating_add(table.bytes);
        match batches.last_mut() {
            Some(batch) if bytes <= BATCH_BYTES && batch.len() < COMPARED_TABLES_MAX => {
                batch.push((table.database, table.name));
            }
            _ => {
                bytes = table.bytes;
                batches.push(vec![(table.database, table.name)]);
            }
        }
    }
    batches
}

async fn compare_batch(
    session: &Session,
    node: &str,
    tables: Vec<(String, String)>,
    locked: bool,
) -> Outcome<Comparison> {
    let since_epoch = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let id = u64::try_from(since_epoch.as_micros()).unwrap_or_default();
    let mut ran_at = Instant::now();
    loop {
        let request = Request::CompareTables { id, tables: tables.clone(), locked };
        let Response::Comparison { state } = session.ask(node, request, ANSWER_TIMEOUT).await? else {
            return Err(Failure::unexpected_response(node));
        };
        match state {
            ComparisonState::Done(comparison) => return Ok(comparison),
            ComparisonState::Failed(why) => return Err(Failure::new(why)),
            ComparisonState::Running => ran_at = Instant::now(),
            ComparisonState::Waiting if ran_at.elapsed() > WAIT_MAX => {
                return Err(Failure::new("the node lags, does not replicate, or runs another comparison"));
            }
            ComparisonState::Waiting => {}
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

impl Replica {
    /// A MEMORY table must not keep a finding about unlogged writes for ever. The command still names it, and fails.
    fn has_no_known_difference(&self) -> bool {
        self.different.is_empty() && self.not_compared.len() == self.without_snapshots
    }

    fn shown(&self, names: &Names) -> String {
        let mut lines =
            vec![format!("{}: {} table(s) are the same", names.substitute(&self.node), self.same)];
        lines.extend(self.different.iter().map(|table| format!("  different: {}", printable(table))));
        lines.extend(self.not_compared.iter().map(|what| format!("  not compared: {}", printable(what))));
        lines.join("\n")
    }
}

fn verdict(replicas: &[Replica], names: &Names) -> Outcome {
    if let Some(replica) = replicas.iter().find(|replica| !replica.different.is_empty()) {
        let node = names.substitute(&replica.node);
        return Err(Failure::new(format!("{node} has other data than the primary"))
            .hint(format!("if the primary's data is right: xenoncli rebuild {node}")));
    }
    if replicas.iter().any(|replica| !replica.not_compared.is_empty()) {
        return Err(Failure::new("some tables were not compared")
            .hint("remove the causes above, or name the other tables"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_are_limited_by_count_and_size() {
        let sizes = [BATCH_BYTES + 1, BATCH_BYTES / 2, BATCH_BYTES / 2].into_iter().chain([1; 201]);
        let entry =
            |bytes| TableEntry { database: "d".into(), name: "t".into(), engine: "InnoDB".into(), bytes };
        let lengths: Vec<_> = batches(sizes.map(entry).collect()).iter().map(Vec::len).collect();
        assert_eq!(lengths, [1, 2, 200, 1]);
    }
}
