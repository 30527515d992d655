//! Failover and startup while DNS does not respond.

use anyhow::{Context, Result, ensure};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};
use xenon_api::{Finding, Level};
use xenon_testkit::{LocalCluster, Names, Network, Options, Signal};
use xenon_tests::{COMES_UP, HEALS, Story, configure, on_hosts_with, options, options_of_any_family, strike};

/// Servers look up names, as they do unless they are told otherwise, and agents reach theirs as `xenoncli init` proposes.
fn looks_up_names(options: &mut Options) {
    options.server_lines.extend(["skip-name-resolve=OFF", "bind-address=*"].map(str::to_owned));
    options.agent_keys.push(("mysql".to_owned(), "host".to_owned(), "127.0.0.1".into()));
}

/// Kills the primary's server. Another one serves within the bound, after one change of leaders and not a round of them.
async fn fails_over(story: &Story, leader: usize, bound: Duration) -> Result<usize> {
    let term = story.cluster.status(leader).await?.view_id;
    let fault = strike(story.cluster.mysqld(leader)?, Signal::KILL)?;
    story.wait_for_recovery(fault, bound).await?;
    let now = story.cluster.wait_for_leader(bound).await?.value;
    let terms = story.cluster.status(now).await?.view_id - term;
    ensure!(terms <= 2, "leadership was handed on: {terms} terms");
    Ok(now)
}

#[test]
fn fails_over_during_dns_outage() -> Result<()> {
    on_hosts_with(3, looks_up_names, async |story, leader| {
        let names = story.cluster.network().context("hosts")?.start_dns()?;
        names.drop_queries(true);
        let output = story.xenoncli(leader, &["doctor", "-o", "json"]).await?;
        let json: serde_json::Value = serde_json::from_slice(&output.stdout)?;
        let findings: Vec<Finding> = serde_json::from_value(json["findings"].clone())?;
        let slow = |finding: &&Finding| finding.check == "name-lookups" && finding.level == Level::Error;
        ensure!(findings.iter().filter(slow).count() == 3, "not on every node: {findings:#?}");
        let environment = std::fs::read(format!("/proc/{}/environ", story.cluster.mysqld(leader)?.pid))?;
        ensure!(
            String::from_utf8_lossy(&environment).contains("RES_OPTIONS="),
            "lookups have the default timeout"
        );
        fails_over(&story, leader, HEALS).await?;
        drop(names);
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

/// As where something else starts mysqld: the C library waits for ten seconds.
#[test]
fn nightly_waits_for_slow_replica_logins() -> Result<()> {
    let change = |options: &mut Options| {
        looks_up_names(options);
        options.environment.push(("RES_OPTIONS".to_owned(), "timeout:5 attempts:2".to_owned()));
    };
    on_hosts_with(3, change, async |story, leader| {
        let names = story.cluster.network().context("hosts")?.start_dns()?;
        names.drop_queries(true);
        let begun = Instant::now();
        let now = fails_over(&story, leader, HEALS).await?;
        story.event(now, "put skip_name_resolve=ON into [mysqld]", begun, HEALS).await?;
        drop(names);
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

#[test]
fn replicas_fall_back_to_ip_address() -> Result<()> {
    if let Some(obstacle) = Network::obstacle() {
        xenon_skip::unsupported(obstacle);
        return Ok(());
    }
    let network = Arc::new(Network::create().context("hosts of their own")?);
    network.clone().run_client(async || {
        let mut options = options(3)?;
        looks_up_names(&mut options);
        options.network = Some(network.clone());
        let cluster = LocalCluster::create(options)?;
        let names = network.start_dns()?;
        configure(&cluster, "replication.host", |index, _| Names::of(index).into())?;
        let leader = cluster.serve(COMES_UP).await?;
        let story = Story::of(cluster).await?;
        let source = async |node: usize| {
            let host = "SELECT HOST FROM performance_schema.replication_connection_configuration WHERE CHANNEL_NAME = ''";
            let (host,) = story.cluster.admin(node).await?.row::<(String,)>(host, Duration::from_secs(5)).await?;
            Ok::<_, anyhow::Error>(host)
        };
        let used = source((leader + 1) % 3).await?;
        ensure!(used == Names::of(leader), "names are there, and not used: {used}");
        names.drop_queries(true);
        let now = fails_over(&story, leader, HEALS).await?;
        names.drop_queries(false);
        story.wait_for_writes().await?;
        let used = source(3 - leader - now).await?;
        ensure!(used == format!("10.77.0.{}", now + 1), "it follows {used}");
        drop(names);
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

/// As on a host that boots before its name server answers: nobody reaches the agent, and its server is looked after.
#[test]
fn agent_starts_before_its_name_resolves() -> Result<()> {
    if let Some(obstacle) = Network::obstacle() {
        xenon_skip::unsupported(obstacle);
        return Ok(());
    }
    let network = Arc::new(Network::create().context("hosts of their own")?);
    network.clone().run_client(async || {
        let mut options = options_of_any_family(1)?;
        options.network = Some(network.clone());
        let cluster = LocalCluster::create(options)?;
        let node = cluster.node(0)?;
        let name = node.endpoint.replace(&node.address.to_string(), &Names::of(0));
        configure(&cluster, "server.endpoint", |_, _| name.as_str().into())?;
        let names = network.start_dns()?;
        let xenoncli = |words: &[&str]| {
            let mut command = Command::new(&cluster.bins().xenoncli);
            command.arg("-c").arg(node.config()).args(words);
            let output = network.within(0, || Ok(command.output()?)).ok()?;
            output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
        };
        // Fresh, and as the only member of its cluster.
        for words in [["cluster", "add", &name].as_slice(), &["cluster", "status"]] {
            names.drop_queries(true);
            cluster.start_agent(0)?;
            let runs = async || cluster.mysqld(0).ok();
            let server = cluster.wait_until(COMES_UP, "the agent starts its server", runs).await?.value;
            let log = std::fs::read_to_string(node.agent_log())?;
            ensure!(log.contains(&format!("{} cannot be resolved", Names::of(0))), "{log}");
            names.drop_queries(false);
            let answer = async || xenoncli(words);
            let said = cluster.wait_until(COMES_UP, "the agent answers by its name", answer).await?.value;
            println!("{said}");
            let writes =
                async || xenoncli(&["cluster", "status"]).filter(|table| table.contains("[READWRITE]"));
            cluster.wait_until(COMES_UP, "it takes writes", writes).await?;
            cluster.kill_agent(0)?;
            strike(server, Signal::KILL)?;
        }
        let log = std::fs::read_to_string(node.agent_log())?;
        ensure!(log.matches("cannot be resolved").count() == 2, "once for each start: {log}");
        cluster.end()
    })
}
