//! Transactions across crashes of real clusters. The router's own tests have the cases that need only one server.

use crate::encrypted_logs::{encrypted_mariadb_with, encrypted_mysql};
use anyhow::{Context, Result, bail, ensure};
use futures_util::future::try_join_all;
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use std::cell::Cell;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use xenon_api::{RebuildOptions, Request, TransactionCounts};
use xenon_testkit::{Direction, Fault, FaultTarget, Flavor, LocalCluster, Options, Reach, Signal};
use xenon_tests::client_port::{connect, run, value};
use xenon_tests::sites::{nodes_of, with_sites};
use xenon_tests::{
    COMES_UP, HEALS, REBUILT, Story, configure, create_on_hosts, options_of, wait_for_report,
    wait_for_success, with_slow_elections, xenoncli,
};

/// The ledger's key is generated, so that a second execution shows.
pub(crate) const TABLES: &str = "CREATE TABLE app.ledger (id SERIAL PRIMARY KEY, client INT);
    CREATE TABLE app.counters (client INT PRIMARY KEY, n INT);
    INSERT INTO app.counters VALUES (0, 0), (1, 0), (2, 0), (3, 0), (4, 0), (5, 0), (6, 0), (7, 0)";
const INCREMENT: &str = "UPDATE counters SET n = n + 1 WHERE client = ";
const WAITING: &str =
    "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for semi-sync%'";

/// A port waits longer than any test does, so a closed connection is a decision and no timeout.
pub(crate) fn with_ports(mut options: Options) -> Options {
    options.has_client_ports = true;
    options.agent_keys.push(("client".to_owned(), "continuity".to_owned(), "all".into()));
    options.agent_keys.push(("client".to_owned(), "wait".to_owned(), 600_000.into()));
    options
}

pub(super) async fn begin(cluster: LocalCluster) -> Result<(Story, usize)> {
    let (story, primary) = Story::quiet_on(cluster).await?;
    story.cluster.admin(primary).await?.run(TABLES, HEALS).await?;
    story.cluster.wait_for_replication(primary, HEALS).await?;
    Ok((story, primary))
}

/// The work that a client repeats. Each client has rows of its own.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Work {
    Text,
    Prepared,
    AutocommitInsert,
    /// The replay fails if another client takes the generated id.
    InsertInTransaction,
}

impl Work {
    async fn run(self, conn: &mut Conn, client: usize) -> mysql_async::Result<()> {
        let insert = format!("INSERT INTO ledger (client) VALUES ({client})");
        if self == Work::AutocommitInsert {
            return conn.query_drop(insert).await;
        }
        conn.query_drop("BEGIN").await?;
        conn.query_drop(format!("SELECT n FROM counters WHERE client = {client}")).await?;
        match self {
            Work::Text => conn.query_drop(format!("{INCREMENT}{client}")).await?,
            Work::Prepared => {
                let statement = conn.prep(format!("{INCREMENT}?")).await?;
                conn.exec_drop(&statement, (client,)).await?;
                conn.close(statement).await?;
            }
            _ => conn.query_drop(insert).await?,
        }
        conn.query_drop("COMMIT").await
    }
}

/// Works until `is_over`, and then compares the stored rows with the commits that succeeded.
async fn work(
    cluster: &LocalCluster,
    port: usize,
    client: usize,
    commits: &Cell<u64>,
    is_over: &Cell<bool>,
) -> Result<()> {
    let work = [Work::Text, Work::Prepared, Work::AutocommitInsert, Work::InsertInTransaction][client % 4];
    let mut conn = connect(cluster, &cluster.node(port)?.clients(), false).await?;
    while !is_over.get() {
        let Ok(result) = timeout(HEALS, work.run(&mut conn, client)).await else {
            bail!("client {client}, {work:?}: no answer\n{}", cluster.diagnostics().await);
        };
        match result {
            Ok(()) => commits.set(commits.get() + 1),
            Err(mysql_async::Error::Server(error))
                if error.code == 1213 && work == Work::InsertInTransaction => {}
            Err(error) => return Err(error).with_context(|| format!("client {client}, {work:?}")),
        }
    }
    let sql = format!(
        "SELECT n + (SELECT COUNT(*) FROM ledger WHERE client = {client}) FROM counters WHERE client = {client}"
    );
    let stored: u64 = value(&mut conn, &sql).await?;
    ensure!(stored == commits.get(), "client {client}, {work:?}: {} commits stored {stored}", commits.get());
    Ok(())
}

