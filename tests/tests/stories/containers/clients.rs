//! Clients of the client ports. They may lose their connection between transactions, but no transaction may fail.

use anyhow::{Context, Result};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use xenon_testkit::{Account, LocalCluster, Node};
use xenon_tests::HEALS;

/// The application's work within a transaction, so that one is open nearly all the time.
const THINK_TIME: Duration = Duration::from_millis(40);

/// The acknowledged rows, in the order of their commits.
type Commits = watch::Sender<Vec<(u64, Instant)>>;

pub(super) struct Clients {
    commits: Commits,
    stop: watch::Sender<bool>,
    tasks: JoinSet<Result<()>>,
}

impl Clients {
    /// Starts one client per node.
    pub(super) async fn start(cluster: &LocalCluster, primary: usize) -> Result<Clients> {
        cluster.admin(primary).await?.run("CREATE TABLE app.orders (id BIGINT PRIMARY KEY)", HEALS).await?;
        let (commits, stop, mut tasks) = (Commits::default(), watch::Sender::new(false), JoinSet::new());
        for (node, number) in cluster.nodes().into_iter().zip(1..) {
            tasks.spawn(run(
                node,
                cluster.accounts().app,
                number * 1_000_000,
                commits.clone(),
                stop.subscribe(),
            ));
        }
        Ok(Clients { commits, stop, tasks })
    }

    pub(super) async fn wait_for_commits(&self, cluster: &LocalCluster) -> Result<()> {
        let wanted = self.commits.borrow().len() + 10;
        let reached = async || (self.commits.borrow().len() >= wanted).then_some(());
        cluster.wait_until(HEALS, "the clients commit", reached).await.map(drop)
    }

    pub(super) fn longest_pause(&self) -> Duration {
        self.commits.borrow().windows(2).map(|pair| pair[1].1 - pair[0].1).max().unwrap_or_default()
    }

    /// Returns the sorted IDs of the acknowledged rows, or the error of a failed transaction.
    pub(super) async fn finish(self) -> Result<Vec<u64>> {
        self.stop.send_replace(true);
        self.tasks.join_all().await.into_iter().collect::<Result<()>>()?;
        let mut ids: Vec<_> = self.commits.borrow().iter().map(|(id, _)| *id).collect();
        ids.sort_unstable();
        Ok(ids)
    }
}

async fn run(
    node: Node,
    account: Account,
    first_id: u64,
    commits: Commits,
    stop: watch::Receiver<bool>,
) -> Result<()> {
    let mut session: Option<Conn> = None;
    for id in (first_id..).take_while(|_| !*stop.borrow()) {
        session = match session {
            Some(mut conn) => execute(&mut conn, "BEGIN").await.ok().map(|()| conn),
            None => begin(&node, &account).await.ok(),
        };
        sleep(THINK_TIME).await;
        if let Some(conn) = &mut session {
            insert_and_commit(conn, id.try_into()?)
                .await
                .with_context(|| format!("at the port of {}", node.name))?;
            commits.send_modify(|commits| commits.push((id, Instant::now())));
        }
    }
    Ok(())
}

/// Connects to a node's client port and begins a transaction.
pub(super) async fn begin(node: &Node, account: &Account) -> Result<Conn> {
    let address = node.clients();
    let (host, port) = address.rsplit_once(':').context("host and port")?;
    let options = OptsBuilder::default().ip_or_hostname(host).tcp_port(port.parse()?).prefer_socket(false);
    let mut conn =
        timeout(HEALS, Conn::new(options.user(Some(&account.user)).pass(Some(&account.password)))).await??;
    execute(&mut conn, "BEGIN").await?;
    Ok(conn)
}

pub(super) async fn insert_and_commit(conn: &mut Conn, id: i64) -> Result<()> {
    execute(conn, &format!("INSERT INTO app.orders VALUES ({id})")).await?;
    execute(conn, "COMMIT").await
}

pub(super) async fn execute(conn: &mut Conn, sql: &str) -> Result<()> {
    timeout(HEALS, conn.query_drop(sql)).await?.with_context(|| sql.to_owned())
}
