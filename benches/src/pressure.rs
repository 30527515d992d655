//! A host in trouble: threads that only compute on every core, or a disk that is slow to sync.

use crate::Arguments;
use crate::gaps::{Gaps, kill_and_heal};
use crate::page::{Page, judged};
use crate::system::{Kind, System};
use anyhow::{Context, Result, ensure};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use tempfile::{NamedTempFile, TempDir};
use xenon_testkit::{Node, Options};

/// Every kill is over within this, milliseconds.
const TARGET_MS: f64 = 1_500.0;

pub(crate) async fn measure(page: &mut Page, arguments: &Arguments, options: &Options) -> Result<()> {
    let mut system = System::of(Kind::Agents, options);
    let mut done = Vec::new();
    if !arguments.only.iter().any(|name| name == "slow-disk") {
        done.push((
            "four threads a core that only compute",
            kills(&system, arguments, || Busy::start(4)).await,
        ));
    }
    let slow = async {
        let disk = SlowDisk::under(&mut system.options)?;
        kills(&system, arguments, || disk.slow_down()).await
    };
    done.push(("every sync takes 50 ms more", slow.await));
    let mut rows = Vec::new();
    for (what, gaps) in done {
        let Some(gaps) = page.keep(what, gaps) else { continue };
        rows.push(vec![
            what.to_owned(),
            judged(gaps.cell(), gaps.numbers.max() <= TARGET_MS),
            gaps.terms_max.to_string(),
        ]);
    }
    let runs = 4 * arguments.runs;
    page.section(
        "Under pressure",
        &format!("`kill -9` of the primary's mysqld, {runs} times. The target is 1.5 s for each."),
    );
    page.table(&["meanwhile", "clients wait", "most terms for one failover"], &rows);
    Ok(())
}

/// The pressure lasts as long as what `press` gives: from before a kill until the rows are checked.
async fn kills<T>(system: &System, arguments: &Arguments, press: impl Fn() -> Result<T>) -> Result<Gaps> {
    let mut gaps = Gaps::default();
    for _ in 0..arguments.runs {
        let cluster = system.start().await?;
        for _ in 0..4 {
            let logs: Vec<_> = cluster.nodes().iter().map(Node::agent_log).collect();
            let before: Vec<_> =
                logs.iter().map(|log| std::fs::read(log).map_or(0, |text| text.len())).collect();
            let missed = gaps.numbers.values().iter().filter(|ms| **ms > TARGET_MS).count();
            kill_and_heal(system, &cluster, arguments, &mut gaps, press()?).await?;
            if gaps.numbers.values().iter().filter(|ms| **ms > TARGET_MS).count() > missed {
                // The cluster is gone by the time that anybody asks why.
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

/// A library that delays the syncs of agents and servers.
struct SlowDisk(TempDir);

impl SlowDisk {
    const FLAG: &str = "slow";

    fn under(options: &mut Options) -> Result<SlowDisk> {
        let folder = tempfile::tempdir()?;
        let library = folder.path().join("slow_sync.so").display().to_string();
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/src/slow_sync.c");
        let flag = format!("-DFLAG=\"{}\"", folder.path().join(Self::FLAG).display());
        let built = Command::new("cc")
            .args(["-shared", "-fPIC", &flag, "-o", &library, source])
            .status()
            .context("cc")?;
        ensure!(built.success(), "cc cannot build {source}");
        options.environment.push(("LD_PRELOAD".to_owned(), library));
        Ok(SlowDisk(folder))
    }

    fn slow_down(&self) -> Result<NamedTempFile> {
        Ok(tempfile::Builder::new().prefix(Self::FLAG).rand_bytes(0).tempfile_in(&self.0)?)
    }
}

/// Keeps the host busy as long as it lives.
pub(crate) struct Busy {
    over: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Busy {
    pub(crate) fn start(each_core: u32) -> Result<Busy> {
        let cores = std::thread::available_parallelism().context("the number of cores")?.get();
        let over = Arc::new(AtomicBool::new(false));
        let mut busy = Busy { over: Arc::clone(&over), threads: Vec::new() };
        for _ in 0..cores * each_core as usize {
            let over = Arc::clone(&over);
            let compute = move || while !over.load(Ordering::Relaxed) {};
            busy.threads.push(std::thread::Builder::new().name("busy".to_owned()).spawn(compute)?);
        }
        Ok(busy)
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            // It can only have ended.
            let _ = thread.join();
        }
    }
}
