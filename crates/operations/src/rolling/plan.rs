//! Plans a rolling operation, runs it and reports the result.

use super::blocker::{self, Settling, Unfit};
use super::executor::Executor;
use super::order::{self, Step};
use super::upgrade;
use crate::claim::{Claimant, Scope};
use crate::overlap::{self, Conflicts};
use crate::{Agents, Failure, Outcome, REQUEST_TIMEOUT, ask, diagnose, leader, plan_switchover};
use std::time::Duration;
use xenon_api::{Assignment, CheckedGlobal, NodeStatus, Operation, Request, Response};
use xenon_diagnosis::upgrade::Server;
use xenon_election::NodeId;

/// An operation that is applied to one node at a time.
#[derive(Debug, Clone)]
pub enum Work {
    /// Restart the servers of these nodes; of all when none is named.
    Restart(Vec<NodeId>),
    /// Persist global variables, and restart the servers if a variable takes effect only at startup.
    Set(Vec<Assignment>),
    /// Restart the servers that do not run the installed version, or that have old system tables.
    Upgrade {
        /// Limits the upgrade to the members of this site.
        site: Option<String>,
    },
}

impl Work {
    pub(super) fn operation(&self) -> Operation {
        match self {
            Work::Restart(_) | Work::Set(_) => Operation::Rolling,
            Work::Upgrade { .. } => Operation::Upgrade,
        }
    }
}

/// A rolling operation that has not started.
#[derive(Debug)]
pub struct Plan {
    operation: Operation,
    leader: NodeStatus,
    unfit: Unfit,
    blocker: Option<String>,
    /// The work in progress that does not block.
    overlaps: Vec<String>,
    /// The affected nodes.
    nodes: Vec<String>,
    settings: Vec<Setting>,
    steps: Vec<Step>,
    /// All servers, if the operation is an upgrade.
    upgrade: Option<Vec<Server>>,
}

/// The preview of a rolling operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DryRun {
    /// The description of each step, in order.
    pub steps: Vec<String>,
    /// Conditions that currently block the operation.
    pub blockers: Vec<String>,
    /// Advance notes for the operator.
    pub notes: Vec<String>,
}

/// The result of a rolling operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ended {
    /// All steps succeeded.
    pub ok: bool,
    /// A summary; after a failure, the cause and the progress.
    pub message: String,
    /// Advice for resuming; empty after a success.
    pub hint: String,
    /// Nodes that are done.
    pub done: Vec<String>,
    /// Nodes that remain to be done.
    pub left: Vec<String>,
}

/// A variable to set on all nodes.
#[derive(Debug)]
struct Setting {
    assignment: Assignment,
    /// The current values, formatted for display.
    now: String,
    primary_first: bool,
}

impl Plan {
    /// Reads the cluster's status and has every server validate the values. Changes nothing.
    ///
    /// # Errors
    /// There is no leader, a node has no server, no replica could take over, a server rejects a
    /// value, or an upgrade would fail.
    pub async fn of(agents: &impl Agents, work: Work) -> Outcome<Plan> {
        let operation = work.operation();
        let mut answers = overlap::survey(agents, operation).await;
        if operation == Operation::Upgrade {
            answers = upgrade::without_outdated(answers);
        }
        let Conflicts { refusals, notes: overlaps } = Conflicts::among(operation, &answers);
        let Some(leader) = leader(&answers).cloned() else {
            let why = diagnose(agents.local(), &answers).no_primary().map(|why| why.text());
            let why = why.unwrap_or_else(|| "no primary is seen from here".to_owned());
            return Err(Failure::new(why).hint("see xenoncli status"));
        };
        let unfit = blocker::unfit(&answers);
        let blocker =
            blocker::first(&answers, leader.id.as_str(), Settling::Nobody, &unfit).map(|it| it.text);
        let blocker = refusals.into_iter().next().or(blocker);
        let with_data = leader.members.iter().filter(|member| !member.witness);
        let with_data: Vec<String> = with_data.map(|member| member.id.to_string()).collect();
        // Another command's restart would fail the survey, and hide the real obstacle.
        let is_claimed =
            answers.iter().filter_map(|answer| answer.status()).any(|status| status.claim.is_some());
        let mut upgrade = None;
        let (nodes, settings, steps) = match work {
            Work::Upgrade { .. } if is_claimed => (Vec::new(), Vec::new(), Vec::new()),
            Work::Upgrade { site } => {
                let servers = upgrade.insert(upgrade::survey_site(agents, &leader, site.as_deref()).await?);
                let pending = servers.iter().filter(|server| server.needs_restart());
                let pending: Vec<NodeId> = pending.map(|server| NodeId::new(server.node.clone())).collect();
                let steps = if pending.is_empty() { Vec::new() } else { order::restarts(&leader, &pending)? };
                (restarted(&steps), Vec::new(), steps)
            }
            Work::Restart(only) => {
                let steps = order::restarts(&leader, &only)?;
                (restarted(&steps), Vec::new(), steps)
            }
            Work::Set(settings) => {
                let nodes = with_data;
                let settings = check(agents, &nodes, settings, leader.id.as_str()).await?;
                let restarts = settings.iter().any(|one| one.assignment.at_start);
                let steps = if restarts { order::restarts(&leader, &[])? } else { Vec::new() };
                (nodes, settings, steps)
            }
        };
        Ok(Plan { operation, leader, unfit, blocker, overlaps, nodes, settings, steps, upgrade })
    }

