//! Site switchovers, imports and adoptions under the transfer workload. Network namespaces need root.

use crate::Arguments;
use crate::load::{ANSWER_TIMEOUT, LoadResults, TABLE};
use crate::page::Page;
use crate::samples::Samples;
use crate::scaling::memory_kib;
use anyhow::{Context, Result, bail};
use std::time::Duration;
use xenon_testkit::{Flavor, LocalCluster, Network, Options};
use xenon_tests::adoption::Unmanaged;
use xenon_tests::import::Import;
use xenon_tests::sites::{RECOVERS, ROUND_TRIP, TwoSites, link, with_sites};
use xenon_tests::{create_on_hosts, options_of};

const SWITCHOVERS: usize = 10;
const LATENCY_ROUNDS: usize = 10;
const LATENCY_CLIENTS: usize = 4;
const FILL_TIMEOUT: Duration = Duration::from_secs(1_800);

/// Table cells with the titles of their rows, and the value that is checked against its target.
struct Figure {
    cells: Vec<(String, String)>,
    value: f64,
    at_most: f64,
    unit: &'static str,
}

pub(crate) fn measure(page: &mut Page, arguments: &Arguments) -> Result<()> {
    if let Some(obstacle) = Network::obstacle() {
        bail!("{obstacle}");
    }
    let mut rows = Vec::new();
    for (column, flavor) in [(1, Flavor::MySql), (2, Flavor::MariaDb)] {
        let options = options_of(flavor, 3)?;
        let mut keep = |what: &str, measured: Result<Figure>| {
            let name = format!("{flavor}: {what}");
            let Some(Figure { cells, value, at_most, unit }) = page.keep(&name, measured) else { return };
            page.check_at_most(&name, value, at_most, unit);
            for (title, cell) in cells {
                eprintln!("{flavor}: {title}: {cell}");
                set_cell(&mut rows, title, column, cell);
            }
        };
        if arguments.wants_part("moving", "sites") {
            keep("site switchover", site_switchovers(&options).map(|it| pause("site switchover", &it, 2)));
            keep("commit latency", commit_latency(&options));
        }
        if arguments.wants_part("moving", "moving-in") {
            keep("cutover", repeat(arguments, || cutover(&options)).map(|it| pause("cutover", &it, 2)));
            keep("adoption", repeat(arguments, || adoption(&options)).map(|it| pause("adoption", &it, 5)));
        }
        if arguments.wants_part("moving", "import-memory") && flavor == Flavor::MySql {
            for mb in [arguments.backup_mb, 10 * arguments.backup_mb] {
                keep(&format!("import of {mb} MB"), import_memory(&options, mb));
            }
        }
    }
    page.section(
        "Sites, imports and adoption",
        "A site has three nodes, and the round trip between the sites, or between a cluster and the source of its import, takes 60 ms. Clients\n\
         reach all servers without delay. A write pause is the longest time without an acknowledged commit of the transfer workload, whose own\n\
         gaps reach about 0.2 s. The adopted servers replicate by file position, and have default options. The commit latency is the median of\n\
         four clients' single-row inserts, in ten alternating rounds of one second on the same six nodes. One node imports for the memory figures.",
    );
    page.table(&["", "MySQL", "MariaDB"], &rows);
    Ok(())
}

/// Fills a cell of the row with this title. A new row has dashes in its other cells.
fn set_cell(rows: &mut Vec<Vec<String>>, title: String, column: usize, cell: String) {
    let index = rows.iter().position(|row| row[0] == title).unwrap_or(rows.len());
    if index == rows.len() {
        rows.push(vec![title, "–".to_owned(), "–".to_owned()]);
    }
    rows[index][column] = cell;
}

fn pause(what: &str, samples: &Samples, target_s: u32) -> Figure {
    let cells = vec![(format!("{what}, write pause"), samples.times())];
    Figure { cells, value: samples.max(), at_most: f64::from(target_s) * 1e3, unit: "ms" }
}

fn repeat(arguments: &Arguments, once: impl Fn() -> Result<Duration>) -> Result<Samples> {
    let runs = (0..arguments.saturation_runs).map(|_| Ok(once()?.as_secs_f64() * 1e3));
    runs.collect::<Result<_>>().map(Samples::new)
}

