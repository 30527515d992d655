//! After an import, the application meets the settings and the accounts that it had.

use crate::import::importing;
use anyhow::{Context, Result, ensure};
use xenon_testkit::{Flavor, Installation, Options};
use xenon_tests::import::{Import, login_file};
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, options_of, options_of_release, wait_for_success, xenoncli};

const SOURCE_OPTIONS: [&str; 9] = [
    "default-time-zone=+08:00",
    "sql-mode=",
    "innodb-ft-min-token-size=2",
    "group-concat-max-len=2000000",
    "max-connections=600",
    "transaction-isolation=READ-COMMITTED",
    "init-connect='SET @mark = \"#\"'",
    "wait-timeout=999",
    "optimizer-switch=index_merge=off",
];
const RESULTS: &str = "SELECT CONCAT_WS('|', FROM_UNIXTIME(1772308800), @@global.sql_mode, @@group_concat_max_len, \
     @@global.wait_timeout, @@init_connect, @@explicit_defaults_for_timestamp, LEFT(@@optimizer_switch, 15), \
     (SELECT COUNT(*) FROM app.goods WHERE MATCH (name) AGAINST ('tv')))";

#[test]
fn nightly_mariadb_keeps_its_settings() -> Result<()> {
    let nodes = options_of(Flavor::MariaDb, 1)?;
    keep_settings(&nodes.base.clone(), nodes)
}

#[test]
fn nightly_mysql_keeps_its_settings() -> Result<()> {
    let nodes = options_of(Flavor::MySql, 1)?;
    keep_settings(&nodes.base.clone(), nodes)
}

#[test]
fn nightly_mysql_5_7_keeps_its_settings_on_8_0() -> Result<()> {
    keep_settings(&options_of_release("5.7.20", 1)?.base, options_of_release("8.0", 1)?)
}

fn keep_settings(source: &Installation, mut nodes: Options) -> Result<()> {
    let has_same_version = source.version == nodes.base.version;
    let has_certificate = source.flavor == Flavor::MySql && has_same_version;
    nodes.agent_keys.push(("client".to_owned(), "listen".to_owned(), ":6446".into()));
    importing(source, &SOURCE_OPTIONS.map(str::to_owned), nodes, async |import| {
        import.workload.set_migrations(false);
        let user = import.cluster.accounts().replication.user;
        let host = "SELECT Host FROM mysql.user WHERE User = 'app'";
        let host: String = import.source_admin().await?.row(host, STATEMENT_TIMEOUT).await?;
        for sql in [
            &format!("ALTER USER app@'{host}' IDENTIFIED BY 'of-the-source'"),
            &format!("CREATE USER {user} IDENTIFIED BY 'of-another-replica'"),
            "CREATE TABLE app.goods (id INT PRIMARY KEY, name TEXT, FULLTEXT (name))",
            "INSERT INTO app.goods VALUES (1, 'a tv set')",
        ] {
            import.source_admin().await?.run(sql, STATEMENT_TIMEOUT).await?;
        }
        let expected: String = import.source_admin().await?.row(RESULTS, STATEMENT_TIMEOUT).await?;
        if has_certificate {
            verify_only_the_ca(&import)?;
        }
        let refusal = refusal_of(&import)?;
        println!("{refusal}");
        for name in ["time_zone", "sql_mode", "max_connections", "transaction_isolation", &user] {
            ensure!(refusal.contains(&format!("--accept {name}")), "{name} is not named");
        }
        let lines = refusal.lines().skip_while(|line| !line.contains("[mysqld]")).skip(1);
        for (name, value) in lines.map_while(|line| line.strip_prefix("  ")?.split_once(" = ")) {
            import.cluster.set_server_option(0, name, Some(value))?;
        }
        xenoncli(&import.cluster, 0, &["mysql", "restart"])?;
        if has_same_version {
            ensure!(refusal.contains("--accept app"), "an account that the node has too is not named");
        }
        let accepted = format!("{user},app");
        let passes = async || import.run_from_source("check", &["--accept", &accepted]);
        let summary = wait_for_success(&import.cluster, HEALS, "the check passes", passes).await?;
        ensure!(!summary.contains("[mysqld]"), "{summary}");

        import.run_from_source("start", &["--accept", &accepted])?;
        let message = xenoncli(&import.cluster, 0, &["import", "cutover", "--yes"])?;
        ensure!(
            message.contains(&format!("writes at {}:6446", import.cluster.node(0)?.address)),
            "{message}"
        );
        let actual: String = import.cluster.admin(0).await?.row(RESULTS, STATEMENT_TIMEOUT).await?;
        ensure!(actual == expected, "{actual} instead of {expected}");
        import.cluster.end()
    })
}

fn refusal_of(import: &Import) -> Result<String> {
    Ok(import.run_from_source("start", &[]).err().context("the import has begun")?.to_string())
}

/// The certificate that MySQL generates names no host. A client certificate has signed nothing.
fn verify_only_the_ca(import: &Import) -> Result<()> {
    let path = login_file(&import.cluster);
    let login = std::fs::read_to_string(&path)?;
    for (mode, ca, is_refused) in [
        ("VERIFY_IDENTITY", "ca.pem", true),
        ("VERIFY_CA", "client-cert.pem", true),
        ("VERIFY_CA", "ca.pem", false),
    ] {
        let ca = import.cluster.dir().join("outside/data").join(ca);
        std::fs::write(&path, format!("{login}ssl-mode={mode}\nssl-ca={}\n", ca.display()))?;
        let refusal = refusal_of(import)?;
        ensure!(refusal.contains("invalid peer certificate") == is_refused, "{mode}: {refusal}");
    }
    Ok(())
}
