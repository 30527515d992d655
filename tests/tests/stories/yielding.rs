//! T5: the primary crashes while both replicas are inside one long statement, and leads again after its restart.

use crate::client_port::continuity::{Held, TABLES, with_ports};
use anyhow::{Context, Result, ensure};
use std::time::Instant;
use xenon_api::Request;
use xenon_testkit::{Direction, Fault, FaultTarget, Flavor, LocalCluster, Options, Reach, Signal};
use xenon_tests::{HEALS, Story, create_on_hosts, http, options_of, strike, with_slow_elections};

/// `app.gate()` sleeps while an otherwise unused variable is set on the server. The agent would end a lock instead.
const SCHEMA: &str = "CREATE TABLE app.keyless (n INT); INSERT INTO app.keyless VALUES (0); \
     CREATE FUNCTION app.gate() RETURNS INT DETERMINISTIC SQL SECURITY INVOKER BEGIN \
     WHILE @@global.default_week_format = 7 DO DO SLEEP(0.2); END WHILE; RETURN 1; END";
const LONG_UPDATE: &str = "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ; \
     SET SESSION binlog_format = STATEMENT; UPDATE app.keyless SET n = n + app.gate()";

struct Backlogged {
    story: Story,
    primary: usize,
    replicas: [usize; 2],
}

fn options(flavor: Flavor) -> Result<Options> {
    let mut options = options_of(flavor, 3)?;
    options.server_lines.push("sync-relay-log=1".to_owned());
    options.agent_keys.push(("server".to_owned(), "enable-apis".to_owned(), true.into()));
    Ok(options)
}

impl Backlogged {
    async fn start(flavor: Flavor) -> Result<Self> {
        Self::on(LocalCluster::create(options(flavor)?)?).await
    }

    async fn on(cluster: LocalCluster) -> Result<Self> {
        let (story, primary) = Story::quiet_on(cluster).await?;
        let replicas = [(primary + 1) % 3, (primary + 2) % 3];
        story.run_on(primary, SCHEMA).await?;
        story.insert_ids(primary, 0..10).await?;
        for replica in replicas {
            story.wait_for_count(replica, "app.t", 10).await?;
            story.run_on(replica, "SET GLOBAL default_week_format = 7").await?;
        }
        story.run_on(primary, LONG_UPDATE).await?;
        story.insert_ids(primary, 10..11).await?;
        Ok(Self { story, primary, replicas })
    }

    async fn set_monitor(&self, on: bool) -> Result<()> {
        let endpoint = self.story.cluster.node(self.primary)?.endpoint;
        self.story.cluster.caller().demand(&endpoint, Request::Monitor { on }, HEALS).await.map(drop)
    }

    /// Starts a statement that nobody acknowledges, and waits until the word `token` of it is in the binary log.
    async fn write_unacknowledged(&self, statement: &'static str, token: &str) -> Result<()> {
        let mut sql = self.story.cluster.admin(self.primary).await?;
        let index: String = sql.row("SELECT @@log_bin_index", HEALS).await?;
        let files = std::fs::read_to_string(index)?;
        let file =
            self.story.cluster.node(self.primary)?.data().join(files.lines().last().context("no binlog")?);
        tokio::spawn(async move { sql.run(statement, HEALS).await });
        let is_logged =
            async || String::from_utf8_lossy(&std::fs::read(&file).ok()?).contains(token).then_some(());
        self.story.cluster.wait_until(HEALS, statement, is_logged).await.map(drop)
    }

    /// MariaDB: leaves a commit that the replicas have received, and that a rewind rolls back on the primary.
    async fn write_received_and_uncommitted(&self) -> Result<()> {
        let cluster = &self.story.cluster;
        for replica in self.replicas {
            let mute =
                "STOP SLAVE IO_THREAD; SET GLOBAL rpl_semi_sync_slave_enabled = 0; START SLAVE IO_THREAD";
            self.story.run_on(replica, mute).await?;
        }
        self.write_unacknowledged("INSERT INTO app.notes VALUES ('received')", "received").await?;
        let logged: String =
            cluster.admin(self.primary).await?.row("SELECT @@gtid_binlog_pos", HEALS).await?;
        for replica in self.replicas {
            let mut sql = cluster.admin(replica).await?;
            let has_it = async || {
                let row: mysql_async::Row = sql.row("SHOW SLAVE STATUS", HEALS).await.ok()?;
                (row.get::<String, _>("Gtid_IO_Pos")? == logged).then_some(())
            };
            cluster.wait_until(HEALS, "the replica has received the commit", has_it).await?;
        }
        Ok(())
    }

