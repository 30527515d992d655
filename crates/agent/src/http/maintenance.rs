//! Handlers for node maintenance and for forcing a new majority after nodes are permanently lost.

use super::App;
use super::agent_client::{STATUS_TIMEOUT, unexpected_response};
use super::bodies::{Json, Node, endpoint, endpoints};
use super::change::{Answer, Done, WAIT_MAX_MS, read_time};
use super::cluster_access::{ClusterAccess, problem};
use super::guard::Who;
use super::problem::{Problem, json};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use xenon_api::{LeftOrLost, MajorityPlan, Operation, Refusal, Request, Response as AgentResponse};
use xenon_election::NodeId;
use xenon_operations::overlap::admit;
use xenon_operations::{Agents, majority, plan_switchover, switch_over};

/// `POST /api/v1/nodes/{id}/maintenance`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct MaintenanceBody {
    /// The RFC 3339 end time, at most 30 days ahead.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub(crate) until: String,
    /// If the node leads: the longest wait for switchover blockers to clear, in milliseconds.
    #[serde(default)]
    #[cfg_attr(test, schemars(range(max = 20000)))]
    pub(crate) wait_ms: u64,
    /// Only returns the switchover plan, if the node leads.
    #[serde(default)]
    pub(crate) dry_run: bool,
}

/// `POST /api/v1/force-majority`. Set either `dry_run` or `confirm`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct MajorityBody {
    /// Only describes each node's data, and the possible loss.
    #[serde(default)]
    pub(crate) dry_run: bool,
    /// The new primary, `host:port`. Its data becomes the cluster's.
    #[serde(default)]
    pub(crate) confirm: Option<String>,
    /// The lost nodes from the dry run. The request is refused if that set has changed. Defaults to the nodes that do
    /// not answer now.
    #[serde(default)]
    #[cfg_attr(test, schemars(length(max = 64)))]
    pub(crate) lost: Vec<String>,
}

/// The plan for continuing without the lost members.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Majority {
    /// The most up-to-date survivor, to be passed as `confirm`.
    #[cfg_attr(test, schemars(with = "String"))]
    pub(crate) keep: NodeId,
    /// The members that do not answer, and would be removed.
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub(crate) lost: Vec<NodeId>,
    /// Every member.
    pub(crate) nodes: Vec<LeftOrLost>,
    /// Descriptions of the data that may be lost.
    pub(crate) losses: Vec<String>,
}

pub(super) async fn begin_maintenance(
    app: App,
    who: Who,
    Node(node): Node,
    Json(MaintenanceBody { until, wait_ms, dry_run }): Json<MaintenanceBody>,
) -> Answer {
    if wait_ms > WAIT_MAX_MS {
        return Err(Problem::bad_request(format!("wait_ms is more than {WAIT_MAX_MS}"), "wait shorter"));
    }
    let until_unix_ms = Some(read_time("until", &until)?);
    let AgentResponse::Status(status) =
        app.inner.agent_client.node(&node, Request::Status, &who.0, STATUS_TIMEOUT).await?
    else {
        return Err(unexpected_response(&node));
    };
    let leads = status.leads();
    let cluster_access = ClusterAccess::new(&app, &who);
    if dry_run {
        if leads {
            return Ok(json(&plan_switchover(&cluster_access, node.as_str(), None).await.map_err(problem)?));
        }
        let message = format!("{node} does not lead: writes are unaffected, and reads go to other nodes");
        return Ok(json(&Done { ok: true, node, message }));
    }
    if leads {
        admit(&cluster_access, Operation::Switchover).await.map_err(problem)?;
        let wait = Duration::from_millis(wait_ms);
        switch_over(&cluster_access, node.as_str(), status.view_id, None, wait).await.map_err(problem)?;
    }
    cluster_access.change_on(node, Request::Maintenance { until_unix_ms }).await
}

pub(super) async fn end_maintenance(app: App, who: Who, Node(node): Node) -> Answer {
    app.at(node, Request::Maintenance { until_unix_ms: None }, &who).await
}

pub(super) async fn force_majority(
    app: App,
    who: Who,
    Json(MajorityBody { dry_run, confirm, lost }): Json<MajorityBody>,
) -> Answer {
    let confirmed = match (&confirm, dry_run) {
        (Some(node), false) => Some(endpoint(node)?),
        (None, true) => None,
        _ => {
            return Err(Problem::bad_request(
                "either \"dry_run\" or \"confirm\" is needed",
                "preview the possible data loss with \"dry_run\": true, then name the surviving node in \"confirm\"",
            ));
        }
    };
    let lost = if lost.is_empty() { None } else { Some(endpoints(&lost)?) };
    let agents = ClusterAccess::new(&app, &who);
    let plan = majority::plan(&agents, agents.local()).await.map_err(problem)?;
    let Some(node) = confirmed else {
        let lost = plan.lost();
        let MajorityPlan { keep, nodes, losses } = plan;
        return Ok(json(&Majority { keep, lost, nodes, losses }));
    };
    if !plan.nodes.iter().any(|one| one.node == node && !one.is_lost) {
        return Err(Problem::refused(Refusal::new(
            format!("nothing was changed: {node} is not among the nodes that are left"),
            format!("confirm {}, which has the most recent data", plan.keep),
        )));
    }
    let lost = lost.unwrap_or_else(|| plan.lost());
    app.at(node, Request::ForceMajority { lost, dry_run: false }, &who).await
}
