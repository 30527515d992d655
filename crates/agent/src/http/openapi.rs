//! Generates the OpenAPI document from the route table and the request and response types.
//!
//! The agent serves the checked-in copy, docs/reference/openapi.json. The test here fails if that copy is outdated, and
//! rewrites it with `XENON_UPDATE=1`.

mod parameters;

use super::bodies::{
    AddAddressBody, AddressBody, BackupBody, ElectionsBody, MembersBody, MonitorBody, Nothing, PauseBody,
    PriorityBody, PurgeBody, RebuildBody, RejoinBody, RestoreBody, SwitchoverBody,
};
use super::change::Done;
use super::compat::{OldProblem, Pong, RaftStatus};
use super::doctor::DoctorBody;
use super::event_search::{Events, EventsQuery};
use super::events::StreamQuery;
use super::guard::Access;
use super::health::{Health, LagQuery};
use super::maintenance::{MaintenanceBody, Majority, MajorityBody};
use super::problem::Problem;
use super::read::{Cluster, Histories, Members, Reports, ReportsQuery, Session};
use super::rolling::{RestartBody, Rolling, RollingPlan, SetBody};
use super::routes::{ROUTES, Route};
use super::server_admin::{AccountBody, Accounts, PasswordBody, StacksBody, VariablesBody};
use schemars::generate::{SchemaGenerator, SchemaSettings};
use schemars::{JsonSchema, Schema};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use xenon_api::{CheckUp, Diagnosis, Explanation, NodeStatus, Report, Stacks, SwitchoverPlan};

/// The policy for nodes that cannot rejoin with their data.
#[derive(JsonSchema)]
#[serde(rename_all = "lowercase")]
#[allow(dead_code, reason = "only its schema is wanted")]
pub(crate) enum RejoinWord {
    /// Rebuild the node from another member, if that loses no data.
    Auto,
    /// Wait for an operator.
    Ask,
}

/// The result, or the plan if `dry_run` was set.
#[derive(JsonSchema)]
#[serde(untagged)]
#[allow(dead_code, reason = "only its schema is wanted")]
enum DoneOrPlan {
    Done(Done),
    Plan(SwitchoverPlan),
}

/// A confirmation of the start, or the plan if `dry_run` was set.
#[derive(JsonSchema)]
#[serde(untagged)]
#[allow(dead_code, reason = "only its schema is wanted")]
enum DoneOrRollingPlan {
    Done(Done),
    Plan(RollingPlan),
}

/// The result, or the plan if `dry_run` was set.
#[derive(JsonSchema)]
#[serde(untagged)]
#[allow(dead_code, reason = "only its schema is wanted")]
enum DoneOrMajority {
    Done(Done),
    Plan(Majority),
}

struct RouteDoc {
    summary: &'static str,
    query: Option<Schema>,
    body: Option<Schema>,
    answer: Option<Schema>,
    /// The response's content type.
    kind: &'static str,
}

const JSON: &str = "application/json";
const PROBLEM: &str = "application/problem+json";

