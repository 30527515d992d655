//! Ways to lose rows on MariaDB that the agent can only report or make less likely.

use anyhow::{Result, ensure};
use std::time::Instant;
use tokio::task::JoinSet;
use xenon_api::{Code, Request};
use xenon_testkit::{Flavor, LocalCluster, Signal, Sql};
use xenon_tests::{HEALS, REBUILT, Story, options_of};

const WAITING: &str =
    "information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for semi-sync ACK%' AND INFO LIKE 'INSERT%'";
const QUEUED: &str = "information_schema.PROCESSLIST WHERE STATE = 'Commit'";

async fn start(nodes: usize) -> Result<(Story, usize)> {
    let mut options = options_of(Flavor::MariaDb, nodes)?;
    // A lost lease would disconnect the clients, too.
    options.agent_keys.push(("raft".to_owned(), "election-timeout".to_owned(), 3_000.into()));
    let (story, leader) = Story::quiet_on(LocalCluster::create(options)?).await?;
    story.insert_ids(leader, 0..20).await?;
    Ok((story, leader))
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_commit_is_reported_and_waiting_clients_are_disconnected_without_success() -> Result<()> {
    let (story, leader) = start(3).await?;
    let cluster = &story.cluster;
    let replicas = [(leader + 1) % 3, (leader + 2) % 3];
    let connect = async || Sql::connect(&cluster.node(leader)?, &cluster.accounts().app).await;
    let monitor = async |node, on| {
        cluster.caller().demand(&cluster.node(node)?.endpoint, Request::Monitor { on }, HEALS).await
    };
    let cancel_last = async |sessions: &str| {
        let id: u64 =
            cluster.admin(leader).await?.row(&format!("SELECT MAX(ID) FROM {sessions}"), HEALS).await?;
        story.run_on(leader, &format!("KILL QUERY {id}")).await
    };

    // Stopped replicas stay connected and acknowledge nothing.
    for replica in replicas {
        monitor(replica, false).await?;
        cluster.mysqld(replica)?.signal(Signal::STOP)?;
    }
    let mut clients = JoinSet::new();
    for queued in 0..6 {
        let mut sql = connect().await?;
        clients.spawn(async move {
            sql.run(&format!("INSERT INTO app.t VALUES (100 + {queued})"), 3 * REBUILT).await
        });
        story.wait_for_count(leader, WAITING, 1).await?;
        story.wait_for_count(leader, QUEUED, queued).await?;
    }
    ensure!(cluster.status(leader).await?.warning(Code::UnacknowledgedCommits).is_none());
    cancel_last(WAITING).await?;
    clients.join_next().await;
    story.event(leader, "1 commit(s) ended on this server without", Instant::now(), HEALS).await?;
    story
        .wait_for_status(leader, "the commit is reported", |it| it.warns_of(&[Code::UnacknowledgedCommits]))
        .await?;

    // This session shows as "Killed", but its client is still connected.
    cancel_last(QUEUED).await?;
    for replica in replicas {
        cluster.mysqld(replica)?.signal(Signal::KILL)?;
    }
    story.warning(leader, "the primary refuses clients", Instant::now(), HEALS).await?;
    let results = tokio::time::timeout(HEALS, clients.join_all()).await?;
    ensure!(results.len() == 5 && results.iter().all(Result::is_err), "{results:?}");
    story.wait_for_count(leader, "app.t", 21).await?;
    let run = async |statement| connect().await?.run(statement, HEALS).await;
    ensure!(run("DO 1").await.is_err(), "a new client was admitted");

    for replica in replicas {
        monitor(replica, true).await?;
    }
    cluster
        .wait_until(REBUILT, "clients write again", async || {
            run("REPLACE INTO app.t VALUES (200)").await.ok()
        })
        .await?;
    cluster.end()
}
