//! Checks whether a physical copy of a donor would contain all of its data.

use std::time::Duration;

use xenon_dialect::{Dialect, Flavor};
use xenon_mysql::MysqlClient;
use xenon_mysql::link::text;
use xenon_mysqld::program_dialect;
use xenon_plan::SqlError;
use xenon_plan::rebuild::CopyMethod;

/// The maximum number of tables that a message names.
const NAMED_MAX: usize = 20;

/// Tables that a physical method cannot copy.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UncopiedTables {
    /// The total number of such tables.
    pub count: u64,
    /// Up to 20 names, as `schema.table (ENGINE)`.
    pub names: Vec<String>,
}

/// Returns the reason why CLONE or a backup tool would not copy all data of this server, if there is one.
pub async fn physical_copy_obstacle(
    client: &MysqlClient,
    method: CopyMethod,
    deadline: Duration,
) -> Result<Option<String>, SqlError> {
    let outside = files_outside(client, deadline).await?;
    if !outside.is_empty() {
        return Ok(Some(format!("it has tablespaces outside of the data directory: {}", outside.join(", "))));
    }
    if method == CopyMethod::Clone && has_lost_page_archiver(client, deadline).await? {
        let why =
            "every CLONE fails there until mysqld restarts, because an earlier one could not write its files";
        return Ok(Some(why.to_owned()));
    }
    let (UncopiedTables { count, names }, which) = match method {
        CopyMethod::Clone => (
            left_out_by_clone(client, deadline).await?,
            "that are not InnoDB, whose rows CLONE does not copy",
        ),
        _ => (left_out_by_stream(client, deadline).await?, "that the backup tool cannot copy"),
    };
    Ok((count > 0).then(|| format!("it has {count} table(s) {which}: {}", names.join(", "))))
}

/// The first CLONE starts two archiver threads. A full disk ends one of them for good, and every later CLONE then reports
/// that it was interrupted (seen on 9.7.4).
async fn has_lost_page_archiver(client: &MysqlClient, deadline: Duration) -> Result<bool, SqlError> {
    let sql = "SELECT NAME FROM performance_schema.threads WHERE NAME LIKE 'thread/innodb/%archiver_thread'";
    let sets = client.query_once("listing InnoDB's archivers", |_| sql.to_owned(), deadline).await?;
    let names: Vec<_> = sets.iter().flatten().filter_map(|row| text(row, 0)).collect();
    Ok(names == ["thread/innodb/log_archiver_thread"])
}

/// Lists the user tables whose rows CLONE does not copy, such as MyISAM, CSV and ARCHIVE tables.
pub async fn left_out_by_clone(client: &MysqlClient, deadline: Duration) -> Result<UncopiedTables, SqlError> {
    // MEMORY tables are empty after each restart anyway, and the rows of the others live elsewhere.
    let condition = |_: &Dialect| {
        "ENGINE NOT IN ('InnoDB', 'MEMORY', 'BLACKHOLE', 'FEDERATED', 'PERFORMANCE_SCHEMA', 'MRG_MYISAM')"
            .to_owned()
    };
    tables_of(client, "looking for tables that CLONE leaves out", condition, deadline).await
}

/// Returns whether the server has MEMORY tables, whose rows no physical method copies.
pub async fn has_memory_tables(client: &MysqlClient, deadline: Duration) -> Result<bool, SqlError> {
    let condition = |_: &Dialect| "ENGINE = 'MEMORY'".to_owned();
    Ok(tables_of(client, "looking for MEMORY tables", condition, deadline).await?.count > 0)
}

