//! Executes the steps of a rolling operation. Each step starts only when the cluster is healthy.

use super::blocker::{self, Settling, Unfit};
use super::order::Step;
use super::upgrade::{self, Server};
use super::{
    Agents, Answer, Failed, Kind, Outcome, SwitchedOver, leader, request_change, status, switch_over,
};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::{Instant, sleep};
use xenon_api::{Assignment, Code, NodeStatus, Request, SystemTables};
use xenon_gtid::GtidSet;

const OBSERVE_INTERVAL: Duration = Duration::from_millis(300);
/// An agent that misses this many polls is down. A single miss may only mean that it is busy.
const POLL_ATTEMPTS_MAX: u32 = 4;
/// The maximum age of the server observation in an agent's status.
const STATUS_AGE_MAX: Duration = Duration::from_millis(1_200);
/// A replica has caught up if it reaches a sampled position of the primary within this time.
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(3);
/// The number of failed starts after which the operation aborts.
const STARTS_MAX: u64 = 3;
/// The length of a node's maintenance, which the operation renews. That of a killed command ends by itself.
const MAINTENANCE: Duration = Duration::from_secs(20);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(8);
/// The wait for a primary while a switchover of an interrupted operation completes.
const SWITCHOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// The progress of a rolling operation.
pub(super) struct Executor<'a, A> {
    agents: &'a A,
    /// The timeout per server.
    wait: Duration,
    leader: String,
    unfit: Unfit,
    /// Nodes that are done.
    pub(super) done: Vec<String>,
    /// The node that is in maintenance for its restart, and the time of the last renewal.
    maintained: Option<(String, Instant)>,
    is_upgrade: bool,
}

impl<'a, A: Agents> Executor<'a, A> {
    pub(super) fn new(agents: &'a A, wait: Duration, leader: &str, unfit: Unfit) -> Self {
        Self {
            agents,
            wait,
            leader: leader.to_owned(),
            unfit,
            done: Vec::new(),
            maintained: None,
            is_upgrade: false,
        }
    }

    pub(super) async fn restart_all(&mut self, steps: &[Step]) -> Outcome {
        for step in steps {
            match step {
                Step::Restart(node) => self.restart(node).await?,
                Step::SwitchOver(from) => self.switch_over(from).await?,
            }
        }
        Ok(())
    }

    /// Restarts the servers, and returns the closing message. The checks run again before each step, because clients may
    /// create accounts meanwhile.
    pub(super) async fn upgrade_all(&mut self, nodes: &[String], steps: &[Step]) -> Outcome<String> {
        self.is_upgrade = true;
        for node in nodes {
            self.wait_for_system_tables(node).await?;
        }
        for step in steps {
            upgrade::survey(self.agents, nodes).await?;
            self.restart_all(std::slice::from_ref(step)).await?;
        }
        upgrade::conclusion(&upgrade::survey(self.agents, nodes).await?)
    }

    /// Returns the state in which the agent's upgrade has left the system tables.
    async fn wait_for_system_tables(&mut self, node: &str) -> Outcome<SystemTables> {
        let begun = Instant::now();
        let mut is_announced = false;
        loop {
            let tables = Server::of(self.agents, node).await?.facts.system_tables;
            if tables != SystemTables::Upgrading {
                return Ok(tables);
            }
            if !std::mem::replace(&mut is_announced, true) {
                self.agents.note(&format!("{node}: its system tables are being upgraded"));
            }
            self.check_timeout(begun, || format!("{node} is still upgrading its system tables"))?;
            self.pause().await;
        }
    }

