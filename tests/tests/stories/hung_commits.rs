//! L6: a primary that answers probes, but completes no commit because one of its threads hangs.

use anyhow::{Context, Result};
use nix::sys::{ptrace, wait};
use nix::unistd::Pid;
use std::sync::mpsc::{Sender, channel};
use std::time::Instant;
use xenon_testkit::{Flavor, LocalCluster, Process, Signal};
use xenon_tests::{COMES_UP, HEALS, OUTAGE_TIMEOUT, Story, options, options_of};

/// Returns the threads whose file in /proc contains `text`, except the main thread.
fn threads(process: Process, file: &str, text: &str) -> Vec<i32> {
    let tasks = std::fs::read_dir(format!("/proc/{}/task", process.pid)).into_iter().flatten().flatten();
    tasks
        .filter(|task| task.file_name() != process.pid.to_string().as_str())
        .filter(|task| std::fs::read_to_string(task.path().join(file)).is_ok_and(|it| it.contains(text)))
        .filter_map(|task| task.file_name().to_str()?.parse().ok())
        .collect()
}

/// Suspends a thread until the result is dropped. Reports a skip where ptrace is not allowed.
fn suspend(thread: i32) -> Option<Sender<()>> {
    let thread = Pid::from_raw(thread);
    let ((guard, dropped), (report, outcome)) = (channel(), channel());
    // The kernel resumes the thread when its tracer exits.
    std::thread::spawn(move || {
        let stopped = ptrace::seize(thread, ptrace::Options::empty())
            .and_then(|()| ptrace::interrupt(thread))
            .and_then(|()| wait::waitpid(thread, Some(wait::WaitPidFlag::__WALL)));
        let _ = report.send(stopped);
        let _ = dropped.recv();
    });
    match outcome.recv() {
        Ok(Ok(_)) => return Some(guard),
        error => xenon_skip::unsupported(format!("cannot suspend thread {thread}: {error:?}")),
    };
    None
}

/// Makes the only replica connect and disconnect while the primary's acknowledgement receiver is not scheduled.
#[tokio::test(flavor = "multi_thread")]
async fn mariadb_recovers_when_a_dump_thread_hangs_on_exit() -> Result<()> {
    const SESSIONS: &str = "information_schema.PROCESSLIST";
    const CONNECTED: &str = "information_schema.GLOBAL_STATUS \
        WHERE VARIABLE_NAME = 'Rpl_semi_sync_master_clients' AND VARIABLE_VALUE = 1";
    let (story, leader) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?).await?;
    let (cluster, replica) = (&story.cluster, (leader + 1) % 3);
    let primary = cluster.mysqld(leader)?;
    story.insert_ids(leader, 0..1).await?;
    let mut sql = cluster.admin(leader).await?;
    let find_receiver = async || {
        let polling = threads(primary, "wchan", "poll");
        let query = format!("SELECT GROUP_CONCAT(TID) FROM {SESSIONS}");
        let sessions: String = cluster.admin(leader).await.ok()?.row(&query, HEALS).await.ok()?;
        let still_polling = threads(primary, "wchan", "poll");
        let is_session = |thread: &i32| sessions.split(',').any(|id| id == thread.to_string());
        let found: Vec<i32> =
            polling.into_iter().filter(|it| still_polling.contains(it) && !is_session(it)).collect();
        <[i32; 1]>::try_from(found).ok()
    };
    let [receiver] =
        cluster.wait_until(HEALS, "the acknowledgement receiver polls", find_receiver).await?.value;

    cluster.kill_node((leader + 2) % 3)?;
    cluster.mysqld(replica)?.signal(Signal::STOP)?;
    sql.run("KILL USER repl", HEALS).await?;
    // A login that overlaps the KILL can leave an idle session, which is no dump thread.
    story
        .wait_for_count(leader, &format!("{SESSIONS} WHERE USER = 'repl' AND COMMAND != 'Sleep'"), 0)
        .await?;
    let sleeps = async || threads(primary, "wchan", "futex").contains(&receiver).then_some(());
    cluster.wait_until(HEALS, "the acknowledgement receiver sleeps", sleeps).await?;
    let Some(suspended) = suspend(receiver) else { return Ok(()) };
    cluster.mysqld(replica)?.signal(Signal::CONT)?;
    story.wait_for_count(leader, CONNECTED, 1).await?;
    let since = Instant::now();
    sql.run("KILL USER repl", HEALS).await?;
    story.event(leader, "dump thread hangs", since, HEALS).await?;
    drop(suspended);

    let restarted = async || cluster.mysqld(leader).ok().filter(|now| now.pid != primary.pid);
    cluster.wait_until(HEALS, "mysqld is restarted", restarted).await?;
    story.insert_ids(cluster.wait_all_following(1, HEALS).await?.value, 1..2).await?;
    for node in [leader, replica] {
        story.wait_for_count(node, "app.t", 2).await?;
    }
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_fails_over_when_log_flusher_hangs() -> Result<()> {
    let mut options = options(3)?;
    // Commits wait for those threads instead of writing the log themselves.
    options.server_lines.push("innodb-log-writer-threads=ON".to_owned());
    let (story, leader) = Story::begin_with(options, COMES_UP).await?;
    let at = Instant::now();
    let thread =
        threads(story.cluster.mysqld(leader)?, "comm", "ib_log_flush").pop().context("no log flusher")?;
    let Some(held) = suspend(thread) else { return Ok(()) };
    story.event(leader, "no commit has ended", at, HEALS).await?;
    story.taken_over(at, OUTAGE_TIMEOUT).await?;
    drop(held);
    story.wait_for_step_down(leader, HEALS).await?;
    story.end_with_returned(leader).await?;
    Ok(())
}
