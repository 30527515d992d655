//! Handlers for requests that change the cluster or a node.

use super::App;
use super::bodies::{
    BackupBody, ElectionsBody, Json, MembersBody, MonitorBody, Node, Nothing, PauseBody, PriorityBody,
    PurgeBody, RebuildBody, RejoinBody, RestoreBody, SwitchoverBody, dir, endpoint, endpoints,
};
use super::cluster_access::{ClusterAccess, problem};
use super::guard::Who;
use super::problem::{Problem, json};
use axum::response::Response;
use serde::Serialize;
use xenon_api::{BackupOptions, JobKind, RebuildOptions, Request, RestoreOptions};
use xenon_election::NodeId;
use xenon_operations::stop::Stop;

/// Longest wait for switchover blockers to clear. It must fit within the agent's call timeout.
pub(super) const WAIT_MAX_MS: u64 = 20_000;
/// Longest wait for the blockers of a scheduled switchover, which has no waiting caller.
const PLANNED_WAIT_MAX_MS: u64 = 3_600_000;

/// The result of a successful change.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Done {
    /// Always true; a refusal returns a problem document instead.
    pub(crate) ok: bool,
    /// The node that made the change.
    #[cfg_attr(test, schemars(with = "String"))]
    pub(crate) node: NodeId,
    /// A description of the change.
    pub(crate) message: String,
}

pub(super) type Answer = Result<Response, Problem>;

impl App {
    pub(super) async fn change_on_leader(&self, request: Request, who: &Who) -> Answer {
        Box::pin(ClusterAccess::new(self, who).change_on_leader(request)).await
    }

    pub(super) async fn at(&self, node: NodeId, request: Request, who: &Who) -> Answer {
        Box::pin(ClusterAccess::new(self, who).change_on(node, request)).await
    }

    /// Stops a member's server, and adds what that disturbs to the message.
    async fn stop_server(&self, node: NodeId, request: Request, who: &Who) -> Answer {
        self.inner.agent_client.require_member(&node).await?;
        let agents = ClusterAccess::new(self, who);
        let stop = Stop::announce(&agents, node.as_str()).await;
        let message = stop.carry_out(request).await.map_err(problem)?;
        Ok(json(&Done { ok: true, node, message }))
    }

    pub(super) async fn here(&self, request: Request, who: &Who) -> Answer {
        self.at(self.inner.agent_client.me().clone(), request, who).await
    }
}

pub(super) async fn switchover(app: App, who: Who, Json(body): Json<SwitchoverBody>) -> Answer {
    let longest = if body.at.is_some() { PLANNED_WAIT_MAX_MS } else { WAIT_MAX_MS };
    if body.wait_ms > longest {
        return Err(Problem::bad_request(
            format!("wait_ms is more than {longest}"),
            "use a shorter wait_ms, and repeat the request if necessary",
        ));
    }
    let SwitchoverBody { target, dry_run, wait_ms, at } = body;
    let target = target.as_deref().map(endpoint).transpose()?;
    let request = match at {
        None => Request::Switchover { target, dry_run, wait_ms },
        Some(_) if dry_run => {
            return Err(Problem::bad_request(
                "\"at\" and \"dry_run\" cannot be combined",
                "omit \"at\": a dry run checks the current state",
            ));
        }
        Some(at) => {
            let at_unix_ms = read_time("at", &at)?;
            Request::PlanSwitchover { target, at_unix_ms, wait_ms }
        }
    };
    app.change_on_leader(request, &who).await
}

pub(super) async fn cancel_switchover(app: App, who: Who) -> Answer {
    app.change_on_leader(Request::CancelSwitchover, &who).await
}

pub(super) async fn pause(app: App, who: Who, Json(body): Json<PauseBody>) -> Answer {
    let until = body.until.as_deref().map(|until| read_time("until", until)).transpose()?;
    let request = until.map_or(Request::Pause, |until_unix_ms| Request::PauseUntil { until_unix_ms });
    app.change_on_leader(request, &who).await
}

pub(super) async fn resume(app: App, who: Who, Json(Nothing {}): Json<Nothing>) -> Answer {
    app.change_on_leader(Request::Resume, &who).await
}

pub(super) async fn priority(app: App, who: Who, Node(node): Node, Json(body): Json<PriorityBody>) -> Answer {
    app.change_on_leader(Request::SetPriority { node, priority: body.priority }, &who).await
}

pub(super) async fn rejoin(app: App, who: Who, Json(body): Json<RejoinBody>) -> Answer {
    app.change_on_leader(Request::SetRejoin { rejoin: body.rejoin }, &who).await
}

pub(super) async fn add_members(app: App, who: Who, Json(body): Json<MembersBody>) -> Answer {
    app.change_on_leader(addition(&body.add, body.idle, body.keep.as_deref())?, &who).await
}

