//! A replay gets the plugins and settings that the server got after the backup, although no binary log has them.

use super::import;
use super::shop::Shop;
use anyhow::{Result, ensure};
use serde_json::Value;
use xenon_testkit::{Flavor, Sql};
use xenon_tests::archive::{self, RestoredServer, Store};
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, options_of};

/// What a family's server can be extended with.
struct Extensions {
    /// The library that the option file gets.
    option: &'static str,
    /// The statements that install the others, and that use all of them.
    statements: &'static [&'static str],
    /// The library of the account's plugin.
    authentication: &'static str,
    /// A query that fails or finds nothing without the extensions.
    query: &'static str,
}

const MYSQL: Extensions = Extensions {
    option: "mypluglib.so",
    statements: &[
        "INSTALL PLUGIN auth_socket SONAME 'auth_socket.so'",
        "CREATE USER ops@localhost IDENTIFIED WITH auth_socket",
        "CREATE TABLE app.parsed (id INT PRIMARY KEY, t TEXT, FULLTEXT (t) WITH PARSER simple_parser)",
        "INSERT INTO app.parsed VALUES (1, 'some text')",
        "INSTALL COMPONENT 'file://component_query_attributes'",
        "CREATE VIEW app.tagged AS SELECT id, mysql_query_attribute_string('tag') AS tag FROM app.parsed",
    ],
    authentication: "auth_socket.so",
    query: "SELECT 'works' FROM app.tagged",
};
const MARIADB: Extensions = Extensions {
    option: "ha_blackhole.so",
    statements: &[
        "INSTALL SONAME 'auth_ed25519'",
        "CREATE USER ops@localhost IDENTIFIED VIA ed25519 USING PASSWORD('secret')",
        // Without the engine, the server would silently take InnoDB.
        "SET sql_mode = ''; CREATE TABLE app.sink (id INT PRIMARY KEY) ENGINE = BLACKHOLE",
        "INSERT INTO app.sink VALUES (1)",
    ],
    authentication: "auth_ed25519.so",
    query: "SELECT 'works' FROM app.sink HAVING COUNT(*) = 0",
};
const ACCOUNT: &str = "SELECT PLUGIN_STATUS FROM mysql.user JOIN information_schema.PLUGINS \
     ON CAST(PLUGIN_NAME AS BINARY) = CAST(plugin AS BINARY) WHERE User = 'ops'";
const STOP_WORDS: &str = "CREATE DATABASE search; CREATE TABLE search.words (value VARCHAR(32)); \
     INSERT INTO search.words VALUES ('banana'); SET GLOBAL innodb_ft_server_stopword_table = 'search/words'; \
     CREATE TABLE app.doc (id INT PRIMARY KEY, t TEXT, FULLTEXT (t)); \
     INSERT INTO app.doc VALUES (1, 'banana'), (2, 'about'), (3, 'tv')";
const SEARCH: &str = "SELECT GROUP_CONCAT(t ORDER BY id) FROM app.doc WHERE MATCH (t) AGAINST ('banana about tv' IN BOOLEAN MODE)";
/// The rows take 20 MiB, and the default limit is 16.
const LARGE_MEMORY_TABLE: &str = "CREATE TABLE app.wide (id INT AUTO_INCREMENT PRIMARY KEY, a VARBINARY(20000)) \
     ENGINE = MEMORY; INSERT INTO app.wide (a) \
     SELECT '' FROM app.doc a, app.doc b, app.doc c, app.doc d, app.doc e, app.doc f, app.doc g LIMIT 1000";

