//! `cluster force-majority`: chooses a primary when the nodes that answer cannot elect one.

use crate::access::Access;
use crate::arguments::ForceArguments;
use crate::failure::{Failure, Outcome};
use crate::names::Names;
use crate::output::{self, Output};
use crate::session::{Session, strange};
use crate::table::in_lines;
use crate::talk::Talk;
use crate::views::Object;
use serde_json::json;
use std::fmt::Write;
use std::time::{Duration, Instant};
use xenon_api::{MajorityPlan, Reply, Request, Response};
use xenon_election::NodeId;
use xenon_rolling::{Kind, wait_for_primary};

/// An agent asks the others for two seconds at most, and saves its record then.
const ANSWER: Duration = Duration::from_secs(8);
/// An old primary whose commits still wait for the lost nodes is killed, and starts again, before it goes on.
const WAIT: Duration = Duration::from_secs(120);
/// Between two attempts to reach an agent.
const PAUSE: Duration = Duration::from_millis(100);
/// Columns of the terminal that sentences are broken for.
const WIDTH: usize = 100;

pub(crate) async fn run(options: ForceArguments, access: &Access, output: Output) -> Outcome {
    let session = Session::open(access).await?;
    let plan = plan(&session).await?;
    let known = session.names().await;
    if options.dry_run {
        return match output {
            Output::Json => output::json(&as_json(&plan)),
            Output::Table => output::print(&format!("{}\nNothing was changed.", told(&known.told(plan)))),
        };
    }
    let node = match options.confirm {
        Some(name) => session.node(&name).await?,
        None => typed(&plan, &known)?,
    };
    let begun = Instant::now();
    let lost = plan.lost();
    let request = Request::ForceMajority { lost: lost.clone(), dry_run: false };
    match session.ask(node.as_str(), request, ANSWER).await? {
        Response::Done { .. } => {}
        _ => return Err(strange(node.as_str())),
    }
    serves(&session, node.as_str()).await?;
    let message = format!(
        "{node} is the primary, after {} ms; removed: {}. What was decided: xenoncli failover show. To add nodes: \
         xenoncli cluster add NODE,NODE",
        begun.elapsed().as_millis(),
        if lost.is_empty() { "none".to_owned() } else { names(&lost) }
    );
    output::done(output, node.as_str(), &known.tell(&message))
}

/// Its host may be busy with the crash recovery of its server: that the agent does not answer at once says nothing.
async fn serves(session: &Session, node: &str) -> Outcome {
    let until = Instant::now() + WAIT;
    loop {
        let left = until.saturating_duration_since(Instant::now());
        match wait_for_primary(session, node, None, left).await {
            Err(failed) if failed.kind == Kind::Silence && !left.is_zero() => tokio::time::sleep(PAUSE).await,
            outcome => return Ok(outcome?),
        }
    }
}

/// Of this host's agent, or of one that knows the members better.
async fn plan(session: &Session) -> Outcome<MajorityPlan> {
    let mut node = session.entry().await?.id.to_string();
    for _ in 0..3 {
        let request = Request::ForceMajority { lost: Vec::new(), dry_run: true };
        match session.call(&node, request, ANSWER).await {
            Ok(Reply::Ok(Response::Majority(plan))) => return Ok(plan),
            Ok(Reply::Ok(_)) => return Err(strange(&node)),
            Ok(Reply::Refused(refusal)) => match &refusal.ask {
                Some(other) => node = other.to_string(),
                None => return Err(Failure::refused(&node, &refusal)),
            },
            Err(error) => return Err(Failure::call(&error)),
        }
    }
    Err(Failure::new("each node names another one to ask").hint("see xenoncli status"))
}

/// The name of a node, typed by somebody who has read what happens.
fn typed(plan: &MajorityPlan, known: &Names) -> Outcome<NodeId> {
    output::note(&told(&known.told(plan.clone())));
    let (mut from, mut to) = (std::io::stdin().lock(), std::io::stderr());
    let cluster = known.title().unwrap_or_else(|| "the cluster".to_owned());
    let keep = known.full(plan.keep.as_str());
    let question = format!("To go on, type the name of the node that keeps {cluster}: {keep}");
    let answer = Talk { from: &mut from, to: &mut to }.ask(&question, "", |answer| Ok(answer.to_owned()));
    let answer = answer.unwrap_or_default();
    let is_named = |node: &str| node == answer || known.name(node) == Some(answer.as_str());
    plan.nodes
        .iter()
        .find(|node| !node.is_lost && is_named(node.node.as_str()))
        .map(|node| node.node.clone())
        .ok_or_else(|| {
            Failure::new("nothing was changed: no node that is left was named")
                .hint(format!("in scripts: --confirm {}", plan.keep))
        })
}

fn told(plan: &MajorityPlan) -> String {
    let mut text = String::new();
    let width = plan.nodes.iter().map(|node| node.node.as_str().len()).max().unwrap_or(0);
    for node in &plan.nodes {
        let word = if node.is_lost { "lost" } else { "left" };
        let indent = " ".repeat(width + 8);
        let what = in_lines(&output::printable(&node.text), WIDTH.saturating_sub(indent.len()));
        let _ = writeln!(
            text,
            "{:<width$}  {word}  {}",
            node.node.as_str(),
            what.replace('\n', &format!("\n{indent}"))
        );
    }
    let _ = writeln!(text, "\nWhat may be lost:");
    for loss in &plan.losses {
        let _ = writeln!(text, "- {}", in_lines(&output::printable(loss), WIDTH - 2).replace('\n', "\n  "));
    }
    if plan.losses.is_empty() {
        let _ = writeln!(text, "- nothing: this cluster has never had a primary");
    }
    if plan.lost().is_empty() {
        return text + "\nNo node is removed from the cluster.";
    }
    let warning = format!(
        "Removed from the cluster: {}. Go on only if they are gone for good, and switch off what still runs there. \
         Where one runs with its old data and cannot reach {}, clients may write, too, and this cluster never gets \
         what they write.",
        names(&plan.lost()),
        plan.keep
    );
    let _ = write!(text, "\n{}", in_lines(&warning, WIDTH));
    text
}

fn as_json(plan: &MajorityPlan) -> Object {
    Object::new(vec![
        ("ok", json!(true)),
        ("keep", json!(plan.keep)),
        ("lost", json!(plan.lost())),
        ("nodes", json!(plan.nodes)),
        ("losses", json!(plan.losses)),
    ])
}

fn names(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
}
