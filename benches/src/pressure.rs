//! Failover under CPU contention, slow disk syncs or network latency.

use crate::outage::{Outages, kill_and_heal};
use crate::page::Page;
use crate::system::{Kind, System};
use crate::{Arguments, network_latency};
use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use tempfile::{NamedTempFile, TempDir};
use xenon_testkit::{Node, Options};

/// The target for the longest outage.
const TARGET_MS: f64 = 1_500.0;

pub(crate) async fn measure(page: &mut Page, arguments: &Arguments, options: &Options) -> Result<()> {
    let wants = |part: &str| {
        arguments.only.is_empty() || arguments.only.iter().any(|name| name == part || name == "pressure")
    };
    let mut system = System::of(Kind::Agents, options);
    let (mut done, mut planned) = (Vec::new(), None);
    if wants("busy") {
        done.push(("four CPU-bound threads per core", kills(&system, arguments, || CpuLoad::start(4)).await));
    }
    if wants("slow-disk") {
        let slow = async {
            let disk = SlowDisk::under(&mut system.options)?;
            kills(&system, arguments, || disk.slow_down()).await
        };
        done.push(("every sync takes 50 ms more", slow.await));
    }
    if wants("distance") {
        let far = tokio::task::block_in_place(|| network_latency::measure(arguments, options));
        planned = far.as_ref().ok().map(|(_, planned)| planned.cell());
        done.push(("20 ms round trip between the hosts", far.map(|(killed, _)| killed)));
    }
    let mut rows = Vec::new();
    for (what, gaps) in done {
        let Some(gaps) = page.keep(what, gaps) else { continue };
        page.check_at_most(&format!("longest outage, {what}"), gaps.numbers.max(), TARGET_MS, "ms");
        rows.push(vec![what.to_owned(), gaps.cell(), gaps.terms.iter().max().unwrap_or(&0).to_string()]);
    }
    let runs = 4 * arguments.runs;
    page.section("Under pressure", &format!("`kill -9` of the primary's mysqld, {runs} times."));
    page.table(&["meanwhile", "clients wait", "most terms for one failover"], &rows);
    if let Some(planned) = planned {
        page.paragraph(&format!("Between those hosts a planned switchover takes {planned}."));
    }
    Ok(())
}

/// Measures crashes under pressure. The guard that `press` returns is held from before the crash until the rows are
/// checked.
async fn kills<T>(system: &System, arguments: &Arguments, press: impl Fn() -> Result<T>) -> Result<Outages> {
    let mut gaps = Outages::default();
    for _ in 0..arguments.runs {
        let cluster = system.start().await?;
        for _ in 0..4 {
            let logs: Vec<_> = cluster.nodes().iter().map(Node::agent_log).collect();
            let before: Vec<_> =
                logs.iter().map(|log| std::fs::read(log).map_or(0, |text| text.len())).collect();
            let missed = gaps.numbers.values().iter().filter(|ms| **ms > TARGET_MS).count();
            kill_and_heal(system, &cluster, arguments, &mut gaps, press()?).await?;
            let has_missed = gaps.numbers.values().iter().filter(|ms| **ms > TARGET_MS).count() > missed;
            if has_missed || gaps.terms.last() > Some(&1) {
                // Read the logs now, because they are removed with the cluster.
                for (log, from) in logs.iter().zip(before) {
                    let text = std::fs::read(log)?;
                    eprintln!(
                        "{}:\n{}",
                        log.display(),
                        String::from_utf8_lossy(text.get(from..).unwrap_or_default())
                    );
                }
            }
        }
    }
    Ok(gaps)
}

/// Compiles a C file from this source directory.
fn compile(source: &str, options: &[&str], to: &Path) -> Result<()> {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src").join(source);
    let built = Command::new("cc").args(options).arg("-o").arg(to).arg(&source).status().context("cc")?;
    ensure!(built.success(), "cc cannot build {}", source.display());
    Ok(())
}

/// A library that delays the syncs of agents and servers.
struct SlowDisk(TempDir);

impl SlowDisk {
    const FLAG: &str = "slow";

    fn under(options: &mut Options) -> Result<SlowDisk> {
        let dir = tempfile::tempdir()?;
        let library = dir.path().join("slow_sync.so");
        let flag = format!("-DFLAG=\"{}\"", dir.path().join(Self::FLAG).display());
        compile("slow_sync.c", &["-shared", "-fPIC", &flag], &library)?;
        options.environment.push(("LD_PRELOAD".to_owned(), library.display().to_string()));
        Ok(SlowDisk(dir))
    }

    fn slow_down(&self) -> Result<NamedTempFile> {
        Ok(tempfile::Builder::new().prefix(Self::FLAG).rand_bytes(0).tempfile_in(&self.0)?)
    }
}

/// Threads that load the CPU until this value is dropped.
pub(crate) struct CpuLoad {
    over: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl CpuLoad {
    pub(crate) fn start(each_core: u32) -> Result<CpuLoad> {
        let cores = std::thread::available_parallelism().context("the number of cores")?.get();
        let over = Arc::new(AtomicBool::new(false));
        let mut busy = CpuLoad { over: Arc::clone(&over), threads: Vec::new() };
        for _ in 0..cores * each_core as usize {
            let over = Arc::clone(&over);
            let compute = move || while !over.load(Ordering::Relaxed) {};
            busy.threads.push(std::thread::Builder::new().name("busy".to_owned()).spawn(compute)?);
        }
        Ok(busy)
    }
}

impl Drop for CpuLoad {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            // The threads only spin, so they have no error to report.
            let _ = thread.join();
        }
    }
}
