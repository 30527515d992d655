//! Node, server and account operations, each sent to a node that must forward it.

use super::{REQUEST_TIMEOUT, get, post};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xenon_api::{JobKind, JobState, NodeState};
use xenon_tests::http::{self, HttpResponse};
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, Story};

/// Of an account that is made here; looked for in every file and answer at the end.
pub(super) const PASSWORD: &str = "Of-an-account-over-HTTP-4714";

/// `asked` is neither the leader nor the node that all this is about.
pub(super) async fn check_operations(story: &Story, leader: usize, asked: usize, node: usize) -> Result<()> {
    let cluster = &story.cluster;
    let names: Vec<String> = cluster.nodes().into_iter().map(|node| node.endpoint).collect();
    let name = names.get(node).context("its name")?;
    let post_ok = async |path: &str, body: Value| -> Result<HttpResponse> {
        let got = post(cluster, asked, path, &body.to_string()).await?;
        ensure!(got.status == 200, "{path}: {} {}", got.status, got.json);
        Ok(got)
    };
    let of_node = |path: &str| format!("/api/v1/nodes/{name}/{path}");
    let delete = async |path: &str| {
        let admin = cluster.accounts().admin;
        http::ask(&cluster.node(asked)?, Some(&admin), "DELETE", path, "", REQUEST_TIMEOUT).await
    };

    // Accounts are the leader's to change.
    let account = json!({"user": "shop", "host": "127.%", "password": "not this one", "privileges": ["SELECT"], "database": "app"});
    let made = post_ok("/api/v1/accounts", account).await?;
    ensure!(Some(&made.json["node"]) == names.get(leader).map(|name| json!(name)).as_ref(), "{}", made.json);
    post_ok("/api/v1/accounts/shop/127.%25/password", json!({"password": PASSWORD})).await?;
    let has_it = async || -> Result<bool> {
        let got = get(cluster, asked, "/api/v1/accounts").await?;
        let accounts = got.json["accounts"].as_array().with_context(|| got.json.to_string())?;
        Ok(accounts.iter().any(|account| account["user"] == "shop" && account["host"] == "127.%"))
    };
    ensure!(has_it().await?, "the account is not listed");
    let gone = delete("/api/v1/accounts/shop/127.%25").await?;
    ensure!(gone.status == 200 && !has_it().await?, "{}", gone.json);
    // As old installations have it; its host is written in small letters by the server.
    cluster.admin(leader).await?.run("CREATE USER ''@'Nowhere.example'", STATEMENT_TIMEOUT).await?;
    let anonymous = delete("/api/v1/accounts/%22%22/Nowhere.example").await?;
    ensure!(anonymous.status == 200, "{}", anonymous.json);

    // One server.
    post_ok(&of_node("variables"), json!({"statement": "SET GLOBAL max_connect_errors = 4714"})).await?;
    let value: u64 =
        cluster.admin(node).await?.row("SELECT @@GLOBAL.max_connect_errors", STATEMENT_TIMEOUT).await?;
    ensure!(value == 4714, "{value}");
    // Searched for in the event log at the end.
    let refused = json!({"statement": format!("SET GLOBAL sql_mode = '{PASSWORD}'")});
    let refused = post(cluster, asked, &of_node("variables"), &refused.to_string()).await?;
    ensure!(
        refused.status == 409 && refused.json["detail"].to_string().contains("sql_mode"),
        "{}",
        refused.json
    );
    let stacks = post_ok(&of_node("stacks"), json!({"tool": "proc"})).await?;
    ensure!(stacks.json["threads"].as_array().is_some_and(|all| all.len() > 5), "{}", stacks.json);
    for on in [false, true] {
        post_ok(&of_node("purge"), json!({"on": on})).await?;
        story.wait_for_status(node, "purging is switched", |it| it.purge.on == on).await?;
    }

    // A backup of it, put back while it takes no part.
    let dir = tempfile::tempdir()?;
    let backup = std::fs::canonicalize(dir.path())?.join("backup");
    post_ok(&of_node("backup"), json!({"to": backup})).await?;
    let ended = async |kind| {
        let what = format!("{kind:?} has ended");
        let job = story.job(node, &what, HEALS, |job| job.kind == kind && !job.is_active()).await?;
        ensure!(job.state == JobState::Done, "{job:?}");
        anyhow::Ok(())
    };
    ended(JobKind::Backup).await?;
    post_ok(&of_node("elections"), json!({"on": false})).await?;
    story.wait_for_status(node, "the node is disabled", |it| it.state == NodeState::Stopped).await?;
    post_ok(&of_node("restore"), json!({"from": backup, "force": true})).await?;
    ended(JobKind::Restore).await?;
    let late = delete(&of_node("restore")).await?;
    ensure!(late.status == 409, "there is nothing left to cancel: {}", late.json);
    post_ok(&of_node("elections"), json!({"on": true})).await?;
    cluster.wait_until_settled(HEALS).await?;
    // What it had is kept until an operator deletes it.
    let data = cluster.node(node)?.data();
    let beside = std::fs::read_dir(data.parent().context("a directory above it")?)?.flatten();
    let kept = beside.map(|entry| entry.path()).find(|path| path.to_string_lossy().contains("xenon-old"));
    std::fs::remove_dir_all(kept.context("its old data is kept")?)?;

    // All of it can be found, whoever is asked.
    let found =
        get(cluster, asked, "/api/v1/events?all=true&kind=operator&since=1h&grep=ASKED%20BY%20ROOT").await?;
    let texts: Vec<_> = found.json["events"].as_array().into_iter().flatten().collect();
    for (place, words) in [(leader, "mysql changepassword 'shop'@'127.%'"), (node, "restore --from=")] {
        let is_it = |event: &&&Value| {
            Some(event["node"].as_str().unwrap_or_default()) == names.get(place).map(String::as_str)
                && event["text"].as_str().is_some_and(|text| text.contains(words))
        };
        ensure!(texts.iter().any(|event| is_it(&event)), "{words}: {}", found.json);
    }
    for check_up in [
        get(cluster, asked, "/api/v1/doctor").await?,
        post_ok("/api/v1/doctor", json!({"nodes": [name]})).await?,
    ] {
        let findings = check_up.json["findings"].as_array().with_context(|| check_up.json.to_string())?;
        for node in names.iter().map(|name| json!(name)).chain([Value::Null]) {
            ensure!(findings.iter().any(|finding| finding["node"] == node), "{node}: {}", check_up.json);
        }
    }
    Ok(())
}