/// Lists the user tables of third-party engines, whose files the backup tools do not copy. mariadb-backup also fails on
/// a table outside InnoDB whose name has a backtick, because it locks such tables without escaping their names.
async fn left_out_by_stream(client: &MysqlClient, deadline: Duration) -> Result<UncopiedTables, SqlError> {
    let condition = |dialect: &Dialect| {
        let third_party = "ENGINE IN ('Columnstore', 'Mroonga', 'TokuDB')";
        if dialect.has_mariadb_backup() {
            format!(
                "{third_party} OR (ENGINE <> 'InnoDB' AND INSTR(CONCAT(TABLE_SCHEMA, TABLE_NAME), '`') > 0)"
            )
        } else {
            third_party.to_owned()
        }
    };
    tables_of(client, "looking for tables that a stream leaves out", condition, deadline).await
}

async fn tables_of(
    client: &MysqlClient,
    what: &str,
    condition: fn(&Dialect) -> String,
    deadline: Duration,
) -> Result<UncopiedTables, SqlError> {
    let sql = |dialect: &Dialect| {
        let from = format!(
            "FROM information_schema.TABLES WHERE TABLE_TYPE = 'BASE TABLE' AND ({}) \
             AND TABLE_SCHEMA NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')",
            condition(dialect)
        );
        // 5.7 has no window functions.
        let all = if dialect.has_window_functions() {
            "COUNT(*) OVER ()".into()
        } else {
            format!("(SELECT COUNT(*) {from})")
        };
        format!(
            "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME, ' (', ENGINE, ')'), {all} {from} \
             ORDER BY TABLE_SCHEMA, TABLE_NAME LIMIT {NAMED_MAX}"
        )
    };
    let rows = client.query_once(what, sql, deadline).await?.into_iter().next().unwrap_or_default();
    let count = rows.first().and_then(|row| text(row, 1)?.parse().ok()).unwrap_or(0);
    Ok(UncopiedTables { count, names: rows.iter().filter_map(|row| text(row, 0)).collect() })
}

/// Lists up to 20 tablespaces outside the data directory. A copy would use the same paths, where the recipient may have
/// files of its own.
pub async fn files_outside(client: &MysqlClient, deadline: Duration) -> Result<Vec<String>, SqlError> {
    let what = "looking for tablespaces outside of the data directory";
    let sql = |dialect: &Dialect| {
        let (name, files) = if dialect.lists_tablespaces_in_files() {
            ("FILE_NAME", "FILES WHERE FILE_TYPE = 'TABLESPACE'")
        } else {
            ("FILENAME", "INNODB_SYS_TABLESPACES WHERE TRUE")
        };
        format!(
            "SELECT {name} FROM information_schema.{files} AND {name} LIKE '/%.ibd' \
             AND LEFT({name}, CHAR_LENGTH(@@datadir)) <> @@datadir ORDER BY {name} LIMIT {NAMED_MAX}"
        )
    };
    let sets = client.query_once(what, sql, deadline).await?;
    Ok(sets.iter().flatten().filter_map(|row| text(row, 0)).collect())
}

const LIBRARY: &str = "mysql_clone.so";

/// Returns the reason why the local mysqld cannot receive a CLONE, as far as is known without starting it.
pub async fn clone_obstacle(options: &xenon_mysqld::MysqldOptions) -> Option<String> {
    let dialect = program_dialect(&options.mysqld).await.ok()?;
    if !dialect.has_clone() {
        return Some(match dialect.flavor {
            Flavor::MariaDb => "MariaDB has no CLONE".to_owned(),
            Flavor::MySql => format!("MySQL {} has no CLONE, which came with 8.0.17", dialect.version),
        });
    }
    let options = options.clone();
    tokio::task::spawn_blocking(move || library_missing(&options)).await.ok().flatten()
}

fn library_missing(options: &xenon_mysqld::MysqldOptions) -> Option<String> {
    let defaults = xenon_mysqld::Defaults::of(options).ok()?;
    // Only the server knows its default plugin directory, so check only a configured one.
    let dir = std::path::PathBuf::from(defaults.value("plugin_dir")?);
    let missing = dir.is_dir() && !dir.join(LIBRARY).exists();
    missing.then(|| format!("its server's plugin_dir {} has no {LIBRARY}", dir.display()))
}