fn route_doc(route: &Route, make: &mut SchemaGenerator) -> RouteDoc {
    let key = format!("{} {}", route.method, route.path);
    let of = |summary, query: Option<Schema>, body: Option<Schema>, answer: Schema| RouteDoc {
        summary,
        query,
        body,
        answer: Some(answer),
        kind: JSON,
    };
    let other = |summary, query, kind| RouteDoc { summary, query, body: None, answer: None, kind };
    macro_rules! schema {
        ($type:ty) => {
            make.subschema_for::<$type>()
        };
    }
    macro_rules! inline {
        ($type:ty) => {
            Some(<$type>::json_schema(make))
        };
    }
    match key.as_str() {
        "GET /primary" | "OPTIONS /primary" => of(
            "200 only while this node leads with a valid lease and its server is open for writes",
            None,
            None,
            schema!(Health),
        ),
        "GET /replica" | "OPTIONS /replica" => {
            let query = inline!(LagQuery);
            of(
                "200 when this node is a healthy replica that lags no more than `lag`",
                query,
                None,
                schema!(Health),
            )
        }
        "GET /read-only" | "OPTIONS /read-only" => {
            let query = inline!(LagQuery);
            of("200 when /primary or /replica is 200", query, None, schema!(Health))
        }
        "GET /health" | "OPTIONS /health" => {
            of("200 when the agent runs and its mysqld answers", None, None, schema!(Health))
        }
        "GET /live" | "OPTIONS /live" => {
            of("200 unless the agent's event loop hangs", None, None, schema!(Health))
        }
        "GET /ready" | "OPTIONS /ready" => of(
            "200 when the node has caught up since its start and is still in service",
            None,
            None,
            schema!(Health),
        ),
        "GET /headroom" | "OPTIONS /headroom" => {
            of("200 when the replicas keep up, so that batch jobs may write", None, None, schema!(Health))
        }
        "GET /metrics" => other("Metrics for Prometheus", None, "text/plain"),
        "GET /" => other("The dashboard", None, "text/html"),
        "GET /ui/{*path}" => other("The dashboard's files", None, "*/*"),
        "GET /api/v1/openapi.json" => other("This document", None, JSON),
        "GET /api/v1/session" => {
            of("The caller's login and role, and the responding node", None, None, schema!(Session))
        }
        "GET /api/v1/status" => of("This node's whole status", None, None, schema!(NodeStatus)),
        "GET /api/v1/nodes/{id}/status" => of("One member's whole status", None, None, schema!(NodeStatus)),
        "GET /api/v1/cluster" => {
            of("Every member's status, gathered by this node within a second", None, None, schema!(Cluster))
        }
        "GET /api/v1/history" => of(
            "Commits a second, connections and lag of every member's server over the last three hours",
            None,
            None,
            schema!(Histories),
        ),
        "GET /api/v1/members" => of("The members and who leads them", None, None, schema!(Members)),
        "GET /api/v1/explain" => {
            of("Why each node leads, may lead, or may not", None, None, schema!(Explanation))
        }
        "GET /api/v1/events" => {
            let query = inline!(EventsQuery);
            of("Events of one node or all nodes, oldest first", query, None, schema!(Events))
        }
        "GET /api/v1/events/stream" => {
            let query = inline!(StreamQuery);
            other(
                "Stream this node's events as server-sent events; honours Last-Event-ID",
                query,
                "text/event-stream",
            )
        }
        "GET /api/v1/doctor" => of(
            "Every member checks its server, its host and its connections to the others",
            None,
            None,
            schema!(Diagnosis),
        ),
        "POST /api/v1/doctor" => {
            let body = Some(schema!(DoctorBody));
            of("Run the doctor checks on all members and on additional nodes", None, body, schema!(Diagnosis))
        }
        "GET /api/v1/nodes/{id}/doctor" => {
            of("Run the doctor checks on one member", None, None, schema!(CheckUp))
        }
        "GET /api/v1/reports" => {
            let query = inline!(ReportsQuery);
            of("Failovers and handovers, newest first", query, None, schema!(Reports))
        }
        "GET /api/v1/reports/{id}" => {
            of("One complete report, from whichever node stores it", None, None, schema!(Report))
        }
        "GET /api/v1/rolling" => {
            of("Progress of the rolling operation that this node coordinates", None, None, schema!(Rolling))
        }
        "POST /api/v1/rolling/restart" => {
            let body = Some(schema!(RestartBody));
            of(
                "Restart all servers in turn, the primary's last; answered when it has begun",
                None,
                body,
                schema!(DoneOrRollingPlan),
            )
        }
        "POST /api/v1/rolling/set" => {
            let body = Some(schema!(SetBody));
            of(
                "Persist global variables on all nodes in turn; answered when it has begun",
                None,
                body,
                schema!(DoneOrRollingPlan),
            )
        }
        "DELETE /api/v1/rolling" => {
            of("Stop the rolling operation after the current restart", None, None, schema!(Done))
        }
        "POST /api/v1/force-majority" => {
            let body = Some(schema!(MajorityBody));
            of(
                "Continue with the surviving nodes after a permanent loss of quorum",
                None,
                body,
                schema!(DoneOrMajority),
            )
        }
        "POST /api/v1/nodes/{id}/maintenance" => {
            let body = Some(schema!(MaintenanceBody));
            of(
                "Start a node's maintenance window; a leader hands over first",
                None,
                body,
                schema!(DoneOrPlan),
            )
        }
        "DELETE /api/v1/nodes/{id}/maintenance" => of("End a node's maintenance", None, None, schema!(Done)),
        "POST /api/v1/switchover" => {
            let body = Some(schema!(SwitchoverBody));
            of(
                "Switch over to another node, now or at a set time; answered when it has begun, or is scheduled",
                None,
                body,
                schema!(DoneOrPlan),
            )
        }
        "DELETE /api/v1/switchover" => of("Cancel the scheduled switchover", None, None, schema!(Done)),
        "POST /api/v1/pause" => {
            let body = Some(schema!(PauseBody));
            of(
                "Pause the cluster: no node campaigns, and none steps down for a lost lease",
                None,
                body,
                schema!(Done),
            )
        }
        "POST /api/v1/resume" => {
            let body = Some(schema!(Nothing));
            of("Resume the cluster: elections are held again", None, body, schema!(Done))
        }
        "POST /api/v1/rejoin" => {
            let body = Some(schema!(RejoinBody));
            of("Set whether nodes that cannot rejoin are rebuilt automatically", None, body, schema!(Done))
        }
        "POST /api/v1/members" => {
            let body = Some(schema!(MembersBody));
            of("Add nodes; forms the cluster when this node has none", None, body, schema!(Done))
        }
        "DELETE /api/v1/members/{id}" => of("Remove a member", None, None, schema!(Done)),
        "POST /api/v1/nodes/{id}/priority" => {
            let body = Some(schema!(PriorityBody));
            of("Set a node's priority: which of equally recent nodes leads", None, body, schema!(Done))
        }
        "POST /api/v1/nodes/{id}/rebuild" => {
            let body = Some(schema!(RebuildBody));
            of("Rebuild a node from another's data", None, body, schema!(Done))
        }
        "DELETE /api/v1/nodes/{id}/rebuild" => {
            of("Cancel a rebuild, as long as the node's own data is untouched", None, None, schema!(Done))
        }
        "POST /api/v1/nodes/{id}/backup" => {
            let body = Some(schema!(BackupBody));
            of(
                "Back a node's data up into a directory of its host, and verify the backup",
                None,
                body,
                schema!(Done),
            )
        }
        "DELETE /api/v1/nodes/{id}/backup" => of("Cancel a backup", None, None, schema!(Done)),
        "POST /api/v1/nodes/{id}/restore" => {
            let body = Some(schema!(RestoreBody));
            of("Restore a node's data from a backup", None, body, schema!(Done))
        }
        "DELETE /api/v1/nodes/{id}/restore" => {
            of("Cancel a restore, as long as the node's own data is untouched", None, None, schema!(Done))
        }
        "POST /api/v1/nodes/{id}/elections" => {
            let body = Some(schema!(ElectionsBody));
            of("Enable or disable a node's part in elections", None, body, schema!(Done))
        }
        "POST /api/v1/nodes/{id}/purge" => {
            let body = Some(schema!(PurgeBody));
            of("Enable or disable binary log purging on a node", None, body, schema!(Done))
        }
        "POST /api/v1/nodes/{id}/variables" => {
            let body = Some(schema!(VariablesBody));
            of("Set global variables of one server", None, body, schema!(Done))
        }
        "POST /api/v1/nodes/{id}/stacks" => {
            let body = Some(schema!(StacksBody));
            of(
                "What every thread of a mysqld is doing; some tools stop it for a moment",
                None,
                body,
                schema!(Stacks),
            )
        }
        "GET /api/v1/accounts" => of("The accounts of the primary's server", None, None, schema!(Accounts)),
        "GET /api/v1/nodes/{id}/accounts" => {
            of("The accounts of one node's server", None, None, schema!(Accounts))
        }
        "POST /api/v1/accounts" => {
            let body = Some(schema!(AccountBody));
            of("Create an account; every node gets it by replication", None, body, schema!(Done))
        }
        "DELETE /api/v1/accounts/{user}/{host}" => of("Drop an account", None, None, schema!(Done)),
        "POST /api/v1/accounts/{user}/{host}/password" => {
            let body = Some(schema!(PasswordBody));
            of("Change an account's password", None, body, schema!(Done))
        }
        "POST /api/v1/nodes/{id}/mysqld/start" => {
            let body = Some(schema!(Nothing));
            of("Start mysqld", None, body, schema!(Done))
        }
        "POST /api/v1/nodes/{id}/mysqld/stop" => {
            let body = Some(schema!(Nothing));
            of("Shut mysqld down; a leader hands over first", None, body, schema!(Done))
        }
        "POST /api/v1/nodes/{id}/mysqld/kill" => {
            let body = Some(schema!(Nothing));
            of("Kill mysqld (SIGKILL)", None, body, schema!(Done))
        }
        "POST /api/v1/nodes/{id}/monitor" => {
            let body = Some(schema!(MonitorBody));
            of(
                "Switch the monitor on or off: whether mysqld is started again whenever it ends",
                None,
                body,
                schema!(Done),
            )
        }
        "POST /v1/cluster/add" => {
            let body = Some(schema!(AddAddressBody));
            of("As the Go tool: add nodes", None, body, schema!(Done))
        }
        "POST /v1/cluster/remove" => {
            let body = Some(schema!(AddressBody));
            of("As the Go tool: remove nodes", None, body, schema!(Done))
        }
        "GET /v1/raft/status" => of("As the Go tool: state, leader, nodes", None, None, schema!(RaftStatus)),
        "POST /v1/raft/trytoleader" => {
            of("As the Go tool: hand leadership over to this node", None, None, schema!(Done))
        }
        "PUT /v1/raft/disable" => of(
            "As the Go tool: this node takes no part in elections; a leader hands over first",
            None,
            None,
            schema!(Done),
        ),
        "PUT /v1/raft/enablechecksemisync" => {
            of("Has no effect: the agent always manages semi-sync", None, None, schema!(Done))
        }
        "PUT /v1/raft/disablechecksemisync" => {
            of("Go tool route without effect: the agent always manages semi-sync", None, None, schema!(Done))
        }
        "GET /v1/xenon/ping" => of("As the Go tool: check that the agent answers", None, None, schema!(Pong)),
        other => panic!("{other} is not described"),
    }
}

