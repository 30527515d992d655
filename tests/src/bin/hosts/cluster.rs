//! The hosts of the cluster, as the workload sees them.

use crate::host::Host;
use crate::server::{Release, Server};
use anyhow::{Context, Result, bail};
use std::net::SocketAddr;
use std::time::Duration;
use xenon_testkit::{Account, Sql};
use xenon_tests::STATEMENT_TIMEOUT;
use xenon_tests::workload::Deployment;

/// The bound for servers to start and catch up.
pub(crate) const SETTLES: Duration = Duration::from_secs(180);
pub(crate) const CLIENT_PORT: u16 = 6446;
pub(crate) const MYSQL_PORT: u16 = 3306;

pub(crate) struct Cluster {
    pub(crate) server: Server,
    pub(crate) release: Release,
    pub(crate) hosts: Vec<Host>,
    pub(crate) administrator: Account,
    /// The clients know the hosts up to this number. They lose seconds at each one that does not exist yet.
    pub(crate) last_host: u8,
}

/// Returns the first command in a page of the manual that begins with these words.
pub(crate) fn documented(page: &str, words: &str) -> Result<String> {
    let text = std::fs::read_to_string(format!("docs/{page}"))?;
    let mut commands = text.lines().filter_map(|line| line.strip_prefix("# ").or(line.strip_prefix("$ ")));
    Ok(commands
        .find(|line| line.starts_with(words))
        .with_context(|| format!("{page} lacks {words}"))?
        .to_owned())
}

/// Reads the administrator's login as an operator would.
pub(crate) async fn administrator(host: Host) -> Result<Account> {
    let password = host.run("sed -n 's/^password = //p' /etc/xenon/admin.cnf").await?;
    Ok(Account { user: "admin".to_owned(), password: password.trim().to_owned() })
}

impl Cluster {
    pub(crate) async fn wait_until_healthy(&self) -> Result<()> {
        let is_healthy = async || self.hosts[0].run("xenoncli status --check").await;
        self.eventually(SETTLES, "the cluster is healthy", is_healthy).await.map(drop)
    }

    pub(crate) async fn primary_host(&self) -> Result<Host> {
        Ok(self.hosts[self.eventually(SETTLES, "there is a primary", async || self.primary().await).await?])
    }
}

impl Deployment for Cluster {
    /// The clients use the client ports, and the servers themselves once the last agent is gone.
    fn client_addresses(&self) -> Vec<SocketAddr> {
        let on_all = |port| (1..=self.last_host).map(move |number| Host(number).port(port));
        on_all(CLIENT_PORT).chain(on_all(MYSQL_PORT)).collect()
    }

    fn size(&self) -> usize {
        self.hosts.len()
    }

    async fn primary(&self) -> Result<usize> {
        for node in 0..self.size() {
            if self.admin(node).await?.row::<u8>("SELECT @@read_only", STATEMENT_TIMEOUT).await? == 0 {
                return Ok(node);
            }
        }
        bail!("no server is writable")
    }

    async fn admin(&self, node: usize) -> Result<Sql> {
        Sql::connect_to(self.hosts[node].port(MYSQL_PORT), &self.administrator).await
    }

    async fn describe(&self) -> String {
        let line =
            "xenoncli status || true; journalctl --no-pager -n 40; tail -n 15 /var/lib/xenon/mysqld.out";
        let mut text = String::new();
        for host in &self.hosts {
            text += &format!(
                "{}:\n{}\n",
                host.name(),
                host.run(line).await.unwrap_or_else(|error| error.to_string())
            );
        }
        text
    }
}
