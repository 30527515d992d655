//! F3, MariaDB: no account but the agent's can write on a replica, directly or through a stored program.

use anyhow::{Result, ensure};
use std::time::Instant;
use xenon_testkit::{Account, Flavor, LocalCluster, Sql};
use xenon_tests::{HEALS, REBUILT, Story, options_of, xenoncli};

const HOLDERS: &str = "mysql.global_priv WHERE CAST(JSON_VALUE(Priv, '$.access') AS UNSIGNED) >> 33 & 1";
const PROGRAMS: [&str; 2] = ["CALL app.of_agent()", "CALL app.of_owner()"];

async fn connect(story: &Story, node: usize, user: &str) -> Result<Sql> {
    let account = Account { user: user.to_owned(), password: "for-tests".to_owned() };
    Sql::connect(&story.cluster.node(node)?, &account).await
}

async fn is_refused(sql: &mut Sql, statement: &str) -> Result<()> {
    let outcome = sql.run(statement, HEALS).await;
    ensure!(
        outcome.as_ref().is_err_and(|error| error.to_string().contains("1290")),
        "{statement}: {outcome:?}"
    );
    Ok(())
}

async fn refuses_all_writes(story: &Story, replica: usize) -> Result<()> {
    // Only the agent's role is left.
    story.wait_for_count(replica, HOLDERS, 1).await?;
    is_refused(&mut connect(story, replica, "owner").await?, "INSERT INTO app.log VALUES ()").await?;
    let mut member = connect(story, replica, "member").await?;
    member.run("SET ROLE everything", HEALS).await?;
    is_refused(&mut member, "INSERT INTO app.log VALUES ()").await?;
    let mut app = Sql::connect(&story.cluster.node(replica)?, &story.cluster.accounts().app).await?;
    for statement in PROGRAMS {
        is_refused(&mut app, statement).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_agent_can_write_on_a_replica() -> Result<()> {
    let (story, leader) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 2)?)?).await?;
    let cluster = &story.cluster;
    let replica = 1 - leader;
    // The sessions must begin before the replica's agent finds the grants.
    cluster.kill_agent(replica)?;
    for statement in [
        "CREATE TABLE app.log (id INT AUTO_INCREMENT PRIMARY KEY)",
        "CREATE USER owner IDENTIFIED BY 'for-tests', member IDENTIFIED BY 'for-tests'",
        "CREATE ROLE everything",
        "GRANT ALL ON *.* TO owner, everything",
        "GRANT everything TO member",
        "GRANT READ_ONLY ADMIN ON *.* TO PUBLIC",
        "CREATE DEFINER = owner PROCEDURE app.of_owner() INSERT INTO app.log VALUES ()",
        "CREATE DEFINER = root@localhost PROCEDURE app.of_agent() INSERT INTO app.log VALUES ()",
    ] {
        story.run_on(leader, statement).await?;
    }
    story.wait_for_count(replica, "mysql.proc WHERE db = 'app'", 2).await?;
    // A logged REVOKE for the first account would stop the applier, and the leader does not see the second.
    for node in [leader, replica] {
        let local = format!("SET sql_log_bin = 0; CREATE USER only{node}; GRANT ALL ON *.* TO only{node}");
        story.run_on(node, &local).await?;
    }
    let mut early = connect(&story, replica, "owner").await?;
    cluster.start_agent(replica)?;
    let has_ended = async || early.run("DO 1", HEALS).await.err();
    cluster.wait_until(HEALS, "the session that has the privilege ends", has_ended).await?;
    refuses_all_writes(&story, replica).await?;

    let mut app = Sql::connect(&cluster.node(leader)?, &cluster.accounts().app).await?;
    for statement in PROGRAMS {
        app.run(statement, HEALS).await?;
    }
    story.wait_for_count(replica, "app.log", 2).await?;

    // An agent whose account has lost the privilege gets it back, and can lead.
    story.run_on(replica, "SET sql_log_bin = 0; DROP ROLE xenon_agent").await?;
    cluster.kill_agent(replica)?;
    let restarted = Instant::now();
    cluster.start_agent(replica)?;
    story.event(replica, "lacks READ_ONLY ADMIN", restarted, HEALS).await?;
    xenoncli(cluster, replica, &["mysql", "restart", "--yes"])?;
    story.event(replica, "through the role xenon_agent", restarted, REBUILT).await?;
    cluster.wait_all_following(1, HEALS).await?;
    xenoncli(cluster, leader, &["switchover", &cluster.node(replica)?.endpoint, "--yes", "--wait", "30"])?;
    cluster.wait_all_following(1, HEALS).await?;
    refuses_all_writes(&story, leader).await?;
    story.run_on(replica, "CALL app.of_agent()").await?;
    story.wait_for_count(leader, "app.log", 3).await?;
    cluster.end()
}
