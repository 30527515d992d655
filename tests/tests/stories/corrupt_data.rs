//! A replica whose InnoDB files cannot be recovered after a crash is rebuilt without an operator.

use anyhow::{Result, ensure};
use std::os::unix::fs::FileExt;
use xenon_testkit::{Fault, FaultTarget, Flavor, Signal};
use xenon_tests::{COMES_UP, REBUILT, Story, options_of};

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_innodb_cannot_recover_is_rebuilt() -> Result<()> {
    let (story, primary) = Story::begin_with(options_of(Flavor::MariaDb, 3)?, COMES_UP).await?;
    let replica = (primary + 1) % 3;
    let mysqld = story.cluster.mysqld(replica)?;
    story.strike(Fault::Stop(replica, FaultTarget::Mysqld)).await?;
    // The first megabytes include the doublewrite buffer, from which InnoDB would restore pages.
    let tablespace = story.cluster.node(replica)?.data().join("ibdata1");
    std::fs::OpenOptions::new().write(true).open(tablespace)?.write_all_at(&vec![0x55; 4 << 20], 100)?;
    mysqld.signal(Signal::KILL)?;
    let job = story.rebuilt(replica, REBUILT).await?;
    ensure!(job.by == "policy", "{job:?}");
    story.end(2, Vec::new()).await.map(drop)
}
