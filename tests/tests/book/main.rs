//! Tests of the manual: its commands run on real servers and print the documented output.

mod comparison;
mod example;
mod hosts;
mod manual;
mod markdown;
mod quick_start;
mod setup;
mod shell;
mod story;
mod terminal;

use anyhow::Result;
use std::path::Path;
use std::time::Duration;
use xenon_testkit::LocalCluster;
use xenon_tests::options;

/// The longest wait for a healthy cluster or for the documented output.
const WAIT_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the root of the repository.
fn root() -> &'static Path {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.parent().unwrap_or(tests)
}

#[tokio::test(flavor = "multi_thread")]
async fn guides_print_the_documented_output() -> Result<()> {
    xenon_skip::require("curl");
    xenon_skip::require("jq");
    let mut options = options(4)?;
    options.cluster_name = Some("shop".to_owned());
    options.agent_keys.push(("server".to_owned(), "enable-apis".to_owned(), true.into()));
    options.agent_keys.push(("server".to_owned(), "api-tokens-file".to_owned(), "tokens".into()));
    let cluster = LocalCluster::create(options)?;
    for node in cluster.nodes() {
        let tokens = node.dir.join("tokens");
        std::fs::write(&tokens, format!("operate {} ann\n", hosts::TOKEN))?;
        xenon_tests::make_private(&tokens)?;
    }
    cluster.start_agents()?;
    hosts::run_story(story::GUIDES, &cluster).await?;
    cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_three_hosts_by_hand() -> Result<()> {
    xenon_skip::require("jq");
    let cluster = LocalCluster::create(options(3)?)?;
    hosts::run_story(story::HOSTS, &cluster).await?;
    cluster.end()
}
