//! Data that is hard to copy, concurrent writes, and a description of a server's contents.

use anyhow::Result;
use mysql_async::{Row, Value};
use std::collections::BTreeSet;
use xenon_testkit::Sql;
use xenon_tests::HEALS;

const LOCK_WAIT_TIMEOUT: u16 = 1205;

pub(super) async fn create(mut sql: Sql) -> Result<()> {
    for statement in include_str!("schema.sql").split_terminator(";\n") {
        sql.run(statement, HEALS).await?;
    }
    Ok(())
}

/// The tables have no keys, so a row that is copied and also replicated appears twice. A snapshot alone does not notice
/// the exchange of two tables.
pub(super) async fn write_round(sql: &mut Sql, n: u32) -> Result<()> {
    let round = format!(
        "INSERT INTO app.plain VALUES ({n}); INSERT INTO app.one VALUES ({n}); \
         XA START 'x{n}'; INSERT INTO app.two VALUES (-{n}); XA END 'x{n}'; XA PREPARE 'x{n}'; XA COMMIT 'x{n}'"
    );
    for statement in round.split("; ") {
        sql.run(statement, HEALS).await?;
    }
    if n.is_multiple_of(10) {
        // Like an online schema change, the rename gives up before the copy has to.
        sql.run("SET lock_wait_timeout = 1 /*M! - 1 */", HEALS).await?;
        let rename = "RENAME TABLE app.one TO app.swap, app.two TO app.one, app.swap TO app.two";
        match sql.ask::<Row>(rename, HEALS).await {
            Err(mysql_async::Error::Server(error)) if error.code == LOCK_WAIT_TIMEOUT => {}
            result => _ = result?,
        }
        sql.run("SET lock_wait_timeout = DEFAULT", HEALS).await?;
    }
    Ok(())
}

const QUERIES: [&str; 21] = [
    "CHECKSUM TABLE `a.b\\ ``表`, child, large, csv, family, app.plain, app.one, app.two, app.outside",
    "SHOW CREATE TABLE `a.b\\ ``表`",
    "SHOW CREATE TABLE derived",
    "SHOW CREATE TABLE child",
    "SHOW CREATE TABLE family",
    "SHOW CREATE TABLE large",
    "SHOW CREATE TABLE app.plain",
    "SELECT *, hidden FROM derived",
    "SELECT * FROM on_z, latin, archived",
    "SHOW GRANTS FOR 'ré''ader'@'%'",
    "SELECT user, host, plugin, MID(HEX(authentication_string), 20, 9) FROM mysql.user",
    "SELECT SCHEMA_NAME, DEFAULT_COLLATION_NAME FROM information_schema.SCHEMATA",
    "SELECT TABLE_SCHEMA, TABLE_NAME, ENGINE FROM information_schema.TABLES",
    "SELECT * FROM information_schema.VIEWS WHERE TABLE_SCHEMA = DATABASE()",
    "SELECT TRIGGER_NAME, ACTION_ORDER, ACTION_STATEMENT, SQL_MODE, DEFINER, DATABASE_COLLATION \
     FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = DATABASE()",
    "SELECT ROUTINE_NAME, ROUTINE_DEFINITION, ROUTINE_COMMENT, SQL_MODE, DEFINER, CHARACTER_SET_CLIENT, \
     DATABASE_COLLATION FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = DATABASE()",
    "SELECT EVENT_NAME, EVENT_DEFINITION, STATUS, TIME_ZONE, EXECUTE_AT, STARTS, ORIGINATOR FROM information_schema.EVENTS",
    "SELECT 'built in', t FROM app.ft_built_in WHERE MATCH (t) AGAINST ('banana about' IN BOOLEAN MODE)",
    "SELECT 'own', t FROM app.ft_own WHERE MATCH (t) AGAINST ('banana about' IN BOOLEAN MODE)",
    "SELECT 'none', t FROM app.ft_none WHERE MATCH (t) AGAINST ('banana about' IN BOOLEAN MODE)",
    "SELECT variable, value FROM sys.sys_config",
];

pub(super) async fn contents(mut sql: Sql) -> Result<BTreeSet<String>> {
    sql.run("SET NAMES utf8mb4; USE `o'dd ``é`", HEALS).await?;
    let text = |value| match value {
        Value::Bytes(bytes) => bytes.escape_ascii().to_string(),
        other => other.as_sql(false),
    };
    let mut lines = BTreeSet::new();
    for query in QUERIES {
        for row in sql.rows::<Row>(query, HEALS).await? {
            lines.insert(row.unwrap().into_iter().map(text).collect::<Vec<_>>().join(" | "));
        }
    }
    Ok(lines)
}
