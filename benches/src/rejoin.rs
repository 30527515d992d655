//! The time until a failed node replicates again, compared with a manual restart or CLONE.

use crate::page::Page;
use crate::samples::Samples;
use anyhow::{Context, Result, bail};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use xenon_testkit::Signal;
use xenon_tests::{FourPositions, HEALS, REBUILT, Story, options, strike};

/// Runs of the measurements that take a few seconds.
const RUNS: usize = 3;
/// Runs of the rebuild that copies a few hundred MB.
const COPIES: usize = 3;
/// The copied table is doubled this many times, to 4,096 rows of 64 KB.
const DOUBLINGS: u32 = 12;
/// Additional tables of that size for the large copy, which has 2.1 GB in total.
const MORE_TABLES: u32 = 7;
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout of a CLONE or a server shutdown.
const CLONE_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) async fn measure(page: &mut Page, only_rewind: bool) -> Result<()> {
    let mut rows = Vec::new();
    let mut row = |what: &str, measured: Result<(Samples, Samples)>, target: fn(f64) -> f64| {
        let Some((ours, by_hand)) = page.keep(what, measured) else { return };
        page.check_at_most(what, ours.median(), target(by_hand.median()), "ms");
        rows.push(vec![what.to_owned(), ours.times(), by_hand.times()]);
    };
    row("a crashed primary follows again, rewound", crashes().await, |restart| restart + 3_000.0);
    if !only_rewind {
        row("a rebuilt node follows, 260 MB", copies(0).await, |clone| clone * 1.2);
        row("a rebuilt node follows, 2.1 GB", copies(MORE_TABLES).await, |clone| clone * 1.2);
        row(
            "MHA's scenario: four servers at four positions, until one has all and takes writes",
            four_positions().await,
            |_| 1_500.0,
        );
    }
    page.section(
        "Repairs",
        "Each repair runs three times. The manual baseline restarts a killed server, or runs CLONE and restarts it, and ends when the server\n\
         answers.",
    );
    page.table(&["", "Xenon", "by hand"], &rows);
    Ok(())
}

/// Measures a failover whose preferred candidate lags, while the dead primary has a transaction that no replica
/// received.
async fn four_positions() -> Result<(Samples, Samples)> {
    let mut took = Samples::default();
    for _ in 0..RUNS {
        let scenario = FourPositions::begin(options(4)?).await?;
        took.push(ms(scenario.took));
        scenario.end()?;
    }
    Ok((took, Samples::default()))
}

fn ms(took: Duration) -> f64 {
    took.as_secs_f64() * 1e3
}

async fn crashes() -> Result<(Samples, Samples)> {
    let (story, mut leader) = Story::begin(3).await?;
    let mut sql = story.cluster.admin(leader).await?;
    sql.run("CREATE TABLE app.t (id INT PRIMARY KEY)", STATEMENT_TIMEOUT).await?;
    let (mut rewound, mut restarted) = (Vec::new(), Vec::new());
    for run in 0..RUNS {
        let node = (leader + 1) % 3;
        story.cluster.kill_agent(node)?;
        let command = Mysqld::of(&story, node)?;
        let mysqld = story.cluster.mysqld(node)?;
        let killed = strike(mysqld, Signal::KILL)?;
        if !mysqld.wait_dead(CLONE_TIMEOUT) {
            bail!("a killed server does not end");
        }
        command.start()?;
        restarted.push(ms(answers(&story, node, killed).await?));
        story.cluster.start_agent(node)?;
        story.cluster.wait_for_agents(HEALS).await?;
        leader = story.cluster.wait_all_following(2, HEALS).await?.value;

        let insert = format!("INSERT INTO app.t VALUES ({run})");
        let died = story.die_with_tail(leader, &[&[insert.as_str()]]).await?;
        rewound.push(ms(story.rewound(leader, &died, HEALS).await?));
        story.trusted_again(leader, HEALS).await?;
        leader = story.cluster.wait_all_following(2, HEALS).await?.value;
    }
    story.end(2, Vec::new()).await?;
    Ok((Samples::new(rewound), Samples::new(restarted)))
}

