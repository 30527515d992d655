//! The setups and fault drills of published guides to the Go tool, on the server versions of their time (`make guides`).

mod setup;

use anyhow::{Result, ensure};
use setup::{create_accounts, form, on_release, settle, start_server};
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;
use xenon_testkit::{Installation, LocalCluster, Signal};
use xenon_tests::{COMES_UP, HEALS, Story, strike, xenoncli};

/// The user `nobody`.
const SERVER_USER: u32 = 65_534;

/// Sends a signal to a server, and waits until the agent has noticed its end. SIGTERM has the effect of `SHUTDOWN`.
async fn end_server(story: &Story, node: usize, signal: Signal) -> Result<()> {
    // The agent itself kills a server whose data directory is gone, and may be first.
    let Some(server) = story.cluster.node(node)?.mysqld() else { return Ok(()) };
    let _ = server.signal(signal);
    let pid = Some(u32::try_from(server.pid)?);
    let is_noticed = async || story.cluster.status(node).await.ok().filter(|status| status.mysqld.pid != pid);
    story.cluster.wait_until(HEALS, "the server has ended", is_noticed).await.map(drop)
}

/// Moves the data directory of a running server away, and shuts the server down. Returns the new path.
async fn move_data_away(story: &Story, node: usize) -> Result<PathBuf> {
    let data = story.cluster.node(node)?.data();
    let moved = data.with_extension("moved");
    fs::rename(&data, &moved)?;
    end_server(story, node, Signal::TERM).await?;
    Ok(moved)
}

/// Deletes the files of a running server, which may create new ones meanwhile.
fn delete_data(story: &Story, node: usize) -> Result<()> {
    let data = story.cluster.node(node)?.data();
    Command::new("find").arg(&data).args(["-mindepth", "1", "-delete"]).status()?;
    ensure!(!data.join("ibdata1").exists(), "the data is still there");
    Ok(())
}

async fn rebuild(story: &Story, node: usize) -> Result<()> {
    let output = story.xenoncli(node, &["mysql", "rebuildme"]).await?;
    ensure!(output.status.success(), "rebuildme failed\n{}", story.cluster.diagnostics().await);
    let status = story.cluster.status(node).await?;
    if xenon_tests::real_xtrabackup().is_some() && status.mysql.version.starts_with("5.7") {
        let mut lines = status.job.iter().flat_map(|job| &job.lines);
        ensure!(lines.any(|line| line.contains("a stream of xtrabackup 2.4")), "{:#?}", status.job);
    }
    Ok(())
}

/// Forms a cluster of servers that were each given the accounts separately.
async fn form_of_separate_servers(cluster: LocalCluster) -> Result<Story> {
    for node in 0..cluster.nodes().len() {
        create_accounts(&cluster, &mut start_server(&cluster, node).await?).await?;
    }
    form(cluster).await
}

async fn form_of_replicating_servers(cluster: LocalCluster) -> Result<Story> {
    create_accounts(&cluster, &mut start_server(&cluster, 0).await?).await?;
    let (source, account) = (cluster.node(0)?, cluster.accounts().replication);
    let follow = format!(
        "CHANGE MASTER TO MASTER_HOST = '{}', MASTER_PORT = {}, MASTER_USER = '{}', MASTER_PASSWORD = '{}', \
         MASTER_AUTO_POSITION = 1, GET_MASTER_PUBLIC_KEY = 1; START SLAVE",
        source.address, source.mysql_port, account.user, account.password
    );
    let executed: String = cluster.admin(0).await?.row("SELECT @@global.gtid_executed", HEALS).await?;
    for node in 1..cluster.nodes().len() {
        let mut server = start_server(&cluster, node).await?;
        server.run(&format!("{follow}; DO WAIT_FOR_EXECUTED_GTID_SET('{executed}')"), HEALS).await?;
    }
    form(cluster).await
}

