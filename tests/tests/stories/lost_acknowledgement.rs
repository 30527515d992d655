//! A commit that the voters have and whose acknowledgement never came (MySQL bugs 104015, 101056): a replica that has
//! received it and connects anew does not acknowledge it again.

use anyhow::Result;
use std::time::{Duration, Instant};
use xenon_tests::{HEALS, Story};

/// The client itself tries again after twenty seconds, and that commit would release the other.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(15);

/// As an operator may do it, for a moment: the replicas receive, and acknowledge nothing.
const DISABLE_ACKS: &str =
    "STOP REPLICA IO_THREAD; SET GLOBAL rpl_semi_sync_replica_enabled = 0; START REPLICA IO_THREAD";

#[tokio::test(flavor = "multi_thread")]
async fn agent_releases_waiting_commit() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let begun = Instant::now();
    for follower in (0..3).filter(|index| *index != leader) {
        let mut sql = story.cluster.admin(follower).await?;
        sql.run(DISABLE_ACKS, Duration::from_secs(10)).await?;
    }
    story.wait_for_recovery(begun + Duration::from_millis(300), RELEASE_TIMEOUT).await?;
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    assert_eq!(now, leader, "nobody was deposed for it");
    story.end(2, Vec::new()).await?;
    Ok(())
}
