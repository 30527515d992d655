//! W1, D2: a clean shutdown of mysqld returns success to waiting commits. An interrupted shutdown looks like a crash,
//! but its last transactions must not be rewound.

use anyhow::{Result, ensure};
use std::time::Duration;
use xenon_api::NodeState;
use xenon_election::Rejoin;
use xenon_testkit::LocalCluster;
use xenon_tests::{End, HEALS, STATEMENT_TIMEOUT, Story, slow_election_options};

async fn is_not_rewound(end: End) -> Result<()> {
    // The primary takes a second to notice that its replicas have left, and its lease must outlast that.
    let cluster = LocalCluster::create(slow_election_options(3)?)?;
    // Nobody else writes: what is told OK here is lost to the others, and a story's client would say so.
    let (story, leader) = Story::quiet_on(cluster).await?;
    story.rejoin(Rejoin::Ask).await?;
    let mut sql = story.cluster.admin(leader).await?;
    sql.run("CREATE TABLE app.t (id INT PRIMARY KEY)", STATEMENT_TIMEOUT).await?;
    let died = story.end_with_tail(leader, &[&["INSERT INTO app.t VALUES (2)"]], end).await?;
    // A watching agent may have killed it before.
    let alone = matches!(end, End::InterruptedShutdownWithoutAgent(_));
    ensure!(died.acknowledged_count == 1 || !alone, "this is what makes the difference to a crash");
    story.warning(leader, "orderly shutdown had begun", died.at, HEALS).await?;
    let invalid = async || {
        let status = story.cluster.status(leader).await.ok()?;
        (status.state == NodeState::Invalid && status.errant.count() == 1).then_some(())
    };
    story.cluster.wait_until(HEALS, "it is INVALID", invalid).await?;
    let rows: Vec<(u32,)> =
        story.cluster.admin(leader).await?.rows("SELECT id FROM app.t", STATEMENT_TIMEOUT).await?;
    ensure!(rows == [(2,)], "what may have been told OK is there: {rows:?}");
    let quarantine = story.cluster.node(leader)?.meta().join("quarantine");
    ensure!(!quarantine.exists(), "nothing was cut off");
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_prevents_rewind_with_running_agent() -> Result<()> {
    is_not_rewound(End::InterruptedShutdown(Duration::from_millis(10))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_prevents_rewind_without_agent() -> Result<()> {
    is_not_rewound(End::InterruptedShutdownWithoutAgent(Duration::from_millis(100))).await
}
