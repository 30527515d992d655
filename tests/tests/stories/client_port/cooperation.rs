//! An application's connections cooperate, although they reach the ports of different nodes.

use super::switch_over;
use anyhow::{Result, ensure};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use xenon_testkit::{Fault, FaultTarget};
use xenon_tests::client_port::{connect, run, value};
use xenon_tests::{COMES_UP, HEALS, Story, options_of_any_family};

/// The application's work between two statements.
const THINK_TIME: Duration = Duration::from_millis(40);
/// One unit of work for each thread. Each statement names the one of the thread's two connections that runs it.
const THREADS: [&[(usize, &str)]; 3] = [
    &[(0, "BEGIN"), (0, "INSERT INTO work VALUES ()"), (1, "SELECT 1"), (0, "COMMIT")],
    &[
        (0, "BEGIN"),
        (0, "SELECT 1 FROM work"),
        (1, "BEGIN"),
        (1, "INSERT INTO work VALUES ()"),
        (1, "COMMIT"),
        (0, "COMMIT"),
    ],
    &[
        (0, "SELECT GET_LOCK('job', 20)"),
        (1, "INSERT INTO work VALUES ()"),
        (0, "SELECT RELEASE_LOCK('job')"),
    ],
];

async fn begin() -> Result<(Story, usize)> {
    let mut options = options_of_any_family(3)?;
    options.has_client_ports = true;
    options.agent_keys.push(("client".to_owned(), "drain".to_owned(), 4000.into()));
    let (story, primary) = Story::begin_with(options, COMES_UP).await?;
    let table = "CREATE TABLE app.work (id INT AUTO_INCREMENT PRIMARY KEY)";
    story.cluster.admin(primary).await?.run(table, HEALS).await?;
    Ok((story, primary))
}

#[tokio::test(flavor = "multi_thread")]
async fn second_connections_and_short_locks_see_no_error_in_switchovers() -> Result<()> {
    let (story, mut primary) = begin().await?;
    let cluster = &story.cluster;
    let (stop, units, mut threads) = (watch::Sender::new(false), watch::Sender::new(0), JoinSet::new());
    for (index, unit) in THREADS.into_iter().enumerate() {
        let first = connect(cluster, &cluster.node(index)?.clients(), false).await?;
        let second = connect(cluster, &cluster.node((index + 1) % 3)?.clients(), false).await?;
        let (mut connections, stop, units) = ([first, second], stop.subscribe(), units.clone());
        threads.spawn(async move {
            while !*stop.borrow() {
                for (connection, sql) in unit {
                    run(&mut connections[*connection], sql).await?;
                    if sql.starts_with("INSERT") {
                        sleep(THINK_TIME).await;
                    }
                }
                units.send_modify(|count| *count += 1);
            }
            anyhow::Ok(())
        });
    }
    for _ in 0..4 {
        primary = (primary + 1) % 3;
        let output = switch_over(cluster, primary)?;
        println!("{output}");
        ensure!(!output.contains("closed"), "{output}");
        let (wanted, mut counted) = (*units.borrow() + 20, units.subscribe());
        tokio::select! {
            Some(ended) = threads.join_next() => ended??,
            reached = timeout(HEALS, counted.wait_for(|count| *count >= wanted)) => drop(reached??),
        }
    }
    stop.send_replace(true);
    threads.join_all().await.into_iter().collect::<Result<()>>()?;
    let done = *units.borrow();
    story.wait_for_count(primary, "app.work", done).await?;
    story.end(2, Vec::new()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn work_closes_with_its_lock_in_a_switchover_and_when_the_host_is_lost() -> Result<()> {
    let (mut story, first) = begin().await?;
    let (second, third) = ((first + 1) % 3, (first + 2) % 3);
    let open = async |story: &Story, holder_node| {
        let cluster = &story.cluster;
        let mut holder = connect(cluster, &cluster.node(holder_node)?.clients(), false).await?;
        let worker = connect(cluster, &cluster.node(third)?.clients(), false).await?;
        ensure!(value::<u8>(&mut holder, "SELECT GET_LOCK('migration', 0)").await? == 1);
        anyhow::Ok((holder, worker))
    };

    let (_holder, mut worker) = open(&story, first).await?;
    let output = switch_over(&story.cluster, second)?;
    for reason in ["it holds a lock of GET_LOCK()", "another connection of its host has lost a lock"] {
        ensure!(output.contains(&format!("closed 1 session(s): {reason}")), "{output}");
    }
    ensure!(run(&mut worker, "INSERT INTO work VALUES ()").await.is_err(), "the work has outlived its lock");
    story.cluster.wait_all_following(2, HEALS).await?;

    // The lock's port dies with the primary, and can tell nobody.
    let (_holder, mut worker) = open(&story, second).await?;
    let struck = story.strike(Fault::Kill(second, FaultTarget::Both)).await?;
    ensure!(run(&mut worker, "INSERT INTO work VALUES ()").await.is_err(), "the work has outlived its lock");
    let mut next = connect(&story.cluster, &story.cluster.node(third)?.clients(), false).await?;
    ensure!(value::<u8>(&mut next, "SELECT COUNT(*) FROM work").await? == 0);
    story.heal(struck).await?;
    story.end_with_returned(second).await.map(drop)
}
