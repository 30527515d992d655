//! After a crash, MariaDB logs the DDL that an applier had almost finished as the replica's own transaction.

use anyhow::{Result, ensure};
use xenon_election::Rejoin;
use xenon_testkit::{Flavor, LocalCluster};
use xenon_tests::{HEALS, REBUILT, Story, options_of};

const DDL: &str = "ALTER TABLE app.t ADD note TEXT";

/// The crash would have to hit both replicas within a few milliseconds, so the test writes those transactions itself.
#[tokio::test(flavor = "multi_thread")]
async fn the_primary_returns_when_both_replicas_have_logged_its_ddl() -> Result<()> {
    let (story, primary) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?).await?;
    let replicas = [(primary + 1) % 3, (primary + 2) % 3];
    story
        .run_on(primary, "CREATE DATABASE IF NOT EXISTS app; CREATE TABLE app.t (id INT PRIMARY KEY)")
        .await?;
    // A replica that has adopted a later config has heard of the open leader.
    for policy in [Rejoin::Ask, Rejoin::Auto] {
        story.rejoin(policy).await?;
        for replica in replicas {
            story.wait_for_count(replica, "app.t", 0).await?;
            story.wait_for_status(replica, "the policy", |status| status.rejoin == policy).await?;
        }
    }

    for node in 0..3 {
        story.cluster.kill_agent(node)?;
    }
    for replica in replicas {
        story.run_on(replica, DDL).await?;
    }
    story.run_on(primary, &format!("{DDL}; INSERT INTO app.t VALUES (1, 'acknowledged')")).await?;
    for node in 0..3 {
        story.cluster.kill_node(node)?;
    }
    story.cluster.start_agents()?;

    let leader = story.cluster.wait_all_following(2, HEALS + 2 * REBUILT).await?.value;
    ensure!(leader == primary, "node{} leads", leader + 1);
    story.run_on(primary, "INSERT INTO app.t VALUES (2, 'later')").await?;
    for node in 0..3 {
        story.wait_for_count(node, "app.t", 2).await?;
    }
    story.cluster.end()
}
