//! The compared systems: the same servers under Xenon, in Group Replication, and with neither.
//!
//! Results depend mostly on the machine's disk and CPU, so they are meaningful only in comparison.

use anyhow::{Context, Result};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;
use xenon_testkit::{Flavor, Installation, LocalCluster, Options, Sql, wait_until};

/// Time for a cluster to start or recover.
pub(crate) const COMES_UP: Duration = Duration::from_secs(120);
pub(crate) const STATEMENT_TIMEOUT: Duration = Duration::from_secs(60);
/// The group name can be constant, because members contact only their own cluster.
const GROUP: &str = "5b1f7f0e-6f0a-4b52-9d42-0f3f6c3a9d11";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Single,
    Asynchronous,
    Agents,
    Group,
}

#[derive(Debug, Clone)]
pub(crate) struct System {
    pub(crate) name: String,
    pub(crate) kind: Kind,
    pub(crate) options: Options,
}

impl System {
    pub(crate) fn of(kind: Kind, options: &Options) -> System {
        let mut options = options.clone();
        if !matches!(kind, Kind::Agents) {
            // An agent passes this option itself. Clients must not write to a server before it has its role.
            options.server_lines.push("super_read_only=ON".to_owned());
        }
        let name = match kind {
            Kind::Agents => "Xenon",
            Kind::Asynchronous => "two asynchronous replicas",
            Kind::Single => {
                options.nodes = 1;
                "one server"
            }
            Kind::Group => {
                options.server_lines.extend([
                    "plugin-load-add=group_replication.so".to_owned(),
                    "loose-group-replication-start-on-boot=OFF".to_owned(),
                    format!("loose-group-replication-group-name={GROUP}"),
                ]);
                "Group Replication"
            }
        };
        System { name: name.to_owned(), kind, options }
    }

    pub(crate) fn without_flow_control(options: &Options) -> System {
        let mut system =
            System { name: "Xenon, no flow control".to_owned(), ..System::of(Kind::Agents, options) };
        system.options.agent_keys.push(("flow-control".to_owned(), "enabled".to_owned(), false.into()));
        system
    }

    pub(crate) fn through_ports(options: &Options) -> System {
        let options = Options { has_client_ports: true, ..options.clone() };
        System { name: "Xenon, client port".to_owned(), ..System::of(Kind::Agents, &options) }
    }

    /// Group Replication that expels a member as soon as its fixed detection period of five seconds ends.
    pub(crate) fn fastest_group(options: &Options) -> System {
        let mut system =
            System { name: "Group Replication, fastest".to_owned(), ..System::of(Kind::Group, options) };
        system.options.server_lines.push("loose-group-replication-member-expel-timeout=0".to_owned());
        system
    }

    /// Starts a new cluster and waits until it accepts writes.
    pub(crate) async fn start(&self) -> Result<LocalCluster> {
        let cluster = LocalCluster::create(self.options.clone())?;
        match self.kind {
            Kind::Agents => drop(cluster.serve(COMES_UP).await?),
            Kind::Group => form_group(&cluster).await?,
            Kind::Single | Kind::Asynchronous => start_async_replication(&cluster).await?,
        }
        Ok(cluster)
    }

    /// Returns the primary's index. Under Xenon, waits until all other nodes replicate from it.
    pub(crate) async fn primary(&self, cluster: &LocalCluster) -> Result<usize> {
        match self.kind {
            Kind::Agents => Ok(cluster.wait_all_following(self.options.nodes - 1, COMES_UP).await?.value),
            Kind::Group => primary_of_group(cluster).await,
            Kind::Single | Kind::Asynchronous => Ok(0),
        }
    }
}

/// Starts a server without its agent.
async fn start_server(cluster: &LocalCluster, index: usize) -> Result<Sql> {
    let node = cluster.node(index)?;
    let log = std::fs::File::create(node.dir.join("mysqld.out"))?;
    Command::new(&cluster.base().mysqld)
        .arg(format!("--defaults-file={}", node.defaults_file().display()))
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .process_group(0)
        .spawn()
        .context("mysqld")?;
    Ok(wait_until(COMES_UP, "a server answers", async || cluster.admin(index).await.ok()).await?.value)
}