    /// Leaves a statement with the word `orphan` in the primary's binary log only.
    async fn write_tail(&self, statement: &'static str) -> Result<()> {
        for replica in self.replicas {
            self.story.run_on(replica, "STOP REPLICA IO_THREAD").await?;
        }
        self.write_unacknowledged(statement, "orphan").await
    }

    /// Runs `last_writes` while the agents are suspended, and kills the primary for now. Returns the elected replica.
    async fn crash_after(&self, last_writes: impl Future<Output = Result<()>>) -> Result<usize> {
        let cluster = &self.story.cluster;
        self.set_monitor(false).await?;
        let mut suspended = Vec::new();
        for node in [self.primary].into_iter().chain(self.replicas) {
            suspended.push(cluster.strike(Fault::Stop(node, FaultTarget::Agent)).await?);
        }
        last_writes.await?;
        strike(cluster.mysqld(self.primary)?, Signal::KILL)?;
        for agent in suspended.into_iter().rev() {
            cluster.heal(agent).await?;
        }
        self.wait_for_applying_leader().await
    }

    async fn wait_for_applying_leader(&self) -> Result<usize> {
        let cluster = &self.story.cluster;
        let applying = async || {
            let progress = cluster.statuses().await.into_iter().map(|status| status?.promotion);
            progress
                .enumerate()
                .find_map(|(node, it)| it?.tables.contains(&"app.keyless".to_owned()).then_some(node))
        };
        Ok(cluster.wait_until(HEALS, "a leader reports the table that it applies", applying).await?.value)
    }

    /// Restarts the old primary, which must commit this id while the replicas are still in their statement.
    async fn restart_and_commit(&self, id: u64) -> Result<()> {
        let (cluster, restarted) = (&self.story.cluster, Instant::now());
        self.set_monitor(true).await?;
        let is_back = async || cluster.status(self.primary).await.ok().filter(|it| it.mysql.alive);
        cluster.wait_until(HEALS, "the old primary answers", is_back).await?;
        let answered = restarted.elapsed();
        let is_open = async || cluster.status(self.primary).await.ok().filter(|it| it.takes_writes());
        cluster.wait_until(HEALS, "the old primary takes writes", is_open).await?;
        self.story.insert_ids(self.primary, id..id + 1).await?;
        println!("mysqld answered after {answered:.1?}, and committed after {:.1?}", restarted.elapsed());
        for replica in self.replicas {
            let receives =
                async || cluster.status(replica).await.ok()?.mysql.replication.filter(|it| it.io_running);
            cluster.wait_until(HEALS, "the replica receives again", receives).await?;
            self.story.wait_for_count(replica, "app.keyless WHERE n = 0", 1).await?;
        }
        Ok(())
    }

    async fn expect_progress(&self, leader: usize) -> Result<()> {
        let cluster = &self.story.cluster;
        self.story.wait_for_output(leader, &["status"], "now in app.keyless").await?;
        let other = 3 - leader - self.primary;
        let name = self.story.cluster.node(other)?.endpoint;
        self.story.wait_for_output(other, &["switchover", &name, "--force"], "still applying, too").await?;
        let node = cluster.node(leader)?;
        let has_metric = async || {
            let page = http::ask(&node, None, "GET", "/metrics", "", HEALS).await.ok()?;
            page.text.contains("xenon_promotion_table_info{table=\"app.keyless\"} 1").then_some(())
        };
        cluster.wait_until(HEALS, "the metrics name the table", has_metric).await.map(drop)
    }

    async fn expect_keyless_table_warning(&self) -> Result<()> {
        let tables = "CREATE TABLE app.heap (n INT, UNIQUE (n)); CREATE TABLE app.keyed (n INT NOT NULL, UNIQUE (n)); \
             INSERT INTO app.heap SELECT ((a.id * 20 + b.id) * 20 + c.id) * 20 + d.id FROM app.t a, app.t b, app.t c, app.t d; \
             INSERT INTO app.keyed SELECT n FROM app.heap; ANALYZE LOCAL TABLE app.heap, app.keyed";
        self.story.run_on(self.primary, tables).await?;
        let text = self.story.doctor_warning(self.primary, "primary-keys", HEALS).await?;
        ensure!(text.contains("app.heap") && !text.contains("app.key"), "{text}");
        Ok(())
    }
}