    async fn restart(&mut self, node: &str) -> Outcome {
        let answers = self.poll_cluster().await;
        if let Some(why) = blocker::commits_would_stall(&answers, &self.leader, node) {
            return Err(Failed::new(why));
        }
        let before = status(self.agents, node).await?.mysqld;
        self.agents.note(&format!("{node}: mysqld restarts"));
        let begun = Instant::now();
        self.begin_maintenance(node).await?;
        request_change(self.agents, node, Request::MysqlRestart).await?;
        loop {
            self.pause().await;
            // The agent normally keeps running. If it restarts now, wait for it too.
            let Ok(status) = status(self.agents, node).await else {
                self.check_timeout(begun, || format!("{node} does not answer"))?;
                continue;
            };
            if status.mysql.alive && status.mysqld.pid.is_some() && status.mysqld.pid != before.pid {
                break;
            }
            let error = &status.mysqld.last_error;
            if status.mysqld.starts >= before.starts + STARTS_MAX && !status.mysql.alive {
                return Err(Failed::new(format!("mysqld of {node} does not come up: {error}")));
            }
            self.check_timeout(begun, || format!("mysqld of {node} does not answer yet: {error}"))?;
        }
        if self.is_upgrade
            && let SystemTables::Failed(error) = self.wait_for_system_tables(node).await?
        {
            return Err(Failed::new(format!("mariadb-upgrade has failed on {node}: {error}")));
        }
        self.settle(Settling::Node(node)).await?;
        self.end_maintenance().await?;
        self.agents.note(&format!("{node}: back, and has caught up, after {} s", begun.elapsed().as_secs()));
        self.done.push(node.to_owned());
        Ok(())
    }

    async fn switch_over(&mut self, from: &str) -> Outcome {
        let term = status(self.agents, from).await?.view_id;
        let SwitchedOver { target, took } = switch_over(self.agents, from, term, None, self.wait).await?;
        self.agents.note(&format!("{target}: the primary in place of {from}, after {} ms", took.as_millis()));
        self.leader = target.to_string();
        // Otherwise the old primary's priority could make it leader again before its restart.
        self.begin_maintenance(from).await?;
        self.settle(Settling::Everybody).await
    }

    /// Sets variables on these nodes, one after the other. Each must go on replicating before the next is touched.
    pub(super) async fn set(&mut self, nodes: &[String], assignments: &[Assignment]) -> Outcome {
        self.done.clear();
        for node in nodes {
            request_change(self.agents, node, Request::SetGlobals { assignments: assignments.to_vec() })
                .await?;
            if assignments.iter().any(|assignment| !assignment.at_start) {
                sleep(STATUS_AGE_MAX).await;
                self.settle(Settling::Node(node)).await?;
            }
            self.done.push(node.clone());
        }
        Ok(())
    }

    /// Waits until no blocker remains and the replicas have caught up.
    async fn settle(&mut self, settling: Settling<'_>) -> Outcome {
        let begun = Instant::now();
        // The primary's executed GTID set, and when it was sampled.
        let mut goal: Option<(Instant, GtidSet)> = None;
        loop {
            let mut answers = self.poll_cluster().await;
            if self.is_upgrade {
                answers = upgrade::without_outdated(answers);
            }
            if let Some(blocker) = blocker::first(&answers, &self.leader, settling, &self.unfit) {
                if !blocker.transient {
                    return Err(Failed::new(blocker.text));
                }
                self.check_timeout(begun, || blocker.text)?;
                goal = None;
            } else {
                let statuses = || answers.iter().filter_map(|answer| answer.status());
                let primary = statuses().find(|status| status.id.as_str() == self.leader);
                let executed = primary.map(|status| status.mysql.executed.clone()).unwrap_or_default();
                let is_there = |set: &GtidSet| statuses().all(|status| has_executed(status, set));
                match &goal {
                    Some((since, set)) if is_there(set) => {
                        if since.elapsed() < CAUGHT_UP_WITHIN {
                            return Ok(());
                        }
                        goal = Some((Instant::now(), executed));
                    }
                    Some(_) => self.check_timeout(begun, || "a replica does not catch up".to_owned())?,
                    None => goal = Some((Instant::now(), executed)),
                }
            }
            self.pause().await;
        }
    }

    /// Waits for the next observation, and renews the maintenance.
    async fn pause(&mut self) {
        sleep(OBSERVE_INTERVAL).await;
        if let Some((node, renewed)) = self.maintained.clone()
            && renewed.elapsed() >= RENEWAL_INTERVAL
        {
            // The next observation shows an agent that does not answer.
            let _ = self.begin_maintenance(&node).await;
        }
    }

