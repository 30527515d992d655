//! Forces a primary (C6): chooses a primary when the nodes that answer cannot elect one.

use crate::access::Access;
use crate::arguments::ForceArguments;
use crate::failure::{Failure, Outcome};
use crate::names::Names;
use crate::output::{self, Output};
use crate::prompt::Prompter;
use crate::session::Session;
use crate::table::wrap_text;
use crate::views::Object;
use crate::warnings;
use serde_json::json;
use std::fmt::Write;
use std::time::Instant;
use xenon_api::{MajorityPlan, Obstacle};
use xenon_election::NodeId;
use xenon_operations::majority::{self, force};
pub(super) use xenon_operations::members::list as names;

const WIDTH: usize = 100;

pub(crate) async fn run(options: ForceArguments, access: &Access, output: Output) -> Outcome {
    let session = Session::open(access).await?;
    let answers = session.cluster().await;
    warnings::cluster(session.local(), &answers)
        .ensure_one_secret()
        .map_err(|obstacle| refused(&obstacle))?;
    let plan = plan(&session).await?;
    if options.dry_run {
        let known = session.names().await;
        return match output {
            Output::Json => output::json(&Object::new(json_fields(&plan))),
            Output::Table => {
                output::print(&format!("{}\nNothing was changed.", format_plan(&known.substitute_all(plan))))
            }
        };
    }
    carry_out(&session, &plan, options.confirm.as_deref(), output).await
}

pub(super) fn refused(obstacle: &Obstacle) -> Failure {
    Failure::new(obstacle.to_string()).hint(obstacle.hint())
}

/// Returns the best surviving node, and what would be lost.
pub(super) async fn plan(session: &Session) -> Outcome<MajorityPlan> {
    majority::plan(session, session.entry().await?.id.as_str()).await
}

/// Makes the confirmed node the primary. Without one, shows the plan and asks for the node.
pub(super) async fn carry_out(
    session: &Session,
    plan: &MajorityPlan,
    confirmed: Option<&str>,
    output: Output,
) -> Outcome {
    let known = session.names().await;
    let node = match confirmed {
        Some(name) => session.node(name).await?,
        None => prompt_for_survivor(plan, &known)?,
    };
    let begun = Instant::now();
    let lost = plan.lost();
    force(session, node.as_str(), lost.clone()).await?;
    let message = format!(
        "{node} is the primary, after {} ms; removed: {}. For the report: xenoncli failover show. To add nodes: \
         xenoncli cluster add HOST:PORT,HOST:PORT",
        begun.elapsed().as_millis(),
        if lost.is_empty() { "none".to_owned() } else { names(&lost) }
    );
    output::done(output, node.as_str(), &known.substitute(&message))
}

/// Shows the consequences and asks the operator to type the surviving node's name.
fn prompt_for_survivor(plan: &MajorityPlan, known: &Names) -> Outcome<NodeId> {
    output::note(&format_plan(&known.substitute_all(plan.clone())));
    let (mut from, mut to) = (std::io::stdin().lock(), std::io::stderr());
    let cluster = known.title().unwrap_or_else(|| "the cluster".to_owned());
    let keep = known.full(plan.keep.as_str());
    let question = format!("To go on, type the name of the node that keeps {cluster}: {keep}");
    let answer = Prompter { from: &mut from, to: &mut to }.ask(&question, "", |answer| Ok(answer.to_owned()));
    let answer = answer.unwrap_or_default();
    let is_named = |node: &str| node == answer || known.name(node) == Some(answer.as_str());
    plan.nodes
        .iter()
        .find(|node| !node.is_lost && is_named(node.node.as_str()))
        .map(|node| node.node.clone())
        .ok_or_else(|| {
            Failure::new("nothing was changed: the answer is not the name of a surviving node")
                .hint(format!("in scripts: --confirm {}", plan.keep))
        })
}

pub(super) fn format_plan(plan: &MajorityPlan) -> String {
    let advice = format!(
        "Go on only if they are gone for good, and switch off what still runs there. If one of them runs with its old \
         data and cannot reach {}, it can accept writes that this cluster never receives (split brain).",
        plan.keep
    );
    format_plan_with(plan, &advice)
}

/// Formats a plan, with this advice about the members that it removes.
pub(super) fn format_plan_with(plan: &MajorityPlan, advice: &str) -> String {
    let mut text = String::new();
    let width = plan.nodes.iter().map(|node| node.node.as_str().len()).max().unwrap_or(0);
    for node in &plan.nodes {
        let word = if node.is_lost { "lost" } else { "left" };
        let indent = " ".repeat(width + 8);
        let what = wrap_text(&output::printable(&node.text), WIDTH.saturating_sub(indent.len()));
        let _ = writeln!(
            text,
            "{:<width$}  {word}  {}",
            node.node.as_str(),
            what.replace('\n', &format!("\n{indent}"))
        );
    }
    let _ = writeln!(text, "\nWhat may be lost:");
    for loss in &plan.losses {
        let _ = writeln!(text, "- {}", wrap_text(&output::printable(loss), WIDTH - 2).replace('\n', "\n  "));
    }
    if plan.losses.is_empty() {
        let _ = writeln!(text, "- nothing: this cluster has never had a primary");
    }
    if plan.lost().is_empty() {
        return text + "\nNo node is removed from the cluster.";
    }
    let warning = format!("Removed from the cluster: {}. {advice}", names(&plan.lost()));
    let _ = write!(text, "\n{}", wrap_text(&warning, WIDTH));
    text
}

pub(super) fn json_fields(plan: &MajorityPlan) -> Vec<(&'static str, serde_json::Value)> {
    vec![
        ("ok", json!(true)),
        ("keep", json!(plan.keep)),
        ("lost", json!(plan.lost())),
        ("nodes", json!(plan.nodes)),
        ("losses", json!(plan.losses)),
    ]
}
