//! Migration from the Go tool: the agents take over its configuration files and running servers.

use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Instant;
use xenon_testkit::{LocalCluster, Node, Sql};
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, Story, options};

/// As people write them: comments, tabs, words and keys of old, no secret, a relative directory; what makes the server writable
/// stands among the variables.
fn xenon_json(cluster: &LocalCluster, node: &Node, user: &str) -> String {
    let accounts = cluster.accounts();
    format!(
        r#"{{
	"server": {{
		"endpoint": "{endpoint}" // this host
	}},
	"raft": {{
		"meta-datadir": "raft.meta",
		"heartbeat-timeout": 200,
		"election-timeout": 1000,
		"admit-defeat-hearbeat-count": 5,
		"candidate-wait-for-2nodes": 60000,
		"leader-start-command": "echo start >> hooks",
		"leader-stop-command": "echo stop >> hooks"
	}},
	"mysql": {{
		"admin": "{admin}",
		"passwd": "{password}",
		"host": "{address}",
		"port": {port},
		"version": "mysql57",
		"basedir": "{basedir}",
		"defaults-file": "{defaults}",{user}
		"ping-timeout": 1000,
		"master-sysvars": "super_read_only=0;read_only=0;sync_binlog=default",
		"slave-sysvars": "super_read_only=1;read_only=1;sync_binlog=1"
	}},
	"replication": {{ "user": "{repl}", "passwd": "{repl_password}" }},
	"backup": {{
		"ssh-host": "{address}", // not needed any more
		"ssh-user": "mysql",
		"ssh-passwd": "nobody-reads-this",
		"ssh-port": 22,
		"backupdir": "{data}",
		"xtrabackup-bindir": "/usr/bin",
		"backup-iops-limits": 100000,
		"backup-use-memory": "1GB",
		"backup-parallel": 2
	}},
	"rpc": {{ "request-timeout": 500 }},
	"log": {{ "level": "INFO" }}
}}
"#,
        endpoint = node.endpoint,
        admin = accounts.admin.user,
        password = accounts.admin.password,
        address = node.address,
        port = node.mysql_port,
        basedir = cluster.base().dir.display(),
        defaults = node.defaults_file().display(),
        repl = accounts.replication.user,
        repl_password = accounts.replication.password,
        data = node.data().display(),
    )
}

