//! Stories about nodes that are built anew.

use crate::tails::written;
use crate::{HEALS, Story};
use anyhow::{Context, Result, bail, ensure};
use std::process::{Output, Stdio};
use std::time::{Duration, Instant};
use xenon_api::{JobState, JobStatus, NodeState, RebuildOptions, Reply, Request};
use xenon_election::Rejoin;
use xenon_testkit::Flavor;

/// Says so where agents do not stand still for a test.
pub fn never_pauses() -> bool {
    if !cfg!(debug_assertions) {
        xenon_skip::unsupported("pausing an agent needs a build with debug assertions");
    }
    !cfg!(debug_assertions)
}

/// A statement by hand.
const STATEMENT: Duration = Duration::from_secs(10);
/// A rebuild of a story's little data takes no longer than this, on a busy machine too.
pub const REBUILT: Duration = Duration::from_secs(90);

impl Story {
    /// Asks the leader, as `xenoncli` does: again, while the answer is "not right now".
    ///
    /// # Errors
    /// It refuses; with the logs.
    pub async fn ask_leader(&self, request: Request) -> Result<()> {
        let leader = self.cluster.wait_for_leader(HEALS).await?.value;
        let endpoint = self.cluster.node(leader)?.endpoint;
        let until = Instant::now() + HEALS;
        loop {
            match self.cluster.caller().call(&endpoint, request.clone(), Duration::from_secs(30)).await? {
                Reply::Ok(_) => return Ok(()),
                Reply::Refused(refusal) if refusal.is_transient() && Instant::now() < until => {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
                Reply::Refused(refusal) => bail!("{refusal}\n{}", self.cluster.diagnostics().await),
            }
        }
    }

    /// What becomes of a node that cannot come back as it is.
    ///
    /// # Errors
    /// The leader refuses.
    pub async fn rejoin(&self, rejoin: Rejoin) -> Result<()> {
        self.ask_leader(Request::SetRejoin { rejoin }).await
    }

    /// Runs `xenoncli` on a node's host to its end.
    ///
    /// # Errors
    /// It does not run.
    pub async fn xenoncli(&self, node: usize, words: &[&str]) -> Result<Output> {
        let mut command = tokio::process::Command::new(&self.cluster.bins().xenoncli);
        command.arg("-c").arg(self.cluster.node(node)?.config()).args(words).stdin(Stdio::null());
        let output = tokio::time::timeout(REBUILT, command.kill_on_drop(true).output()).await??;
        println!(
            "xenoncli {}: {}\n{}{}",
            words.join(" "),
            output.status,
            String::from_utf8_lossy(&output.stderr),
            String::from_utf8_lossy(&output.stdout)
        );
        Ok(output)
    }

    /// Somebody writes to a replica: it is INVALID then.
    ///
    /// # Errors
    /// It is not within the bound; with the logs.
    pub async fn make_invalid(&self, node: usize) -> Result<()> {
        // A careless operator's table. The server stays closed to clients: MariaDB's one lock lets an administrator through.
        let statements = match self.cluster.base().flavor {
            Flavor::MySql => {
                "SET GLOBAL super_read_only = 0; CREATE TABLE app.by_hand (id INT); SET GLOBAL super_read_only = 1"
            }
            Flavor::MariaDb => "CREATE TABLE app.by_hand (id INT)",
        };
        self.write_on_replica(node, statements).await?;
        self.cluster
            .wait_until(HEALS, "the node is INVALID", async || {
                let status = self.cluster.status(node).await.ok()?;
                (status.state == NodeState::Invalid).then_some(())
            })
            .await
            .map(drop)
    }

    /// Gives the cluster more data, about 64 KB for each of 2^`doublings` rows, and waits until all have it: a copy that lasts long
    /// enough for something to happen to it.
    ///
    /// # Errors
    /// A statement fails, or not all have it within the bound; with the logs.
    pub async fn fill(&self, leader: usize, doublings: u32) -> Result<()> {
        let mut sql = self.cluster.admin(leader).await?;
        sql.run("CREATE TABLE app.big (id INT PRIMARY KEY, b MEDIUMBLOB)", STATEMENT).await?;
        sql.run("INSERT INTO app.big VALUES (0, REPEAT('x', 64000))", STATEMENT).await?;
        for _ in 0..doublings {
            let double = "INSERT INTO app.big SELECT id + total, b FROM app.big, (SELECT COUNT(*) AS total FROM app.big) AS counted";
            sql.run(double, HEALS).await?;
        }
        self.all_have(leader).await
    }

    /// As many tables more, each as large as what [`Story::fill`] has made: data that one transaction could not hold.
    ///
    /// # Errors
    /// As there.
    pub async fn fill_more(&self, leader: usize, tables: u32) -> Result<()> {
        let mut sql = self.cluster.admin(leader).await?;
        for table in 1..=tables {
            sql.run(&format!("CREATE TABLE app.big{table} LIKE app.big"), STATEMENT).await?;
            sql.run(&format!("INSERT INTO app.big{table} SELECT * FROM app.big"), HEALS).await?;
            self.all_have(leader).await?;
        }
        Ok(())
    }

    async fn all_have(&self, leader: usize) -> Result<()> {
        let reached = self.cluster.status(leader).await?.mysql.executed;
        for node in 0..self.cluster.nodes().len() {
            let caught_up = async || {
                let status = self.cluster.status(node).await.ok()?;
                status.mysql.executed.contains_set(&reached).then_some(())
            };
            self.cluster.wait_until(HEALS, "all have the data", caught_up).await?;
        }
        Ok(())
    }

    /// These nodes keep none of their binary logs but a new one: who lacks something from before cannot get it by replication.
    ///
    /// # Errors
    /// A statement fails, or a file is still there after the bound.
    pub async fn purge_binlogs(&self, nodes: &[usize]) -> Result<()> {
        for &node in nodes {
            let mut sql = self.cluster.admin(node).await?;
            sql.run("FLUSH BINARY LOGS", STATEMENT).await?;
            let (file, _) = written(&mut sql).await?;
            // A file that is still being sent to a replica is left alone, without an error.
            let until = Instant::now() + HEALS;
            loop {
                sql.run(&format!("PURGE BINARY LOGS TO '{file}'"), STATEMENT).await?;
                let files: Vec<mysql_async::Row> = sql.rows("SHOW BINARY LOGS", STATEMENT).await?;
                if files.len() == 1 {
                    break;
                }
                ensure!(Instant::now() < until, "node{} keeps {files:?}", node + 1);
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
        Ok(())
    }

    /// Waits until the job of a node is as wanted, and gives it.
    ///
    /// # Errors
    /// It is not within the bound; with the logs.
    pub async fn job(
        &self,
        node: usize,
        what: &str,
        bound: Duration,
        wanted: impl Fn(&JobStatus) -> bool,
    ) -> Result<JobStatus> {
        let found = async || self.cluster.status(node).await.ok()?.job.filter(|job| wanted(job));
        let job = self.cluster.wait_until(bound, what, found).await?.value;
        println!("{what}: {} {} {}% {}", job.state.word(), job.phase, job.percent, job.last_error);
        Ok(job)
    }

    /// Waits until the rebuild of a node has ended well.
    ///
    /// # Errors
    /// It has not within the bound, or was given up; with the logs.
    pub async fn rebuilt(&self, node: usize, bound: Duration) -> Result<JobStatus> {
        let job = self.job(node, "the rebuild has ended", bound, |job| !job.is_active()).await?;
        if job.state != JobState::Done {
            bail!("the rebuild of node{}: {job:#?}\n{}", node + 1, self.cluster.diagnostics().await);
        }
        Ok(job)
    }

    /// Begins a rebuild as an operator does; slow enough that something can strike in the middle when that is wanted.
    ///
    /// # Errors
    /// It is refused.
    pub async fn begin_rebuild(&self, node: usize, throttle_mib_s: Option<u32>) -> Result<()> {
        let request = Request::Rebuild(RebuildOptions { throttle_mib_s, ..RebuildOptions::default() });
        let endpoint = self.cluster.node(node)?.endpoint;
        match self.cluster.caller().call(&endpoint, request, Duration::from_secs(30)).await? {
            Reply::Ok(_) => Ok(()),
            Reply::Refused(refusal) => bail!("{refusal}"),
        }
    }

    /// Waits until a node's rebuild stands still where [`Story::pause_at`] wants it.
    ///
    /// # Errors
    /// It does not within the bound; with the logs.
    pub async fn stands_at(&self, node: usize, phase: &str) -> Result<JobStatus> {
        let stands = |job: &JobStatus| {
            job.phase.word() == phase && job.lines.last().is_some_and(|line| line.contains("a test makes"))
        };
        self.job(node, &format!("it stands at {phase}"), REBUILT, stands).await
    }

    /// Makes a node's rebuild stand still at these phases (builds with debug assertions only).
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn pause_at(&self, node: usize, phases: &str) -> Result<()> {
        let file = self.cluster.node(node)?.meta().join("rebuild.pause-at");
        std::fs::write(&file, phases).with_context(|| file.display().to_string())
    }
}
