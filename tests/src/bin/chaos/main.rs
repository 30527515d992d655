//! `chaos`: for a bounded time, everything that can go wrong goes wrong on a cluster of real servers, in an order that a seed
//! gives; at the end it must be whole again, and nothing that a client was told may be lost.
//!
//! One line an event, in columns. Ends with 0 when all was well; else with 1, and the logs are in a directory that it names.

mod cluster;
mod excuse;
mod operations;
mod phases;
mod priorities;
mod recovery;
mod repairs;
mod report;
mod restores;
mod run;
mod schedule;
mod search_table;
mod sites;
mod tally;
mod uptime;

use anyhow::{Context, Result};
use clap::Parser;
use report::Report;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use xenon_testkit::Network;
use xenon_tests::archive::Store;
use xenon_tests::sites::SITE_SIZE;

/// Breaks a cluster of real servers in every way, for some minutes, and checks that nothing is lost.
///
/// The servers are MySQL, or MariaDB with `XENON_SERVER=mariadb`.
#[derive(Parser)]
#[command(name = "chaos", version)]
struct Arguments {
    /// For how long new faults begin, minutes.
    #[arg(long, default_value_t = 5, env = "MINUTES", value_parser = clap::value_parser!(u64).range(1..=1440))]
    minutes: u64,
    /// The seed of the faults and the workload; a random one is chosen, and printed, when it is not given.
    #[arg(long, env = "SEED")]
    seed: Option<u64>,
    /// Begin with this round of the seed, to come sooner to one that has failed.
    #[arg(long, default_value_t = 1)]
    from: usize,
    /// Nodes of the cluster.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(3..=7))]
    nodes: u8,
    /// Only faults with one of these words in their names; the names are those in the lines. `switchover` and
    /// `priority` select those actions.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// No faults with one of these words in their names.
    #[arg(long, value_delimiter = ',')]
    without: Vec<String>,
    /// Instead of random faults for some minutes, run the few fixed rounds of `make test-all`.
    #[arg(long, conflicts_with_all = ["only", "without"])]
    short: bool,
    /// Archive to a directory. At the end, delete all nodes and check restores to five random times.
    #[arg(long)]
    archive: bool,
    /// Run two sites of three nodes with 60 ms between them. Add cuts of their link, and switchovers between them.
    #[arg(long, conflicts_with_all = ["nodes", "archive"])]
    sites: bool,
    /// Begin a rotation, a rolling restart, a backup, a resize (four nodes or more) or a site switchover before the faults
    /// of most rounds. Repeat each until it succeeds.
    #[arg(long, conflicts_with = "archive")]
    operations: bool,
    /// Where a run leaves its logs: a directory of its own in this one.
    #[arg(long, default_value = "target/chaos")]
    logs: PathBuf,
}

fn main() -> ExitCode {
    let mut arguments = Arguments::parse();
    // An empty variable is what a Makefile gives for one that is not set.
    arguments.only.retain(|word| !word.is_empty());
    match begin(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

fn begin(arguments: &Arguments) -> Result<()> {
    if let Some(obstacle) = Network::obstacle() {
        anyhow::bail!("{obstacle}");
    }
    let seed = arguments.seed.unwrap_or_else(rand::random);
    let server = xenon_tests::options(1)?.base.flavor.to_string().to_lowercase();
    let flags = arguments.flags();
    let again = format!("make chaos XENON_SERVER={server} MINUTES={} SEED={seed}{flags}", arguments.minutes);
    println!("seed {seed}; the same faults again: {again}");
    let nodes = if arguments.sites { 2 * SITE_SIZE } else { usize::from(arguments.nodes) };
    let schedule = schedule::Schedule::new(seed, nodes, |name| arguments.wants(name));
    let rounds: Box<dyn Iterator<Item = schedule::Round> + Send> = match arguments.short {
        true => Box::new(schedule.short_run().into_iter()),
        false => Box::new(schedule),
    };
    let rounds = (1..).zip(rounds).skip(arguments.from.saturating_sub(1));
    let network = Arc::new(Network::create().context("hosts of their own")?);
    let dir = arguments.logs.join(format!("{server}-seed-{seed}"));
    network.clone().run_client(async || {
        let store = arguments.archive.then(Store::directory).transpose()?;
        let cluster = cluster::create(nodes, arguments.sites, network, store.as_ref())?;
        let sites = arguments.sites.then(|| sites::Sites::connect(&cluster, seed)).transpose()?;
        let report = Report::begin(dir.clone());
        // A slow machine must not leave out a round of the short run.
        let time = if arguments.short { Duration::MAX } else { Duration::from_secs(arguments.minutes * 60) };
        let outcome = async {
            let features =
                run::Features { archives: arguments.archive, has_operations: arguments.operations, sites };
            let (workload, begun) = run::run(&cluster, seed, rounds, time, features, &report).await?;
            let Some(store) = &store else { return Ok(()) };
            // Save the logs before the nodes are deleted.
            report.leave(&cluster, None)?;
            restores::check(&cluster, store, &workload, begun, seed, &report).await
        };
        match Box::pin(outcome).await {
            Ok(()) => {
                report.leave(&cluster, None)?;
                println!("PASSED; logs: {}", dir.display());
                cluster.end()
            }
            Err(error) => {
                if let Some(store) = store {
                    println!("the backup store is kept in {}", store.keep().display());
                }
                let diagnostics = cluster.diagnostics().await;
                report.leave(&cluster, Some(&format!("{error:#}\n\n{diagnostics}")))?;
                // The first lines say what is wrong; the rest is in the file.
                let text = format!("{error:#}");
                let brief: Vec<&str> = text.lines().take(30).collect();
                anyhow::bail!("FAILED: {}\nlogs: {}\nagain: {again}", brief.join("\n"), dir.display())
            }
        }
    })
}

impl Arguments {
    /// Returns the `ARGS` with which `make chaos` repeats this run's schedule.
    fn flags(&self) -> String {
        let mut flags =
            vec![if self.sites { "--sites".to_owned() } else { format!("--nodes {}", self.nodes) }];
        for (name, words) in [("only", &self.only), ("without", &self.without)] {
            if !words.is_empty() {
                flags.push(format!("--{name} '{}'", words.join(",")));
            }
        }
        if self.short {
            flags.push("--short".to_owned());
        }
        if self.archive {
            flags.push("--archive".to_owned());
        }
        if self.operations {
            flags.push("--operations".to_owned());
        }
        format!(" ARGS=\"{}\"", flags.join(" "))
    }

    fn wants(&self, name: &str) -> bool {
        let has = |words: &[String]| words.iter().any(|word| name.contains(word.as_str()));
        // The test kit replaces a deleted directory by one with the passwords from before any rotation.
        if self.operations && name.contains("deleted") {
            return false;
        }
        (self.only.is_empty() || has(&self.only)) && !has(&self.without)
    }
}