/// The Go tool's member list, where it keeps it.
fn peers_json(nodes: &[Node]) -> String {
    let peers: Vec<String> = nodes.iter().map(|node| format!("\"{}\"", node.endpoint)).collect();
    format!(r#"{{"ViewID":16,"EpochID":2,"Peers":[{}],"IdlePeers":[]}}"#, peers.join(","))
}

/// A server as somebody else started it: no argument of ours, semi-sync from the option file.
fn start_mysqld(cluster: &LocalCluster, node: &Node) -> Result<Child> {
    let mut command = Command::new(&cluster.base().mysqld);
    command.arg(format!("--defaults-file={}", node.defaults_file().display()));
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.spawn().with_context(|| format!("the mysqld of {}", node.name))
}

async fn connected(cluster: &LocalCluster, index: usize) -> Result<Sql> {
    let what = format!("the server of node{} is up", index + 1);
    Ok(cluster.wait_until(HEALS, &what, async || cluster.admin(index).await.ok()).await?.value)
}

/// What the Go tool leaves behind: the first server open, with semi-sync; the others read-only below it.
async fn set_up_replication(cluster: &LocalCluster) -> Result<()> {
    let nodes = cluster.nodes();
    let source = nodes.first().context("a node")?;
    let accounts = cluster.accounts();
    let repl = &accounts.replication;
    for index in 0..nodes.len() {
        let mut sql = connected(cluster, index).await?;
        // An account of each server's own, as people made them before there was any replication.
        sql.run("SET GLOBAL super_read_only = 0", STATEMENT_TIMEOUT).await?;
        sql.run(&format!("CREATE USER own{index}@'%' IDENTIFIED BY 'a-b-c'"), STATEMENT_TIMEOUT).await?;
        sql.run(&format!("GRANT SELECT ON *.* TO own{index}@'%'"), STATEMENT_TIMEOUT).await?;
        // The account is on each server, and in no binlog.
        sql.run("SET sql_log_bin = 0", STATEMENT_TIMEOUT).await?;
        sql.run("SET GLOBAL super_read_only = 0", STATEMENT_TIMEOUT).await?;
        let create = format!("CREATE USER '{}'@'%' IDENTIFIED BY '{}'", repl.user, repl.password);
        sql.run(&create, STATEMENT_TIMEOUT).await?;
        sql.run(&format!("GRANT REPLICATION SLAVE ON *.* TO '{}'@'%'", repl.user), STATEMENT_TIMEOUT).await?;
        if index == 0 {
            sql.run("SET sql_log_bin = 1", STATEMENT_TIMEOUT).await?;
            sql.run("SET GLOBAL read_only = 0, GLOBAL rpl_semi_sync_source_enabled = 1", STATEMENT_TIMEOUT)
                .await?;
            continue;
        }
        sql.run(
            "SET GLOBAL super_read_only = 1, GLOBAL rpl_semi_sync_replica_enabled = 1",
            STATEMENT_TIMEOUT,
        )
        .await?;
        let change = format!(
            "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '{}', SOURCE_PORT = {}, SOURCE_USER = '{}', SOURCE_PASSWORD = '{}', \
             SOURCE_AUTO_POSITION = 1, GET_SOURCE_PUBLIC_KEY = 1",
            source.address, source.mysql_port, repl.user, repl.password
        );
        sql.run(&change, STATEMENT_TIMEOUT).await?;
        sql.run("START REPLICA", STATEMENT_TIMEOUT).await?;
    }
    let mut sql = cluster.admin(0).await?;
    sql.run("CREATE DATABASE IF NOT EXISTS app", STATEMENT_TIMEOUT).await?;
    sql.run("CREATE TABLE app.kept (a INT PRIMARY KEY)", STATEMENT_TIMEOUT).await?;
    sql.run("INSERT INTO app.kept VALUES (1), (2), (3)", STATEMENT_TIMEOUT).await
}

/// The server's name for itself, and how many rows it has.
async fn facts(cluster: &LocalCluster, index: usize) -> Result<(String, u64)> {
    let sql = "SELECT @@server_uuid, (SELECT COUNT(*) FROM app.kept)";
    cluster.admin(index).await?.row(sql, STATEMENT_TIMEOUT).await
}

fn write_private(path: &Path, text: &str) -> Result<()> {
    std::fs::write(path, text)?;
    xenon_tests::make_private(path)
}

#[tokio::test(flavor = "multi_thread")]
async fn files_and_servers_of_the_go_tool_become_one_cluster() -> Result<()> {
    let mut wanted = options(3)?;
    wanted.without_secret = true;
    wanted.server_lines = vec![
        "plugin-load-add=semisync_source.so".to_owned(),
        "plugin-load-add=semisync_replica.so".to_owned(),
        "loose-rpl_semi_sync_source_timeout=1000000000000000000".to_owned(),
    ];
    let cluster = LocalCluster::create(wanted)?;
    let nodes = cluster.nodes();
    let root = rustix::process::geteuid().is_root();
    let user = if root { "\n\t\t\"user\": \"root\"," } else { "" };
    for node in &nodes {
        write_private(&node.config(), &xenon_json(&cluster, node, user))?;
        let meta = node.dir.join("raft.meta");
        std::fs::create_dir(&meta)?;
        std::fs::write(meta.join("peers.json"), peers_json(&nodes))?;
    }
    for node in &nodes {
        // Nobody's child for long: the cluster reaps servers.
        drop(start_mysqld(&cluster, node)?);
    }
    set_up_replication(&cluster).await?;
    let replicated = async || {
        let mut all = Vec::new();
        for index in 0..nodes.len() {
            all.push(facts(&cluster, index).await.ok()?);
        }
        all.iter().all(|(_, rows)| *rows == 3).then_some(all)
    };
    let before = cluster.wait_until(HEALS, "the replicas have it", replicated).await?.value;
    let processes = (0..3).map(|index| cluster.mysqld(index)).collect::<Result<Vec<_>>>()?;

    // The primary's agent first. It cannot know that nobody else leads, so it closes its server; the others make it a majority.
    let begun = Instant::now();
    cluster.start_agent(0)?;
    let closed = async || {
        let mut sql = cluster.admin(0).await.ok()?;
        let (closed,) = sql.row::<(u8,)>("SELECT @@super_read_only", STATEMENT_TIMEOUT).await.ok()?;
        (closed == 1).then_some(())
    };
    cluster.wait_until(HEALS, "it closes its server until it knows who leads", closed).await?;
    cluster.start_agent(1)?;
    cluster.start_agent(2)?;
    let leader = cluster.wait_all_following(2, HEALS).await?.value;
    println!("one cluster after {:.1} s", begun.elapsed().as_secs_f64());

    let mut statuses = Vec::new();
    for index in 0..3 {
        statuses.push(cluster.status(index).await?);
    }
    for status in &statuses {
        ensure!(status.cluster.is_some() && status.cluster == statuses[0].cluster, "one cluster: {status:?}");
        ensure!(status.members.len() == 3 && status.errant.is_empty(), "{status:?}");
    }
    for (index, (uuid, _)) in before.iter().enumerate() {
        let (now, rows) = facts(&cluster, index).await?;
        ensure!(now == *uuid && rows == 3, "node{}: {now}, {rows} rows", index + 1);
        ensure!(processes[index].is_alive(), "mysqld of node{} was ended", index + 1);
        let peers = nodes[index].dir.join("raft.meta/peers.json");
        ensure!(std::fs::read_to_string(peers)? == peers_json(&nodes), "peers.json is left alone");
    }
    ensure!(leader == 0, "the primary stays it\n{}", cluster.diagnostics().await);
    let hooks = nodes[leader].dir.join("hooks");
    let started = async || std::fs::read_to_string(&hooks).ok()?.trim_end().ends_with("start").then_some(());
    cluster.wait_until(HEALS, "the leader's start command has run last", started).await?;

    // And it is a cluster like any other.
    Story::of(cluster).await?.end(2, Vec::new()).await?;
    Ok(())
}
