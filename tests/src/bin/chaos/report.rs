//! Lines for a person, and the directory for whoever must find out why.

use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;
use xenon_testkit::LocalCluster;

/// What happened, in columns of fixed width.
#[derive(Debug)]
pub(crate) struct Report {
    dir: PathBuf,
    begun: Instant,
    lines: Mutex<Vec<String>>,
}

impl Report {
    /// Prints the heads of the columns.
    pub(crate) fn begin(dir: PathBuf) -> Self {
        let report = Self { dir, begun: Instant::now(), lines: Mutex::default() };
        report.print(format!("{:>8}  {:>5}  {:<8}  {}", "seconds", "round", "event", "what"));
        report
    }

    /// One event.
    pub(crate) fn line(&self, round: usize, event: &str, what: &str) {
        let seconds = self.begun.elapsed().as_secs_f64();
        self.print(format!("{seconds:>8.2}  {round:>5}  {event:<8}  {what}"));
    }

    fn print(&self, line: String) {
        println!("{line}");
        self.lines.lock().unwrap_or_else(PoisonError::into_inner).push(line);
    }

    /// Saves a file beside the logs.
    pub(crate) fn save(&self, name: &str, text: &str) -> Result<()> {
        fs::create_dir_all(&self.dir)?;
        Ok(fs::write(self.dir.join(name), text)?)
    }

    /// Saves the events and the logs. After a failure it also saves its description and the binary logs.
    pub(crate) fn leave(&self, cluster: &LocalCluster, wrong: Option<&str>) -> Result<()> {
        let dir = &self.dir;
        let write = || -> Result<()> {
            let lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner).join("\n");
            self.save("events.txt", &(lines + "\n"))?;
            if let Some(wrong) = wrong {
                self.save("wrong.txt", wrong)?;
            }
            for node in cluster.nodes() {
                let binlogs = wrong.and(node.binlog()).into_iter().flat_map(fs::read_dir).flatten().flatten();
                for log in binlogs.map(|entry| entry.path()).chain([node.agent_log(), node.server_log()]) {
                    let name = log.file_name().unwrap_or_default().to_string_lossy().into_owned();
                    // A node that never started has none.
                    let _ = fs::copy(&log, dir.join(format!("{}-{name}", node.name)));
                }
            }
            Ok(())
        };
        write().with_context(|| format!("the logs cannot be left in {}", dir.display()))
    }
}
