//! Generated requests against the HTTP API of a real agent; the tools come from PyPI.

use anyhow::{Result, ensure};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use xenon_testkit::Executables;
use xenon_tests::{COMES_UP, Story, options};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/schemathesis");

#[test]
fn nightly_responses_match_openapi_document() -> Result<()> {
    let bins = Executables::find()?;
    let dir = bins.xenoncli.parent().unwrap_or(Path::new("."));
    let status = Command::new(SCRIPT).arg("25").env("XENON_BIN_DIR", dir).status()?;
    ensure!(status.success(), "scripts/schemathesis found something; its words are above");
    Ok(())
}

/// With a token that may only read: of whatever is asked, nothing moves a cluster that serves.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_read_only_token_changes_nothing() -> Result<()> {
    const TOKEN: &str = "fuzz-0123456789abcdef";
    let dir = tempfile::tempdir()?;
    let tokens = dir.path().join("tokens");
    std::fs::write(&tokens, format!("read {TOKEN} fuzz\n"))?;
    std::fs::set_permissions(&tokens, std::fs::Permissions::from_mode(0o600))?;
    let mut options = options(3)?;
    let tokens = tokens.display().to_string();
    for (key, value) in [("enable-apis", true.into()), ("api-tokens-file", tokens.into())] {
        options.agent_keys.push(("server".to_owned(), key.to_owned(), value));
    }
    let (story, leader) = Story::begin_with(options, COMES_UP).await?;
    let before = story.cluster.status(leader).await?;
    let url = format!("http://{}", story.cluster.node(leader)?.http());
    let mut script = tokio::process::Command::new(SCRIPT);
    let status = script.arg("10").env("XENON_FUZZ_URL", url).env("XENON_FUZZ_TOKEN", TOKEN).status().await?;
    ensure!(status.success(), "scripts/schemathesis found something; its words are above");
    let after = story.cluster.status(leader).await?;
    ensure!(
        (&after.state, after.view_id, &after.members) == (&before.state, before.view_id, &before.members),
        "{before:?}\n{after:?}"
    );
    ensure!(after.job.is_none(), "{after:?}");
    story.end(2, Vec::new()).await?;
    Ok(())
}
