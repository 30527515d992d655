//! Extractors and types for query strings, path parameters and request bodies. Invalid input becomes a [`Problem`].

use super::App;
use super::guard::Who;
use super::problem::Problem;
use axum::extract::{FromRequest, FromRequestParts, Path, Query, Request};
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::request::Parts;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Bytes;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::time::timeout;
use xenon_api::CopyMethod;
use xenon_config::Endpoint;
use xenon_election::{NodeId, Rejoin};

pub(super) const BODY_MAX_BYTES: usize = 64 << 10;
const BODY_TIMEOUT: Duration = if cfg!(test) { Duration::from_millis(500) } else { Duration::from_secs(5) };
/// Nodes in one request.
const NODES_MAX: usize = 64;
const PATH_MAX_BYTES: usize = 4096;
/// The longest name of an account, characters.
const USER_MAX: usize = 32;
/// Stands for the anonymous user in a path, because a path segment cannot be empty.
const ANONYMOUS: &str = "\"\"";
/// The longest host part of an account, in characters.
const HOST_MAX: usize = 255;

impl FromRequestParts<App> for App {
    type Rejection = Problem;

    async fn from_request_parts(_: &mut Parts, app: &App) -> Result<Self, Problem> {
        Ok(app.clone())
    }
}

impl FromRequestParts<App> for Who {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &App) -> Result<Self, Problem> {
        parts
            .extensions
            .get()
            .cloned()
            .ok_or_else(|| Problem::internal("this route has no authenticated caller"))
    }
}

/// The parsed query string.
pub(crate) struct QueryParams<T>(pub(crate) T);

impl<S: Send + Sync, T: DeserializeOwned> FromRequestParts<S> for QueryParams<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        match Query::<T>::try_from_uri(&parts.uri) {
            Ok(Query(query)) => Ok(QueryParams(query)),
            Err(error) => Err(Problem::bad_request(
                format!("invalid query string: {error}"),
                "GET /api/v1/openapi.json describes it",
            )),
        }
    }
}

/// The node that the path names.
pub(crate) struct Node(pub(crate) NodeId);

impl<S: Send + Sync> FromRequestParts<S> for Node {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let PathParam(id) = PathParam::from_request_parts(parts, state).await?;
        Ok(Node(endpoint(&id)?))
    }
}

/// A single path parameter.
pub(crate) struct PathParam(pub(crate) String);

impl<S: Send + Sync> FromRequestParts<S> for PathParam {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        match Path::<String>::from_request_parts(parts, state).await {
            Ok(Path(word)) if word.len() <= 300 => Ok(PathParam(word)),
            _ => Err(Problem::bad_request("invalid path", "encode the path as UTF-8")),
        }
    }
}

/// The account that the path names: its name and its host part.
pub(crate) struct AccountName(pub(crate) String, pub(crate) String);

impl<S: Send + Sync> FromRequestParts<S> for AccountName {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        match Path::<(String, String)>::from_request_parts(parts, state).await {
            Ok(Path((user, host))) if user == ANONYMOUS => {
                // The host part is still validated.
                let AccountName(_, host) = account(user, host)?;
                Ok(AccountName(String::new(), host))
            }
            Ok(Path((user, host))) => account(user, host),
            Err(_) => Err(Problem::bad_request("invalid path", "encode the path as UTF-8")),
        }
    }
}

/// Validates the syntax of an account name. The agent that changes the account applies further rules.
pub(super) fn account(user: String, host: String) -> Result<AccountName, Problem> {
    let fits = |text: &str, most| {
        (1..=most).contains(&text.chars().count()) && !text.contains(char::is_control) && text.trim() == text
    };
    if fits(&user, USER_MAX) && fits(&host, HOST_MAX) {
        return Ok(AccountName(user, host));
    }
    Err(Problem::bad_request(
        format!(
            "an account has a name of 1 to {USER_MAX} characters and a host part of 1 to {HOST_MAX}, without blanks \
             at the ends"
        ),
        "GET /api/v1/accounts lists them; for every host: %, in a path %25",
    ))
}

