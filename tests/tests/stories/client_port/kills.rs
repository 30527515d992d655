//! D6: a hard kill on a direct connection makes MariaDB report a commit that no replica has.

use super::continuity::{Held, begin, with_ports};
use anyhow::{Result, ensure};
use xenon_api::Request;
use xenon_testkit::{Direction, Fault, Flavor, Reach, Signal};
use xenon_tests::{HEALS, Story, create_on_hosts, options_of, with_slow_elections};

/// Ends the wait of the primary's commit, and returns when the counter has this value there.
async fn release_commit(story: &Story, primary: usize, count: u32) -> Result<()> {
    let mut admin = story.cluster.admin(primary).await?;
    let waiting = "SELECT id FROM information_schema.processlist WHERE state LIKE 'Waiting for semi-sync%'";
    let thread: u64 = admin.row(waiting, HEALS).await?;
    admin.run(&format!("KILL QUERY {thread}"), HEALS).await?;
    story.wait_for_count(primary, &format!("app.counters WHERE n = {count}"), 1).await.map(drop)
}

#[test]
fn d6_a_released_commit_gets_its_ok_only_once_a_majority_has_it() -> Result<()> {
    create_on_hosts(with_slow_elections(with_ports(options_of(Flavor::MariaDb, 3)?)), async |cluster| {
        let (story, primary) = begin(cluster).await?;
        let cluster = &story.cluster;
        let replicas = [(primary + 1) % 3, (primary + 2) % 3];

        // The replicas hang, and receive the commit afterwards.
        let conn = Held::open(cluster, replicas[0]).await?;
        for replica in replicas {
            cluster
                .caller()
                .demand(&cluster.node(replica)?.endpoint, Request::Monitor { on: false }, HEALS)
                .await?;
            cluster.mysqld(replica)?.signal(Signal::STOP)?;
        }
        let held = Held::commit(cluster, primary, conn).await?;
        release_commit(&story, primary, 1).await?;
        story.warning(primary, "ended on this server without", std::time::Instant::now(), HEALS).await?;
        ensure!(!held.is_answered(), "the client has heard of a commit that no replica has");
        for replica in replicas {
            cluster.mysqld(replica)?.signal(Signal::CONT)?;
            cluster
                .caller()
                .demand(&cluster.node(replica)?.endpoint, Request::Monitor { on: true }, HEALS)
                .await?;
        }
        let primary = held.succeeds(cluster, 1).await?;

        // The primary is cut off and replaced, so the port runs the transaction again.
        let conn = Held::open(cluster, primary).await?;
        let cut = story.strike(Fault::Cut(primary, Direction::Both, Reach::Nodes)).await?;
        let held = Held::commit(cluster, primary, conn).await?;
        release_commit(&story, primary, 2).await?;
        let is_replaced = async || cluster.followed_by(1).await.filter(|next| *next != primary);
        let next = cluster.wait_until(HEALS, "the others have a primary", is_replaced).await?.value;
        ensure!(!held.is_answered(), "the client has heard of a commit that the new primary lacks");
        cluster.heal(cut).await?;
        held.result().await??;
        let stored: u32 =
            cluster.admin(next).await?.row("SELECT n FROM app.counters WHERE client = 0", HEALS).await?;
        ensure!(stored == 2, "two commits stored {stored}");
        story.cluster.end()
    })
}