fn needs_login(route: &Route) -> bool {
    route.access.role().is_some()
}

/// Returns whether the request may be forwarded to another node.
fn asks_others(route: &Route) -> bool {
    route.path.starts_with("/api/v1/nodes/") || ["/api/v1/events", "/api/v1/accounts"].contains(&route.path)
}

/// Lists a route's error responses by status code.
fn problems(route: &Route, route_doc: &RouteDoc) -> Vec<(&'static str, &'static str)> {
    let mut list = Vec::new();
    if route.access != Access::Probe {
        list.push(("429", "Too many requests, or too many wrong logins, from this address"));
    }
    let is_change = route.method != "GET" && route.method != "OPTIONS";
    if needs_login(route) {
        list.push(("401", "No login, or one that is not known"));
        list.push(("503", "The agent is stopping, or too busy"));
        list.push(("504", "The agent did not answer in time"));
    }
    if matches!(route.access, Access::Switchover | Access::Operate) {
        list.push(("403", "The login lacks the role, or the request is cross-site"));
        let code = if route.path.starts_with("/v1/") { "500" } else { "409" };
        list.push((code, "Refused: what, why, and what to try"));
        list.push(("502", "The target node does not answer"));
    }
    if route_doc.query.is_some() || route_doc.body.is_some() || route.path.contains('{') {
        list.push(("400", "The request cannot be understood"));
    }
    if route_doc.body.is_some() {
        list.push(("408", "The body did not arrive in time"));
        list.push(("413", "The body is too large"));
    }
    if route_doc.body.is_some() && !route.path.starts_with("/v1/") {
        list.push(("415", "The body is not declared as JSON"));
    }
    if route.path.contains("/nodes/{id}/")
        || !is_change && asks_others(route)
        || route.path.contains("/reports/{id}")
        || route.path.contains("{*path}")
    {
        list.push(("404", "Not found"));
    }
    if !is_change && asks_others(route) {
        list.push(("502", "That node does not answer"));
    }
    if !is_change && (asks_others(route) || route.path == "/api/v1/explain") {
        list.push(("409", "Refused: what, why, and what to try"));
    }
    list.sort_unstable();
    list
}