/// Validates an absolute directory path. `like` is the hint for the error.
pub(super) fn dir(name: &str, path: &str, like: &str) -> Result<(), Problem> {
    if path.starts_with('/') && path.len() <= PATH_MAX_BYTES && !path.contains(char::is_control) {
        return Ok(());
    }
    Err(Problem::bad_request(format!("\"{name}\" is not an absolute path"), like))
}

/// Parses a node ID (`host:port`).
pub(super) fn endpoint(text: &str) -> Result<NodeId, Problem> {
    match text.parse::<Endpoint>() {
        Ok(_) => Ok(NodeId::new(text)),
        Err(_) => Err(Problem::bad_request("invalid node endpoint", "give a node as host:port")),
    }
}

pub(super) fn endpoints(texts: &[String]) -> Result<Vec<NodeId>, Problem> {
    if texts.is_empty() || texts.len() > NODES_MAX {
        return Err(Problem::bad_request(
            format!("1 to {NODES_MAX} nodes are needed"),
            "give each node as host:port",
        ));
    }
    texts.iter().map(|text| endpoint(text)).collect()
}

/// Reads the body within [`BODY_MAX_BYTES`] and [`BODY_TIMEOUT`].
pub(super) async fn bytes(request: Request) -> Result<Bytes, Problem> {
    let declared =
        request.headers().get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    if declared.is_some_and(|length: u64| length > BODY_MAX_BYTES as u64) {
        return Err(Problem::too_large(BODY_MAX_BYTES));
    }
    match timeout(BODY_TIMEOUT, Limited::new(request.into_body(), BODY_MAX_BYTES).collect()).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(Problem::too_large(BODY_MAX_BYTES)),
        Ok(Err(_)) => Err(Problem::bad_request("the body of the request is broken", "repeat the request")),
        Err(_) => Err(Problem::request_timeout()),
    }
}

/// A JSON body. An empty body counts as `{}`.
pub(crate) struct Json<T>(pub(crate) T);

impl<S: Send + Sync, T: DeserializeOwned> FromRequest<S> for Json<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<Self, Problem> {
        if !is_json(request.headers().get(CONTENT_TYPE).map(|kind| kind.as_bytes())) {
            return Err(Problem::unsupported_media_type());
        }
        let body = bytes(request).await?;
        parse(&body).map(Json)
    }
}

/// CSRF protection: browsers send cross-site forms and plain text without a preflight request, but not JSON.
fn is_json(kind: Option<&[u8]>) -> bool {
    let kind = kind.unwrap_or_default();
    let kind = kind.split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii();
    kind.eq_ignore_ascii_case(b"application/json")
}

pub(super) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Problem> {
    let body: &[u8] = if body.trim_ascii().is_empty() { b"{}" } else { body };
    // Serde would also accept an array of the fields in order.
    if body.trim_ascii_start().first() != Some(&b'{') {
        return Err(Problem::bad_request("the body is not a JSON object", "begin it with {"));
    }
    serde_json::from_slice(body).map_err(|error| {
        Problem::bad_request(
            format!("invalid request body: {}", without_value(&error.to_string())),
            "GET /api/v1/openapi.json describes it",
        )
    })
}

/// Removes the unexpected value from a serde error, because it may be a misplaced password.
fn without_value(error: &str) -> String {
    let quotes_value = ["invalid type", "invalid value", "invalid length", "unknown variant"];
    let kind = quotes_value.into_iter().find(|kind| error.starts_with(kind));
    // The trailing "expected" part contains no client input.
    match (kind, error.rsplit_once(", expected ")) {
        (Some(kind), Some((_, expected))) => format!("{kind}, expected {expected}"),
        (Some(kind), None) => kind.to_owned(),
        (None, _) => error.to_owned(),
    }
}

/// An empty request body.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Nothing {}

/// `POST /api/v1/switchover`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct SwitchoverBody {
    /// The new primary, `host:port`. Defaults to the best candidate.
    #[serde(default)]
    pub(crate) target: Option<String>,
    /// Only returns the plan and its blockers.
    #[serde(default)]
    pub(crate) dry_run: bool,
    /// The longest wait for blockers to clear, in milliseconds: at most 20,000, or 3,600,000 with `at`.
    #[serde(default)]
    #[cfg_attr(test, schemars(range(max = 3600000)))]
    pub(crate) wait_ms: u64,
    /// Schedules the switchover for this RFC 3339 time, at most 30 days ahead. The leader's status shows it.
    #[serde(default)]
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub(crate) at: Option<String>,
}

