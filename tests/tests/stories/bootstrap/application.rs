//! The first data of a cluster that forms itself, and new nodes whose options need that data.

use super::NewNodes;
use anyhow::{Result, ensure};
use serde_json::json;
use std::fs;
use xenon_testkit::{Account, Flavor, Sql};
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, configure, secrets};

const PASSWORD: &str = "it's-the-application's \\ password";
/// A file from Windows, with a stored procedure and a zone that only this cluster has.
const SCRIPT: &str = "\u{feff}-- The first data; it's random.\r\n\
     CREATE TABLE seeds (id CHAR(36) PRIMARY KEY);\r\n\
     DELIMITER //\r\nCREATE PROCEDURE sow() BEGIN DO 1; INSERT INTO seeds VALUES (UUID()); END//\r\nDELIMITER ;\r\n\
     CALL sow();\r\n\
     SET @zone = (SELECT Time_zone_id FROM mysql.time_zone_name WHERE Name = 'Asia/Tokyo');\r\n\
     INSERT INTO mysql.time_zone_name VALUES ('Shop/Time', @zone);\r\n";

/// The first two nodes form the cluster, and the third joins later.
fn create(flavor: Flavor) -> Result<NewNodes> {
    let nodes = NewNodes::create(xenon_tests::options_of(flavor, 3)?, None)?;
    let cluster = &nodes.story.cluster;
    let endpoints: Vec<String> = cluster.nodes().iter().map(|node| node.endpoint.clone()).collect();
    configure(cluster, "raft.members", |index, _| json!(endpoints[..index.max(1) + 1]))?;
    for node in cluster.nodes() {
        fs::write(node.dir.join("app.password"), PASSWORD)?;
        fs::create_dir(node.dir.join("sql"))?;
        fs::write(node.dir.join("sql/1.sql"), SCRIPT)?;
    }
    configure(cluster, "bootstrap.passwd-file", |_, node| json!(node.dir.join("app.password")))?;
    configure(cluster, "bootstrap.init-sql", |_, node| json!(node.dir.join("sql")))?;
    nodes.set("bootstrap.database", "my_shop")?;
    nodes.set("bootstrap.user", "shop")?;
    Ok(nodes)
}

async fn forms_nothing_from_a_failed_script(nodes: &NewNodes) -> Result<()> {
    let cluster = &nodes.story.cluster;
    let broken = cluster.node(0)?.dir.join("sql/2.sql");
    fs::write(&broken, "DO 1;\nCREATE USER x IDENTIFIED BY 'secret-in-a-typo' OOPS;")?;
    cluster.start_agent(0)?;
    cluster.start_agent(1)?;
    for index in 0..2 {
        let is_named = |status: &xenon_api::NodeStatus| {
            status
                .warnings
                .iter()
                .any(|text| text.contains("did not finish there") && text.contains("2.sql, line 2"))
        };
        let reported = async || cluster.status(index).await.ok().filter(is_named);
        let status = cluster.wait_until(3 * HEALS, "the status names the statement", reported).await?.value;
        ensure!(status.cluster.is_none() && !status.mysql.writable, "{status:?}");
    }
    fs::remove_file(broken)?;
    secrets::check_no_leaks(cluster, &[("the script".to_owned(), "secret-in-a-typo".to_owned())])?;
    cluster.kill_node(0)?;
    fs::remove_dir_all(cluster.node(0)?.data())?;
    cluster.start_agent(0).map(drop)
}

