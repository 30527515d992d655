//! Runs a story on a local cluster, whose nodes stand for the hosts in the manual.

use crate::story::{self, Step};
use crate::terminal;
use anyhow::{Context, Result, bail, ensure};
use std::process::Command;
use std::time::Instant;
use xenon_testkit::{LocalCluster, Node};
use xenon_tests::manual::shell;

/// The value of `$TOKEN` in the HTTP API examples.
pub(crate) const TOKEN: &str = "6a0c2d5e8f1b4a7c9d3e6f80";

/// Runs all steps, and prints a transcript from which examples can be copied.
pub(crate) async fn run_story(story: &str, cluster: &LocalCluster) -> Result<()> {
    for node in cluster.nodes() {
        std::fs::create_dir(node.dir.join("backup"))?;
    }
    let hosts = Hosts { cluster };
    let start = Instant::now();
    for step in story::parse(story)? {
        println!("\n== {:.1} s, line {}: {}", start.elapsed().as_secs_f64(), step.line, step.command);
        match hosts.run(&step).await {
            Ok(output) => println!("{output}"),
            Err(error) => {
                bail!("line {}: {}: {error:#}\n{}", step.line, step.command, cluster.diagnostics().await)
            }
        }
    }
    Ok(())
}

struct Hosts<'a> {
    cluster: &'a LocalCluster,
}

impl Hosts<'_> {
    async fn run(&self, step: &Step) -> Result<String> {
        if step.needs_healthy_cluster {
            shell::wait_until_healthy(|command| {
                let nodes = self.cluster.nodes();
                nodes
                    .iter()
                    .filter(|node| node.agent().is_some())
                    .find_map(|node| self.output(node, command).ok())
            })?;
        }
        let node = self.cluster.node(step.host - 1)?;
        let command = self.translated(&node, &step.command).await?;
        if command.starts_with("xenon ") {
            // The cluster stops this agent when the test ends.
            self.shell(&node, &format!("setsid {command} >>xenon.log 2>&1 </dev/null &"))?.status()?;
            return Ok(String::new());
        }
        if !step.answers.is_empty() {
            let (succeeded, output) = terminal::run(self.shell(&node, &command)?, &step.answers)?;
            ensure!(succeeded, "the command failed:\n{output}");
            return Ok(output);
        }
        match &step.example {
            Some(example) => example.check(&command, || self.output(&node, &command)),
            None => self.output(&node, &command),
        }
    }

    /// Runs a command, and returns its output with the manual's addresses and paths.
    fn output(&self, own: &Node, command: &str) -> Result<String> {
        let mut output = shell::output(self.shell(own, command)?)?;
        for (host, node) in (1..).zip(self.cluster.nodes()) {
            output = output.replace(&format!("{}:", node.address), &format!("10.0.0.{host}:"));
            output = output.replace(&node.dir.join("meta").display().to_string(), "/var/lib/xenon");
            output = output.replace(&node.dir.display().to_string(), "");
        }
        Ok(output)
    }

    /// Replaces the manual's addresses, paths and passwords with those of this cluster.
    async fn translated(&self, own: &Node, command: &str) -> Result<String> {
        let mut command = command.to_owned();
        for (place, node) in (1..).zip(self.cluster.nodes()) {
            for address in [format!("10.0.0.{place}"), format!("192.168.0.1{place}")] {
                command = command.replace(&format!("{address}:8801"), &node.endpoint);
                command = command.replace(&format!("{address}:6060"), &node.http());
                command = command.replace(&format!("{address} "), &format!("{} ", node.address));
            }
        }
        if command.contains("--host=PRIMARY …") {
            let leader = self.cluster.leader().await.context("a leader")?;
            let login = self.cluster.node(leader)?.admin_login();
            command = command.replace("--host=PRIMARY …", &format!("--defaults-file={}", login.display()));
        }
        command = command.replace("/etc/xenon/xenon.json", &own.config().display().to_string());
        command = command.replace("/run/mysqld/mysqld.sock", &own.socket().display().to_string());
        command = command.replace("/etc/my.cnf", &own.defaults_file().display().to_string());
        command = command.replace("/backup/", &format!("{}/backup/", own.dir.display()));
        command =
            command.replace("root:PASSWORD", &format!("root:{}", self.cluster.accounts().admin.password));
        ensure!(!command.contains('…'), "cannot run an incomplete command: {command}");
        Ok(command)
    }

    fn shell(&self, node: &Node, command: &str) -> Result<Command> {
        // The real pidof would find the agents of all nodes.
        let agent = node.agent().map(|agent| agent.pid.to_string()).unwrap_or_default();
        let script = format!("pidof() {{ echo {agent}; }}\n{command}");
        let mut shell =
            shell::bash(&script, &node.dir, &self.cluster.bins().xenoncli, &self.cluster.base().dir)?;
        shell
            .env("XENON_CONFIG", node.config())
            .env("TOKEN", TOKEN)
            .env("BOOK", xenon_tests::manual::root().join("docs"))
            .env("ADDRESS", node.address.to_string())
            .env("HOST", node.server_id.to_string());
        Ok(shell)
    }
}