/// `POST /api/v1/pause`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct PauseBody {
    /// The RFC 3339 time at which the leader ends the pause, at most 30 days ahead. By default, or if there is no
    /// leader then, the pause lasts until it is resumed.
    #[serde(default)]
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub(crate) until: Option<String>,
}

/// `POST /api/v1/nodes/{id}/priority`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct PriorityBody {
    /// 0 (last resort) to 100; `null` uses the node's configuration file.
    #[serde(deserialize_with = "Option::deserialize")]
    #[cfg_attr(test, schemars(required, range(max = 100)))]
    pub(crate) priority: Option<u32>,
}

/// `POST /api/v1/rejoin`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct RejoinBody {
    /// The policy for nodes that cannot rejoin with their data.
    #[cfg_attr(test, schemars(with = "super::openapi::RejoinWord"))]
    pub(crate) rejoin: Rejoin,
}

/// `POST /api/v1/members`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct MembersBody {
    /// Nodes, each `host:port`.
    #[cfg_attr(test, schemars(length(min = 1, max = 64)))]
    pub(crate) add: Vec<String>,
    /// Adds the nodes as non-voting replicas.
    #[serde(default)]
    pub(crate) idle: bool,
    /// When they form a new cluster: the node whose data is kept, `host:port`; the others are rebuilt from it.
    #[serde(default)]
    pub(crate) keep: Option<String>,
}

/// `POST /api/v1/nodes/{id}/rebuild`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct RebuildBody {
    /// The donor. Defaults to the best candidate.
    #[serde(default)]
    pub(crate) from: Option<String>,
    /// The copy method. Defaults to one that both servers support.
    #[serde(default)]
    pub(crate) method: Option<CopyMethod>,
    /// Proceeds even if too few other nodes are healthy, or the data disk is not mounted.
    #[serde(default)]
    pub(crate) force: bool,
    /// The rate limit in MiB/s; 0 is unlimited. Defaults to the configured limit.
    #[serde(default)]
    pub(crate) throttle_mib_s: Option<u32>,
    /// Only returns the plan.
    #[serde(default)]
    pub(crate) dry_run: bool,
}

/// `POST /api/v1/nodes/{id}/backup`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct BackupBody {
    /// An absolute path on the node's host. It must be new or empty, or hold an older backup of this cluster to
    /// replace.
    pub(crate) to: String,
    /// The rate limit in MiB/s; 0 is unlimited. Defaults to the configured limit.
    #[serde(default)]
    pub(crate) throttle_mib_s: Option<u32>,
}

/// `POST /api/v1/nodes/{id}/monitor`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct MonitorBody {
    /// The agent restarts mysqld whenever it exits.
    pub(crate) on: bool,
}

/// `POST /api/v1/nodes/{id}/restore`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct RestoreBody {
    /// The backup's directory on the node's own host: absolute.
    pub(crate) from: String,
    /// Proceeds even if the node has data, which is moved aside and kept.
    #[serde(default)]
    pub(crate) force: bool,
}

/// `POST /api/v1/nodes/{id}/elections`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ElectionsBody {
    /// The node takes part in elections.
    pub(crate) on: bool,
}

/// `POST /api/v1/nodes/{id}/purge`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct PurgeBody {
    /// The node's agent purges binary logs that no member can need.
    pub(crate) on: bool,
}

/// `POST /v1/cluster/add`.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct AddAddressBody {
    /// Nodes, `ip:port,ip:port`.
    pub(crate) address: String,
    /// When they form a new cluster: the node whose data is kept, `ip:port`; the others are rebuilt from it.
    #[serde(default)]
    pub(crate) keep: Option<String>,
}

/// `POST /v1/cluster/remove`.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct AddressBody {
    /// Nodes, `ip:port,ip:port`.
    pub(crate) address: String,
}
