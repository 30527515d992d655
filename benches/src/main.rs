//! `bench`: how long clients wait when something happens to the primary, and what it costs while nothing does.
//!
//! All of it on real servers of this machine; the numbers go to a Markdown file and a picture beside it.

mod cost;
mod cut_off;
mod distance;
mod gaps;
mod growth;
mod latency;
mod load;
mod long_statement;
mod numbers;
mod page;
mod phases;
mod picture;
mod pressure;
mod rejoin;
mod saturation;
mod sysbench;
mod system;
mod through;
mod waits;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use gaps::Fault;
use page::Page;
use std::path::{Path, PathBuf};
use xenon_testkit::{Base, Bins, Family, Options};

/// What is measured beside the faults, in the order of the page.
const SECTIONS: [&str; 12] = [
    "saturation-mariadb",
    "saturation-switchover",
    "flow-targets",
    "long-statement",
    "pressure",
    "mariadb",
    "cost",
    "growth",
    "client-port",
    "sysbench",
    "rejoin",
    "status",
];

/// Measures failover, switchover and running cost of real servers on this machine.
#[derive(Parser)]
#[command(name = "bench", version)]
struct Arguments {
    /// Runs of every fault; four times as many of switchovers and under pressure.
    #[arg(long, default_value_t = 5, env = "RUNS", value_parser = clap::value_parser!(u32).range(1..=1000))]
    runs: u32,
    /// Crashes of each system after 30 s at saturation.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    saturation_runs: u32,
    /// Seconds at saturation before the late crash.
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    long_load: u64,
    /// The agent of the previous release, whose outage after `kill -9` at light load is the target.
    #[arg(long)]
    previous: Option<PathBuf>,
    /// The Markdown file, with the picture beside it; docs/bench.md for a whole run, else target/bench.md.
    #[arg(long)]
    out: Option<PathBuf>,
    /// Only these faults and sections, by the names that --list lists; with `group-replication`, faults strike that, too.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Another build of the agent, which meets the same faults in turns with this one: NAME=PATH.
    #[arg(long)]
    beside: Option<String>,
    /// Milliseconds between two rows of each of the 64 clients of `switchover-64`.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    crowd_pause: u64,
    /// Planned switchovers of `sysbench`, through the client port and again through HAProxy.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    switchovers: u32,
    /// So many threads a core that only compute, beside everything that is measured.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(..=64))]
    busy: u32,
    /// List the names and end.
    #[arg(long)]
    list: bool,
}

impl Arguments {
    fn wants(&self, name: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|wanted| section_of(wanted) == name)
    }
}

/// Parts of sections have names, too.
fn section_of(name: &str) -> &str {
    match name {
        "idle" => "growth",
        "busy" | "slow-disk" | "distance" => "pressure",
        "rewind" => "rejoin",
        name => name,
    }
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let known: Vec<&str> =
        Fault::ALL.map(Fault::name).into_iter().chain([waits::PEER, "saturation"]).chain(SECTIONS).collect();
    if arguments.list {
        println!("{}", known.join("\n"));
        return Ok(());
    }
    for name in &arguments.only {
        ensure!(
            known.contains(&section_of(name)),
            "there is nothing named {name} to measure; there are: {}",
            known.join(", ")
        );
    }
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).parent().context("the workspace's folder")?;
    let options =
        Options::new(3, xenon_testkit::find_or_fetch_server(Family::MySql, workspace)?, Bins::find()?);
    let usual = if arguments.only.is_empty() { "docs/bench.md" } else { "target/bench.md" };
    let out = arguments.out.clone().unwrap_or_else(|| usual.into());
    // The clients under measurement have runtimes of their own.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let _busy = pressure::Busy::start(arguments.busy)?;
    let page = runtime.block_on(Box::pin(measure(&arguments, &options, &out)))?;
    let text = page.merge_into(&std::fs::read_to_string(&out).unwrap_or_default(), &stamp(&arguments));
    write(&out, &text)?;
    println!("{text}");
    ensure!(page.failed.is_empty(), "not measured: {}", page.failed.join("; "));
    Ok(())
}

async fn measure(arguments: &Arguments, options: &Options, out: &Path) -> Result<Page> {
    let mut page = Page::default();
    let mut gaps = Vec::new();
    if arguments.wants("saturation") {
        gaps = saturation::on_mysql(&mut page, arguments, options).await;
    }
    gaps.extend(waits::on_mysql(&mut page, arguments, options).await?);
    if !gaps.is_empty() {
        write(&out.with_extension("svg"), &picture::svg(&gaps, &options.base.version))?;
    }
    for name in SECTIONS.into_iter().filter(|name| arguments.wants(name)) {
        let done = match name {
            "saturation-mariadb" => saturation::on_mariadb(&mut page, arguments, options).await,
            "saturation-switchover" => saturation::switchover::measure(&mut page, options).await,
            "flow-targets" => saturation::compare_targets(&mut page, options).await,
            "long-statement" => long_statement::measure(&mut page, options).await,
            "pressure" => pressure::measure(&mut page, arguments, options).await,
            "mariadb" => waits::on_mariadb(&mut page, arguments, options).await,
            "cost" => cost::measure(&mut page, options).await,
            "growth" => growth::measure(&mut page, arguments, options).await,
            "client-port" => through::measure(&mut page, arguments.runs, options).await,
            "sysbench" => sysbench::measure(&mut page, arguments.switchovers, options).await,
            "rejoin" => Box::pin(rejoin::measure(&mut page, arguments.only == ["rewind"])).await,
            _ => latency::measure(&mut page, options).await,
        };
        page.keep(name, done);
    }
    Ok(page)
}

/// Returns the line that says when and where a section was measured.
fn stamp(arguments: &Arguments) -> String {
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let processors = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = processors.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let busy = match arguments.busy {
        0 => String::new(),
        threads => format!(" with {threads} threads a core that only compute"),
    };
    format!(
        "*Xenon {}, {}, {cores} cores ({}){busy}.*",
        env!("CARGO_PKG_VERSION"),
        jiff::Zoned::now().date(),
        model.map_or("unknown model", |(_, name)| name),
    )
}

fn write(path: &Path, text: &str) -> Result<()> {
    if let Some(folder) = path.parent().filter(|folder| !folder.as_os_str().is_empty()) {
        std::fs::create_dir_all(folder).with_context(|| format!("{} cannot be made", folder.display()))?;
    }
    std::fs::write(path, text).with_context(|| format!("{} cannot be written", path.display()))
}
