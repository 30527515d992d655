//! A cluster with client ports and an account for the applications, and the disruptions that they must survive.

use anyhow::{Context, Result, ensure};
use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::timeout;
use xenon_testkit::{Account, Fault, FaultTarget, Flavor, LocalCluster, Node, Sql};
use xenon_tests::{COMES_UP, HEALS, Story, options_of};

pub(super) const SWITCHOVERS: usize = 20;
pub(super) const NODES: usize = 3;
/// Long enough for a web request on a busy machine.
pub(super) const LONG_DRAIN: Duration = Duration::from_secs(4);
const USER: &str = "applications";

pub(super) struct Stage {
    pub(super) story: Story,
    primary: Cell<usize>,
    scratch: TempDir,
}

impl Stage {
    pub(super) async fn begin(flavor: Flavor, drain: Duration) -> Result<Self> {
        let (story, primary) = Story::begin_with(options(flavor, drain)?, COMES_UP).await?;
        Self::of(story, primary).await
    }

    /// Begins without the story's inserting client.
    pub(super) async fn idle(flavor: Flavor) -> Result<Self> {
        let (story, primary) = Story::quiet_on(LocalCluster::create(options(flavor, LONG_DRAIN)?)?).await?;
        Self::of(story, primary).await
    }

    async fn of(story: Story, primary: usize) -> Result<Self> {
        let stage = Self { story, primary: Cell::new(primary), scratch: tempfile::tempdir()? };
        // The account does not get ALL on every schema, because that would let it write to a MariaDB replica.
        let may_skip_binlog = match stage.story.cluster.base().flavor {
            Flavor::MySql => "SESSION_VARIABLES_ADMIN",
            Flavor::MariaDb => "BINLOG ADMIN",
        };
        let password = stage.account().password;
        let create = format!(
            "CREATE USER {USER}@'127.%' IDENTIFIED BY '{password}'; GRANT ALL ON `app%`.* TO {USER}@'127.%'; \
             GRANT RELOAD, PROCESS, REPLICATION CLIENT, {may_skip_binlog} ON *.* TO {USER}@'127.%'"
        );
        stage.run(&create).await?;
        stage.story.cluster.wait_for_replication(primary, HEALS).await?;
        Ok(stage)
    }

    pub(super) fn primary(&self) -> usize {
        self.primary.get()
    }

    /// Returns a node. The index wraps around.
    pub(super) fn node(&self, index: usize) -> Result<Node> {
        self.story.cluster.node(index % NODES)
    }

    pub(super) fn account(&self) -> Account {
        Account { user: USER.to_owned(), ..self.story.cluster.accounts().app }
    }

    /// Returns a new directory, which lasts as long as the stage.
    pub(super) fn create_dir(&self, name: &str) -> Result<PathBuf> {
        let dir = self.scratch.path().join(name);
        std::fs::create_dir(&dir)?;
        Ok(dir)
    }

    /// Opens a direct connection to the primary.
    pub(super) async fn admin(&self) -> Result<Sql> {
        self.story.cluster.admin(self.primary()).await
    }

    /// Runs statements on a direct connection to the primary.
    pub(super) async fn run(&self, statements: &str) -> Result<()> {
        self.story.run_on(self.primary(), statements).await
    }

