//! `import verify` finds equal definitions and grants equal, also across series, and names every other one.

use crate::import::importing;
use anyhow::{Context, Result, ensure};
use xenon_testkit::{Flavor, Installation, Options, Sql};
use xenon_tests::import::Import;
use xenon_tests::{HEALS, options_of, options_of_release, wait_for_success, xenoncli};

const SCHEMA: &str = include_str!("import_definitions/schema.sql");

/// A statement on the node, the name that accepts its effect, and a part of the message.
const CHANGES: [(&str, &str, &str); 13] = [
    ("ALTER TABLE rich.typed MODIFY n BIGINT", "rich.typed", "the type of `n` is \"int"),
    ("ALTER TABLE rich.defaulted ALTER n SET DEFAULT 2", "rich.defaulted", "the column `n` is"),
    ("ALTER TABLE rich.parent DROP KEY by_notes", "rich.parent", "the node lacks KEY `by_notes`"),
    ("ALTER TABLE rich.child DROP FOREIGN KEY of_parent", "rich.child", "lacks CONSTRAINT `of_parent`"),
    ("ALTER TABLE rich.days DROP PARTITION p0", "rich.days", "the node lacks the partition p0"),
    ("ALTER TABLE rich.`größe (1)` ENGINE = InnoDB", "rich.größe (1)", "the list of options is"),
    ("ALTER DATABASE rich CHARACTER SET latin1", "rich", "the database `rich`: the default collation"),
    ("ALTER FUNCTION rich.twice SQL SECURITY INVOKER", "rich.twice", "`twice`: the definition differs"),
    ("DROP EVENT rich.paused", "rich.paused", "the event `rich`.`paused` is missing"),
    ("ALTER SQL SECURITY INVOKER VIEW rich.plain AS SELECT n FROM rich.typed", "rich.plain", "the security"),
    (
        "REVOKE UPDATE (price) ON rich.parent FROM reader",
        "reader",
        "lacks GRANT UPDATE (price) ON rich.parent",
    ),
    ("GRANT FILE ON *.* TO writer@'10.%'", "writer", "only the node has GRANT FILE ON *.*"),
    ("ALTER USER visitor IDENTIFIED BY 'other'", "visitor", "the password, a login option or"),
];

#[test]
fn mariadb_compares_definitions_and_grants() -> Result<()> {
    let nodes = options_of(Flavor::MariaDb, 1)?;
    compare(&nodes.base.clone(), nodes)
}

#[test]
fn mysql_compares_definitions_and_grants() -> Result<()> {
    let nodes = options_of(Flavor::MySql, 1)?;
    compare(&nodes.base.clone(), nodes)
}

#[test]
fn nightly_compares_mysql_5_7_with_8_0() -> Result<()> {
    compare(&options_of_release("5.7.20", 1)?.base, options_of_release("8.0", 1)?)
}

#[test]
fn nightly_compares_mysql_8_0_with_8_4() -> Result<()> {
    compare(&options_of_release("8.0", 1)?.base, options_of_release("8.4", 1)?)
}

fn compare(source: &Installation, nodes: Options) -> Result<()> {
    let is_same_version = source.version == nodes.base.version;
    let lines = ["log-bin-trust-function-creators=ON".to_owned()];
    let nodes = Options { server_lines: lines.to_vec(), ..nodes };
    importing(source, &lines, nodes, async |import| {
        import.workload.set_migrations(false);
        let mut source = import.source_admin().await?;
        run(&mut source, SCHEMA).await?;
        if is_same_version {
            copy_the_views_of_sys(&mut source).await?;
        }
        import.run_from_source("start", &[])?;
        // The node gets these definitions by replication, and not from `SHOW CREATE`.
        let renamed = ["rich", "reader", "writer", "owner", "visitor"]
            .iter()
            .fold(SCHEMA.to_owned(), |schema, name| schema.replace(name, &format!("{name}_later")));
        run(&mut source, &renamed).await?;
        xenoncli(&import.cluster, 0, &["import", "verify"])?;
        names_a_placeholder_whose_view_works_again(&import, source).await?;
        names_each_difference(&import).await?;
        import.cluster.end()
    })
}

async fn run(sql: &mut Sql, script: &str) -> Result<()> {
    for statement in script.split_terminator(";\n") {
        sql.run(statement, HEALS).await.context(statement.to_owned())?;
    }
    Ok(())
}

/// The server's own views are a sample of complex queries.
async fn copy_the_views_of_sys(source: &mut Sql) -> Result<()> {
    let list = "SELECT VIEW_DEFINITION FROM information_schema.VIEWS WHERE TABLE_SCHEMA = 'sys'";
    let queries: Vec<String> = source.rows(list, HEALS).await?;
    ensure!(queries.len() > 50, "sys has {} views", queries.len());
    source.run("USE sys", HEALS).await?;
    for (number, query) in queries.iter().enumerate() {
        source.run(&format!("CREATE VIEW rich.of_sys{number} AS {query}"), HEALS).await?;
    }
    Ok(())
}

async fn names_a_placeholder_whose_view_works_again(import: &Import, mut source: Sql) -> Result<()> {
    source.run("CREATE TABLE rich.dropped (n INT)", HEALS).await?;
    source.run("GRANT SELECT ON rich.dropped TO reader", HEALS).await?;
    let said = refusal(import, &["import", "verify"])?;
    ensure!(said.contains("`rich`.`staged` works on the source by now"), "{said}");
    source.run("CREATE OR REPLACE VIEW rich.staged AS SELECT n FROM rich.dropped", HEALS).await
}

async fn names_each_difference(import: &Import) -> Result<()> {
    for (statement, ..) in CHANGES {
        change_node(import, statement).await?;
    }
    let said = refusal(import, &["import", "verify"])?;
    for (statement, name, message) in CHANGES {
        let is_named = |line: &str| line.contains(message) && line.ends_with(&format!("--accept {name})"));
        ensure!(said.lines().any(is_named), "{statement}: {said}");
    }
    ensure!(said.matches("--accept").count() == CHANGES.len(), "{said}");
    let said = refusal(import, &["import", "cutover", "--dry-run"])?;
    ensure!(said.contains("differ from the source's"), "{said}");

    let names = CHANGES.map(|(_, name, _)| name).join(",");
    xenoncli(&import.cluster, 0, &["import", "verify", "--accept", &names])?;
    change_node(import, "ALTER TABLE rich.narrow DROP gone").await?;
    let said = refusal(import, &["import", "verify", "--accept", &format!("{names},rich.narrow")])?;
    ensure!(said.contains("`narrow`: the rows cannot be compared"), "{said}");
    Ok(())
}

fn refusal(import: &Import, words: &[&str]) -> Result<String> {
    Ok(xenoncli(&import.cluster, 0, words).err().with_context(|| format!("{words:?} succeeds"))?.to_string())
}

/// The agent may close the server again between the two statements.
async fn change_node(import: &Import, statement: &str) -> Result<()> {
    let attempt = async || {
        let mut node = import.cluster.admin(0).await?;
        node.run("SET NAMES utf8mb4, sql_log_bin = 0 /*!80000 , GLOBAL super_read_only = OFF */", HEALS)
            .await?;
        node.run(statement, HEALS).await
    };
    wait_for_success(&import.cluster, HEALS, statement, attempt).await
}
