//! `xenoncli adopt`: brings a serving primary and its replicas under their agents.
//!
//! All checks precede the first change. The steps follow from the servers' state, so the command can be repeated.

use crate::access::Access;
use crate::commands::import::refusal_for;
use crate::failure::{Failure, Outcome};
use crate::output::{self, Output, note};
use crate::session::{ANSWER_TIMEOUT, Answer, REQUEST_TIMEOUT, Session, unexpected_response};
use crate::views::Object;
use serde_json::json;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use xenon_api::{AdoptRequest, NodeStatus, Request, Response};
use xenon_election::{NodeId, Standing};
use xenon_plan::adoption::{Adoption, ServerFacts, Step, plan};

const FACTS_TIMEOUT: Duration = Duration::from_secs(20);
/// Longer than the agent's own limit.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(100);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, clap::Args)]
pub(crate) struct AdoptArguments {
    /// The agents of the other servers, separated by commas.
    #[arg(value_name = "NODES")]
    nodes: Vec<String>,
    /// List the steps, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// How long each restart, and each wait for the replicas, may take.
    #[arg(long, value_name = "SECONDS", default_value_t = 900, value_parser = crate::arguments::time::timeout)]
    wait: u32,
}

struct Run<'a> {
    session: &'a Session,
    nodes: Vec<String>,
    primary: &'a str,
    limit: Duration,
}

pub(crate) async fn run(options: AdoptArguments, asks: bool, access: &Access, output: Output) -> Outcome {
    let session = Session::open(access).await?;
    let own = session.status(session.local()).await?;
    let mut ids = super::import::named_nodes(&session, &options.nodes).await?;
    ids.extend(own.members.iter().map(|member| member.id.clone()).chain([own.id.clone()]));
    ids.sort();
    ids.dedup();
    let nodes: Vec<String> = ids.iter().map(ToString::to_string).collect();
    let mut statuses = Vec::new();
    for answer in session.ask_each(&nodes, REQUEST_TIMEOUT).await {
        statuses.push(*answer.status?);
    }
    let leader = leader_of(&own, &statuses)?;
    let mut servers = Vec::new();
    for node in &nodes {
        servers.push(facts(&session, node).await?);
    }
    let names = session.names_of(&statuses);
    let adoption = plan(&servers, leader.as_deref()).map_err(|obstacles| refusal_for(&obstacles, &names))?;
    let steps: Vec<String> =
        adoption.steps.iter().map(|step| names.substitute(&adoption.describe(step))).collect();
    if steps.is_empty() {
        return output::done(
            output,
            &adoption.primary,
            "the servers form a cluster already, and need no restart",
        );
    }
    let list: String = steps.iter().zip(1..).map(|(step, number)| format!("{number:>3}. {step}\n")).collect();
    if options.dry_run {
        return match output {
            Output::Json => output::json(&Object::new(vec![("ok", json!(true)), ("steps", json!(steps))])),
            Output::Table => output::print(&format!("The adoption would:\n{list}Nothing was changed.")),
        };
    }
    if asks {
        note(&list);
        names.confirm("Go on")?;
    }
    let Adoption { primary, steps: planned } = &adoption;
    let run = Run { session: &session, nodes, primary, limit: Duration::from_secs(options.wait.into()) };
    for (step, text) in planned.iter().zip(&steps) {
        note(text);
        run.carry_out(step).await.map_err(|failure| {
            let advice = failure.hint_text().map(|hint| format!("{hint}. Then ")).unwrap_or_default();
            Failure::new(names.substitute(failure.what()))
                .hint(format!("{advice}repeat the command, which continues here"))
        })?;
    }
    let primary = run.await_members().await?;
    output::done(
        output,
        &primary,
        &names.substitute(&format!("the servers are adopted, and {primary} is the primary")),
    )
}

/// Returns the leader if the cluster is formed. Refuses nodes of which only some are its members.
fn leader_of(own: &NodeStatus, statuses: &[NodeStatus]) -> Outcome<Option<String>> {
    if let Some(other) = statuses.iter().find(|status| status.cluster != own.cluster) {
        return Err(Failure::new(format!(
            "{} and {} are not both new, nor in one cluster",
            own.id, other.id
        ))
        .hint("add a node to an existing cluster with: xenoncli cluster add"));
    }
    if own.cluster.is_none() {
        return Ok(None);
    }
    let leader = own
        .leader
        .as_ref()
        .ok_or_else(|| Failure::new("the cluster has no leader").hint("see xenoncli status"))?;
    Ok(Some(leader.to_string()))
}

async fn facts(session: &Session, node: &str) -> Outcome<ServerFacts> {
    match session.ask(node, Request::Adopt(AdoptRequest::Facts), FACTS_TIMEOUT).await? {
        Response::Adoption(facts) => Ok(*facts),
        _ => Err(unexpected_response(node)),
    }
}

