//! A serving primary and its replicas come under their agents.

use anyhow::{Context, Result, ensure};
use xenon_testkit::{Flavor, Options};
use xenon_tests::adoption::Unmanaged;
use xenon_tests::sites::RECOVERS;
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, create_on_hosts, options_of, options_of_release, xenoncli};

#[test]
fn mariadb_is_adopted_while_it_serves() -> Result<()> {
    adopt(options_of(Flavor::MariaDb, 3)?)
}

#[test]
fn nightly_mysql_is_adopted_while_it_serves() -> Result<()> {
    adopt(options_of_release("8.4", 3)?)
}

/// The old primary applies transactions without logging them until its restart.
#[test]
fn nightly_mysql_5_7_is_adopted_without_a_copy() -> Result<()> {
    adopt(options_of_release("5.7.20", 3)?)
}

async fn refuse_write_paths(servers: &Unmanaged) -> Result<()> {
    let run = async |sql| servers.cluster.admin(0).await?.run(sql, STATEMENT_TIMEOUT).await;
    run("GRANT ALL ON *.* TO legacy IDENTIFIED BY 'legacy'").await?;
    let refusal = servers.run("--yes").err().context("the old primary can still commit")?.to_string();
    ensure!(
        refusal.contains("'legacy'@'%' can write") && refusal.contains("bank.privileged_transfer"),
        "{refusal}"
    );
    run("REVOKE READ_ONLY ADMIN ON *.* FROM legacy").await?;
    servers.close_write_paths().await
}

/// The third server is left out, and the servers have an account with the name of Xenon's.
async fn name_readers_and_accounts(servers: &Unmanaged) -> Result<()> {
    let cluster = &servers.cluster;
    let run = async |sql: String| {
        let mut primary = cluster.admin(0).await?;
        primary.run("SET sql_log_bin = 0", STATEMENT_TIMEOUT).await?;
        primary.run(&sql, STATEMENT_TIMEOUT).await
    };
    let user = cluster.accounts().replication.user;
    run(format!("CREATE USER {user} IDENTIFIED BY 'of-another-replica'")).await?;
    let second = cluster.node(1)?.endpoint;
    let refusal = xenoncli(cluster, 0, &["adopt", &second, "--dry-run"]).err().context("nothing is named")?;
    let refusal = refusal.to_string();
    let names: Vec<_> = refusal.lines().filter_map(|line| Some(line.split_once("--accept ")?.1)).collect();
    let reader = format!("{}@{}", cluster.accounts().admin.user, cluster.node(2)?.address);
    ensure!(names == [&reader, &user], "{refusal}");
    xenoncli(cluster, 0, &["adopt", &second, "--dry-run", "--accept", &names.join(",")])?;
    run(format!("DROP USER {user}")).await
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
            refuse_write_paths(&servers).await?;
        }
        name_readers_and_accounts(&servers).await?;
        let steps = servers.run("--dry-run")?;
        println!("{steps}");
        ensure!(steps.contains("replicate by GTIDs") && steps.matches("switch over").count() <= 1, "{steps}");
        ensure!(servers.cluster.status(0).await?.cluster.is_none(), "the dry run has formed a cluster");

        let pause = servers.adopt().await?;
        println!("longest write pause: {pause:.2?}");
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
