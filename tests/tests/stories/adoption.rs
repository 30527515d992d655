//! A serving primary and its replicas come under their agents.

use anyhow::{Context, Result, ensure};
use xenon_testkit::{Flavor, Options};
use xenon_tests::adoption::Unmanaged;
use xenon_tests::sites::RECOVERS;
use xenon_tests::{HEALS, create_on_hosts, options_of, options_of_release};

#[test]
fn mariadb_is_adopted_while_it_serves() -> Result<()> {
    adopt(options_of(Flavor::MariaDb, 3)?)
}

#[test]
fn nightly_mysql_is_adopted_while_it_serves() -> Result<()> {
    adopt(options_of_release("8.4", 3)?)
}

fn adopt(options: Options) -> Result<()> {
    create_on_hosts(options, async |cluster| {
        let servers = Unmanaged::begin(cluster).await?;
        let refusal = servers.run("--yes").err().context("incomplete option files are accepted")?;
        ensure!(refusal.to_string().contains("lacks settings that a member needs"), "{refusal}");

        servers.complete_option_files()?;
        if servers.cluster.base().flavor == Flavor::MariaDb {
            servers.cluster.set_server_option(1, "relay-log", Some("renamed"))?;
            let refusal = servers.run("--yes").err().context("a restart renames the relay logs")?;
            ensure!(refusal.to_string().contains("changes relay_log"), "{refusal}");
            servers.complete_option_files()?;
        }
        let steps = servers.run("--dry-run")?;
        println!("{steps}");
        ensure!(steps.contains("replicate by GTIDs") && steps.matches("switch over").count() <= 1, "{steps}");
        ensure!(servers.cluster.status(0).await?.cluster.is_none(), "the dry run has formed a cluster");

        println!("longest write pause: {:.2?}", servers.adopt().await?);
        let again = servers.run("--dry-run")?;
        ensure!(again.contains("form a cluster already"), "{again}");
        let Unmanaged { cluster, mut workload, .. } = servers;
        for status in cluster.statuses().await.into_iter().flatten() {
            ensure!(status.job.is_none(), "{} was rebuilt", status.id);
        }

        let leader = cluster.wait_for_leader(HEALS).await?.value;
        cluster.kill_node(leader)?;
        workload.wait_for_progress(&cluster, HEALS).await?;
        cluster.start_agent(leader)?;
        println!("{}", workload.check(&cluster, RECOVERS).await?);
        cluster.end()
    })
}
