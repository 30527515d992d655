//! L6: a primary that is too busy to answer probes keeps its role.

use anyhow::{Result, ensure};
use std::time::Instant;
use tokio::task::JoinSet;
use xenon_testkit::{Flavor, LocalCluster};
use xenon_tests::{HEALS, Story, options_of};

#[tokio::test(flavor = "multi_thread")]
async fn slow_reads_that_fill_the_thread_pool_do_not_get_the_primary_killed() -> Result<()> {
    let mut options = options_of(Flavor::MariaDb, 3)?;
    // One read fills this pool, which leaves a core for other tests.
    let pool = ["thread-handling=pool-of-threads", "thread-pool-size=1", "thread-pool-stall-limit=3000"];
    options.server_lines.extend(pool.map(str::to_owned));
    let (story, primary) = Story::quiet_on(LocalCluster::create(options)?).await?;
    let mysqld = story.cluster.mysqld(primary)?;
    let term = story.cluster.status(primary).await?.view_id;

    let began = Instant::now();
    let mut reads = JoinSet::new();
    for mut session in [story.cluster.admin(primary).await?, story.cluster.admin(primary).await?] {
        let read = "SET STATEMENT max_statement_time = 4 FOR SELECT BENCHMARK(1e12, MD5('x'))";
        reads.spawn(async move { session.run(read, HEALS).await });
    }
    story.warning(primary, "too busy", began, HEALS).await?;
    reads.join_all().await;

    story.insert_ids(primary, 0..1).await?;
    ensure!(mysqld.is_alive() && story.cluster.status(primary).await?.view_id == term);
    story.cluster.end()
}