fn operation(route: &Route, make: &mut SchemaGenerator) -> Value {
    let route_doc = route_doc(route, make);
    let is_go_api = route.path.starts_with("/v1/");
    let content = match &route_doc.answer {
        Some(schema) => json!({route_doc.kind: {"schema": schema}}),
        None if route_doc.kind == JSON => json!({JSON: {"schema": {"type": "object"}}}),
        None => json!({route_doc.kind: {"schema": {"type": "string"}}}),
    };
    let mut responses = Map::new();
    responses.insert("200".to_owned(), json!({"description": "Success", "content": content}));
    let problem = if is_go_api && route.method != "GET" {
        make.subschema_for::<OldProblem>()
    } else {
        make.subschema_for::<Problem>()
    };
    for (status, description) in problems(route, &route_doc) {
        let mut problem = json!({"description": description, "content": {PROBLEM: {"schema": problem}}});
        if is_go_api {
            // The shared middleware runs before the Go tool's handlers and uses another error format.
            problem["content"][PROBLEM]["schema"] = json!({"type": "object"});
        }
        if status == "401" {
            problem["headers"] = json!({"WWW-Authenticate": {"schema": {"type": "string"}}});
        }
        if status == "429" {
            problem["headers"] = json!({"Retry-After": {"schema": {"type": "integer"}}});
        }
        responses.insert(status.to_owned(), problem);
    }
    if route.access == Access::Probe {
        let health = make.subschema_for::<Health>();
        responses.insert(
            "503".to_owned(),
            json!({"description": "The check failed; `why` gives the reason", "content": {JSON: {"schema": health}}}),
        );
    }
    let parameters = parameters::of(route, route_doc.query.as_ref());
    let mut operation = json!({
        "operationId": operation_id(route),
        "tags": [tag(route)],
        "summary": route_doc.summary,
        "responses": responses,
    });
    if !parameters.is_empty() {
        operation["parameters"] = json!(parameters);
    }
    if let Some(body) = &route_doc.body {
        operation["requestBody"] = json!({"required": true, "content": {JSON: {"schema": body}}});
    }
    if needs_login(route) {
        operation["security"] = json!([{"basic": []}, {"token": []}]);
        operation["x-role"] = json!(route.access.role().map(xenon_config::ApiRole::name));
    }
    operation
}

