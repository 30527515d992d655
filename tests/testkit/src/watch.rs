//! Detects split brain by polling `read_only` on all servers.

use crate::cluster::LocalCluster;
use crate::dialect;
use crate::sql::Sql;
use crate::{Account, Flavor, Node};
use anyhow::{Result, anyhow};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A server that does not answer within this is not asked again in this round.
const QUERY_TIMEOUT: Duration = Duration::from_millis(100);
const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);
/// Enough for an overlap of a minute.
const SIGHTINGS_MAX: usize = 3_000;

/// Two servers were writable at the same time.
#[derive(Debug, Clone)]
pub struct WritableOverlap {
    /// The time since the watch began.
    pub after: Duration,
    /// The time of the observation.
    pub at: Instant,
    /// The names of the two nodes.
    pub nodes: (String, String),
}

impl fmt::Display for WritableOverlap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { after, nodes: (one, two), .. } = self;
        write!(f, "{one} and {two} were both writable {:.3} s after the watch began", after.as_secs_f64())
    }
}

/// A background thread that looks for two writable servers until it is dropped.
#[derive(Debug)]
pub struct WriterWatch {
    stop: Arc<AtomicBool>,
    seen: Arc<Mutex<Vec<WritableOverlap>>>,
    thread: Option<JoinHandle<()>>,
}

impl WriterWatch {
    /// Begins to watch the nodes that the cluster has now.
    ///
    /// # Errors
    /// No thread or runtime can be made.
    pub fn start(cluster: &LocalCluster) -> Result<Self> {
        let stop = Arc::new(AtomicBool::new(false));
        let seen = Arc::new(Mutex::new(Vec::new()));
        let flavor = cluster.base().flavor;
        let probes: Vec<Probe> = cluster
            .nodes()
            .into_iter()
            .map(|node| Probe { node, flavor, account: cluster.accounts().app, sql: None })
            .collect();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (ends, sightings) = (stop.clone(), seen.clone());
        let work = move || runtime.block_on(watch(probes, &ends, &sightings));
        let thread = std::thread::Builder::new().name("writer-watch".to_owned()).spawn(work)?;
        Ok(Self { stop, seen, thread: Some(thread) })
    }

    /// Removes and returns the observations so far. A long run must do that regularly, because their number is limited.
    pub fn take(&self) -> Vec<WritableOverlap> {
        std::mem::take(&mut *self.seen.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Stops polling and returns the observations of two writable servers.
    ///
    /// # Errors
    /// The thread panicked.
    pub fn finish(mut self) -> Result<Vec<WritableOverlap>> {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.join().map_err(|_| anyhow!("the watch's thread has panicked"))?;
        }
        Ok(self.take())
    }
}

impl Drop for WriterWatch {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

struct Probe {
    node: Node,
    flavor: Flavor,
    account: Account,
    sql: Option<Sql>,
}

impl Probe {
    /// Returns whether the server answers and is writable.
    async fn is_writable(&mut self) -> bool {
        let usable = self.sql.take().filter(Sql::is_usable);
        let mut sql = match usable {
            Some(sql) => sql,
            None => match Sql::connect_within(&self.node, &self.account, CONNECT_TIMEOUT).await {
                Ok(sql) => sql,
                Err(_) => return false,
            },
        };
        let answer = sql.row::<(u8, u8)>(dialect::read_only(self.flavor), QUERY_TIMEOUT).await;
        self.sql = Some(sql);
        matches!(answer, Ok((0, 0)))
    }
}

async fn watch(mut probes: Vec<Probe>, stop: &AtomicBool, seen: &Mutex<Vec<WritableOverlap>>) {
    let began = Instant::now();
    while !stop.load(Ordering::Relaxed) {
        let writable = writable_servers(&mut probes).await;
        if writable.len() > 1 {
            // The primary may change between queries. An overlap counts only if one server is writable both before and
            // after the other is seen writable.
            let indices: Vec<usize> = writable.into_iter().collect();
            for pair in indices.windows(2) {
                let [one, two] = pair else { continue };
                if is_writable(&mut probes, *one).await
                    && is_writable(&mut probes, *two).await
                    && is_writable(&mut probes, *one).await
                {
                    let name = |index: usize| {
                        probes.get(index).map_or(String::new(), |probe| probe.node.name.clone())
                    };
                    let nodes = (name(*one), name(*two));
                    let mut seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
                    if seen.len() < SIGHTINGS_MAX {
                        seen.push(WritableOverlap { after: began.elapsed(), at: Instant::now(), nodes });
                    }
                }
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn is_writable(probes: &mut [Probe], index: usize) -> bool {
    match probes.get_mut(index) {
        Some(probe) => probe.is_writable().await,
        None => false,
    }
}

/// Returns the writable servers. Queries run concurrently, so a hung server costs only its own timeout.
async fn writable_servers(probes: &mut Vec<Probe>) -> BTreeSet<usize> {
    let asked: Vec<_> = std::mem::take(probes)
        .into_iter()
        .map(|mut probe| {
            tokio::spawn(async move {
                let writable = probe.is_writable().await;
                (probe, writable)
            })
        })
        .collect();
    let mut found = BTreeSet::new();
    for (index, answer) in asked.into_iter().enumerate() {
        let Ok((probe, writable)) = answer.await else { continue };
        if writable {
            found.insert(index);
        }
        probes.push(probe);
    }
    found
}