#[test]
fn nightly_three_nodes_of_8_0_20() -> Result<()> {
    on_release("8.0.20", 3, async |options| {
        let story = form_of_replicating_servers(LocalCluster::create(options)?).await?;
        let cluster = &story.cluster;

        println!("drill: the primary's server and agent are stopped, and the agent is started again");
        let old = settle(&story, 2).await?;
        let fault = strike(cluster.mysqld(old)?, Signal::TERM)?;
        cluster.stop_agent(old, HEALS)?;
        story.taken_over(fault, HEALS).await?;
        ensure!(settle(&story, 1).await? != old, "the primary has not changed");
        cluster.start_agent(old)?;
        settle(&story, 2).await?;

        println!("drill: a replica's data is deleted and rebuilt");
        delete_data(&story, old)?;
        end_server(&story, old, Signal::KILL).await?;
        rebuild(&story, old).await?;
        let primary = settle(&story, 2).await?;

        println!("drill: a new server is added and rebuilt");
        let new = cluster.add_node()?;
        create_accounts(cluster, &mut start_server(cluster, new).await?).await?;
        cluster.start_agent(new)?;
        cluster.wait_for_agents(COMES_UP).await?;
        xenoncli(cluster, primary, &["cluster", "add", &cluster.node(new)?.endpoint])?;
        // Its accounts are errant transactions.
        let is_invalid = async || cluster.status(new).await.ok().filter(|status| !status.errant.is_empty());
        cluster.wait_until(HEALS, "the new node is INVALID", is_invalid).await?;
        rebuild(&story, new).await?;
        settle(&story, 3).await?;
        story.end(3, Vec::new()).await.map(drop)
    })
}

#[test]
fn nightly_two_nodes_of_5_7_20() -> Result<()> {
    on_release("5.7.20", 2, async |options| {
        let story = form_of_separate_servers(LocalCluster::create(options)?).await?;
        for signal in [Signal::TERM, Signal::KILL] {
            println!("drill: the primary's server gets {signal:?}");
            end_server(&story, settle(&story, 1).await?, signal).await?;
            story.wait_for_recovery(Instant::now(), HEALS).await?;
        }

        println!("drill: the replica is shut down");
        end_server(&story, 1 - settle(&story, 1).await?, Signal::TERM).await?;
        story.wait_for_recovery(Instant::now(), HEALS).await?;

        println!("drill: the replica's data directory is moved away");
        let replica = 1 - settle(&story, 1).await?;
        fs::remove_dir_all(move_data_away(&story, replica).await?)?;
        story.wait_for_recovery(Instant::now(), HEALS).await?;
        rebuild(&story, replica).await?;

        // The primary of two may have committed alone, so writes resume only when its directory is back.
        println!("drill: the primary's data directory is moved away");
        let primary = settle(&story, 1).await?;
        let moved = move_data_away(&story, primary).await?;
        let is_reported = async || {
            story
                .cluster
                .status(primary)
                .await
                .ok()
                .filter(|it| it.warns_of(&[xenon_api::Code::DataDirectoryLost]))
        };
        story.cluster.wait_until(HEALS, "the lost directory is reported", is_reported).await?;
        fs::rename(moved, story.cluster.node(primary)?.data())?;
        settle(&story, 1).await?;
        story.end(1, Vec::new()).await.map(drop)
    })
}

/// Copies the server out of root's cache, to where other users can read it.
fn public_copy(base: &Installation, to: &Path) -> Result<Installation> {
    fs::set_permissions(to, fs::Permissions::from_mode(0o755))?;
    fs::create_dir(to.join("bin"))?;
    for file in ["bin/mysqld", "errmsg.sys", "semisync_master.so", "semisync_slave.so"] {
        fs::copy(base.dir.join(file), to.join(file))?;
    }
    Installation::at(to)
}

#[test]
fn nightly_an_agent_as_root_rebuilds_5_7_20_for_the_servers_user() -> Result<()> {
    on_release("5.7.20", 3, async |mut options| {
        let programs = tempfile::tempdir()?;
        options.base = public_copy(&options.base, programs.path())?;
        options
            .server_lines
            .extend(["user=nobody".to_owned(), format!("basedir={}", programs.path().display())]);
        let cluster = LocalCluster::create(options)?;
        fs::set_permissions(cluster.dir(), fs::Permissions::from_mode(0o755))?;
        for node in cluster.nodes() {
            ensure!(Command::new("chown").args(["-R", "nobody:"]).arg(&node.dir).status()?.success());
        }
        let story = form_of_separate_servers(cluster).await?;
        let primary = settle(&story, 2).await?;
        let refused = story.xenoncli(primary, &["mysql", "rebuildme"]).await?;
        ensure!(!refused.status.success(), "the primary was rebuilt");

        let replica = (primary + 1) % 3;
        delete_data(&story, replica)?;
        end_server(&story, replica, Signal::KILL).await?;
        rebuild(&story, replica).await?;
        settle(&story, 2).await?;
        for file in ["", "ibdata1", "app", "mysql/user.MYD"] {
            let owner = fs::metadata(story.cluster.node(replica)?.data().join(file))?.uid();
            ensure!(owner == SERVER_USER, "'{file}' belongs to user {owner}");
        }
        story.end(2, Vec::new()).await.map(drop)
    })
}