    /// The leader's status when the plan was made.
    pub fn leader(&self) -> &NodeStatus {
        &self.leader
    }

    /// Describes the work in progress that the operation may disturb.
    pub fn overlaps(&self) -> &[String] {
        &self.overlaps
    }

    /// Checks that the operation may start.
    ///
    /// # Errors
    /// Returns the first blocker.
    pub fn check(&self) -> Outcome {
        let Some(blocker) = &self.blocker else { return Ok(()) };
        Err(Failure::new(format!("not begun: {blocker}"))
            .hint("see xenoncli status, and repeat the command when that is resolved"))
    }

    /// Describes the effect on clients, if there is any.
    pub fn consequence(&self) -> Option<String> {
        if self.steps.is_empty() {
            return None;
        }
        let at_start = self.group(|one| one.assignment.at_start);
        let why = match at_start.is_empty() {
            true => String::new(),
            false => format!("{} requires a restart. ", names(&at_start)),
        };
        let from = self.steps.iter().find_map(|step| match step {
            Step::SwitchOver(from) => Some(from),
            Step::Restart(_) => None,
        });
        let from = from.map(|from| format!("; before its turn a replica takes over from {from}"));
        Some(format!(
            "{why}mysqld restarts on {}{}. Clients there have to connect again",
            restarted(&self.steps).join(", then "),
            from.unwrap_or_default()
        ))
    }

    /// Lists the steps and their blockers.
    pub async fn dry_run(&self, agents: &impl Agents) -> DryRun {
        let mut blockers: Vec<String> = self.blocker.iter().cloned().collect();
        let mut notes: Vec<String> = self.upgrade.iter().flatten().map(Server::change).collect();
        notes.extend_from_slice(&self.overlaps);
        if self.steps.iter().any(|step| matches!(step, Step::SwitchOver(_))) {
            match plan_switchover(agents, self.leader.id.as_str(), None).await {
                Ok(plan) => {
                    notes.extend(order::notes(&self.leader, Some(&plan.target)));
                    notes.extend(plan.notes);
                    blockers.extend(plan.blockers);
                }
                Err(failure) => blockers.push(failure.what().to_owned()),
            }
        } else if !self.steps.is_empty() {
            notes.extend(order::notes(&self.leader, None));
        }
        let settings = self.settings.iter().map(Setting::line);
        let steps = settings.chain(self.steps.iter().map(ToString::to_string)).collect();
        DryRun { steps, blockers, notes }
    }

    /// Runs the steps until all are done, one fails, or `stop` completes. `wait` is the timeout per server.
    pub async fn carry_out(
        &self,
        agents: &impl Agents,
        wait: Duration,
        stop: impl Future<Output = ()> + Send,
    ) -> Ended {
        let mut work = Executor::new(agents, wait, self.leader.id.as_str(), self.unfit.clone());
        let claimant = Claimant::new(agents, Scope::of_cluster(&self.leader), self.operation)
            .reporting(work.progress.clone());
        let claimed = async {
            let held = claimant.acquire().await?;
            let ended = tokio::select! {
                ended = claimant.while_held(held, Box::pin(self.all_steps(agents, &mut work))) => ended,
                () = stop => Err(Failure::new("interrupted; the agents finish the step in progress")),
            };
            // If this fails, the maintenance expires by itself.
            let _ = work.restarter.end_maintenance().await;
            claimant.release().await;
            ended
        };
        let ended = claimed.await;
        let done = work.done;
        let left: Vec<String> = self.nodes.iter().filter(|node| !done.contains(node)).cloned().collect();
        let failure = match ended {
            Ok(message) => return Ended { ok: true, message, hint: String::new(), done, left },
            Err(failure) => failure,
        };
        let list = |nodes: &[String]| if nodes.is_empty() { "none".to_owned() } else { nodes.join(", ") };
        let message = format!("{}. Done: {}. Not done: {}", failure.what(), list(&done), list(&left));
        let resume_hint = self.resume_hint(&left);
        let hint = match failure.hint_text() {
            None => format!("resolve this fault (xenoncli status), then {resume_hint}"),
            Some(hint) => format!("{hint}; then {resume_hint}"),
        };
        Ended { ok: false, message, hint, done, left }
    }

