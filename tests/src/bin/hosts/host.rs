//! A host of `scripts/hosts/run`.

use anyhow::{Context, Result, bail, ensure};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

/// The file on a host with the number of unclean ends of mysqld that were necessary.
const ACCEPTED_ENDS: &str = "/root/accepted-ends";

/// Longer than the commands' own timeouts, whose errors say more.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(660);

/// The host with the name `dbN`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Host(pub(crate) u8);

impl Host {
    pub(crate) fn name(self) -> String {
        format!("db{}", self.0)
    }

    pub(crate) fn port(self, port: u16) -> SocketAddr {
        (Ipv4Addr::new(10, 0, 0, self.0), port).into()
    }

    fn command(self, action: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new("scripts/hosts/host");
        command.arg(action).arg(self.0.to_string()).args(arguments).stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    /// Returns the exit code and everything that the action has printed.
    async fn outcome(self, action: &str, arguments: &[&str]) -> Result<(Option<i32>, String)> {
        let output = tokio::time::timeout(COMMAND_TIMEOUT, self.command(action, arguments).output()).await;
        let output = output.with_context(|| format!("{}: {action} {arguments:?}", self.name()))??;
        Ok((
            output.status.code(),
            String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned(),
        ))
    }

    /// Runs an action of `scripts/hosts/host`.
    pub(crate) async fn control(self, action: &str, arguments: &[&str]) -> Result<String> {
        let (code, printed) = self.outcome(action, arguments).await?;
        ensure!(code == Some(0), "{}: {action} {arguments:?} ended with {code:?}:\n{printed}", self.name());
        Ok(printed)
    }

    /// Runs a shell command that must succeed.
    pub(crate) async fn run(self, line: &str) -> Result<String> {
        self.control("run", &[line]).await
    }

    /// Runs a shell command that must end with this code and print this text, and adds it to the transcript.
    pub(crate) async fn expect(self, line: &str, expected_code: i32, text: &str) -> Result<String> {
        let (code, printed) = self.outcome("run", &[line]).await?;
        println!("{}# {line}\n{printed}", self.name());
        let is_expected = code == Some(expected_code) && printed.contains(text);
        ensure!(is_expected, "expected exit code {expected_code} and {text:?}, but got {code:?}");
        Ok(printed)
    }

    /// Kills `xenoncli` as soon as it has reported a step.
    pub(crate) async fn interrupt(self, line: &str, step: &str) -> Result<()> {
        println!("{}# {line}", self.name());
        let mut command = self.command("run", &[&format!("echo $$ >interrupted.pid; exec {line} 2>&1")]);
        let mut child = command.stdout(Stdio::piped()).spawn()?;
        let mut lines = BufReader::new(child.stdout.take().context("the output")?).lines();
        while let Some(printed) = tokio::time::timeout(COMMAND_TIMEOUT, lines.next_line()).await?? {
            println!("{printed}");
            if printed.contains(step) {
                self.run("kill -KILL $(<interrupted.pid)").await.context("the command ended too early")?;
                child.wait().await?;
                println!("(killed)\n");
                return Ok(());
            }
        }
        bail!("the command ended without {step:?}")
    }

    /// Fails if the agent has killed mysqld or seen it crash, or if a run of the server has ended without a shutdown.
    pub(crate) async fn require_clean_shutdowns(self) -> Result<()> {
        let ends = self.unclean_ends().await?;
        let accepted = self.run(&format!("[[ ! -e {ACCEPTED_ENDS} ]] || cat {ACCEPTED_ENDS}")).await?;
        let accepted = accepted.trim().parse().unwrap_or(0);
        ensure!(ends.len() <= accepted, "mysqld was killed or has crashed on {}: {ends:#?}", self.name());
        Ok(())
    }

    /// D2: a primary must be killed if its replicas have gone down first, and commits wait for them. Accepts such a kill,
    /// and that of the rebuild which may follow.
    pub(crate) async fn accept_kill_of_waiting_commits(self) -> Result<()> {
        let ends = self.unclean_ends().await?;
        if ends.first().is_some_and(|end| end.contains("a shutdown could acknowledge unreplicated commits")) {
            println!("{}: commits waited for replicas that were already off: {ends:#?}", self.name());
            let journal = self.run("journalctl --no-pager -b -u xenon").await?;
            let kills = 1 + usize::from(journal.contains("killed: a rebuild replaces its data"));
            // Each kill leaves a line in the journal, and a run without a shutdown.
            self.run(&format!("echo {} >{ACCEPTED_ENDS}", 2 * kills)).await?;
        }
        Ok(())
    }

    /// Returns the journal's lines about kills, and a line for each run of the server that has not shut down.
    async fn unclean_ends(self) -> Result<Vec<String>> {
        let journal = self.run("journalctl --no-pager -u xenon -u xenon-mysqld").await?;
        ensure!(journal.contains("mysqld runs as process"), "{} has no journal", self.name());
        let is_kill = |line: &&str| {
            ["is gone: signal", "killing mysqld", "is killed"].iter().any(|text| line.contains(text))
        };
        let kills = journal.lines().filter(is_kill).map(str::to_owned);
        let log = self.run("find /var/lib/xenon -name mysqld.out | sort | xargs -r cat").await?;
        let runs: Vec<&str> = log.split("ready for connections").skip(1).collect();
        let (_, ended) = runs.split_last().context("mysqld has no log")?;
        let crashes = ended.iter().filter(|run| !run.contains("Shutdown complete"));
        Ok(kills.chain(crashes.map(|_| "a run has ended without a shutdown".to_owned())).collect())
    }
}
