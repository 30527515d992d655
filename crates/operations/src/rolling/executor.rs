//! Executes the steps of a rolling operation. Each step starts only when the cluster is healthy.

use super::blocker::{self, Settling, Unfit};
use super::order::Step;
use super::plan::Work;
use super::upgrade;
use crate::agents::{request_change, status_of, statuses};
use crate::claim::Progress;
use crate::overlap::{self, Conflicts};
use crate::restart::{MAINTENANCE, Restarter, is_in_restart_window};
use crate::{Agents, Answer, Failure, Outcome, SwitchedOver, Wait, leader, status, switch_over};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use xenon_api::{Assignment, NodeStatus, Operation, Request, SystemTables};
use xenon_diagnosis::received;
use xenon_gtid::GtidSet;

/// The maximum age of the server observation in an agent's status.
const STATUS_AGE_MAX: Duration = Duration::from_millis(1_200);
/// A replica has caught up if it reaches a sampled position of the primary within this time.
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(3);
/// The wait for a primary while a switchover of an interrupted operation completes.
const SWITCHOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// The progress of a rolling operation.
pub(super) struct Executor<'a, A> {
    agents: &'a A,
    pub(super) restarter: Restarter<'a, A>,
    /// The timeout per server.
    wait: Duration,
    leader: String,
    unfit: Unfit,
    /// Nodes that are done.
    pub(super) done: Vec<String>,
    pub(super) is_upgrade: bool,
    pub(super) progress: Progress,
}

impl<'a, A: Agents> Executor<'a, A> {
    pub(super) fn new(agents: &'a A, wait: Duration, leader: &str, unfit: Unfit) -> Self {
        Self {
            agents,
            restarter: Restarter::new(agents, wait),
            wait,
            leader: leader.to_owned(),
            unfit,
            done: Vec::new(),
            is_upgrade: false,
            progress: Progress::default(),
        }
    }

