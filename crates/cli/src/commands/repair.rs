//! `xenoncli repair`: shows the step that the status recommends, and takes it after a confirmation.
//!
//! The state can change between a dry run and the next run. `--yes` therefore never confirms a step that can lose
//! commits, and `--confirm` never confirms any other.

mod choices;

use super::change::{self, Change};
use super::{handover, majority, rebuild, site};
use crate::access::Access;
use crate::arguments::{ChangeArguments, RebuildArguments};
use crate::failure::{Failure, Outcome};
use crate::names::Names;
use crate::output::{self, Output};
use crate::prompt::Prompter;
use crate::session::{Answer, REQUEST_TIMEOUT, Session};
use crate::table::wrap_text;
use crate::views::Object;
use crate::warnings;
use clap::{Args, ValueHint};
use serde_json::json;
use xenon_api::{Command, Obstacle, Request};
use xenon_diagnosis::{Remedy, Repair, RepairStep};
use xenon_operations::majority::END_DELAY_TIMEOUT;

const WIDTH: usize = 100;

#[derive(Debug, Args)]
pub(crate) struct RepairArguments {
    /// Show the step and its risk, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Confirm a step that loses no commits.
    #[arg(long, short, conflicts_with = "dry_run")]
    yes: bool,
    /// Confirm a step that can lose commits, with the name of the node that becomes the primary, or of its site.
    #[arg(long, value_name = "NODE|SITE", value_hint = ValueHint::Other, conflicts_with_all = ["dry_run", "yes"])]
    confirm: Option<String>,
    /// Accept a site with a single server, whose commits wait for no replica.
    #[arg(long)]
    without_replica: bool,
}

pub(crate) async fn run(options: RepairArguments, access: &Access, output: Output) -> Outcome {
    let mut session = Session::open(access).await?;
    let mut answers = session.cluster().await;
    if let Err(Obstacle::NewerMembers(node)) = warnings::cluster(session.local(), &answers).choices() {
        // Some members were not asked, and would count as lost.
        session = open_on(node.as_str(), access).await?;
        answers = session.cluster().await;
    }
    if answers.iter().all(|answer| answer.status().is_none()) {
        return Err(super::status::silence(&session, answers));
    }
    let names = session.names_of(answers.iter().filter_map(Answer::status));
    let cluster = warnings::cluster(session.local(), &answers);
    let Some(repair) = cluster.repair() else {
        return nothing_to_repair(&options, &session, output);
    };
    if let Some(obstacle) = &repair.obstacle {
        output::note(&describe(&repair, None, &names));
        return Err(blocked(obstacle, &session).await.reworded(|text| names.substitute(text)));
    }
    let remedy = match &repair.step {
        None => None,
        Some(RepairStep::Choose(choices)) => {
            let offer = choices::Offer { cluster: &cluster, repair: &repair, choices, names: &names };
            return offer.run(&options, &session, output).await;
        }
        Some(RepairStep::Run(remedy)) => Some(remedy),
    };
    if options.dry_run {
        return show(&repair, remedy, &session, &names, output).await;
    }
    output::note(&describe(&repair, remedy, &names));
    let Some(remedy) = remedy else {
        return Err(Failure::new("nothing was changed: the agents cannot repair this")
            .hint("follow the advice above; xenoncli status shows all problems"));
    };
    take(remedy, options, &session, &names, access, output).await
}

async fn blocked(obstacle: &Obstacle, session: &Session) -> Failure {
    if let Obstacle::UnknownPosition { node, .. } = obstacle {
        // W1: a crashed primary that is cut off starts its server once it is asked. The answer itself is of no use.
        drop(session.ask(node.as_str(), Request::SurvivorFacts, REQUEST_TIMEOUT).await);
    }
    majority::refused(obstacle)
}

fn nothing_to_repair(options: &RepairArguments, session: &Session, output: Output) -> Outcome {
    const HEALTHY: &str = "nothing needs a repair";
    // A script that names a primary must not take success for a sign that this node is the primary.
    if options.confirm.is_some() {
        return Err(Failure::new(format!("nothing was changed: {HEALTHY}")).hint("see xenoncli status"));
    }
    if options.dry_run && output == Output::Json {
        return output::json(&Object::new(json_fields(None, None)));
    }
    output::done(output, session.local(), HEALTHY)
}