#[tokio::test(flavor = "multi_thread")]
async fn replays_with_later_plugins_and_settings_on_mariadb() -> Result<()> {
    Box::pin(replays(Flavor::MariaDb, &MARIADB)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn replays_with_later_plugins_and_settings_on_mysql() -> Result<()> {
    Box::pin(replays(Flavor::MySql, &MYSQL)).await
}

async fn replays(flavor: Flavor, extensions: &Extensions) -> Result<()> {
    let store = Store::directory()?;
    let shop = Shop::start(options_of(flavor, 1)?, &store).await?;
    change_the_server(&shop, extensions).await?;
    spare_host_has_the_same_answers(&shop, extensions).await?;
    missing_library_is_named(&shop, extensions).await?;
    restored_node_loads_the_plugins(&shop, &store, extensions).await?;
    dump_creates_the_stop_words_first(&shop).await
}

async fn change_the_server(shop: &Shop, extensions: &Extensions) -> Result<()> {
    shop.cluster.set_server_option(0, "plugin_load_add", Some(extensions.option))?;
    shop.cluster.set_server_option(0, "innodb_ft_min_token_size", Some("2"))?;
    shop.cluster.kill_node(0)?;
    shop.cluster.start_agent(0)?;
    shop.cluster.wait_for_leader(HEALS).await?;
    for statement in extensions.statements {
        shop.run_on(0, statement).await?;
    }
    shop.run_on(0, STOP_WORDS).await?;
    archive::mark(&shop.cluster).await?;
    shop.run_on(0, "SET GLOBAL max_heap_table_size = 64 << 20").await?;
    shop.run_on(0, LARGE_MEMORY_TABLE).await?;
    archive::mark(&shop.cluster).await.map(drop)
}

async fn expect(sql: &mut Sql, query: &str, expected: &str) -> Result<()> {
    let found: Vec<String> = sql.rows(query, STATEMENT_TIMEOUT).await?;
    ensure!(found == [expected], "{query}: {found:?}");
    Ok(())
}

/// Returns the arguments for a host whose option file has only these lines.
fn spare_host(shop: &Shop, lines: &str) -> Result<[String; 2]> {
    let file = shop.cluster.node(0)?.dir.join("spare.cnf");
    std::fs::write(&file, format!("[mysqld]\n{lines}\n"))?;
    Ok([
        format!("--defaults-file={}", file.display()),
        format!("--basedir={}", shop.cluster.base().dir.display()),
    ])
}

async fn spare_host_has_the_same_answers(shop: &Shop, extensions: &Extensions) -> Result<()> {
    let [file, basedir] = spare_host(shop, "")?;
    let mut server = RestoredServer::open(&shop.cluster, &[&file, &basedir]).await?;
    expect(&mut server.sql, ACCOUNT, "ACTIVE").await?;
    expect(&mut server.sql, extensions.query, "works").await?;
    expect(&mut server.sql, SEARCH, "about,tv").await?;
    expect(&mut server.sql, "SELECT COUNT(*) FROM app.wide", "1000").await?;
    server.stop().await
}

async fn missing_library_is_named(shop: &Shop, extensions: &Extensions) -> Result<()> {
    let empty = tempfile::tempdir()?;
    let [file, basedir] = spare_host(shop, &format!("plugin_dir={}", empty.path().display()))?;
    let drill = shop.xenoncli(0, &["backup", "drill", &file, &basedir]).await?;
    let message = String::from_utf8(drill.stderr)?.split_whitespace().collect::<Vec<_>>().join(" ");
    let (_, failure) = message.split_once("the replay failed").unwrap_or_default();
    ensure!(
        failure.contains(extensions.authentication) && failure.contains("install the package"),
        "{message}"
    );
    Ok(())
}

/// The new node's options load no plugin.
async fn restored_node_loads_the_plugins(shop: &Shop, store: &Store, extensions: &Extensions) -> Result<()> {
    let node = shop.cluster.add_node()?;
    shop.cluster.start_agent(node)?;
    shop.wait_for_status(node, "the empty server starts", |status| status.mysql.alive).await?;
    archive::run::<Value>(&shop.cluster, node, &["restore", "--yes", "--from", &store.url]).await?;
    let mut sql = shop.cluster.admin(node).await?;
    expect(&mut sql, ACCOUNT, "ACTIVE").await?;
    expect(&mut sql, extensions.query, "works").await
}

async fn dump_creates_the_stop_words_first(shop: &Shop) -> Result<()> {
    let dump = shop.xenoncli(0, &["backup", "dump", "--table=app.doc", "--table=search.words"]).await?;
    ensure!(dump.status.success(), "{}", String::from_utf8_lossy(&dump.stderr));
    shop.run_on(0, "DROP TABLE app.doc, search.words").await?;
    import(shop, &dump.stdout, &[])?.success();
    expect(&mut shop.cluster.admin(0).await?, SEARCH, "about,tv").await
}
