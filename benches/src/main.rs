//! `bench` measures write outages and steady-state overhead on real servers on this machine.
//!
//! The benchmark writes its results to a Markdown file, and a chart into the same directory. It lists the missed speed
//! targets on standard error at the end of the run.

mod archive;
mod chart;
mod client_port;
mod commit_cost;
mod continuity;
mod flow_control;
mod importing;
mod load;
mod long_statement;
mod moving;
mod network_faults;
mod network_latency;
mod outage;
mod outage_tables;
mod page;
mod phases;
mod pressure;
mod rejoin;
mod samples;
mod saturation;
mod scaling;
mod status_latency;
mod sysbench;
mod system;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use outage::Fault;
use page::Page;
use std::path::{Path, PathBuf};
use xenon_testkit::{Executables, Flavor, Options};

/// The sections that follow the fault tables, in page order.
const SECTIONS: [&str; 17] = [
    "saturation-mariadb",
    "flow-control",
    "saturation-switchover",
    "flow-targets",
    "long-statement",
    "pressure",
    "mariadb",
    "cost",
    "growth",
    "client-port",
    "sysbench",
    "continuity",
    "rejoin",
    "archive",
    "moving",
    "large-import",
    "status",
];

/// Measures failover, switchover and running cost of real servers on this machine.
#[derive(Parser)]
#[command(name = "bench", version)]
struct Arguments {
    /// Runs per fault. Switchovers and the pressure section run four times as often.
    #[arg(long, default_value_t = 5, env = "RUNS", value_parser = clap::value_parser!(u32).range(1..=1000))]
    runs: u32,
    /// Crashes of each system after 30 s at saturation, and runs of each case of `flow-control` and `moving-in`.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    saturation_runs: u32,
    /// Seconds at saturation before the late crash.
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    long_load: u64,
    /// The agent of the previous release, whose outages are the targets of `killed`, `hung` and `host-lost`.
    #[arg(long)]
    previous: Option<PathBuf>,
    /// The Markdown output file (default: docs/learn/benchmarks.md for a full run, otherwise target/bench.md).
    #[arg(long)]
    out: Option<PathBuf>,
    /// Run only these faults and sections (see --list). Add `group-replication` to measure the faults on it too.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Compare with another build of the agent in alternating runs: NAME=PATH.
    #[arg(long)]
    beside: Option<String>,
    /// Milliseconds between two rows of each of the 64 clients of `switchover-64`.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    crowd_pause: u64,
    /// Planned switchovers of `sysbench`, through the client port and again through HAProxy.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    switchovers: u32,
    /// Crashes in each case of `continuity`. Its parts are `continuity-crashes` and `continuity-cost`.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1000))]
    crashes: u32,
    /// Seconds per round of load in `archive`.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u64).range(1..=600))]
    archive_seconds: u64,
    /// Megabytes of rows in the smaller backup of `archive` and import of `import-memory`. The larger one has ten times as much.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    backup_mb: u32,
    /// Megabytes of rows in `large-import`. `--only import-speed` measures just its copies into one node.
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    import_mb: u32,
    /// CPU-bound background threads per core during all measurements.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(..=64))]
    busy: u32,
    /// List the names of the faults and sections, and exit.
    #[arg(long)]
    list: bool,
}

impl Arguments {
    fn wants(&self, name: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|wanted| section_of(wanted) == name)
    }

    fn wants_part(&self, section: &str, part: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|wanted| wanted == section || wanted == part)
    }
}

/// Maps the name of a subsection to its section.
fn section_of(name: &str) -> &str {
    match name {
        "idle" => "growth",
        "busy" | "slow-disk" | "distance" => "pressure",
        "continuity-crashes" | "continuity-cost" => "continuity",
        "rewind" => "rejoin",
        "sites" | "moving-in" | "import-memory" => "moving",
        "import-speed" | "import-load" => "large-import",
        name if flow_control::Case::ALL.iter().any(|case| case.name() == name) => "flow-control",
        name => name,
    }
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let known: Vec<&str> = Fault::ALL
        .map(Fault::name)
        .into_iter()
        .chain([outage_tables::PEER, "saturation"])
        .chain(SECTIONS)
        .collect();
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
    let options = Options::new(3, xenon_testkit::require_server(Flavor::MySql)?, Executables::find()?);
    let usual = if arguments.only.is_empty() { "docs/learn/benchmarks.md" } else { "target/bench.md" };
    let out = arguments.out.clone().unwrap_or_else(|| usual.into());
    // The clients under measurement have runtimes of their own.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let _busy = pressure::CpuLoad::start(arguments.busy)?;
    let page = runtime.block_on(Box::pin(measure(&arguments, &options, &out)))?;
    let text = page.merge_into(&std::fs::read_to_string(&out).unwrap_or_default(), &stamp(&arguments));
    write(&out, &text)?;
    println!("{text}");
    for miss in &page.missed {
        eprintln!("missed: {miss}");
    }
    ensure!(page.failed.is_empty(), "not measured: {}", page.failed.join("; "));
    Ok(())
}

async fn measure(arguments: &Arguments, options: &Options, out: &Path) -> Result<Page> {
    let mut page = Page::default();
    let mut gaps = Vec::new();
    if arguments.wants("saturation") {
        gaps = saturation::on_mysql(&mut page, arguments, options).await;
    }
    gaps.extend(outage_tables::on_mysql(&mut page, arguments, options).await?);
    if !gaps.is_empty() {
        write(&out.with_extension("svg"), &chart::svg(&gaps, &options.base.version))?;
    }
    for name in SECTIONS.into_iter().filter(|name| arguments.wants(name)) {
        let done = match name {
            "saturation-mariadb" => saturation::on_mariadb(&mut page, arguments, options).await,
            "saturation-switchover" => saturation::switchover::measure(&mut page, options).await,
            "flow-control" => Box::pin(flow_control::measure(&mut page, arguments, options)).await,
            "flow-targets" => saturation::compare_targets(&mut page, options).await,
            "long-statement" => long_statement::measure(&mut page, options).await,
            "pressure" => pressure::measure(&mut page, arguments, options).await,
            "mariadb" => outage_tables::on_mariadb(&mut page, arguments, options).await,
            "cost" => commit_cost::measure(&mut page, options).await,
            "growth" => scaling::measure(&mut page, arguments, options).await,
            "client-port" => Box::pin(client_port::measure(&mut page, arguments, options)).await,
            "sysbench" => sysbench::measure(&mut page, arguments.switchovers, options).await,
            "continuity" => {
                let wants = |part: &str| arguments.wants_part(name, part);
                Box::pin(continuity::measure(&mut page, arguments.crashes, wants, options)).await
            }
            "rejoin" => Box::pin(rejoin::measure(&mut page, arguments.only == ["rewind"])).await,
            "archive" => Box::pin(archive::measure(&mut page, arguments, options)).await,
            "moving" => moving::measure(&mut page, arguments),
            "large-import" => importing::measure(&mut page, arguments),
            _ => status_latency::measure(&mut page, options).await,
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
    if let Some(dir) = path.parent().filter(|dir| !dir.as_os_str().is_empty()) {
        std::fs::create_dir_all(dir).with_context(|| format!("{} cannot be made", dir.display()))?;
    }
    std::fs::write(path, text).with_context(|| format!("{} cannot be written", path.display()))
}