/// Runs a measurement on a new cluster whose nodes have hosts of their own.
pub(crate) fn on_hosts<T: Send>(
    options: Options,
    run: impl AsyncFnOnce(LocalCluster) -> Result<T> + Send,
) -> Result<T> {
    let mut result = None;
    create_on_hosts(options, async |cluster| {
        result = Some(Box::pin(run(cluster)).await?);
        Ok(())
    })?;
    result.context("nothing was measured")
}

fn site_switchovers(options: &Options) -> Result<Samples> {
    on_hosts(with_sites(options.clone()), async |cluster| {
        let sites = TwoSites::begin(cluster).await?;
        let mut pauses = Samples::default();
        for number in 1..=SWITCHOVERS {
            pauses.push(sites.switch_to(number % 2).await?.as_secs_f64() * 1e3);
        }
        sites.end().await?;
        Ok(pauses)
    })
}

fn commit_latency(options: &Options) -> Result<Figure> {
    on_hosts(with_sites(options.clone()), async |cluster| {
        cluster.serve(RECOVERS).await?;
        let primary = cluster.wait_for_standby_site(RECOVERS).await?.value;
        cluster.admin(primary).await?.run(TABLE, ANSWER_TIMEOUT).await?;
        let (mut far, mut near) = (LoadResults::default(), LoadResults::default());
        for _ in 0..LATENCY_ROUNDS {
            for (round_trip, results) in [(ROUND_TRIP, &mut far), (Duration::ZERO, &mut near)] {
                // Both cases use the relay, which needs CPU time.
                let _link = link(&cluster, round_trip)?;
                cluster.wait_for_standby_site(RECOVERS).await?;
                results.commits(&cluster, primary, LATENCY_CLIENTS).await?;
            }
        }
        let (far, near) = (far.usual_ms.median(), near.usual_ms.median());
        let cells = vec![
            ("commit latency, 60 ms between the sites".to_owned(), format!("{far:.2} ms")),
            ("commit latency, no delay between the sites".to_owned(), format!("{near:.2} ms")),
        ];
        Ok(Figure { cells, value: far, at_most: 1.1 * near, unit: "ms" })
    })
}

fn cutover(options: &Options) -> Result<Duration> {
    on_hosts(options.clone(), async |cluster| {
        let mut import = Import::begin(cluster, &options.base, &options.server_lines).await?;
        import.workload.set_migrations(false);
        import.run_from_source("start", &[])?;
        import.workload.set_migrations(true);
        let pause = import.cut_over().await?;
        import.check_nodes().await?;
        Ok(pause)
    })
}

fn adoption(options: &Options) -> Result<Duration> {
    on_hosts(options.clone(), async |cluster| {
        let mut servers = Unmanaged::begin(cluster).await?;
        servers.complete_option_files()?;
        servers.close_write_paths().await?;
        let pause = servers.adopt().await?;
        servers.workload.check(&servers.cluster, RECOVERS).await?;
        Ok(pause)
    })
}

fn import_memory(options: &Options, mb: u32) -> Result<Figure> {
    on_hosts(Options { nodes: 1, ..options.clone() }, async |cluster| {
        let import = Import::begin(cluster, &options.base, &options.server_lines).await?;
        crate::archive::create_table(&mut import.source_admin().await?, 0, mb, FILL_TIMEOUT).await?;
        // The copy would make way for a schema change.
        import.workload.set_migrations(false);
        import.run_from_source("start", &["--no-wait"])?;
        let has_copied = async || import.cluster.status(0).await.ok()?.import?.lag_s;
        import.cluster.wait_until(FILL_TIMEOUT, "the node has its copy", has_copied).await?;
        let agent = import.cluster.node(0)?.agent().context("the agent is not running")?;
        let peak = memory_kib(&agent, "VmHWM:")? * 1024.0 / 1e6;
        let cells = vec![(format!("agent's peak memory, import of {mb} MB"), format!("{peak:.0} MB"))];
        Ok(Figure { cells, value: peak, at_most: 100.0, unit: "MB" })
    })
}
