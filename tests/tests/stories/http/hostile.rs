//! The API rejects unauthenticated and malformed requests with an explanation, and the cluster stays unchanged.

use super::{REQUEST_TIMEOUT, get};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xenon_testkit::LocalCluster;
use xenon_tests::{Story, http};

/// Bodies that no request has.
const MALFORMED_BODIES: [&str; 7] =
    ["{", "[]", "null", "\"root\"", r#"{"nonsense":1}"#, r#"{"nodes":{"a":[1e999]}}"#, "\u{0}\u{1}\u{7f}"];

/// Changes in the right words that no cluster can want: of the path and what is sent.
fn invalid_requests(cluster: &LocalCluster, leader: &str) -> Vec<(&'static str, String, Value)> {
    let accounts = cluster.accounts();
    let of = |path: &str| format!("/api/v1/nodes/{leader}/{path}");
    let account = |user: &str, rest: &str| format!("/api/v1/accounts/{user}/%25{rest}");
    vec![
        ("POST", of("restore"), json!({"from": "/no/such/backup", "force": true})),
        ("POST", of("restore"), json!({"from": "../backup"})),
        ("DELETE", of("restore"), Value::Null),
        ("POST", of("variables"), json!({"statement": "SET GLOBAL super_read_only = ON"})),
        ("POST", of("variables"), json!({"statement": "SET GLOBAL max_connections = 1; SHUTDOWN"})),
        ("POST", of("variables"), json!({"statement": "SET GLOBAL no_such_variable = 1"})),
        ("POST", of("stacks"), json!({"tool": "rm"})),
        ("POST", "/api/v1/nodes/127.0.0.1:1/elections".to_owned(), json!({"on": false})),
        ("POST", "/api/v1/nodes/127.0.0.1:1/purge".to_owned(), json!({"on": false})),
        ("POST", "/api/v1/doctor".to_owned(), json!({"nodes": []})),
        ("POST", "/api/v1/accounts".to_owned(), json!({"user": "x", "host": "%", "password": ""})),
        (
            "POST",
            "/api/v1/accounts".to_owned(),
            json!({"user": "x", "host": "%", "password": "x", "privileges": ["SELECT ON *.* TO x; DROP USER y"]}),
        ),
        ("POST", account(&accounts.replication.user, "/password"), json!({"password": "x"})),
        ("DELETE", account(&accounts.replication.user, ""), Value::Null),
        ("DELETE", account(&accounts.admin.user, ""), Value::Null),
        // To MySQL it is the same account.
        ("DELETE", account(&format!("{}%20", accounts.admin.user), ""), Value::Null),
        ("DELETE", account("mysql.sys", ""), Value::Null),
        ("DELETE", account("nobody'%3B%20DROP%20USER%20'root", ""), Value::Null),
    ]
}

/// Every change that the API's own description offers.
pub(super) async fn check_rejections(story: &Story, leader: usize) -> Result<()> {
    let cluster = &story.cluster;
    let before = cluster_state(story).await?;
    let described = get(cluster, leader, "/api/v1/openapi.json").await?;
    let paths = described.json["paths"].as_object().context("paths")?;
    let mut sent = 0;
    for (path, operations) in paths {
        let path = path.replace("{id}", &cluster.node(leader)?.endpoint);
        let path = path.replace("{user}", "app").replace("{host}", "%25");
        // Health checks, metrics and the page itself are for everybody, and are described so.
        let wants_login =
            |method: &&str| operations.get(method).is_some_and(|it| it.get("security").is_some());
        for method in ["delete", "put", "get"].into_iter().filter(wants_login) {
            let method = method.to_uppercase();
            let nobody = http::ask(&cluster.node(leader)?, None, &method, &path, "", REQUEST_TIMEOUT).await?;
            ensure!(nobody.status == 401, "{method} {path} without a login: {}", nobody.status);
        }
        let Some(change) = operations.get("post") else { continue };
        // Of the leader and of one that would ask it.
        for node in [leader, (leader + 1) % 3] {
            let of = cluster.node(node)?;
            let nobody = http::ask(&of, None, "POST", &path, "{}", REQUEST_TIMEOUT).await?;
            ensure!(nobody.status == 401, "{path} without a login: {} {}", nobody.status, nobody.json);
            sent += 1;
            if change["requestBody"] == Value::Null {
                continue;
            }
            for body in MALFORMED_BODIES {
                let admin = &cluster.accounts().admin;
                let got = http::ask(&of, Some(admin), "POST", &path, body, REQUEST_TIMEOUT).await?;
                let told = got.json["error"].is_string() || !got.text.is_empty() || got.json.is_object();
                ensure!(
                    (400..500).contains(&got.status) && told,
                    "{path} {body:?}: {} {}",
                    got.status,
                    got.json
                );
                sent += 1;
            }
        }
    }
    ensure!(sent > 100, "only {sent} requests");
    for (method, path, body) in invalid_requests(cluster, &cluster.node(leader)?.endpoint) {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        for node in [leader, (leader + 1) % 3] {
            let admin = &cluster.accounts().admin;
            let got =
                http::ask(&cluster.node(node)?, Some(admin), method, &path, &body, REQUEST_TIMEOUT).await?;
            let told = got.json["detail"].is_string() && got.json["cure"].is_string();
            ensure!(
                (400..500).contains(&got.status) && told,
                "{method} {path} {body}: {} {}",
                got.status,
                got.json
            );
        }
    }
    story.wait_for_writes().await?;
    let after = cluster_state(story).await?;
    ensure!(before == after, "{before:?} became {after:?}");
    Ok(())
}

/// Who leads in which term, and what the cluster is, by every node.
async fn cluster_state(story: &Story) -> Result<Vec<String>> {
    let mut states = Vec::new();
    for node in 0..story.cluster.nodes().len() {
        let status = story.cluster.status(node).await?;
        let (leader, members) = (status.leader, status.members);
        states.push(format!(
            "{} {leader:?} {:?} {members:?} {:?}",
            status.view_id, status.cluster, status.mysql.writable
        ));
    }
    Ok(states)
}