/// Returns the step in words, and what it risks.
fn explain(remedy: &Remedy) -> (String, &'static str) {
    const NO_RISK: &str = "none for the data";
    let node = &remedy.node;
    match &remedy.command {
        Command::StartAgent | Command::RestartAgent | Command::Unknown => (remedy.to_string(), NO_RISK),
        Command::StartServer => {
            (format!("start mysqld on {node}"), "somebody may have stopped it on purpose")
        }
        Command::KillServer => (
            format!("kill mysqld on {node}, which its agent then starts again"),
            "its clients are disconnected, and the server runs its crash recovery",
        ),
        Command::Enable => {
            (format!("let {node} vote and lead again"), "somebody may have disabled it on purpose")
        }
        Command::Resume => {
            ("end the pause".to_owned(), "a failover can interrupt the work that the pause protects")
        }
        Command::EndMaintenance { node } => (
            format!("end the maintenance of {node}"),
            "its agent starts mysqld, although somebody may be working on it",
        ),
        Command::EndDelay => (
            format!("end the replication delay of {node}, so that it can be elected"),
            "it applies everything in its relay logs, including any mistake that the delay has held back",
        ),
        Command::CancelSwitchover => ("dismiss the scheduled switchover".to_owned(), NO_RISK),
        Command::RebuildMe | Command::Rebuild { .. } => (
            format!("rebuild {} from another member", rebuilt_node(remedy)),
            "its data is replaced once the copy is verified, and the copy puts load on the donor",
        ),
        Command::AddMember { node } => (
            format!("add {node} to the cluster"),
            "if it has transactions that the cluster lacks, they go into its quarantine, and it is rebuilt",
        ),
        Command::GiveVotes { nodes } => {
            (format!("let {} vote", nodes.join(", ")), "commits then wait for one of these nodes")
        }
        Command::RemoveMembers { nodes } => {
            (format!("remove {} from the cluster", nodes.join(", ")), "the cluster survives fewer failures")
        }
        Command::EndSiteMove { site } => (
            format!("end the site switchover, and keep the primary in site {site}"),
            "commits wait for no replica until a second voter works",
        ),
        Command::RejoinSite { site } => (
            format!("add the members of site {site} again"),
            "commits that only they have go into their quarantine, and those servers are rebuilt",
        ),
        Command::SkipFencing => (
            format!("let {node} accept writes without fencing the old primary"),
            "split brain, unless the old primary's host is off or isolated",
        ),
        Command::LeadWithErrant => (
            format!("let {node} lead with its errant transactions"),
            "they become the cluster's, even if a client was told that they were rolled back, and commits that only the \
             missing nodes have are lost",
        ),
        Command::ForceMajority { node } => {
            (format!("make {node} the primary"), "acknowledged commits may be lost")
        }
        Command::PromoteSite { site } => (
            format!("make site {site} active without the other site"),
            "the last commits may be lost, and a site that still runs goes on accepting writes",
        ),
    }
}

fn rebuilt_node(remedy: &Remedy) -> &str {
    match &remedy.command {
        Command::Rebuild { node } => node,
        _ => remedy.node.as_str(),
    }
}

/// Returns the name that confirms a step which can lose commits; `None` for any other step.
fn name_to_confirm(remedy: &Remedy) -> Option<&str> {
    match &remedy.command {
        Command::PromoteSite { site } => Some(site),
        Command::ForceMajority { .. } | Command::LeadWithErrant | Command::SkipFencing => {
            Some(remedy.node.as_str())
        }
        _ => None,
    }
}

fn describe(repair: &Repair, remedy: Option<&Remedy>, names: &Names) -> String {
    let mut lines = vec![("Problem:", repair.problem.clone())];
    lines.extend(repair.manual.iter().map(|remedy| ("First:", format!("if you can, {remedy}"))));
    if let Some(remedy) = remedy {
        let (step, risk) = explain(remedy);
        lines.extend([("Step:", step), ("Risk:", risk.to_owned())]);
    }
    let title = names.title().map(|title| title + "\n").unwrap_or_default();
    title + &labelled(lines, names)
}

fn labelled(lines: Vec<(&str, String)>, names: &Names) -> String {
    let line = |(label, text): (&str, String)| {
        let text = wrap_text(&output::printable(&names.substitute(&text)), WIDTH - 9);
        format!("{label:<9}{}\n", text.replace('\n', "\n         "))
    };
    lines.into_iter().map(line).collect()
}

fn json_fields(repair: Option<&Repair>, remedy: Option<&Remedy>) -> Vec<(&'static str, serde_json::Value)> {
    vec![
        ("ok", json!(true)),
        ("problem", json!(repair.map(|repair| &repair.problem))),
        ("manual", json!(repair.map_or(&[][..], |repair| &repair.manual))),
        ("step", json!(remedy)),
        ("risk", json!(remedy.map(|remedy| explain(remedy).1))),
        ("confirm", json!(remedy.and_then(name_to_confirm))),
    ]
}

async fn show(
    repair: &Repair,
    remedy: Option<&Remedy>,
    session: &Session,
    names: &Names,
    output: Output,
) -> Outcome {
    if output == Output::Json {
        return output::json(&Object::new(json_fields(Some(repair), remedy)));
    }
    let text = describe(repair, remedy, names);
    if let Some(Remedy { command: Command::PromoteSite { site }, .. }) = remedy {
        output::print(&text)?;
        return site::promote(session, site.clone(), true, None, output).await;
    }
    output::print(&format!("{text}Nothing was changed."))
}