/// The administrator does an operator's work, but cannot keep a write from the replicas.
async fn administrator_cannot_switch_the_log_off(nodes: &NewNodes) -> Result<()> {
    let cluster = &nodes.story.cluster;
    let primary = cluster.wait_all_following(1, HEALS).await?.value;
    let mut admin = cluster.admin(primary).await?;
    let agent_as_role = "GRANT xenon@localhost TO CURRENT_USER";
    for statement in ["SET sql_log_bin = 0", "GRANT SUPER ON *.* TO CURRENT_USER", agent_as_role] {
        ensure!(admin.run(statement, STATEMENT_TIMEOUT).await.is_err(), "{statement}");
    }
    let shop = Account { user: "shop".to_owned(), password: PASSWORD.to_owned() };
    let mut client = Sql::connect(&cluster.node(primary)?, &shop).await?;
    let session: u64 = client.row("SELECT CONNECTION_ID()", STATEMENT_TIMEOUT).await?;
    for statement in [
        "CREATE USER reader IDENTIFIED BY 'for-tests'",
        "GRANT ALL ON my_shop.* TO reader",
        "CREATE DEFINER = root@localhost FUNCTION my_shop.draw() RETURNS DOUBLE RETURN RAND()",
        "CREATE DEFINER = shop TRIGGER my_shop.seen BEFORE DELETE ON my_shop.seeds FOR EACH ROW SET @seen = 1",
        &format!("KILL {session}"),
    ] {
        admin.run(statement, STATEMENT_TIMEOUT).await?;
    }
    for node in 0..2 {
        nodes
            .story
            .wait_for_count(node, "information_schema.TRIGGERS WHERE TRIGGER_NAME = 'seen'", 1)
            .await?;
    }
    Ok(())
}

async fn seeds_once_and_copies_to_a_node_that_cannot_start(flavor: Flavor) -> Result<()> {
    let nodes = create(flavor)?;
    let cluster = &nodes.story.cluster;
    forms_nothing_from_a_failed_script(&nodes).await?;
    let account = Account { user: "shop".to_owned(), password: PASSWORD.to_owned() };
    let seeds = async |index| -> Result<Vec<String>> {
        Sql::connect(&cluster.node(index)?, &account)
            .await?
            .rows("SELECT id FROM my_shop.seeds", STATEMENT_TIMEOUT)
            .await
    };
    cluster.wait_all_following(1, 3 * HEALS).await?;
    let first = seeds(0).await?;
    ensure!(first.len() == 1, "{first:?}");
    let mut sql = Sql::connect(&cluster.node(0)?, &account).await?;
    ensure!(sql.run("CREATE DATABASE myXshop", STATEMENT_TIMEOUT).await.is_err(), "the grant is a pattern");
    administrator_cannot_switch_the_log_off(&nodes).await?;

    let file = cluster.node(2)?.defaults_file();
    fs::write(&file, fs::read_to_string(&file)? + "default_time_zone=Shop/Time\n")?;
    cluster.start_agent(2)?;
    for index in 1..3 {
        let has_row = async || seeds(index).await.ok().filter(|rows| *rows == first);
        cluster.wait_until(4 * HEALS, "the node has the first data", has_row).await?;
    }
    cluster.wait_all_following(2, HEALS).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_creates_the_first_data_on_mariadb() -> Result<()> {
    seeds_once_and_copies_to_a_node_that_cannot_start(Flavor::MariaDb).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_creates_the_first_data_on_mysql() -> Result<()> {
    seeds_once_and_copies_to_a_node_that_cannot_start(Flavor::MySql).await
}

/// An earlier version initialized no zones, so an operator may have inserted one that new data already has.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_new_node_that_cannot_apply_the_history_gets_a_copy() -> Result<()> {
    let nodes = create(Flavor::MariaDb)?;
    let cluster = &nodes.story.cluster;
    cluster.start_agent(0)?;
    cluster.start_agent(1)?;
    let primary = cluster.wait_all_following(1, 3 * HEALS).await?.value;
    let agent = Account { user: "xenon".to_owned(), password: super::AGENT_PASSWORD.to_owned() };
    for index in 0..2 {
        let forget = "SET sql_log_bin = 0; DELETE FROM mysql.time_zone_name WHERE Name = 'UTC'";
        Sql::connect_socket(&cluster.node(index)?.socket(), &agent, STATEMENT_TIMEOUT)
            .await?
            .run(forget, STATEMENT_TIMEOUT)
            .await?;
    }
    cluster
        .admin(primary)
        .await?
        .run("INSERT INTO mysql.time_zone_name VALUES ('UTC', 1)", STATEMENT_TIMEOUT)
        .await?;
    cluster.start_agent(2)?;
    let query = "SELECT Time_zone_id FROM mysql.time_zone_name WHERE Name = 'UTC'";
    let is_copy = async || {
        cluster.admin(2).await.ok()?.row::<u32>(query, STATEMENT_TIMEOUT).await.ok().filter(|id| *id == 1)
    };
    cluster.wait_until(4 * HEALS, "the new node has the cluster's zone", is_copy).await?;
    cluster.wait_all_following(2, HEALS).await.map(drop)
}
