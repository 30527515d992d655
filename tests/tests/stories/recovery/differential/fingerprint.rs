//! Describes a schema by what clients can read from it, without any of the product's own checksums.

use anyhow::{Result, bail};
use std::collections::{BTreeMap, BTreeSet};
use xenon_testkit::{Account, Node, Sql};
use xenon_tests::HEALS;

/// The results of queries, by the query's text without the schema.
pub(super) struct Fingerprint(BTreeMap<String, Vec<String>>);

impl Fingerprint {
    pub(super) fn require(&self, source: &Self) -> Result<()> {
        for query in self.0.keys().chain(source.0.keys()).collect::<BTreeSet<_>>() {
            let [found, expected] = [self, source].map(|it| it.0.get(query));
            if found != expected {
                bail!("{query}\n  found    {found:?}\n  expected {expected:?}");
            }
        }
        Ok(())
    }
}

pub(super) async fn fingerprint(sql: &mut Sql, schema: &str) -> Result<Fingerprint> {
    sql.run(&format!("USE {schema}; SET NAMES utf8mb4, time_zone = '+00:00', sql_mode = ''"), HEALS).await?;
    let of_schema = "WHERE TABLE_SCHEMA = DATABASE()";
    let mut queries = vec![
        format!(
            "SELECT CONCAT_WS(' ', TABLE_NAME, ENGINE, ROW_FORMAT) FROM information_schema.TABLES {of_schema}"
        ),
        format!(
            "SELECT CONCAT_WS(' ', TABLE_NAME, ORDINAL_POSITION, COLUMN_NAME, COLUMN_TYPE, COLLATION_NAME, IS_NULLABLE, EXTRA) \
             FROM information_schema.COLUMNS {of_schema}"
        ),
        format!(
            "SELECT CONCAT_WS(' ', TABLE_NAME, INDEX_NAME, COLUMN_NAME) FROM information_schema.STATISTICS {of_schema}"
        ),
    ];
    let columns =
        format!("SELECT TABLE_NAME, COLUMN_NAME, DATA_TYPE FROM information_schema.COLUMNS {of_schema}");
    for (table, column, data_type) in sql.rows::<(String, String, String)>(&columns, HEALS).await? {
        let rows = |value: String| format!("SELECT CONCAT_WS(' ', id, {value}) FROM {table}");
        match (column.as_str(), data_type.as_str()) {
            // The restore leaves MEMORY tables empty.
            _ if table == "sessions" => {}
            ("day" | "seventh", _) => {
                queries.push(format!("SELECT CONCAT_WS(' ', {column}) FROM {table} FORCE INDEX ({column})"));
            }
            ("hourly", _) => {
                let lookup = |hour| {
                    format!("SELECT CONCAT(id) FROM {table} FORCE INDEX (hourly) WHERE HOUR(hourly) = {hour}")
                };
                queries.extend((0..24).map(lookup));
            }
            ("words", _) => queries
                .push(format!("{} WHERE MATCH (words) AGAINST ('ab' IN BOOLEAN MODE)", rows("words".into()))),
            (_, "float") => queries.push(rows(format!("{column} * 1e0, DEFAULT({column}) * 1e0"))),
            ("mood", _) => queries.push(rows("HEX(mood), HEX(DEFAULT(mood))".into())),
            (_, "json") => {
                let types = (0..4).map(|at| format!("JSON_TYPE(JSON_EXTRACT({column}, '$.v[{at}]'))"));
                queries.push(rows(format!("{column}, {}", types.collect::<Vec<_>>().join(", "))));
            }
            _ => queries.push(rows(format!("HEX(CONCAT({column}))"))),
        }
    }
    answers(sql, queries).await
}

/// Describes the stored programs and the grants, and what an application's statements return under the server's settings.
pub(super) async fn programs_and_grants(server: &Node, mut admin: Sql) -> Result<Fingerprint> {
    let listing = |table: &str, kind: &str, columns: &str| {
        format!(
            "SELECT CONCAT_WS(' ', DEFINER, {columns}) FROM information_schema.{table} WHERE {kind}_SCHEMA = 'shop'"
        )
    };
    let definitions = vec![
        listing("ROUTINES", "ROUTINE", "ROUTINE_NAME, ROUTINE_DEFINITION, SQL_MODE"),
        listing("TRIGGERS", "TRIGGER", "TRIGGER_NAME, EVENT_OBJECT_TABLE, ACTION_STATEMENT"),
        listing("EVENTS", "EVENT", "EVENT_NAME, EVENT_DEFINITION, EXECUTE_AT, TIME_ZONE"),
        listing("VIEWS", "TABLE", "TABLE_NAME, VIEW_DEFINITION"),
        "SHOW GRANTS FOR clerk".to_owned(),
        "SHOW GRANTS FOR auditor".to_owned(),
    ];
    let mut all = answers(&mut admin, definitions).await?;
    let mut clerk =
        Sql::connect(server, &Account { user: "clerk".to_owned(), password: "clerk".to_owned() }).await?;
    let statements = [
        "SELECT shop.share(1)",
        "SELECT week FROM shop.weeks",
        "SELECT CONCAT_WS(' ', FROM_UNIXTIME(1772308800), WEEK('2027-01-03'), 1 / 7)",
    ];
    all.0.extend(answers(&mut clerk, statements.map(str::to_owned).into()).await?.0);
    Ok(all)
}

async fn answers(sql: &mut Sql, queries: Vec<String>) -> Result<Fingerprint> {
    let mut results = BTreeMap::new();
    for query in queries {
        let mut rows: Vec<String> = sql.rows(&query, HEALS).await?;
        rows.sort();
        results.insert(query, rows);
    }
    Ok(Fingerprint(results))
}
