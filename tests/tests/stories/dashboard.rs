//! Runs the scripts in `tests/dashboard` in headless Chromium, against a real cluster and against a mock agent that
//! simulates rare states.

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::time::timeout;
use xenon_api::Report;
use xenon_gtid::with_native_gtids;
use xenon_tests::{COMES_UP, Story, configure, http, make_private, options_of_any_family};

/// A browser's script ends within this.
const SCRIPT: Duration = Duration::from_secs(280);

/// Runs one of the scripts to its end; its words go to the test's own output.
async fn run(browser: &Path, script: &str, long: bool, input: &Value) -> Result<()> {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("dashboard").join(script);
    let mut child = Command::new(browser.join("node"))
        .arg(&script)
        .env("XENON_BROWSER", browser)
        .env("XENON_DIAGNOSE", env!("CARGO_BIN_EXE_diagnose"))
        .env("XENON_TEST_LONG", if long { "1" } else { "0" })
        .stdin(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .with_context(|| format!("node cannot run {}", script.display()))?;
    // What it is told holds a password, so it is no argument.
    let mut stdin = child.stdin.take().context("its standard input")?;
    stdin.write_all(format!("{input}\n").as_bytes()).await?;
    drop(stdin);
    let ended = timeout(SCRIPT, child.wait()).await.context("the browser's script does not end")??;
    ensure!(ended.success(), "{} failed: {ended}", script.display());
    Ok(())
}

async fn run_against_cluster(long: bool) -> Result<()> {
    let browser = xenon_skip::require("browser");
    let mut options = options_of_any_family(3)?;
    options.agent_keys.push(("server".to_owned(), "enable-apis".to_owned(), true.into()));
    let (story, leader) = Story::begin_with(options, COMES_UP).await?;
    let nodes = story.cluster.nodes();
    let admin = story.cluster.accounts().admin;
    let (before, from) = nodes.split_at(leader);
    let (cert, key) = serve_https(&story, (leader + 2) % 3).await?;
    let told: Vec<Value> = from
        .iter()
        .chain(before)
        .zip(["http", "http", "https"])
        .map(|(node, scheme)| json!({ "id": node.id(), "url": format!("{scheme}://{}/", node.http()) }))
        .collect();
    let input = json!({
        "nodes": told,
        "tls": { "cert": cert, "key": key },
        "user": admin.user,
        "password": admin.password,
        "pictures": std::env::var("XENON_PICTURES").ok(),
        "seen": story.cluster.node(0)?.dir.join("seen.json"),
    });
    if let Err(error) = run(&browser, "cluster.test.mjs", long, &input).await {
        bail!("{error:#}\n{}", story.cluster.diagnostics().await);
    }
    compare_failover_reports(&story, leader).await?;
    compare_rows(&story, leader).await?;
    // Whatever was pressed, nothing that a client was told OK for is lost.
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// Restarts a replica's agent with a certificate for its API. Returns the certificate and its key.
async fn serve_https(story: &Story, index: usize) -> Result<(String, String)> {
    let cluster = &story.cluster;
    let node = cluster.node(index)?;
    let pair = rcgen::generate_simple_self_signed([node.address.to_string()])?;
    let (cert, key) = (pair.cert.pem(), pair.signing_key.serialize_pem());
    for (name, text) in [("api-tls-cert", &cert), ("api-tls-key", &key)] {
        let path = node.dir.join(name);
        std::fs::write(&path, text)?;
        make_private(&path)?;
        configure(cluster, &format!("server.{name}"), |_, _| json!(path))?;
    }
    cluster.kill_agent(index)?;
    cluster.start_agent(index)?;
    cluster.wait_all_following(2, COMES_UP).await?;
    Ok((cert, key))
}

/// The API gives the page the rows of `xenoncli status`. Only the positions and the lag move meanwhile.
async fn compare_rows(story: &Story, index: usize) -> Result<()> {
    let node = story.cluster.node(index)?;
    let admin = story.cluster.accounts().admin;
    let agree = async || {
        let output = story.xenoncli(index, &["status", "-o", "json"]).await.ok()?;
        let by_command: Value = serde_json::from_slice(&output.stdout).ok()?;
        let by_api = http::ask(&node, Some(&admin), "GET", "/api/v1/cluster", "", COMES_UP).await.ok()?.json;
        let is_same = |at: usize| {
            ["node", "role", "server", "level", "semi_sync", "member"].iter().all(|key| {
                let cell = &by_command["nodes"][at][key];
                !cell.is_null() && *cell == by_api["nodes"][at]["row"][key]
            })
        };
        (0..3).all(is_same).then_some(())
    };
    story.cluster.wait_until(COMES_UP, "the API and xenoncli have the same rows", agree).await?;
    Ok(())
}

/// What the page said of the failover is what the API, the command line and the new primary's log say of it.
async fn compare_failover_reports(story: &Story, asked: usize) -> Result<()> {
    let nodes = story.cluster.nodes();
    let seen: Value = serde_json::from_slice(&std::fs::read(story.cluster.node(0)?.dir.join("seen.json"))?)?;
    let output = story.xenoncli(0, &["failover", "list", "-o", "json"]).await?;
    let listed: Value = serde_json::from_slice(&output.stdout)?;
    let mut heads = listed["reports"].as_array().context("reports")?.iter();
    let head = heads.find(|head| head["kind"] == "failover" && head["outcome"] == "promoted");
    let id = head.and_then(|head| head["id"].as_str()).context("the failover's report")?;
    let printed = story.xenoncli(0, &["failover", "show", id, "--verbose"]).await?;
    let printed = String::from_utf8(printed.stdout)?;
    let output = story.xenoncli(0, &["failover", "show", id, "-o", "json"]).await?;
    let by_command: Report = serde_json::from_slice(&output.stdout)?;
    let node = nodes.iter().find(|node| node.id() == by_command.head.node).context("the new primary")?;
    let admin = story.cluster.accounts().admin;
    let path = format!("/api/v1/reports/{id}");
    let got = http::ask(&story.cluster.node(asked)?, Some(&admin), "GET", &path, "", Duration::from_secs(10))
        .await?;
    let by_api: Report = serde_json::from_value(got.json)?;
    ensure!(by_api == by_command, "{by_api:?}\n{by_command:?}");

    let phases: Vec<_> = by_api.phases.iter().map(|phase| &phase.name).collect();
    let events: Vec<_> = by_api.events.iter().map(|event| &event.text).collect();
    let shown: Vec<_> = events.iter().map(|text| with_native_gtids(text)).collect();
    let told = json!({ "cause": with_native_gtids(&by_api.head.cause), "phases": phases, "events": shown });
    ensure!(told == seen && !events.is_empty(), "{told:#}\n{seen:#}");
    let log = std::fs::read_to_string(node.agent_log())?;
    for text in events {
        ensure!(
            log.contains(text) && printed.contains(&*with_native_gtids(text)),
            "'{text}' is missing in one of:\n{log}\n{printed}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn shows_failover_and_performs_switchover() -> Result<()> {
    run_against_cluster(false).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_performs_all_operations() -> Result<()> {
    run_against_cluster(true).await
}

#[tokio::test(flavor = "multi_thread")]
async fn renders_mock_states() -> Result<()> {
    let browser = xenon_skip::require("browser");
    run(&browser, "units.test.mjs", false, &Value::Null).await?;
    run(&browser, "page.test.mjs", false, &Value::Null).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_renders_all_mock_states() -> Result<()> {
    let browser = xenon_skip::require("browser");
    run(&browser, "page.test.mjs", true, &Value::Null).await
}