async fn start_async_replication(cluster: &LocalCluster) -> Result<()> {
    start_server(cluster, 0).await?.run("SET GLOBAL read_only = 0", STATEMENT_TIMEOUT).await?;
    let (first, admin) = (cluster.node(0)?, cluster.accounts().admin);
    let follow = format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '{}', SOURCE_PORT = {}, SOURCE_USER = '{}', SOURCE_PASSWORD = '{}', \
         SOURCE_AUTO_POSITION = 1, SOURCE_SSL = 1; START REPLICA",
        first.address, first.mysql_port, admin.user, admin.password
    );
    for index in 1..cluster.nodes().len() {
        start_server(cluster, index).await?.run(&follow, STATEMENT_TIMEOUT).await?;
    }
    Ok(())
}

/// Bootstraps Group Replication with the first node as primary.
async fn form_group(cluster: &LocalCluster) -> Result<()> {
    // Group Replication accepts only addresses assigned to an interface, so the members differ by port.
    let ports = {
        let free = (0..cluster.nodes().len())
            .map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))
            .collect::<Result<Vec<_>, _>>()?;
        free.iter().map(|port| Ok(port.local_addr()?.to_string())).collect::<Result<Vec<_>>>()?
    };
    for (index, (node, port)) in cluster.nodes().iter().zip(&ports).enumerate() {
        let mut sql = start_server(cluster, index).await?;
        let admin = cluster.accounts().admin;
        sql.run(
            &format!(
                "SET GLOBAL group_replication_local_address = '{port}', GLOBAL group_replication_group_seeds = '{}', \
                 GLOBAL group_replication_recovery_get_public_key = ON; \
                 CHANGE REPLICATION SOURCE TO SOURCE_USER = '{}', SOURCE_PASSWORD = '{}' \
                 FOR CHANNEL 'group_replication_recovery'",
                ports.join(","),
                admin.user,
                admin.password
            ),
            STATEMENT_TIMEOUT,
        )
        .await?;
        let start = match index {
            0 => {
                "SET GLOBAL group_replication_bootstrap_group = ON; START GROUP_REPLICATION; \
                 SET GLOBAL group_replication_bootstrap_group = OFF"
            }
            _ => "START GROUP_REPLICATION",
        };
        sql.run(start, COMES_UP).await.with_context(|| {
            let log = std::fs::read_to_string(node.server_log()).unwrap_or_default();
            let lines: Vec<&str> = log.lines().rev().take(10).collect();
            lines.into_iter().rev().collect::<Vec<_>>().join("\n")
        })?;
        let online =
            "SELECT COUNT(*) FROM performance_schema.replication_group_members WHERE member_state = 'ONLINE'";
        let all =
            async || (sql.row::<usize>(online, STATEMENT_TIMEOUT).await.ok()? == index + 1).then_some(());
        wait_until(COMES_UP, "the member is online", all).await?;
    }
    Ok(())
}

async fn primary_of_group(cluster: &LocalCluster) -> Result<usize> {
    let asked = "SELECT member_host, member_port FROM performance_schema.replication_group_members WHERE member_role = 'PRIMARY'";
    let (host, _): (String, u16) = cluster.admin(0).await?.row(asked, STATEMENT_TIMEOUT).await?;
    let nodes = cluster.nodes();
    nodes
        .iter()
        .position(|node| node.address.to_string() == host)
        .with_context(|| format!("no node is {host}"))
}

/// Returns `options` with the server that `MARIADB_BASEDIR` names.
pub(crate) fn on_mariadb(options: &Options) -> Result<Options> {
    let directory = std::env::var_os("MARIADB_BASEDIR").context("MARIADB_BASEDIR is not set")?;
    Ok(Options { base: Installation::of(Flavor::MariaDb, directory.as_ref())?, ..options.clone() })
}