fn tag(route: &Route) -> &'static str {
    match route.path {
        path if path.starts_with("/v1/") => "Go tool",
        path if path.starts_with("/api/") => "cluster",
        "/metrics" | "/" | "/ui/{*path}" => "pages",
        _ => "health",
    }
}

fn operation_id(route: &Route) -> String {
    let path: Vec<&str> = route
        .path
        .split(|letter: char| !letter.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty())
        .collect();
    let path = if path.is_empty() { "dashboard".to_owned() } else { path.join("_") };
    format!("{}_{path}", route.method.to_lowercase())
}

fn document() -> Value {
    let mut make = SchemaGenerator::new(SchemaSettings::draft2020_12().with(|settings| {
        settings.definitions_path = "/components/schemas".into();
        settings.meta_schema = None;
    }));
    let mut paths: BTreeMap<String, Map<String, Value>> = BTreeMap::new();
    for route in ROUTES {
        let operation = operation(route, &mut make);
        let path = route.path.replace("{*path}", "{path}");
        paths.entry(path).or_default().insert(route.method.to_lowercase(), operation);
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Xenon",
            "version": "1",
            "description": "The HTTP API of the agent beside every mysqld. Served where `server.enable-apis` is on, \
                            at `server.peer-address`. Everything is JSON; refusals and failures are RFC 9457 problems \
                            with the fields `detail` (what and why) and `cure` (what to try).",
            "license": {"name": "MIT OR Apache-2.0"},
        },
        "servers": [{"url": "/"}],
        "paths": paths,
        "components": {
            "schemas": make.take_definitions(true),
            "securitySchemes": {
                "basic": {"type": "http", "scheme": "basic", "description": "mysql.admin and mysql.passwd of the agent's config"},
                "token": {"type": "http", "scheme": "bearer", "description": "a token of server.api-tokens-file"},
            },
        },
    })
}

#[test]
fn the_description_that_is_served_is_current() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/openapi.json");
    let mut made = serde_json::to_string_pretty(&document()).expect("plain values");
    made.push('\n');
    if std::env::var_os("XENON_UPDATE").is_some() {
        std::fs::write(path, &made).expect("docs/reference is there");
    }
    let kept = std::fs::read_to_string(path).expect("docs/reference/openapi.json");
    assert!(
        kept == made,
        "docs/reference/openapi.json is not current: XENON_UPDATE=1 cargo nextest run -p xenon-agent description"
    );
}