    /// Returns the command of a program in `tests/applications` that uses a node's write port.
    pub(super) fn interpreter(&self, name: &str, node: usize, schema: &str) -> Result<Command> {
        let mut command = Command::new(name);
        command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("applications"));
        command.env("DB_ADDRESS", self.node(node)?.clients()).env("DB_NAME", schema);
        command.env("DB_USER", USER).env("DB_PASSWORD", self.account().password);
        command.kill_on_drop(true);
        Ok(command)
    }

    /// Runs mydumper or myloader.
    pub(super) async fn run_tool(&self, name: &str, address: &str, arguments: &[&str]) -> Result<Output> {
        let (host, port) = address.rsplit_once(':').context("host and port")?;
        let mut command = Command::new(name);
        command.args(["--defaults-file", "/dev/null", "--host", host, "--port", port]);
        command.args(["--user", USER]).args(arguments);
        // Other tests search the arguments of all processes for this password.
        command.env("MYSQL_PWD", self.account().password);
        let output = command.stdin(Stdio::null()).kill_on_drop(true).output();
        Ok(timeout(HEALS, output).await.with_context(|| format!("{name} does not exit"))??)
    }

    /// Asks for a switchover to the next node.
    pub(super) async fn request_switchover(&self) -> Result<Output> {
        let target = self.node(self.primary() + 1)?.endpoint;
        self.story.xenoncli(self.primary(), &["switchover", &target, "--wait", "20", "--yes"]).await
    }

    /// Makes the next node the primary.
    pub(super) async fn switch_over(&self) -> Result<()> {
        check_success("the switchover", &self.request_switchover().await?)?;
        let cluster = &self.story.cluster;
        let target = (self.primary() + 1) % NODES;
        let leads = async || cluster.followed_by(NODES - 1).await.filter(|leader| *leader == target);
        if let Err(error) = cluster.wait_until(HEALS, "both replicas follow the target", leads).await {
            return Err(error.context(self.process_lists().await?));
        }
        self.primary.set(target);
        Ok(())
    }

    /// Describes the sessions of all servers, which show what an applier waits for.
    async fn process_lists(&self) -> Result<String> {
        let sql = "SELECT CONCAT_WS(' | ', ID, USER, COMMAND, TIME, STATE, LEFT(INFO, 80)) \
                   FROM information_schema.PROCESSLIST";
        let mut lines = Vec::new();
        for node in 0..NODES {
            lines.push(format!("sessions of {}:", self.node(node)?.name));
            lines.extend(self.story.cluster.admin(node).await?.rows::<String>(sql, HEALS).await?);
        }
        Ok(lines.join("\n"))
    }

    /// Kills the primary's server, and waits until all nodes are back.
    pub(super) async fn crash(&self) -> Result<()> {
        let struck = self.story.strike(Fault::Kill(self.primary(), FaultTarget::Mysqld)).await?;
        self.story.cluster.heal(struck).await?;
        // Until clients write again, the statuses may date from before the crash.
        self.story.wait_for_writes().await?;
        self.primary.set(self.story.cluster.wait_until_settled(HEALS).await?);
        Ok(())
    }

    /// Runs `work`, and crashes the primary while a table lock holds a statement of it that is `LIKE pattern`.
    pub(super) async fn crash_while_held<T>(
        &self,
        table: &str,
        pattern: &str,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let mut holder = self.admin().await?;
        holder.run(&format!("LOCK TABLES {table} WRITE"), HEALS).await?;
        let crash = async {
            let held = format!(
                "information_schema.processlist WHERE state LIKE 'Waiting for table%' AND info LIKE '{pattern}'"
            );
            self.story.wait_for_count(self.primary(), &held, 1).await?;
            self.crash().await
        };
        let (result, ()) = tokio::try_join!(Box::pin(work), Box::pin(crash))?;
        Ok(result)
    }

    /// Reports the collected failures, or else runs the story's final checks.
    pub(super) async fn end(self, failures: &[String]) -> Result<()> {
        ensure!(failures.is_empty(), "{}\n{}", failures.join("\n"), self.story.cluster.diagnostics().await);
        self.story.end(NODES - 1, Vec::new()).await.map(drop)
    }
}

fn options(flavor: Flavor, drain: Duration) -> Result<xenon_testkit::Options> {
    let mut options = options_of(flavor, NODES)?;
    options.has_client_ports = true;
    let drain_ms = u64::try_from(drain.as_millis())?;
    options.agent_keys.push(("client".to_owned(), "drain".to_owned(), drain_ms.into()));
    // The applications' CPU load must not cause an election.
    options.agent_keys.push(("raft".to_owned(), "election-timeout".to_owned(), 3000.into()));
    Ok(options)
}

pub(super) fn check_success(what: &str, output: &Output) -> Result<()> {
    ensure!(
        output.status.success(),
        "{what} failed with {}: {}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}