pub(super) fn addition(nodes: &[String], idle: bool, keep: Option<&str>) -> Result<Request, Problem> {
    let nodes = endpoints(nodes)?;
    match keep {
        None => Ok(Request::ClusterAdd { nodes, idle }),
        Some(_) if idle => Err(Problem::bad_request(
            "\"keep\" and \"idle\" cannot be combined",
            "form the cluster with the voting nodes first, then add idle nodes",
        )),
        Some(keep) => Ok(Request::FormAround { nodes, keep: endpoint(keep)? }),
    }
}

pub(super) async fn remove_member(app: App, who: Who, Node(node): Node) -> Answer {
    app.change_on_leader(Request::ClusterRemove { nodes: vec![node] }, &who).await
}

pub(super) async fn rebuild(app: App, who: Who, Node(node): Node, Json(body): Json<RebuildBody>) -> Answer {
    let options = RebuildOptions {
        from: body.from.as_deref().map(endpoint).transpose()?,
        method: body.method,
        force: body.force,
        throttle_mib_s: body.throttle_mib_s,
        dry_run: body.dry_run,
    };
    app.at(node, Request::Rebuild(options), &who).await
}

pub(super) async fn cancel_rebuild(app: App, who: Who, Node(node): Node) -> Answer {
    app.at(node, Request::CancelJob { kind: JobKind::Rebuild }, &who).await
}

pub(super) async fn backup(app: App, who: Who, Node(node): Node, Json(body): Json<BackupBody>) -> Answer {
    dir("to", &body.to, "give a new or empty directory on the node's own host, like /backup/monday")?;
    let options = BackupOptions { to: body.to, throttle_mib_s: body.throttle_mib_s };
    app.at(node, Request::Backup(options), &who).await
}

pub(super) async fn cancel_backup(app: App, who: Who, Node(node): Node) -> Answer {
    app.at(node, Request::CancelJob { kind: JobKind::Backup }, &who).await
}

pub(super) async fn cancel_restore(app: App, who: Who, Node(node): Node) -> Answer {
    app.at(node, Request::CancelJob { kind: JobKind::Restore }, &who).await
}

pub(super) async fn restore(app: App, who: Who, Node(node): Node, Json(body): Json<RestoreBody>) -> Answer {
    dir("from", &body.from, "give the backup's directory on the node's own host, like /backup/monday")?;
    let options = RestoreOptions { from: body.from, force: body.force };
    app.at(node, Request::Restore(options), &who).await
}

pub(super) async fn elections(
    app: App,
    who: Who,
    Node(node): Node,
    Json(body): Json<ElectionsBody>,
) -> Answer {
    let request = if body.on { Request::RaftEnable } else { Request::RaftDisable };
    app.at(node, request, &who).await
}

pub(super) async fn purge(app: App, who: Who, Node(node): Node, Json(body): Json<PurgeBody>) -> Answer {
    app.at(node, Request::PurgeBinlog { on: body.on }, &who).await
}

pub(super) async fn mysqld_start(
    app: App,
    who: Who,
    Node(node): Node,
    Json(Nothing {}): Json<Nothing>,
) -> Answer {
    app.at(node, Request::MysqlStart, &who).await
}

pub(super) async fn mysqld_stop(
    app: App,
    who: Who,
    Node(node): Node,
    Json(Nothing {}): Json<Nothing>,
) -> Answer {
    app.stop_server(node, Request::MysqlShutdown, &who).await
}

pub(super) async fn mysqld_kill(
    app: App,
    who: Who,
    Node(node): Node,
    Json(Nothing {}): Json<Nothing>,
) -> Answer {
    app.stop_server(node, Request::MysqlKill, &who).await
}

pub(super) async fn monitor(app: App, who: Who, Node(node): Node, Json(body): Json<MonitorBody>) -> Answer {
    app.at(node, Request::Monitor { on: body.on }, &who).await
}

pub(super) fn read_time(name: &str, text: &str) -> Result<u64, Problem> {
    read_rfc3339(text).ok_or_else(|| {
        Problem::bad_request(
            format!("\"{name}\" is not an RFC 3339 timestamp"),
            "write it with its offset, like 2026-11-29T04:00:00+01:00",
        )
    })
}

/// Parses an RFC 3339 time as Unix milliseconds. Returns `None` if it is invalid or before 1970.
fn read_rfc3339(text: &str) -> Option<u64> {
    u64::try_from(text.parse::<jiff::Timestamp>().ok()?.as_millisecond()).ok()
}

#[cfg(test)]
mod tests {
    use super::read_rfc3339;

    #[test]
    fn rejects_times_without_offset() {
        assert_eq!(read_rfc3339("1970-01-01T01:00:01+01:00"), Some(1000));
        for wrong in ["", "04:00", "2026-11-29T04:00:00", "1969-12-31T00:00:00Z", "tomorrow"] {
            assert_eq!(read_rfc3339(wrong), None, "{wrong}");
        }
    }
}
