//! L5: mysqld always starts read-only, regardless of who starts it and of persisted variables. The clients keep trying
//! all nodes, so the final check detects any commit outside the primary.

use anyhow::{Result, ensure};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use xenon_testkit::{Fault, FaultTarget, LocalCluster, Node};
use xenon_tests::{COMES_UP, HEALS, REBUILT, STATEMENT_TIMEOUT, Story, options};

/// As systemd's `RestartSec`.
const RESTARTS_AFTER: Duration = Duration::from_millis(100);

/// What a service of the system does: mysqld is started again whenever it has ended.
struct Service {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

/// Nodes whose servers a service starts, so long after they have ended.
async fn start_with_service_manager(restarts_after: Duration) -> Result<(Story, usize, Vec<Service>)> {
    let mut options = options(3)?;
    options.agent_keys.push(("mysql".to_owned(), "monitor-disabled".to_owned(), true.into()));
    let cluster = LocalCluster::create(options)?;
    let services =
        cluster.nodes().into_iter().map(|node| Service::start(&cluster, node, restarts_after)).collect();
    let leader = cluster.serve(COMES_UP).await?;
    Ok((Story::of(cluster).await?, leader, services))
}

impl Service {
    fn start(cluster: &LocalCluster, node: Node, restarts_after: Duration) -> Service {
        let stop = Arc::new(AtomicBool::new(false));
        let (mysqld, is_over) = (cluster.base().mysqld.clone(), stop.clone());
        let start = move || -> std::io::Result<Child> {
            let mut defaults = std::ffi::OsString::from("--defaults-file=");
            defaults.push(node.defaults_file());
            let mut command = Command::new(&mysqld);
            command.arg(defaults).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()
        };
        let work = move || {
            while !is_over.load(Ordering::Relaxed) {
                if let Err(error) = start().and_then(|mut child| child.wait()) {
                    eprintln!("the service cannot start mysqld: {error}");
                }
                std::thread::sleep(restarts_after);
            }
        };
        Service { stop, thread: Some(std::thread::spawn(work)) }
    }
}

impl Drop for Service {
    /// mysqld runs on: the end of the cluster ends it, and the thread that waits for that.
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        drop(self.thread.take());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn overrides_persisted_variables() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    // As MySQL Shell does on the primary of a ReplicaSet; and the agent has had no time to look.
    let persist =
        "SET PERSIST super_read_only = OFF, PERSIST read_only = OFF, PERSIST_ONLY relay_log_recovery = ON";
    story.cluster.admin(leader).await?.run(persist, STATEMENT_TIMEOUT).await?;
    let at = Instant::now();
    story.strike(Fault::Kill(leader, FaultTarget::Mysqld)).await?;
    story.taken_over(at, HEALS).await?;
    story.end_with_returned(leader).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn applies_when_service_manager_restarts_mysqld() -> Result<()> {
    let (story, leader, services) = start_with_service_manager(RESTARTS_AFTER).await?;
    let is_kept = async || {
        let count = "SELECT COUNT(*) FROM performance_schema.persisted_variables WHERE VARIABLE_NAME LIKE '%read_only'";
        let (count,) =
            story.cluster.admin(leader).await.ok()?.row::<(u8,)>(count, STATEMENT_TIMEOUT).await.ok()?;
        (count == 2).then_some(())
    };
    story.cluster.wait_until(HEALS, "the primary will start read-only", is_kept).await?;
    let at = Instant::now();
    story.strike(Fault::Kill(leader, FaultTarget::Mysqld)).await?;
    story.taken_over(at, HEALS).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    drop(services);
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// W4: a rebuild needs it down for a moment, and gets that at the first try.
#[tokio::test(flavor = "multi_thread")]
async fn rebuilds_despite_immediate_service_restarts() -> Result<()> {
    let (story, leader, services) = start_with_service_manager(Duration::ZERO).await?;
    let node = (leader + 1) % 3;
    story.begin_rebuild(node, None).await?;
    let job = story.rebuilt(node, REBUILT).await?;
    let swaps = job.lines.iter().filter(|line| line.contains("the old data is moved aside")).count();
    ensure!(swaps == 1, "{job:#?}");
    story.cluster.wait_all_following(2, HEALS).await?;
    drop(services);
    story.end(2, Vec::new()).await?;
    Ok(())
}
