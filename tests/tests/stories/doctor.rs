//! `xenoncli doctor` on the recommended option files, and where firewalls stand between some of the nodes.

use anyhow::{Context, Result, ensure};
use xenon_api::{Finding, Level};
use xenon_options::{Condition, SETTINGS, deviations, option_file};
use xenon_testkit::{FirewallRule, Flavor, LocalCluster};
use xenon_tests::{COMES_UP, HEALS, Story, on_hosts, options_of};

async fn accepts_the_recommended_file(flavor: Flavor) -> Result<()> {
    let cluster = LocalCluster::create(options_of(flavor, 2)?)?;
    let leader = cluster.serve(COMES_UP).await?;
    let template = cluster.base().template();
    let story = Story::of(cluster).await?;
    let output = story.xenoncli(leader, &["doctor", "-o", "json"]).await?;
    let json: serde_json::Value = serde_json::from_slice(&output.stdout)?;
    let mut findings: Vec<Finding> = serde_json::from_value(json["findings"].clone())?;
    findings.retain(|finding| SETTINGS.iter().any(|setting| setting.check == finding.check));
    ensure!(findings.iter().all(|finding| finding.level == Level::Ok), "{findings:#?}");
    for node in story.cluster.nodes() {
        let deviations = deviations(&std::fs::read_to_string(node.defaults_file())?, template);
        ensure!(deviations.is_empty(), "the stories' option file {deviations:?}");
        for setting in option_file(template).filter(|setting| setting.condition == Condition::Always) {
            let is_it = |finding: &Finding| finding.node == Some(node.id()) && finding.check == setting.check;
            ensure!(findings.iter().any(is_it), "{} was not checked on {}", setting.name, node.name);
        }
    }
    story.end(1, Vec::new()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn accepts_the_recommended_file_of_mysql() -> Result<()> {
    accepts_the_recommended_file(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn accepts_the_recommended_file_of_mariadb() -> Result<()> {
    accepts_the_recommended_file(Flavor::MariaDb).await
}

/// The exit code, and what is not well on the ways between nodes.
async fn connectivity_findings(story: &Story, node: usize) -> Result<(Option<i32>, Vec<Finding>)> {
    let output = story.xenoncli(node, &["doctor", "-o", "json"]).await?;
    let json: serde_json::Value = serde_json::from_slice(&output.stdout)?;
    let mut findings: Vec<Finding> = serde_json::from_value(json["findings"].clone())?;
    // Warnings are about how long an answer took.
    findings.retain(|finding| {
        finding.check.starts_with("reach-") && matches!(finding.level, Level::Error | Level::Unknown)
    });
    Ok((output.status.code(), findings))
}

#[test]
fn nightly_reports_blocked_connections() -> Result<()> {
    on_hosts(3, async |story, leader| {
        let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);
        let nodes = story.cluster.nodes();
        let (one_id, other_id) = (nodes[one].id(), nodes[other].id());
        let agent: u16 = other_id.as_str().rsplit(':').next().context("a port")?.parse()?;
        let network = story.cluster.network().context("hosts of their own")?;
        network.wall(&[
            FirewallRule { from: one, to: other, port: agent },
            FirewallRule { from: other, to: one, port: nodes[one].mysql_port },
        ])?;
        let (code, found) = connectivity_findings(&story, leader).await?;
        ensure!(code == Some(1), "{code:?}: {found:#?}");
        let told: Vec<_> = found
            .iter()
            .map(|finding| (finding.node.as_ref(), finding.check.as_str(), finding.level))
            .collect();
        let of_one =
            [(Some(&one_id), "reach-agent", Level::Error), (Some(&one_id), "reach-mysql", Level::Unknown)];
        let of_other = (Some(&other_id), "reach-mysql", Level::Error);
        // These and no others: every other way is open.
        ensure!(
            told.len() == 3 && of_one.iter().chain([&of_other]).all(|one| told.contains(one)),
            "{found:#?}"
        );
        let says = |check: &str, text: String, hint: String| {
            found.iter().any(|finding| {
                finding.check == check && finding.text.contains(&text) && finding.hint.contains(&hint)
            })
        };
        ensure!(
            says(
                "reach-agent",
                format!("{one_id} cannot reach the agent of {other_id}: "),
                format!("open the firewalls for connections from the host of {one_id} to {other_id};"),
            ),
            "{found:#?}"
        );
        let server = story.cluster.status(one).await?.mysql.address;
        ensure!(
            says(
                "reach-mysql",
                format!("{other_id} cannot log in to the server of {one_id} at {server}, "),
                format!("open the firewalls for connections from the host of {other_id} to {server};"),
            ),
            "{found:#?}"
        );

        network.wall(&[])?;
        let well = async || {
            connectivity_findings(&story, leader).await.ok().filter(|(_, found)| found.is_empty()).map(drop)
        };
        story.cluster.wait_until(HEALS, "every way is open again", well).await?;
        story.end(2, Vec::new()).await?;
        Ok(())
    })
}