    /// Returns the closing message.
    async fn all_steps<A: Agents>(&self, agents: &A, work: &mut Executor<'_, A>) -> Outcome<String> {
        if let Some(servers) = &self.upgrade {
            let nodes: Vec<String> = servers.iter().map(|server| server.node.clone()).collect();
            return Box::pin(work.upgrade_all(&nodes, &self.steps)).await;
        }
        let leader = self.leader.id.as_str();
        let (primary, replicas): (Vec<String>, Vec<String>) =
            self.nodes.iter().cloned().partition(|node| node == leader);
        let replicas_first = [replicas.clone(), primary.clone()].concat();
        let groups = [
            ([primary, replicas].concat(), self.group(|one| one.primary_first)),
            (replicas_first.clone(), self.group(|one| !one.primary_first && !one.assignment.at_start)),
            (replicas_first, self.group(|one| one.assignment.at_start)),
        ];
        for (nodes, group) in groups.iter().filter(|(_, group)| !group.is_empty()) {
            agents.note(&format!("{}: set on {}", names(group), nodes.join(", then ")));
            work.set(nodes, group).await?;
        }
        if !self.steps.is_empty() {
            work.done.clear();
        }
        work.restart_all(&self.steps).await?;
        Ok(self.message())
    }

    fn group(&self, is_in: fn(&Setting) -> bool) -> Vec<Assignment> {
        self.settings.iter().filter(|one| is_in(one)).map(|one| one.assignment.clone()).collect()
    }

    fn message(&self) -> String {
        let nodes = self.nodes.join(", ");
        match self.settings.is_empty() {
            true => format!("restarted: {nodes}"),
            false => {
                let all: Vec<&str> = self.settings.iter().map(|one| one.assignment.name.as_str()).collect();
                format!("{} set on {nodes}", all.join(", "))
            }
        }
    }

    fn resume_hint(&self, left: &[String]) -> String {
        if self.upgrade.is_some() {
            return "repeat the command".to_owned();
        }
        if self.settings.is_empty() {
            return format!("xenoncli rolling restart {}", left.join(" "));
        }
        let former = self.settings.iter().map(|one| format!("{} was {}", one.assignment.name, one.now));
        let former = former.collect::<Vec<_>>().join("; ");
        format!("repeat the command, or set the former values ({former})")
    }
}

impl Setting {
    /// Describes the change for a dry run.
    fn line(&self) -> String {
        let Assignment { name, at_start, .. } = &self.assignment;
        let how = match (at_start, self.primary_first) {
            (true, _) => "for the next start, because the server reads it only at startup",
            (false, true) => "the primary first, since replicas must be able to apply its writes",
            (false, false) => "the replicas first",
        };
        format!("{name} is persisted on every node, {how} (now {})", self.now)
    }
}

/// Has every server validate the values. A rejection aborts the operation before anything is changed.
async fn check(
    agents: &impl Agents,
    nodes: &[String],
    settings: Vec<Assignment>,
    leader: &str,
) -> Outcome<Vec<Setting>> {
    let mut found: Vec<(&String, Vec<CheckedGlobal>)> = Vec::new();
    for node in nodes {
        let request = Request::CheckGlobals { assignments: settings.clone() };
        match ask(agents, node, request, REQUEST_TIMEOUT).await? {
            Response::Globals { variables } if variables.len() == settings.len() => {
                found.push((node, variables));
            }
            _ => return Err(Failure::unexpected_response(node)),
        }
    }
    let planned = settings.into_iter().enumerate().map(|(place, assignment)| {
        let all: Vec<(&String, &CheckedGlobal)> =
            found.iter().filter_map(|(node, all)| Some((*node, all.get(place)?))).collect();
        let at_start = all.iter().any(|(_, one)| one.at_start);
        let of_leader = all.iter().find(|(node, _)| *node == leader);
        let now = of_leader.map(|(_, one)| one.value.as_str()).unwrap_or_default();
        let primary_first = !at_start && order::is_primary_first(&assignment.name, now, &assignment.value);
        let is_alike = all.iter().all(|(_, one)| one.value == now);
        let each = || all.iter().map(|(node, one)| format!("{} on {node}", one.value)).collect::<Vec<_>>();
        let now = if is_alike { now.to_owned() } else { each().join(", ") };
        Setting { assignment: Assignment { at_start, ..assignment }, now, primary_first }
    });
    Ok(planned.collect())
}

fn names(settings: &[Assignment]) -> String {
    settings.iter().map(|one| one.name.as_str()).collect::<Vec<_>>().join(", ")
}

fn restarted(steps: &[Step]) -> Vec<String> {
    let node = |step: &Step| match step {
        Step::Restart(node) => Some(node.clone()),
        Step::SwitchOver(_) => None,
    };
    steps.iter().filter_map(node).collect()
}