/// Kills each of these targets on the primary under load. The clients use the last node, whose host is never lost.
async fn crash_under_load(cluster: LocalCluster, targets: &[FaultTarget]) -> Result<()> {
    let port = cluster.nodes().len() - 1;
    configure(&cluster, "raft.priority", |node, _| u8::from(node != port || port == 1).into())?;
    let (story, _) = begin(cluster).await?;
    let cluster = &story.cluster;
    let (commits, is_over) = (<[Cell<u64>; 8]>::default(), Cell::new(false));
    let clients =
        commits.iter().enumerate().map(|(client, commits)| work(cluster, port, client, commits, &is_over));
    let all_commit = async || {
        let before = commits.clone();
        let have_committed = async || {
            commits.iter().zip(&before).all(|(now, before)| now.get() > before.get() + 5).then_some(())
        };
        cluster.wait_until(HEALS, "every client commits", have_committed).await.map(drop)
    };
    let crashes = async {
        for target in targets {
            // The last node leads if it was the most recent one, and does not hand over to nodes that have just crashed.
            let may_be_lost = async || {
                let primary = cluster.followed_by(port).await?;
                // S3: a node that was just rewound or rebuilt cannot replace a lost host in an election.
                for status in cluster.statuses().await {
                    status.filter(|status| status.possible_loss.is_none())?;
                }
                let is_needed = primary == port && *target == FaultTarget::Both;
                if is_needed {
                    story.hand_over(port, 0).await.ok()?;
                }
                (!is_needed).then_some(primary)
            };
            let primary = cluster.wait_until(HEALS, "all replicas follow", may_be_lost).await?.value;
            all_commit().await?;
            let fault = cluster.strike(Fault::Kill(primary, *target)).await?;
            all_commit().await?;
            cluster.heal(fault).await?;
        }
        is_over.set(true);
        anyhow::Ok(())
    };
    tokio::try_join!(try_join_all(clients), crashes)?;
    story.cluster.wait_all_following(port, HEALS).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_notice_no_crash_on_mariadb() -> Result<()> {
    let cluster = LocalCluster::create(with_ports(options_of(Flavor::MariaDb, 3)?))?;
    crash_under_load(cluster, &[FaultTarget::Mysqld, FaultTarget::Both]).await
}

const MANY: [FaultTarget; 6] = [
    FaultTarget::Mysqld,
    FaultTarget::Both,
    FaultTarget::Mysqld,
    FaultTarget::Both,
    FaultTarget::Mysqld,
    FaultTarget::Mysqld,
];

#[tokio::test(flavor = "multi_thread")]
async fn nightly_clients_notice_no_crash_on_mysql_with_encrypted_and_compressed_logs() -> Result<()> {
    let mut options = with_ports(options_of(Flavor::MySql, 3)?);
    options.server_lines.push("binlog-transaction-compression=ON".to_owned());
    let Some((cluster, _programs)) = encrypted_mysql(options)? else { return Ok(()) };
    crash_under_load(cluster, &MANY).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_clients_notice_no_crash_on_mariadb_with_encrypted_logs() -> Result<()> {
    let (cluster, _key) = encrypted_mariadb_with(with_ports(options_of(Flavor::MariaDb, 3)?))?;
    crash_under_load(cluster, &MANY).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_clients_notice_no_crash_in_a_pair() -> Result<()> {
    for flavor in [Flavor::MySql, Flavor::MariaDb] {
        let cluster = LocalCluster::create(with_ports(options_of(flavor, 2)?))?;
        crash_under_load(cluster, &[FaultTarget::Mysqld; 3]).await?;
    }
    Ok(())
}

/// A transaction that increments a counter, and whose COMMIT the test holds up.
pub(crate) struct Held(JoinHandle<Result<()>>);

impl Held {
    pub(crate) async fn open(cluster: &LocalCluster, port: usize) -> Result<Conn> {
        let mut conn = connect(cluster, &cluster.node(port)?.clients(), false).await?;
        run(&mut conn, "BEGIN").await?;
        run(&mut conn, &format!("{INCREMENT}0")).await?;
        Ok(conn)
    }

    /// Returns once the commit is in the primary's log, and waits for a replica.
    pub(crate) async fn commit(cluster: &LocalCluster, primary: usize, mut conn: Conn) -> Result<Held> {
        let mut admin = cluster.admin(primary).await?;
        let task = tokio::spawn(async move { Ok(conn.query_drop("COMMIT").await?) });
        let waits = async || admin.row::<u8>(WAITING, HEALS).await.ok().filter(|count| *count > 0);
        cluster.wait_until(HEALS, "the commit waits", waits).await?;
        Ok(Held(task))
    }

    pub(crate) fn is_answered(&self) -> bool {
        self.0.is_finished()
    }

    pub(super) async fn result(self) -> Result<Result<()>> {
        Ok(timeout(REBUILT, self.0).await.context("the COMMIT has no answer")??)
    }

    pub(super) async fn wait_for_ok(self) -> Result<()> {
        self.result().await?
    }

    /// Checks that the COMMIT succeeds, and that the counter then has this value. Returns the primary.
    pub(crate) async fn succeeds(self, cluster: &LocalCluster, count: u32) -> Result<usize> {
        self.wait_for_ok().await?;
        let primary = cluster.wait_all_following(cluster.nodes().len() - 1, HEALS).await?.value;
        let stored: u32 =
            cluster.admin(primary).await?.row("SELECT n FROM app.counters WHERE client = 0", HEALS).await?;
        ensure!(stored == count, "{count} commits stored {stored}");
        Ok(primary)
    }

    async fn loses_connection(self) -> Result<()> {
        let error = self.result().await?.err().context("the COMMIT has succeeded")?;
        ensure!(matches!(error.downcast_ref(), Some(mysql_async::Error::Io(_))), "{error:#}");
        Ok(())
    }
}

/// Cuts the primary off. The commit reaches the replicas' relay logs if only the packets to the primary are lost.
async fn commit_in_a_partition(story: &Story, primary: usize, direction: Direction) -> Result<Held> {
    let cluster = &story.cluster;
    let conn = Held::open(cluster, primary).await?;
    let cut = story.strike(Fault::Cut(primary, direction, Reach::Nodes)).await?;
    let held = Held::commit(cluster, primary, conn).await?;
    cluster.mysqld(primary)?.signal(Signal::KILL)?;
    let is_replaced = async || cluster.followed_by(1).await.filter(|next| *next != primary);
    cluster.wait_until(HEALS, "the others have a primary", is_replaced).await?;
    cluster.heal(cut).await?;
    Ok(held)
}

fn partitions(flavor: Flavor) -> Result<()> {
    create_on_hosts(with_slow_elections(with_ports(options_of(flavor, 3)?)), async |cluster| {
        let (story, mut primary) = begin(cluster).await?;
        let cluster = &story.cluster;
        let answered = TransactionCounts { answered: 1, ..TransactionCounts::default() };
        let replayed = TransactionCounts { replayed: 1, ..TransactionCounts::default() };
        for (count, direction, counts) in [(1, Direction::Incoming, answered), (2, Direction::Both, replayed)]
        {
            primary =
                commit_in_a_partition(&story, primary, direction).await?.succeeds(cluster, count).await?;
            wait_for_report(cluster, primary, |report| report.client_transactions == Some(counts)).await?;
        }
        story.run_on(primary, "CREATE TABLE app.notes (id CHAR(36) PRIMARY KEY, note TEXT)").await?;
        cluster.wait_until_settled(HEALS).await?;
        super::quarantine::repeats_only_what_a_client_has_lost(&story, primary, 2).await?;
        story.cluster.end()
    })
}

#[test]
fn commit_in_a_relay_log_is_confirmed_and_a_lost_one_is_replayed_on_mysql() -> Result<()> {
    partitions(Flavor::MySql)
}

#[test]
fn nightly_commit_in_a_relay_log_is_confirmed_and_a_lost_one_is_replayed_on_mariadb() -> Result<()> {
    partitions(Flavor::MariaDb)
}

/// Holds a commit of a pair behind its stopped replica, which is then killed before it reads the transaction.
async fn commit_only_on(story: &Story, primary: usize, port: usize, lost: FaultTarget) -> Result<Held> {
    let cluster = &story.cluster;
    let conn = Held::open(cluster, port).await?;
    let replica = cluster.mysqld(1 - primary)?;
    replica.signal(Signal::STOP)?;
    let held = Held::commit(cluster, primary, conn).await?;
    story.strike(Fault::Kill(primary, lost)).await?;
    replica.signal(Signal::KILL)?;
    Ok(held)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_commit_of_a_dead_primary_is_confirmed_unless_an_operator_gives_it_up() -> Result<()> {
    for flavor in [Flavor::MySql, Flavor::MariaDb] {
        let (story, primary) = begin(LocalCluster::create(with_ports(options_of(flavor, 2)?))?).await?;
        let cluster = &story.cluster;
        let demand = async |node: usize, request| {
            cluster.caller().demand(&cluster.node(node)?.endpoint, request, HEALS).await
        };

        // The replica fetches the commit from the dead server's files.
        demand(primary, Request::Monitor { on: false }).await?;
        let held = commit_only_on(&story, primary, primary, FaultTarget::Mysqld).await?;
        wait_for_report(cluster, 1 - primary, |report| !report.rescued.is_empty()).await?;
        demand(primary, Request::Monitor { on: true }).await?;
        demand(primary, Request::MysqlStart).await?;
        let primary = held.succeeds(cluster, 1).await?;

        // The replica stays down, so the old primary is elected again.
        demand(1 - primary, Request::Monitor { on: false }).await?;
        let held = commit_only_on(&story, primary, primary, FaultTarget::Mysqld).await?;
        cluster
            .wait_until(HEALS, "the COMMIT is answered", async || held.is_answered().then_some(()))
            .await?;
        demand(1 - primary, Request::Monitor { on: true }).await?;
        demand(1 - primary, Request::MysqlStart).await?;
        let primary = held.succeeds(cluster, 2).await?;

        let held = commit_only_on(&story, primary, 1 - primary, FaultTarget::Both).await?;
        let survivor = cluster.node(1 - primary)?.endpoint;
        let repairs = async || xenoncli(cluster, 1 - primary, &["repair", "--confirm", &survivor]).ok();
        story
            .wait_for_status(1 - primary, "no leader is heard", |status| {
                status.leader.is_none() && status.mysql.alive
            })
            .await?;
        cluster.wait_until(HEALS, "the survivor is chosen", repairs).await?;
        held.loses_connection().await?;
        story.cluster.end()?;
    }
    Ok(())
}

#[test]
fn nightly_suspended_port_gets_an_answer_only_from_a_whole_log_on_mysql() -> Result<()> {
    suspend_port(Flavor::MySql)
}

#[test]
fn nightly_suspended_port_gets_an_answer_only_from_a_whole_log_on_mariadb() -> Result<()> {
    suspend_port(Flavor::MariaDb)
}

fn suspend_port(flavor: Flavor) -> Result<()> {
    create_on_hosts(with_slow_elections(with_ports(options_of(flavor, 3)?)), async |cluster| {
        let (story, mut primary) = begin(cluster).await?;
        let cluster = &story.cluster;
        for is_rebuilt in [false, true] {
            let conn = Held::open(cluster, primary).await?;
            let cut = story.strike(Fault::Cut(primary, Direction::Incoming, Reach::Nodes)).await?;
            let held = Held::commit(cluster, primary, conn).await?;
            let suspension = story.strike(Fault::Stop(primary, FaultTarget::Agent)).await?;
            cluster.mysqld(primary)?.signal(Signal::KILL)?;
            let led = async || cluster.followed_by(1).await.filter(|next| *next != primary);
            let next = cluster.wait_until(HEALS, "the others have a primary", led).await?.value;
            cluster.heal(cut).await?;
            let last = 3 - primary - next;
            if is_rebuilt {
                story
                    .request_rebuild(last, RebuildOptions { force: true, ..RebuildOptions::default() })
                    .await?;
                story.rebuilt(last, REBUILT).await?;
            } else {
                // The commit ends up in an earlier file, behind a minute of writes.
                let mut admin = cluster.admin(next).await?;
                for _ in 0..60 {
                    admin.run("INSERT INTO app.ledger (client) SELECT SLEEP(1)", HEALS).await?;
                }
                admin.run("FLUSH LOCAL BINARY LOGS", HEALS).await?;
            }
            // A second change of the primary precedes the question.
            story.hand_over(next, last).await?;
            let leads = async || cluster.followed_by(1).await.filter(|leader| *leader == last);
            cluster.wait_until(HEALS, "the last node leads", leads).await?;
            cluster.heal(suspension).await?;
            if is_rebuilt {
                held.loses_connection().await?;
            } else {
                primary = held.succeeds(cluster, 1).await?;
            }
        }
        story.cluster.end()
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_commit_has_no_answer_in_the_same_term() -> Result<()> {
    for flavor in [Flavor::MySql, Flavor::MariaDb] {
        let mut options = with_ports(options_of(flavor, 3)?);
        options.agent_keys.push(("client".to_owned(), "wait".to_owned(), 15_000.into()));
        let (story, primary) = begin(LocalCluster::create(options)?).await?;
        let cluster = &story.cluster;
        xenoncli(cluster, primary, &["cluster", "pause"])?;
        for is_crash in [false, true] {
            let mut conn = Held::open(cluster, (primary + 1) % 3).await?;
            let mut admin = cluster.admin(primary).await?;
            admin.run("FLUSH LOCAL TABLES WITH READ LOCK", HEALS).await?;
            let held = Held(tokio::spawn(async move { Ok(conn.query_drop("COMMIT").await?) }));
            let thread =
                "SELECT id FROM information_schema.PROCESSLIST WHERE info LIKE '%COMMIT' AND user = 'app'";
            let waits = async || admin.row::<u64>(thread, HEALS).await.ok();
            let thread = cluster.wait_until(HEALS, "the commit waits", waits).await?.value;
            if is_crash {
                cluster.mysqld(primary)?.signal(Signal::KILL)?;
            } else {
                admin.run(&format!("KILL {thread}"), HEALS).await?;
            }
            held.loses_connection().await?;
        }
        story.cluster.end()?;
    }
    Ok(())
}

/// The lost site may have shown the commit to clients, so the promoted one must not replay it.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_commit_has_no_answer_after_a_site_promotion() -> Result<()> {
    for flavor in [Flavor::MySql, Flavor::MariaDb] {
        let cluster = LocalCluster::create(with_sites(with_ports(options_of(flavor, 3)?)))?;
        cluster.serve(2 * COMES_UP).await?;
        let primary = cluster.wait_for_standby_site(HEALS).await?.value;
        let mut admin = cluster.admin(primary).await?;
        admin.run(TABLES, HEALS).await?;
        let standby = nodes_of(1).start;
        let conn = Held::open(&cluster, standby).await?;
        for voter in nodes_of(0).filter(|node| *node != primary) {
            cluster.mysqld(voter)?.signal(Signal::STOP)?;
        }
        let held = Held::commit(&cluster, primary, conn).await?;
        nodes_of(0).try_for_each(|node| cluster.kill_node(node))?;
        let promote = async || xenoncli(&cluster, standby, &["site", "promote", "west", "--confirm", "west"]);
        wait_for_success(&cluster, HEALS, "the standby no longer hears the leader", promote).await?;
        held.loses_connection().await?;
        cluster.end()?;
    }
    Ok(())
}
