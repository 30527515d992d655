//! L6: a crashing mysqld is restarted with backoff, and the status quotes its error log.

use anyhow::Result;
use std::io::Write;
use std::time::{Duration, Instant};
use xenon_api::Request;
use xenon_testkit::Signal;
use xenon_tests::{Story, strike};

/// Six exits with pauses of 0, 1, 2, 4 and 8 s, and the starts themselves.
const SEEN: Duration = Duration::from_secs(90);
/// So many make a loop.
const DEATHS: usize = 6;
/// The longest pause before a start of a server that has answered (30 s), and the start.
const STARTED: Duration = Duration::from_secs(45);
/// The longest pause while no commit ends (5 s), and the start.
const NEEDED: Duration = Duration::from_secs(20);

#[tokio::test(flavor = "multi_thread")]
async fn nightly_reports_replica_crash_loop() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let replica = (leader + 1) % 3;
    let node = story.cluster.node(replica)?;
    let good = std::fs::read_to_string(node.defaults_file())?;
    std::fs::File::options().append(true).open(node.defaults_file())?.write_all(b"no-such-option=1\n")?;
    let at = strike(story.cluster.mysqld(replica)?, Signal::KILL)?;
    story.unfit(replica, "", at, SEEN).await?;
    story.warning(replica, "crash loop", at, SEEN).await?;
    story.warning(replica, "no-such-option", at, SEEN).await?;
    story.wait_for_writes().await?;
    std::fs::write(node.defaults_file(), good)?;
    let caller = story.cluster.caller();
    caller.demand(&node.endpoint, Request::MysqlStart, Duration::from_secs(5)).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// Commits wait for one of them: servers that answer each time are not left alone for minutes.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_limits_backoff_while_commits_wait() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let replicas = [(leader + 1) % 3, (leader + 2) % 3];
    let mut killed = [0; 2];
    for _ in 0..DEATHS {
        for (replica, killed) in replicas.into_iter().zip(&mut killed) {
            let anew = async || {
                let status = story.cluster.status(replica).await.ok()?;
                status.mysqld.pid.filter(|pid| status.mysql.alive && pid != killed)
            };
            *killed = story.cluster.wait_until(STARTED, "its server answers anew", anew).await?.value;
            strike(story.cluster.mysqld(replica)?, Signal::KILL)?;
        }
    }
    let begun = Instant::now();
    story.warning(replicas[1], "crash loop", begun, SEEN).await?;
    // The client waits since the first death.
    story.wait_for_recovery(begun, STARTED).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// A wrong option file went to all hosts, and then both replicas' servers ended. The primary is open, and its commits wait.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_recovers_after_option_files_are_fixed() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let replicas = [(leader + 1) % 3, (leader + 2) % 3];
    let mut good = Vec::new();
    for replica in replicas {
        let file = story.cluster.node(replica)?.defaults_file();
        good.push((file.clone(), std::fs::read_to_string(&file)?));
        std::fs::File::options().append(true).open(&file)?.write_all(b"no-such-option=1\n")?;
    }
    let mut at = Instant::now();
    for replica in replicas {
        at = strike(story.cluster.mysqld(replica)?, Signal::KILL)?;
    }
    for replica in replicas {
        story.warning(replica, "crash loop", at, SEEN).await?;
    }
    let repaired = Instant::now();
    for (file, text) in good {
        std::fs::write(file, text)?;
    }
    story.wait_for_recovery(repaired, NEEDED).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}
