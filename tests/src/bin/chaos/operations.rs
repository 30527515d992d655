//! The operations that an operator begins just before a round's faults, and repeats if they do not succeed.

use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;
use tempfile::TempDir;
use tokio::task::JoinHandle;
use xenon_testkit::{Account, LocalCluster, SITES};
use xenon_tests::sites::SITE_SIZE;
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, wait_for_success};

/// The share of the rounds with faults that have an operation.
const RATE: f64 = 0.6;
/// The faults begin at most this long after the operation, in milliseconds.
const HEAD_START_MAX_MS: u64 = 4_000;
/// Longer than any command needs with `WAIT`.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);
const WAIT: [&str; 2] = ["--wait", "60"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Rotation,
    RollingRestart,
    Resize,
    SiteSwitchover,
    Backup,
}

/// One run of `xenoncli`.
#[derive(Debug, Clone)]
pub(crate) struct Command {
    program: PathBuf,
    config: PathBuf,
    words: Vec<String>,
    /// The command writes a backup into a new directory in this one.
    backups: Option<PathBuf>,
}

/// An operation that has begun.
pub(crate) struct Operation {
    kind: Kind,
    /// The commands, all of which an operator repeats.
    pub(crate) commands: Vec<Command>,
    /// The command that restores the cluster's size afterwards.
    pub(crate) undo: Option<Command>,
    /// The time until the faults begin.
    pub(crate) head_start: Duration,
    /// The command is killed when the faults end.
    is_killed: bool,
    first_run: JoinHandle<Result<()>>,
}

/// Chooses the operations of a run, and counts them.
pub(crate) struct Operations {
    seed: u64,
    /// The kinds that the cluster allows, which take turns.
    kinds: Vec<Kind>,
    files: TempDir,
    /// For each kind, how often it has begun, and how often its first run has not succeeded.
    counts: BTreeMap<Kind, (usize, usize)>,
}

impl Operations {
    /// Gives the harness an administrator of its own, because a rotation changes the password of the agent's.
    pub(crate) async fn prepare(
        cluster: &LocalCluster,
        leader: usize,
        seed: u64,
        has_sites: bool,
    ) -> Result<Self> {
        let account = Account { user: "observer".to_owned(), password: cluster.accounts().admin.password };
        let mut primary = cluster.admin(leader).await?;
        let create = format!("CREATE USER observer IDENTIFIED BY '{}'", account.password);
        primary.run(&create, STATEMENT_TIMEOUT).await?;
        primary.run("GRANT ALL ON *.* TO observer WITH GRANT OPTION", STATEMENT_TIMEOUT).await?;
        cluster.use_admin(account);
        for node in 0..cluster.nodes().len() {
            let has_rights = async || {
                cluster
                    .admin(node)
                    .await?
                    .run("DO (SELECT 1 FROM mysql.user LIMIT 1)", STATEMENT_TIMEOUT)
                    .await
            };
            wait_for_success(cluster, HEALS, "the observer's account has arrived", has_rights).await?;
        }
        let mut kinds = vec![Kind::Rotation, Kind::RollingRestart, Kind::Backup];
        // With two voters, a round could leave no majority that the protocol promises to keep.
        if cluster.nodes().len() > 3 {
            kinds.push(Kind::Resize);
        }
        if has_sites {
            kinds.push(Kind::SiteSwitchover);
        }
        Ok(Self { seed, kinds, files: TempDir::new()?, counts: BTreeMap::new() })
    }

    /// Begins the operation of a round, if it has one.
    pub(crate) fn begin(
        &mut self,
        cluster: &LocalCluster,
        round: usize,
        leader: usize,
    ) -> Result<Option<Operation>> {
        let mut random = StdRng::seed_from_u64(!self.seed.wrapping_add(round as u64));
        if !random.random_bool(RATE) {
            return Ok(None);
        }
        let kind = self.kinds[0];
        self.kinds.rotate_left(1);
        self.counts.entry(kind).or_default().0 += 1;
        let (commands, undo) = self.commands(kind, cluster, leader, &mut random)?;
        let first_run = tokio::spawn(run_all(commands.clone()));
        let head_start = Duration::from_millis(random.random_range(0..HEAD_START_MAX_MS));
        Ok(Some(Operation { kind, commands, undo, head_start, is_killed: random.random(), first_run }))
    }