    pub(super) async fn restart_all(&mut self, steps: &[Step]) -> Outcome {
        for step in steps {
            self.progress.send_replace(Some(format!("{} server(s) done; now {step}", self.done.len())));
            // The agents can begin work of their own between two steps, such as a scheduled backup.
            let answers = self.poll_cluster().await;
            if let Some(refusal) = Conflicts::under_claim(Operation::Rolling, &answers).refusals.first() {
                return Err(Failure::new(refusal));
            }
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
    pub(super) async fn wait_for_system_tables(&mut self, node: &str) -> Outcome<SystemTables> {
        let mut wait = self.restarter.wait();
        let obstacle = format!("{node} is still upgrading its system tables");
        loop {
            let tables = upgrade::server(self.agents, node).await?.facts.system_tables;
            if tables != SystemTables::Upgrading {
                return Ok(tables);
            }
            if wait.is_news(&obstacle, Duration::ZERO) {
                self.agents.note(&format!("{node}: its system tables are being upgraded"));
            }
            self.restarter.next(&wait, &obstacle).await?;
        }
    }

    async fn restart(&mut self, node: &str) -> Outcome {
        self.agents.note(&format!("{node}: mysqld restarts"));
        let begun = Instant::now();
        self.restarter.restart(node).await?;
        if self.is_upgrade
            && let SystemTables::Failed(error) = self.wait_for_system_tables(node).await?
        {
            return Err(Failure::new(format!("mariadb-upgrade has failed on {node}: {error}")));
        }
        self.settle(Settling::Node(node)).await?;
        self.restarter.end_maintenance().await?;
        self.agents.note(&format!("{node}: back, and has caught up, after {} s", begun.elapsed().as_secs()));
        self.done.push(node.to_owned());
        Ok(())
    }

    pub(super) async fn switch_over(&mut self, from: &str) -> Outcome {
        let term = status(self.agents, from).await?.view_id;
        let SwitchedOver { target, took } = switch_over(self.agents, from, term, None, self.wait).await?;
        self.agents.note(&format!("{target}: the primary in place of {from}, after {} ms", took.as_millis()));
        self.leader = target.to_string();
        // Otherwise the old primary's priority could make it leader again before its restart.
        self.restarter.begin_maintenance(from).await?;
        self.settle(Settling::Everybody).await
    }

    /// Sets variables on these nodes, one after the other. Each must go on replicating before the next is touched.
    pub(super) async fn set(&mut self, nodes: &[String], assignments: &[Assignment]) -> Outcome {
        self.done.clear();
        for node in nodes {
            request_change(self.agents, node, Request::SetGlobals { assignments: assignments.to_vec() })
                .await?;
            self.done.push(node.clone());
            if assignments.iter().any(|assignment| !assignment.at_start) {
                sleep(STATUS_AGE_MAX).await;
                self.settle(Settling::Node(node)).await?;
            }
        }
        Ok(())
    }

    async fn poll_cluster(&self) -> Vec<Answer> {
        let answers = self.restarter.poll_cluster().await;
        if self.is_upgrade { upgrade::without_outdated(answers) } else { answers }
    }

    /// Waits until no blocker remains and the replicas have caught up.
    pub(super) async fn settle(&mut self, settling: Settling<'_>) -> Outcome {
        let wait = self.restarter.wait();
        // The primary's executed GTID set, and when it was sampled.
        let mut goal: Option<(Instant, GtidSet)> = None;
        loop {
            let answers = self.poll_cluster().await;
            if let Some(blocker) = blocker::first(&answers, &self.leader, settling, &self.unfit) {
                if !blocker.transient {
                    return Err(Failure::new(blocker.text));
                }
                goal = None;
                self.restarter.next(&wait, &blocker.text).await?;
                continue;
            }
            let is_reached = |set: &GtidSet| statuses(&answers).all(|status| has_reached(status, set));
            match &goal {
                Some((_, set)) if !is_reached(set) => {}
                Some((since, _)) if since.elapsed() < CAUGHT_UP_WITHIN => return Ok(()),
                _ => {
                    let primary = status_of(&answers, &self.leader);
                    let executed = primary.map(|status| status.mysql.executed.clone()).unwrap_or_default();
                    goal = Some((Instant::now(), executed));
                }
            }
            self.restarter.next(&wait, "a replica does not catch up").await?;
        }
    }
}

/// Gives the last step of an interrupted operation up to `limit` to finish. The plan reports whatever still blocks
/// afterwards.
pub async fn wait_for_interrupted_step(agents: &impl Agents, work: &Work, limit: Duration) {
    let answers = overlap::survey(agents, work.operation()).await;
    let is_claimed = statuses(&answers).any(|status| status.claim.is_some());
    // The upgrade of the system tables can outlast the maintenance.
    let may_be_interrupted =
        matches!(work, Work::Upgrade { .. }) || statuses(&answers).any(is_in_restart_window);
    if is_claimed || !may_be_interrupted {
        return;
    }
    let mut wait = Wait::new(limit);
    // A server that has restarted needs more time to catch up.
    let mut has_seen_restart = false;
    while !wait.is_over() {
        let answers = upgrade::without_outdated(agents.cluster().await);
        has_seen_restart |= statuses(&answers).any(is_restarting);
        let Some(what) = unfinished_step(&answers, wait.elapsed(), has_seen_restart) else { return };
        if wait.is_news(&what, Duration::ZERO) {
            agents.note(&format!("waiting: {what}"));
        }
        wait.pause().await;
    }
}

fn is_restarting(status: &NodeStatus) -> bool {
    is_in_restart_window(status) || status.mysqld.running && !status.mysql.alive
}

fn unfinished_step(answers: &[Answer], waited: Duration, has_seen_restart: bool) -> Option<String> {
    let Some(primary) = leader(answers) else {
        let has_answers = answers.iter().any(|answer| answer.status.is_ok());
        return (has_answers && waited < SWITCHOVER_TIMEOUT).then(|| "there is no primary".to_owned());
    };
    if let Some(status) = statuses(answers).find(|status| is_in_restart_window(status)) {
        return Some(format!(
            "{} is in maintenance, because another rolling operation restarts it",
            status.id
        ));
    }
    let is_patient = waited < MAINTENANCE || has_seen_restart;
    let blocker =
        blocker::first(answers, primary.id.as_str(), Settling::Everybody, &blocker::unfit(answers))?;
    (blocker.transient && is_patient).then_some(blocker.text)
}

/// Whether the node has executed `set`. A node without a server, such as a witness, always passes. A delayed replica only has
/// to receive it, because its delay can be longer than any wait.
fn has_reached(status: &NodeStatus, set: &GtidSet) -> bool {
    let mysql = &status.mysql;
    match &mysql.replication {
        _ if !mysql.alive => true,
        Some(replication) if replication.delay_s.is_some() => received(status).contains_set(set),
        _ => mysql.executed.contains_set(set),
    }
}
