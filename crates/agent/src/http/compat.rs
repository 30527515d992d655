//! The Go tool's requests, unchanged for its users' scripts: `/v1/…`. Their bodies declare no type, and a refusal is a
//! 500 with the key `Error`.

use super::App;
use super::agent_client::{STATUS_TIMEOUT, unexpected_response};
use super::bodies::{AddAddressBody, AddressBody, bytes, endpoints, parse};
use super::change::{Answer, addition};
use super::guard::Who;
use super::problem::{Problem, json, json_as};
use axum::extract::Request as HttpRequest;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use xenon_api::{Request, Response as AgentResponse};
use xenon_election::NodeId;

/// `GET /v1/raft/status`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct RaftStatus {
    pub(crate) state: String,
    /// Empty when none is known.
    pub(crate) leader: String,
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub(crate) nodes: Vec<NodeId>,
}

/// `GET /v1/xenon/ping`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Pong {
    pub(crate) status: &'static str,
}

/// A problem as the Go tool's clients read it.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct OldProblem {
    #[serde(rename = "Error")]
    pub(crate) error: String,
    #[serde(flatten)]
    pub(crate) problem: Problem,
}

/// Returns whether the path belongs to the Go tool's API.
pub(super) fn is_go_api(path: &str) -> bool {
    path.starts_with("/v1/")
}

/// Converts errors to the Go tool's format, in which a refusal has status 500.
pub(super) fn old(answer: Answer) -> Response {
    let problem = match answer {
        Ok(response) => return response,
        Err(problem) if problem.status == 409 => Problem { status: 500, ..problem },
        Err(problem) => problem,
    };
    let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let error = format!("{}; try: {}", problem.detail, problem.hint);
    json_as(status, "application/problem+json", &OldProblem { error, problem })
}

fn listed(addresses: &str) -> Vec<String> {
    addresses.split(',').map(str::trim).filter(|text| !text.is_empty()).map(str::to_owned).collect()
}

pub(super) async fn add(app: App, who: Who, request: HttpRequest) -> Response {
    let answer = async {
        let body: AddAddressBody = parse(&bytes(request).await?)?;
        app.change_on_leader(addition(&listed(&body.address), false, body.keep.as_deref())?, &who).await
    };
    old(answer.await)
}

pub(super) async fn remove(app: App, who: Who, request: HttpRequest) -> Response {
    let answer = async {
        let body: AddressBody = parse(&bytes(request).await?)?;
        let nodes = endpoints(&listed(&body.address))?;
        app.change_on_leader(Request::ClusterRemove { nodes }, &who).await
    };
    old(answer.await)
}

pub(super) async fn raft_status(app: App) -> Response {
    let status = match app.inner.agent_client.status().await {
        Ok(status) => status,
        Err(problem) => return old(Err(problem)),
    };
    json(&RaftStatus {
        state: status.state.to_string(),
        leader: status.leader.map(|leader| leader.to_string()).unwrap_or_default(),
        nodes: status.members.into_iter().map(|member| member.id).collect(),
    })
}

/// The answer comes when the leader has begun to hand over.
pub(super) async fn try_to_leader(app: App, who: Who) -> Response {
    let me = app.inner.agent_client.me().clone();
    let answer = async {
        let status = app.inner.agent_client.status().await?;
        if status.leader.as_ref() == Some(&me) {
            let message = format!("{me} leads already");
            return Ok(json(&super::change::Done { ok: true, node: me, message }));
        }
        app.change_on_leader(Request::HandOver { target: Some(me) }, &who).await
    };
    old(answer.await)
}

pub(super) async fn disable(app: App, who: Who) -> Response {
    old(app.here(Request::RaftDisable, &who).await)
}

/// A no-op. Semi-sync is never disabled independently of elections (D2), so there is no check to disable.
pub(super) async fn disable_check_semi_sync(app: App) -> Response {
    let message = "nothing to switch off: the agents set semi-sync by the members of the cluster".to_owned();
    json(&super::change::Done { ok: true, node: app.inner.agent_client.me().clone(), message })
}

/// A no-op for scripts that disable the check and enable it again.
pub(super) async fn enable_check_semi_sync(app: App) -> Response {
    let message = "nothing to switch on: the agents set semi-sync by the members of the cluster".to_owned();
    json(&super::change::Done { ok: true, node: app.inner.agent_client.me().clone(), message })
}

pub(super) async fn ping(app: App) -> Response {
    match app.inner.agent_client.here(Request::Ping, "http", STATUS_TIMEOUT).await {
        Ok(AgentResponse::Pong { .. }) => json(&Pong { status: "OK" }).into_response(),
        Ok(_) => old(Err(unexpected_response(app.inner.agent_client.me()))),
        Err(problem) => old(Err(problem)),
    }
}
