//! The manual procedures of earlier releases still rotate every secret under writes.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::time::Instant;
use xenon_testkit::Sql;
use xenon_tests::{COMES_UP, HEALS, STATEMENT_TIMEOUT, Story, make_private, slow_election_options, xenoncli};

/// In the configuration file of each node.
fn write_keys(story: &Story, keys: &[(&str, &str, &str)]) -> Result<()> {
    for node in story.cluster.nodes() {
        let mut config: Value = serde_json::from_slice(&std::fs::read(node.config())?)?;
        for (section, key, value) in keys {
            *config.get_mut(section).and_then(|it| it.get_mut(key)).context("a key of the file")? =
                (*value).into();
        }
        std::fs::write(node.config(), serde_json::to_vec_pretty(&config)?)?;
        make_private(&node.config())?;
    }
    Ok(())
}

/// One after the other, the leader's first: as a service manager does it.
async fn restart_agents(story: &Story) -> Result<()> {
    let leader = story.cluster.wait_for_leader(HEALS).await?.value;
    for node in (0..3).map(|further| (leader + further) % 3) {
        story.cluster.stop_agent(node, HEALS)?;
        story.cluster.start_agent(node)?;
        story.cluster.wait_all_following(2, HEALS).await?;
        story.wait_for_writes().await?;
    }
    Ok(())
}

async fn connect_to_primary(story: &Story) -> Result<Sql> {
    story.cluster.admin(story.cluster.wait_for_leader(HEALS).await?.value).await
}

fn print_longest_gap(story: &Story, what: &str, since: Instant) {
    let gap = story.longest_gap(since).unwrap_or_default();
    println!("{what}: longest gap {:.0} ms", gap.as_secs_f64() * 1e3);
}

#[tokio::test(flavor = "multi_thread")]
async fn rotates_all_secrets_under_writes() -> Result<()> {
    let (story, _) = Story::begin_with(slow_election_options(3)?, COMES_UP).await?;
    let accounts = story.cluster.accounts();

    // There and back, so that whoever looks at the end comes in.
    for password in ["another-one-than-before", accounts.admin.password.as_str()] {
        let at = Instant::now();
        let change = format!("ALTER USER USER() IDENTIFIED BY '{password}' RETAIN CURRENT PASSWORD");
        connect_to_primary(&story).await?.run(&change, STATEMENT_TIMEOUT).await?;
        write_keys(&story, &[("mysql", "passwd", password)])?;
        restart_agents(&story).await?;
        print_longest_gap(&story, "the agents' own account", at);
    }
    connect_to_primary(&story)
        .await?
        .run("ALTER USER USER() DISCARD OLD PASSWORD", STATEMENT_TIMEOUT)
        .await?;
    story.wait_for_writes().await?;

    let at = Instant::now();
    let create = "CREATE USER 'followers'@'%' IDENTIFIED BY 'a-new-secret-of-theirs'; \
                  GRANT REPLICATION SLAVE ON *.* TO 'followers'@'%'";
    connect_to_primary(&story).await?.run(create, STATEMENT_TIMEOUT).await?;
    let keys = [("replication", "user", "followers"), ("replication", "passwd", "a-new-secret-of-theirs")];
    write_keys(&story, &keys)?;
    restart_agents(&story).await?;
    let followed = async || {
        let leader = story.cluster.leader().await?;
        for node in (0..3).filter(|node| *node != leader) {
            let user = "SELECT USER FROM performance_schema.replication_connection_configuration";
            let mut sql = story.cluster.admin(node).await.ok()?;
            let (user,): (String,) = sql.row(user, STATEMENT_TIMEOUT).await.ok()?;
            (user == "followers").then_some(())?;
        }
        Some(())
    };
    story.cluster.wait_until(HEALS, "all replicas log in as the new one", followed).await?;
    let drop = format!("DROP USER '{}'@'%'", accounts.replication.user);
    connect_to_primary(&story).await?.run(&drop, STATEMENT_TIMEOUT).await?;
    story.wait_for_writes().await?;
    print_longest_gap(&story, "the replication account", at);

    let leader = story.cluster.wait_for_leader(HEALS).await?.value;
    for secret in ["a-new-secret-of-the-whole-cluster", accounts.secret.as_str()] {
        let at = Instant::now();
        xenoncli(&story.cluster, 0, &["cluster", "pause"])?;
        write_keys(&story, &[("server", "secret", secret)])?;
        for node in 0..3 {
            story.cluster.kill_agent(node)?;
            story.cluster.start_agent(node)?;
        }
        let resumed = async || xenoncli(&story.cluster, 0, &["cluster", "resume"]).ok();
        story.cluster.wait_until(HEALS, "the pause is ended", resumed).await?;
        print_longest_gap(&story, "the cluster's secret", at);
        story.wait_for_writes().await?;
    }
    ensure!(story.cluster.wait_all_following(2, HEALS).await?.value == leader, "nobody took over");
    story.end(2, Vec::new()).await?;
    Ok(())
}