    fn commands(
        &self,
        kind: Kind,
        cluster: &LocalCluster,
        leader: usize,
        random: &mut StdRng,
    ) -> Result<(Vec<Command>, Option<Command>)> {
        let nodes = cluster.nodes();
        let on = |node: usize, words: &[&str]| Command {
            program: cluster.bins().xenoncli.clone(),
            config: nodes[node].config(),
            words: words.iter().map(ToString::to_string).collect(),
            backups: None,
        };
        let waiting = |node, words: &[&str]| on(node, &[words, &WAIT].concat());
        let replicas: Vec<usize> = (0..nodes.len()).filter(|node| *node != leader).collect();
        let replica = *replicas.choose(random).context("a replica")?;
        let commands = match kind {
            Kind::Rotation => {
                let secret = format!("{:032x}", random.random::<u128>());
                let file = self.files.path().join("secret");
                std::fs::write(&file, &secret)?;
                xenon_tests::make_private(&file)?;
                cluster.caller().add_secret(secret.as_bytes())?;
                let file = file.display().to_string();
                (0..nodes.len()).map(|node| waiting(node, &["rotate", "--secret-file", &file])).collect()
            }
            Kind::RollingRestart => {
                vec![waiting(
                    replica,
                    &["rolling", "restart", &nodes[replica].endpoint, &nodes[leader].endpoint],
                )]
            }
            Kind::Resize => {
                let is_standby = |node: &&usize| **node / SITE_SIZE != leader / SITE_SIZE;
                let removed = replicas.iter().find(is_standby).copied().unwrap_or(replica);
                let all = || nodes.iter().map(|node| node.endpoint.as_str());
                let remaining: Vec<&str> =
                    all().filter(|endpoint| *endpoint != nodes[removed].endpoint).collect();
                let resize = |members: &[&str]| waiting(leader, &["cluster", "resize", &members.join(",")]);
                return Ok((vec![resize(&remaining)], Some(resize(&Vec::from_iter(all())))));
            }
            Kind::SiteSwitchover => {
                vec![waiting(replica, &["switchover", "--site", SITES[1 - leader / SITE_SIZE]])]
            }
            Kind::Backup => {
                vec![Command { backups: Some(self.files.path().to_owned()), ..on(leader, &["backup"]) }]
            }
        };
        Ok((commands, None))
    }

    /// Kills the first run or waits for it, and returns why it has not succeeded.
    pub(crate) async fn end_first_run(&mut self, operation: &mut Operation) -> Option<String> {
        let why = match (&mut operation.first_run).await {
            Ok(Ok(())) => return None,
            Ok(Err(error)) => format!("{error:#}"),
            Err(_) => "the command was killed".to_owned(),
        };
        self.counts.entry(operation.kind).or_default().1 += 1;
        Some(why)
    }

    /// Fails if no operation has begun.
    pub(crate) fn check(&self) -> Result<()> {
        ensure!(!self.counts.is_empty(), "the run had no operation");
        Ok(())
    }

    pub(crate) fn summary(&self) -> String {
        let counts = self
            .counts
            .iter()
            .map(|(kind, (begun, repeated))| format!("{kind:?} {begun} ({repeated} repeated)"));
        format!("operations: {}", Vec::from_iter(counts).join("; "))
    }
}

impl Command {
    /// Moves a backup to the current primary. The workload has XA transactions, which fail the backup of a replica.
    pub(crate) fn follow_primary(&mut self, cluster: &LocalCluster, primary: usize) -> Result<()> {
        if self.backups.is_some() {
            self.config = cluster.node(primary)?.config();
        }
        Ok(())
    }
}

impl Operation {
    pub(crate) fn name(&self) -> String {
        format!("{:?}", self.kind)
    }

    /// Kills the running command, if this round does that.
    pub(crate) fn interrupt(&self) {
        if self.is_killed {
            self.first_run.abort();
        }
    }
}

impl Drop for Operation {
    fn drop(&mut self) {
        self.first_run.abort();
    }
}

/// Runs the commands one after the other, up to the first that fails.
pub(crate) async fn run_all(commands: Vec<Command>) -> Result<()> {
    for Command { program, config, words, backups } in commands {
        let mut command = tokio::process::Command::new(program);
        command.arg("-c").arg(config).args(&words).stdin(Stdio::null()).kill_on_drop(true);
        let backup = backups.map(TempDir::new_in).transpose()?;
        if let Some(backup) = &backup {
            command.arg("--to").arg(backup.path().join("backup"));
        }
        let output = tokio::time::timeout(COMMAND_TIMEOUT, command.output())
            .await
            .with_context(|| format!("{words:?} has not ended"))??;
        ensure!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr).trim().replace('\n', " | ")
        );
    }
    Ok(())
}
