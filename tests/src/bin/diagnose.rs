//! Runs the real diagnosis for the dashboard's stand-in agent. Reads the `nodes` of `GET /api/v1/cluster` from
//! standard input, and prints the `health` and the `rows` that the first node would report.

use anyhow::{Context, Result};
use serde_json::{Value, json};
use xenon_api::NodeStatus;
use xenon_diagnosis::{Cluster, Node, Silence};

fn main() -> Result<()> {
    let answers: Vec<Value> = serde_json::from_reader(std::io::stdin().lock())?;
    let statuses: Vec<Option<NodeStatus>> =
        serde_json::from_value(answers.iter().map(|it| it["status"].clone()).collect())?;
    let nodes: Vec<Node> = answers
        .iter()
        .zip(&statuses)
        .map(|(answer, status)| {
            let text = |key| answer[key].as_str().unwrap_or_default();
            Node {
                id: text("id"),
                status: status.as_ref().ok_or_else(|| Silence::Other(text("error").to_owned())),
            }
        })
        .collect();
    let local = nodes.first().context("the list of nodes is empty")?.id;
    let cluster = Cluster::new(local, nodes);
    let health = cluster.health();
    Ok(serde_json::to_writer(std::io::stdout(), &json!({"rows": cluster.rows(&health), "health": health}))?)
}
