//! The primary is deposed while many commits wait for an acknowledgement. No lost commit may return success, as it
//! would if semi-sync were turned off at that moment.

use anyhow::Result;
use xenon_testkit::{Direction, Fault, Reach};
use xenon_tests::{HEALS, OUTAGE_TIMEOUT, on_hosts};

#[test]
fn nightly_deposed_primary_acknowledges_no_waiting_commit() -> Result<()> {
    on_hosts(3, async |mut story, leader| {
        story.add_clients(29).await?;
        story.wait_for_writes().await?;
        // Acknowledgements do not reach it, clients do: all of them wait for it.
        let struck = story.strike(Fault::Cut(leader, Direction::Incoming, Reach::Nodes)).await?;
        story.taken_over(struck.at, OUTAGE_TIMEOUT).await?;
        // Cut off as it is, it lets no client in any more, and none of those that wait is told anything.
        story.wait_for_step_down(leader, HEALS).await?;
        println!("closed {:.2} s after the cut", struck.at.elapsed().as_secs_f64());
        story.wait_for_writes().await?;
        story.heal(struck).await?;
        story.wait_for_step_down(leader, HEALS).await?;
        story.end_with_returned(leader).await?;
        Ok(())
    })
}
