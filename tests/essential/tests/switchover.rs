//! Planned switchovers lose no rows.

use anyhow::Result;
use xenon_tests::{HEALS, Story};

#[tokio::test(flavor = "multi_thread")]
async fn leadership_is_handed_over_and_back() -> Result<()> {
    let (story, first) = Story::begin(3).await?;
    let mut leader = first;
    for target in [(first + 1) % 3, (first + 2) % 3, first] {
        let begun = story.hand_over(leader, target).await?;
        story.taken_over(begun, HEALS).await?;
        let what = format!("node{} leads, and the others follow it", target + 1);
        story
            .cluster
            .wait_until(HEALS, &what, async || {
                story.cluster.followed_by(2).await.filter(|leader| *leader == target)
            })
            .await?;
        // T1: it may have opened without.
        let is_marked = async || {
            let status = story.cluster.status(target).await.ok()?;
            (status.mysql.marker == status.view_id).then_some(())
        };
        story.cluster.wait_until(HEALS, "the new primary has its marker", is_marked).await?;
        story.wait_for_writes().await?;
        leader = target;
    }
    story.end(2, Vec::new()).await?;
    Ok(())
}