async fn copies(more_tables: u32) -> Result<(Samples, Samples)> {
    let (story, leader) = Story::quiet(3).await?;
    let (node, donor) = ((leader + 1) % 3, (leader + 2) % 3);
    story.fill(leader, DOUBLINGS).await?;
    story.fill_more(leader, more_tables).await?;
    let (mut rebuilt, mut cloned) = (Vec::new(), Vec::new());
    for _ in 0..COPIES {
        cloned.push(ms(manual_clone(&story, node, donor).await?));
        story.cluster.start_agent(node)?;
        story.cluster.wait_for_agents(HEALS).await?;
        story.cluster.wait_all_following(2, HEALS).await?;

        let begun = Instant::now();
        let done = story.xenoncli(node, &["mysql", "rebuildme"]).await?;
        if !done.status.success() {
            bail!("the rebuild failed: {}", String::from_utf8_lossy(&done.stderr));
        }
        rebuilt.push(ms(begun.elapsed()));
        story.cluster.wait_all_following(2, REBUILT).await?;
    }
    story.cluster.end()?;
    Ok((Samples::new(rebuilt), Samples::new(cloned)))
}

/// Measures the manual procedure: CLONE in place, and a restart of the server.
async fn manual_clone(story: &Story, node: usize, donor: usize) -> Result<Duration> {
    let (at, accounts) = (story.cluster.node(donor)?, story.cluster.accounts());
    story.cluster.kill_agent(node)?;
    let (command, mysqld) = (Mysqld::of(story, node)?, story.cluster.mysqld(node)?);
    let mut sql = story.cluster.admin(node).await?;
    let allow = format!(
        "SET GLOBAL super_read_only = 0, GLOBAL clone_valid_donor_list = '{}:{}'",
        at.address, at.mysql_port
    );
    sql.run(&allow, STATEMENT_TIMEOUT).await?;
    let begun = Instant::now();
    let clone = format!(
        "CLONE INSTANCE FROM '{}'@'{}':{} IDENTIFIED BY '{}'",
        accounts.replication.user, at.address, at.mysql_port, accounts.replication.password
    );
    // Without a supervisor, the server exits after CLONE, and the client receives an error.
    match sql.run(&clone, CLONE_TIMEOUT).await {
        Err(error) if !format!("{error:#}").contains("3707") => return Err(error),
        _ => {}
    }
    if !mysqld.wait_dead(CLONE_TIMEOUT) {
        bail!("the server does not end after CLONE");
    }
    command.start()?;
    answers(story, node, begun).await
}

async fn answers(story: &Story, node: usize, since: Instant) -> Result<Duration> {
    let serves = async || story.cluster.admin(node).await.ok().map(drop);
    story.cluster.wait_until(HEALS, "the server answers", serves).await?;
    Ok(since.elapsed())
}

/// A server's command line, saved for restarting it.
struct Mysqld(Vec<String>);

impl Mysqld {
    fn of(story: &Story, node: usize) -> Result<Self> {
        let pid = story.cluster.mysqld(node)?.pid;
        let command = std::fs::read(format!("/proc/{pid}/cmdline"))?;
        let words = command.split(|byte| *byte == 0).filter(|word| !word.is_empty());
        Ok(Self(words.map(|word| String::from_utf8_lossy(word).into_owned()).collect()))
    }

    fn start(&self) -> Result<()> {
        let (program, arguments) = self.0.split_first().context("a command line")?;
        let mut child = Command::new(program).args(arguments).stdin(Stdio::null()).spawn()?;
        // Reap the server when it is killed, because a zombie's PID prevents the next start.
        std::thread::spawn(move || child.wait());
        Ok(())
    }
}
