//! No HTTP response contains a secret, including error responses.

use super::{REQUEST_TIMEOUT, get, post};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xenon_testkit::{Account, LocalCluster};
use xenon_tests::http::{self, HttpResponse};
use xenon_tests::secrets;

/// Sent where it does not belong, to be found in no answer.
const MISPLACED: &str = "Hush-4713-hush-it";

/// Everything that can be read of every node, after a failover has filled events and reports.
pub(super) async fn check_no_leaks(cluster: &LocalCluster) -> Result<()> {
    let told = cluster.nodes().iter().filter(|node| node.dir.join("hook").is_file()).count();
    ensure!(told > 1, "{told} nodes have run their hook");
    let mut known = secrets::of(cluster);
    known.push(("an account that was made over HTTP".to_owned(), super::operators::PASSWORD.to_owned()));
    secrets::check_no_leaks(cluster, &known)?;
    known.push(("a request".to_owned(), MISPLACED.to_owned()));
    let holds_none = |path: &str, got: &HttpResponse| -> Result<()> {
        match secrets::found_in(&format!("{}{}", got.json, got.text), &known) {
            Some(whose) => anyhow::bail!("{path} holds the password of {whose}"),
            None => Ok(()),
        }
    };
    let mut read = 0;
    for node in 0..3 {
        for path in paths(cluster, node).await? {
            let got = get(cluster, node, &path).await?;
            holds_none(&path, &got)?;
            read += usize::from(got.status == 200);
        }
    }
    ensure!(read > 3 * 15, "only {read} answers were read");

    // What is refused is told in words of our own.
    let mistaken = Account { user: cluster.accounts().admin.user, password: MISPLACED.to_owned() };
    let node = cluster.node(0)?;
    let refused = http::ask(&node, Some(&mistaken), "GET", "/api/v1/cluster", "", REQUEST_TIMEOUT).await?;
    ensure!(refused.status == 401, "{}", refused.status);
    holds_none("a wrong password", &refused)?;
    let metrics = http::ask(&node, None, "GET", "/metrics", "", REQUEST_TIMEOUT).await?;
    ensure!(
        metrics.text.contains("\nxenon_http_wrong_logins_total 1\n"),
        "it is not counted: {}",
        metrics.text
    );
    let body = format!(r#"{{"passwd":"{MISPLACED}"}}"#);
    for path in ["/api/v1/switchover", "/api/v1/pause", "/v1/cluster/add"] {
        let refused = post(cluster, 0, path, &body).await?;
        ensure!((400..500).contains(&refused.status), "{path}: {}: {}", refused.status, refused.json);
        holds_none(path, &refused)?;
    }
    Ok(())
}

/// All that the API's own description offers for reading, with what they need filled in.
async fn paths(cluster: &LocalCluster, node: usize) -> Result<Vec<String>> {
    let described = get(cluster, node, "/api/v1/openapi.json").await?;
    let reports = get(cluster, node, "/api/v1/reports").await?;
    let newest = reports.json["reports"].as_array().and_then(|reports| reports.first());
    let newest = newest.and_then(|report| report["id"].as_str()).unwrap_or("none").to_owned();
    let endpoint = cluster.node(node)?.endpoint;
    let all = described.json["paths"].as_object().context("paths")?;
    let read = all.iter().filter(|(_, operations)| operations.get("get").is_some_and(Value::is_object));
    // A stream has no end.
    let read = read.map(|(path, _)| path).filter(|path| *path != "/api/v1/events/stream");
    let filled = read.map(|path| {
        let id = if path.starts_with("/api/v1/reports") { &newest } else { &endpoint };
        path.replace("{id}", id).replace("{path}", "app.js")
    });
    Ok(filled.collect())
}