    /// Fetches all statuses, and hides the maintenance that this operation started.
    async fn poll_cluster(&self) -> Vec<Answer> {
        let mut answers = self.agents.cluster().await;
        for _ in 1..POLL_ATTEMPTS_MAX {
            if answers.iter().all(|answer| answer.status.is_ok()) {
                break;
            }
            sleep(OBSERVE_INTERVAL).await;
            answers = self.agents.cluster().await;
        }
        let node = self.maintained.as_ref().map(|(node, _)| node);
        let maintained = answers.iter_mut().filter(|answer| node == Some(&answer.id));
        for status in maintained.filter_map(|answer| answer.status.as_deref_mut().ok()) {
            if status.unfit_cause() == Some(Code::Maintenance) {
                status.unfit = None;
            }
            status.maintenance.clear();
        }
        answers
    }

    fn check_timeout(&self, begun: Instant, why: impl FnOnce() -> String) -> Outcome {
        if begun.elapsed() < self.wait {
            return Ok(());
        }
        Err(Failed::new(format!("{}; timed out after {} s (--wait)", why(), self.wait.as_secs())))
    }

    /// Keeps the node from being chosen as primary, and silences its warnings.
    async fn begin_maintenance(&mut self, node: &str) -> Outcome {
        let until_unix_ms = Some(maintenance_end_ms());
        self.maintained = Some((node.to_owned(), Instant::now()));
        request_change(self.agents, node, Request::Maintenance { until_unix_ms }).await
    }

    /// Ends the maintenance of the restarted node. Also called after an abort.
    pub(super) async fn end_maintenance(&mut self) -> Outcome {
        let Some((node, _)) = self.maintained.take() else { return Ok(()) };
        request_change(self.agents, &node, Request::Maintenance { until_unix_ms: None }).await.map_err(
            |failed| match failed.kind {
                Kind::Silence => failed,
                _ => failed.hint("if another rolling operation runs, let it finish"),
            },
        )
    }
}

/// Gives the last step of an interrupted upgrade up to `wait` to finish. The plan reports whatever still blocks afterwards.
pub async fn wait_for_interrupted_step(agents: &impl Agents, wait: Duration) {
    let begun = Instant::now();
    let mut announced = String::new();
    // A server that has restarted needs more time to catch up.
    let mut has_seen_restart = false;
    while begun.elapsed() < wait {
        let answers = upgrade::without_outdated(agents.cluster().await);
        has_seen_restart |= answers.iter().filter_map(Answer::status).any(is_restarting);
        let Some(what) = unfinished_step(&answers, begun.elapsed(), has_seen_restart) else { return };
        if what != announced {
            agents.note(&format!("waiting: {what}"));
            announced = what;
        }
        sleep(OBSERVE_INTERVAL).await;
    }
}

fn is_restarting(status: &NodeStatus) -> bool {
    let is_rolled =
        status.own_maintenance().is_some_and(|window| window.until_unix_ms <= maintenance_end_ms());
    is_rolled || status.mysqld.running && !status.mysql.alive
}

fn unfinished_step(answers: &[Answer], waited: Duration, has_seen_restart: bool) -> Option<String> {
    let Some(primary) = leader(answers) else {
        let has_answers = answers.iter().any(|answer| answer.status.is_ok());
        return (has_answers && waited < SWITCHOVER_TIMEOUT).then(|| "there is no primary".to_owned());
    };
    let mut windows = answers.iter().filter_map(|answer| answer.status()?.own_maintenance());
    if let Some(window) = windows.find(|window| window.until_unix_ms <= maintenance_end_ms()) {
        return Some(format!("{} is in the maintenance of another rolling operation", window.node));
    }
    let is_patient = waited < MAINTENANCE || has_seen_restart;
    let blocker =
        blocker::first(answers, primary.id.as_str(), Settling::Everybody, &blocker::unfit(answers))?;
    (blocker.transient && is_patient).then_some(blocker.text)
}

/// Returns the end of a maintenance that begins now.
fn maintenance_end_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from((since + MAINTENANCE).as_millis()).unwrap_or(u64::MAX)
}

/// Whether the node has executed `set`. A node without a server, such as a witness, always passes.
fn has_executed(status: &NodeStatus, set: &GtidSet) -> bool {
    !status.mysql.alive || status.mysql.executed.contains_set(set)
}
