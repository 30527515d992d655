//! Tests of the manual: its commands run on real servers and print the documented output.

mod hosts;
mod manual;
mod setup;
mod story;
mod terminal;

use anyhow::Result;
use xenon_testkit::LocalCluster;
use xenon_tests::options;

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