async fn old_primary_leads_again(flavor: Flavor) -> Result<()> {
    let it = Backlogged::start(flavor).await?;
    let story = &it.story;
    story.run_on(it.primary, "CREATE TABLE app.notes (note VARCHAR(20) PRIMARY KEY)").await?;

    let leader = it.crash_after(async { Ok(()) }).await?;
    it.expect_progress(leader).await?;
    it.restart_and_commit(11).await?;

    let is_mariadb = flavor == Flavor::MariaDb;
    let tail_to_rewind = async {
        if is_mariadb {
            it.write_received_and_uncommitted().await?;
        }
        it.write_tail("INSERT INTO app.notes VALUES ('orphan')").await
    };
    it.crash_after(tail_to_rewind).await?;
    it.restart_and_commit(12).await?;

    // Crash recovery cannot undo this tail, so it becomes part of the cluster's history. A MyISAM table would keep the
    // crashed server from leading (S5); a MERGE table has no rows of its own.
    it.crash_after(it.write_tail("CREATE TABLE app.orphan (id INT PRIMARY KEY) ENGINE = MRG_MyISAM")).await?;
    it.restart_and_commit(13).await?;

    let notes = story.cluster.admin(it.primary).await?.row("SELECT COUNT(*) FROM app.notes", HEALS).await?;
    for node in 0..3 {
        story.run_on(node, "SET GLOBAL default_week_format = 0").await?;
        story.wait_for_count(node, "app.t", 14).await?;
        story.wait_for_count(node, "app.keyless WHERE n = 1", 1).await?;
        story.wait_for_count(node, "app.notes", notes).await?;
        story.wait_for_count(node, "app.notes WHERE note = 'received'", u64::from(is_mariadb)).await?;
        story.wait_for_count(node, "app.orphan", 0).await?;
    }
    it.expect_keyless_table_warning().await?;
    if !is_mariadb {
        story.doctor_warning(it.primary, "row-event-size", HEALS).await?;
    }
    story.cluster.wait_all_following(2, HEALS).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_old_primary_leads_again_on_mysql() -> Result<()> {
    old_primary_leads_again(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_old_primary_leads_again_on_mariadb() -> Result<()> {
    old_primary_leads_again(Flavor::MariaDb).await
}

/// L9.3: the leader that yields lacks the commit, and must not call it lost.
fn commit_in_doubt_across_a_yield(flavor: Flavor) -> Result<()> {
    create_on_hosts(with_slow_elections(with_ports(options(flavor)?)), async |cluster| {
        let it = Backlogged::on(cluster).await?;
        let (story, cluster) = (&it.story, &it.story.cluster);
        story.run_on(it.primary, TABLES).await?;
        // The commit is in the relay logs, then in a tail that is rewound, and then in one that joins the history.
        let cases =
            [(1, Direction::Incoming, false), (2, Direction::Both, false), (3, Direction::Both, true)];
        for (count, direction, keeps_tail) in cases {
            it.set_monitor(false).await?;
            let conn = Held::open(cluster, it.primary).await?;
            let cut = story.strike(Fault::Cut(it.primary, direction, Reach::Nodes)).await?;
            let held = Held::commit(cluster, it.primary, conn).await?;
            if keeps_tail {
                let statement = "CREATE TABLE app.orphan (id INT PRIMARY KEY) ENGINE = MRG_MyISAM";
                it.write_unacknowledged(statement, "orphan").await?;
            }
            strike(cluster.mysqld(it.primary)?, Signal::KILL)?;
            let leader = it.wait_for_applying_leader().await?;
            cluster.heal(cut).await?;
            story.wait_for_output(it.primary, &["status"], "now in app.keyless").await?;
            ensure!(!held.is_answered(), "node {leader} has answered before its marker");
            it.restart_and_commit(10 + u64::from(count)).await?;
            ensure!(held.succeeds(cluster, count).await? == it.primary);
        }
        it.story.cluster.end()
    })
}

#[test]
fn nightly_commit_in_doubt_takes_effect_once_across_a_yield_on_mysql() -> Result<()> {
    commit_in_doubt_across_a_yield(Flavor::MySql)
}

#[test]
fn nightly_commit_in_doubt_takes_effect_once_across_a_yield_on_mariadb() -> Result<()> {
    commit_in_doubt_across_a_yield(Flavor::MariaDb)
}