impl Run<'_> {
    async fn carry_out(&self, step: &Step) -> Outcome {
        match step {
            Step::Change(node, change) => {
                let request = Request::Adopt(AdoptRequest::Change(change.clone()));
                self.session.ask(node, request, CHANGE_TIMEOUT).await.map(drop)
            }
            Step::CatchUp => self.catch_up().await,
            Step::Restart(node) => self.restart(node).await,
            Step::Form => {
                let nodes = self.nodes.iter().map(NodeId::new).collect();
                let request = Request::FormAround { nodes, keep: NodeId::new(self.primary) };
                self.session.execute(self.primary, request, Instant::now() + REQUEST_TIMEOUT).await?;
                self.await_members().await.map(drop)
            }
            Step::SwitchOver => self.switch_over().await,
        }
    }

    /// Repeats an attempt until it succeeds, and returns its last failure when the time is over.
    async fn until<T>(&self, attempt: impl AsyncFn() -> Outcome<T>) -> Outcome<T> {
        let end = Instant::now() + self.limit;
        loop {
            match attempt().await {
                Err(_) if Instant::now() < end => sleep(POLL_INTERVAL).await,
                result => return result,
            }
        }
    }

    async fn catch_up(&self) -> Outcome {
        let logged = async || {
            let primary = facts(self.session, self.primary).await?;
            if primary.anonymous_transactions > 0 {
                return Err(Failure::new("transactions without a GTID are still open on the primary"));
            }
            Ok(primary.logged)
        };
        let logged = self.until(logged).await?;
        for node in self.nodes.iter().filter(|node| *node != self.primary) {
            let settled = async || {
                let channel = facts(self.session, node).await?.channel.unwrap_or_default();
                if channel.error.is_empty() && !(channel.runs && channel.applied.has_reached(&logged)) {
                    return Err(Failure::new(format!("{node} has not caught up")));
                }
                Ok(channel.error)
            };
            let error = self.until(settled).await?;
            if !error.is_empty() {
                return Err(
                    Failure::new(format!("the replication of {node} fails: {error}")).hint("repair it")
                );
            }
        }
        Ok(())
    }

    async fn restart(&self, node: &str) -> Outcome {
        let before = self.session.status(node).await?.mysqld.pid;
        self.session.ask(node, Request::MysqlRestart, REQUEST_TIMEOUT).await?;
        let restarted = async || {
            let status = self.session.status(node).await?;
            if status.mysqld.pid == before || !status.mysql.alive {
                let what = format!("the server of {node} has not restarted: {}", status.mysqld.last_error);
                return Err(Failure::new(what).hint("see its error log"));
            }
            facts(self.session, node).await
        };
        let wrong = self.until(restarted).await?.at_restart;
        if wrong.is_empty() {
            return Ok(());
        }
        Err(Failure::new(format!("the restart of {node} has not changed {}", wrong.join(", ")))
            .hint("remove the later option or persisted value that overrides it"))
    }

    async fn switch_over(&self) -> Outcome {
        let has_moved = async || {
            let own = self.session.status(self.primary).await?;
            if own.leader.as_ref().is_some_and(|leader| *leader != own.id) {
                return Ok(());
            }
            let request = Request::Switchover { target: None, dry_run: false, wait_ms: 0 };
            self.session.ask(self.primary, request, REQUEST_TIMEOUT).await?;
            // An attempt that is aborted has paused the clients, so the next one must not follow at once.
            sleep(ANSWER_TIMEOUT).await;
            Err(Failure::new("the switchover has not ended").hint("see xenoncli events"))
        };
        self.until(has_moved).await?;
        self.await_members().await.map(drop)
    }

    /// Waits until there is a primary whose commits wait for a replica, and all others follow it. Returns the primary.
    async fn await_members(&self) -> Outcome<String> {
        let is_complete = async || {
            let answers = self.session.ask_each(&self.nodes, ANSWER_TIMEOUT).await;
            let statuses = || answers.iter().filter_map(Answer::status);
            let follows = |status: &&NodeStatus| {
                let replicates =
                    status.mysql.replication.as_ref().is_some_and(|it| it.io_running && it.sql_running);
                replicates && status.leader.is_some() && !status.takes_writes() && status.errant.is_empty()
            };
            let primary = statuses().find(|status| status.leads() && status.takes_writes());
            let voters =
                primary.map_or(0, |it| it.members.iter().filter(|it| it.standing == Standing::Voter).count());
            let joining =
                primary.is_some_and(|it| it.members.iter().any(|it| it.standing == Standing::Joining));
            let has_voters = !joining || primary.is_some_and(|it| voters >= xenon_rolling::voters_max(it));
            match primary {
                Some(primary) if has_voters && statuses().filter(follows).count() + 1 == self.nodes.len() => {
                    Ok(primary.id.to_string())
                }
                _ => Err(Failure::new("the cluster is formed, but not all members follow a primary")
                    .hint("see xenoncli status")),
            }
        };
        self.until(is_complete).await
    }
}