async fn take(
    remedy: &Remedy,
    options: RepairArguments,
    session: &Session,
    names: &Names,
    access: &Access,
    output: Output,
) -> Outcome {
    let Some(name) = name_to_confirm(remedy) else {
        ask_for_yes(&options, names)?;
        return take_lossless(remedy, session, access, output).await;
    };
    if options.yes {
        return Err(Failure::new("nothing was changed: --yes does not confirm a step that can lose commits")
            .hint(format!("see what may be lost with --dry-run, and confirm with --confirm {name}")));
    }
    if let Command::PromoteSite { site } = &remedy.command {
        return site::promote(session, site.clone(), false, options.confirm, output).await;
    }
    ask_for_node(name, options.confirm, names)?;
    match remedy.command {
        Command::LeadWithErrant => handover::with_errant(&open_on(name, access).await?, false, output).await,
        _ => send(session, name, Request::SkipFencing, output).await,
    }
}

fn ask_for_yes(options: &RepairArguments, names: &Names) -> Outcome {
    if options.confirm.is_some() {
        return Err(Failure::new("nothing was changed: the next step chooses no primary")
            .hint("confirm it with --yes"));
    }
    if options.yes {
        return Ok(());
    }
    names.confirm("Take this step").map_err(|failure| failure.hint("in scripts: --yes"))
}

fn ask_for_node(node: &str, confirmed: Option<String>, names: &Names) -> Outcome {
    let answer = confirmed.unwrap_or_else(|| {
        let question = format!("To go on, type the name of the node: {}", names.full(node));
        let mut prompter = Prompter { from: &mut std::io::stdin().lock(), to: &mut std::io::stderr() };
        prompter.ask(&question, "", |answer| Ok(answer.to_owned())).unwrap_or_default()
    });
    if names.find(&answer).is_ok_and(|found| found.as_str() == node) {
        return Ok(());
    }
    Err(Failure::new(format!("nothing was changed: the step concerns {}", names.full(node)))
        .hint(format!("in scripts: --confirm {node}")))
}

async fn take_lossless(remedy: &Remedy, session: &Session, access: &Access, output: Output) -> Outcome {
    let node = remedy.node.as_str();
    let change = async |change, nodes: &[String]| {
        change::run(change, ChangeArguments { nodes: nodes.to_vec(), no_wait: false }, access, output).await
    };
    match &remedy.command {
        Command::StartServer => send(session, node, Request::MysqlStart, output).await,
        Command::KillServer => send(session, node, Request::MysqlKill, output).await,
        Command::Enable => send(session, node, Request::RaftEnable, output).await,
        Command::Resume => send(session, node, Request::Resume, output).await,
        Command::CancelSwitchover => send(session, node, Request::CancelSwitchover, output).await,
        Command::EndDelay => {
            let (by, message) = session.execute(node, Request::EndDelay, END_DELAY_TIMEOUT).await?;
            output::done(output, &by, &session.names().await.substitute(&message))
        }
        Command::EndMaintenance { node } => {
            send(session, node, Request::Maintenance { until_unix_ms: None }, output).await
        }
        Command::RebuildMe | Command::Rebuild { .. } => {
            let session = open_on(rebuilt_node(remedy), access).await?;
            rebuild::run(&session, RebuildArguments::default(), output).await
        }
        Command::AddMember { node } => change(Change::Add, std::slice::from_ref(node)).await,
        Command::GiveVotes { nodes } => change(Change::Add, nodes).await,
        Command::RemoveMembers { nodes } => change(Change::Remove, nodes).await,
        Command::EndSiteMove { site } => {
            let request = Request::SwitchSite { site: site.clone(), dry_run: false, without_replica: false };
            send(session, node, request, output).await
        }
        Command::RejoinSite { site } => site::rejoin(session, site, output).await,
        Command::StartAgent
        | Command::RestartAgent
        | Command::Unknown
        | Command::SkipFencing
        | Command::LeadWithErrant
        | Command::ForceMajority { .. }
        | Command::PromoteSite { .. } => Err(Failure::new("nothing was changed").hint(remedy.to_string())),
    }
}

async fn open_on(node: &str, access: &Access) -> Outcome<Session> {
    Session::open(&Access { on: Some(node.to_owned()), ..access.clone() }).await
}

async fn send(session: &Session, node: &str, request: Request, output: Output) -> Outcome {
    let (by, message) = session.execute(node, request, REQUEST_TIMEOUT).await?;
    output::done(output, &by, &session.names().await.substitute(&message))
}
